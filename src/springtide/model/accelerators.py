"""Accelerators that a stock device plugin advertises as extended resources, and their DRA drivers.

Product, memory and sharing come from the labels of NVIDIA's GPU Feature Discovery or of the cloud.
"""

import re
from collections.abc import Container, Iterator, Mapping
from functools import lru_cache
from operator import itemgetter
from typing import Final

import msgspec

from springtide.model.mig_config import MIG_CONFIG, NO_MIG
from springtide.model.node import Node
from springtide.model.node_labels import AKS_POOL, GKE_POOL, INSTANCE_TYPE
from springtide.model.pod import Pod
from springtide.model.resources import Resources, lookup

_RESOURCE_PATTERNS: Final = {
    # Some clusters name the resource after the model. Network devices share the domain.
    "NVIDIA": r"nvidia\.com/(gpu(\.shared)?|mig-.+|([abhlptv]|g[bh]|[gr]tx-?a?)\d+[-a-z0-9]*)",
    "Ascend": r"huawei\.com/Ascend.+(?<!-memory)(?<!-core)",
    "AMD": r"amd\.com/gpu",
    "Intel": r"gpu\.intel\.com/(i915|xe)|habana\.ai/gaudi",
    "Neuron": r"aws\.amazon\.com/neuron(device|core)?",
    "TPU": r"google\.com/tpu",
}
WHOLE_DEVICE_RESOURCES: Final = (
    "nvidia.com/gpu",
    "huawei.com/Ascend910",
    "amd.com/gpu",
    "aws.amazon.com/neuron",
    "google.com/tpu",
)
"""One resource of each family, by which to look for nodes that advertise none of its devices."""
VOLCANO: Final = "Volcano"
"""Takes the place of a family in the search for Volcano's plugin, whose cards are not modelled."""
VOLCANO_PREFIXES: Final = ("volcano.sh/vgpu-", "volcano.sh/gpu-")
VOLCANO_COUNTS: Final = {"volcano.sh/vgpu-number": "vGPU", "volcano.sh/gpu-number": "GPU"}
"""The resources by which that plugin counts devices, and what these are called."""
NVIDIA_DRIVER: Final = "gpu.nvidia.com"
HAMI_DRIVER: Final = "hami-core-gpu.project-hami.io"
DRIVER_RESOURCES: Final = {
    NVIDIA_DRIVER: "nvidia.com/gpu",
    HAMI_DRIVER: "nvidia.com/gpu",
    "gpu.amd.com": "amd.com/gpu",
    "gpu.intel.com": "gpu.intel.com/i915",
    "gaudi.intel.com": "habana.ai/gaudi",
    "neuron.aws.com": "aws.amazon.com/neuron",
    "tpu.google.com": "google.com/tpu",
}
"""For each DRA driver, the resource under which a device plugin advertises the same cards."""
NEURON_CORES: Final = "aws.amazon.com/neuroncore"
_NEURON_NAMES: Final = ("aws.amazon.com/neuron", "aws.amazon.com/neurondevice", NEURON_CORES)
"""A node advertises the same chips under each of these names."""
_EVIDENCE_PATTERNS: Final = {
    "NVIDIA": (
        r"nvidia\.com/gpu\.(present=true|product=.+)",
        r"feature\.node\.kubernetes\.io/pci-(030[02]_)?10de\.present=true",
        r"(cloud\.google\.com/gke-|k8s\.amazonaws\.com/|kubernetes\.azure\.com/)?accelerator=nvidia.*",
        r"(karpenter\.k8s\.aws|eks\.amazonaws\.com)/instance-gpu-manufacturer=nvidia",
        r"node\.kubernetes\.io/instance-type=(?!g4ad)(p|gr?)[2-9][a-z]*(-[a-z0-9]+)?\.\d*xlarge",
        r"gpu=on",
    ),
    "Ascend": (r"accelerator=huawei-Ascend.+", r"ascend=on"),
    "AMD": (
        r"feature\.node\.kubernetes\.io/amd-v?gpu=true",
        r"(beta\.)?amd\.com/gpu\.(device-id|family|product-name)=.+",
        r"karpenter\.k8s\.aws/instance-gpu-manufacturer=amd",
        r"node\.kubernetes\.io/instance-type=g4ad\..+",
    ),
    "Intel": (r"intel\.feature\.node\.kubernetes\.io/gpu=true",),
    "Neuron": (r"node\.kubernetes\.io/instance-type=(inf|trn)\d[a-z]*\..+",),
    "TPU": (r"cloud\.google\.com/gke-tpu-accelerator=.+",),
}
"""Labels, as `key=value`, that a node with such devices has even if its plugin is down."""
_VENDOR_PATTERNS: Final = {
    "NVIDIA": r"nvidia|nvdp|hami-device-plugin",
    "Ascend": r"ascend|\bnpu\b",
    "AMD": r"amd-?gpu|\bamd\b|rocm",
    "Intel": r"intel-gpu|habana",
    "Neuron": r"neuron",
    "TPU": r"\btpu\b",
    VOLCANO: r"volcano",
}
_PLUGIN_PATTERN: Final = (
    r"(?!.*(rdma|sriov|mofed|mps-control|validator|sandbox|dra-driver))"
    r".*(device-?plugin|gpu-plugin|driver|container-toolkit)"
)
# Network devices are often named after the GPUs that they connect. Cards that are passed to
# virtual machines have NVIDIA's name of the chip, in capitals.
_DEVICE_RESOURCE: Final = re.compile(
    r"(?!.*(rdma|network)).+/(.*(gpu|cuda)|v?(npu|mlu|[dh]cu|xpu|gcu)|[a-z]px_nps\d)|nvidia\.com/[A-Z]"
)
_AWS_CPU_TYPE: Final = r"(?:[acdhimrtxz]|hpc|i[ms])\d[-a-z]*\.[-a-z0-9]+"
_NUMBER: Final = re.compile(r"[0-9]{1,9}")
_NVIDIA_GPU: Final = "nvidia.com/gpu"
_PLUGIN_CONFIG: Final = "nvidia.com/device-plugin.config"
_COUNT_LABELS: Final = ("nvidia.com/gpu.count", "karpenter.k8s.aws/instance-gpu-count")
_HAMI_NAMES: Final = {"Neuron": "AWSNeuron"}
_CLOUD_PRODUCT_LABELS: Final = (
    "cloud.google.com/gke-accelerator",
    "cloud.google.com/gke-tpu-accelerator",
    "k8s.amazonaws.com/accelerator",
    "karpenter.k8s.aws/instance-gpu-name",
)
_GKE_PARTITION_LABEL: Final = "cloud.google.com/gke-gpu-partition-size"
_GKE_REPLICAS_LABEL: Final = "cloud.google.com/gke-max-shared-clients-per-gpu"


