"""A pod gets a new node only if it fits what the provisioner expects, and what registers."""

import json

import pytest

from springtide.model.node_labels import (
    GKE_ACCELERATOR,
    GKE_POOL,
    INSTANCE_TYPE,
    KARPENTER_CAPACITY_TYPE,
    KARPENTER_POOL,
    ZONE,
)
from tests.support.builders.pools import GPU, added, custom, node, node_pool, pods, problems
from tests.support.builders.shared_cards import KARPENTER, companion_status

PRODUCT = "nvidia.com/gpu.product"
HOSTNAME = "kubernetes.io/hostname"
G5 = (INSTANCE_TYPE, "In", "g5.2xlarge")
RESERVED = (KARPENTER_CAPACITY_TYPE, "In", "reserved")
SYSTEM = node("system", {ZONE: "a"}, gpus=0, cpu=1)
ANY_TAINT = [{"operator": "Exists"}]


def full_node(gpus=1, labels=()):
    """Return a node of the NodePool, and the pod that holds its GPUs."""
    own = {KARPENTER_POOL: "gpu", INSTANCE_TYPE: "g5.2xlarge", PRODUCT: "A10G", HOSTNAME: "a"}
    holder = pods(1, {GPU: str(gpus)}, name="holder", nodeName="a")
    return [node("a", own | dict(labels), gpus=gpus), *holder]


def pool(*requirements, labels=(), taints=(), min_values=0):
    item = node_pool(*(requirements or [G5]))
    template = item["spec"]["template"]
    template["metadata"] = {"labels": dict(labels)}
    template["spec"]["taints"] = [{"key": key, "effect": "NoSchedule"} for key in taints]
    template["spec"]["requirements"][0]["minValues"] = min_values
    return item


def node_class(zones="ab", reservations=(), alias="al2023@latest"):
    status = {
        "subnets": [{"zone": zone} for zone in zones],
        "capacityReservations": [
            {"instanceType": name, "availabilityZone": zone, "state": state}
            for name, zone, state in reservations
        ],
    }
    spec = {"amiSelectorTerms": [{"alias": alias}]}
    return custom("karpenter.k8s.aws/v1", "EC2NodeClass", "default", spec) | {"status": status}


def affinity(*terms):
    expressions = (
        [{"key": key, "operator": operator, "values": values}] for key, operator, *values in terms
    )
    required = {"nodeSelectorTerms": [{"matchExpressions": item} for item in expressions]}
    return {"nodeAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": required}}


def daemon_set(name, **spec):
    template = {"spec": {"containers": [{"name": "main", "image": "app"}], **spec}}
    return custom("apps/v1", "DaemonSet", name, {"template": template}, namespace="kube-system")


def assert_refused(result, phrase):
    assert added(result) == {}
    assert phrase in json.dumps(result)


@pytest.mark.exhaustive
@pytest.mark.parametrize("running", [[], full_node()], ids=["empty", "running"])
@pytest.mark.parametrize(
    ("pending", "phrase"),
    [
        (pods(1, nodeSelector={PRODUCT: "A10G"}), f"does not define the label {PRODUCT}"),
        (pods(1, affinity=affinity((PRODUCT, "Exists"))), f"does not define the label {PRODUCT}"),
        (pods(1, affinity=affinity((HOSTNAME, "NotIn", "bad"))), f"select nodes by {HOSTNAME}"),
    ],
)
def test_karpenter_refuses_labels_that_only_a_node_has(plan, running, pending, phrase):
    assert_refused(plan([pool(), *running, *pending]), phrase)


@pytest.mark.exhaustive
@pytest.mark.parametrize(
    ("definition", "terms"),
    [
        (pool(labels={PRODUCT: "A10G"}), [(PRODUCT, "In", "A10G")]),
        (pool(G5, (PRODUCT, "Exists")), [(PRODUCT, "In", "A10G")]),
        (pool(G5, ("team", "Exists")), [("team", "Exists")]),
        (pool(), [(PRODUCT, "NotIn", "T4")]),
        (pool(), [(PRODUCT, "In", "A10G"), G5]),
    ],
)
def test_karpenter_launches_for_labels_that_it_knows(plan, definition, terms):
    result = plan([definition, *full_node(), *pods(1, affinity=affinity(*terms))])
    assert sum(added(result).values()) == 1


@pytest.mark.parametrize(("excluded", "is_complete"), [("Tesla-T4", False), ("NVIDIA-L4", True)])
def test_karpenter_may_launch_a_card_that_the_pod_excludes(report, excluded, is_complete):
    definition = pool((INSTANCE_TYPE, "In", "g4dn.xlarge", "g5.2xlarge"))
    pending = pods(1, affinity=affinity((PRODUCT, "NotIn", excluded)))
    assert (problems(report("plan", [definition, *full_node(), *pending])) == "") == is_complete


