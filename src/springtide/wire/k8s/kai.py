"""The objects of KAI Scheduler, and the annotations by which a pod asks it for part of a GPU."""

from collections.abc import Mapping
from typing import Final, NamedTuple

from springtide.model.gang import KAI_SCHEDULER
from springtide.model.pod import Pod
from springtide.wire.k8s.gang_links import parse_size
from springtide.wire.k8s.schema import ApiStruct

GROUP: Final = "scheduling.run.ai"
WHOLE_GPUS_MARK: Final = "springtide.io/decoded-whole-gpus"
"""On the record of a pod that is placed as if it requested the GPUs that it shares."""


class Limits(ApiStruct, frozen=True):
    """In GPUs, millicores or megabytes. -1 is unlimited, and an absent value allows nothing."""

    quota: float = 0
    limit: float = 0


class Topology(ApiStruct, frozen=True):
    required_topology_level: str = ""


class SubGroup(ApiStruct, frozen=True):
    topology_constraint: Topology = Topology()


class Spec(SubGroup, frozen=True):
    """The first two fields are those of a Queue, and the others those of a PodGroup."""

    parent_queue: str = ""
    resources: Mapping[str, Limits] = {}
    queue: str = ""
    min_member: int = 0
    priority_class_name: str = ""
    preemptibility: str = ""
    sub_groups: tuple[SubGroup, ...] = ()


class Share(NamedTuple):
    """A `fraction`, or else `memory_mib`, of each of several `devices`."""

    devices: int
    fraction: float
    memory_mib: int


def share_of(pod: Pod) -> Share | None:
    """Return what a pod of KAI shares, unless its webhook would reject the annotations."""
    try:
        fraction = float(pod.annotations.get("gpu-fraction", 0))
    except ValueError:
        return None
    memory_mib = parse_size(pod.annotations.get("gpu-memory", ""))
    devices = parse_size(pod.annotations.get("gpu-fraction-num-devices", "1"))
    is_valid = devices and 0 <= fraction < 1 and bool(fraction) != bool(memory_mib)
    is_read = is_valid and pod.spec.scheduler_name == KAI_SCHEDULER
    return Share(devices, fraction, memory_mib) if is_read else None
