"""What a plan assumes about new nodes, and when it reports missing information."""

import json

import pytest

from springtide.model.node_labels import (
    AKS_POOL,
    EKS_POOL,
    GKE_COMPUTE_CLASS,
    GKE_POOL,
    GKE_TPU_TOPOLOGY,
    INSTANCE_TYPE,
    KARPENTER_POOL,
    ZONE,
)
from tests.support.builders.pools import (
    GPU,
    added,
    custom,
    eksctl,
    machine_node,
    machines,
    node,
    node_groups,
    node_pool,
    notes,
    pods,
    problems,
    status_map,
    text_status,
    yaml_status,
)

EFA = "vpc.amazonaws.com/efa"
NEURON = "aws.amazon.com/neuron"
DISK = "ephemeral-storage"
TPU = "google.com/tpu"
FAMILY = "karpenter.k8s.aws/instance-family"
G5_POOL = node_pool((INSTANCE_TYPE, "In", "g5.2xlarge"))
SYSTEM = node("system", {EKS_POOL: "system"}, gpus=0)
NOT_READY = {"type": "Ready", "status": "False", "reason": "Broken", "message": "no subnet"}


def with_conditions(item, *conditions, **metadata):
    return item | {"metadata": item["metadata"] | metadata, "status": {"conditions": conditions}}


def with_devices(item, name, *, capacity, allocatable):
    status = item["status"]
    return item | {
        "status": {
            "capacity": status["capacity"] | {name: str(capacity)},
            "allocatable": status["allocatable"] | {name: str(allocatable)},
        }
    }


def node_class(**spec):
    return custom("karpenter.k8s.aws/v1", "EC2NodeClass", "default", spec)


def volume(name, size, **fields):
    return {"deviceName": name, "ebs": {"volumeSize": size}, **fields}


def machine_set(name, maximum, **machine):
    values = {
        "vCPU": "8",
        "memoryMb": "32768",
        "GPU": "1",
        "cluster-api-autoscaler-node-group-max-size": str(maximum),
    }
    return custom(
        "machine.openshift.io/v1beta1",
        "MachineSet",
        name,
        {"template": {"spec": machine}},
        namespace="machines",
        annotations={f"machine.openshift.io/{key}": value for key, value in values.items()},
    )


def openshift_node(machine):
    return node("a", {}, annotations={"machine.openshift.io/machine": f"machines/{machine}"})


@pytest.mark.parametrize(
    ("definitions", "phrase"),
    [
        ([with_conditions(G5_POOL, NOT_READY)], "NodePool gpu has Ready=False (Broken: no subnet)"),
        ([with_conditions(G5_POOL, NOT_READY | {"status": "Unknown"})], "Ready=Unknown"),
        ([with_conditions(G5_POOL, deletionTimestamp="2026-01-01T00:00:00Z")], "is being deleted"),
        (
            [G5_POOL, with_conditions(node_class(), NOT_READY)],
            "EC2NodeClass default has Ready=False",
        ),
    ],
)
def test_node_pool_that_is_not_ready_gets_no_node(plan, definitions, phrase):
    result = plan([SYSTEM, *definitions, *pods(1)])
    assert added(result) == {}
    assert phrase in result["groups"][0]["why"]


@pytest.mark.exhaustive
def test_condition_of_an_older_generation_is_ignored(plan):
    pool = with_conditions(G5_POOL, NOT_READY | {"observedGeneration": 1}, generation=2)
    assert added(plan([SYSTEM, pool, *pods(1)])) == {"gpu": 1}


@pytest.mark.parametrize(
    ("definition", "phrase"),
    [
        (machines(paused=True), "MachineDeployment gpu is paused"),
        (with_conditions(machines(), annotations={"cluster.x-k8s.io/paused": ""}), "is paused"),
        (with_conditions(machines(), {"type": "Paused", "status": "True"}), "has Paused=True"),
        (machines() | {"status": {"phase": "Failed", "failureMessage": "x"}}, "has failed (x)"),
    ],
)
def test_paused_or_failed_machine_deployment_gets_no_node(plan, definition, phrase):
    result = plan([definition, machine_node("a", "gpu-x7k2p"), *pods(2)])
    assert added(result) == {}
    assert phrase in result["groups"][0]["why"]


