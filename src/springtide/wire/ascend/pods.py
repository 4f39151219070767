"""The pod annotations through which the scheduler and the Ascend device plugin exchange chips."""

from collections.abc import Mapping
from typing import Final

import msgspec

from springtide.model.gang_job import NO_RANK, Assignment, Job
from springtide.model.node import Node
from springtide.model.npu import ASCEND_950, NPU_CORE, ChipGrant, NpuNode, SoftQuota, chip_mask
from springtide.model.pod import Pod
from springtide.wire.ascend import keys
from springtide.wire.ascend.chip_names import format_chips, parse_chips
from springtide.wire.ascend.nodes import BaseDevice, base_devices
from springtide.wire.values import parse_choice, parse_integer

_CORES: Final = "huawei.com/scheduler.softShareDev.aicoreQuota"
_MEMORY: Final = "huawei.com/scheduler.softShareDev.hbmQuota"
_SHARING: Final = "huawei.com/scheduler.softShareDev.policy"
_SHARING_POLICIES: Final = ("fixed-share", "elastic", "best-effort")
_OPERATOR_LABEL: Final = "training.kubeflow.org/operator-name"


def read_grant(pod: Pod, resource: str, node: Node) -> ChipGrant:
    """Return the chips of a bound pod that requests `resource`, or raise `MalformedObjectError`."""
    annotations = pod.annotations
    real, assigned = annotations.get(keys.REAL_CHIPS_ANNOTATION, ""), annotations.get(resource, "")
    field = f'metadata.annotations["{keys.REAL_CHIPS_ANNOTATION if real else resource}"]'
    if resource == NPU_CORE:
        ids, _, template = assigned.partition("-")
        chips = parse_chips(ids or real, field)
        vgroup = real.partition("_")[2]
        return ChipGrant(chips, template, is_bound=True, is_created=bool(real), vgroup=vgroup)
    chips = parse_chips(real or assigned, field)
    if not real:
        physical = {device: chip for chip, device in _device_ids(node).items()}
        chips = tuple(sorted(physical.get(chip, chip) for chip in chips))
    quota = soft_quota(annotations, "annotations") if _CORES in annotations else None
    return ChipGrant(chips, quota=quota)


def soft_quota(values: Mapping[str, str], part: str) -> SoftQuota:
    """Return the quota in labels or annotations, or raise `MalformedObjectError`."""

    def entry(key: str) -> tuple[str, str]:
        return values.get(key, ""), f'metadata.{part}["{key}"]'

    return SoftQuota(
        cores_pct=parse_integer(*entry(_CORES), 1, 100),
        memory_mib=parse_integer(*entry(_MEMORY), 1),
        policy=parse_choice(*entry(_SHARING), _SHARING_POLICIES),
    )


def pod_annotations(
    job: Job, assignment: Assignment, npu: NpuNode | None, node: Node
) -> dict[str, str]:
    """Return the annotations to write at binding. The binder adds `predicate-time`."""
    task, grant = assignment.task, assignment.grant
    if task.rank == NO_RANK:
        return {}
    annotations = {}
    if not task.pod.annotations.get(keys.RANK_ANNOTATION):
        annotations[keys.RANK_ANNOTATION] = str(task.rank)
    if job.is_npu:
        annotations["distributed-job"] = str(job.is_distributed).lower()
    if npu is None or grant is None:
        return annotations
    # A pod copied from one that ran would seem to hold its old chips, leaving the new ones free.
    if keys.REAL_CHIPS_ANNOTATION in task.pod.annotations:
        annotations[keys.REAL_CHIPS_ANNOTATION] = ""
    if assignment.block >= 0 and npu.resource != ASCEND_950:
        annotations |= {"super-pod-rank": str(assignment.block), "super-pod-id": str(npu.super_pod)}
    if job.resource == NPU_CORE:
        chips = ",".join(map(str, grant.chips))
        return annotations | {NPU_CORE: f"{chips}-{grant.template}" if grant.template else chips}
    return annotations | _chip_annotations(task.pod, grant, npu, node)


def _chip_annotations(pod: Pod, grant: ChipGrant, npu: NpuNode, node: Node) -> dict[str, str]:
    ids = _device_ids(node)
    result = {npu.resource: format_chips(npu.resource, (ids.get(i, i) for i in grant.chips))}
    if quota := grant.quota:
        result[_CORES], result[_MEMORY] = str(quota.cores_pct), str(quota.memory_mib)
        result[_SHARING] = quota.policy
    # For other pods the device plugin writes these after it has mounted the chips.
    is_whole_node = not quota and chip_mask(grant.chips) == npu.chips
    # It skips a pod that already has the key, even with an empty value.
    is_copy = keys.REAL_CHIPS_ANNOTATION in pod.annotations
    is_written = is_whole_node or is_copy or _OPERATOR_LABEL in pod.labels
    devices = base_devices(node) if is_written else {}
    if (devices or is_copy) and not quota:
        result[keys.REAL_CHIPS_ANNOTATION] = format_chips(npu.resource, grant.chips)
    if devices:
        configuration = {
            "pod_name": pod.name,
            "server_id": pod.uid,
            "server_ip": node.internal_ip,
            "host_ip": node.internal_ip,
            "super_pod_id": npu.super_pod,
            "rack_id": npu.rack,
            "devices": [_device_entry(chip, devices[chip]) for chip in grant.chips],
            "server_index": node.annotations.get("serverIndex", ""),
        }
        family = "npu" if npu.resource == ASCEND_950 else "910"
        key = f"ascend.kubectl.kubernetes.io/ascend-{family}-configuration"
        result[key] = msgspec.json.encode(configuration).decode()
    return result


def _device_entry(chip: int, device: BaseDevice) -> dict[str, object]:
    return {
        "device_id": str(chip),
        "device_ip": device.ip,
        "super_device_id": str(device.super_device_id),
        **({"levelList": device.levels} if device.levels else {}),
    }


def _device_ids(node: Node) -> dict[int, int]:
    """Return the ids that replace physical ids in the resource annotation on Ascend 950."""
    if not node.labels.get(keys.CHIP_NAME_LABEL, "").startswith("Ascend950"):
        return {}
    devices = base_devices(node).items()
    return {chip: info.device_id for chip, info in devices if info.device_id is not None}
