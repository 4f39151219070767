"""Compares device usage in pod annotations with the extender's metrics."""

from collections import defaultdict
from typing import Any, Final

from springtide.wire.hami import containers
from tests.e2e.support.controlplane import ControlPlane
from tests.e2e.support.extender_replica import ExtenderReplica
from tests.e2e.support.objects import NODES
from tests.support.fakes.kubernetes.device_plugin import LOCK
from tests.support.harness.polling import eventually

ALL_PODS: Final = "/api/v1/pods"
ALLOCATED: Final = "hami.io/vgpu-devices-allocated"
NODE: Final = "hami.io/vgpu-node"
MIB: Final = 1 << 20
_METRIC_UNITS: Final = {
    "hami_gpu_shared_count": 1,
    "hami_gpu_memory_allocated_bytes": MIB,
    "hami_gpu_core_allocated_ratio": 1,
}

Usage = tuple[int, int, int]
"""A card's pod count, memory in MiB and cores."""


def usage_from_annotations(plane: ControlPlane) -> dict[str, Usage]:
    """Return the usage of bound, unfinished pods by card."""
    usage: dict[str, Usage] = defaultdict(lambda: (0, 0, 0))
    for pod in plane.request("GET", ALL_PODS)["items"]:
        if pod["spec"].get("nodeName") and pod["status"]["phase"] not in ("Succeeded", "Failed"):
            for grant in _grants(pod):
                count, memory_mib, cores = usage[grant.device_id]
                usage[grant.device_id] = (
                    count + 1,
                    memory_mib + grant.memory_mib,
                    cores + grant.cores,
                )
    return dict(usage)


def usage_from_metrics(replica: ExtenderReplica) -> dict[str, Usage]:
    columns = [
        {labels["device_uuid"]: int(value) // unit for labels, value in replica.samples(name)}
        for name, unit in _METRIC_UNITS.items()
    ]
    by_card = {card: (columns[0][card], columns[1][card], columns[2][card]) for card in columns[0]}
    return {card: usage for card, usage in by_card.items() if any(usage)}


def wait_for_consistent_usage(plane: ControlPlane, replica: ExtenderReplica) -> dict[str, Usage]:
    """Wait until annotations and metrics agree and no reservation remains."""

    def poll() -> tuple[dict[str, Usage], dict[str, Usage], float, float]:
        held, leaked = replica.metric("reservations_held"), replica.metric("reservations_leaked")
        return usage_from_annotations(plane), usage_from_metrics(replica), held, leaked

    result = eventually(
        poll, lambda state: state[0] == state[1] and state[2:] == (0, 0), timeout_s=20
    )
    return result[0]


def cards(plane: ControlPlane, path: str) -> list[str]:
    """Return the cards that a pod was given, by its annotations."""
    return [grant.device_id for grant in _grants(plane.request("GET", path))]


def locks(plane: ControlPlane) -> dict[str, str]:
    """Return the locks of nodes that are locked."""
    nodes = plane.request("GET", NODES)["items"]
    by_node = {node["metadata"]["name"]: node["metadata"].get("annotations", {}) for node in nodes}
    return {name: annotations[LOCK] for name, annotations in by_node.items() if LOCK in annotations}


def _grants(pod: Any) -> list[Any]:
    text = pod["metadata"].get("annotations", {}).get(ALLOCATED, "")
    return [grant for grants in containers.entries(text) for grant in grants] if text else []
