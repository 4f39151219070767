"""Compute Engine machine types. Reserved resources follow GKE."""

import math
import re
from collections.abc import Mapping
from typing import ClassVar, Final

from springtide.model.node_labels import ZONE
from springtide.wire.catalog.data import GCP
from springtide.wire.catalog.instance import InstanceType, bracketed, ubuntu_file_system_gib

SHARED_CORE_TYPES: Final = ("e2-micro", "e2-small", "e2-medium")

_GPUS: Final = {
    "nvidia-tesla-p4": ("P4", 8192),
    "nvidia-tesla-p100": ("P100", 16384),
    "nvidia-tesla-t4": ("T4", 16384),
    "nvidia-tesla-v100": ("V100", 16384),
    "nvidia-tesla-a100": ("A100", 40960),
    "nvidia-a100-80gb": ("A100", 81920),
    "nvidia-l4": ("L4", 22888),
    "nvidia-h100-80gb": ("H100", 81920),
    "nvidia-h100-mega-80gb": ("H100", 81920),
    "nvidia-h200-141gb": ("H200", 144384),
    "nvidia-b200": ("B200", 183359),
    "nvidia-rtx-pro-6000": ("RTX PRO Server 6000", 98304),
}
"""Names and sizes are those that EC2 reports for the same card, so that the clouds compare."""
_RESERVED_MIB: Final = ((4096, 0.25), (4096, 0.2), (8192, 0.1), (114688, 0.06), (math.inf, 0.02))
_SHARED_CORE_RESERVED_MILLICORES: Final = 1060
_SMALL_NODE_MIB: Final = 1024
_MANY_PODS: Final = 110
_MANY_PODS_RESERVED_MILLICORES: Final = 400
_CUSTOM: Final = r"(?:(?:e2|n1|n2d?|n4d?)-)?custom-([1-9][0-9]{0,2})-([1-9][0-9]{2,6})(?:-ext)?"


class GcpInstance(InstanceType, frozen=True, kw_only=True):
    """A machine type, such as `g2-standard-8`."""

    cloud = GCP
    default_disk_gib = 100
    label_prefixes: ClassVar[tuple[str, ...]] = ("karpenter.k8s.gcp/instance-",)
    other_labels = (
        r"cloud\.google\.com/(?!compute-class|gke-(nodepool|accelerator$|gpu|tpu|max-shared"
        r"|spot|preemptible|provisioning|flex-start|queued))|disk-type\.gke\.io/"
    )

    @property
    def family(self) -> str:
        return "n1" if self.name.startswith("custom-") else self.name.partition("-")[0]

    def attributes(self) -> dict[str, str | int]:
        _, shape, *rest = self.name.split("-")
        category, generation = re.findall(r"([a-z]*)(\d*)", self.family)[0]
        return {
            "category": category,
            "generation": generation,
            "family": self.family,
            "shape": shape,
            "size": rest[0] if rest else shape,
            "cpu": self.cpus,
            "memory": self.memory_mib,
            "gpu-count": self.gpus,
            "gpu-name": self.gke_accelerator if self.gpus else "",
        }

    @staticmethod
    def allocatable_disk_gib(disk_gib: int) -> int:
        reserved_gib = min(disk_gib // 2, disk_gib * 35 // 100 + 6, 100)
        # Cluster Autoscaler's estimate. Container-Optimized OS leaves less of a small disk.
        cos_gib = disk_gib * (1 - 0.015635) - 4.248
        return int(min(cos_gib, ubuntu_file_system_gib(disk_gib)) * 0.9) - reserved_gib

    def _cloud_labels(self, pool_labels: Mapping[str, str]) -> dict[str, str]:
        labels = {"cloud.google.com/machine-family": self.family}
        if ZONE in pool_labels:
            labels["topology.gke.io/zone"] = pool_labels[ZONE]
        if self.gpus:
            labels["cloud.google.com/gke-accelerator"] = self.gke_accelerator
        if self.tpus:
            labels["cloud.google.com/gke-tpu-accelerator"] = self.gke_accelerator
        return labels

    def _reserved_mib(self, _pods: int, /) -> int:
        is_small = self.memory_mib <= _SMALL_NODE_MIB
        return 255 if is_small else bracketed(self.memory_mib, _RESERVED_MIB)

    def _reserved_millicores(self, pods: int, /) -> int:
        extra = _MANY_PODS_RESERVED_MILLICORES if pods > _MANY_PODS else 0
        if self.name in SHARED_CORE_TYPES:
            return _SHARED_CORE_RESERVED_MILLICORES + extra
        return super()._reserved_millicores(pods) + extra

    def _visible_memory_mib(self) -> int:
        # Cluster Autoscaler's estimate of what the kernel of Container-Optimized OS keeps.
        kernel_mib = self.memory_mib / 64 + 80 + min(0.00175 * self.memory_mib, 248)
        return self.memory_mib - math.ceil(kernel_mib)


def gke_gpu(accelerator: str) -> tuple[str, int] | None:
    """Return the model and the MiB of a GPU by GKE's name for it, or None if it is unknown."""
    return _GPUS.get(accelerator)


def gke_gpu_names() -> list[str]:
    """Return GKE's names for all known GPUs."""
    return list(_GPUS)


def custom_type(name: str) -> GcpInstance | None:
    """Return a custom machine type, whose name has its size, or None for any other name."""
    if match := re.fullmatch(_CUSTOM, name):
        return GcpInstance(name=name, arch="amd64", cpus=int(match[1]), memory_mib=int(match[2]))
    return None
