"""Reads the objects that keep nodes although no pod needs them."""

import re
from collections.abc import Iterable, Iterator
from enum import StrEnum
from math import ceil
from typing import Any, Final

import msgspec

from springtide.base.durations import SECOND_NS, MalformedDurationError, parse_duration_ns
from springtide.wire.k8s.pool_kinds import PoolObject
from springtide.wire.k8s.schema import ApiStruct

_BUDGET: Final = re.compile(r"([0-9]{1,9})(%?)")


class Disruption(StrEnum):
    """Why Karpenter removes a node, as its budgets name it."""

    EMPTY = "Empty"
    UNDERUTILIZED = "Underutilized"
    DRIFTED = "Drifted"

    @classmethod
    def consolidation(cls, *, is_empty: bool) -> "Disruption":
        return cls.EMPTY if is_empty else cls.UNDERUTILIZED


class PoolBudget(ApiStruct, frozen=True):
    """A Karpenter disruption budget. Without `reasons`, it applies to all."""

    nodes: str | int = "10%"
    reasons: tuple[str, ...] | None = None
    schedule: str | None = None

    @property
    def is_zero(self) -> bool:
        """Return whether it allows no disruption, whatever the size of the pool."""
        return not str(self.nodes).strip("0%")

    def applies(self, reason: Disruption) -> bool:
        return not self.reasons or reason in self.reasons

    def allowed(self, pool_size: int) -> int | None:
        """Return how many nodes may be disrupted at once, or None if `nodes` is malformed."""
        if (match := _BUDGET.fullmatch(str(self.nodes))) is None:
            return None
        # Karpenter rounds a percentage up, so that a small pool can be disrupted at all.
        return ceil(int(match[1]) * pool_size / 100) if match[2] else int(match[1])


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
