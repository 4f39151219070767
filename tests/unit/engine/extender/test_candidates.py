"""Node choice by kube-scheduler: candidates, scores and reservation at bind."""

import pytest
from hypothesis import given
from hypothesis import strategies as st
from msgspec.structs import replace

from springtide.base.annotations import NODE
from springtide.base.quantity import parse
from springtide.engine.extender import (
    CommandFailed,
    CreateBinding,
    DeviceSchedulerSettings,
    FailureKind,
    PatchPod,
)
from springtide.model.pod import Pod
from springtide.model.quotas import NamespaceQuota
from tests.support.builders.records import card, cards, pod
from tests.support.harness.device_scheduler import (
    LOST,
    SchedulerCluster,
    gpu_node,
    server_error,
    stored,
)

CANDIDATE_MODE = DeviceSchedulerSettings(
    scheduler_name="hami-scheduler", leaves_choice=True, writes_at_bind=True
)
MAX_SCORE = 10


def candidate_cluster(*names: str) -> SchedulerCluster:
    """Return a cluster with a 16 GB card on each node, in which kube-scheduler picks the node."""
    cluster = SchedulerCluster(CANDIDATE_MODE)
    cluster.add(*(gpu_node(name, card(f"GPU-{name}", memory=16000)) for name in names))
    return cluster


def uid(name: str) -> str:
    return f"uid-{name}"


def gpu_pod(name: str, gpumem: int) -> Pod:
    return replace(stored(pod(name, gpu=1, gpumem=gpumem)), uid=uid(name))


def scores(cluster: SchedulerCluster, train: Pod, names: list[str]) -> dict[str, int]:
    return cluster.scheduler.prioritize(train, names, most=MAX_SCORE)


def test_filter_returns_every_feasible_node_and_reserves_nothing() -> None:
    cluster = candidate_cluster("n1", "n2", "n3")
    cluster.filter(gpu_pod("first", 12000))
    cluster.bind(uid("first"), "n2")

    result = cluster.filter(gpu_pod("next", 8000), ["n3", "n2", "n9", "n1"])

    assert result.nodes == ("n3", "n1")
    assert result.node is None
    assert result.patch is None
    assert uid("next") not in cluster.scheduler.allocations
    assert cluster.used("n1") == cluster.used("n3") == {}


def test_filter_without_feasible_nodes_returns_a_reason_per_node() -> None:
    cluster = candidate_cluster("n1", "n2")

    result = cluster.filter(gpu_pod("big", 99999), ["n2", "n9"])

    assert result.nodes == ()
    assert result.refusals == {"n2": "1/1 CardInsufficientMemory", "n9": "node unregistered"}


def test_a_bind_holds_and_writes_what_a_filter_call_would_have() -> None:
    picking, deferring = SchedulerCluster(), candidate_cluster("n1", "n2")
    picking.add(*deferring.nodes.values())
    train = gpu_pod("train", 8000)
    chosen = picking.filter(train, ["n2"])

    deferring.filter(train)
    error = deferring.bind(uid("train"), "n2")

    assert error == ""
    assert chosen.patch is not None
    written = deferring.pods[uid("train")]
    assert written.node_name == "n2"
    assert written.annotations.items() >= chosen.patch.annotations.items()
    assert written.labels == chosen.patch.labels
    assert deferring.used("n2") == picking.used("n2") == {"GPU-n2": (1, 8000, 0)}
    patches = [command for command in deferring.executed if isinstance(command, PatchPod)]
    assert len(patches) == 1


def test_a_bind_to_a_node_that_has_filled_up_fails_with_its_reason_and_holds_nothing() -> None:
    cluster = candidate_cluster("n1", "n2")
    for name in ("a", "b"):
        assert cluster.filter(gpu_pod(name, 12000)).nodes == ("n1", "n2")

    first, second = cluster.bind(uid("a"), "n1"), cluster.bind(uid("b"), "n1")

    assert first == ""
    assert second == (
        "node n1 cannot fit pod default/b (1/1 CardInsufficientMemory); it will be rescheduled"
    )
    assert cluster.used("n1") == {"GPU-n1": (1, 12000, 0)}
    assert uid("b") not in cluster.scheduler.allocations
    assert NODE not in cluster.pods[uid("b")].annotations
    assert cluster.filter(cluster.pods[uid("b")]).nodes == ("n2",)


