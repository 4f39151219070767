"""The ConfigMaps in which the device plugin, NodeD and ClusterD report on nodes.

ClusterD aggregates the per-node ConfigMaps. Reports stay undecoded until their node is read, so a
malformed one affects only that node.
"""

from collections.abc import Iterable
from functools import lru_cache
from typing import Final

import msgspec

from springtide.model.config_map import ConfigMap
from springtide.model.problem import InputProblem, Reach
from springtide.wire.ascend import keys
from springtide.wire.errors import MalformedObjectError
from springtide.wire.values import parse_json

_PREFIX_BY_KEY: Final = {
    "DeviceInfoCfg": keys.DEVICE_INFO_PREFIX,
    "SwitchInfoCfg": keys.SWITCH_INFO_PREFIX,
    "NodeInfo": keys.NODE_INFO_PREFIX,
}


class DeviceReport(msgspec.Struct, frozen=True, rename="pascal"):
    """Chip lists by key. The per-node form nests them in `device_info`."""

    device_list: dict[str, str] | None = None
    device_info: DeviceReport | None = None
    update_time: int = 0
    super_pod: int = msgspec.field(default=-1, name="SuperPodID")
    rack: int | None = msgspec.field(default=None, name="RackID")


class _StatusReport(msgspec.Struct, frozen=True, rename="pascal"):
    node_status: str = ""
    node_info: _StatusReport | None = None


class NodeReports(msgspec.Struct, frozen=True, kw_only=True, gc=False):
    """One node's reports as JSON. `expects_devices` is set if any node has a device report."""

    devices: str | bytes
    node: str | bytes
    switch: str | bytes
    expects_devices: bool


def read_status(text: str | bytes, field: str) -> str:
    """Return the status of a node or its switch, or raise `MalformedObjectError`."""
    report = parse_json(text or "{}", field, _StatusReport)
    return (report.node_info or report).node_status


class HealthReports:
    """The reports of all nodes. If both forms describe a node, `uses_clusterd` selects one."""

    def __init__(self, config_maps: Iterable[ConfigMap], *, uses_clusterd: bool) -> None:
        self.problems: list[InputProblem] = []
        self._has_devices = False
        per_node: dict[str, str | bytes] = {}
        aggregated: dict[str, str | bytes] = {}
        for config_map in config_maps:
            if not keys.is_health_config_map(config_map.namespace, config_map.name):
                continue
            if config_map.name.startswith(keys.CLUSTERD_PREFIXES):
                aggregated |= self._split(config_map)
                continue
            node = config_map.name.split("-", 3)[3]
            for key in config_map.data.keys() & _PREFIX_BY_KEY.keys():
                per_node[_PREFIX_BY_KEY[key] + node] = config_map.data[key]
        self._texts = per_node | aggregated if uses_clusterd else aggregated | per_node
        self._has_devices |= any(key.startswith(keys.DEVICE_INFO_PREFIX) for key in self._texts)

    def for_node(self, node: str) -> NodeReports:
        """Return the reports of one node."""
        return NodeReports(
            devices=self._texts.get(keys.DEVICE_INFO_PREFIX + node, "{}"),
            node=self._texts.get(keys.NODE_INFO_PREFIX + node, ""),
            switch=self._texts.get(keys.SWITCH_INFO_PREFIX + node, ""),
            expects_devices=self._has_devices,
        )

    def _split(self, config_map: ConfigMap) -> dict[str, bytes]:
        name = config_map.name
        try:
            return _entries(config_map.data.get(name) or "{}", f'data["{name}"]')
        except MalformedObjectError as error:
            # Unreadable reports must not pass for a cluster without any, where all chips are healthy.
            self._has_devices |= name.startswith(keys.CLUSTERD_DEVICE_PREFIX)
            self.problems.append(
                InputProblem(
                    source="",
                    object=f"ConfigMap/{config_map.namespace}/{name}",
                    field=error.field,
                    message=f"{error.reason} The faults and super pods in it are unknown.",
                    is_blocking=True,
                    reach=Reach(is_stored=True, devices_only=True),
                )
            )
            return {}


@lru_cache(maxsize=16)
def _entries(text: str, field: str) -> dict[str, bytes]:
    return {key: bytes(raw) for key, raw in parse_json(text, field, dict[str, msgspec.Raw]).items()}