@pytest.mark.exhaustive
def test_new_node_has_the_labels_and_taints_of_its_node_pool_as_it_is_now(plan):
    assert added(plan([pool(taints=["new"]), *full_node(), *pods(1)])) == {}
    assert added(plan([pool(labels={"a": "b"}), *full_node(), *pods(1, nodeSelector={"a": "b"})]))


def overlay(capacity, **metadata):
    spec = {
        "capacity": capacity,
        "requirements": [{"key": G5[0], "operator": "In", "values": G5[2:]}],
    }
    return custom("karpenter.sh/v1alpha1", "NodeOverlay", "slices", spec, **metadata)


@pytest.mark.exhaustive
def test_karpenter_counts_physical_gpus_unless_an_overlay_says_more(plan):
    cluster = [pool(), *full_node(24)]
    assert added(plan([*cluster, *pods(1)]))
    cluster += pods(1, {GPU: "4"})
    assert_refused(plan(cluster), f"expects 1 {GPU}")
    assert added(plan([*cluster, overlay({GPU: 24})]))
    assert_refused(plan([*cluster, overlay({GPU: 24}, generation=1)]), "feature gate is off")


@pytest.mark.parametrize(("running", "verdict"), [([], "Never"), (full_node(), "WaitsForNodes")])
def test_verdict_names_what_the_node_pool_lacks(report, running, verdict):
    (pod,) = pods(1, nodeSelector={PRODUCT: "A10G"}, restartPolicy="Never")
    pod["spec"]["containers"][0]["image"] = "app"
    job = custom("batch/v1", "Job", "train", {"template": {"spec": pod["spec"]}})
    (result,) = report("why", [SYSTEM, pool(), *running, job], "job/train")["jobs"]
    assert result["verdict"] == verdict
    assert f"does not define the label {PRODUCT}" in result["answer"]
    assert "NodePool gpu" in result["remedy"]


def test_karpenter_ignores_device_claims_unless_a_node_shows_otherwise(cli, report):
    version, pool_of_one = (
        "resource.k8s.io/v1",
        {"name": "all", "generation": 1, "resourceSliceCount": 1},
    )
    devices = {
        "driver": "example.com",
        "pool": pool_of_one,
        "allNodes": True,
        "devices": [{"name": "a"}],
    }
    request = {"devices": {"requests": [{"name": "a", "exactly": {"deviceClassName": "nic"}}]}}
    cluster = [
        pool(),
        *full_node(),
        custom(version, "DeviceClass", "nic", {}),
        custom(version, "ResourceSlice", "all", devices),
        custom(version, "ResourceClaim", "nic", request, namespace="ml"),
        *pods(1, resourceClaims=[{"name": "nic", "resourceClaimName": "nic"}]),
    ]
    assert_refused(report("plan", cluster), "IGNORE_DRA_REQUESTS")
    cluster[1]["metadata"]["annotations"] = {"karpenter.sh/requested-dra-drivers": "example.com"}
    assert "acceptsDeviceClaims: true" in cli("groups", cluster)[1]
    assert added(report("plan", cluster))


def test_anonymized_snapshot_keeps_what_karpenter_knows(cli, report):
    definitions = [pool(labels={"example.com/team": "secret"}), overlay({"example.com/fuse": 1})]
    pending = pods(1, {"example.com/fuse": "1"}, nodeSelector={"example.com/team": "secret"})
    pending += pods(1, name="refused", nodeSelector={PRODUCT: "A10G"})
    text = cli("snapshot", [SYSTEM, *definitions, *pending], "--anonymize")[1]
    assert "secret" not in text
    result = report("plan", json.loads(text)["items"])
    assert sum(added(result).values()) == 1
    assert "does not define the label" in json.dumps(result)


@pytest.mark.exhaustive
def test_karpenter_knows_other_resources_only_from_an_overlay(plan):
    cluster = [pool(), *pods(1, {"example.com/fuse": "1"})]
    assert_refused(plan(cluster), "expects 0 example.com/fuse")
    assert added(plan([*cluster, overlay({"example.com/fuse": 1})]))


def test_karpenter_is_not_asked_if_our_autoscaler_runs(report):
    status = companion_status(pool()["metadata"]["name"], label=KARPENTER)
    assert added(report("plan", [pool(), *full_node(24), *pods(1, {GPU: "4"}), status]))


@pytest.mark.exhaustive
def test_min_values_counts_the_instance_types_that_fit(plan):
    definition = pool((INSTANCE_TYPE, "In", "g5.xlarge", "g5.2xlarge", "g5.12xlarge"), min_values=2)
    assert added(plan([definition, *pods(1)]))
    assert_refused(plan([definition, *pods(1, {GPU: "2"})]), "minValues: 2")
    assert_refused(plan([definition, *pods(1, nodeSelector={G5[0]: G5[2]})]), "minValues: 2")


