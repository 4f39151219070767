"""Tracks unneeded nodes from loop to loop.

`update` simulates removals and leaves the ledger unchanged. `deletable` applies only timers and
limits, so it is cheap to call without a new simulation.
"""

from collections import Counter
from collections.abc import Container, Mapping, Sequence
from math import inf
from typing import Final

from msgspec.structs import replace

from springtide.engine.scaledown.any_order import eviction_orders, order_obstacles
from springtide.engine.scaledown.backoff import DrainBackoff
from springtide.engine.scaledown.budgets import within_budgets
from springtide.engine.scaledown.eligibility import EligibilityChecker
from springtide.engine.scaledown.holders import held_nodes
from springtide.engine.scaledown.inputs import ScaleDownInput, ScaleDownOptions
from springtide.engine.scaledown.removal import RemovalSimulator
from springtide.engine.scaledown.rescheduler import PlacementMemory
from springtide.engine.scaledown.results import (
    BlockingReason,
    NodeRemoval,
    Unremovable,
    UnremovableReason,
)
from springtide.engine.scaleup.held_room import release_room
from springtide.engine.scaleup.quotas import ResourceCounts, row_counts
from springtide.engine.templates.builder import is_node_ready
from springtide.model.node_group import is_multi_host_tpu
from springtide.model.overlay import Overlay
from springtide.model.provider import ProviderGroup

_REPLAYED_PODS_MAX: Final = 16
_UNREMOVABLE: Final = {reason: Unremovable(reason) for reason in UnremovableReason}
_BUSY: Final = frozenset({UnremovableReason.NOT_UNDERUTILIZED, UnremovableReason.BEING_DELETED})


