"""Plans place pods, scale up, explain the rest and leave the ledger unchanged."""

import random
from collections import Counter
from collections.abc import Sequence

import pytest
from msgspec.structs import replace

from springtide.base.clock import Clock
from springtide.base.progress import NullProgress, ProgressReporter
from springtide.engine.placement.classes import PodClassifier, bound_holding
from springtide.engine.scaleup.expander import Expander
from springtide.engine.scaleup.group_evaluation import ROUNDS_MAX
from springtide.engine.scaleup.inputs import ScaleUpLimits, ScaleUpOptions
from springtide.engine.scaleup.plan_types import PlanInput, ScaleUpPlan, SizedGroup
from springtide.engine.scaleup.planner import plan
from springtide.engine.scaleup.quotas import CapacityQuota
from springtide.engine.scaleup.similarity import GroupSimilarity
from springtide.engine.scheduler.framework.pod_info import referenced_label_keys
from springtide.engine.templates.builder import NodeTemplate
from springtide.model.device import Inventory
from springtide.model.ledger import Ledger
from springtide.model.pod import Pod
from springtide.model.pod_label_index import to_indexed_pod
from springtide.model.rejection import Rejection
from springtide.policies.expanders import (
    LeastNodesExpander,
    LeastWasteExpander,
    PriceExpander,
    PriceModel,
)
from tests.support.builders.ledgers import content
from tests.support.builders.records import (
    affinity_to,
    anti_affinity_to,
    cards,
    node,
    pod,
    replicas,
    spread,
    term,
)
from tests.support.harness.estimator import FAMILIES, ManualClock, tables_of, template
from tests.unit.engine.scaleup.harness import names, sized


def run_plan(
    pending: Sequence[Pod],
    groups: Sequence[SizedGroup],
    *,
    ledger: Ledger | None = None,
    bounds: ScaleUpLimits | None = None,
    chain: Sequence[Expander] = (LeastWasteExpander(), LeastNodesExpander()),
    clock: Clock | None = None,
    options: ScaleUpOptions | None = None,
    progress: ProgressReporter | None = None,
) -> ScaleUpPlan:
    return plan(
        PlanInput(
            tables=tables_of(Ledger() if ledger is None else ledger),
            classifier=PodClassifier(
                FAMILIES, keys=referenced_label_keys(pod.spec for pod in pending)
            ),
            pending=pending,
            groups=groups,
            clock=clock or ManualClock(),
            bounds=bounds or ScaleUpLimits(),
            options=options or ScaleUpOptions(),
            progress=progress or NullProgress(),
        ),
        chain,
    )


class RecordingProgress:
    """Records planner events."""

    def __init__(self) -> None:
        self.phases: list[str] = []
        self.counts: list[tuple[int, int]] = []

    def begin(self, phase: str) -> None:
        self.phases.append(phase)

    def placed(self, done: int, total: int) -> None:
        self.counts.append((done, total))


SMALL, LARGE = template(node(cpu=4)), template(node(cpu=16))
UNKNOWN = Rejection(rule="template", reasons=("no template: nobody knows",))


def test_pods_that_fit_existing_nodes_cost_nothing() -> None:
    ledger = Ledger()
    ledger.add_node(node("old", cpu=4))

    result = run_plan(replicas(3, pod("p", cpu=2)), [sized("g", SMALL)], ledger=ledger)

    assert [(pod.name, node_name) for pod, node_name in result.on_existing] == [
        ("p-0", "old"),
        ("p-1", "old"),
    ]
    assert result.sizes == (("g", 0, 1),)


def test_progress_is_reported_and_does_not_change_the_plan() -> None:
    ledger, progress = Ledger(), RecordingProgress()
    ledger.add_node(node("old", cpu=4))
    pending = [*replicas(3, pod("p", cpu=2)), pod("q", cpu=99)]

    result = run_plan(pending, [sized("g", SMALL)], ledger=ledger, progress=progress)

    assert result == run_plan(pending, [sized("g", SMALL)], ledger=ledger)
    assert progress.phases == [
        "Planning: iteration 1",
        "Planning: iteration 2",
        "Explaining unschedulable pods",
    ]
    assert progress.counts == [(1, 4), (2, 4), (2, 4), (3, 4)]