@pytest.mark.parametrize("status", [yaml_status, text_status])
@pytest.mark.parametrize(
    ("state", "phrase"), [("Backoff", "in backoff"), ("Unhealthy", "as unhealthy")]
)
def test_failing_scale_up_moves_the_plan_to_another_group(plan, status, state, phrase):
    nodes = [node("a", {EKS_POOL: "a"}), node("b", {EKS_POOL: "b"})]
    result = plan([*nodes, status({"a": 9}, scale_up=state), *pods(3)])
    assert added(result) == {"b": 1}
    assert f"the autoscaler reports a {phrase}" in notes(result)


def test_backoff_blocks_only_its_own_zone_and_quotes_the_error(plan):
    url = "https://www.googleapis.com/compute/v1/projects/p/zones/z/instanceGroups/gke-{}1-grp"
    health = {"cloudProviderTarget": 1, "minSize": 0, "maxSize": 5}
    backoff = {
        "status": "Backoff",
        "backoffInfo": {"errorCode": "STOCKOUT", "errorMessage": "none"},
    }
    groups = [
        {"name": url.format("a"), "health": health, "scaleUp": backoff},
        {"name": url.format("b"), "health": health},
    ]
    status = status_map(json.dumps({"autoscalerStatus": "Running", "nodeGroups": groups}))
    nodes = [node(f"gke-{zone}1-wxyz", {GKE_POOL: "gpu", ZONE: zone}) for zone in "ab"]
    result = plan([*nodes, status, *pods(4)])
    assert added(result) == {"gpu-b": 2}
    assert "gke-a1-grp in backoff (STOCKOUT: none)" in notes(result)


@pytest.mark.exhaustive
@pytest.mark.parametrize(
    ("group", "evidence"),
    [
        ({"nodeNames": ["a"]}, with_conditions(G5_POOL, NOT_READY)),
        (
            {"instanceType": "g5.xlarge", "template": {"labels": {KARPENTER_POOL: "gpu"}}},
            with_conditions(G5_POOL, NOT_READY),
        ),
        ({"instanceType": "g5.xlarge"}, yaml_status({"mine": 9}, scale_up="Backoff")),
    ],
)
def test_node_groups_file_does_not_override_a_failing_pool(report, group, evidence):
    groups = node_groups({"name": "mine", "maxSize": 9, **group})
    objects = [groups, node("a", {KARPENTER_POOL: "gpu"}), *pods(2)]
    assert added(report("plan", objects)) == {"mine": 1}
    assert added(report("plan", [*objects, evidence])) == {}


def test_anonymized_snapshot_keeps_a_pool_blocked_without_its_message(cli, report):
    objects = [SYSTEM, with_conditions(G5_POOL, NOT_READY), *pods(1)]
    _, text = cli("snapshot", objects, "--anonymize")
    assert "subnet" not in text
    assert added(report("plan", json.loads(text)["items"])) == {}


@pytest.mark.exhaustive
@pytest.mark.parametrize(
    ("topology", "chips", "nodes"), [("4x4", 4, 0), ("2x2x2", 4, 0), ("2x2", 4, 1), ("2x4", 8, 1)]
)
def test_only_single_host_tpu_pools_scale_up(plan, topology, chips, nodes):
    host = node("a", {GKE_POOL: "tpu", GKE_TPU_TOPOLOGY: topology}, gpus=0)
    host = with_devices(host, TPU, capacity=chips, allocatable=chips)
    assert added(plan([host, *pods(2, {TPU: str(chips)})])).get("tpu", 0) == nodes


