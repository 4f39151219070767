"""A plan succeeds only if it holds when kube-scheduler places the plain pods by its own scores."""

from functools import partial

import pytest
from msgspec import UNSET

from springtide.apps.plan.report import PlanReport, SchedulingReport
from springtide.apps.plan.run import PlanRequest, run
from springtide.cli.output.layout import TableStyle
from springtide.cli.output.progress import CommandTimings
from springtide.cli.plan.table import render
from springtide.engine.placement import prediction
from springtide.engine.placement.prediction import SchedulerPredictor
from springtide.engine.scaleup import verification
from springtide.engine.scaleup.inputs import ScaleUpLimits, ScaleUpOptions
from tests.support.builders.plain_pods import (
    BIN_PACKING,
    GPU,
    HOSTNAME,
    Json,
    capacity,
    decoded,
    deployment,
    gpu_group,
    gpu_node,
    gpu_pod,
    node_groups,
)
from tests.support.fakes.clock import FirstRng, FixedClock

MIXED = (deployment("embed", 4, 1), deployment("serve", 2, 4))
FOUR = node_groups(gpu_group("four", 4))
REQUESTS = pytest.mark.parametrize(
    "options", [PlanRequest(), PlanRequest(optimize_s=5)], ids=["greedy", "cheapest"]
)


def plan(*documents: Json, options: PlanRequest | None = None) -> PlanReport:
    return run(decoded(*documents), options or PlanRequest(), clock=FixedClock(), rng=FirstRng())


def sizes(report: PlanReport) -> dict[str, int]:
    return {group.name: group.size_after for group in report.groups}


def scheduling(report: PlanReport) -> SchedulingReport:
    assert report.scheduling is not UNSET
    return report.scheduling


def text(report: PlanReport) -> str:
    return render(report, CommandTimings(reading_s=0, computing_s=0), TableStyle())


@REQUESTS
def test_spare_nodes_make_up_for_spreading_and_count_in_the_price(options: PlanRequest) -> None:
    report = plan(FOUR, *MIXED, options=options)

    assert (report.is_satisfied, sizes(report), report.price) == (True, {"four": 6}, 24)
    assert scheduling(report).spare_nodes == 3
    assert scheduling(report).at_risk == ("default/serve-0", "default/serve-1")
    assert "MostAllocated" in text(report)
    assert "no spare node is needed" in text(report)
    assert "placement hints" not in text(report)


@REQUESTS
def test_a_plan_fails_if_the_group_has_no_room_for_spare_nodes(options: PlanRequest) -> None:
    report = plan(node_groups(gpu_group("four", 4, max_size=5)), *MIXED, options=options)

    assert (report.is_satisfied, sizes(report)) == (False, {"four": 3})
    (problem,) = report.problems
    assert problem.is_blocking
    assert "MostAllocated" in problem.message
    assert f"worked in {int(100 * scheduling(report).share_held)}% of the" in problem.message
    assert 0 < scheduling(report).share_held < 1
    assert "lets all of them run" not in report.summary
    assert "placement hints" not in text(report)


def test_spare_nodes_respect_the_cluster_limit() -> None:
    def limited(nodes: int) -> PlanReport:
        return plan(FOUR, *MIXED, options=PlanRequest(bounds=ScaleUpLimits(nodes_total_max=nodes)))

    assert not limited(5).is_satisfied
    assert limited(6).is_satisfied


def test_a_bin_packing_profile_needs_no_spare_nodes() -> None:
    report = plan(FOUR, *MIXED, BIN_PACKING)

    assert (report.is_satisfied, sizes(report)) == (True, {"four": 3})
    assert scheduling(report).message == ""


def test_plan_is_incomplete_if_spare_nodes_would_more_than_double_it() -> None:
    workloads = (deployment("small", 16, 1), deployment("large", 2, 8))

    report = plan(node_groups(gpu_group("eight", 8)), *workloads)

    assert (report.is_satisfied, sizes(report)) == (False, {"eight": 4})
    assert "MostAllocated" in report.problems[0].message