def test_a_plan_leaves_no_trace() -> None:
    ledger = Ledger()
    ledger.add_node(node("old"), {"NVIDIA": Inventory("NVIDIA", cards(1))})
    before = content(ledger)
    pending = [*replicas(9, pod("a", gpu=1, gpumem=9000)), *replicas(9, pod("b", cpu=3))]

    run_plan(pending, [sized("g", template(node(), devices=cards(2)))], ledger=ledger)

    assert content(ledger) == before
    ledger.check()


def test_planning_is_deterministic() -> None:
    pending = [*replicas(9, pod("a", cpu=3)), *replicas(9, pod("b", cpu=1))]
    groups = [sized("small", SMALL), sized("large", LARGE)]

    assert run_plan(pending, groups) == run_plan(pending, groups)


def test_each_step_names_its_group_with_the_reason_and_the_groups_passed_over() -> None:
    result = run_plan([pod("p", cpu=4)], [sized("large", LARGE), sized("small", SMALL)])

    (step,) = result.steps
    assert (step.group.name, step.size_before, step.size_after) == ("small", 0, 1)
    assert step.reason == "least-waste: 0% of cpu and 100% of memory stay free"
    assert step.rejected == (("large", "least-waste: 75% of cpu and 100% of memory stay free"),)
    assert [(new_node.name, names(new_node.pods)) for new_node in step.nodes] == [
        ("small-new-1", ["p"])
    ]


def test_rounds_continue_until_no_group_helps() -> None:
    pending = [*replicas(2, pod("big", cpu=12)), *replicas(1, pod("huge", cpu=99))]
    groups = [sized("small", SMALL), sized("large", LARGE)]

    result = run_plan([*pending, pod("little", cpu=4)], groups)

    assert result.sizes == (("small", 0, 1), ("large", 0, 2))
    assert [names(stuck.pods) for stuck in result.unschedulable] == [["huge-0"]]


def test_new_nodes_are_numbered_behind_those_that_exist() -> None:
    result = run_plan(replicas(2, pod("p", cpu=3)), [sized("g", SMALL, size=3)])

    (step,) = result.steps
    assert [new_node.name for new_node in step.nodes] == ["g-new-4", "g-new-5"]


def test_scale_up_reaches_at_least_the_minimum_size() -> None:
    result = run_plan([pod("p", cpu=3)], [sized("g", SMALL, min_size=3)])

    assert result.sizes == (("g", 0, 3),)


def test_raises_to_minimum_scales_up_groups_that_no_pod_needs() -> None:
    groups = [sized("g", SMALL), sized("low", SMALL, size=1, min_size=3)]
    options = ScaleUpOptions(raises_to_minimum=True)

    result = run_plan([pod("p", cpu=3)], groups, options=options)

    assert result.sizes == (("g", 0, 1), ("low", 1, 3))
    assert [step.is_min_size for step in result.steps] == [False, True]
    assert result.steps[1].nodes == ()


def test_pods_that_no_expander_helps_run_on_nodes_that_are_raised_anyway() -> None:
    groups = [sized(name, SMALL, min_size=1) for name in ("a", "b")]
    options = ScaleUpOptions(raises_to_minimum=True)

    result = run_plan(
        [pod("p", cpu=3)], groups, chain=[PriceExpander(PriceModel())], options=options
    )

    assert result.unschedulable == ()
    assert result.sizes == (("a", 0, 1), ("b", 0, 1))
    assert [names(new_node.pods) for step in result.steps for new_node in step.nodes] == [["p"]]


def test_group_kept_below_its_minimum_by_limits_is_reported() -> None:
    options = ScaleUpOptions(raises_to_minimum=True)

    result = run_plan(
        [],
        [sized("g", SMALL, min_size=2)],
        bounds=ScaleUpLimits(nodes_total_max=1),
        options=options,
    )

    assert result.sizes == (("g", 0, 1),)
    assert [(name, rejection.text) for name, rejection in result.below_min] == [
        ("g", "max total nodes in cluster reached")
    ]


