"""Finds the unneeded nodes as Cluster Autoscaler does, a limited number in each loop."""

from collections.abc import Callable, Sequence
from math import inf
from typing import Final

from msgspec.structs import replace

from springtide.engine.scaledown.any_order import eviction_orders, order_obstacles
from springtide.engine.scaledown.eligibility import EligibilityChecker
from springtide.engine.scaledown.inputs import ScaleDownInput
from springtide.engine.scaledown.removal import RemovalSimulator
from springtide.engine.scaledown.rescheduler import PlacementMemory
from springtide.engine.scaledown.results import (
    BlockingReason,
    NodeRemoval,
    Unremovable,
    UnremovableReason,
)
from springtide.engine.scaledown.unneeded import UNREMOVABLE, UnneededNodes, live_reason
from springtide.engine.scaledown.zone_balance import ZoneBalance
from springtide.model.overlay import Overlay

_REPLAYED_PODS_MAX: Final = 16
_BUSY: Final = frozenset({UnremovableReason.NOT_UNDERUTILIZED, UnremovableReason.BEING_DELETED})


class ScaleDownPlanner(UnneededNodes):
    """`update` simulates removals, and leaves the ledger unchanged."""

    def reset(self) -> None:
        super().reset()
        self._recent: dict[str, tuple[float, Unremovable]] = {}
        self._updated_s, self._interval_s = -inf, inf
        self.memory = PlacementMemory()

    def update(
        self,
        cluster: ScaleDownInput,
        now_s: float,
        candidates: Sequence[str] | None = None,
        *,
        extra_check: Callable[[str], Unremovable | None] = lambda _: None,
    ) -> None:
        """Find the unneeded nodes, trying `candidates` in order; by default, all that may go."""
        ledger = cluster.tables.ledger
        self._interval_s = min(self._interval_s, max(1.0, now_s - self._updated_s))
        self._updated_s = now_s
        self.unremovable = {}
        self._recent = {name: entry for name, entry in self._recent.items() if entry[0] > now_s}
        checker = EligibilityChecker(cluster, self._options, now_s)
        eligible = []
        overlay = Overlay(ledger)
        with overlay.trial():
            # Expendable pods count for no utilization, but no other pod relies on preempting them.
            overlay.release_all(
                [pod.uid for pod in cluster.expendable if pod.uid in ledger.holdings]
            )
            for name in self._scalable(cluster) if candidates is None else candidates:
                if name in self._recent:
                    self.unremovable[name] = UNREMOVABLE[UnremovableReason.RECENTLY_UNREMOVABLE]
                elif reason := checker.check(name) or live_reason(cluster, name, now_s):
                    self.unremovable[name] = UNREMOVABLE[reason]
                elif obstacle := extra_check(name):
                    self.unremovable[name] = obstacle
                else:
                    eligible.append(name)
            others = (name for name, entry in self.unremovable.items() if entry.reason not in _BUSY)
            self._idle = checker.idle_device_nodes((*eligible, *others))
        if candidates is None:
            # Of two nodes that could each take the other's pods, drain the one with fewer.
            counts = {name: _workload_count(cluster, name) for name in eligible}
            eligible.sort(
                key=lambda name: (counts[name] > 0, name not in self.unneeded, counts[name])
            )
        removals = sorted(
            self._simulate(cluster, eligible, now_s),
            key=lambda removal: (bool(removal.pods), removal.is_ordered, removal.node),
        )
        self._record(cluster, removals, now_s)

    def kept_idle_nodes(self, now_s: float) -> dict[str, Unremovable]:
        """A node that was not checked again keeps the obstacle of its last check."""
        kept = super().kept_idle_nodes(now_s)
        return kept | {name: entry[1] for name, entry in self._recent.items() if name in kept}

    def _scalable(self, cluster: ScaleDownInput) -> list[str]:
        """Return the started nodes of the groups that are above their minimum size."""
        names = []
        for name in sorted(cluster.tables.ledger.rows.keys() - cluster.excluded):
            group = cluster.groups.get(cluster.group_of.get(name, ""))
            if group is None:
                self.unremovable[name] = Unremovable(UnremovableReason.NOT_AUTOSCALED)
            elif group.target <= group.group.min_size:
                self.unremovable[name] = Unremovable(UnremovableReason.MIN_SIZE)
            else:
                names.append(name)
        return names

    def _simulate(
        self, cluster: ScaleDownInput, names: Sequence[str], now_s: float
    ) -> list[NodeRemoval]:
        # Finding many more nodes than can be deleted at once would only lengthen the loop.
        per_loop = self._options.parallelism_max
        loops = max(1, int(self._options.unneeded_s / self._interval_s))
        remaining = min(len(self.unneeded) + 2 * per_loop, (loops + 1) * per_loop)
        removals, pods_on = [], {}
        zones = ZoneBalance(cluster.groups.values())
        for name in cluster.tables.ledger.rows.keys() & cluster.deleting:
            zones.remove(cluster.instance_of(name))
        overlay = Overlay(cluster.tables.ledger)
        with overlay.trial():
            simulator = RemovalSimulator(cluster, overlay, self._options, now_s, self.memory)
            for name in zones.in_turn(names, cluster.instance_of):
                if remaining <= 0:
                    break
                if not zones.allows(instance := cluster.instance_of(name)):
                    self.unremovable[name] = UNREMOVABLE[UnremovableReason.ZONE_BALANCE]
                    continue
                arrived = simulator.count_arrivals(name)
                result = simulator.remove(name)
                if isinstance(result, NodeRemoval):
                    removals.append(result)
                    zones.remove(instance)
                    pods_on[name] = result.pods[: len(result.pods) - arrived]
                    remaining -= not result.is_atomic
                    continue
                self.unremovable[name] = result
                if result.reason is not UnremovableReason.RESERVED:
                    self._recent[name] = now_s + self._options.recheck_s, result
        self.memory.age()
        rejected = order_obstacles(
            cluster,
            overlay,
            self._options,
            pods_on,
            replayed_max=_REPLAYED_PODS_MAX,
            is_gradual=True,
        )
        ordered = {
            removal.node: pods_on[removal.node]
            for removal in removals
            if removal.node in rejected
            and rejected[removal.node].pod_reason is BlockingReason.SCHEDULING_ORDER
            and not removal.is_atomic
        }
        unordered = {name: pods for name, pods in pods_on.items() if name not in rejected}
        orders = eviction_orders(
            cluster, overlay, self._options, unordered, ordered, replayed_max=_REPLAYED_PODS_MAX
        )
        rejected = {name: obstacle for name, obstacle in rejected.items() if name not in orders}
        self.unremovable |= rejected
        for name, obstacle in rejected.items():
            self._recent[name] = now_s + self._options.recheck_s, obstacle
        return [
            replace(removal, pods=orders[removal.node], is_ordered=True)
            if removal.node in orders
            else removal
            for removal in removals
            if removal.node not in rejected
        ]


def _workload_count(cluster: ScaleDownInput, name: str) -> int:
    return sum(not (pod.is_daemon or pod.is_mirror) for pod in cluster.pods_on(name))
