"""Pools at zero on GKE, AKS, EKS and OpenShift, and with Karpenter on Azure and GCP."""

import json
from pathlib import Path

import pytest
import yaml

from springtide.model.node_labels import (
    AKS_POOL,
    AKS_PRIORITY,
    ARCH,
    EKS_POOL,
    GKE_COMPUTE_CLASS,
    GKE_POOL,
    GKE_PROVISIONING,
    GKE_TPU_TOPOLOGY,
    INSTANCE_TYPE,
    OPENSHIFT_SPOT,
    OS,
    REGION,
    ZONE,
)
from tests.support.builders.pools import (
    GPU,
    L4,
    added,
    aks,
    custom,
    eks,
    gke,
    node,
    node_groups,
    node_pool,
    notes,
    pods,
    problems,
    yaml_status,
)

EXAMPLES = Path(__file__).parents[4] / "examples"
TPU = "google.com/tpu"
GOOGLE = "cloud.google.com/"
ACCELERATOR = "cloud.google.com/gke-accelerator"
ANY_TAINT = [{"operator": "Exists"}]
GKE_CLUSTER = {"currentMasterVersion": "1.33.4-gke.1"}
GKE_NODE = node("system", {GKE_POOL: "system", ZONE: "a"}, gpus=0, cpu=1)
AKS_NODE = node("system", {AKS_POOL: "system", REGION: "eastus", ZONE: "0"}, gpus=0, cpu=1)
EKS_NODE = node("system", {EKS_POOL: "system", ZONE: "us-east-1a"}, gpus=0, cpu=1)


def compute_class(*priorities, name="ml", **spec):
    spec |= {"priorities": priorities, "nodePoolAutoCreation": {"enabled": True}}
    return custom("cloud.google.com/v1", "ComputeClass", name, spec)


def karpenter(kind, *requirements, **spec):
    pool = node_pool(*requirements)
    pool["spec"]["template"]["spec"]["nodeClassRef"] = {"kind": kind, "name": "default"}
    version = {
        "AKSNodeClass": "karpenter.azure.com/v1beta1",
        "GCENodeClass": "karpenter.k8s.gcp/v1alpha1",
        "EC2NodeClass": "karpenter.k8s.aws/v1",
    }
    return [pool, custom(version[kind], kind, "default", spec)]


def tolerant(count, amounts=None, **spec):
    return pods(count, amounts, tolerations=ANY_TAINT, **spec)


def manifests(count, amounts=None, **spec):
    items = pods(count, amounts, **spec)
    for item in items:
        del item["metadata"]["uid"]
        item["spec"]["containers"][0]["image"] = "app"
    return items


def tpu_host(name, pool="gpu"):
    host = node(name, {GKE_POOL: pool, GKE_TPU_TOPOLOGY: "2x4", ZONE: "a"}, gpus=0)
    host["status"]["capacity"][TPU] = "4"
    return host


@pytest.fixture
def groups(cli):
    return lambda *objects: {
        group["name"]: group for group in yaml.safe_load(cli("groups", [*objects])[1])["groups"]
    }


@pytest.mark.exhaustive
@pytest.mark.parametrize(
    ("member", "pool"),
    [({GKE_POOL: "gpu", ZONE: "a"}, gke()), ({AKS_POOL: "gpu"}, aks()), ({EKS_POOL: "gpu"}, eks())],
)
def test_pool_grows_to_its_maximum_from_zero_or_from_its_nodes(plan, member, pool):
    assert added(plan([pool, *tolerant(5)])) == {"gpu": 2}
    result = plan([pool, node("a", member), *tolerant(5)])
    assert [(group["sizeBefore"], group["sizeAfter"]) for group in result["groups"]] == [(1, 2)]