def test_full_group_is_reported_as_max_size_reached() -> None:
    result = run_plan(replicas(3, pod("p", cpu=3)), [sized("g", SMALL, max_size=1)])

    (stuck,) = result.unschedulable
    assert len(stuck.pods) == 2
    assert stuck.on_groups == (
        (
            "g",
            Rejection(
                rule="limit",
                reasons=("max node group size reached",),
                detail="1 of at most 1 nodes",
            ),
        ),
    )


def test_full_cluster_is_reported_as_max_total_nodes_reached() -> None:
    ledger = Ledger()
    ledger.add_node(node("old", cpu="10m"))

    result = run_plan(
        replicas(3, pod("p", cpu=3)),
        [sized("g", SMALL)],
        ledger=ledger,
        bounds=ScaleUpLimits(nodes_total_max=3),
    )

    (stuck,) = result.unschedulable
    assert result.sizes == (("g", 0, 2),)
    assert stuck.on_groups[0][1].text == "max total nodes in cluster reached"


def test_group_rejected_by_an_expander_reports_the_reason() -> None:
    groups = [sized("a", SMALL), sized("b", SMALL)]

    result = run_plan([pod("p")], groups, chain=[PriceExpander(PriceModel())])

    assert result.steps == ()
    assert [(name, rejection.text) for name, rejection in result.unschedulable[0].on_groups] == [
        ("a", "price: the group has no price"),
        ("b", "price: the group has no price"),
    ]


class FastClock:
    """A clock that advances by an hour at every read."""

    def __init__(self) -> None:
        self.reads = 0

    def monotonic_s(self) -> float:
        """Return the seconds so far."""
        self.reads += 1
        return self.reads * 3600.0


def test_a_plan_does_not_depend_on_the_clock() -> None:
    assert not run_plan([pod("p")], [sized("g", SMALL)], clock=FastClock()).unschedulable


def test_estimation_timeout_is_reported() -> None:
    bounds = ScaleUpLimits(step_duration_s_max=10)

    result = run_plan([pod("p")], [sized("g", SMALL)], clock=FastClock(), bounds=bounds)

    assert result.unschedulable[0].on_groups[0][1].text == "estimation time limit reached"


def test_every_group_takes_what_only_it_can_take() -> None:
    pending = [*replicas(2, pod("huge", cpu=12)), *replicas(2, pod("little", cpu=3))]
    groups = [sized("small", SMALL, max_size=1), sized("large", LARGE, max_size=1)]

    result = run_plan(pending, groups)

    assert result.sizes == (("small", 0, 1), ("large", 0, 1))
    assert [names(stuck.pods) for stuck in result.unschedulable] == [["huge-1"]]


def test_group_without_template_reports_the_reason() -> None:
    result = run_plan([pod("p")], [sized("g", UNKNOWN)])

    assert result.unschedulable[0].on_groups == (("g", UNKNOWN),)
    assert result.group_rejections == (("g", ((UNKNOWN, 1),)),)


def test_group_rejections_count_the_rejected_pods() -> None:
    pending = [*replicas(3, pod("big", cpu=9)), *replicas(5, pod("bigger", cpu=10))]

    result = run_plan([*pending, pod("fine", cpu=1)], [sized("g", SMALL)])

    ((name, histogram),) = result.group_rejections
    assert name == "g"
    assert [(rejection.text, rejection.detail, count) for rejection, count in histogram] == [
        ("Insufficient cpu", "10 cpu requested, 4 free", 5),
        ("Insufficient cpu", "9 cpu requested, 4 free", 3),
    ]


def test_closest_group_has_the_smallest_obstacle() -> None:
    selective = pod("p", gpu=1, gpumem=30000, selector={"pool": "a"})
    labelled = node(labels={"pool": "a"})

    result = run_plan(
        [selective],
        [
            sized("elsewhere", template(node(), devices=cards(1))),
            sized("unknown", UNKNOWN),
            sized("plain", template(labelled)),
            sized("small", template(labelled, devices=cards(1, memory=10000))),
            sized("large", template(labelled, devices=cards(1))),
        ],
    )

    assert result.unschedulable[0].closest == "large"


