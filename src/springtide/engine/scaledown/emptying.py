"""Empties nodes for pending pods, under the rules of consolidation."""

from collections.abc import Collection, Sequence
from functools import cache, partial
from typing import Final

import msgspec
from msgspec.structs import replace

from springtide.engine.scaledown.consolidation import (
    ExtraCheck,
    atomic_unit,
    check_node,
    empty_nodes,
)
from springtide.engine.scaledown.eligibility import EligibilityChecker
from springtide.engine.scaledown.inputs import ScaleDownInput, ScaleDownOptions
from springtide.engine.scaledown.removal import RemovalSimulator
from springtide.engine.scaledown.reuse import EmptiedNodes, workload
from springtide.model.overlay import Overlay

_WIDENING: Final = 4
"""If too few nodes can be emptied, the next attempt tries this many times more."""


class NodeDemand(msgspec.Struct, frozen=True):
    """Pending pods can use up to `count` of these `nodes`, the preferred ones first."""

    nodes: Sequence[str]
    count: int


class NodeEmptier:
    """Searches one cluster, and leaves its ledger unchanged."""

    def __init__(self, cluster: ScaleDownInput, options: ScaleDownOptions, now_s: float) -> None:
        self.cluster = cluster
        self.options = options
        self.now_s = now_s
        self._checker = EligibilityChecker(cluster, options, now_s)
        self._simulator = RemovalSimulator(cluster, Overlay(cluster.tables.ledger), options, now_s)
        # Each class of pending pods, and each attempt, asks about the same nodes.
        self._check = cache(partial(check_node, self._simulator))
        self._workload = cache(partial(workload, cluster, now_s=now_s))
        self._lacks_room: dict[str, bool] = {}

    def is_blocked(self, name: str) -> bool:
        """Return whether a node's pods must stay, or it works only together with other nodes."""
        return bool(atomic_unit(self.cluster, name) or self._check(name).obstacle)

    def is_empty(self, name: str) -> bool:
        return not self._workload(name)

    def has_devices(self, name: str) -> bool:
        utilization = self._checker.utilization(name)
        return utilization is not None and utilization.has_devices

    def empty(
        self, demands: Sequence[NodeDemand], extra_check: ExtraCheck, cordoned: Collection[str]
    ) -> EmptiedNodes:
        """Empty enough nodes for each demand, or as many as can be. No pod goes to a `cordoned` one.

        The ledger must be the same in all calls.
        """
        cluster = replace(self.cluster, excluded={*self.cluster.excluded, *cordoned})
        now_s, factor = self.now_s, 1
        while True:
            tried: set[str] = set()
            for demand in demands:
                others = [name for name in demand.nodes if name not in tried]
                tried.update(others[: demand.count * factor])
            names = set(filter(self._may_be_emptied, tried))
            result, holdings = empty_nodes(cluster, self.options, now_s, extra_check, names)
            if _is_enough(demands, result.removed, tried):
                evicted = {name: self._workload(name) for name in result.removed}
                return EmptiedNodes(
                    evicted=evicted,
                    destinations=result.destinations,
                    holdings=holdings,
                )
            factor *= _WIDENING

    def _may_be_emptied(self, name: str) -> bool:
        """Return false if the node's pods lack room even while no other node is emptied."""
        if name not in self._lacks_room:
            pods = self._check(name).pods
            self._lacks_room[name] = self._simulator.lack_of_room(name, pods) is not None
        return not self._lacks_room[name]


def _is_enough(demands: Sequence[NodeDemand], emptied: Sequence[str], tried: set[str]) -> bool:
    """Return whether each demand gets nodes of its own, or has no other to try."""
    left = set(emptied)
    for demand in demands:
        own = [name for name in demand.nodes if name in left][: demand.count]
        if len(own) < demand.count and not tried.issuperset(demand.nodes):
            return False
        left.difference_update(own)
    return True
