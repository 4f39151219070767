"""Replica bounds, step limits and the round schedule."""

from typing import Final

import msgspec

DRAIN_S_MAX: Final = 24 * 3600.0
PROXY_DELAY_S: Final = 5.0
"""How long proxies may still send requests to a pod that has left its Service."""
REPLICAS_MAX: Final = 2**31 - 1
"""The maximum of `spec.replicas`."""


class ReplicaLimits(msgspec.Struct, frozen=True, kw_only=True, gc=False):
    """A step limit or maximum of 0 means unlimited."""

    step_up_max: int = 0
    step_down_max: int = 0
    replicas_min: int = 0
    replicas_max: int = 0
    allows_zero: bool = False

    @property
    def minimum(self) -> int:
        """The effective minimum; only the legacy profile allows 0."""
        return max(0 if self.allows_zero else 1, self.replicas_min)

    @property
    def maximum(self) -> int:
        """The effective maximum."""
        return self.replicas_max if self.replicas_max > 0 else REPLICAS_MAX


class RoundSchedule(msgspec.Struct, frozen=True, kw_only=True, gc=False):
    """Delays from decision to start, from start to end, and from end to scaling."""

    start_delay_ms: int = 0
    period_ms: int = 0
    scaling_delay_ms: int = 0
