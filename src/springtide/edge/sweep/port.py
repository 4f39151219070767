"""The `Sweep` protocol."""

from collections.abc import Callable, Iterator, Sequence
from typing import Protocol, TypeVar


class NamedJob(Protocol):
    @property
    def name(self) -> str:
        """Return the job's name for error messages."""
        ...


JobT = TypeVar("JobT", bound=NamedJob)
ResultT = TypeVar("ResultT")


class Sweep(Protocol):
    """Maps a function over jobs."""

    def map_unordered[JobT: NamedJob, ResultT](
        self, perform: Callable[[JobT], ResultT], jobs: Sequence[JobT]
    ) -> Iterator[tuple[int, ResultT]]:
        """Yield each job's index and result in completion order. Raises `SweepError`.

        The function, jobs and results must be picklable.
        """
        ...
