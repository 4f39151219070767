"""An instance type of any cloud, and the node that it would register."""

import math
import re
from collections.abc import Mapping, Sequence
from functools import cache
from typing import ClassVar, Final

import msgspec

from springtide.model.accelerators import accelerator_family
from springtide.model.node_labels import ARCH, INSTANCE_TYPE, KARPENTER_POOL, OS

GPU: Final = "nvidia.com/gpu"
AMD_GPU: Final = "amd.com/gpu"
TPU: Final = "google.com/tpu"
NEURON: Final = "aws.amazon.com/neuron"
NEURON_CORE: Final = "aws.amazon.com/neuroncore"
EFA: Final = "vpc.amazonaws.com/efa"
STORAGE: Final = "ephemeral-storage"

Brackets = Sequence[tuple[float, float]]
"""Pairs of a width and a rate, as in a tax table."""

_GPU_RESOURCES: Final = {"nvidia": GPU, "amd": AMD_GPU}
_GPU_LABELS: Final = {
    "nvidia": ("nvidia.com/", "k8s.amazonaws.com/accelerator", "cloud.google.com/gke-gpu-"),
    "amd": ("amd.com/", "beta.amd.com/"),
}
_VM_MEMORY_OVERHEAD: Final = 0.075
_EVICTION_THRESHOLD_MIB: Final = 100
_RESERVED_MILLICORES: Final = ((1, 60), (1, 10), (2, 5), (math.inf, 2.5))


class InstanceType(msgspec.Struct, frozen=True, kw_only=True):
    """One row of the catalog. Each cloud's subclass has its labels and reserved resources.

    `gpus` is the number that a node advertises and `gpu_memory_mib` the memory of each, which is
    less than the model's if the card is partitioned. `neuron_cores` is the total. On an instance
    that has a `gpu_vendor` or `is_neuron`, 0 means unknown. `gke_accelerator` is GKE's name for the
    GPU or TPU model.
    """

    cloud: ClassVar[str]
    default_disk_gib: ClassVar[int]
    label_prefixes: ClassVar[tuple[str, ...]]
    other_labels: ClassVar[str]
    """Matches the keys in the cloud's domains, but for those that a type or a pool always decides."""

    name: str
    arch: str
    cpus: int
    memory_mib: int
    pods: int = 110
    hypervisor: str = ""
    gpus: int = 0
    gpu_name: str = ""
    gpu_memory_mib: int = 0
    neurons: int = 0
    neuron_name: str = ""
    neuron_cores: int = 0
    efas: int = 0
    instance_store_gb: int = 0
    gpu_vendor: str = ""
    tpus: int = 0
    gke_accelerator: str = ""

    @property
    def family(self) -> str:
        """Return the name that the sizes of the same hardware share."""
        raise NotImplementedError

    @property
    def is_neuron(self) -> bool:
        return self.name.startswith(("inf", "trn"))

    @property
    def gpu_resource(self) -> str:
        """Return the resource under which the vendor's device plugin advertises GPUs, or ''."""
        return _GPU_RESOURCES.get(self.gpu_vendor, "")

    def may_have(self, resource: str) -> bool:
        """Return whether a node could advertise an extended resource that `capacity` omits."""
        if resource.startswith(("nvidia.com/", "amd.com/")):
            return resource.startswith(f"{self.gpu_vendor}.com/")
        if resource.startswith(NEURON):
            return self.is_neuron
        return bool(self.efas) if resource == EFA else not accelerator_family(resource)

    def may_have_label(self, key: str) -> bool:
        """Return whether the cloud or an agent on the node could set a label that `labels` omits."""
        for prefix in self.label_prefixes:
            if key.startswith(prefix):
                return key.removeprefix(prefix) not in self.attributes()
        if re.match(self.other_labels, key):
            return True
        tpu_labels = ("cloud.google.com/gke-tpu-",) if self.tpus else ()
        device_labels = _GPU_LABELS.get(self.gpu_vendor, tpu_labels)
        return key.startswith(("feature.node.kubernetes.io/", *device_labels))

    def labels(self, pool_labels: Mapping[str, str]) -> dict[str, str]:
        """Return the labels of a node of this type in a pool that sets `pool_labels`."""
        labels = {INSTANCE_TYPE: self.name, ARCH: self.arch, OS: "linux"}
        labels |= self._cloud_labels(pool_labels)
        if KARPENTER_POOL in pool_labels:
            labels |= _karpenter_labels(self, self._label_prefix(pool_labels))
        labels |= pool_labels
        # The kubelet still sets these deprecated labels, and some add-ons require them.
        return {f"beta.{key}": labels[key] for key in (ARCH, OS)} | labels

    def attributes(self) -> dict[str, str | int]:
        """Return the values of Karpenter's labels for the type, by key without the prefix."""
        raise NotImplementedError

    def capacity(self) -> dict[str, str]:
        """Return the estimated capacity of a node."""
        devices = {
            self.gpu_resource: self.gpus,
            NEURON: self.neurons,
            NEURON_CORE: self.neuron_cores,
            TPU: self.tpus,
        }
        return {
            "cpu": str(self.cpus),
            "memory": f"{self._visible_memory_mib()}Mi",
            "pods": str(self.pods),
            STORAGE: f"{self.default_disk_gib}Gi",
            **{name: str(count) for name, count in devices.items() if count},
        }

    def allocatable(self, pods: int = 0) -> dict[str, str]:
        """Return the estimated amounts that are less than the capacity, given a limit on pods."""
        pods = pods or self.pods
        reserved_mib = self._reserved_mib(pods) + _EVICTION_THRESHOLD_MIB
        return {
            "cpu": f"{1000 * self.cpus - self._reserved_millicores(pods)}m",
            "memory": f"{max(0, self._visible_memory_mib() - reserved_mib)}Mi",
            STORAGE: f"{self.allocatable_disk_gib(self.default_disk_gib)}Gi",
        }

    @staticmethod
    def allocatable_disk_gib(disk_gib: int) -> int:
        """Return the disk size less the eviction threshold and what the system takes."""
        raise NotImplementedError

    def _cloud_labels(self, pool_labels: Mapping[str, str]) -> dict[str, str]:
        raise NotImplementedError

    def _label_prefix(self, _pool_labels: Mapping[str, str], /) -> str:
        return self.label_prefixes[0]

    def _reserved_mib(self, pods: int, /) -> int:
        raise NotImplementedError

    def _reserved_millicores(self, _pods: int, /) -> int:
        return bracketed(self.cpus, _RESERVED_MILLICORES)

    def _visible_memory_mib(self) -> int:
        return less_vm_overhead(self.memory_mib)


@cache
def _karpenter_labels(instance: InstanceType, prefix: str) -> Mapping[str, str]:
    """Cached, as each open NodePool tests its requirements on the whole catalog."""
    return {prefix + key: str(value) for key, value in instance.attributes().items() if value}


def less_vm_overhead(memory_mib: int) -> int:
    """Return the memory that Karpenter expects the kernel to report."""
    return memory_mib - math.ceil(memory_mib * _VM_MEMORY_OVERHEAD)


def ubuntu_file_system_gib(disk_gib: int) -> float:
    """Return the size of the root file system, as Cluster Autoscaler estimates it."""
    return disk_gib * (1 - 0.03083) - 0.271


def bracketed(amount: float, brackets: Brackets) -> int:
    """Return the sum of each bracket's rate times the part of the amount that falls in it."""
    total = 0.0
    for width, rate in brackets:
        part = min(amount, width)
        total, amount = total + part * rate, amount - part
    return int(total)
