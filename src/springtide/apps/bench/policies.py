"""Registry of benchmark policies.

Add a new policy here and to `cli.bench.options`; a test keeps the two lists equal.
"""

from collections.abc import Callable, Mapping
from typing import Final, Protocol

from springtide.apps.bench.live import start_production_replay
from springtide.base.clock import Rng
from springtide.engine.trace import (
    TraceAssignment,
    TracePolicy,
    TraceReplay,
    TraceRun,
    TraceWorkload,
)
from springtide.policies.published import PUBLISHED
from springtide.policies.published.hami import SLOTS


class RunningReplay(Protocol):
    def place(self) -> TraceAssignment:
        """Place the next arrival."""
        ...

    def run(self) -> TraceRun:
        """Return the result so far."""
        ...


ReplayFactory = Callable[[TraceWorkload, Rng], RunningReplay]
"""Starts a replay on the empty cluster of a workload."""


def _replay_factory(policy: TracePolicy) -> ReplayFactory:
    def start(workload: TraceWorkload, rng: Rng) -> RunningReplay:
        return TraceReplay(workload, policy, rng=rng)

    return start


POLICIES: Final[Mapping[str, ReplayFactory]] = {
    "prod": start_production_replay,
    **{name: _replay_factory(policy) for name, policy in PUBLISHED.items()},
}

LIVE: Final = frozenset({"prod"})
"""Policies that use the production placement path instead of the trace engine."""
PODS_PER_GPU: Final[Mapping[str, int]] = {
    name: SLOTS for name in POLICIES if name.startswith("hami-")
}
"""Pods per GPU under policies that limit sharing even when resources are left."""