def test_a_bind_to_a_node_without_devices_fails_with_its_reason() -> None:
    cluster = candidate_cluster("n1")
    cluster.add(gpu_node("bare"))
    cluster.filter(gpu_pod("train", 8000))

    error = cluster.bind(uid("train"), "bare")

    assert error is not None
    assert "node bare cannot fit pod default/train (node unregistered)" in error


@pytest.mark.parametrize("failing", [PatchPod, CreateBinding])
def test_pod_is_rescheduled_from_scratch_after_a_failed_bind(failing: type) -> None:
    cluster = candidate_cluster("n1", "n2")
    train = gpu_pod("train", 8000)
    cluster.filter(train)
    cluster.bind_failures[failing] = [CommandFailed(fault=FailureKind.CONFLICT, message="no")]
    failed = cluster.bind(uid("train"), "n1")
    cluster.scheduler.ledger.check()

    again = cluster.filter(cluster.pods[uid("train")])
    cluster.wait(1)

    assert failed == "no"
    assert again.nodes == ("n1", "n2")
    assert NODE not in cluster.pods[uid("train")].annotations
    assert cluster.used("n1") == {}
    assert cluster.bind(uid("train"), "n2") == ""
    assert cluster.used("n2") == {"GPU-n2": (1, 8000, 0)}
    assert cluster.used("n1") == {}


def test_late_event_does_not_restore_the_reservation_of_a_failed_bind() -> None:
    cluster = candidate_cluster("n1", "n2")
    train = gpu_pod("train", 8000)
    cluster.filter(train)
    cluster.delivers_events = False
    cluster.fail_bind_without_cleanup(train.uid, "n1")
    was_written = NODE in cluster.pods[train.uid].annotations

    # kube-scheduler has not seen it either.
    again = cluster.scheduler.filter(train, ["n1", "n2"], now_s=cluster.now_s)
    cluster.delivers_events = True
    cluster.notify_pod(train.uid)

    assert was_written
    assert again.nodes == ("n1", "n2")
    assert train.uid not in cluster.scheduler.allocations
    assert NODE not in cluster.pods[train.uid].annotations


def test_filter_fails_if_stale_annotations_cannot_be_removed() -> None:
    cluster = candidate_cluster("n1")
    cluster.filter(gpu_pod("train", 8000))
    cluster.fail_bind_without_cleanup(uid("train"), "n1")
    cluster.failures[PatchPod] = [server_error()]

    result = cluster.filter(cluster.pods[uid("train")])

    assert result.error
    assert uid("train") not in cluster.scheduler.allocations
    assert NODE not in cluster.pods[uid("train")].annotations


def test_binding_with_a_lost_response_keeps_its_devices() -> None:
    cluster = candidate_cluster("n1")
    cluster.filter(gpu_pod("train", 8000))
    cluster.bind_failures[CreateBinding] = [CommandFailed(fault=FailureKind.OTHER, message=LOST)]

    error = cluster.bind(uid("train"), "n1")

    assert error == ""
    assert cluster.used("n1") == {"GPU-n1": (1, 8000, 0)}
    assert cluster.pods[uid("train")].annotations[NODE] == "n1"


def test_restart_recovers_reservations_made_at_bind() -> None:
    cluster = candidate_cluster("n1", "n2")
    for name, node in (("a", "n1"), ("b", "n2"), ("c", "n2")):
        cluster.filter(gpu_pod(name, 8000))
        cluster.bind(uid(name), node)
        cluster.allocate(node)

    rebuilt = cluster.rebuilt()

    assert {allocation.uid: allocation.node for allocation in rebuilt.allocations.all()} == {
        uid("a"): "n1",
        uid("b"): "n2",
        uid("c"): "n2",
    }
    cluster.delete(uid("a"))
    assert cluster.used("n1") == {}


def test_quota_is_checked_again_at_bind() -> None:
    cluster = candidate_cluster("n1", "n2")
    limits = (("nvidia.com/gpumem", parse("9000")),)
    cluster.scheduler.update_quota(NamespaceQuota(namespace="default", name="q", limits=limits))
    for name in ("a", "b"):
        cluster.filter(gpu_pod(name, 8000))

    first, second = cluster.bind(uid("a"), "n1"), cluster.bind(uid("b"), "n2")

    assert first == ""
    assert second is not None
    assert "ResourceQuotaNotFit" in second
    assert cluster.quota("default")["nvidia.com/gpumem"] == 8000


