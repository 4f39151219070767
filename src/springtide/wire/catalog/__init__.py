"""The bundled catalog of AWS, Azure and GCP instance types, and their list prices.

`tools/instance_catalog.py` generates the data files, and `NOTICE` credits their sources. A file is
read when it is first needed, and only the rows that are asked for are decoded.
"""

from collections.abc import Mapping
from functools import cache, lru_cache
from typing import Final

import msgspec

from springtide.wire.catalog.aws import AwsInstance
from springtide.wire.catalog.azure import AzureInstance
from springtide.wire.catalog.data import AWS, AZURE, GCP, cloud_of, read_text
from springtide.wire.catalog.gcp import GcpInstance, custom_type, gke_gpu, gke_gpu_names
from springtide.wire.catalog.instance import AMD_GPU, EFA, GPU, NEURON, STORAGE, TPU, InstanceType

__all__ = [
    "AMD_GPU",
    "AWS",
    "AZURE",
    "CLOUDS",
    "DEFAULT_DISK_GIB",
    "EFA",
    "GCP",
    "GPU",
    "NEURON",
    "STORAGE",
    "TPU",
    "InstanceType",
    "allocatable_storage",
    "cloud_of",
    "gke_gpu",
    "gke_gpu_names",
    "instance_type",
    "instance_types",
    "type_attribute",
]

_CLASSES: Final[Mapping[str, type[InstanceType]]] = {
    AWS: AwsInstance,
    AZURE: AzureInstance,
    GCP: GcpInstance,
}
CLOUDS: Final = tuple(_CLASSES)
DEFAULT_DISK_GIB: Final = AwsInstance.default_disk_gib
TYPE_PREFIXES: Final = tuple(prefix for kind in _CLASSES.values() for prefix in kind.label_prefixes)
"""The prefixes of the labels with which Karpenter describes an instance type."""


def type_attribute(key: str) -> str:
    """Return the key of `InstanceType.attributes` that a label stands for, or ''."""
    return next((key[len(prefix) :] for prefix in TYPE_PREFIXES if key.startswith(prefix)), "")


def allocatable_storage(disk_gib: int, cloud: str = AWS) -> str:
    """Return the ephemeral storage that a disk of this size leaves for pods."""
    return f"{max(0, _CLASSES[cloud].allocatable_disk_gib(disk_gib))}Gi"


@lru_cache(maxsize=4096)
def instance_type(name: str) -> InstanceType | None:
    """Return an instance type of any cloud, or None if it is unknown. Azure ignores case."""
    cloud = cloud_of(name)
    columns, lines = _table(cloud)
    if line := lines.get(name.lower() if cloud == AZURE else name):
        row = {key: value for key, value in zip(columns, line.split(","), strict=True) if value}
        return msgspec.convert(row, _CLASSES[cloud], strict=False)
    return custom_type(name)


@cache
def instance_types(cloud: str = AWS) -> Mapping[str, InstanceType]:
    """Return the instance types of one cloud by name."""
    return {found.name: found for found in map(instance_type, _table(cloud)[1]) if found}


@cache
def _table(cloud: str) -> tuple[list[str], dict[str, str]]:
    header, *lines = read_text(f"{cloud}.csv").splitlines()
    return header.split(","), {line.partition(",")[0].lower(): line for line in lines}