@pytest.mark.exhaustive
@pytest.mark.parametrize(
    ("scaling", "total"), [({"maxNodeCount": 2}, 5), ({"totalMaxNodeCount": 4}, 3)]
)
def test_gke_sizes_hold_per_zone_or_in_total(report, scaling, total):
    cluster = [
        gke(zones="abc", autoscaling={"enabled": True, **scaling}),
        node("a", {GKE_POOL: "gpu", ZONE: "a"}),
    ]
    assert sum(added(report("plan", [*cluster, *tolerant(9)])).values()) == total
    (count,) = added(report("plan", [*cluster, *tolerant(9, nodeSelector={ZONE: "b"})])).values()
    assert count == scaling.get("maxNodeCount", 3)


def test_gke_minimum_holds_in_each_zone(groups):
    pool = gke(zones="ab", autoscaling={"enabled": True, "minNodeCount": 1, "maxNodeCount": 3})
    assert [(group["minSize"], group["maxSize"]) for group in groups(pool).values()] == [(1, 3)] * 2


def test_empty_zone_of_an_unknown_type_is_reported(report):
    cluster = [gke("z9-new-8", zones="ab"), node("a", {GKE_POOL: "gpu", ZONE: "a"})]
    result = report("plan", [*cluster, *tolerant(1, nodeSelector={ZONE: "b"})])
    assert "group gpu-b, whose size is unknown" in problems(result)


def test_status_of_an_empty_zone_joins_its_pool(report):
    url = "https://www.googleapis.com/compute/v1/projects/p/zones/{0}/{1}/gke-{0}1-grp"
    pool = gke(zones="ab", instanceGroupUrls=[url.format(z, "instanceGroupManagers") for z in "ab"])
    maxima = {url.format("a", "instanceGroups"): 1, url.format("b", "instanceGroups"): 3}
    result = report("plan", [pool, yaml_status(maxima, target=0), *tolerant(9)])
    assert {g["name"]: g["sizeAfter"] for g in result["groups"]} == {"gpu-a": 1, "gpu-b": 3}


@pytest.mark.sampled
@pytest.mark.parametrize(
    ("machine", "accelerator", "gpus"),
    [
        ("n1-standard-8", {"acceleratorType": "nvidia-tesla-t4", "acceleratorCount": "2"}, 2),
        ("g2-standard-8", L4 | {"gpuSharingConfig": {"maxSharedClientsPerGpu": "4"}}, 4),
        *(
            ("a2-highgpu-1g", L4 | {"acceleratorType": name, "gpuPartitionSize": size}, gpus)
            for name, size, gpus in [
                ("nvidia-tesla-a100", "1g.5gb", 7),
                ("nvidia-h100-80gb", "1g.20gb", 4),
                ("nvidia-h200-141gb", "3g.71gb", 2),
            ]
        ),
    ],
)
def test_gke_advertises_attached_shared_and_partitioned_gpus(groups, machine, accelerator, gpus):
    template = groups(gke(machine, config={"accelerators": [accelerator]}))["gpu"]["template"]
    assert template["capacity"][GPU] == gpus
    assert template["labels"][ACCELERATOR] == accelerator["acceleratorType"]


@pytest.mark.parametrize(
    ("pool", "labels", "taints"),
    [
        (gke(config={"spot": True}), {"cloud.google.com/gke-spot": "true"}, [GPU]),
        (gke("t2a-standard-4"), {ZONE: "a"}, [ARCH]),
        (
            gke("t2a-standard-4", config={"taintConfig": {"architectureTaintBehavior": "NONE"}}),
            {},
            [],
        ),
        (gke(config={"taints": [{"key": GPU, "effect": "NO_EXECUTE"}]}), {}, [GPU]),
        (
            aks(scaleSetPriority="Spot", nodeTaints=["a:NoExecute"], availabilityZones=["2"]),
            {AKS_PRIORITY: "spot", ZONE: "eastus-2", "agentpool": "gpu"},
            ["a", AKS_PRIORITY],
        ),
        (
            eks(
                capacityType="SPOT",
                tags={"k8s.io/cluster-autoscaler/node-template/taint/a": "b:NoSchedule"},
            ),
            {"eks.amazonaws.com/capacityType": "SPOT", REGION: "us-east-1"},
            ["a"],
        ),
    ],
)
def test_new_node_has_the_labels_and_taints_that_the_cloud_adds(groups, pool, labels, taints):
    template = groups(pool, AKS_NODE)["gpu"]["template"]
    assert labels.items() <= template["labels"].items()
    assert [taint["key"] for taint in template.get("taints", ())] == taints