def test_the_best_score_is_that_of_the_node_which_a_filter_call_would_choose() -> None:
    picking, deferring = SchedulerCluster(), candidate_cluster("n1", "n2", "n3", "n4")
    picking.add(*deferring.nodes.values())
    for number, (node, gpumem) in enumerate([("n1", 2000), ("n2", 9000), ("n3", 6000)]):
        filler = gpu_pod(f"p{number}", gpumem)
        for cluster in (picking, deferring):
            cluster.filter(filler, [node])
            cluster.bind(filler.uid, node)
            cluster.allocate(node)
    names = ["n4", "n3", "n2", "n1", "n9"]
    train = gpu_pod("train", 4000)

    deferring.filter(train)
    by_node = scores(deferring, train, names)

    assert picking.filter(train).node == "n2"
    assert list(by_node) == names
    assert by_node["n2"] == MAX_SCORE
    assert MAX_SCORE > by_node["n3"] >= by_node["n1"] >= by_node["n4"] == 0
    assert by_node["n9"] == 0


def test_equal_nodes_have_equal_scores_and_a_pod_without_devices_prefers_none() -> None:
    cluster = candidate_cluster("n1", "n2")
    train, plain = gpu_pod("train", 4000), pod("plain", cpu=1)

    assert scores(cluster, train, ["n1", "n2"]) == {"n1": MAX_SCORE, "n2": MAX_SCORE}
    assert scores(cluster, plain, ["n1", "n2"]) == {"n1": 0, "n2": 0}
    assert scores(cluster, train, []) == {}


def test_only_the_reserved_node_gets_a_score() -> None:
    cluster = SchedulerCluster()
    cluster.add(gpu_node("n1", card("GPU-n1")), gpu_node("n2", card("GPU-n2")))
    train = gpu_pod("train", 4000)

    result = cluster.filter(train)

    assert result.node == "n1"
    assert scores(cluster, train, ["n1", "n2"]) == {"n1": MAX_SCORE, "n2": 0}


def test_candidates_are_confirmed_by_exact_placement() -> None:
    cluster = SchedulerCluster(CANDIDATE_MODE)
    # The second 9 GB container does not fit there, which only exact placement detects.
    small = [gpu_node(f"n{index:03}", card(f"GPU-{index}", memory=16000)) for index in range(150)]
    cluster.add(*small, gpu_node("z", *cards(2)))
    train = gpu_pod("train", 9000)
    both = tuple(replace(train.spec.containers[0], name=name) for name in ("main", "other"))
    twice = replace(train, spec=replace(train.spec, containers=both))
    rank = cluster.scheduler.picker.tables.table(cluster.scheduler.class_of(twice)).score
    seems_to_fit = int((rank > float("-inf")).sum())

    result = cluster.filter(twice)

    assert seems_to_fit == 151
    assert result.nodes == ("z",)
    assert cluster.bind(twice.uid, "z") == ""


@pytest.mark.exhaustive
@given(st.lists(st.integers(0, 15), min_size=2, max_size=8), st.integers(1, 6))
def test_scores_are_in_order_and_within_bounds(loads: list[int], gpumem: int) -> None:
    cluster = candidate_cluster(*(f"n{index}" for index in range(len(loads))))
    for index, gb in enumerate(loads):
        if gb:
            cluster.filter(gpu_pod(f"p{index}", gb * 1000))
            cluster.bind(uid(f"p{index}"), f"n{index}")
            cluster.allocate(f"n{index}")
    names = list(cluster.nodes)
    train = cluster.create(gpu_pod("train", gpumem * 1000))
    pod_class = cluster.scheduler.class_of(train)

    by_node = scores(cluster, train, names)

    rank = cluster.scheduler.picker.tables.table(pod_class).score
    feasible = [name for name in names if rank[cluster.scheduler.ledger.rows[name]] > float("-inf")]
    by_rank = sorted(feasible, key=lambda name: float(rank[cluster.scheduler.ledger.rows[name]]))
    assert [by_node[name] for name in by_rank] == sorted(by_node[name] for name in feasible)
    assert all(0 <= score <= MAX_SCORE for score in by_node.values())
    assert all(by_node[name] == 0 for name in names if name not in feasible)
