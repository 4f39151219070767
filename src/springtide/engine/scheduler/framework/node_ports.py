"""NodePorts: the pod's host ports are free on the node."""

from collections.abc import Collection, Iterable

import numpy as np

from springtide.engine.scheduler.framework.interface import (
    SKIPPED,
    PluginResult,
    PluginScope,
    PreFilterResult,
    PreFilterSuccess,
    RowSelection,
)
from springtide.engine.scheduler.framework.pod_info import PodInfo
from springtide.engine.scheduler.framework.requests import ANY_ADDRESS, pod_host_ports
from springtide.model.ledger import Ledger
from springtide.model.pod import HostPort


class NodePorts:
    name = "NodePorts"
    scope = PluginScope.USAGE

    def prepare(self, info: PodInfo, ledger: Ledger) -> PreFilterResult:
        requested = pod_host_ports(info.spec)
        return PreFilterSuccess(_PortsCheck(requested)) if requested else SKIPPED


class _PortsCheck:
    def __init__(self, ports: tuple[HostPort, ...]) -> None:
        self._ports = ports

    def evaluate(self, ledger: Ledger, selected: RowSelection) -> PluginResult | None:
        if not ledger.ports:
            return None
        used = map(ledger.ports.get, selected.rows.tolist())
        in_use = [ports is not None and conflicts(self._ports, ports) for ports in used]
        return PluginResult(
            rejected=np.array(in_use, np.bool_), unresolvable=np.zeros(len(in_use), np.bool_)
        )

    def reasons(self, detail: int) -> tuple[str, ...]:
        assert detail
        return ("node(s) didn't have free ports for the requested pod ports",)


def conflicts(requested: Iterable[HostPort], used: Collection[HostPort]) -> bool:
    """Return whether any requested port is in use. IPv6 `::` is not a wildcard."""
    return any(_conflicts_with(port, used) for port in requested)


def _conflicts_with(port: HostPort, used: Collection[HostPort]) -> bool:
    if port in used:
        return True
    if port.host_ip == ANY_ADDRESS:
        return any(port.port == other.port and port.protocol == other.protocol for other in used)
    return HostPort(host_ip=ANY_ADDRESS, protocol=port.protocol, port=port.port) in used
