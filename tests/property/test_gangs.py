"""Invariants of plans with gangs."""

from collections import Counter
from collections.abc import Sequence

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st
from msgspec.structs import replace

from springtide.engine.gang_planning.shortfall import shortfall
from springtide.engine.gang_planning.target import ExistingNodes
from springtide.engine.placement.classes import PodClassifier
from springtide.engine.scaleup.inputs import ScaleUpLimits, ScaleUpOptions
from springtide.engine.scaleup.plan_types import PlanInput, ScaleUpPlan, SizedGroup
from springtide.engine.scaleup.planner import plan
from springtide.engine.scheduler.framework.pod_info import referenced_label_keys
from springtide.model.gang import Gang, GangMember, GangTask
from springtide.model.ledger import Ledger
from springtide.model.overlay import Overlay
from springtide.model.pod import Pod
from springtide.policies.expanders import LeastWasteExpander
from tests.property.plan_strategies import PODS, SCALE_UP_OPTIONS, groups, ledgers
from tests.support.builders.ledgers import content
from tests.support.harness.estimator import FAMILIES, ManualClock, tables_of
from tests.support.sampling import examples

TASKS = ("a", "b")


@st.composite
def gang_cases(draw: st.DrawFn) -> tuple[list[Pod], list[Gang]]:
    """Draw pods, some of which form gangs, in any order."""
    ordinary = [
        replace(draw(PODS), name=f"p{index}", uid=f"p{index}")
        for index in range(draw(st.integers(0, 6)))
    ]
    gangs = [draw(gang(f"g{index}")) for index in range(draw(st.integers(1, 4)))]
    pods = [*ordinary, *(pod for drawn in gangs for pod in drawn.pods)]
    return draw(st.permutations(pods)), gangs


@st.composite
def gang(draw: st.DrawFn, name: str) -> Gang:
    """Draw a gang of a few pods, most of them alike."""
    first, other = draw(PODS), draw(PODS)
    kinds = draw(st.lists(st.sampled_from([first, first, other]), min_size=1, max_size=6))
    members = tuple(
        GangMember(
            replace(pod, name=f"{name}-{index}", uid=f"{name}-{index}"),
            draw(st.sampled_from(TASKS)),
        )
        for index, pod in enumerate(kinds)
    )
    minimum = draw(st.integers(1, len(members) + 1))
    tasks = draw(st.sampled_from([(), (), (GangTask(name="a", minimum=1),)]))
    return Gang(
        api="test",
        namespace="default",
        name=name,
        minimum=minimum,
        tasks=tasks,
        scheduled_count=draw(st.integers(0, 1)),
        pending=members,
    )


def run_plan(
    ledger: Ledger,
    sized_groups: Sequence[SizedGroup],
    pending: Sequence[Pod],
    gangs: Sequence[Gang],
    options: ScaleUpOptions | None = None,
) -> ScaleUpPlan:
    return plan(
        PlanInput(
            tables=tables_of(ledger),
            classifier=PodClassifier(
                FAMILIES, keys=referenced_label_keys(pod.spec for pod in pending)
            ),
            pending=pending,
            gangs=gangs,
            groups=sized_groups,
            clock=ManualClock(),
            bounds=ScaleUpLimits(nodes_per_step_max=3),
            options=options or ScaleUpOptions(),
        ),
        (LeastWasteExpander(),),
    )


def placed_uids(result: ScaleUpPlan) -> set[str]:
    """Return the uids of all pods that have a place under the plan."""
    new = (pod.uid for step in result.steps for node in step.nodes for pod in node.pods)
    return {*(pod.uid for pod, _ in result.on_existing), *new}


@pytest.mark.exhaustive
@settings(max_examples=examples(150))
@given(ledgers(), groups(), gang_cases(), SCALE_UP_OPTIONS)
def test_a_gang_is_never_planned_in_part(
    ledger: Ledger,
    sized_groups: list[SizedGroup],
    case: tuple[list[Pod], list[Gang]],
    options: ScaleUpOptions,
) -> None:
    pending, gangs = case
    before = content(ledger)

    result = run_plan(ledger, sized_groups, pending, gangs, options)

    ledger.check()
    assert content(ledger) == before
    placed = placed_uids(result)
    for gang, outcome in zip(gangs, result.gangs, strict=True):
        members = [member for member in gang.pending if member.pod.uid in placed]
        assert outcome.gang == gang
        if outcome.is_met:
            assert gang.scheduled_count + len(members) == outcome.tally.running >= gang.minimum
            counts = Counter(member.task for member in members)
            assert all(counts[task.name] >= task.minimum for task in gang.tasks)
        else:
            assert not members
            assert outcome.tally.missing