def reservation(value):
    return {"consumeReservationType": "SPECIFIC_RESERVATION", "values": [value]}


@pytest.mark.exhaustive
@pytest.mark.parametrize(
    ("pool", "key", "value"),
    [
        (aks(), "beta.kubernetes.io/os", "linux"),
        (eks(), "beta.kubernetes.io/arch", "amd64"),
        (gke("ct5lp-hightpu-1t"), GKE_TPU_TOPOLOGY, "1x1"),
        (gke("ct6e-standard-8t"), GKE_TPU_TOPOLOGY, "2x4"),
        (gke("ct4p-hightpu-4t"), GKE_TPU_TOPOLOGY, "2x2x1"),
        (gke(placementPolicy={"policyName": "near"}), f"{GOOGLE}placement-policy-name", "near"),
        (gke(config={"imageType": "UBUNTU_CONTAINERD"}), f"{GOOGLE}gke-os-distribution", "ubuntu"),
        *(
            (
                gke(config={"reservationAffinity": reservation(path)}),
                f"{GOOGLE}reservation-name",
                "r",
            )
            for path in ("r", "projects/p/reservations/r", "r/reservationBlocks/b")
        ),
        (
            gke(
                config={
                    "accelerators": [
                        L4 | {"gpuDriverInstallationConfig": {"gpuDriverVersion": "LATEST"}}
                    ]
                }
            ),
            f"{GOOGLE}gke-gpu-driver-version",
            "latest",
        ),
    ],
)
def test_pod_selects_a_label_that_follows_from_the_pool(plan, pool, key, value):
    assert added(plan([pool, *tolerant(1, {"cpu": "1"}, nodeSelector={key: value})])) == {"gpu": 1}


@pytest.mark.sampled
@pytest.mark.parametrize(
    ("pool", "key", "is_unknown"),
    [
        (gke(), f"{GOOGLE}gke-boot-disk", True),
        (gke(), f"{GOOGLE}gke-spot", False),
        (gke("n2-standard-4"), f"{GOOGLE}gke-gpu-driver-version", False),
        (aks(), "kubernetes.azure.com/storageprofile", True),
        (aks(), AKS_PRIORITY, False),
        (eks(), "eks.amazonaws.com/nodegroup-image", True),
        (eks(), "eks.amazonaws.com/compute-type", False),
    ],
)
def test_label_of_the_cloud_is_unknown_unless_the_pool_decides_it(report, pool, key, is_unknown):
    result = report("plan", [pool, *tolerant(1, {"cpu": "1"}, nodeSelector={key: "a"})])
    assert added(result) == {}
    assert ("which of the labels" in problems(result)) == is_unknown


def requiring(key, value):
    terms = [{"matchExpressions": [{"key": key, "operator": "In", "values": [value]}]}]
    required = {"requiredDuringSchedulingIgnoredDuringExecution": {"nodeSelectorTerms": terms}}
    return {"affinity": {"nodeAffinity": required}}


@pytest.mark.exhaustive
@pytest.mark.parametrize(
    ("pool", "spec"),
    [
        (gke("t2a-standard-4"), {"nodeSelector": {ARCH: "arm64"}}),
        (gke("t2a-standard-4"), requiring(ARCH, "arm64")),
        (
            gke("n2-standard-4", config={"imageType": "WINDOWS_LTSC_CONTAINERD"}),
            {"nodeSelector": {OS: "windows"}},
        ),
    ],
)
def test_gke_tolerates_the_taint_of_the_platform_that_a_manifest_selects(report, pool, spec):
    cluster = [pool, GKE_NODE]
    assert added(report("plan", [*cluster, *manifests(1, {"cpu": "2"}, **spec)])) == {"gpu": 1}
    assert added(report("plan", [*cluster, *manifests(1, {"cpu": "2"})])) == {}