def test_equal_pods_need_no_spare_nodes() -> None:
    report = plan(FOUR, deployment("embed", 400, 1))

    assert (report.is_satisfied, sizes(report)) == (True, {"four": 100})


def test_pods_that_fit_existing_nodes_only_when_packed_get_a_spare_node() -> None:
    nodes = (gpu_node("a", 4), gpu_node("b", 4))
    workloads = (deployment("small", 2, 1), deployment("large", 1, 4))

    assert not plan(*nodes, *workloads).is_satisfied
    report = plan(*nodes, *workloads, FOUR)
    assert (report.is_satisfied, sizes(report)) == (True, {"four": 1})
    assert "keeps room for them in any order" in report.summary


def test_bin_packing_is_not_promised_where_it_does_not_help() -> None:
    pinned = gpu_pod("picky", 4, nodeSelector={HOSTNAME: "b"})

    report = plan(gpu_node("a", 4), gpu_node("b", 4), gpu_pod("a-first", 4), pinned)

    assert "even with MostAllocated" in scheduling(report).message


def test_pods_that_fit_are_shown_on_the_nodes_with_the_best_score() -> None:
    nodes = (gpu_node("a", 4), gpu_node("b", 4), gpu_node("c", 4))
    running = (gpu_pod("x", 2, nodeName="a"), gpu_pod("y", 1, nodeName="b"))

    def chosen(*configuration: Json) -> list[str]:
        report = plan(*nodes, *running, gpu_pod("p", 1), *configuration)
        return [entry.node for entry in report.fitting]

    assert chosen() == ["c"]
    assert chosen(BIN_PACKING) == ["a"]


def test_evaluated_preferences_are_not_reported_as_skipped() -> None:
    spread = [{"maxSkew": 1, "topologyKey": HOSTNAME, "whenUnsatisfiable": "ScheduleAnyway"}]

    assert plan(FOUR, deployment("a", 2, 1, topologySpreadConstraints=spread)).not_evaluated == ()


def test_pods_of_another_scheduler_keep_their_packed_plan() -> None:
    workloads = (
        deployment("embed", 4, 1, schedulerName="volcano"),
        deployment("serve", 2, 4, schedulerName="volcano"),
    )

    report = plan(FOUR, *workloads)

    assert (sizes(report), report.scheduling) == ({"four": 3}, UNSET)


def test_pods_of_another_scheduler_keep_their_room() -> None:
    report = plan(FOUR, *MIXED, deployment("train", 2, 4, schedulerName="volcano"))

    assert sizes(report) == {"four": 8}


