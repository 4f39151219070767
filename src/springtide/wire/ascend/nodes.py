"""Reads an `NpuNode` from a node's labels, annotations and health reports."""

from collections.abc import Mapping
from datetime import UTC, datetime
from typing import Any, Final

import msgspec

from springtide.model.node import Node
from springtide.model.npu import CHIP_RESOURCES, CHIPS_MAX, NPU_CORE, NpuNode, chip_mask
from springtide.model.resources import amounts
from springtide.wire.ascend import keys
from springtide.wire.ascend.chip_names import parse_chips
from springtide.wire.ascend.health import DeviceReport, NodeReports, read_status
from springtide.wire.errors import MalformedObjectError
from springtide.wire.values import parse_integer, parse_json

_BASE_FIELD: Final = f'metadata.annotations["{keys.BASE_DEVICES_ANNOTATION}"]'


class BaseDevice(msgspec.Struct, frozen=True, gc=False):
    """The addresses of one chip."""

    ip: str = msgspec.field(default="", name="IP")
    super_device_id: int = msgspec.field(default=0, name="SuperDeviceID")
    device_id: int | None = msgspec.field(default=None, name="DeviceID")
    levels: Any = msgspec.field(default=None, name="levelList")


class _ChipFault(msgspec.Struct, frozen=True):
    npu_name: str = ""
    fault_handling: str = ""
    fault_level: str = ""


def chip_resource(node: Node) -> str:
    """Return the resource that names a node's chips, or '' if it has no Ascend NPUs."""
    names = {name for name, quantity in node.capacity or node.allocatable if quantity.nano}
    # A node that is cut into vNPUs may advertise no whole chips.
    families = {name.partition("-")[0] for name in names - {NPU_CORE}}
    if NPU_CORE in names:
        server = node.labels.get("servertype", "")
        families.add("huawei.com/Ascend310P" if "310P" in server else "huawei.com/Ascend910")
    return next((name for name in CHIP_RESOURCES if name in families), "")


def read_npu_node(
    node: Node, resource: str, reports: NodeReports, *, in_use: int, tracks_free_chips: bool
) -> NpuNode:
    """Return a node's chips and health, or raise `MalformedObjectError`.

    `in_use` is the mask of the chips that pods hold; the device plugin lists only the others.
    """
    report = parse_json(reports.devices, keys.DEVICE_INFO_PREFIX + node.name, DeviceReport)
    lists = (report.device_info or report).device_list or {}
    updated_s = (report.device_info or report).update_time
    listed, unhealthy, recovering, network = (
        chip_mask(parse_chips(lists.get(resource + suffix, ""), f"DeviceList[{resource}{suffix}]"))
        for suffix in ("", "-Unhealthy", "-Recovering", "-NetworkUnhealthy")
    )
    capacity = amounts(node.capacity or node.allocatable)
    chips = chip_mask(base_devices(node))
    if not chips and lists:
        chips = listed | unhealthy | recovering | in_use
    elif not chips:
        count = capacity.get(resource, 0)
        if count > CHIPS_MAX:
            reason = "the chips are unknown; add the annotation or the node's device ConfigMap."
            raise MalformedObjectError(_BASE_FIELD, reason)
        chips = chip_mask(range(count))
    withheld = 0 if tracks_free_chips or not lists else chips & ~listed & ~in_use
    status = read_status(reports.node, keys.NODE_INFO_PREFIX + node.name)
    switch = read_status(reports.switch, keys.SWITCH_INFO_PREFIX + node.name)
    return NpuNode(
        name=node.name,
        resource=resource,
        chips=chips,
        unavailable=unhealthy | recovering | withheld,
        unhealthy=unhealthy,
        network_unhealthy=network,
        subhealthy=_subhealthy_chips(lists.get(f"{resource}-Fault", ""), resource),
        super_pod=report.super_pod,
        rack=-1 if report.rack is None else report.rack,
        is_unhealthy="UnHealthy" in {status, switch},
        is_preseparated="PreSeparate" in {status, switch},
        is_switch_subhealthy=switch == "SubHealthy",
        reported=f"{datetime.fromtimestamp(updated_s, UTC):%FT%TZ}"
        if 0 < updated_s < 2**37
        else "",
        model=_model(node.labels),
        cores_per_chip=capacity.get(NPU_CORE, 0) // max(chips.bit_count(), 1),
        is_duo=node.labels.get("infer-card-type") == "card-300i-duo",
        shared_memory_mib=_shared_memory_mib(node.labels),
        error="the node has no device report" if reports.expects_devices and not lists else "",
    )


def base_devices(node: Node) -> dict[int, BaseDevice]:
    """Return the `baseDeviceInfos` annotation by physical id, or raise `MalformedObjectError`."""
    text = node.annotations.get(keys.BASE_DEVICES_ANNOTATION)
    devices = parse_json(text or "{}", _BASE_FIELD, dict[str, BaseDevice])
    return {chip: info for name, info in devices.items() for chip in parse_chips(name, _BASE_FIELD)}


def _subhealthy_chips(text: str, resource: str) -> int:
    if text in {"", "[]", "null"}:
        return 0
    field = f"DeviceList[{resource}-Fault]"
    return chip_mask(
        chip
        for fault in parse_json(text, field, list[_ChipFault])
        if (fault.fault_handling or fault.fault_level) == "SubHealthFault"
        for chip in parse_chips(fault.npu_name, field)
    )


def _model(labels: Mapping[str, str]) -> str:
    server = labels.get("servertype", "")
    if server.startswith("Ascend310P"):
        return "310P"
    return server if server.startswith("Ascend910A3") else labels.get(keys.CHIP_NAME_LABEL, "")


def _shared_memory_mib(labels: Mapping[str, str]) -> int:
    if labels.get(keys.SOFT_SHARE_LABEL) != "true":
        return 0
    text = labels.get(keys.CHIP_MEMORY_LABEL, "0").removesuffix("G")
    return 1024 * parse_integer(text, f'metadata.labels["{keys.CHIP_MEMORY_LABEL}"]')