def test_port_conflict_is_closer_than_a_selector_mismatch() -> None:
    listening = pod("p", ports=[80], selector={"pool": "a"})
    crowded = template(node(labels={"pool": "a"}), pods=[pod("daemon", ports=[80])])

    result = run_plan([listening], [sized("avoided", SMALL), sized("crowded", crowded)])

    assert result.unschedulable[0].closest == "crowded"


def test_rejections_of_existing_nodes_are_counted() -> None:
    ledger = Ledger()
    for name in ("a", "b"):
        ledger.add_node(node(name, cpu=1))

    result = run_plan([pod("p", cpu=2)], [sized("g", SMALL, max_size=0)], ledger=ledger)

    ((rejection, count),) = result.unschedulable[0].on_nodes
    assert (rejection.text, count) == ("Insufficient cpu", 2)


def test_pods_with_hostname_affinity_are_planned_in_later_rounds() -> None:
    anywhere = (term("kubernetes.io/hostname", "NotIn", "nobody"),)
    first, second = replicas(2, pod("a", cpu=12)), replicas(5, pod("b", cpu=3, terms=anywhere))

    result = run_plan(
        [*first, *second], [sized("large", LARGE, max_size=2), sized("small", SMALL, max_size=9)]
    )

    assert result.unschedulable == ()


def test_no_more_nodes_are_added_in_one_step_than_permitted() -> None:
    result = run_plan(
        replicas(5, pod("p", cpu=3)),
        [sized("g", SMALL)],
        bounds=ScaleUpLimits(nodes_per_step_max=2),
    )

    assert [step.size_after - step.size_before for step in result.steps] == [2, 2, 1]


def test_tie_goes_to_the_group_listed_first() -> None:
    result = run_plan([pod("p", cpu=4)], [sized("b", SMALL), sized("a", SMALL)])

    assert result.sizes == (("b", 0, 1), ("a", 0, 0))
    assert result.steps[0].rejected == (("a", "tied with b, which is listed first"),)


def test_without_groups_everything_is_stuck() -> None:
    result = run_plan([pod("p")], [])

    assert (result.steps, result.unschedulable[0].closest) == ((), "")


BALANCING = ScaleUpOptions(similarity=GroupSimilarity())


def test_similar_groups_are_balanced() -> None:
    pending = replicas(5, pod("p", cpu=3))
    groups = [sized("a", SMALL), sized("b", SMALL, size=1)]

    result = run_plan(pending, groups, options=BALANCING)

    assert result.sizes == (("a", 0, 3), ("b", 1, 3))
    assert result.steps[1].reason == "balanced with similar group a"
    assert sum(len(new_node.pods) for step in result.steps for new_node in step.nodes) == 5
    assert result.unschedulable == ()


def test_what_a_slightly_smaller_group_cannot_take_goes_into_the_next_round() -> None:
    # Two per cent less memory are similar, but not enough for a pod of the whole node.
    small = replace(SMALL.node, allocatable=node(cpu=4, memory="62Gi").allocatable)
    groups = [sized("a", SMALL), sized("b", replace(SMALL, node=small))]
    pending = replicas(4, pod("p", memory="31744Mi"))
    pending = (*pending, *replicas(2, pod("q", memory="64Gi")))

    result = run_plan(pending, groups, options=BALANCING)

    placed = [pod.name for step in result.steps for new_node in step.nodes for pod in new_node.pods]
    assert sorted(placed) == sorted(pod.name for pod in pending)
    assert result.unschedulable == ()


def test_a_slightly_smaller_group_takes_a_part_of_what_was_meant_for_it() -> None:
    small = replace(SMALL.node, allocatable=node(cpu=4, memory="62Gi").allocatable)
    groups = [sized("a", SMALL), sized("b", replace(SMALL, node=small))]

    result = run_plan(replicas(4, pod("p", memory="32Gi")), groups, options=BALANCING)

    assert [len(new_node.pods) for step in result.steps for new_node in step.nodes] == [2, 1, 1]
    assert result.unschedulable == ()


