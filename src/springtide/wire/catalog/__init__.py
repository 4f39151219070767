"""The bundled catalog of AWS instance types, and the node that each type would register.

`tools/instance_catalog.py` generates `aws.csv`. The data is Amazon EC2's DescribeInstanceTypes
response as collected by the moto project (https://github.com/getmoto/moto, 5.2.7, Apache-2.0).
Reserved resources follow the defaults of Karpenter's AWS provider.
"""

import csv
import math
import re
from collections.abc import Mapping
from functools import cache
from importlib.resources import files
from typing import Final

import msgspec

from springtide.model.accelerators import accelerator_family
from springtide.model.node_labels import (
    ARCH,
    EBS_ZONE,
    EKS_COMPUTE_TYPE,
    INSTANCE_TYPE,
    KARPENTER_POOL,
    OS,
    ZONE,
)

GPU: Final = "nvidia.com/gpu"
NEURON: Final = "aws.amazon.com/neuron"
NEURON_CORE: Final = "aws.amazon.com/neuroncore"
EFA: Final = "vpc.amazonaws.com/efa"
STORAGE: Final = "ephemeral-storage"
KARPENTER_PREFIX: Final = "karpenter.k8s.aws/instance-"
AUTO_MODE_PREFIX: Final = "eks.amazonaws.com/instance-"
DEFAULT_DISK_GIB: Final = 20

_VM_MEMORY_OVERHEAD: Final = 0.075
_GRAVITON_RESERVED_MIB: Final = 64
_EVICTION_THRESHOLD_MIB: Final = 100
_RESERVED_MILLICORES: Final = (60, 10, 5, 5)
"""Reserved of each of the first cores; every further core gives 2.5."""
_FAMILY: Final = re.compile(r"([a-z]*)(?:-\d+tb)?(\d*)")


class InstanceType(msgspec.Struct, frozen=True, kw_only=True):
    """One row of the catalog; `gpu_memory_mib` is per GPU.

    `neuron_cores` is the total. On a Neuron instance, a count of 0 means that it is unknown.
    """

    name: str
    arch: str
    cpus: int
    memory_mib: int
    pods: int
    hypervisor: str
    gpus: int
    gpu_name: str
    gpu_memory_mib: int
    neurons: int = 0
    neuron_name: str = ""
    neuron_cores: int = 0
    efas: int = 0
    instance_store_gb: int = 0

    @property
    def is_neuron(self) -> bool:
        return self.name.startswith(("inf", "trn"))

    def may_have(self, resource: str) -> bool:
        """Return whether a node could advertise an extended resource that `capacity` omits."""
        if resource.startswith("nvidia.com/"):
            return bool(self.gpus)
        if resource.startswith(NEURON):
            return self.is_neuron
        return bool(self.efas) if resource == EFA else not accelerator_family(resource)

    def may_have_label(self, key: str) -> bool:
        """Return whether Karpenter or an agent on the node could set a label that `labels` omits."""
        if key.startswith((KARPENTER_PREFIX, AUTO_MODE_PREFIX)):
            return key.partition("/instance-")[2] not in self.attributes()
        if key.startswith(("nvidia.com/", "k8s.amazonaws.com/accelerator")):
            return bool(self.gpus)
        return key.startswith("feature.node.kubernetes.io/")

    def labels(self, pool_labels: Mapping[str, str]) -> dict[str, str]:
        """Return the labels of a node of this type in a pool that sets `pool_labels`."""
        labels = {INSTANCE_TYPE: self.name, ARCH: self.arch, OS: "linux"}
        if ZONE in pool_labels:
            labels[EBS_ZONE] = pool_labels[ZONE]
        if KARPENTER_POOL in pool_labels:
            is_auto_mode = pool_labels.get(EKS_COMPUTE_TYPE) == "auto"
            prefix = AUTO_MODE_PREFIX if is_auto_mode else KARPENTER_PREFIX
            labels |= {
                prefix + key: str(value) for key, value in self.attributes().items() if value
            }
        return {**labels, **pool_labels}

    def attributes(self) -> dict[str, str | int]:
        """Return the values of Karpenter's `instance-*` labels."""
        family, _, size = self.name.partition(".")
        category, generation = _FAMILY.findall(family)[0]
        return {
            "category": category,
            "generation": generation,
            "family": family,
            "size": size,
            "cpu": self.cpus,
            "memory": self.memory_mib,
            "hypervisor": self.hypervisor,
            "gpu-count": self.gpus,
            "gpu-manufacturer": "nvidia" if self.gpus else "",
            "gpu-name": self.gpu_name.lower().replace(" ", "-"),
            "gpu-memory": self.gpu_memory_mib,
            "accelerator-count": self.neurons,
            "accelerator-manufacturer": "aws" if self.is_neuron else "",
            "accelerator-name": self.neuron_name.lower(),
        }

    def capacity(self) -> dict[str, str]:
        """Return the estimated capacity of a node."""
        devices = {GPU: self.gpus, NEURON: self.neurons, NEURON_CORE: self.neuron_cores}
        return {
            "cpu": str(self.cpus),
            "memory": f"{self._visible_memory_mib()}Mi",
            "pods": str(self.pods),
            STORAGE: f"{DEFAULT_DISK_GIB}Gi",
            **{name: str(count) for name, count in devices.items() if count},
        }

    def allocatable(self) -> dict[str, str]:
        """Return the estimated allocatable amounts that are less than the capacity."""
        first = _RESERVED_MILLICORES[: self.cpus]
        millicores = sum(first) + int(2.5 * (self.cpus - len(first)))
        reserved_mib = 255 + 11 * self.pods + _EVICTION_THRESHOLD_MIB
        return {
            "cpu": f"{1000 * self.cpus - millicores}m",
            "memory": f"{max(0, self._visible_memory_mib() - reserved_mib)}Mi",
            STORAGE: allocatable_storage(DEFAULT_DISK_GIB),
        }

    def _visible_memory_mib(self) -> int:
        total = self.memory_mib - (_GRAVITON_RESERVED_MIB if self.arch == "arm64" else 0)
        return total - math.ceil(total * _VM_MEMORY_OVERHEAD)


def allocatable_storage(disk_gib: int) -> str:
    """Return the disk size less the 10% eviction threshold and 1 GiB for the kubelet."""
    return f"{max(0, disk_gib * 9 // 10 - 1)}Gi"


@cache
def instance_types() -> Mapping[str, InstanceType]:
    """Return the catalog by instance type name."""
    lines = files(__name__).joinpath("aws.csv").read_text(encoding="utf-8").splitlines()
    rows = msgspec.convert(list(csv.DictReader(lines)), list[InstanceType], strict=False)
    return {row.name: row for row in rows}
