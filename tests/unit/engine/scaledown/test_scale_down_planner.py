"""Utilization, timers and budgets. The U and Q cases restate Cluster Autoscaler's tests."""

import gzip
import json
from collections import Counter
from pathlib import Path

import pytest

from springtide.engine.scaledown.budgets import within_budgets
from springtide.engine.scaledown.eligibility import EligibilityChecker
from springtide.engine.scaledown.inputs import ScaleDownOptions
from springtide.engine.scaledown.planner import ScaleDownPlanner
from springtide.engine.scaledown.results import NodeRemoval
from springtide.state.cluster_state import build_cluster_state
from springtide.state.scale_down import scale_down_input
from tests.support.builders.gpu_clusters import GPU, dra_node, hami_node, node_groups, plain_node
from tests.support.builders.scale_down import decoded, pod_on_card, running_pod
from tools.replay.autoscaler_scale_down import listed_difference, replay_scale_down

RECORDING = Path(__file__).parents[3] / "recorded" / "autoscaler" / "scale-down.jsonl.gz"
SMALL = {"cpu": "100m", "memory": 200_000}
NODE = plain_node("a-1", {"cpu": 2, "memory": 2_000_000})
HUGE_INIT = [{"name": "init", "resources": {"requests": {"cpu": "50", "memory": "100M"}}}]


def cluster_of(*objects, **group):
    decoded_input = decoded([node_groups(a=group), *objects])
    return scale_down_input(build_cluster_state(decoded_input), decoded_input)


@pytest.mark.exhaustive
def test_decisions_match_the_recordings(sample):
    with gzip.open(RECORDING) as lines:
        cases = sample([json.loads(line) for line in lines])

    failed = [
        case["id"] for case in cases if replay_scale_down(case) and not listed_difference(case)
    ]

    assert failed == []
    assert len(cases) >= sample.minimum(525)


UTILIZATION = {
    "ordinary-pods": (0.2, NODE, running_pod()),
    "node-without-memory": (None, plain_node("a-1", {"memory": 0})),
    "ignored-daemon-pod": (
        0.25,
        NODE,
        running_pod(resources={"memory": 400_000}, owner="DaemonSet"),
    ),
    "ignored-mirror-pod": (
        2 / 9,
        NODE,
        running_pod(resources=SMALL, meta={"annotations": {"kubernetes.io/config.mirror": ""}}),
    ),
    "long-deleted-pod": (
        0.2,
        NODE,
        running_pod(resources=SMALL, meta={"deletionTimestamp": "1970-01-01T00:00:00Z"}),
    ),
    "requested-gpu": (1.0, plain_node("a-1", {GPU: 1}), running_pod(resources={GPU: 1})),
    "gpu-label-without-gpus": (0.0, plain_node("a-1", labels={"nvidia.com/gpu.present": "true"})),
    "huge-init-container": (50.2, NODE, running_pod(resources=SMALL, initContainers=HUGE_INIT)),
    "device-memory": (0.5, hami_node("a-1", 2), pod_on_card("web", "a-1", 24576)),
    "device-cores": (0.8, hami_node("a-1", 1), pod_on_card("web", "a-1", 1000, cores=80)),
    "unclaimed-dra-devices": (0.0, *dra_node("a-1", 2)),
}


@pytest.mark.parametrize("name", UTILIZATION)
def test_utilization_is_that_of_the_busiest_resource(name):
    expected, *objects = UTILIZATION[name]
    cluster = cluster_of(*objects, *(running_pod(pod_name, resources=SMALL) for pod_name in "xy"))
    options = ScaleDownOptions(ignores_daemon_sets=True, ignores_mirror_pods=True)

    used = EligibilityChecker(cluster, options, 600).utilization("a-1")

    assert (used and used.fraction) == pytest.approx(expected)


@pytest.mark.parametrize(
    ("pods", "removed"), [([], ["a-1"]), ([pod_on_card("job", "a-1", 14746)], [])]
)
def test_only_devices_keep_an_accelerator_node(pods, removed):
    daemon = running_pod(resources={"cpu": 20}, owner="DaemonSet")
    planner = ScaleDownPlanner(ScaleDownOptions())

    planner.update(cluster_of(hami_node("a-1", 1), hami_node("spare", 1), daemon, *pods), 0)

    assert planner.deletable(600) == []
    assert [removal.node for removal in planner.deletable(601)] == removed


@pytest.mark.parametrize(
    ("candidates", "in_progress", "expected"),
    [
        pytest.param({"empty": 11}, {}, {"empty": 10}, id="total-limit"),
        pytest.param({"x": 11}, {}, {"x": 11}, id="atomic-group-above-the-limit"),
        pytest.param({"empty": 8, "x": 3}, {}, {"x": 3, "empty": 7}, id="atomic-group-goes-first"),
        pytest.param(
            {"empty": 3, "x": 8, "y": 3},
            {},
            {"x": 8, "empty": 2},
            id="second-atomic-group-does-not-fit",
        ),
        pytest.param(
            {"empty": 3, "x": 1}, {"empty": 5, "drain": 5}, {}, id="limit-already-reached"
        ),
        pytest.param(
            {"drain": 8, "empty": 8}, {}, {"empty": 8, "drain": 2}, id="empty-nodes-before-drains"
        ),
        pytest.param(
            {"drain": 4}, {"empty": 7, "drain": 1}, {"drain": 2}, id="removals-in-progress-count"
        ),
        pytest.param({"drain": 8}, {"drain": 1}, {"drain": 4}, id="drain-limit"),
    ],
)
def test_budgets_limit_parallel_removals(candidates, in_progress, expected):
    pods, options = decoded([running_pod()]).pods, ScaleDownOptions(drain_parallelism_max=5)

    def removals(counts):
        return [
            NodeRemoval(node=str(index), group=group, pods=pods if group == "drain" else ())
            for index, group in enumerate(Counter(counts).elements())
        ]

    chosen = within_budgets(removals(candidates), removals(in_progress), {"x", "y"}, options)

    assert Counter(removal.group for removal in chosen) == expected


def test_part_of_an_atomic_group_is_not_deleted():
    nodes = [plain_node(f"a-{index}") for index in range(4)]
    planner = ScaleDownPlanner(ScaleDownOptions())

    planner.update(cluster_of(*nodes, running_pod(owner=""), zeroOrMax=True), 0)

    assert (len(planner.unneeded), planner.deletable(601)) == (3, [])


def test_pods_stuck_in_termination_do_not_keep_a_dead_device_node():
    node = hami_node("a-1", 1)
    node["status"]["conditions"] = [{"type": "Ready", "status": "Unknown"}]
    stuck = pod_on_card("job", "a-1", 24000, meta={"deletionTimestamp": "1970-01-01T00:00:00Z"})
    cluster, planner = cluster_of(node, stuck), ScaleDownPlanner(ScaleDownOptions())

    planner.update(cluster, 600)

    assert [removal.node for removal in planner.deletable(1801)] == ["a-1"]
