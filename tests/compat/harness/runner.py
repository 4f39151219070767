"""Run jobs in parallel, each once, however many suites share it."""

from collections.abc import Sequence
from concurrent.futures import ThreadPoolExecutor

from tests.compat.harness.release import Job
from tests.compat.harness.workspace import Workspace

PARALLEL_JOBS = 4


class JobRunner:
    def __init__(self, workspace: Workspace) -> None:
        self.crashed: set[Job] = set()
        self._workspace = workspace
        self._pool = ThreadPoolExecutor(PARALLEL_JOBS)
        self._futures = {}

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self._pool.shutdown(cancel_futures=True)

    def start(self, jobs: Sequence[Job]) -> None:
        for job in jobs:
            if job not in self._futures:
                future = self._pool.submit(job.function, self._workspace, *job.arguments)
                self._futures[job] = future

    def observe(self, jobs: Sequence[Job]) -> dict:
        """Return what the jobs saw. The checks of a job that crashed are missing."""
        self.start(jobs)
        seen = {}
        for job in jobs:
            error = self._futures[job].exception()
            if error is None:
                seen |= self._futures[job].result()
            elif job not in self.crashed:
                self.crashed.add(job)
                print(f"ERROR {job}: {error!r:.400}")
        return seen