def test_quota_ends_the_plan_and_is_reported() -> None:
    ledger = Ledger()
    ledger.add_node(node("old", cpu=1, pods=0))
    bounds = ScaleUpLimits(quotas=(CapacityQuota(limits=(("cpu", 9),)),))

    result = run_plan(
        replicas(5, pod("p", cpu=3)), [sized("g", SMALL)], ledger=ledger, bounds=bounds
    )

    (stuck,) = result.unschedulable
    assert result.sizes == (("g", 0, 2),)
    assert len(stuck.pods) == 3
    assert [rejection.text for _, rejection in stuck.on_groups] == [
        'exceeded quota: "cluster-wide", resources: cpu'
    ]


def test_quota_also_caps_the_minimum_size() -> None:
    bounds = ScaleUpLimits(quotas=(CapacityQuota(limits=(("cpu", 8),)),))

    result = run_plan([pod("p", cpu=3)], [sized("g", SMALL, min_size=3)], bounds=bounds)

    assert result.sizes == (("g", 0, 2),)


def test_zero_or_max_group_scales_to_max_and_spare_nodes_take_further_pods() -> None:
    groups = [sized("all", LARGE, max_size=3, is_zero_or_max=True), sized("one", SMALL)]
    pending = [*replicas(1, pod("p", cpu=12)), *replicas(2, pod("q", cpu=16))]

    result = run_plan(pending, groups)

    assert result.sizes == (("all", 0, 3), ("one", 0, 0))
    assert sum(len(step.nodes) for step in result.steps) == 3


def test_zero_or_max_group_is_passed_over_if_fewer_nodes_suffice() -> None:
    groups = [sized("all", SMALL, max_size=9, is_zero_or_max=True), sized("one", SMALL)]

    result = run_plan([pod("p", cpu=3)], groups)

    assert result.sizes == (("all", 0, 0), ("one", 0, 1))


def in_zone(zone: str, *, pods: Sequence[Pod] = ()) -> NodeTemplate:
    return template(node(cpu=4, labels={"zone": zone}), pods=pods)


def test_anti_affine_pods_get_a_node_each() -> None:
    anti_affine = pod(
        "p", cpu=1, labels={"app": "a"}, neighbours=anti_affinity_to("kubernetes.io/hostname", "a")
    )

    result = run_plan(replicas(3, anti_affine), [sized("g", SMALL)])

    assert result.sizes == (("g", 0, 3),)
    assert [names(new_node.pods) for step in result.steps for new_node in step.nodes] == [
        ["p-0"],
        ["p-1"],
        ["p-2"],
    ]


def test_pods_that_are_spread_over_zones_need_a_group_in_each() -> None:
    even = pod("p", cpu=2, labels={"app": "a"}, neighbours=spread("zone"))
    ledger = Ledger()
    for zone in ("a", "b"):
        ledger.add_node(node(f"full-{zone}", cpu=0, labels={"zone": zone}))

    result = run_plan(
        replicas(4, even), [sized("a", in_zone("a")), sized("b", in_zone("b"))], ledger=ledger
    )
    alone = run_plan(replicas(4, even), [sized("a", in_zone("a"))], ledger=ledger)

    assert result.unschedulable == ()
    assert sum(len(new_node.pods) for step in result.steps for new_node in step.nodes) == 4
    assert alone.sizes == (("a", 0, 1),)
    (stuck,) = alone.unschedulable
    assert names(stuck.pods) == ["p-1", "p-2", "p-3"]
    ((_, rejection),) = stuck.on_groups
    assert rejection.reasons == ("node(s) didn't match pod topology spread constraints",)


