"""Sweep errors, grouped by what the caller can do."""

from springtide.base.errors import SpringtideError


class SweepError(SpringtideError):
    """Not all jobs could be completed."""


class WorkerDiedError(SweepError):
    """A worker exited while running the job named `job`."""

    def __init__(self, job: str, why: str) -> None:
        super().__init__(f"{job}: {why}")
        self.job = job


class MissingPackageError(SweepError):
    """An optional dependency is not installed."""


class DaskUnreachableError(SweepError):
    """The Dask scheduler is unreachable or has no workers."""


class DaskConfigError(SweepError):
    """The Dask address is invalid, or the workers lack the job's code."""
