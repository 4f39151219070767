"""Leader election with clock skew and a lossy network.

There is never more than one leader, and one is elected once the faults stop.
"""

import heapq
import itertools
import random
from collections.abc import Callable

import msgspec
import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from springtide.engine.election import (
    CandidateState,
    ElectionCommand,
    ElectionConfig,
    ElectionEvent,
    ElectionFinished,
    ElectionStopped,
    ElectionTick,
    LeaseRead,
    LeaseRequestFailed,
    LeaseSeen,
    LeaseWritten,
    ReadLease,
    ScheduleTick,
    StartedLeading,
    StoppedLeading,
    WriteLease,
)
from springtide.engine.election.candidate import step
from springtide.model.lease import Lease
from tests.support.sampling import examples

HEALTHY_S = 60.0


class NetworkFaults(msgspec.Struct, frozen=True, kw_only=True):
    """Packet loss and delay until `calm_s`."""

    seed: int
    lost_pct: int
    delay_s_max: float
    healthy_from_s: float


class Simulation:
    """A server with one Lease, the candidates and the queue of future events."""

    def __init__(self, network: NetworkFaults, count: int) -> None:
        self.now_s = 0.0
        self.lease: Lease | None = None
        self._network = network
        self._rng = random.Random(network.seed)
        self._todo: list[tuple[float, int, Callable[[], None]]] = []
        self._order = itertools.count()
        self._renewals = itertools.count()
        self.candidates = [
            Candidate(self, f"host-{index}", self._rng.uniform(0, 1e6)) for index in range(count)
        ]

    def run(self, until_s: float) -> None:
        """Run the simulation up to this time."""
        while self._todo and self._todo[0][0] <= until_s:
            self.now_s, _, act = heapq.heappop(self._todo)
            act()
            self.check()
        self.now_s = until_s

    def check(self) -> None:
        """Assert that at most one leads."""
        assert sum(candidate.is_leading for candidate in self.candidates) <= 1

    def at(self, when_s: float, act: Callable[[], None]) -> None:
        """Have something happen then."""
        heapq.heappush(self._todo, (max(when_s, self.now_s), next(self._order), act))

    def delay_s(self) -> float:
        """Return how long the next message takes."""
        is_healthy = self.now_s >= self._network.healthy_from_s
        return 0.01 if is_healthy else self._rng.uniform(0, self._network.delay_s_max)

    def is_lost(self) -> bool:
        """Return whether the next message gets nowhere."""
        return (
            self.now_s < self._network.healthy_from_s
            and self._rng.uniform(0, 100) < self._network.lost_pct
        )

    def read(self) -> Lease | None:
        """Return the lease."""
        return self.lease

    def write(self, lease: Lease) -> Lease | None:
        """Write the lease, unless it has changed."""
        if lease.version != (self.lease.version if self.lease else ""):
            return None
        number = str(next(self._renewals))
        self.lease = msgspec.structs.replace(lease, renewed=number, version=f"v{number}")
        return self.lease


class Candidate:
    """A simulated process that executes the state machine's commands."""

    def __init__(self, sim: Simulation, identity: str, offset_s: float) -> None:
        self.election = ElectionConfig(namespace="n", name="office", identity=identity)
        self.state = CandidateState()
        self.is_running = True
        self.is_finished = False
        self.transitions: list[StartedLeading | StoppedLeading] = []
        self._sim = sim
        self._offset_s = offset_s
        sim.at(0.0, lambda: self.on_event(ElectionTick(self.now_s)))

    @property
    def now_s(self) -> float:
        """Return this candidate's local time."""
        return self._sim.now_s + self._offset_s

    @property
    def is_leading(self) -> bool:
        """Return whether we would act as the leader now."""
        return self.is_running and self.state.is_leading(self.election, self.now_s)

    def on_event(self, event: ElectionEvent) -> None:
        """Step the state machine and perform its commands."""
        if self.is_running:
            self.state, commands = step(self.election, self.state, event)
            for command in commands:
                self._perform(command)

    def _perform(self, command: ElectionCommand) -> None:
        match command:
            case ReadLease(within_s):
                self._send(within_s, lambda: LeaseRead(self._sim.read(), 0.0))
            case WriteLease(lease=lease, within_s=within_s):
                self._send(within_s, lambda: self._write(lease))
            case ScheduleTick(at_s):
                at_s -= self._offset_s
                self._sim.at(at_s, lambda: self.on_event(ElectionTick(self.now_s)))
            case StartedLeading() | StoppedLeading():
                assert type(command) is not type(
                    self.transitions[-1] if self.transitions else StoppedLeading("")
                )
                self.transitions.append(command)
            case ElectionFinished():
                self.is_finished = True

    def _write(self, lease: Lease) -> ElectionEvent:
        written = self._sim.write(lease)
        return LeaseWritten(written, 0.0) if written else LeaseRequestFailed(0.0)

    def _send(self, within_s: float, serve: Callable[[], ElectionEvent]) -> None:
        """Send a request that may get lost on its way there or back, or be late."""
        responded: list[bool] = []

        def respond(event: ElectionEvent) -> None:
            if not responded:
                responded.append(True)
                self.on_event(msgspec.structs.replace(event, now_s=self.now_s))

        def arrive() -> None:
            event = serve()
            if not sim.is_lost():
                sim.at(sim.now_s + sim.delay_s(), lambda: respond(event))

        sim = self._sim
        sim.at(sim.now_s + within_s, lambda: respond(LeaseRequestFailed(0.0)))
        if not sim.is_lost():
            sim.at(sim.now_s + sim.delay_s(), arrive)