@pytest.mark.parametrize(("disks", "gib"), [(1, 281), (2, 587), (4, 1225)])
def test_local_ssds_have_reservations_of_their_own(groups, disks, gib):
    pool = gke(config={"ephemeralStorageLocalSsdConfig": {"localSsdCount": disks}})
    assert groups(pool)["gpu"]["template"]["capacity"]["ephemeral-storage"] == f"{gib}Gi"


def test_tpus_of_a_pool_with_the_dra_label_serve_only_claims(report):
    pool = gke("ct6e-standard-8t", config={"labels": {f"{GOOGLE}gke-tpu-dra-driver": "true"}})
    request = {"name": "tpu", "exactly": {"deviceClassName": "tpu.google.com", "count": 8}}
    selectors = [{"cel": {"expression": "device.driver == 'tpu.google.com'"}}]
    version = "resource.k8s.io/v1"
    cluster = [
        pool,
        custom(version, "DeviceClass", "tpu.google.com", {"selectors": selectors}),
        custom(
            version,
            "ResourceClaimTemplate",
            "tpu",
            {"spec": {"devices": {"requests": [request]}}},
            namespace="ml",
        ),
    ]
    claims = [{"name": "tpu", "resourceClaimTemplateName": "tpu"}]
    assert added(report("plan", [*cluster, *tolerant(1, {TPU: "8"})])) == {}
    claiming = manifests(1, {"cpu": "1"}, tolerations=ANY_TAINT, resourceClaims=claims)
    assert added(report("plan", [*cluster, *claiming])) == {"gpu": 1}


@pytest.mark.exhaustive
@pytest.mark.parametrize("memory", ["8192", "8Gi"])
def test_memory_of_a_machine_set_may_have_a_unit(plan, memory):
    machine_set = custom("machine.openshift.io/v1beta1", "MachineSet", "gpu", {})
    sizes = {"machine.openshift.io/vCPU": "2", "machine.openshift.io/memoryMb": memory}
    machine_set["metadata"]["annotations"] = sizes
    assert added(plan([machine_set, *pods(3, {"memory": "4Gi"})])) == {"gpu": 2}


@pytest.mark.parametrize(("mib", "expected"), [("81559", {"gpu": 1}), ("81560", {})])
def test_shared_card_has_the_memory_that_its_driver_reports(report, mib, expected):
    pending = tolerant(1, {GPU: "1", "nvidia.com/gpumem": mib})
    assert added(report("plan", [aks(vmSize="Standard_ND96isr_H100_v5"), *pending])) == expected


@pytest.mark.exhaustive
@pytest.mark.parametrize(
    "definitions",
    [
        [gke(maxPodsConstraint={"maxPodsPerNode": "8"})],
        [aks(maxPods=8)],
        karpenter("AKSNodeClass", (INSTANCE_TYPE, "In", "Standard_D4s_v5"), maxPods=8),
        karpenter(
            "GCENodeClass",
            (INSTANCE_TYPE, "In", "n2-standard-4"),
            kubeletConfiguration={"maxPods": 8},
        ),
    ],
)
def test_pod_limit_decides_the_number_of_nodes(report, definitions):
    assert added(report("plan", [*definitions, *tolerant(9, {"cpu": "1m"})])) == {"gpu": 2}


@pytest.mark.parametrize(
    ("pool", "phrase"),
    [
        (gke(autoscaling={}), "autoscaling is off"),
        (gke(status="ERROR", statusMessage="no quota"), "status ERROR (no quota)"),
        (aks(enableAutoScaling=None, maxCount=None), "autoscaling is off"),
        (aks(powerState={"code": "Stopped"}), "is stopped"),
        (eks(status="DEGRADED", health={"issues": [{"code": "AccessDenied"}]}), "(AccessDenied)"),
    ],
)
def test_pool_that_cannot_scale_gets_no_node(report, pool, phrase):
    result = report("plan", [pool, *tolerant(1)])
    assert added(result) == {}
    assert phrase in result["groups"][0]["why"]


