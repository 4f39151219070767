"""Where a poller gets a workload's load: from Prometheus, or from the pods themselves."""

from collections.abc import Callable, Sequence
from decimal import Decimal
from typing import Protocol

import msgspec

from springtide.replicas.engine.validity import PolicyValues
from springtide.replicas.model.member import Member
from springtide.replicas.model.policy import MetricPolicy
from springtide.replicas.model.query_result import TimeSeries


class LoadReading(msgspec.Struct, frozen=True, kw_only=True):
    """One policy's load, or the `error` that kept the source from reading it.

    `validate` takes the reading's age in milliseconds and the present members, since both can make
    it unfit for a decision. `series` and `warnings` are for a policy's subscribers.
    """

    validate: Callable[[int, Sequence[Member]], PolicyValues]
    totals: tuple[Decimal, ...] = ()
    error: str | None = None
    series: tuple[TimeSeries, ...] = ()
    warnings: tuple[str, ...] = ()
    clock_offset_ms: int | None = None


class LoadSource(Protocol):
    """No method raises, and each has a deadline."""

    def describe(self, policy: MetricPolicy) -> str:
        """Return what is read for the policy, to show in the status."""
        ...

    async def read(self, policy: MetricPolicy, members: Sequence[Member]) -> LoadReading: ...

    async def member_loads(
        self, policies: Sequence[MetricPolicy], members: Sequence[Member]
    ) -> dict[str, float]:
        """Return a number for each member that ranks it by its load. Unknown ones are left out."""
        ...