class PlainAccelerator(msgspec.Struct, frozen=True, kw_only=True):
    """One type of device or MIG instance.

    Each is advertised as `replicas` units of the resource: more than one with time-slicing or MPS.
    `memory_mib` is 0 if unknown.
    """

    family: str
    type: str
    resource: str
    replicas: int
    memory_mib: int

    def devices(self, units: int) -> int:
        """Return how many devices provide this many units of the resource."""
        return -(-units // self.replicas)


@lru_cache(maxsize=1024)
def accelerator_family(resource: str) -> str:
    """Return the family of the devices that a resource counts, or '' if it is no accelerator."""
    patterns = _RESOURCE_PATTERNS.items()
    return next((family for family, pattern in patterns if re.fullmatch(pattern, resource)), "")


def is_device_count(resource: str) -> bool:
    """Return whether a report may call the units of a resource devices."""
    return bool(accelerator_family(resource)) or resource in VOLCANO_COUNTS


@lru_cache(maxsize=1024)
def is_unknown_device(resource: str) -> bool:
    """Return whether a resource is named like an accelerator, but is of no known family."""
    return bool(_DEVICE_RESOURCE.match(resource)) and not accelerator_family(resource)


def plain_accelerators(
    resources: Resources, labels: Mapping[str, str], *, hami_families: Container[str] = ()
) -> Iterator[tuple[PlainAccelerator, int]]:
    """Yield the accelerators in a node's capacity or allocatable, each with its number of units."""
    for resource, quantity in resources:
        family = accelerator_family(resource)
        if family == "Neuron" and resource != _neuron_name(resources):
            continue
        if family and _HAMI_NAMES.get(family, family) not in hami_families and quantity.nano > 0:
            yield _describe(family, resource, labels), quantity.value()


def device_capacity(node: Node) -> Resources:
    """Return a node's resources with the unhealthy devices, which `allocatable` lacks.

    Once all cards are offered as MIG instances or under a shared name, the kubelet may still list
    the whole cards as capacity. They are left out.
    """
    pairs = sorted((*node.allocatable, *node.capacity), key=lambda pair: pair[1].nano)
    capacity, offered = dict(pairs), lookup(node.allocatable, _NVIDIA_GPU)
    if (
        offered is not None
        and not offered.nano
        and 0 < _number(node.labels, f"{_NVIDIA_GPU}.count") <= capacity[_NVIDIA_GPU].value()
        and any(units.nano and is_substitute(name, _NVIDIA_GPU) for name, units in node.allocatable)
    ):
        del capacity[_NVIDIA_GPU]
    return tuple(sorted(capacity.items(), key=itemgetter(0)))


def has_accelerators(node: Node) -> bool:
    """Return whether a device plugin or a DRA driver provides accelerators on a template node."""
    return any(plain_accelerators(node.capacity, node.labels)) or any(
        is_accelerator_driver(device_slice.driver) for device_slice in node.device_slices
    )


def is_accelerator_driver(driver: str) -> bool:
    """Return whether a DRA driver is named for an accelerator, as `gpu.nvidia.com` is."""
    return driver in DRIVER_RESOURCES or driver.startswith(("gpu.", "npu.", "tpu.", "neuron."))


def driver_family(driver: str) -> str:
    """Return the family of a DRA driver's devices, or '' if it is unknown."""
    return accelerator_family(DRIVER_RESOURCES.get(driver, ""))


def plain_accelerator(resource: str, labels: Mapping[str, str]) -> PlainAccelerator:
    """Return what a node's labels say about the devices behind a resource."""
    return _describe(accelerator_family(resource), resource, labels)


def labelled_product(labels: Mapping[str, str], resource: str) -> str:
    """Return the product that a node's labels name for a resource, or else the resource."""
    return _describe("", resource, labels).type


def is_substitute(resource: str, requested: str) -> bool:
    """Return whether a resource is another kind or slice of the requested family's devices."""
    family = accelerator_family(requested)
    return resource != requested and family != "Neuron" and accelerator_family(resource) == family


def accelerator_evidence(node: Node, family: str) -> str:
    """Return what shows that a node has devices of a family, advertised or not; or ''."""
    for resource, quantity in node.capacity:
        if quantity.nano > 0 and accelerator_family(resource) == family:
            return f"capacity {resource}: {quantity.value()}"
    for key, value in node.labels.items():
        if family and _labelled_family(key, value) == family:
            return f"label {key}={value}"
    return ""


def evident_resource(node: Node) -> str:
    """Return the entry of `WHOLE_DEVICE_RESOURCES` of which a node shows evidence, or ''."""
    families = {accelerator_family(name) for name, quantity in node.capacity if quantity.nano > 0}
    families.update(map(_labelled_family, node.labels, node.labels.values(), strict=False))
    return next((r for r in WHOLE_DEVICE_RESOURCES if accelerator_family(r) in families), "")


def is_cpu_node(node: Node) -> bool:
    """Return whether a node is known to have no accelerator. Only the large clouds' labels tell."""
    labels = node.labels
    is_labelled = GKE_POOL in labels or AKS_POOL in labels
    is_described = is_labelled or re.fullmatch(_AWS_CPU_TYPE, labels.get(INSTANCE_TYPE, ""))
    # Azure's N series have GPUs, but AKS labels only those of NVIDIA.
    is_gpu_size = labels.get(INSTANCE_TYPE, "").lower().startswith("standard_n")
    return bool(is_described) and not (is_gpu_size or evident_resource(node))


def labelled_count(node: Node, resource: str) -> int:
    """Return how many units of a whole-GPU resource a node's labels promise, or 0 if unknown."""
    if not resource.endswith("/gpu"):
        return 0
    return _replicas(node.labels, resource) * labelled_cards(node)


def labelled_cards(node: Node) -> int:
    """Return how many GPUs a node's labels count, or 0 if unknown."""
    return max(_number(node.labels, key) for key in _COUNT_LABELS)


def has_mig(node: Node) -> bool:
    """Return whether a node shows that its NVIDIA cards are divided, under either MIG strategy."""
    labels = node.labels
    return (
        "MIG" in labels.get(f"{_NVIDIA_GPU}.product", "")
        or labels.get(MIG_CONFIG, NO_MIG) != NO_MIG
        or bool(labels.get(_GKE_PARTITION_LABEL))
        or any("/mig-" in name and units.nano for name, units in node.allocatable)
    )


def is_partition(accelerator: PlainAccelerator, labels: Mapping[str, str]) -> bool:
    """Return whether a device is a MIG instance or a static vNPU."""
    is_named = re.search(
        r"(?i)\bmig-|/Ascend\w+-\d+c", f"{accelerator.resource} {accelerator.type}"
    )
    return bool(is_named or labels.get(_GKE_PARTITION_LABEL))


def dividing_label(labels: Mapping[str, str]) -> str:
    """Return the label that tells NVIDIA's agents to partition or time-slice a node's GPUs, or ''.

    Its value only names a configuration. Once they have applied it, they add a count.
    """
    if f"{_NVIDIA_GPU}.count" in labels:
        return ""
    if labels.get(MIG_CONFIG, NO_MIG) != NO_MIG:
        return f"{MIG_CONFIG}={labels[MIG_CONFIG]}"
    return f"{_PLUGIN_CONFIG}={labels[_PLUGIN_CONFIG]}" if _PLUGIN_CONFIG in labels else ""


def is_device_plugin(pod: Pod, family: str) -> bool:
    """Return whether a pod is named like a family's device plugin, or the driver that it needs."""
    is_agent = pod.owner is None or pod.is_daemon or pod.is_mirror
    return is_agent and is_plugin_name(pod.key, family)


def is_dra_plugin(pod: Pod) -> bool:
    """Return whether a pod is named like the part of an accelerator's DRA driver on each node."""
    if not (pod.is_daemon and re.search("dra-driver|kubelet-?plugin", pod.name)):
        return False
    return any(re.search(vendor, pod.key) for vendor in _VENDOR_PATTERNS.values())


def is_plugin_name(key: str, family: str) -> bool:
    """Return whether the `namespace/name` of a pod or DaemonSet is that of such a plugin or driver."""
    vendor, name = _VENDOR_PATTERNS.get(family), key.partition("/")[2]
    return bool(vendor and re.match(_PLUGIN_PATTERN, name) and re.search(vendor, key))


@lru_cache(maxsize=16_384)
def _labelled_family(key: str, value: str) -> str:
    for family, patterns in _EVIDENCE_PATTERNS.items():
        if re.fullmatch("|".join(patterns), f"{key}={value}"):
            return family
    return ""


def _neuron_name(resources: Resources) -> str:
    quantities = ((name, lookup(resources, name)) for name in _NEURON_NAMES)
    return next((name for name, quantity in quantities if quantity and quantity.nano > 0), "")


def _describe(family: str, resource: str, labels: Mapping[str, str]) -> PlainAccelerator:
    prefix = resource.removesuffix(".shared")
    # The cloud's labels name the whole GPU, not its MIG instances.
    keys = (f"{prefix}.product", *(() if "/mig-" in resource else _CLOUD_PRODUCT_LABELS))
    product = next((labels[key] for key in keys if labels.get(key)), prefix)
    return PlainAccelerator(
        family=family,
        type=product.removesuffix("-SHARED"),
        resource=resource,
        replicas=_replicas(labels, prefix),
        memory_mib=_number(labels, f"{prefix}.memory"),
    )


def _replicas(labels: Mapping[str, str], prefix: str) -> int:
    return max(1, _number(labels, f"{prefix}.replicas"), _number(labels, _GKE_REPLICAS_LABEL))


def _number(labels: Mapping[str, str], key: str) -> int:
    value = labels.get(key, "")
    return int(value) if value and _NUMBER.fullmatch(value) else 0
