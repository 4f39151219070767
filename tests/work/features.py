"""Ordinary features. Each changes a plain cluster in place, and keeps its nodes and its demand."""

from bench.dra_forms import Form, in_form
from springtide.model.node_labels import ZONE
from tests.support.builders import kueue
from tests.support.builders.gpu_clusters import GPU, GPU_MEMORY, HAMI, hami_node
from tests.support.builders.manifests import scheduler_config
from tests.support.builders.plain_pods import HOSTNAME, Json
from tests.work.clusters import (
    GPUS_PER_NODE,
    POOL,
    RACK,
    REQUIRED,
    SHAPES,
    ZONES,
    of_kind,
    pending_pods,
    set_job,
)

CARD_MIB = 24576
SHARES_PER_CARD = 4
CSI_DRIVER = "ebs.csi.aws.com"


def claims(objects: list[Json]) -> None:
    """Every pod gets its GPUs from a claim."""
    objects[:] = in_form(objects, Form.CLAIMS)


def backed(objects: list[Json]) -> None:
    """A DeviceClass supplies the extended resource that the pods request."""
    objects[:] = in_form(objects, Form.BACKED)


def hami(objects: list[Json]) -> None:
    """HAMi shares the cards. A node has two, and a pod asks for a quarter in place of each GPU."""
    cards = GPUS_PER_NODE // SHARES_PER_CARD
    for node in of_kind(objects, "Node"):
        registered = hami_node(node["metadata"]["name"], cards)
        node["metadata"]["annotations"] = registered["metadata"]["annotations"]
        node["metadata"]["labels"]["gpu"] = "on"
        for amounts in (node["status"]["capacity"], node["status"]["allocatable"]):
            amounts[GPU] = registered["status"]["capacity"][GPU]

    for pod in of_kind(objects, "Pod"):
        shares = _gpus(pod)
        memory_mib = shares * CARD_MIB // SHARES_PER_CARD
        for amounts in _resources(pod).values():
            amounts.update({GPU: "1", GPU_MEMORY: str(memory_mib)})
        pod["spec"]["schedulerName"] = HAMI
        if node := pod["spec"].get("nodeName"):
            # The largest shape fills the second card, and the others share the first.
            card = f"GPU-{node}-{shares // SHARES_PER_CARD}"
            pod["metadata"]["annotations"] = {
                "hami.io/vgpu-node": node,
                "hami.io/vgpu-devices-allocated": f"{card},NVIDIA,{memory_mib},0:;",
            }


def karpenter(objects: list[Json]) -> None:
    """A NodePool that allows whole instance categories replaces the node groups."""
    (groups,) = of_kind(objects, "NodeGroups")
    objects.remove(groups)
    for node in of_kind(objects, "Node"):
        node["metadata"]["labels"] |= {
            "karpenter.sh/nodepool": "gpu",
            "karpenter.sh/capacity-type": "on-demand",
            "karpenter.sh/initialized": "true",
            "karpenter.sh/registered": "true",
            "karpenter.k8s.aws/instance-category": "g",
        }
    requirements = [
        {"key": "karpenter.k8s.aws/instance-category", "operator": "In", "values": ["g", "p"]},
        {"key": "karpenter.sh/capacity-type", "operator": "In", "values": ["on-demand"]},
        {"key": "kubernetes.io/arch", "operator": "In", "values": ["amd64"]},
    ]
    node_class = {"group": "karpenter.k8s.aws", "kind": "EC2NodeClass", "name": "default"}
    template = {
        "metadata": {"labels": {POOL: "gpu"}},
        "spec": {"nodeClassRef": node_class, "requirements": requirements},
    }
    objects.append(_object("karpenter.sh/v1", "NodePool", "gpu", spec={"template": template}))
    images = {"amiSelectorTerms": [{"alias": "bottlerocket@latest"}]}
    subnets = {"subnets": [{"id": f"subnet-{zone}", "zone": zone} for zone in ZONES]}
    objects.append(
        _object("karpenter.k8s.aws/v1", "EC2NodeClass", "default", spec=images, status=subnets)
    )


def sweep(objects: list[Json]) -> None:
    """Each pending pod has a Job of its own."""
    for pod in pending_pods(objects):
        set_job(pod, pod["metadata"]["name"])


def shapes(objects: list[Json]) -> None:
    """Each pair of pending pods requests another amount of memory."""
    for number, pair in enumerate(_pairs(objects)):
        for pod in pair:
            _resources(pod)["requests"]["memory"] = f"{8192 + number}Mi"


def profile(objects: list[Json]) -> None:
    """One pending pod uses a second profile of kube-scheduler, which packs."""
    pending_pods(objects)[-1]["spec"]["schedulerName"] = "packing"
    packing = {"name": "NodeResourcesFit", "args": {"scoringStrategy": {"type": "MostAllocated"}}}
    profiles = [
        {"schedulerName": "default-scheduler"},
        {"schedulerName": "packing", "pluginConfig": [packing]},
    ]
    objects.append(scheduler_config(profiles=profiles))


