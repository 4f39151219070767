"""Invariants of scale-up plans."""

from collections import Counter
from collections.abc import Sequence

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st
from msgspec.structs import replace

from springtide.engine.placement.classes import PodClassifier, bound_holding
from springtide.engine.scaleup.inputs import ScaleUpLimits, ScaleUpOptions
from springtide.engine.scaleup.plan_types import PlanInput, ScaleUpPlan, SizedGroup
from springtide.engine.scaleup.planner import plan
from springtide.engine.scaleup.quotas import CapacityQuota
from springtide.engine.scaleup.quotas import node_counts as counted
from springtide.engine.scheduler.framework.pod_info import referenced_label_keys
from springtide.engine.templates.builder import NodeTemplate
from springtide.model.ledger import Ledger
from springtide.model.node_group import NodeGroup
from springtide.model.pod import Pod
from springtide.policies.expanders import LeastWasteExpander
from tests.property.plan_strategies import PODS, SCALE_UP_OPTIONS, groups, ledgers
from tests.support.builders.ledgers import content
from tests.support.builders.records import node, pod, replicas, spread
from tests.support.harness.estimator import FAMILIES, ManualClock, tables_of, template
from tests.support.sampling import examples

PENDING = st.lists(PODS, max_size=5).flatmap(
    lambda firsts: st.tuples(*[st.integers(1, 6) for _ in firsts]).map(
        lambda counts: [
            replica
            for index, (first, count) in enumerate(zip(firsts, counts, strict=True))
            for replica in replicas(count, replace(first, name=f"p{index}", uid=f"p{index}"))
        ]
    )
)


def run_plan(
    ledger: Ledger,
    sized_groups: Sequence[SizedGroup],
    pending: Sequence[Pod],
    options: ScaleUpOptions | None = None,
    *,
    cores_max: int = 0,
) -> ScaleUpPlan:
    quotas = (CapacityQuota(limits=(("cpu", cores_max),)),) if cores_max else ()
    return plan(
        PlanInput(
            tables=tables_of(ledger),
            classifier=PodClassifier(
                FAMILIES, keys=referenced_label_keys(item.spec for item in pending)
            ),
            pending=pending,
            groups=sized_groups,
            clock=ManualClock(),
            bounds=ScaleUpLimits(nodes_per_step_max=3, quotas=quotas),
            options=options or ScaleUpOptions(),
        ),
        (LeastWasteExpander(),),
    )


@pytest.mark.exhaustive
@settings(max_examples=examples(60))
@given(ledgers(), groups(), PENDING, SCALE_UP_OPTIONS)
def test_a_plan_changes_nothing(
    ledger: Ledger, sized_groups: list[SizedGroup], pending: list[Pod], options: ScaleUpOptions
) -> None:
    before = content(ledger)

    run_plan(ledger, sized_groups, pending, options)

    ledger.check()
    assert content(ledger) == before


@pytest.mark.exhaustive
@settings(max_examples=examples(60))
@given(ledgers(), groups(), PENDING, SCALE_UP_OPTIONS)
def test_every_pod_and_every_new_node_is_accounted_for(
    ledger: Ledger, sized_groups: list[SizedGroup], pending: list[Pod], options: ScaleUpOptions
) -> None:
    result = run_plan(ledger, sized_groups, pending, options)

    placed = [item for step in result.steps for new in step.nodes for item in new.pods]
    accounted = [*(item for item, _ in result.on_existing), *placed]
    accounted += [item for stuck in result.unschedulable for item in stuck.pods]
    assert Counter(item.uid for item in accounted) == Counter(item.uid for item in pending)
    added: Counter[str] = Counter()
    for step in result.steps:
        added[step.group.name] += len(step.nodes)
    for item, (name, before, after) in zip(sized_groups, result.sizes, strict=True):
        assert (name, before) == (item.group.name, item.size)
        assert before + added[name] <= after <= item.group.max_size
        if item.group.is_zero_or_max:
            assert after in {before, item.group.max_size}
        elif options.similarity is None:
            # Only all-or-nothing groups and groups below their minimum get unneeded nodes.
            assert after == before + added[name] or after == item.group.min_size
        if options.raises_to_minimum and isinstance(item.template, NodeTemplate):
            assert after >= item.group.min_size