@pytest.mark.exhaustive
@settings(max_examples=examples(80))
@given(ledgers(), groups(), gang_cases(), SCALE_UP_OPTIONS)
def test_every_pod_is_accounted_for(
    ledger: Ledger,
    sized_groups: list[SizedGroup],
    case: tuple[list[Pod], list[Gang]],
    options: ScaleUpOptions,
) -> None:
    pending, gangs = case

    result = run_plan(ledger, sized_groups, pending, gangs, options)

    uids = [*placed_uids(result)]
    uids += [pod.uid for stuck in result.unschedulable for pod in stuck.pods]
    uids += [pod.uid for outcome in result.gangs if not outcome.is_met for pod in outcome.gang.pods]
    assert Counter(uids) == Counter(pod.uid for pod in pending)


def without_gangs(result: ScaleUpPlan) -> ScaleUpPlan:
    return replace(result, gangs=())


@pytest.mark.exhaustive
@settings(max_examples=examples(80))
@given(ledgers(), groups(), gang_cases(), SCALE_UP_OPTIONS)
def test_gangs_that_all_fit_change_nothing(
    ledger: Ledger,
    sized_groups: list[SizedGroup],
    case: tuple[list[Pod], list[Gang]],
    options: ScaleUpOptions,
) -> None:
    pending, gangs = case
    alone = run_plan(ledger, sized_groups, pending, (), options)
    placed = placed_uids(alone)
    # Of every gang, what fits is made its minimum.
    satisfiable = [
        replace(gang, minimum=max(1, sum(pod.uid in placed for pod in gang.pods)), tasks=())
        for gang in gangs
    ]
    fitting = [gang for gang in satisfiable if any(pod.uid in placed for pod in gang.pods)]

    result = run_plan(ledger, sized_groups, pending, fitting, options)

    assert all(outcome.is_met for outcome in result.gangs)
    # Packing a gang's pods is worth a change only if it places more.
    assert without_gangs(result) == alone or len(placed_uids(result)) > len(placed)


@pytest.mark.exhaustive
@settings(max_examples=examples(80))
@given(ledgers(), groups(), gang_cases(), SCALE_UP_OPTIONS)
def test_gang_that_cannot_fit_does_not_affect_the_plan(
    ledger: Ledger,
    sized_groups: list[SizedGroup],
    case: tuple[list[Pod], list[Gang]],
    options: ScaleUpOptions,
) -> None:
    pending, gangs = case
    unsatisfiable = [replace(gang, minimum=99) for gang in gangs]
    members = {pod.uid for gang in gangs for pod in gang.pods}
    others = [pod for pod in pending if pod.uid not in members]

    result = run_plan(ledger, sized_groups, pending, unsatisfiable, options)

    assert not any(outcome.is_met for outcome in result.gangs)
    alone = run_plan(ledger, sized_groups, others, (), options)
    assert (result.on_existing, result.steps, result.sizes) == (
        alone.on_existing,
        alone.steps,
        alone.sizes,
    )


@settings(max_examples=examples(60))
@given(ledgers(), gang("g"))
def test_shortfall_leaves_the_ledger_unchanged(ledger: Ledger, gang: Gang) -> None:
    before = content(ledger)
    overlay = Overlay(ledger)
    classifier = PodClassifier(FAMILIES, keys=referenced_label_keys(pod.spec for pod in gang.pods))
    nodes = ExistingNodes(tables_of(ledger), overlay, classifier)

    result = shortfall(gang, nodes)

    assert content(ledger) == before
    assert overlay.depth == 0
    assert result.tally.running == gang.scheduled_count + len(gang.pending) - len(result.unplaced)
    if not gang.tasks:
        assert result.tally.missing == max(0, gang.minimum - result.tally.running)
