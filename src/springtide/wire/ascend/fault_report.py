"""The ConfigMap in which MindCluster's scheduler reports remaining retries and faulty nodes."""

from collections.abc import Iterable, Mapping
from itertools import islice
from typing import Final

import msgspec

from springtide.model.npu import NpuNode, chip_ids
from springtide.wire.ascend.chip_names import format_chips

NAMESPACE: Final = "volcano-system"
NAME: Final = "vcjob-fault-npu-cm"
RETRIES_KEY: Final = "remain-retry-times"
NODES_KEY: Final = "fault-node"
_NODES_MAX: Final = 500


class RetryEntry(msgspec.Struct, frozen=True):
    """The remaining retries of the job with this uid. Entries are keyed by their PodGroup."""

    owner: str = msgspec.field(name="UUID")
    remaining: int = msgspec.field(name="Times")


def decode_retries(text: str) -> dict[str, RetryEntry]:
    """Return the entries, or none if the text is empty or malformed."""
    try:
        return msgspec.json.decode(text, type=dict[str, RetryEntry])
    except msgspec.DecodeError, RecursionError:
        return {}


def encode_retries(entries: Mapping[str, RetryEntry]) -> str:
    """Return the text of `RETRIES_KEY`."""
    return msgspec.json.encode(entries, order="sorted").decode()


def encode_fault_nodes(nodes: Iterable[NpuNode]) -> str:
    """Return the text of `NODES_KEY`, which is empty if no node has a fault."""
    faulty = (node for node in nodes if _health(node))
    entries = [
        {
            "NodeName": node.name,
            "UnhealthyNPU": _names(node, node.unhealthy),
            "NetworkUnhealthyNPU": _names(node, node.network_unhealthy),
            "NodeHealthState": _health(node),
        }
        for node in islice(faulty, _NODES_MAX)
    ]
    return msgspec.json.encode(entries).decode() if entries else ""


def _health(node: NpuNode) -> str:
    if node.is_unhealthy:
        return "NodeUnhealthy"
    if node.unhealthy:
        return "CardUnhealthy"
    return "CardNetworkUnhealthy" if node.network_unhealthy else ""


def _names(node: NpuNode, mask: int) -> list[str]:
    return [format_chips(node.resource, [chip]) for chip in chip_ids(mask)]
