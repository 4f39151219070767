"""`springtide consolidate` applies the rules of the autoscaler that manages each node."""

import pytest

from springtide.base.annotations import SAFE_TO_EVICT
from springtide.model.node_protection import DO_NOT_DISRUPT, SCALE_DOWN_DISABLED
from tests.support.builders.gpu_clusters import GPU, node_groups, plain_node
from tests.support.builders.manifests import api_object
from tests.support.builders.scale_down import budget, report_of, running_pod

KARPENTER = {"karpenter.sh/nodepool": "gpu"}
GKE = {"cloud.google.com/gke-nodepool": "gpu"}
EMPTY_DIR = [{"name": "cache", "emptyDir": {}}]
REMOVED = "removed"


def web(name="web", gpus=1, node="a-1", **fields):
    pod = running_pod(name, node, {GPU: gpus}, **fields)
    return pod | {
        "status": {"phase": "Running", "conditions": [{"type": "Ready", "status": "True"}]}
    }


def annotated(key, value, **fields):
    return web(meta={"annotations": {key: value}}, **fields)


def node_pool(replicas=None, **disruption):
    spec = {"disruption": disruption} | ({} if replicas is None else {"replicas": replicas})
    return api_object("NodePool", "gpu", version="karpenter.sh/v1") | {"spec": spec}


def cluster(labels, *objects):
    """Return a-1 with these labels, and b-1, which belongs to no group and has eight free GPUs."""
    nodes = plain_node("a-1", {GPU: 8}, labels), plain_node("b-1", {GPU: 8})
    other = running_pod("other", "b-1", meta={"labels": {}})
    return [node_groups(a={"price": 10}), *nodes, other, *objects]


def outcome(objects, *flags):
    kept = report_of("consolidate", objects, *flags)["kept"]
    return next((entry["reason"] for entry in kept if entry["name"] == "a-1"), REMOVED)


@pytest.mark.exhaustive
@pytest.mark.parametrize(
    ("objects", "cluster_autoscaler", "karpenter"),
    [
        ([web(volumes=EMPTY_DIR)], "LocalStorageRequested", REMOVED),
        ([web(gpus=7)], "NotUnderutilized", REMOVED),
        ([web(owner="Rollout")], "NotReplicated", REMOVED),
        ([web(meta={"namespace": "kube-system"})], "UnmovableKubeSystemPod", REMOVED),
        ([web(tolerations=[{"operator": "Exists"}])], "ToleratesDrain", REMOVED),
        ([web(), web("web-2"), budget(1)], "NotEnoughPdb", REMOVED),
        ([web(), budget(0)], "NotEnoughPdb", "NotEnoughPdb"),
        ([web(owner="")], "NotReplicated", "NotReplicated"),
        ([web(owner="DaemonSet"), budget(0)], REMOVED, "NotEnoughPdb"),
        ([annotated(DO_NOT_DISRUPT, "true", owner="DaemonSet")], REMOVED, "NotSafeToEvictAnnotation"),
    ],
)  # fmt: skip
def test_a_node_follows_the_rules_of_its_manager(objects, cluster_autoscaler, karpenter):
    assert outcome(cluster({}, *objects)) == cluster_autoscaler
    assert outcome(cluster(KARPENTER, *objects)) == karpenter


def protected(labels, on_node, on_pod, *objects):
    """Return the cluster with these annotations on a-1 and on its pod."""
    objects = cluster(labels, web(meta={"annotations": on_pod}), *objects)
    objects[1]["metadata"]["annotations"] = on_node
    return objects


@pytest.mark.parametrize("labels", [{}, KARPENTER], ids=["other", "karpenter"])
@pytest.mark.parametrize(
    ("on_node", "on_pod", "reason"),
    [
        ({SCALE_DOWN_DISABLED: "true"}, {}, "ScaleDownDisabledAnnotation"),
        ({DO_NOT_DISRUPT: "true"}, {}, "DoNotDisruptAnnotation"),
        ({}, {SAFE_TO_EVICT: "false"}, "NotSafeToEvictAnnotation"),
        ({}, {SAFE_TO_EVICT: "on-completion"}, "BlockedByOnCompletionPod"),
        ({}, {DO_NOT_DISRUPT: "true"}, "NotSafeToEvictAnnotation"),
    ],
)
def test_a_protection_keeps_the_node_whoever_manages_it(labels, on_node, on_pod, reason):
    report = report_of("consolidate", protected(labels, on_node, on_pod))

    assert (report["removable"], report["kept"][0]["reason"]) == ([], reason)
    is_ignored_by_karpenter = bool(labels) and DO_NOT_DISRUPT not in on_node | on_pod
    assert has_karpenter_note(report) == is_ignored_by_karpenter