@pytest.mark.exhaustive
@pytest.mark.parametrize(
    ("objects", "selector", "phrase"),
    [
        ([gke("z9-new-8")], {}, "whose size is unknown"),
        ([aks(gpuInstanceProfile="MIG1g")], {}, "whose size is unknown"),
        ([aks(vmSize=None)], {}, "whose size is unknown"),
        ([eks(instanceTypes=None)], {}, "whose size is unknown"),
        ([eks(amiType="AL2023_x86_64_STANDARD")], {}, "whose size is unknown"),
        ([eks(), EKS_NODE], {ZONE: "us-east-1a"}, "the zone of a new node of group gpu"),
        ([eks(), EKS_NODE], {"a": "b"}, "aws eks describe-nodegroup"),
        ([gke()], {"a": "b"}, "GKE may auto-provision a node pool"),
        (
            [GKE_CLUSTER | {"autoscaling": {"enableNodeAutoprovisioning": True}}],
            {},
            "GKE node auto-provisioning may create",
        ),
        ([compute_class({"spot": True})], {GKE_COMPUTE_CLASS: "ml"}, "ComputeClass ml"),
        (
            [compute_class({"machineFamily": "n2"}, whenUnsatisfiable="ScaleUpAnyway")],
            {GKE_COMPUTE_CLASS: "ml"},
            "ComputeClass ml",
        ),
    ],
)
def test_what_a_definition_does_not_say_is_reported(report, objects, selector, phrase):
    result = report("plan", [*objects, *tolerant(1, nodeSelector=selector)])
    assert added(result) == {}
    assert phrase in problems(result)


@pytest.mark.parametrize(
    "objects",
    [
        [GKE_NODE, GKE_CLUSTER | {"nodePools": [gke()]}],
        [AKS_NODE, aks(), aks(name="system")],
        [EKS_NODE, eks(), eks(nodegroupName="system")],
    ],
)
def test_pod_that_fits_no_pool_of_a_full_list_is_a_complete_result(report, objects):
    result = report("plan", [*objects, *tolerant(1, {GPU: "2"})])
    assert (added(result), problems(result)) == ({}, "")


def test_mixed_eks_group_is_planned_with_its_smallest_type(groups):
    pool = eks(instanceTypes=["g5.12xlarge", "g5.xlarge"])
    assert groups(pool)["gpu"]["instanceType"] == "g5.xlarge"


@pytest.mark.sampled
@pytest.mark.parametrize(
    ("pools", "line", "message"),
    [
        ([gke(config={"accelerators": [L4 | {"acceleratorCount": "x"}]})], '"x"', "use an integer"),
        (
            [gke(config={"taints": [{"key": "a", "effect": "NOSCHEDULE"}]})],
            "NOSCHEDULE",
            "did you mean",
        ),
        ([gke(name=None)], '"name"', "required field is missing"),
        ([gke(zones="")], "locations", "print the node pool with all its fields"),
        ([aks(name="ok"), aks(nodeTaints=["sku=gpu"])], "sku=gpu", "key=value:NoSchedule"),
        ([eks(nodegroupName="ok"), eks(diskSize="big")], "big", "expected an integer"),
    ],
)
@pytest.mark.parametrize("is_list", [True, False])
def test_malformed_pool_is_rejected_with_its_line(cli, tmp_path, *, pools, line, message, is_list):
    text = "\n".join(json.dumps(item, indent=2) for item in ([pools] if is_list else pools))
    (tmp_path / "pools.json").write_text(text)
    number = text[: text.index(line)].count("\n") + 1

    code, error = cli("plan", tmp_path)

    assert code == 2
    assert f"pools.json, line {number}: " in error
    assert message in " ".join(error.split())


def test_pool_whose_name_no_node_can_have_is_rejected(cli):
    code, error = cli("plan", [aks(name="gpu ")])
    assert code == 2
    assert "correct the group's name" in " ".join(error.split())


def test_truncated_pool_file_in_a_directory_is_not_skipped(cli, tmp_path):
    (tmp_path / "pools.json").write_text(json.dumps([aks()])[:-5])
    (tmp_path / "node.json").write_text(json.dumps(AKS_NODE))
    assert cli("plan", tmp_path)[0] == 2


