"""Sweeps on the local machine.

Each worker is a single-process pool with one job at a time, so a crash identifies its job. Workers
are spawned, never forked, and block SIGINT. They exit when a pipe from the parent closes, so they
cannot outlive it.
"""

import multiprocessing
import os
import signal
import threading
from collections.abc import Callable, Iterator, Sequence
from concurrent.futures import FIRST_COMPLETED, Future, ProcessPoolExecutor, wait
from concurrent.futures.process import BrokenProcessPool
from contextlib import contextmanager
from multiprocessing.connection import Connection
from typing import Final, NamedTuple

from springtide._compat.members import deprecated_aliases
from springtide.edge.sweep.errors import WorkerDiedError
from springtide.edge.sweep.port import JobT, ResultT

WORKER_DIED: Final = (
    "the worker process exited without a result; it may have run out of memory. Use fewer "
    "--workers, or free memory."
)


@deprecated_aliases(each="map_unordered")
class InProcessSweep:
    """Runs the jobs sequentially in this process."""

    def map_unordered(
        self, perform: Callable[[JobT], ResultT], jobs: Sequence[JobT]
    ) -> Iterator[tuple[int, ResultT]]:
        for index, job in enumerate(jobs):
            yield index, perform(job)


@deprecated_aliases(each="map_unordered")
class ProcessSweep:
    """Runs up to `workers` jobs at a time in subprocesses."""

    def __init__(self, workers: int) -> None:
        self._workers = workers

    def map_unordered(
        self, perform: Callable[[JobT], ResultT], jobs: Sequence[JobT]
    ) -> Iterator[tuple[int, ResultT]]:
        """Yield indices and results in completion order. Raises `WorkerDiedError`."""
        pending = iter(range(len(jobs)))
        running: dict[Future[ResultT], _Assignment] = {}

        def submit_next(worker: ProcessPoolExecutor) -> None:
            index = next(pending, None)
            if index is not None:
                running[_submit(worker, perform, jobs[index])] = _Assignment(index, worker)

        with _open_workers(min(self._workers, len(jobs))) as workers:
            for worker in workers:
                submit_next(worker)
            while running:
                for future in wait(running, return_when=FIRST_COMPLETED).done:
                    index, worker = running.pop(future)
                    result = _result(future, jobs[index])
                    submit_next(worker)
                    yield index, result


class _Assignment(NamedTuple):
    """A job's index and its worker."""

    job_index: int
    worker: ProcessPoolExecutor


def _result(future: Future[ResultT], job: JobT) -> ResultT:
    try:
        return future.result()
    except BrokenProcessPool as error:
        raise WorkerDiedError(job.name, WORKER_DIED) from error


def _submit(
    worker: ProcessPoolExecutor, function: Callable[[JobT], ResultT], job: JobT
) -> Future[ResultT]:
    """Submit a job with SIGINT blocked, so that a newly spawned worker inherits the mask."""
    old_mask = signal.pthread_sigmask(signal.SIG_BLOCK, {signal.SIGINT})
    try:
        return worker.submit(function, job)
    finally:
        signal.pthread_sigmask(signal.SIG_SETMASK, old_mask)


@contextmanager
def _open_workers(size: int) -> Iterator[list[ProcessPoolExecutor]]:
    """Yield the workers, and stop them afterwards even if they are busy."""
    context = multiprocessing.get_context("spawn")
    child_end, parent_end = context.Pipe(duplex=False)
    workers = [
        ProcessPoolExecutor(1, mp_context=context, initializer=_init_worker, initargs=(child_end,))
        for _ in range(size)
    ]
    try:
        yield workers
    finally:
        parent_end.close()
        for worker in workers:
            worker.shutdown(cancel_futures=True)
        child_end.close()


def _init_worker(child_end: Connection) -> None:
    threading.Thread(target=_exit_on_close, args=(child_end,), daemon=True).start()


def _exit_on_close(child_end: Connection) -> None:
    """Exit immediately when the parent's end of the pipe closes."""
    child_end.poll(None)
    os._exit(0)
