"""Sweeps on the local machine.

Each worker has its own pipe and one job at a time, so a crash identifies its job. Workers are
spawned, never forked, block SIGINT, and exit with their parent.

`ProcessPoolExecutor` does not serve here: it waits for ever for the rest of a result if a worker
ends while sending it, which Ctrl-C or a lack of memory can cause.
"""

import multiprocessing
import os
import signal
import threading
import traceback
from collections.abc import Callable, Iterator, Sequence
from contextlib import ExitStack, contextmanager, suppress
from multiprocessing import resource_tracker
from multiprocessing.connection import Connection, wait
from typing import Final

from springtide.edge.sweep.errors import WorkerDiedError
from springtide.edge.sweep.port import JobT, ResultT

WORKER_DIED: Final = (
    "the worker process exited without a result; it may have run out of memory. Use fewer "
    "--workers, or free memory."
)


class InProcessSweep:
    """Runs the jobs sequentially in this process."""

    def map_unordered(
        self, perform: Callable[[JobT], ResultT], jobs: Sequence[JobT]
    ) -> Iterator[tuple[int, ResultT]]:
        for index, job in enumerate(jobs):
            yield index, perform(job)


class ProcessSweep:
    """Runs up to `workers` jobs at a time in subprocesses."""

    def __init__(self, workers: int) -> None:
        self._workers = workers

    def map_unordered(
        self, perform: Callable[[JobT], ResultT], jobs: Sequence[JobT]
    ) -> Iterator[tuple[int, ResultT]]:
        """Yield indices and results in completion order. Raises `WorkerDiedError`."""
        pending = iter(range(len(jobs)))
        running: dict[Connection, int] = {}

        def send_next(worker: Connection) -> None:
            index = next(pending, None)
            if index is not None:
                running[worker] = index
                # A dead worker is reported when its result is read.
                with suppress(ConnectionError):
                    worker.send((perform, jobs[index]))

        with ExitStack() as stack:
            count = min(self._workers, len(jobs))
            for worker in [stack.enter_context(_open_worker()) for _ in range(count)]:
                send_next(worker)
            while running:
                ready = wait(running)
                worker = next(worker for worker in running if worker in ready)
                index = running.pop(worker)
                try:
                    result, error = worker.recv()
                except (EOFError, OSError) as cause:
                    raise WorkerDiedError(jobs[index].name, WORKER_DIED) from cause
                if error is not None:
                    raise error
                send_next(worker)
                yield index, result


@contextmanager
def _open_worker() -> Iterator[Connection]:
    """Yield the pipe to a new worker, and kill the worker afterwards even if it is busy."""
    context = multiprocessing.get_context("spawn")
    parent_end, child_end = context.Pipe()
    process = context.Process(target=_serve, args=(child_end,), daemon=True)
    # The worker inherits the mask. The tracker starts first, because its start unblocks SIGINT.
    resource_tracker.ensure_running()
    old_mask = signal.pthread_sigmask(signal.SIG_BLOCK, {signal.SIGINT})
    try:
        with child_end:
            process.start()
    finally:
        signal.pthread_sigmask(signal.SIG_SETMASK, old_mask)
    with parent_end:
        try:
            yield parent_end
        finally:
            process.kill()
            process.join()


def _serve(parent: Connection) -> None:
    """Answer each job with its result and its exception, of which one is None."""
    threading.Thread(target=_exit_with_parent, daemon=True).start()
    with suppress(EOFError, OSError):
        while True:
            perform, job = parent.recv()
            try:
                answer = perform(job), None
            except Exception as error:  # noqa: BLE001 - the parent raises it
                error.add_note(f"In the worker:\n{traceback.format_exc()}")
                parent.send((None, error))
            else:
                parent.send(answer)


def _exit_with_parent() -> None:
    parent = multiprocessing.parent_process()
    assert parent is not None
    parent.join()
    os._exit(0)