NETWORK_FAULTS = st.builds(
    NetworkFaults,
    seed=st.integers(0, 1 << 32),
    lost_pct=st.sampled_from((0, 10, 50, 90)),
    delay_s_max=st.sampled_from((0.01, 1.0, 4.0, 30.0)),
    healthy_from_s=st.sampled_from((0.0, 300.0)),
)
ACTIONS = st.lists(
    st.tuples(
        st.sampled_from((0.1, 3.0, 14.0, 40.0)),
        st.sampled_from(("stop", "kill", "delete", "show", "start")),
        st.integers(0, 9),
    ),
    max_size=12,
)


def apply_action(sim: Simulation, action: str, index: int) -> None:
    candidate = sim.candidates[index % len(sim.candidates)]
    match action:
        case "stop":
            candidate.on_event(ElectionStopped(candidate.now_s))
        case "kill":
            candidate.is_running = False
        case "delete":
            # Delete only a dead holder's Lease: a live candidate may be about to learn that it
            # acquired it.
            living = {
                candidate.election.identity for candidate in sim.candidates if candidate.is_running
            }
            if sim.lease is not None and sim.lease.holder not in living:
                sim.lease = None
        case "show":
            candidate.on_event(LeaseSeen(sim.lease, candidate.now_s))
        case _:
            sim.candidates.append(Candidate(sim, f"new-{len(sim.candidates)}", 7.0))


@pytest.mark.exhaustive
@settings(max_examples=examples(150))
@given(NETWORK_FAULTS, st.integers(1, 4), ACTIONS)
def test_at_most_one_leads_and_one_is_eventually_elected(
    network: NetworkFaults, count: int, actions: list[tuple[float, str, int]]
) -> None:
    sim = Simulation(network, count)

    for wait_s, action, index in actions:
        sim.run(sim.now_s + wait_s)
        apply_action(sim, action, index)
        sim.check()
    sim.candidates.append(Candidate(sim, "last", 3.0))
    sim.run(max(sim.now_s, network.healthy_from_s) + HEALTHY_S)

    assert sum(candidate.is_leading for candidate in sim.candidates) == 1


def test_stopped_leader_is_replaced_immediately() -> None:
    sim = Simulation(NetworkFaults(seed=1, lost_pct=0, delay_s_max=0.01, healthy_from_s=0.0), 2)
    sim.run(1.0)
    first = next(candidate for candidate in sim.candidates if candidate.is_leading)
    second = next(candidate for candidate in sim.candidates if candidate is not first)

    first.on_event(ElectionStopped(first.now_s))
    was_leading = first.is_leading
    sim.run(4.0)

    assert not was_leading
    assert first.is_finished
    assert second.is_leading


def test_dead_leader_is_replaced_after_its_lease_expires() -> None:
    sim = Simulation(NetworkFaults(seed=1, lost_pct=0, delay_s_max=0.01, healthy_from_s=0.0), 2)
    sim.run(30.0)
    first = next(candidate for candidate in sim.candidates if candidate.is_leading)
    second = next(candidate for candidate in sim.candidates if candidate is not first)

    first.is_running = False
    sim.run(42.0)
    is_too_early = second.is_leading
    sim.run(30.0 + 15 + 2 * 2 + 1)

    assert not is_too_early
    assert second.is_leading
    assert second.transitions == [StartedLeading(1)]