def test_a_check_that_reaches_its_limit_makes_the_plan_incomplete(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    bounded = partial(SchedulerPredictor, cycles_max=3)
    monkeypatch.setattr(verification, "SchedulerPredictor", bounded)

    report = plan(FOUR, *MIXED)

    assert (report.is_satisfied, scheduling(report).is_cut_off) == (False, True)
    assert scheduling(report).share_held == 0
    assert "reached its limit" in report.problems[0].message


@pytest.mark.exhaustive
def test_the_cheapest_plan_is_compared_after_adding_spare_nodes() -> None:
    groups = node_groups(gpu_group("one", 1, price=1.5), gpu_group("four", 4))

    greedy = plan(groups, *MIXED)
    cheapest = plan(groups, *MIXED, options=PlanRequest(optimize_s=5))

    assert cheapest.is_satisfied
    assert cheapest.optimization is not UNSET
    assert cheapest.optimization.greedy_price == greedy.price
    assert cheapest.price is not UNSET
    assert cheapest.optimization.lower_bound < cheapest.price <= cheapest.optimization.greedy_price


def pools(**small_fields: object) -> Json:
    """Return groups of one GPU each. The scheduler prefers `big`, whose nodes have more CPU."""
    small, big = gpu_group("small", 1, **small_fields), gpu_group("big", 1, price=7)
    roomy = capacity(4) | {GPU: "1"}
    big["template"] = {"labels": {"pool": "big"}, "capacity": roomy, "allocatable": roomy}
    return node_groups(small, big)


ONLY_BIG = deployment("chat", 1, 1, nodeSelector={"pool": "big"})
ANYWHERE = deployment("embed", 3, 1)


@pytest.mark.exhaustive
@REQUESTS
def test_nodes_that_spare_nodes_leave_idle_are_not_added(options: PlanRequest) -> None:
    report = plan(pools(), ANYWHERE, ONLY_BIG, options=options)

    assert (report.is_satisfied, sizes(report), report.price) == (True, {"small": 0, "big": 4}, 28)
    assert "3 nodes to small" in scheduling(report).message
    assert "instead, at 10.00 per hour" in scheduling(report).message
    assert "the pods fit without its nodes" in report.groups[0].why


def test_idle_nodes_do_not_use_up_the_cluster_limit() -> None:
    options = PlanRequest(bounds=ScaleUpLimits(nodes_total_max=4))

    report = plan(pools(), ANYWHERE, ONLY_BIG, options=options)

    assert (report.is_satisfied, sizes(report)) == (True, {"small": 0, "big": 4})


@pytest.mark.exhaustive
def test_idle_nodes_stay_for_an_enforced_minimum_size() -> None:
    options = PlanRequest(manner=ScaleUpOptions(raises_to_minimum=True))

    report = plan(pools(minSize=2), ANYWHERE, ONLY_BIG, options=options)

    assert (report.is_satisfied, sizes(report)) == (True, {"small": 2, "big": 4})


@pytest.mark.exhaustive
def test_idle_nodes_go_while_pods_of_another_scheduler_keep_theirs() -> None:
    train = deployment("train", 1, 1, schedulerName="volcano")

    report = plan(pools(), ANYWHERE, train, ONLY_BIG)

    assert (report.is_satisfied, sizes(report)) == (True, {"small": 1, "big": 4})
    (node,) = report.groups[0].nodes
    assert (node.name, node.pods) == ("small-new-1", ("default/train-0",))


@pytest.mark.exhaustive
def test_nodes_of_one_group_win_if_the_cheapest_mix_needs_more_spare_nodes() -> None:
    groups = node_groups(
        gpu_group("eight", 8, price=6.76),
        gpu_group("four", 4, price=5.06),
        gpu_group("one", 1, price=1.24),
    )
    workloads = (deployment("large", 2, 4), deployment("small", 3, 1))

    report = plan(groups, *workloads, options=PlanRequest(optimize_s=5))

    assert (report.is_satisfied, sizes(report)) == (True, {"eight": 2, "four": 0, "one": 0})


def test_pods_that_only_the_scheduler_finds_room_for_are_not_stuck() -> None:
    nodes = (gpu_node("a", 8), gpu_node("b", 4))
    pinned = gpu_pod("picky", 4, nodeSelector={HOSTNAME: "b"})

    report = plan(*nodes, gpu_pod("a-first", 2), pinned)

    assert report.is_satisfied
    assert [entry.node for entry in report.fitting] == ["a", "b"]


def test_pods_without_room_are_stuck_and_not_incomplete() -> None:
    report = plan(gpu_node("a", 4), gpu_node("b", 4), *MIXED)

    assert report.stuck
    assert report.problems == ()


ZONE = "topology.kubernetes.io/zone"


def labelled(group: Json, labels: dict[str, str]) -> Json:
    return group | {"template": group["template"] | {"labels": labels}}


def spread(name: str, replicas: int, *, gpus: int = 1) -> Json:
    rule = {"maxSkew": 1, "topologyKey": ZONE, "whenUnsatisfiable": "DoNotSchedule"}
    rule |= {"labelSelector": {"matchLabels": {"app": name}}}
    return deployment(name, replicas, gpus, topologySpreadConstraints=[rule])


def zonal(*, max_size: int = 100) -> list[Json]:
    """Return a group and a full node in each of three zones."""
    groups = (labelled(gpu_group(zone, 4, max_size=max_size), {ZONE: zone}) for zone in "abc")
    return [node_groups(*groups), *(gpu_node(zone, 0, **{ZONE: zone}) for zone in "abc")]


@pytest.mark.exhaustive
def test_pods_that_spread_over_zones_get_nearly_equal_nodes_in_each() -> None:
    report = plan(*zonal(), spread("web", 12), deployment("batch", 48, 1))

    assert report.is_satisfied
    assert max(sizes(report).values()) - min(sizes(report).values()) <= 2
    assert sum(len(node.pods) for group in report.groups for node in group.nodes) == 60


def test_an_empty_node_of_a_balanced_mix_is_put_down_to_the_order_of_arrival() -> None:
    whole = spread("whole", 2, gpus=4)

    report = plan(*zonal(), spread("pair", 1, gpus=2), whole, spread("web", 6))

    (why,) = (group.why for group in report.groups if len(group.nodes) < sizes(report)[group.name])
    assert why == (
        f"balanced for the pods that spread over {ZONE}; 1 more than the pods need, "
        "because kube-scheduler's choices depend on the order of arrival"
    )


@pytest.mark.exhaustive
def test_a_balanced_mix_keeps_to_the_limits() -> None:
    options = PlanRequest(bounds=ScaleUpLimits(nodes_total_max=3 + 15))
    workloads = (spread("web", 12), deployment("batch", 48, 1))

    assert sum(sizes(plan(*zonal(), *workloads, options=options)).values()) <= 15
    assert max(sizes(plan(*zonal(max_size=5), *workloads)).values()) <= 5


@pytest.mark.exhaustive
@pytest.mark.parametrize("replicas", [3, 90])
def test_a_large_plan_is_replayed_in_as_many_orders_as_a_small_one(replicas: int) -> None:
    report = plan(*zonal(), spread("a", replicas), spread("b", replicas))

    assert (report.is_satisfied, scheduling(report).orders) == (True, verification.PLAN_REPLAYS)


@pytest.mark.exhaustive
def test_a_pool_gets_its_spare_nodes_although_another_pool_has_no_room_for_any() -> None:
    groups = [
        labelled(gpu_group(pool, 4, max_size=size), {"pool": pool})
        for pool, size in (("tight", 5), ("roomy", 6))
    ]
    workloads = [
        deployment(f"{pool}-{gpus}", replicas, gpus, nodeSelector={"pool": pool})
        for pool in ("tight", "roomy")
        for replicas, gpus in ((4, 1), (2, 4))
    ]

    report = plan(node_groups(*groups), *workloads)

    assert (report.is_satisfied, sizes(report)) == (False, {"tight": 3, "roomy": 6})
    assert all("tight" in pod for pod in scheduling(report).at_risk)


def test_a_costly_check_without_new_nodes_has_random_orders(monkeypatch) -> None:
    """`mid` stays pending only after both others, which neither order by size gives."""
    monkeypatch.setattr(prediction, "CHECK_CYCLES", 40)
    term = {"matchExpressions": [{"key": "fast", "operator": "Exists"}]}
    preferred = [{"weight": 100, "preference": term}]
    affinity = {"nodeAffinity": {"preferredDuringSchedulingIgnoredDuringExecution": preferred}}
    disk = {"name": "a", "gcePersistentDisk": {"pdName": "a", "readOnly": True}}

    report = plan(
        gpu_node("a", 5, fast="y"),
        gpu_node("b", 8),
        node_groups(gpu_group("g", 4, max_size=0)),
        deployment("mid", 1, 2, nodeSelector={"fast": "y"}),
        deployment("small", 1, 1, affinity=affinity, volumes=[disk]),
        deployment("large", 1, 3, affinity=affinity),
    )

    assert scheduling(report).at_risk == ("default/mid-0",)
