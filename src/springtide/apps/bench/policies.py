"""The table of policies: the names people type, and what starts a replay under each.

A new one is one line here and its name in `cli.bench_words`; a test holds the two together.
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
    """A replay that is under way."""

    def place(self) -> TraceAssignment:
        """Place the next pod that comes."""
        ...

    def run(self) -> TraceRun:
        """Return what the replay has come to."""
        ...


ReplayFactory = Callable[[TraceWorkload, Rng], RunningReplay]
"""Starts a replay on the empty cluster of a workload."""


def _replay_factory(policy: TracePolicy) -> ReplayFactory:
    def started(workload: TraceWorkload, rng: Rng) -> RunningReplay:
        return TraceReplay(workload, policy, rng=rng)

    return started


POLICIES: Final[Mapping[str, ReplayFactory]] = {
    "prod": start_production_replay,
    **{name: _replay_factory(policy) for name, policy in PUBLISHED.items()},
}

LIVE: Final = frozenset({"prod"})
"""Policies that run through the path of the live scheduler, and not on the engine for traces."""
PODS_PER_GPU: Final[Mapping[str, int]] = {
    name: SLOTS for name in POLICIES if name.startswith("hami-")
}
"""Policies that give a GPU to so many pods at most: they refuse what would fit by amounts."""
