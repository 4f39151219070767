"""The names of MindCluster's ConfigMaps, labels and annotations."""

from collections.abc import Mapping
from typing import Final

from springtide.model.gang_config import VOLCANO_CONFIG_KEY

DEVICE_INFO_PREFIX: Final = "mindx-dl-deviceinfo-"
NODE_INFO_PREFIX: Final = "mindx-dl-nodeinfo-"
SWITCH_INFO_PREFIX: Final = "mindx-dl-switchinfo-"
CLUSTERD_DEVICE_PREFIX: Final = "cluster-info-device"
CLUSTERD_PREFIXES: Final = (CLUSTERD_DEVICE_PREFIX, "cluster-info-node", "cluster-info-switch")

CHIP_NAME_LABEL: Final = "node.kubernetes.io/npu.chip.name"
CHIP_MEMORY_LABEL: Final = "mind-cluster/npu-chip-memory"
SOFT_SHARE_LABEL: Final = "huawei.com/scheduler.chip1softsharedev.enable"
BASE_DEVICES_ANNOTATION: Final = "baseDeviceInfos"

POLICY_ANNOTATION: Final = "huawei.com/schedule_policy"
MINIMUM_ANNOTATION: Final = "huawei.com/schedule_minAvailable"
ORDER_ANNOTATION: Final = "predicate-time"
FAULT_ANNOTATION: Final = "huawei.com/pod-status"
IN_PLACE_ANNOTATION: Final = "reschedule-in-place"
RANK_ANNOTATION: Final = "hccl/rankIndex"
REAL_CHIPS_ANNOTATION: Final = "huawei.com/AscendReal"


def names_policy(annotations: Mapping[str, str]) -> bool:
    """Return whether annotations select a gang policy."""
    return POLICY_ANNOTATION in annotations or "sp-block" in annotations


def is_gang_config_map(value: Mapping[str, object]) -> bool:
    """Return whether an undecoded object holds health reports or Volcano's configuration."""
    match value:
        case {"data": dict(data)} if VOLCANO_CONFIG_KEY in data:
            return True
        case {"metadata": {"namespace": str(namespace), "name": str(name)}}:
            return is_health_config_map(namespace, name)
        case _:
            return False


def is_health_config_map(namespace: str, name: str) -> bool:
    """Return whether MindCluster reports on nodes in this ConfigMap.

    The namespace matters: a tenant must not be able to declare a node unhealthy.
    """
    if namespace == "kube-system":
        return name.startswith(DEVICE_INFO_PREFIX)
    return namespace == "mindx-dl" and name.startswith((NODE_INFO_PREFIX, *CLUSTERD_PREFIXES))