@pytest.mark.parametrize("flags", [(), ("--anonymize",)])
def test_snapshot_keeps_the_pools_without_their_secrets(cli, report, flags):
    pool = gke(config={"metadata": {"ssh-keys": "s3cret"}})
    cluster = GKE_CLUSTER | {"masterAuth": {"clientKey": "s3cret"}, "nodePools": [pool]}
    pending = tolerant(9, nodeSelector={"beta.kubernetes.io/instance-type": "g2-standard-8"})
    objects = [
        GKE_NODE,
        cluster,
        aks(name="b"),
        eks(nodegroupName="c"),
        *pending,
        *tolerant(9, name="q"),
    ]
    _, text = cli("snapshot", objects, *flags)
    assert "s3cret" not in text
    assert list(added(report("plan", json.loads(text)["items"])).values()) == [2, 2, 2]


@pytest.mark.exhaustive
@pytest.mark.parametrize(
    ("definitions", "instance_type"),
    [
        (
            karpenter("AKSNodeClass", ("karpenter.azure.com/sku-name", "In", "Standard_NC6s_v3")),
            "Standard_NC6s_v3",
        ),
        (
            karpenter(
                "AKSNodeClass",
                ("karpenter.azure.com/sku-gpu-name", "In", "T4"),
                ("karpenter.azure.com/sku-cpu", "Lt", "8"),
            ),
            "Standard_NC4as_T4_v3",
        ),
        (
            karpenter(
                "GCENodeClass",
                ("karpenter.k8s.gcp/instance-family", "In", "g2"),
                ("karpenter.k8s.gcp/instance-cpu", "Lt", "8"),
            ),
            "g2-standard-4",
        ),
    ],
)
def test_karpenter_launches_the_types_of_azure_and_gcp(plan, groups, definitions, instance_type):
    assert [group["instanceType"] for group in groups(*definitions).values()] == [instance_type]
    assert added(plan([*definitions, *pods(2)])) == {"gpu": 2}


def test_types_that_the_provisioner_cannot_use_are_not_offered(groups):
    small = karpenter("AKSNodeClass", ("karpenter.azure.com/sku-cpu", "Lt", "3"))
    result = groups(*small, compute_class({"machineFamily": "c4d"}))
    types = [group["instanceType"] for group in result.values()]
    assert "c4d-standard-2" in types
    assert [name for name in types if "metal" in name or "_DC" in name or "1s" in name] == []


def test_aks_priority_follows_the_capacity_type(report):
    listed = (INSTANCE_TYPE, "In", "Standard_NC6s_v3")
    pending = pods(1, nodeSelector={AKS_PRIORITY: "spot"})
    assert added(report("plan", [*karpenter("AKSNodeClass", listed), *pending])) == {"gpu-spot": 1}
    regular = karpenter("AKSNodeClass", listed, (AKS_PRIORITY, "In", "regular"))
    assert added(report("plan", [*regular, *pending])) == {}


def test_gce_node_class_taints_gpu_nodes(report):
    pool = karpenter("GCENodeClass", (INSTANCE_TYPE, "In", "g2-standard-4"), autoGPUTaint=True)
    assert added(report("plan", [*pool, *pods(1)])) == {}
    assert added(report("plan", [*pool, *tolerant(1)])) == {"gpu": 1}


@pytest.mark.parametrize(
    ("kubelet", "cpu"),
    [
        ({"kubeReserved": {"cpu": "1"}}, "3000m"),
        ({"systemReserved": {"cpu": "1"}}, "2920m"),
        ({"kubeReserved": {"cpu": "1"}, "systemReserved": {"cpu": "500m"}}, "2500m"),
    ],
)
def test_node_class_overrides_the_reservations(groups, kubelet, cpu):
    pool = karpenter("EC2NodeClass", (INSTANCE_TYPE, "In", "m5.xlarge"), kubelet=kubelet)
    assert groups(*pool)["gpu"]["template"]["allocatable"] == {"cpu": cpu}