def test_pod_affinity_is_evaluated_per_template_in_isolation() -> None:
    cache = replace(pod("cache", daemon_of="cache"), labels={"app": "cache"})
    affine = pod("p", cpu=1, neighbours=affinity_to("zone", "cache"))
    groups = [sized("plain", in_zone("a")), sized("cached", in_zone("a", pods=[cache]))]

    result = run_plan([affine], groups)

    assert result.sizes == (("plain", 0, 0), ("cached", 0, 1))


def test_pod_affinity_sees_pods_placed_by_the_same_plan() -> None:
    first = pod("first", cpu=3, labels={"app": "first"}, neighbours=affinity_to("zone", "first"))
    second = pod("second", cpu=3, neighbours=affinity_to("zone", "first"))

    result = run_plan([second, first], [sized("g", in_zone("a"))])

    assert result.unschedulable == ()
    assert result.sizes == (("g", 0, 2),)


def pool_in_zones(pool: str, zones: str) -> list[SizedGroup]:
    return [
        sized(f"{pool}-{zone}", template(node(cpu=4, labels={"pool": pool, "zone": zone})))
        for zone in zones
    ]


def grown(result: ScaleUpPlan) -> dict[str, int]:
    return {name: after - before for name, before, after in result.sizes if after > before}


BACKEND = pod("backend", cpu=3, labels={"app": "backend"}, selector={"pool": "x"})


def test_a_pod_goes_to_the_zone_in_which_its_follower_can_get_a_node() -> None:
    near = pod("near", cpu=1, selector={"pool": "y"}, neighbours=affinity_to("zone", "backend"))

    result = run_plan([BACKEND, near], [*pool_in_zones("x", "abc"), *pool_in_zones("y", "c")])

    assert result.unschedulable == ()
    assert grown(result) == {"x-c": 1, "y-c": 1}


def test_a_pod_leaves_the_only_zone_of_a_pod_that_avoids_it() -> None:
    away = anti_affinity_to("zone", "backend")
    far = pod("far", cpu=1, selector={"pool": "y"}, neighbours=away)

    result = run_plan([BACKEND, far], [*pool_in_zones("x", "ab"), *pool_in_zones("y", "a")])

    assert result.unschedulable == ()
    assert grown(result) == {"x-b": 1, "y-a": 1}


def test_the_first_choice_stays_if_another_only_leaves_other_pods_pending() -> None:
    away = anti_affinity_to("zone", "backend")
    far = pod("far", cpu=1, selector={"pool": "y"}, neighbours=away)

    result = run_plan([BACKEND, far], [*pool_in_zones("x", "a"), *pool_in_zones("y", "a")])

    assert [names(entry.pods) for entry in result.unschedulable] == [["far"]]
    assert grown(result) == {"x-a": 1}


def test_new_nodes_may_make_existing_nodes_feasible() -> None:
    ledger = Ledger()
    ledger.add_node(node("old", cpu=3, labels={"kubernetes.io/hostname": "old"}))
    even = pod("p", cpu=1, labels={"app": "a"}, neighbours=spread("kubernetes.io/hostname"))

    result = run_plan(replicas(4, even), [sized("g", SMALL)], ledger=ledger)

    assert result.unschedulable == ()
    assert {node_name for _, node_name in result.on_existing} == {"old"}
    placed = [pod for step in result.steps for new_node in step.nodes for pod in new_node.pods]
    assert len(result.on_existing) + len(placed) == 4
    ledger.check()


def zones(*names: str, size: int = 4) -> list[SizedGroup]:
    """Return one group per zone."""
    return [sized(f"in-{name}", template(node(cpu=size, labels={"zone": name}))) for name in names]


def in_zones(result: ScaleUpPlan) -> Counter[str]:
    counts: Counter[str] = Counter()
    for step in result.steps:
        counts[step.group.name] += sum(len(new_node.pods) for new_node in step.nodes)
    return counts


def spread_pods(count: int) -> tuple[Pod, ...]:
    return replicas(count, pod("p", cpu=1, labels={"app": "a"}, neighbours=spread("zone")))