@pytest.mark.exhaustive
@pytest.mark.parametrize("healthy", [7, 0])
def test_new_node_has_the_unhealthy_gpus_of_its_sample(plan, healthy):
    sample = with_devices(node("a", {EKS_POOL: "gpu"}), GPU, capacity=8, allocatable=healthy)
    assert added(plan([sample, *pods(1, {GPU: "8"})])) == {"gpu": 1}


@pytest.mark.exhaustive
def test_cordoned_peer_gives_the_gpus_of_a_sample_whose_plugin_is_down(plan):
    peer = node("b", {EKS_POOL: "gpu"}, gpus=8, unschedulable=True)
    assert added(plan([node("a", {EKS_POOL: "gpu"}, gpus=0), peer, *pods(1, {GPU: "8"})])) == {
        "gpu": 1
    }


def test_gpus_are_unknown_if_no_node_of_the_group_advertises_them(report):
    sample = node("a", {"pool": "gpu", "nvidia.com/gpu.present": "true"}, gpus=0)
    group = {"name": "gpu", "maxSize": 9, "nodeNames": ["a"]}
    result = report("plan", [sample, node_groups(group), *pods(1)])
    assert added(result) == {}
    assert "node a advertises none" in problems(result)
    described = node_groups(group | {"instanceType": "g5.xlarge"})
    assert added(report("plan", [sample, described, *pods(1)])) == {"gpu": 1}


@pytest.mark.exhaustive
@pytest.mark.parametrize("name", ["gpu-a", "g" * 60])
def test_machine_set_limits_its_nodes(plan, name):
    member = openshift_node(f"{name}-"[:58] + "x7k2p")
    assert added(plan([machine_set(name, 2), member, *pods(5)])) == {name: 1}


@pytest.mark.exhaustive
def test_empty_machine_set_has_its_resources_labels_and_taints(plan):
    taint = {"key": "ml", "effect": "NoSchedule"}
    empty = machine_set("gpu", 3, metadata={"labels": {"a": "b"}}, taints=[taint])
    pod_args = {"amounts": {GPU: "1", "memory": "32Gi"}, "nodeSelector": {"a": "b"}}
    cluster = [empty, openshift_node("other-x7k2p")]
    assert added(plan([*cluster, *pods(2, **pod_args, tolerations=[taint])])) == {"gpu": 2}
    assert added(plan([*cluster, *pods(2, **pod_args)])) == {}


@pytest.mark.parametrize(
    ("spec", "largest_gib"),
    [
        ({}, 17),
        ({"blockDeviceMappings": [volume("/dev/xvda", "300Gi")]}, 269),
        (
            {
                "amiSelectorTerms": [{"alias": "bottlerocket@latest"}],
                "blockDeviceMappings": [volume("/dev/xvdb", "100Gi"), volume("/dev/xvda", "4Gi")],
            },
            89,
        ),
        (
            {
                "amiFamily": "AL2023",
                "blockDeviceMappings": [volume("/dev/xvda", "50Gi"), volume("/dev/xvdb", "1Ti")],
            },
            44,
        ),
        ({"blockDeviceMappings": [volume("a", "50Gi", rootVolume=True), volume("b", "1Ti")]}, 44),
        ({"instanceStorePolicy": "RAID0"}, 376),
    ],
)
@pytest.mark.exhaustive
def test_node_class_sets_the_disk(plan, spec, largest_gib):
    cluster = [SYSTEM, G5_POOL, node_class(**spec)]
    assert added(plan([*cluster, *pods(1, {DISK: f"{largest_gib}Gi"})])) == {"gpu": 1}
    assert added(plan([*cluster, *pods(1, {DISK: f"{largest_gib + 1}Gi"})])) == {}


def test_node_class_sets_the_number_of_pods(plan):
    assert added(
        plan([SYSTEM, G5_POOL, node_class(kubelet={"maxPods": 2}), *pods(5, {DISK: "1Gi"})])
    ) == {"gpu": 3}


def test_invalid_disk_size_is_a_problem(report):
    broken = node_class(blockDeviceMappings=[volume("/dev/xvda", "1TB")])
    assert '"1TB" is not a quantity' in problems(
        report("plan", [SYSTEM, G5_POOL, broken, *pods(1)])
    )


