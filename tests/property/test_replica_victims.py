"""Member coordination against the Deployment controller's deletion order.

A tick is 10 s and a round phase 60 s. Members drain at arbitrary times and are unready only while
not serving. The HPA uses the larger metric, up to two ticks late.
"""

from typing import Final, NamedTuple

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from springtide.replicas.engine.gates import LabelPlan, LabelRules
from springtide.replicas.engine.label_messages import CheckResult, ChecksPolled, StatusKnown
from springtide.replicas.engine.labels import LabelState
from springtide.replicas.engine.labels import step as label_step
from springtide.replicas.engine.members import allocate_index
from springtide.replicas.engine.phases import exported_replicas
from springtide.replicas.engine.round_messages import Decided, PutStatus, Written
from springtide.replicas.engine.rounds import RoundConfig, RoundState
from springtide.replicas.engine.rounds import step as round_step
from springtide.replicas.engine.victims import (
    DeploymentPod,
    PodsSeen,
    SetCost,
    VictimState,
    WrongVictim,
    stateful_count,
)
from springtide.replicas.engine.victims import step as victim_step
from springtide.replicas.model.behavior import ScalingBehavior
from springtide.replicas.model.limits import ReplicaLimits, RoundSchedule
from springtide.replicas.model.status import ScalingStatus
from tests.support.sampling import examples

TICK_MS: Final = 10_000
INITIAL: Final = 4
REPLICAS_MAX: Final = 8
MINUTES: Final = RoundSchedule(start_delay_ms=60_000, period_ms=60_000, scaling_delay_ms=60_000)
BEHAVIOR: Final = ScalingBehavior(waits_for_drain=True)
ROUND_CONFIG: Final = RoundConfig(
    schedule=MINUTES, limits=ReplicaLimits(replicas_max=REPLICAS_MAX), knobs=BEHAVIOR
)
RULES: Final = LabelRules(schedule=MINUTES, init_wait_ms=TICK_MS)


class Step(NamedTuple):
    """One tick: desired count, first draining member, unready member, HPA lag and crash."""

    desired: int
    ticks: int
    drained: int
    unready: int
    lag: int
    killed: int = 0


STEPS = st.lists(
    st.builds(
        Step,
        st.integers(1, REPLICAS_MAX),
        st.integers(1, 40),
        st.integers(0, REPLICAS_MAX),
        st.integers(0, REPLICAS_MAX),
        st.integers(0, 2),
        st.integers(0, REPLICAS_MAX),
    ),
    min_size=1,
    max_size=8,
)


class Member(NamedTuple):
    """One pod as it is."""

    name: str
    labels: LabelState
    created: int
    holds_state: bool = True
    is_pod_ready: bool = True
    cost: int = 0