def test_nodes_of_earlier_steps_are_filled_as_pods_are_spread_further() -> None:
    ledger = Ledger()
    for name in ("a", "b"):
        ledger.add_node(node(f"full-{name}", cpu=0, pods=0, labels={"zone": name}))

    result = run_plan(spread_pods(8), zones("a", "b"), ledger=ledger)

    assert result.sizes == (("in-a", 0, 1), ("in-b", 0, 1))
    assert in_zones(result) == {"in-a": 4, "in-b": 4}
    assert result.unschedulable == ()


def test_spread_pods_also_use_existing_nodes() -> None:
    ledger = Ledger()
    ledger.add_node(node("roomy", cpu=4, labels={"zone": "a"}))
    ledger.add_node(node("full", cpu=0, pods=0, labels={"zone": "b"}))

    result = run_plan(spread_pods(8), zones("b"), ledger=ledger)

    assert result.sizes == (("in-b", 0, 1),)
    assert [node_name for _, node_name in result.on_existing] == ["roomy"] * 4


def test_balanced_zonal_groups_are_evaluated_together() -> None:
    groups = zones("a", "b", "c")
    options = ScaleUpOptions(similarity=GroupSimilarity(ignored_labels=frozenset({"zone"})))

    result = run_plan(spread_pods(14), groups, options=options)

    counts = in_zones(result)
    assert result.unschedulable == ()
    assert sum(counts.values()) == 14
    assert max(counts.values()) - min(counts.values()) <= 1


def test_nodes_that_are_infeasible_in_combination_are_not_planned() -> None:
    # Either group alone would do; together they open a new zone and a new rack, in different nodes.
    ledger = Ledger()
    row = ledger.add_node(node("old", cpu=0, pods=1, labels={"zone": "a", "rack": "1"}))
    running = pod("held", labels={"app": "a"})
    ledger.hold(bound_holding(running, row, indexed_pod=to_indexed_pod(running)))
    both = replace(spread("zone"), spread=(*spread("zone").spread, *spread("rack").spread))
    groups = [
        sized("g", template(node(cpu=1, labels={"zone": "b", "rack": "1"}))),
        sized("h", template(node(cpu=1, labels={"zone": "a", "rack": "2"}))),
    ]
    options = ScaleUpOptions(similarity=GroupSimilarity(ignored_labels=frozenset({"zone", "rack"})))

    result = run_plan(
        replicas(2, pod("p", cpu=1, labels={"app": "a"}, neighbours=both)),
        groups,
        ledger=ledger,
        options=options,
    )

    assert result.sizes == (("g", 0, 0), ("h", 0, 0))
    assert {rejection.text for _, rejection in result.unschedulable[0].on_groups} == {
        "no pod fits when the new nodes are added together"
    }


@pytest.mark.exhaustive
def test_step_limit_is_reported() -> None:
    result = run_plan(
        replicas(ROUNDS_MAX + 1, pod("p", cpu=3)),
        [sized("g", SMALL, max_size=2 * ROUNDS_MAX)],
        bounds=ScaleUpLimits(nodes_per_step_max=1),
    )

    (stuck,) = result.unschedulable
    assert len(stuck.pods) == 1
    assert stuck.on_groups[0][1].text == f"plan limit of {ROUNDS_MAX} iterations reached"


@pytest.mark.sampled
@pytest.mark.parametrize("seed", range(12))
def test_the_last_scale_up_is_the_same_whether_or_not_a_pod_stays_pending(seed: int) -> None:
    """Only while a pod is pending does the ledger have to hold the pods of a scale-up."""
    rng, pods = random.Random(seed), []
    for index in range(rng.randint(1, 3)):
        first = pod(f"p{index}", cpu=rng.choice(["100m", "700m", "5"]))
        pods += replicas(rng.randint(10, 60), first)
    groups = [
        sized("small", SMALL, max_size=rng.choice([2, 100])),
        sized("large", LARGE, max_size=rng.choice([3, 100])),
    ]

    alone = run_plan(pods, groups)
    beside = run_plan([*pods, pod("huge", cpu=99)], groups)

    assert alone.steps
    assert (alone.steps, alone.sizes) == (beside.steps, beside.sizes)
