"""Reads the objects that keep nodes although no pod needs them."""

import re
from collections.abc import Iterable, Iterator
from enum import StrEnum
from math import ceil, inf
from typing import Any, Final

import msgspec

from springtide.base.durations import SECOND_NS, MalformedDurationError, parse_duration_ns
from springtide.wire.k8s.cron_schedule import last_start_s, schedule_error
from springtide.wire.k8s.pool_kinds import PoolObject
from springtide.wire.k8s.schema import ApiStruct

_BUDGET: Final = re.compile(r"[0-9]{1,9}%?")
_DURATION: Final = re.compile(r"(?:[0-9]{1,6}[hm]|[0-9]{1,6}h[0-9]{1,6}m)(?:0s)?")


class Disruption(StrEnum):
    """Why Karpenter removes a node, as its budgets name it."""

    EMPTY = "Empty"
    UNDERUTILIZED = "Underutilized"
    DRIFTED = "Drifted"

    @classmethod
    def consolidation(cls, *, is_empty: bool) -> Disruption:
        return cls.EMPTY if is_empty else cls.UNDERUTILIZED


class PoolBudget(ApiStruct, frozen=True):
    """A Karpenter disruption budget. Without `reasons`, it applies to all.

    With a `schedule`, it is in force for the `duration` from each of its times.
    """

    nodes: str | int = "10%"
    reasons: tuple[str, ...] | None = None
    schedule: str | None = None
    duration: str | None = None

    @property
    def error(self) -> str:
        """Return why Karpenter cannot evaluate it, and so disrupts no node of the pool; or ''."""
        if not _BUDGET.fullmatch(str(self.nodes)):
            return f"nodes: {self.nodes!r} is no number or percentage"
        if self.duration is None:
            return ""
        if not _DURATION.fullmatch(self.duration):
            return f"duration: {self.duration!r} is not in hours and minutes"
        error = schedule_error(self.schedule or "")
        return error and f"schedule: {error}"

    @property
    def is_zero(self) -> bool:
        """Return whether it allows no disruption, whatever the size of the pool."""
        return not str(self.nodes).strip("0%")

    def applies(self, reason: Disruption) -> bool:
        return self.reasons is None or reason in self.reasons

    def allowed(self, pool_size: int) -> int:
        """Return how many nodes a valid budget lets be disrupted at once."""
        number, percent, _ = str(self.nodes).partition("%")
        # Karpenter rounds a percentage up, so that a small pool can be disrupted at all.
        return ceil(int(number) * pool_size / 100) if percent else int(number)

    def end_s(self, now_s: float | None) -> float | None:
        """Return when a valid budget's latest period ends, which may have passed. None is unknown.

        As in `Budget.IsActive`, a schedule that has no time is always in force.
        """
        if self.schedule is None:
            return inf
        if self.duration is None or now_s is None:
            return None
        start_s = last_start_s(self.schedule, now_s)
        return inf if start_s is None else start_s + _seconds(self.duration)


class PoolRules(ApiStruct, frozen=True):
    """What keeps Karpenter from consolidating the nodes of a NodePool.

    A pool with `replicas` has a fixed size. `after_s` is its `consolidateAfter`.
    """

    budgets: tuple[PoolBudget, ...] = ()
    only_when_empty: bool = False
    is_never: bool = False
    replicas: int | None = None
    after_s: float = 0.0


def pool_rules(pool_objects: Iterable[PoolObject]) -> Iterator[tuple[str, PoolRules]]:
    """Yield the rules of each NodePool. An unreadable budget allows none."""
    for kind, content, _ in pool_objects:
        if kind != "NodePool":
            continue
        disruption = _field(content, "spec", "disruption")
        if (listed := _field(disruption, "budgets")) is None:
            listed = [{}]  # The API server fills in one budget with the defaults.
        try:
            budgets = msgspec.convert(listed, tuple[PoolBudget, ...])
        except msgspec.ValidationError:
            budgets = (PoolBudget(nodes=0),)
        replicas = _field(content, "spec", "replicas")
        after = _field(disruption, "consolidateAfter")
        rules = PoolRules(
            budgets=budgets,
            only_when_empty=_field(disruption, "consolidationPolicy") == "WhenEmpty",
            is_never=after == "Never",
            after_s=_seconds(after),
            replicas=replicas if isinstance(replicas, int) else None,
        )
        yield str(_field(content, "metadata", "name")), rules


def _seconds(duration: Any) -> float:
    try:
        return parse_duration_ns(str(duration)) / SECOND_NS
    except MalformedDurationError:
        return 0.0


def _field(value: Any, *path: str) -> Any:
    for key in path:
        value = value.get(key) if isinstance(value, dict) else None
    return value
