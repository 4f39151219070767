"""Accelerators that a stock device plugin advertises as extended resources.

Product, memory and sharing come from the labels of NVIDIA's GPU Feature Discovery or of the cloud.
"""

import re
from collections.abc import Container, Iterator, Mapping
from functools import lru_cache
from typing import Final

import msgspec

from springtide.model.node import Node
from springtide.model.resources import Resources

_RESOURCE_PATTERNS: Final = {
    "NVIDIA": r"nvidia\.com/(gpu(\.shared)?|mig-.+)",
    "Ascend": r"huawei\.com/Ascend.+(?<!-memory)(?<!-core)",
    "AMD": r"amd\.com/gpu",
    "Intel": r"gpu\.intel\.com/(i915|xe)|habana\.ai/gaudi",
    "Neuron": r"aws\.amazon\.com/neuron",
    "TPU": r"google\.com/tpu",
}
_HAMI_NAMES: Final = {"Neuron": "AWSNeuron"}
_CLOUD_PRODUCT_LABELS: Final = (
    "cloud.google.com/gke-accelerator",
    "k8s.amazonaws.com/accelerator",
    "karpenter.k8s.aws/instance-gpu-name",
)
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


def plain_accelerators(
    resources: Resources, labels: Mapping[str, str], *, hami_families: Container[str] = ()
) -> Iterator[tuple[PlainAccelerator, int]]:
    """Yield the accelerators in a node's capacity or allocatable, each with its number of units."""
    for resource, quantity in resources:
        family = accelerator_family(resource)
        if family and _HAMI_NAMES.get(family, family) not in hami_families and quantity.nano > 0:
            yield _describe(family, resource, labels), quantity.value()


def has_accelerators(node: Node) -> bool:
    """Return whether a device plugin or a DRA driver provides accelerators on a template node."""
    return any(plain_accelerators(node.capacity, node.labels)) or any(
        is_accelerator_driver(each.driver) for each in node.device_slices
    )


def is_accelerator_driver(driver: str) -> bool:
    """Return whether a DRA driver is named for an accelerator, as `gpu.nvidia.com` is."""
    return driver.startswith(("gpu.", "npu.", "tpu."))


def _describe(family: str, resource: str, labels: Mapping[str, str]) -> PlainAccelerator:
    prefix = resource.removesuffix(".shared")
    # The cloud's labels name the whole GPU, not its MIG instances.
    keys = (f"{prefix}.product", *(() if "/mig-" in resource else _CLOUD_PRODUCT_LABELS))
    product = next((labels[key] for key in keys if labels.get(key)), prefix)
    return PlainAccelerator(
        family=family,
        type=product.removesuffix("-SHARED"),
        resource=resource,
        replicas=max(
            1, _number(labels, f"{prefix}.replicas"), _number(labels, _GKE_REPLICAS_LABEL)
        ),
        memory_mib=_number(labels, f"{prefix}.memory"),
    )


def _number(labels: Mapping[str, str], key: str) -> int:
    value = labels.get(key, "")
    return int(value) if re.fullmatch(r"[0-9]{1,9}", value) else 0
