"""Group health, backoff and node readiness, against Cluster Autoscaler's recordings and tables."""

import gzip
import json
from pathlib import Path

import pytest
from msgspec.structs import replace

from springtide.base.taints import Taint
from springtide.engine.autoscaler.readiness import check_devices, is_initialized
from springtide.engine.autoscaler.registry import ClusterRegistry, NodeStatus, RegistryOptions
from springtide.engine.templates.builder import NodeTemplate, TemplateSource
from springtide.model.node_group import NodeGroup
from springtide.model.provider import Instance, ProviderGroup, ScaleUpFailure
from springtide.wire.k8s import DecodeCache, decode_node
from tests.support.builders.gpu_clusters import GPU, MIG, plain_node
from tools.replay.autoscaler_cluster_state import replay_cluster_state

RECORDING = Path(__file__).parents[2] / "recorded" / "autoscaler" / "cluster-state.jsonl.gz"
GROUP = NodeGroup(name="g", max_size=30)
FAILURE = ScaleUpFailure(code="x")


def update(registry, target, states="", now_s=0):
    """One letter per instance: ready, unready, starting, deleted, or without a node (-)."""
    nodes = [
        NodeStatus(
            name=str(index),
            provider_id=str(index),
            group="g",
            created_s=-60 if state == "s" else -9000,
            is_ready=state in "rd",
            is_deleted=state == "d",
        )
        for index, state in enumerate(states)
        if state != "-"
    ]
    instances = tuple(Instance(id=str(index)) for index in range(len(states)))
    return registry.update(
        nodes, [ProviderGroup(group=GROUP, target=target, instances=instances)], now_s
    )


def node(resources=None):
    return decode_node(json.dumps(plain_node("n", resources)).encode(), DecodeCache())


@pytest.mark.exhaustive
def test_every_recorded_timeline_is_reproduced():
    cases = [json.loads(line) for line in gzip.decompress(RECORDING.read_bytes()).splitlines()]

    assert len(cases) > 300
    assert {case["id"]: diff for case in cases if (diff := replay_cluster_state(case))} == {}


@pytest.mark.parametrize(
    ("target", "states", "requested", "upcoming"),
    [
        (7, "r", 6, 6),
        (2, "u", 1, 1),
        (2, "s", 2, 2),
        (1, "u", 0, 0),
        (2, "rd", 0, 0),
        (3, "r", 0, 0),
    ],
)
def test_upcoming_nodes_need_a_request_and_no_backoff(target, states, requested, upcoming):
    registry = ClusterRegistry(RegistryOptions())
    registry.register_scale_up("g", requested, 0)

    update(registry, target, states)
    assert registry.upcoming("g", 0) == upcoming

    registry.back_off("g", FAILURE, 0)
    assert registry.upcoming("g", 0) == 0


@pytest.mark.parametrize(
    ("target", "overdue", "requested", "needed"), [(10, 2, 3, 5), (20, 4, 5, 11)]
)
def test_overdue_and_requested_nodes_need_not_be_ready(target, overdue, requested, needed):
    registry = ClusterRegistry(RegistryOptions(unready_count_ok=0, unready_pct_max=0))
    update(registry, target, "-" * overdue, -1000)
    registry.register_scale_up("g", requested, 0)

    for ready in (needed - 1, needed):
        update(registry, target, "-" * overdue + "r" * ready)
        assert registry.is_healthy("g") == (ready == needed)


def test_an_incorrect_size_keeps_its_time_until_it_changes():
    registry = ClusterRegistry(RegistryOptions())

    for now_s, target, since_s in [(1, 10, None), (2, 20, 2), (3, 20, 2), (4, 21, 4)]:
        update(registry, target, "rrrrrrrr--", now_s)
        size = registry.groups["g"].incorrect_size
        assert (size and size.since_s) == since_s


def test_an_instance_without_a_node_is_upcoming_until_it_is_overdue():
    registry = ClusterRegistry(RegistryOptions(provision_s=10))

    for now_s, states, expected in [(0, "-", (1, [])), (120, "-", (0, ["0"])), (121, "r", (0, []))]:
        update(registry, 1, states, now_s)
        registry.adopt_scale_ups(now_s)
        assert (registry.upcoming("g", now_s), registry.groups["g"].overdue) == expected


def test_a_timeout_reverts_the_request_and_a_success_does_not_end_the_backoff():
    registry = ClusterRegistry(RegistryOptions(provision_s=120))
    registry.register_scale_up("g", 3, -180)

    update(registry, 4, "r")
    assert registry.unfulfilled("g") == 3

    update(registry, 4, "rrrr", 60)
    assert registry.backoff("g", 60).failure.message.endswith("after 3m0s")


def test_backoff_doubles_up_to_its_maximum_and_resets():
    registry = ClusterRegistry(RegistryOptions(backoff_s_initial=60, backoff_s_max=180))

    for now_s, duration_s in [(0, 60), (30, 60), (91, 120), (212, 180), (20_000, 60)]:
        update(registry, 0, now_s=now_s)
        registry.back_off("g", FAILURE, now_s)
        assert registry.backoff("g", now_s).until_s == now_s + duration_s


@pytest.mark.parametrize(("states", "is_healthy"), [("uu", False), ("ur", True), ("ss", True)])
def test_only_nodes_that_stay_unready_make_the_cluster_unhealthy(states, is_healthy):
    registry = ClusterRegistry(RegistryOptions(unready_count_ok=1, unready_pct_max=10))

    update(registry, 2, states)

    assert registry.is_cluster_healthy == is_healthy


@pytest.mark.parametrize("name", [GPU, MIG, "microsoft.com/directx", "rdma/hca"])
def test_a_node_waits_for_each_extended_resource_of_its_template(name):
    template = NodeTemplate(group=GROUP, node=node({name: 1}), source=TemplateSource.INPUT)

    missing = [
        check_devices(node(amounts), {}, (), template=template, profile=None, families={}).missing
        for amounts in ({name: 1}, {name: 0}, {})
    ]

    assert missing == ["", *[f"{name} is not available"] * 2]


@pytest.mark.parametrize(
    "key", ["flagged", "startup-taint.cluster-autoscaler.kubernetes.io/x", "other"]
)
def test_a_startup_taint_keeps_a_node_starting(key):
    tainted = replace(node(), taints=(Taint(key=key, effect="NoSchedule"),))

    assert is_initialized(tainted, ["flagged"]) == (key == "other")