def has_karpenter_note(report):
    return any(DO_NOT_DISRUPT in note and "a-1" in note for note in report["input"]["notes"])


@pytest.mark.parametrize(
    ("on_node", "other"),
    [
        ({SCALE_DOWN_DISABLED: "true", DO_NOT_DISRUPT: "true"}, web("web-2")),
        ({}, annotated(DO_NOT_DISRUPT, "true", name="web-2")),
        ({}, node_pool(consolidationPolicy="WhenEmpty")),
    ],
    ids=["node", "pod", "pool"],
)
def test_no_note_asks_for_karpenters_annotation_if_it_keeps_the_node_anyway(on_node, other):
    objects = protected(KARPENTER, on_node, {SAFE_TO_EVICT: "false"}, other)

    assert not has_karpenter_note(report_of("consolidate", objects))


def test_the_budget_of_a_daemon_keeps_a_karpenter_node_whatever_its_annotation():
    daemon = annotated(SAFE_TO_EVICT, "on-completion", owner="DaemonSet")

    assert outcome(cluster(KARPENTER, daemon, budget(0))) == "NotEnoughPdb"


def test_karpenter_keeps_a_node_until_it_is_initialized():
    registered = KARPENTER | {"karpenter.sh/registered": "true"}

    assert outcome(cluster(registered)) == "NodeNotInitialized"
    assert outcome(cluster(registered | {"karpenter.sh/initialized": "true"})) == REMOVED


def test_no_pod_moves_to_a_node_that_karpenter_has_not_initialized():
    starting = plain_node("b-1", {GPU: 8}, KARPENTER | {"karpenter.sh/registered": "true"})
    objects = [node_groups(a={"price": 10}), plain_node("a-1", {GPU: 8}), starting, web()]

    assert outcome(objects) == "NoPlaceToMovePods"


def test_without_removals_the_summary_names_a_rule_that_can_be_lifted():
    summary = report_of("consolidate", cluster({}, web(volumes=EMPTY_DIR)))["summary"]

    assert summary.startswith("No node can be removed: a-1 stays because pod ")
    assert "has a hostPath or emptyDir volume (cache)" in summary


def test_without_a_rule_to_lift_the_summary_names_a_pod_that_fits_nowhere_else():
    objects = [node_groups(a={"price": 10}), plain_node("a-1", {GPU: 8}), web()]

    summary = report_of("consolidate", objects)["summary"]

    assert summary.startswith("No node can be removed: a-1 stays because pod ")
    assert "fits on no other node" in summary


def test_local_storage_keeps_no_node_on_gke():
    assert outcome(cluster(GKE, web(volumes=EMPTY_DIR))) == REMOVED


def test_a_flag_applies_to_every_manager_even_with_its_default_value():
    objects = cluster(KARPENTER, web(volumes=EMPTY_DIR))

    assert outcome(objects, "--skip-nodes-with-local-storage") == "LocalStorageRequested"


@pytest.mark.sampled
@pytest.mark.parametrize(
    ("pool", "empty", "used"),
    [
        (node_pool(consolidationPolicy="WhenEmptyOrUnderutilized"), REMOVED, REMOVED),
        (node_pool(consolidationPolicy="WhenEmpty"), REMOVED, "NodePoolPolicy"),
        (node_pool(consolidateAfter="Never"), "NodePoolPolicy", "NodePoolPolicy"),
        (node_pool(replicas=1), "NodePoolPolicy", "NodePoolPolicy"),
    ],
)
def test_a_node_pool_limits_consolidation(pool, empty, used):
    assert outcome(cluster(KARPENTER, pool)) == empty
    assert outcome(cluster(KARPENTER, pool, web())) == used