@pytest.mark.exhaustive
@pytest.mark.parametrize(
    ("definition", "amounts", "nodes"),
    [
        (eksctl(instanceType="p5.48xlarge", minSize=0, maxSize=4, efaEnabled=True), {EFA: "32"}, 2),
        (eksctl(instanceType="p5.48xlarge", minSize=0, maxSize=4), {EFA: "1"}, 0),
        (node_pool((INSTANCE_TYPE, "In", "p4d.24xlarge")), {EFA: "4"}, 2),
        (node_pool((FAMILY, "In", "inf2")), {NEURON: "1"}, 2),
        (node_pool((FAMILY, "In", "trn1", "m5")), {f"{NEURON}core": "32"}, 2),
        (node_pool((FAMILY, "In", "m5")), {NEURON: "1"}, 0),
        (G5_POOL, {"amd.com/gpu": "1"}, 0),
        (node_pool((FAMILY, "In", "g4ad")), {"amd.com/gpu": "4"}, 2),
    ],
)
def test_catalog_counts_neuron_devices_and_efa_interfaces(report, definition, amounts, nodes):
    result = report("plan", [SYSTEM, definition, *pods(2, amounts)])
    assert sum(added(result).values()) == nodes
    assert problems(result) == ""


@pytest.mark.exhaustive
def test_neuron_types_are_not_offered_to_other_pods(plan):
    result = plan([SYSTEM, node_pool((FAMILY, "In", "inf2", "m5")), *pods(1, {"cpu": "9"})])
    assert [group["name"] for group in result["groups"] if "inf2" in group["name"]] == []


def typed_group(instance_type):
    return node_groups({"name": "gpu", "maxSize": 4, "instanceType": instance_type})


@pytest.mark.parametrize(
    ("definition", "pending", "phrase"),
    [
        (G5_POOL, pods(1, {DISK: "100Gi"}), "kubectl get ec2nodeclasses"),
        (typed_group("p5.48xlarge"), pods(1, {EFA: "1"}), f"does not say how much {EFA}"),
        (typed_group("trn2.48xlarge"), pods(1, {f"{NEURON}core": "1"}), "template.capacity"),
        (typed_group("trn2u.48xlarge"), pods(1, {NEURON: "1"}), "template.capacity"),
        (typed_group("p4d.24xlarge"), pods(1, {"nvidia.com/mig-1g.5gb": "1"}), "template.capacity"),
        (
            typed_group("g5.2xlarge"),
            pods(1, nodeSelector={"nvidia.com/gpu.product": "A10G"}),
            "template.labels",
        ),
        (node_pool((FAMILY, "In", "g6f")), pods(1), "group gpu, whose size"),
        (typed_group("Standard_NV4ads_V710_v5"), pods(1, {"amd.com/gpu": "1"}), "how much amd.com"),
        (
            typed_group("g2-standard-8"),
            pods(1, {"ephemeral-storage": "60Gi"}),
            "100 GiB was assumed",
        ),
        (node_pool((FAMILY, "In", "g6f", "m5")), pods(1), "group gpu-other-types, whose size"),
        (node_pool(), pods(1, {"habana.ai/gaudi": "1"}), "group gpu-other-types, whose size"),
        (yaml_status({"system": 2, "aks-gpu-12345678-vmss": 2}), pods(1), "group gpu, whose size"),
    ],
)
def test_missing_fact_about_a_new_node_is_named(report, definition, pending, phrase):
    result = report("plan", [SYSTEM, definition, *pending])
    assert added(result) == {}
    assert phrase in problems(result)


@pytest.mark.exhaustive
def test_node_pool_of_another_cloud_may_launch_other_types(plan):
    pool = custom(
        "karpenter.sh/v1", "NodePool", "gpu", {"template": {"metadata": {"labels": {"a": "b"}}}}
    )
    cluster = [pool, node("a", {KARPENTER_POOL: "gpu", "a": "b"}, gpus=0)]
    assert "gpu-other-types" in problems(plan([*cluster, *pods(1)], is_complete=False))
    assert added(plan([*cluster, *pods(1, nodeSelector={"a": "c"})])) == {}


