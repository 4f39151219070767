"""Behavior switches and their two profiles.

`SAFE` is the default. `LEGACY` reproduces the harmless, observable behavior of legacy fleets. Each
switch can be overridden separately.
"""

from enum import StrEnum
from typing import Final

import msgspec


class WindowMode(StrEnum):
    """The stabilization algorithm."""

    KUBERNETES = "kubernetes"
    GROW = "grow"


class Rounding(StrEnum):
    """How total / threshold is rounded to replicas."""

    CEIL = "ceil"
    TRUNCATE = "truncate"


class Publication(StrEnum):
    """When a scale-up is exported. A scale-down is never exported early."""

    AFTER_SCHEDULE = "after_schedule"
    EARLY = "early"


class ElectionMode(StrEnum):
    """Leader election by lease or by member order."""

    LEASE = "lease"
    DETERMINISTIC = "deterministic"


class ControllerMode(StrEnum):
    """Whether decisions are applied or only reported, or all members drain."""

    ACTIVE = "active"
    OBSERVE = "observe"
    DRAIN_ALL = "drain_all"


class IndexAllocation(StrEnum):
    """Whether a member without an ordinal uses its rank or claims a stable index."""

    SORTED = "sorted"
    ALLOCATED = "allocated"


class ScalingBehavior(msgspec.Struct, frozen=True, kw_only=True):
    """With `waits_for_drain`, a scale-down is exported only after the members drain.

    With `has_legacy_labels`, only a member's index and the times of the round decide its labels.
    """

    window_mode: WindowMode = WindowMode.KUBERNETES
    rounding: Rounding = Rounding.CEIL
    publication: Publication = Publication.AFTER_SCHEDULE
    election: ElectionMode = ElectionMode.LEASE
    mode: ControllerMode = ControllerMode.ACTIVE
    allocation: IndexAllocation = IndexAllocation.SORTED
    preempt_up: bool = True
    rank_slack: int = 0
    do_followers_export: bool = True
    is_strict_time: bool = False
    allows_zero: bool = False
    waits_for_drain: bool = False
    has_legacy_labels: bool = False


SAFE: Final = ScalingBehavior()
LEGACY: Final = ScalingBehavior(
    window_mode=WindowMode.GROW,
    rounding=Rounding.TRUNCATE,
    election=ElectionMode.DETERMINISTIC,
    preempt_up=False,
    rank_slack=1,
    do_followers_export=False,
    is_strict_time=True,
    allows_zero=True,
    has_legacy_labels=True,
)
