"""Simulated filter body types, for the OpenAPI document and for clients.

The server does not decode with them, because keys are case-insensitive and nodes are echoed
verbatim.
"""

from collections.abc import Mapping

from msgspec import Struct

from springtide.wire.extender.api_schema import NodesSent, Pod
from springtide.wire.extender.result import NodesKept
from springtide.wire.simulation.result import CONTRACT


class SimulationArgs(Struct, frozen=True, kw_only=True, rename="pascal"):
    """A pod and its candidate nodes as full objects.

    Field names are case-insensitive.
    """

    pod: Pod
    nodes: NodesSent


class SimulationResult(
    Struct,
    frozen=True,
    kw_only=True,
    rename={
        "nodes": "Nodes",
        "node_names": "NodeNames",
        "failed_nodes": "FailedNodes",
        "failed_and_unresolvable_nodes": "FailedAndUnresolvableNodes",
        "error": "Error",
    },
):
    """The feasible nodes, and rejection reasons for the others.

    A non-empty Error means that the request failed. `allocations` holds, by node, the annotations
    that the extender would write.
    """

    nodes: NodesKept | None = None
    node_names: list[str] | None = None
    failed_nodes: Mapping[str, str] | None = None
    failed_and_unresolvable_nodes: Mapping[str, str] | None = None
    error: str = ""
    allocations: Mapping[str, Mapping[str, str]] = {}
    contract: str = CONTRACT