class Fleet:
    """The pods, the leader, the autoscaler and the controller."""

    def __init__(self, *, is_coordinated: bool = True) -> None:
        self.is_coordinated = is_coordinated
        self.now_ms = 0
        self.created = 0
        self.deleted: list[Member] = []
        self.wrong_victims: list[WrongVictim] = []
        self.members: list[Member] = []
        self.coordination = VictimState()
        self.replicas = INITIAL
        first = ScalingStatus(
            current=INITIAL, expect=INITIAL, start_ms=0, end_ms=0, scaling_ms=0, generation=1
        )
        self.rounds = RoundState(status=first, revision=1)
        self.pending: list[int] = []

    @property
    def status(self) -> ScalingStatus:
        """The current scaling status."""
        assert self.rounds.status is not None
        return self.rounds.status

    def tick(self, step: Step) -> None:
        """Ten seconds pass."""
        self.now_ms += TICK_MS
        self.members = [self.poll_checks(member, step) for member in self.members]
        self.lead(step.desired)
        self.scale(step.lag)
        self.control()

    def kill(self, index: int) -> None:
        """A member dies, and its place is free for a new one."""
        self.members = [member for member in self.members if member.labels.plan.index != index]

    def poll_checks(self, member: Member, step: Step) -> Member:
        """Update a member's labels; those from an index on drain once they are not Targets."""
        index = member.labels.plan.index
        is_draining = not member.labels.is_target and (index or 0) >= step.drained
        holds_state = member.labels.is_target or (member.holds_state and not is_draining)
        polled = ChecksPolled(
            now_ms=self.now_ms,
            cause="tick",
            ready=CheckResult.YES,
            stateful=CheckResult.YES if holds_state else CheckResult.NO,
        )
        labels, _ = label_step(RULES, member.labels, StatusKnown(status=self.status, cause="w"))
        labels, _ = label_step(RULES, labels, polled)
        is_pod_ready = labels.is_ready or index != step.unready
        return member._replace(labels=labels, holds_state=holds_state, is_pod_ready=is_pod_ready)

    def pods(self) -> tuple[DeploymentPod, ...]:
        """The pods as the leader sees them."""
        return tuple(
            DeploymentPod(
                name=member.name,
                index=member.labels.plan.index or 0,
                is_target=member.labels.is_target,
                is_ready=member.labels.is_ready,
                is_pod_ready=member.is_pod_ready,
                cost=member.cost,
            )
            for member in self.members
        )

    def lead(self, desired: int) -> None:
        """The leader writes costs, and a status."""
        event = PodsSeen(
            pods=self.pods(),
            expect=self.status.expect,
            monotonic_ms=self.now_ms,
            cause="look",
            replicas=self.replicas,
        )
        self.coordination, commands = victim_step(self.coordination, event)
        for command in commands:
            match command:
                case SetCost(pod=pod, cost=cost) if self.is_coordinated:
                    self.members = [
                        member._replace(cost=cost) if member.name == pod else member
                        for member in self.members
                    ]
                case WrongVictim():
                    self.wrong_victims.append(command)
                case _:
                    pass
        decided = Decided(
            replicas=desired,
            observed=len(self.members),
            now_ms=self.now_ms,
            why="load",
            cause="test",
            are_victims_drained=self.coordination.are_drained or not self.is_coordinated,
        )
        self.rounds, puts = round_step(ROUND_CONFIG, self.rounds, decided)
        if any(isinstance(command, PutStatus) for command in puts):
            written = Written(revision=self.rounds.revision + 1, cause="put")
            self.rounds, _ = round_step(ROUND_CONFIG, self.rounds, written)

    def scale(self, lag: int) -> None:
        """Scale as the HPA does: to the largest count of the last `lag` ticks and this one."""
        expect = exported_replicas(self.status, self.now_ms, knobs=BEHAVIOR)
        self.pending.append(max(expect, stateful_count(self.pods())))
        self.replicas = max(self.pending[-1 - lag :])

    def control(self) -> None:
        """Its controller deletes those not ready, then the cheapest, then the newest."""
        while len(self.members) > self.replicas:
            victim = min(
                self.members, key=lambda member: (member.is_pod_ready, member.cost, -member.created)
            )
            self.members.remove(victim)
            self.deleted.append(victim)
        while len(self.members) < self.replicas:
            self.created += 1
            name = f"chat-{self.created}"
            holders = {member.labels.plan.index or 0: member.name for member in self.members}
            plan = LabelPlan(booted_ms=self.now_ms, index=allocate_index(holders, name))
            self.members.append(Member(name, LabelState(plan=plan), self.created))


def simulate(steps: list[Step], *, is_coordinated: bool = True) -> Fleet:
    """Return the fleet after these steps, each repeated for its number of ticks."""
    fleet = Fleet(is_coordinated=is_coordinated)
    for _ in range(12):
        fleet.tick(Step(INITIAL, 1, 0, 0, 0))
    for step in steps:
        fleet.kill(step.killed)
        for _ in range(step.ticks):
            fleet.tick(step)
    return fleet


@pytest.mark.exhaustive
@settings(max_examples=examples(200), deadline=None)
@given(STEPS)
def test_coordinated_deployment_never_deletes_a_serving_member(steps: list[Step]) -> None:
    fleet = simulate(steps)

    assert [member.name for member in fleet.deleted if member.labels.is_ready] == []
    assert fleet.wrong_victims == [] or any(step.killed for step in steps)


def test_coordinated_deployment_scales_down_once_its_members_drained() -> None:
    drains = [Step(2, 30, 4, 0, 0), Step(2, 2, 3, 0, 0), Step(2, 10, 0, 0, 0)]

    before, after = simulate(drains[:1]), simulate(drains)

    assert before.replicas == INITIAL
    assert (after.replicas, len(after.deleted)) == (2, 2)
    assert after.status.expect == 2


def test_uncoordinated_deployment_deletes_a_serving_member_and_reports_it() -> None:
    """The property above depends on the deletion costs."""
    drains = [Step(4, 30, 0, 0, 0, killed=1), Step(3, 30, 4, 0, 0)]

    uncoordinated, coordinated = simulate(drains, is_coordinated=False), simulate(drains)

    assert [member.labels.stateful_index for member in uncoordinated.deleted] == [1]
    assert [member.labels.stateful_index for member in coordinated.deleted] == [0]
    assert len(uncoordinated.wrong_victims) == 1