@pytest.mark.exhaustive
def test_zones_come_from_the_node_class(plan, report):
    cluster = [SYSTEM, pool(), *pods(1, nodeSelector={ZONE: "b"})]
    assert added(plan([*cluster, node_class("ab")]))
    assert added(plan([*cluster, node_class("ac")])) == {}
    assert "kubectl get ec2nodeclasses" in problems(report("plan", cluster))
    assert_refused(plan([pool(G5, (ZONE, "In", "c")), node_class(), *pods(1)]), "has no subnet")


@pytest.mark.exhaustive
def test_reserved_capacity_is_limited_to_the_reservations(report):
    def plan(*reservations):
        definition = pool(("karpenter.k8s.aws/instance-family", "In", "g5"), RESERVED)
        return report("plan", [definition, node_class("ab", reservations), *pods(1, {GPU: "4"})])

    assert "reserved instances are left" in problems(plan(("g5.12xlarge", "b", "active")))
    for result in (plan(("g5.xlarge", "a", "active")), plan(("g5.12xlarge", "b", "expiring"))):
        assert (added(result), problems(result)) == ({}, "")


def test_pool_with_other_capacity_does_not_depend_on_its_reservation(plan):
    running = full_node(labels={KARPENTER_CAPACITY_TYPE: "reserved", ZONE: "a"})
    definitions = [pool(), node_class("a", [("g5.2xlarge", "a", "active")])]
    assert added(plan([*definitions, *running, *pods(1)]))


def test_auto_mode_launches_no_small_instances(plan):
    definition = pool((INSTANCE_TYPE, "In", "t3.small", "t3.medium"))
    definition["spec"]["template"]["spec"]["nodeClassRef"] = {"group": "eks.amazonaws.com"}
    result = plan([definition, *pods(1, {"cpu": "100m"})])
    assert "t3.small" not in json.dumps(result)
    assert added(result)


PLUGIN = "nvidia-device-plugin"
NFD_LABEL = {"feature.node.kubernetes.io/pci-10de.present": "true"}
NEEDS_NFD = daemon_set(PLUGIN, tolerations=ANY_TAINT, nodeSelector=NFD_LABEL)


@pytest.mark.parametrize(
    ("objects", "phrase"),
    [
        ([], "no DaemonSet is a device plugin"),
        ([daemon_set(PLUGIN)], "does not tolerate its taint gpu"),
        ([NEEDS_NFD], "requires feature.node.kubernetes.io/pci-10de.present=true"),
        ([NEEDS_NFD, daemon_set("node-feature-discovery-worker")], ""),
        ([daemon_set(PLUGIN, tolerations=ANY_TAINT)], ""),
        ([node_class(alias="bottlerocket@latest")], ""),
        (pods(1, {"cpu": "1m"}, name="gpu-operator", nodeName="system"), ""),
    ],
)
def test_new_node_needs_a_device_plugin(plan, objects, phrase):
    cluster = [SYSTEM, daemon_set("kube-proxy"), pool(taints=["gpu"]), *objects]
    result = plan([*cluster, *pods(1, tolerations=ANY_TAINT)])
    assert bool(added(result)) != bool(phrase)
    assert phrase in json.dumps(result)


def test_why_names_the_label_that_keeps_the_plugin_off_a_node(cli):
    labels = {PRODUCT: "A10G", "nvidia.com/gpu.deploy.device-plugin": "paused-for-driver-upgrade"}
    assert (
        "paused-for-driver-upgrade"
        in cli("why", [node("a", labels, gpus=0), *pods(1)], "-o", "json")[1]
    )


@pytest.mark.sampled
@pytest.mark.parametrize(
    ("card", "count", "gpus", "nodes"),
    [
        ("nvidia-l4", 1, "2", 1),
        ("nvidia-l4", 3, "2", 2),
        ("nvidia-l4", 1, "16", 0),
        ("nvidia-b200", 1, "8", 0),
    ],
)
def test_gke_auto_provisions_the_selected_gpu_within_its_limit(plan, card, count, gpus, nodes):
    limits = [
        {"resourceType": name, "maximum": most}
        for name, most in (("nvidia-l4", "4"), ("cpu", "99"))
    ]
    scaling = {"enableNodeAutoprovisioning": True, "resourceLimits": limits}
    cluster = {"currentMasterVersion": "1.33.4-gke.1", "autoscaling": scaling, "locations": ["a"]}
    pending = pods(
        count, {GPU: gpus, "cpu": "13"}, nodeSelector={GKE_ACCELERATOR: card}, tolerations=ANY_TAINT
    )
    result = plan([cluster, node("system", {GKE_POOL: "system"}, gpus=0, cpu=1), *pending])
    assert bool(added(result)) == bool(nodes)
    assert result["isSatisfied"] == (nodes == count)