@pytest.mark.exhaustive
@settings(max_examples=examples(60))
@given(ledgers(), groups(), PENDING, SCALE_UP_OPTIONS, st.integers(1, 60))
def test_a_plan_stays_within_the_limits_of_the_cluster(
    ledger: Ledger,
    sized_groups: list[SizedGroup],
    pending: list[Pod],
    options: ScaleUpOptions,
    cores_max: int,
) -> None:
    templates = {item.group.name: item.template for item in sized_groups}
    cores = sum(counted(existing)["cpu"] for existing in ledger.nodes)

    result = run_plan(ledger, sized_groups, pending, options, cores_max=cores_max)

    added = 0
    for step in result.steps:
        node_template = templates[step.group.name]
        assert isinstance(node_template, NodeTemplate)
        added += (step.size_after - step.size_before) * counted(node_template.node)["cpu"]
    assert added == 0 or cores + added <= cores_max


@pytest.mark.exhaustive
@settings(max_examples=examples(60))
@given(ledgers(), groups(), PENDING, SCALE_UP_OPTIONS)
def test_pods_planned_for_a_new_node_fit_it(
    ledger: Ledger, sized_groups: list[SizedGroup], pending: list[Pod], options: ScaleUpOptions
) -> None:
    templates = {item.group.name: item.template for item in sized_groups}

    result = run_plan(ledger, sized_groups, pending, options)

    for step in result.steps:
        node_template = templates[step.group.name]
        assert isinstance(node_template, NodeTemplate)
        for new in step.nodes:
            # One after the other, as they were placed.
            pods = [replace(item, spec=replace(item.spec, priority=0)) for item in new.pods]
            fitting = run_plan(single_node_ledger(node_template, new.name), (), pods).on_existing
            assert [(item.uid, on) for item, on in fitting] == [
                (item.uid, new.name) for item in new.pods
            ]


def single_node_ledger(node_template: NodeTemplate, name: str) -> Ledger:
    """Return a cluster of one new node with the pods that it starts with."""
    ledger = Ledger()
    row = ledger.add_node(node_template.node, dict(node_template.inventories), name=name)
    for item in node_template.pods:
        ledger.hold(bound_holding(item, row))
    return ledger


ZONES = ("a", "b", "c")


@settings(max_examples=examples(60))
@given(
    st.lists(st.integers(0, 4), min_size=3, max_size=3),
    st.lists(st.sampled_from(ZONES), max_size=4),
    st.integers(1, 20),
    st.integers(1, 2),
    SCALE_UP_OPTIONS,
)
def test_plan_never_exceeds_the_max_skew(
    cores: list[int], group_zones: list[str], count: int, skew: int, options: ScaleUpOptions
) -> None:
    # Every zone has a node already, so that no new one appears and makes the others uneven.
    ledger = Ledger()
    for zone, size in zip(ZONES, cores, strict=True):
        ledger.add_node(node(f"old-{zone}", cpu=size, labels={"zone": zone}))
    sized_groups = [zoned(f"g{index}", zone) for index, zone in enumerate(group_zones)]
    spread_pod = pod("p", cpu=1, labels={"app": "a"}, neighbours=spread("zone", skew=skew))

    result = run_plan(ledger, sized_groups, replicas(count, spread_pod), options)

    zone_of = {f"old-{zone}": zone for zone in ZONES}
    in_zones = Counter(zone_of[on] for _, on in result.on_existing)
    for step in result.steps:
        zone = group_zones[int(step.group.name[1:])]
        in_zones[zone] += sum(len(new_node.pods) for new_node in step.nodes)
    counts = [in_zones[zone] for zone in ZONES]
    assert max(counts) - min(counts) <= skew
    assert sum(counts) + sum(len(stuck.pods) for stuck in result.unschedulable) == count


def zoned(name: str, zone: str) -> SizedGroup:
    """Return a group of nodes in one zone."""
    group = NodeGroup(name=name, max_size=3)
    node_template = template(node(f"template-{name}", cpu=3, labels={"zone": zone}))
    return SizedGroup(group=group, size=0, template=replace(node_template, group=group))