@pytest.mark.exhaustive
@pytest.mark.parametrize("command", ["plan", "why"])
@pytest.mark.parametrize(
    ("sample", "phrase"),
    [
        (node("a", {KARPENTER_POOL: "cpu"}), "kubectl get nodepools.karpenter.sh"),
        (node("a", {KARPENTER_POOL: "cpu", FAMILY: "g5"}), "kubectl get nodepools,ec2nodeclasses"),
        (node("a", {EKS_POOL: "cpu"}), "aws eks describe-nodegroup"),
        (node("a", {AKS_POOL: "cpu"}), "az aks nodepool list"),
        (node("a", {GKE_POOL: "cpu"}), "gcloud container clusters describe"),
        (node("a", {GKE_POOL: "nap-1x2y3z"}), "GKE node auto-provisioning may create"),
        (node("gk3-prod-pool-1-abcd", {GKE_POOL: "pool-1"}), "GKE Autopilot may create"),
        (
            node("a", {"kops.k8s.io/instancegroup": "cpu"}),
            "empty node groups were not read",
        ),
        (machine_node("a", "cpu-x7k2p"), "kubectl get machinedeployments,machinepools"),
        (openshift_node("cpu-x7k2p"), "kubectl get machinesets.machine.openshift.io"),
    ],
)
def test_pod_that_fits_no_known_group_names_the_missing_pools(report, command, sample, phrase):
    objects = [sample, *pods(1, {GPU: "2"})]
    assert phrase in problems(report(command, objects))
    groups = node_groups({"name": "all", "maxSize": 9, "nodeNames": [sample["metadata"]["name"]]})
    assert problems(report(command, [*objects, groups])) == ""


def in_pools(key, *names):
    terms = [{"matchExpressions": [{"key": key, "operator": "In", "values": names}]}]
    required = {"requiredDuringSchedulingIgnoredDuringExecution": {"nodeSelectorTerms": terms}}
    return {"affinity": {"nodeAffinity": required}}


@pytest.mark.exhaustive
@pytest.mark.parametrize(
    ("key", "spec", "is_complete"),
    [
        (EKS_POOL, {"nodeSelector": {EKS_POOL: "a100"}}, True),
        (GKE_POOL, in_pools(GKE_POOL, "a100"), True),
        (EKS_POOL, {"nodeSelector": {EKS_POOL: "h100"}}, False),
        (GKE_POOL, in_pools(GKE_POOL, "a100", "h100"), False),
        (KARPENTER_POOL, {"nodeSelector": {KARPENTER_POOL: "a100"}}, False),
    ],
)
def test_unread_pools_do_not_matter_to_a_pod_that_names_a_known_one(report, key, spec, is_complete):
    objects = [node("a", {key: "a100"}), *pods(1, {GPU: "2"}, **spec)]
    assert (problems(report("why", objects)) == "") == is_complete


def test_unread_pools_do_not_matter_to_a_job_that_admission_denies(report):
    containers = [{"name": "main", "image": "app", "resources": {"requests": {GPU: "2"}}}]
    template = {"spec": {"restartPolicy": "Never", "containers": containers}}
    job = custom("batch/v1", "Job", "train", {"template": template})
    assert [item["verdict"] for item in report("why", [SYSTEM, job], "job/train")["jobs"]] == [
        "Never"
    ]


NO_SUCH_POD = {"labelSelector": {"matchLabels": {"app": "absent"}}, "topologyKey": ZONE}


