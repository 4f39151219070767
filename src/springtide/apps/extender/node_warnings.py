"""Logs device registrations that the extender cannot use, once per node and problem."""

from springtide.edge.lines import Log
from springtide.engine.live import Live
from springtide.model.node import Node
from springtide.model.unsupported_vendors import HAMI_VENDORS


class NodeWarnings:
    """Checks each node after the scheduler has read it."""

    def __init__(self, live: Live, log: Log) -> None:
        self._stock = live.stock
        self._log = log
        families = live.families.values()
        self._supported = {each.annotations[0] for f in families for each in f.registrations()}
        self._logged: dict[str, set[tuple[str, str]]] = {}

    def node_seen(self, node: Node) -> None:
        """Log the problems that the node did not have before."""
        problems = {("registration_unreadable", each) for each in self._stock.errors(node.name)}
        problems |= {
            ("unsupported_devices", f"{key}: Springtide cannot allocate {vendor.name} devices")
            for vendor in HAMI_VENDORS
            for key in vendor.registrations
            if key in node.annotations and key not in self._supported
        }
        for event, message in sorted(problems - self._logged.pop(node.name, set())):
            self._log(event, is_fault=True, node=node.name, message=message)
        if problems:
            self._logged[node.name] = problems

    def node_gone(self, name: str) -> None:
        """Forget a deleted node."""
        self._logged.pop(name, None)