@pytest.mark.sampled
@pytest.mark.parametrize(
    ("rule", "types"),
    [
        (
            {"machineType": "g2-standard-8", "gpu": {"type": "nvidia-l4", "count": 1}},
            "g2-standard-8",
        ),
        ({"gpu": {"type": "nvidia-l4", "count": 4}}, "g2-standard-48"),
        ({"machineFamily": "g2", "minCores": 90}, "g2-standard-96"),
        ({"machineType": "n1-highmem-8", "gpu": {"type": "nvidia-tesla-v100"}}, "n1-highmem-8"),
        ({"machineType": "n1-highmem-16", "gpu": {"type": "nvidia-tesla-v100"}}, None),
        (
            {"tpu": {"type": "tpu-v5-lite-podslice", "count": 8, "topology": "2x4"}},
            "ct5lp-hightpu-8t",
        ),
    ],
)
def test_compute_class_rule_selects_machine_types(groups, rule, types):
    assert [group.get("instanceType") for group in groups(compute_class(rule)).values()] == [types]


@pytest.mark.exhaustive
def test_compute_class_serves_only_its_pods_in_the_order_of_its_rules(plan, report):
    rules = {"machineType": "g2-standard-32", "spot": True}, {"machineType": "g2-standard-4"}
    cluster = [GKE_NODE, GKE_CLUSTER, compute_class(*rules)]
    pending = manifests(2, nodeSelector={GKE_COMPUTE_CLASS: "ml"})
    result = report("plan", [*cluster, *pending], "--expander", "priority")
    assert added(result) == {"ml-g2-standard-32-spot": 2}
    assert added(plan([*cluster, *manifests(1)])) == {}


def test_namespace_selects_a_compute_class_for_its_manifests(report):
    labels = {"cloud.google.com/default-compute-class": "ml"}
    namespace = custom("v1", "Namespace", "ml", {}, labels=labels)
    cluster = [GKE_NODE, namespace, compute_class({"machineType": "g2-standard-4"})]
    assert added(report("plan", [*cluster, *manifests(1)])) == {"ml": 1}


def test_stored_pod_without_the_tolerations_that_gke_adds_is_planned_with_a_note(report):
    pending = pods(1, nodeSelector={GKE_COMPUTE_CLASS: "ml"})
    result = report("plan", [compute_class({"machineType": "g2-standard-4"}), *pending])
    assert added(result) == {"ml": 1}
    assert f"toleration of {GKE_COMPUTE_CLASS}" in notes(result)


def test_pool_that_gke_created_for_a_class_stands_for_its_rule(groups):
    labels = {GKE_COMPUTE_CLASS: "ml", INSTANCE_TYPE: "g2-standard-4", GKE_PROVISIONING: "standard"}
    created = node("a", {GKE_POOL: "nap-1", **labels})
    rules = {"machineType": "g2-standard-4"}, {"machineType": "g2-standard-8"}
    result = groups(created, compute_class(*rules))
    assert {name: group.get("instanceType") for name, group in result.items()} == {
        "ml": "g2-standard-8",
        "nap-1": "g2-standard-4",
    }
    assert list(groups(created, compute_class(rules[0]))) == ["nap-1"]


SLICE = gke("ct5lp-hightpu-4t", placementPolicy={"tpuTopology": "2x4"})


@pytest.mark.exhaustive
@pytest.mark.parametrize("flags", [(), ("--optimize", "cost")])
def test_empty_tpu_slice_is_added_whole(report, flags):
    template = {"labels": {GKE_TPU_TOPOLOGY: "4x4"}, "capacity": {"cpu": 8, TPU: 4}}
    group = {"name": "tpu", "template": template, "price": 1}
    for max_size, expected in (4, {"tpu": 4}), (3, {}), (8, {}):
        objects = [node_groups(group | {"maxSize": max_size}), *pods(1, {TPU: "4"})]
        assert added(report("plan", objects, *flags)) == expected


