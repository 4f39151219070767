"""The dated facts about a job, and the rules by which every step reads them."""

from collections.abc import Iterable
from enum import Enum, IntEnum, auto
from operator import attrgetter
from typing import Final

import msgspec


class Stage(IntEnum):
    """The parts of a job's life. What is done in one is a precondition of those after it."""

    SUBMIT = auto()
    QUEUE = auto()
    CREATE = auto()
    NODE = auto()
    VOLUME = auto()
    SCHEDULE = auto()
    START = auto()
    RUN = auto()


class Mark(Enum):
    """What a fact means for its stage."""

    DONE = auto()
    """Progress, which restarts the clock."""
    DUE = auto()
    """The end of a pause, such as a backoff. It restarts the clock too, and may lie ahead."""
    TRIED = auto()
    """An attempt. It answers earlier warnings, but does not restart the clock."""
    WARNING = auto()
    NOTE = auto()


_PRECONDITIONS: Final = (Mark.DONE, Mark.DUE)
_BY_TIME: Final = attrgetter("at_s")


def quote(reason: str, message: str) -> str:
    """Return a status as `Reason: "message"`."""
    return ": ".join(filter(None, (reason, message and f'"{message.strip()}"')))


class Fact(msgspec.Struct, frozen=True, kw_only=True, gc=False):
    """What an `actor` has done or reported about a `subject`, named `Kind/namespace/name`.

    It happened `count` times, last `at_s`, which is 0 if the input does not show when. `text` is
    in our words, and `reason` and `message` are the actor's. A report that `is_standing` is part of a
    status, so it holds until its writer takes it back.
    """

    stage: Stage
    mark: Mark = Mark.DONE
    at_s: float
    actor: str
    subject: str
    text: str = ""
    reason: str = ""
    message: str = ""
    first_s: float = 0
    count: int = 1
    is_standing: bool = False

    @property
    def word(self) -> str:
        return ", ".join(filter(None, (self.text, quote(self.reason, self.message))))


def due(stage: Stage, at_s: float) -> Fact:
    """Return a precondition that is no fact about the job itself."""
    return Fact(stage=stage, mark=Mark.DUE, at_s=at_s, actor="", subject="")


def undated(stage: Stage) -> Fact:
    """Return a precondition that holds, although the input does not show since when."""
    return due(stage, 0)


class Timeline:
    """Facts, the oldest first, and the present."""

    def __init__(self, facts: Iterable[Fact], now_s: float) -> None:
        self.facts = sorted(facts, key=_BY_TIME)
        self.now_s = now_s

    def plus(self, facts: Iterable[Fact]) -> Timeline:
        return Timeline((*self.facts, *facts), self.now_s)

    def since_s(self, stage: Stage) -> float:
        """Return when the last precondition of a stage held, or 0. See `is_dated`."""
        return max((fact.at_s for fact in self._preconditions(stage)), default=0)

    def is_dated(self, stage: Stage) -> bool:
        """Return False if a precondition has no time, so that `since_s` is only the earliest it can be."""
        return all(fact.at_s for fact in self._preconditions(stage))

    def word(self, stage: Stage) -> Fact | None:
        """Return the newest report of a stage that nothing has superseded, a warning if there is one."""
        current = self._current(stage)
        tried_s = max((fact.at_s for fact in current if fact.mark is Mark.TRIED), default=0)
        for fact in reversed(current):
            if fact.mark is Mark.WARNING and (fact.is_standing or fact.at_s >= tried_s):
                return fact
        return current[-1] if current else None

    def attempts(self, stage: Stage) -> list[Fact]:
        """Return the attempts at a stage that no progress has followed."""
        return [fact for fact in self._current(stage) if fact.mark is Mark.TRIED]

    def _preconditions(self, stage: Stage) -> list[Fact]:
        return [fact for fact in self.facts if fact.mark in _PRECONDITIONS and fact.stage <= stage]

    def _current(self, stage: Stage) -> list[Fact]:
        progress_s = max((fact.at_s for fact in self.facts if fact.mark is Mark.DONE), default=0)
        return [
            fact
            for fact in self.facts
            if fact.stage is stage
            and fact.mark not in _PRECONDITIONS
            and (fact.is_standing or fact.at_s >= progress_s)
        ]
