"""Invariants of scale-up plans."""

from collections import Counter
from collections.abc import Sequence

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

PENDING = st.lists(PODS, max_size=5).flatmap(
    lambda firsts: st.tuples(*[st.integers(1, 6) for _ in firsts]).map(
        lambda counts: [
            each
            for index, (first, count) in enumerate(zip(firsts, counts, strict=True))
            for each in replicas(count, replace(first, name=f"p{index}", uid=f"p{index}"))
        ]
    )
)


def planned(
    ledger: Ledger,
    given_groups: Sequence[SizedGroup],
    pending: Sequence[Pod],
    manner: ScaleUpOptions | None = None,
    *,
    cores_max: int = 0,
) -> ScaleUpPlan:
    """Return the plan."""
    quotas = (CapacityQuota(limits=(("cpu", cores_max),)),) if cores_max else ()
    return plan(
        PlanInput(
            tables=tables_of(ledger),
            classifier=PodClassifier(
                FAMILIES, keys=referenced_label_keys(each.spec for each in pending)
            ),
            pending=pending,
            groups=given_groups,
            clock=ManualClock(),
            bounds=ScaleUpLimits(nodes_per_step_max=3, quotas=quotas),
            manner=manner or ScaleUpOptions(),
        ),
        (LeastWasteExpander(),),
    )


@settings(max_examples=60)
@given(ledgers(), groups(), PENDING, SCALE_UP_OPTIONS)
def test_a_plan_changes_nothing(
    ledger: Ledger, given_groups: list[SizedGroup], pending: list[Pod], manner: ScaleUpOptions
) -> None:
    before = content(ledger)

    planned(ledger, given_groups, pending, manner)

    ledger.check()
    assert content(ledger) == before


@settings(max_examples=60)
@given(ledgers(), groups(), PENDING, SCALE_UP_OPTIONS)
def test_every_pod_and_every_new_node_is_accounted_for(
    ledger: Ledger, given_groups: list[SizedGroup], pending: list[Pod], manner: ScaleUpOptions
) -> None:
    answer = planned(ledger, given_groups, pending, manner)

    placed = [each for step in answer.steps for new in step.nodes for each in new.pods]
    everyone = [*(each for each, _ in answer.fitting), *placed]
    everyone += [each for stuck in answer.stuck for each in stuck.pods]
    assert Counter(each.uid for each in everyone) == Counter(each.uid for each in pending)
    grown: Counter[str] = Counter()
    for step in answer.steps:
        grown[step.group.name] += len(step.nodes)
    for item, (name, before, after) in zip(given_groups, answer.sizes, strict=True):
        assert (name, before) == (item.group.name, item.size)
        assert before + grown[name] <= after <= item.group.max_size
        if item.group.is_zero_or_max:
            assert after in {before, item.group.max_size}
        elif manner.similarity is None:
            # Only all-or-nothing groups and groups below their minimum get unneeded nodes.
            assert after == before + grown[name] or after == item.group.min_size
        if manner.raises_to_minimum and isinstance(item.template, NodeTemplate):
            assert after >= item.group.min_size


@settings(max_examples=60)
@given(ledgers(), groups(), PENDING, SCALE_UP_OPTIONS, st.integers(1, 60))
def test_a_plan_stays_within_the_limits_of_the_cluster(
    ledger: Ledger,
    given_groups: list[SizedGroup],
    pending: list[Pod],
    manner: ScaleUpOptions,
    cores_max: int,
) -> None:
    templates = {item.group.name: item.template for item in given_groups}
    cores = sum(counted(each)["cpu"] for each in ledger.nodes)

    answer = planned(ledger, given_groups, pending, manner, cores_max=cores_max)

    grown = 0
    for step in answer.steps:
        of = templates[step.group.name]
        assert isinstance(of, NodeTemplate)
        grown += (step.size_after - step.size_before) * counted(of.node)["cpu"]
    assert grown == 0 or cores + grown <= cores_max


@settings(max_examples=60)
@given(ledgers(), groups(), PENDING, SCALE_UP_OPTIONS)
def test_what_is_planned_for_a_new_node_fits_it(
    ledger: Ledger, given_groups: list[SizedGroup], pending: list[Pod], manner: ScaleUpOptions
) -> None:
    templates = {item.group.name: item.template for item in given_groups}

    answer = planned(ledger, given_groups, pending, manner)

    for step in answer.steps:
        of = templates[step.group.name]
        assert isinstance(of, NodeTemplate)
        for new in step.nodes:
            # One after the other, as they were placed.
            pods = [replace(each, spec=replace(each.spec, priority=0)) for each in new.pods]
            fitting = planned(alone(of, new.name), (), pods).fitting
            assert [(each.uid, on) for each, on in fitting] == [
                (each.uid, new.name) for each in new.pods
            ]


def alone(of: NodeTemplate, name: str) -> Ledger:
    """Return a cluster of one new node with the pods that it starts with."""
    ledger = Ledger()
    row = ledger.add_node(of.node, dict(of.inventories), name=name)
    for each in of.pods:
        ledger.hold(bound_holding(each, row))
    return ledger


ZONES = ("a", "b", "c")


@settings(max_examples=60)
@given(
    st.lists(st.integers(0, 4), min_size=3, max_size=3),
    st.lists(st.sampled_from(ZONES), max_size=4),
    st.integers(1, 20),
    st.integers(1, 2),
    SCALE_UP_OPTIONS,
)
def test_pods_are_never_planned_more_unevenly_than_they_say(
    cores: list[int], grown_zones: list[str], count: int, skew: int, manner: ScaleUpOptions
) -> None:
    # Every zone has a node already, so that no new one appears and makes the others uneven.
    ledger = Ledger()
    for zone, size in zip(ZONES, cores, strict=True):
        ledger.add_node(node(f"old-{zone}", cpu=size, labels={"zone": zone}))
    growing = [zoned(f"g{index}", zone) for index, zone in enumerate(grown_zones)]
    asked = pod("p", cpu=1, labels={"app": "a"}, neighbours=spread("zone", skew=skew))

    answer = planned(ledger, growing, replicas(count, asked), manner)

    where = {f"old-{zone}": zone for zone in ZONES}
    in_zones = Counter(where[on] for _, on in answer.fitting)
    for step in answer.steps:
        zone = grown_zones[int(step.group.name[1:])]
        in_zones[zone] += sum(len(each.pods) for each in step.nodes)
    counts = [in_zones[zone] for zone in ZONES]
    assert max(counts) - min(counts) <= skew
    assert sum(counts) + sum(len(each.pods) for each in answer.stuck) == count


def zoned(name: str, zone: str) -> SizedGroup:
    """Return a group of nodes in one zone."""
    group = NodeGroup(name=name, max_size=3)
    of = template(node(f"template-{name}", cpu=3, labels={"zone": zone}))
    return SizedGroup(group=group, size=0, template=replace(of, group=group))
