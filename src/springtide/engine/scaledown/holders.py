"""Names the requests and buffers for whose sake nodes stay."""

from collections import defaultdict
from collections.abc import Iterable, Mapping
from typing import Final

from springtide.base.formatting import join_truncated
from springtide.engine.scaledown.results import Unremovable, UnremovableReason
from springtide.model.capacity_request import virtual_owner
from springtide.model.ledger import Ledger
from springtide.model.pod import Pod

_IN_USE: Final = frozenset({UnremovableReason.RESERVED, UnremovableReason.NOT_UNDERUTILIZED})


def held_nodes(
    unremovable: Mapping[str, Unremovable], pods: Iterable[Pod], ledger: Ledger
) -> dict[str, Unremovable]:
    """Return the nodes that stay as being in use, and hold a virtual one of these pods."""
    holders: dict[str, set[str]] = defaultdict(set)
    for pod in pods:
        if (holding := ledger.holdings.get(pod.uid)) and (label := virtual_owner(pod)):
            holders[ledger.names[holding.row]].add(label)
    return {
        name: Unremovable(UnremovableReason.HELD, detail=join_truncated(sorted(labels)))
        for name, labels in holders.items()
        if name in unremovable and unremovable[name].reason in _IN_USE
    }