def spread(objects: list[Json]) -> None:
    """The pods of each workload spread over the zones."""
    for pod in of_kind(objects, "Pod"):
        rule = {"maxSkew": 1, "topologyKey": ZONE, "whenUnsatisfiable": "DoNotSchedule"}
        selector = {"matchLabels": dict(pod["metadata"]["labels"])}
        pod["spec"]["topologySpreadConstraints"] = [rule | {"labelSelector": selector}]


def affinity(objects: list[Json]) -> None:
    """Pending pods need a zone with a service, and a node without another pod of their Job."""
    for pod in pending_pods(objects):
        near = {"labelSelector": {"matchLabels": {"app": "serve-1"}}, "topologyKey": ZONE}
        own = {"matchLabels": dict(pod["metadata"]["labels"])}
        pod["spec"]["affinity"] = {
            "podAffinity": {REQUIRED: [near]},
            "podAntiAffinity": {REQUIRED: [{"labelSelector": own, "topologyKey": HOSTNAME}]},
        }


def volumes(objects: list[Json]) -> None:
    """Each pending pod has a new claim for a disk."""
    binding = {"provisioner": CSI_DRIVER, "volumeBindingMode": "WaitForFirstConsumer"}
    objects.append(_object("storage.k8s.io/v1", "StorageClass", "disk", **binding))
    for node in of_kind(objects, "Node"):
        name = node["metadata"]["name"]
        driver = {"name": CSI_DRIVER, "nodeID": name, "allocatable": {"count": 25}}
        objects.append(_object("storage.k8s.io/v1", "CSINode", name, spec={"drivers": [driver]}))
    for pod in pending_pods(objects):
        name = pod["metadata"]["name"]
        spec = {
            "accessModes": ["ReadWriteOnce"],
            "storageClassName": "disk",
            "resources": {"requests": {"storage": "10Gi"}},
        }
        objects.append(_object("v1", "PersistentVolumeClaim", name, "default", spec=spec))
        pod["spec"]["volumes"] = [{"name": "data", "persistentVolumeClaim": {"claimName": name}}]


def queues(objects: list[Json]) -> None:
    """Kueue has a queue for every three nodes. Each has admitted work, and more that waits."""
    objects.append(kueue.kueue_object("ResourceFlavor", "gpu", {"nodeLabels": {POOL: "gpu"}}))
    preemption = {"withinClusterQueue": "LowerPriority", "reclaimWithinCohort": "Any"}
    for number in range(len(of_kind(objects, "Node")) // 3):
        name = f"queue-{number}"
        objects += kueue.queue(name, {"gpu": 8}, cohortName="all", preemption=preemption)
        objects.append(kueue.running(f"{name}-admitted", name, "gpu", gpus=4))
        for gpus in SHAPES:
            objects.append(kueue.workload(f"{name}-{gpus}", name, pods=2, gpus=gpus, priority=gpus))


def gangs(objects: list[Json]) -> None:
    """Each pair of pending pods is a gang of kube-scheduler."""
    for number, pair in enumerate(_pairs(objects)):
        name, spec = f"gang-{number}", {"schedulingPolicy": {"gang": {"minCount": len(pair)}}}
        objects.append(_object("scheduling.k8s.io/v1beta1", "PodGroup", name, "default", spec=spec))
        for pod in pair:
            set_job(pod, name)
            pod["spec"]["schedulingGroup"] = {"podGroupName": name}


def volcano_gangs(objects: list[Json]) -> None:
    """Each pair of pending pods is a gang with Volcano's PodGroup."""
    version = "scheduling.volcano.sh/v1beta1"
    for number, pair in enumerate(_pairs(objects)):
        name = f"gang-{number}"
        objects.append(_object(version, "PodGroup", name, "default", spec={"minMember": len(pair)}))
        for pod in pair:
            set_job(pod, name)
            pod["metadata"]["annotations"] = {"scheduling.k8s.io/group-name": name}
            pod["spec"]["schedulerName"] = "volcano"


def topology(objects: list[Json]) -> None:
    """Each gang must stay in one rack. Apply `gangs` or `volcano_gangs` first."""
    for group in of_kind(objects, "PodGroup"):
        if "schedulingPolicy" in group["spec"]:
            group["spec"]["schedulingConstraints"] = {"topology": [{"key": RACK}]}
    for pod in pending_pods(objects):
        if "schedulingGroup" not in pod["spec"]:
            pod["metadata"]["annotations"][f"{kueue.GROUP}/podset-required-topology"] = RACK


def _pairs(objects: list[Json]) -> list[list[Json]]:
    pods = pending_pods(objects)
    return [pods[start : start + 2] for start in range(0, len(pods), 2)]


def _resources(pod: Json) -> Json:
    return pod["spec"]["containers"][0]["resources"]


def _gpus(pod: Json) -> int:
    return int(_resources(pod)["limits"][GPU])


def _object(version: str, kind: str, name: str, namespace: str = "", **fields: object) -> Json:
    metadata = {"name": name, "uid": f"{kind}-{name}"}
    if namespace:
        metadata["namespace"] = namespace
    return {"apiVersion": version, "kind": kind, "metadata": metadata, **fields}