class ScaleDownPlanner:
    """By node name, `unneeded` has the time since when, and `unremovable` why the others stay."""

    def __init__(self, options: ScaleDownOptions) -> None:
        self._options = options
        self.reset()

    def reset(self) -> None:
        """Forget all nodes, which restarts their timers."""
        self.unneeded: dict[str, float] = {}
        self.unremovable: dict[str, Unremovable] = {}
        self._removals: list[NodeRemoval] = []
        self._recent: dict[str, tuple[float, Unremovable]] = {}
        self._idle: list[str] = []
        self._timers: dict[str, tuple[float, UnremovableReason]] = {}
        self._updated_s, self._interval_s = -inf, inf
        self.memory = PlacementMemory()
        self._groups: Mapping[str, ProviderGroup] = {}
        self._registered: Counter[str] = Counter()
        self._working: dict[str, str] = {}
        self._capacity: dict[str, ResourceCounts] = {}

    def update(
        self, cluster: ScaleDownInput, now_s: float, candidates: Sequence[str] | None = None
    ) -> None:
        """Find the unneeded nodes, trying `candidates` in order; by default, all that may go."""
        ledger = cluster.tables.ledger
        self._interval_s = min(self._interval_s, max(1.0, now_s - self._updated_s))
        self._updated_s = now_s
        self.unremovable = {}
        self._groups, self._registered = cluster.groups, Counter(cluster.group_of.values())
        self._working = _working_nodes(cluster)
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
                    self.unremovable[name] = _UNREMOVABLE[UnremovableReason.RECENTLY_UNREMOVABLE]
                elif reason := checker.check(name) or _live_reason(cluster, name, now_s):
                    self.unremovable[name] = _UNREMOVABLE[reason]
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
        self._removals = sorted(
            self._simulate(cluster, eligible, now_s),
            key=lambda removal: (bool(removal.pods), removal.is_ordered, removal.node),
        )
        self._name_holders(cluster, now_s)
        self.unneeded = {
            removal.node: self.unneeded.get(removal.node, now_s) for removal in self._removals
        }
        self._timers = {}
        for name, since_s in self.unneeded.items():
            options = checker.options[cluster.group_of[name]]
            self._timers[name] = (
                (since_s + options.unneeded_s, UnremovableReason.NOT_UNNEEDED_LONG_ENOUGH)
                if is_node_ready(ledger.nodes[ledger.rows[name]])
                else (since_s + options.unready_s, UnremovableReason.NOT_UNREADY_LONG_ENOUGH)
            )
        if self._options.capacity_min:
            self._capacity = {
                name: row_counts(ledger, row)
                for name, row in ledger.rows.items()
                if name not in cluster.deleting
            }

    def _name_holders(self, cluster: ScaleDownInput, now_s: float) -> None:
        """A node that only virtual pods fill is idle too."""
        ledger = cluster.tables.ledger
        held = held_nodes(self.unremovable, cluster.virtual, cluster)
        self.unremovable |= held
        if busy := sorted(held.keys() - self._idle):
            overlay, absent = Overlay(ledger), (*cluster.virtual, *cluster.expendable)
            with overlay.trial():
                release_room(absent, overlay)
                checker = EligibilityChecker(cluster, self._options, now_s)
                self._idle += checker.idle_device_nodes(busy)

    def kept_idle_nodes(self, now_s: float) -> dict[str, Unremovable]:
        """Return what keeps each underutilized device node of a group, the least used first."""
        obstacles = {name: _UNREMOVABLE[reason] for name, reason in self.due(now_s)[1].items()}
        for removal in self._removals:
            if removal.awaited:
                obstacles[removal.node] = Unremovable(
                    UnremovableReason.ON_COMPLETION, removal.awaited[0]
                )
        obstacles |= self.unremovable
        obstacles |= {name: obstacle for name, (_, obstacle) in self._recent.items()}
        return {name: obstacles[name] for name in self._idle if name in obstacles}

    def deletable(
        self,
        now_s: float,
        in_progress: Sequence[NodeRemoval] = (),
        paused: Container[str] = (),
        released: Container[str] = (),
    ) -> list[NodeRemoval]:
        """Return the removals to start now. `released` nodes wait for no timer or `paused` group."""
        due = [
            removal
            for removal in self.due(now_s, in_progress, released)[0]
            if removal.group not in paused or removal.node in released
        ]
        atomic = {name for name, group in self._groups.items() if group.group.is_zero_or_max}
        return within_budgets(due, in_progress, atomic, self._options)

    def due(
        self, now_s: float, in_progress: Sequence[NodeRemoval] = (), released: Container[str] = ()
    ) -> tuple[list[NodeRemoval], dict[str, UnremovableReason]]:
        """Return the unneeded nodes that timers and minimums let go, and why the others wait."""
        started = {removal.node for removal in in_progress}
        leaving = Counter(removal.group for removal in in_progress)
        working = Counter(group for name, group in self._working.items() if name not in started)
        remaining = [counts for name, counts in self._capacity.items() if name not in started]
        spare = {
            key: max(0, sum(counts.get(key, 0) for counts in remaining) - minimum)
            for key, minimum in self._options.capacity_min
        }
        due, waiting = [], {}
        for removal in (removal for removal in self._removals if removal.node not in started):
            group, capacity = self._groups[removal.group], self._capacity.get(removal.node, {})
            due_s, too_early = self._timers[removal.node]
            if now_s <= due_s and removal.node not in released:
                waiting[removal.node] = too_early
            elif group.target - leaving[removal.group] <= group.group.min_size or (
                removal.node in self._working and working[removal.group] <= group.group.min_size
            ):
                waiting[removal.node] = UnremovableReason.MIN_SIZE
            elif any(capacity.get(key, 0) > amount for key, amount in spare.items()):
                waiting[removal.node] = UnremovableReason.MIN_CAPACITY
            else:
                leaving[removal.group] += 1
                working[removal.group] -= removal.node in self._working
                spare = {key: amount - capacity.get(key, 0) for key, amount in spare.items()}
                due.append(removal)
        waiting |= {
            removal.node: UnremovableReason.ON_COMPLETION for removal in due if removal.awaited
        }
        due = [removal for removal in due if not removal.awaited]
        waiting |= dict.fromkeys(self._partial_groups(due), UnremovableReason.ATOMIC)
        due.sort(key=lambda removal: (removal.is_atomic, removal.is_risky))
        return [removal for removal in due if removal.node not in waiting], waiting

    def _partial_groups(self, removals: Sequence[NodeRemoval]) -> list[str]:
        """Return the nodes of atomic groups that would not be removed as a whole."""
        counts = Counter(removal.group for removal in removals)
        partial = {
            name
            for name, count in counts.items()
            if self._groups[name].group.is_zero_or_max
            and count not in (self._groups[name].target, self._registered[name])
        }
        return [removal.node for removal in removals if removal.group in partial]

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
        overlay = Overlay(cluster.tables.ledger)
        with overlay.trial():
            simulator = RemovalSimulator(cluster, overlay, self._options, now_s, self.memory)
            for name in names:
                if remaining <= 0:
                    break
                arrived = simulator.count_arrivals(name)
                result = simulator.remove(name)
                if isinstance(result, NodeRemoval):
                    removals.append(result)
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


def _working_nodes(cluster: ScaleDownInput) -> dict[str, str]:
    """Return the group of each started, ready node that counts towards a minimum size."""
    ledger = cluster.tables.ledger
    bounded = {name for name, group in cluster.groups.items() if group.group.min_size}
    return {
        name: group
        for name, group in cluster.group_of.items()
        if group in bounded
        and name in ledger.rows
        and name not in cluster.excluded
        and name not in cluster.failed
        and is_node_ready(ledger.nodes[ledger.rows[name]])
    }


def _live_reason(cluster: ScaleDownInput, name: str, now_s: float) -> UnremovableReason | None:
    """Apply the rules that `consolidate` lacks."""
    ledger, group = cluster.tables.ledger, cluster.groups[cluster.group_of[name]].group
    node = ledger.nodes[ledger.rows[name]]
    if is_multi_host_tpu(node) and not group.is_zero_or_max:
        return UnremovableReason.ATOMIC  # Its group would not delete the slice in one call.
    return UnremovableReason.BACKOFF if now_s < DrainBackoff.of(node).until else None


def _workload_count(cluster: ScaleDownInput, name: str) -> int:
    return sum(not (pod.is_daemon or pod.is_mirror) for pod in cluster.pods_on(name))