@pytest.mark.exhaustive
def test_tpu_pool_is_one_slice(plan):
    assert added(plan([SLICE, *tolerant(1, {TPU: "4"})])) == {"gpu": 2}
    result = plan([SLICE, tpu_host("a"), tpu_host("b"), *tolerant(3, {TPU: "4"})])
    assert added(result) == {}
    assert "another TPU slice needs a node pool of its own" in result["groups"][0]["why"]


def test_tpu_pool_with_a_minimum_keeps_its_whole_slice(groups):
    pool = SLICE | {"autoscaling": {"enabled": True, "minNodeCount": 1, "maxNodeCount": 2}}
    assert groups(pool)["gpu"]["minSize"] == 2


def test_auto_provisioning_may_add_another_slice(report):
    hosts = [tpu_host(name, "nap-1") for name in "ab"]
    assert "auto-provisioning" in problems(report("plan", [*hosts, *tolerant(4, {TPU: "4"})]))


def test_compute_class_adds_whole_slices(plan):
    tpu = {"type": "tpu-v5-lite-podslice", "count": 4, "topology": "4x4"}
    result = plan([compute_class({"tpu": tpu}), *tolerant(5, {TPU: "4"})])
    assert added(result) == {"ml-slice-1": 4, "ml-slice-2": 4}


@pytest.mark.parametrize(("busy", "removed"), [(0, ["a", "b"]), (1, [])])
def test_hosts_of_a_tpu_pool_are_removed_together(cli, busy, removed):
    objects = [SLICE, GKE_NODE, tpu_host("a"), tpu_host("b")]
    objects += pods(1, {"cpu": "1"}, name="dns", nodeName="system")
    objects += pods(busy, {TPU: "4"}, nodeName="a")
    _, text = cli("consolidate", objects, "-o", "name")
    assert [word[5:] for word in text.split() if word.startswith("node/")] == removed


@pytest.mark.exhaustive
@pytest.mark.parametrize(
    ("machine", "labels"),
    [
        (
            {
                "instanceType": "g4dn.xlarge",
                "placement": {"availabilityZone": "us-east-1b"},
                "spotMarketOptions": {},
            },
            {ZONE: "us-east-1b", OPENSHIFT_SPOT: ""},
        ),
        ({"vmSize": "Standard_NC4as_T4_v3", "location": "eastus", "zone": "1"}, {ZONE: "eastus-1"}),
        ({"machineType": "n1-standard-4", "zone": "b", "gpus": [{"count": 1}]}, {ZONE: "b"}),
    ],
)
def test_empty_machine_set_is_described_by_its_provider_spec(report, machine, labels):
    spec = {"template": {"spec": {"providerSpec": {"value": machine}}}}
    machine_set = custom("machine.openshift.io/v1beta1", "MachineSet", "gpu", spec)
    for cpu, expected in ("3500m", {"gpu": 1}), ("3501m", {}):
        pending = pods(1, {GPU: "1", "cpu": cpu}, nodeSelector=labels)
        assert added(report("plan", [machine_set, *pending])) == expected


def test_machine_set_has_the_os_of_the_cluster_and_reserves_by_size(groups):
    spec = {"template": {"spec": {"providerSpec": {"value": {"instanceType": "g5.48xlarge"}}}}}
    machine_set = custom("machine.openshift.io/v1beta1", "MachineSet", "gpu", spec)
    os_id = {"node.openshift.io/os_id": "rhcos"}
    template = groups(machine_set, node("a", os_id, gpus=0))["gpu"]["template"]
    assert os_id.items() <= template["labels"].items()
    visible_mib = 727449
    assert template["allocatable"] == {
        "cpu": "189648m",
        "memory": f"{visible_mib - 21 * 1024 - 100}Mi",
    }


@pytest.mark.exhaustive
@pytest.mark.parametrize(
    ("name", "expected"), [("gke-gpu", {"l4": 1, "l4x4": 1}), ("aks-gpu", {"a100": 4})]
)
def test_example_is_optimized_without_other_input(report, name, expected):
    result = report("plan", EXAMPLES / name, "--optimize", "cost")
    assert (added(result), problems(result)) == (expected, "")
