"""Names the requests, buffers and waiting gangs for whose sake nodes stay."""

from collections import defaultdict
from collections.abc import Iterable, Mapping
from typing import Final

from springtide.base.formatting import join_truncated
from springtide.engine.scaledown.inputs import ScaleDownInput
from springtide.engine.scaledown.results import Unremovable, UnremovableReason
from springtide.model.capacity_request import virtual_owner
from springtide.model.gang import GANG_SCHEDULER
from springtide.model.pod import Pod

_IN_USE: Final = frozenset({UnremovableReason.RESERVED, UnremovableReason.NOT_UNDERUTILIZED})


def held_nodes(
    unremovable: Mapping[str, Unremovable], pods: Iterable[Pod], cluster: ScaleDownInput
) -> dict[str, Unremovable]:
    """Return the nodes that stay as being in use, and are held for a gang or one of these pods."""
    ledger, held = cluster.tables.ledger, dict[str, Unremovable]()
    holders: dict[str, set[str]] = defaultdict(set)
    for pod in pods:
        if (holding := ledger.holdings.get(pod.uid)) and (label := virtual_owner(pod)):
            holders[ledger.names[holding.row]].add(label)
        elif pod.nominated_node and not pod.node_name and pod.spec.scheduler_name == GANG_SCHEDULER:
            held.setdefault(pod.nominated_node, Unremovable(UnremovableReason.NOMINATED, pod))
    for name, workload in cluster.homes.items():
        held.setdefault(name, Unremovable(UnremovableReason.HELD, detail=f"the evicted {workload}"))
    held |= {
        name: Unremovable(UnremovableReason.HELD, detail=join_truncated(sorted(labels)))
        for name, labels in holders.items()
    }
    return {
        name: entry
        for name, entry in held.items()
        if name in unremovable and unremovable[name].reason in _IN_USE
    }
