"""Sweeps on a Dask cluster. `distributed` is imported on first use.

Only a few jobs per worker are in flight, so a long sweep does not flood the scheduler.
"""

import logging
import re
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from typing import Any, Final

from springtide.edge.sweep.errors import (
    DaskConfigError,
    DaskUnreachableError,
    MissingPackageError,
    WorkerDiedError,
)
from springtide.edge.sweep.port import JobT, NamedJob, ResultT

CONNECT_TIMEOUT_S: Final = 5.0
JOBS_PER_THREAD: Final = 2
"""One running and one queued."""
INSTALL: Final = (
    "A Dask cluster needs the package distributed, which is not installed: "
    "pip install 'springtide[dask]'."
)
_ADDRESS: Final = re.compile(
    r"(?P<scheme>[a-z]+)://(?:\[[0-9a-f:.]+\]|[^\s/:\[\]]+):[0-9]{1,5}", re.ASCII
)
_UNPACKING: Final = "deserialization"
VERSION_HINT: Final = "Install the same springtide version on the scheduler and the workers."
WORKER_DIED: Final = "the workers exited without a result; check their logs and memory."


class DaskSweep:
    """Runs jobs through the Dask scheduler at an address such as `tcp://host:8786`."""

    def __init__(self, address: str, *, patience_s: float = CONNECT_TIMEOUT_S) -> None:
        self._address = address
        self._timeout_s = patience_s

    def map_unordered(
        self, perform: Callable[[JobT], ResultT], jobs: Sequence[JobT]
    ) -> Iterator[tuple[int, ResultT]]:
        """Yield indices and results in completion order. Raises `SweepError`."""
        with self._connect() as client:
            yield from _map_unordered(client, perform, jobs)

    @contextmanager
    def _connect(self) -> Iterator[Any]:
        distributed = _library()
        _check(self._address, distributed)
        where = f"the Dask scheduler at {self._address}"
        try:
            client = distributed.Client(
                self._address, timeout=self._timeout_s, set_as_default=False
            )
        except (OSError, TimeoutError) as error:
            raise DaskUnreachableError(
                f"{where} is not responding. Start it, or correct the address."
            ) from error
        with client:
            try:
                client.wait_for_workers(1, timeout=self._timeout_s)
            except TimeoutError as error:
                raise DaskUnreachableError(f"{where} has no workers. Start some.") from error
            yield client


def _check(address: str, distributed: Any) -> None:
    """Validate the address first: a client created with an invalid one never shuts down."""
    match = _ADDRESS.fullmatch(address)
    try:
        if match is not None:
            distributed.comm.registry.get_backend(match["scheme"])
            return
        reason = "it needs a scheme, a host and a port"
    except ValueError as error:
        reason = str(error)
    message = f"{address!r} is not a valid Dask scheduler address: {reason}."
    raise DaskConfigError(f"{message} Example: tcp://host:8786.")


def _library() -> Any:
    try:
        import distributed  # noqa: PLC0415 - takes most of a second, and few have it
    except ImportError as error:
        raise MissingPackageError(INSTALL) from error
    # Errors are reported once, through our exceptions.
    for name in ("distributed", "distributed.client"):
        logging.getLogger(name).setLevel(logging.CRITICAL)
    return distributed


def _map_unordered(
    client: Any, function: Callable[[JobT], ResultT], jobs: Sequence[JobT]
) -> Iterator[tuple[int, ResultT]]:
    pending = iter(range(len(jobs)))
    running: dict[Any, int] = {}

    def submit_next() -> list[Any]:
        index = next(pending, None)
        if index is None:
            return []
        # Keep Dask from deduplicating equal jobs.
        future = client.submit(function, jobs[index], pure=False)
        running[future] = index
        return [future]

    width = JOBS_PER_THREAD * sum(client.nthreads().values())
    try:
        first = [future for _ in range(width) for future in submit_next()]
        ready = _library().as_completed(first, loop=client.loop)
        for future in ready:
            index = running.pop(future)
            result = _result(future, jobs[index])
            ready.update(submit_next())
            yield index, result
    finally:
        client.cancel(list(running))


def _result(future: Any, job: NamedJob) -> Any:
    distributed = _library()
    try:
        return future.result()
    except distributed.KilledWorker as error:
        raise WorkerDiedError(job.name, WORKER_DIED) from error
    except distributed.CancelledError as error:
        raise DaskUnreachableError(
            f"{job.name}: the Dask scheduler disconnected. Restart it."
        ) from error
    except (ImportError, AttributeError, RuntimeError) as error:
        if isinstance(error, RuntimeError) and _UNPACKING not in str(error):
            raise
        reason = f"the Dask cluster cannot run the job: {str(error).partition('.')[0]}"
        raise DaskConfigError(f"{job.name}: {reason}. {VERSION_HINT}") from error