@pytest.mark.exhaustive
@pytest.mark.parametrize("command", ["plan", "why"])
@pytest.mark.parametrize(
    "objects",
    [
        [node("a", {INSTANCE_TYPE: "metal"}), *pods(1, {GPU: "2"})],
        [SYSTEM, yaml_status({"system": 2}), *pods(1)],
        [SYSTEM, yaml_status({"system": 2, "gpu": 0}), *pods(1)],
        [SYSTEM, G5_POOL, *pods(1, {GPU: "2"})],
        [SYSTEM, G5_POOL, *pods(1, {GPU: "2", DISK: "100Gi"})],
        [SYSTEM, *pods(1, nodeSelector={"kubernetes.io/hostname": "system"})],
        [node("a", {EKS_POOL: "gpu"}), *pods(1, name="r", nodeName="a"), *pods(1)],
        [node("a", {EKS_POOL: "gpu"}, hami_mib=24000), *pods(1, {GPU: "1", f"{GPU}mem": "9000"})],
        [
            node("a", {GKE_POOL: "gpu", ZONE: "a"}),
            *pods(
                1,
                affinity={
                    "podAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": [NO_SUCH_POD]}
                },
            ),
        ],
    ],
)
def test_result_that_no_unknown_node_changes_is_complete(report, command, objects):
    assert problems(report(command, objects)) == ""


@pytest.mark.exhaustive
@pytest.mark.parametrize(
    ("name", "spec", "selector", "is_named"),
    [
        ("l4", {"nodePoolAutoCreation": {"enabled": True}}, {GKE_COMPUTE_CLASS: "l4"}, True),
        ("default", {"autopilot": {"enabled": True}}, {}, True),
        ("l4", {"nodePoolAutoCreation": {"enabled": True}}, {}, False),
        ("l4", {"nodePoolAutoCreation": {"enabled": True}}, {GKE_COMPUTE_CLASS: "t4"}, False),
        ("l4", {}, {GKE_COMPUTE_CLASS: "l4"}, False),
    ],
)
def test_compute_class_is_named_if_it_creates_nodes_for_the_pod(
    plan, name, spec, selector, is_named
):
    compute_class = custom("cloud.google.com/v1", "ComputeClass", name, spec)
    objects = [node("a", {GKE_POOL: "cpu"}, gpus=0), compute_class, *pods(1, nodeSelector=selector)]
    assert (f"ComputeClass {name}" in problems(plan(objects, is_complete=False))) == is_named


def test_claims_are_unknown_on_a_group_without_nodes(report):
    version = "resource.k8s.io/v1"
    request = {"name": "gpu", "exactly": {"deviceClassName": "gpu"}}
    pool = {"name": "system", "generation": 1, "resourceSliceCount": 1}
    objects = [
        SYSTEM,
        custom(version, "DeviceClass", "gpu", {}),
        custom(
            version, "ResourceSlice", "nic", {"driver": "nic", "nodeName": "system", "pool": pool}
        ),
        custom(
            version, "ResourceClaim", "gpu", {"devices": {"requests": [request]}}, namespace="ml"
        ),
        *pods(1, {"cpu": "1"}, resourceClaims=[{"name": "gpu", "resourceClaimName": "gpu"}]),
    ]
    result = report("plan", [*objects, typed_group("g6.12xlarge")])
    assert added(result) == {}
    assert "group gpu, because a group without nodes has no ResourceSlices" in problems(result)
    assert problems(report("plan", [*objects, typed_group("m5.large")])) == ""


def test_why_advises_no_node_in_a_pool_that_is_not_ready(report):
    (entry,) = report("why", [SYSTEM, with_conditions(G5_POOL, NOT_READY), *pods(1)])["pods"]
    assert entry["changes"] == []
    assert "Ready=False" in entry["groups"][0]["reason"]


def test_why_is_complete_if_a_new_hami_node_helps(report):
    share = {GPU: "1", f"{GPU}mem": "20000"}
    full = node("a", {EKS_POOL: "gpu"}, hami_mib=24000, unschedulable=True)
    assert problems(report("why", [full, *pods(1, share)])) == ""


def test_snapshot_omits_the_user_data_of_a_node_class(cli):
    _, text = cli("snapshot", [SYSTEM, node_class(userData="login s3cret")])
    assert "EC2NodeClass" in text
    assert "s3cret" not in text
