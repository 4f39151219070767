"""Tracks unneeded nodes from loop to loop, and applies the timers and limits of their removal.

That needs no new simulation, so `deletable` is cheap to call.
"""

from collections import Counter, defaultdict
from collections.abc import Callable, Container, Mapping, Sequence
from functools import cache
from typing import Final

from springtide.engine.scaledown.backoff import DrainBackoff
from springtide.engine.scaledown.budgets import within_budgets
from springtide.engine.scaledown.eligibility import EligibilityChecker
from springtide.engine.scaledown.holders import held_nodes
from springtide.engine.scaledown.inputs import ScaleDownInput, ScaleDownOptions
from springtide.engine.scaledown.results import (
    NodeRemoval,
    Unremovable,
    UnremovableReason,
)
from springtide.engine.scaledown.zone_balance import ZoneBalance
from springtide.engine.scaleup.nominated_room import release_room
from springtide.engine.scaleup.quotas import ResourceCounts, row_counts
from springtide.engine.templates.builder import is_node_ready
from springtide.model.node_group import is_multi_host_tpu
from springtide.model.overlay import Overlay
from springtide.model.provider import ProviderGroup

UNREMOVABLE: Final = {reason: Unremovable(reason) for reason in UnremovableReason}


class UnneededNodes:
    """By node name, `unneeded` has the time since when, and `unremovable` why the others stay.

    A subclass finds the nodes, and passes them to `_record`.
    """

    def __init__(self, options: ScaleDownOptions) -> None:
        self._options = options
        self.reset()

    def reset(self) -> None:
        """Forget all nodes, which restarts their timers."""
        self.unneeded: dict[str, float] = {}
        self.unremovable: dict[str, Unremovable] = {}
        self._removals: list[NodeRemoval] = []
        self._idle: list[str] = []
        self._timers: dict[str, tuple[float, UnremovableReason]] = {}
        self._groups: Mapping[str, ProviderGroup] = {}
        self._registered: Counter[str] = Counter()
        self._working: dict[str, str] = {}
        self._instances: defaultdict[str, str] = defaultdict(str)
        self._capacity: dict[str, ResourceCounts] = {}

    def _record(
        self,
        cluster: ScaleDownInput,
        removals: Sequence[NodeRemoval],
        now_s: float,
        least_wait_s: Callable[[str], float] = lambda _: 0.0,
    ) -> None:
        """Take the removals in the order in which they start. `least_wait_s` may extend a timer."""
        ledger = cluster.tables.ledger
        self._removals = list(removals)
        self._groups, self._registered = cluster.groups, Counter(cluster.group_of.values())
        self._working = _working_nodes(cluster)
        leaving = {item.node for item in removals}.union(ledger.rows.keys() & cluster.deleting)
        self._instances = defaultdict(str, {name: cluster.instance_of(name) for name in leaving})
        self._name_holders(cluster, now_s)
        self.unneeded = {item.node: self.unneeded.get(item.node, now_s) for item in removals}
        self._timers = {}
        options_of = cache(lambda group: self._options.for_group(cluster.groups[group]))
        for name, since_s in self.unneeded.items():
            options = options_of(cluster.group_of[name])
            wait_s, reason = options.unready_s, UnremovableReason.NOT_UNREADY_LONG_ENOUGH
            if is_node_ready(ledger.nodes[ledger.rows[name]]):
                wait_s, reason = options.unneeded_s, UnremovableReason.NOT_UNNEEDED_LONG_ENOUGH
            self._timers[name] = since_s + max(wait_s, least_wait_s(name)), reason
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
        obstacles = {name: UNREMOVABLE[reason] for name, reason in self.due(now_s)[1].items()}
        for removal in self._removals:
            if removal.awaited:
                obstacles[removal.node] = Unremovable(
                    UnremovableReason.ON_COMPLETION, removal.awaited[0]
                )
        obstacles |= self.unremovable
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
        zones = ZoneBalance(self._groups.values())
        for removal in in_progress:
            zones.remove(self._instances[removal.node], is_certain=not removal.pods)
        due, waiting = [], {}
        unstarted = [removal for removal in self._removals if removal.node not in started]
        for removal in zones.in_turn(unstarted, lambda removal: self._instances[removal.node]):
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
            elif not zones.allows(instance := self._instances[removal.node]):
                waiting[removal.node] = UnremovableReason.ZONE_BALANCE
            else:
                zones.remove(instance, is_certain=not (removal.pods or removal.awaited))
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


def live_reason(cluster: ScaleDownInput, name: str, now_s: float) -> UnremovableReason | None:
    """Apply the rules that `consolidate` lacks."""
    ledger, group = cluster.tables.ledger, cluster.groups[cluster.group_of[name]].group
    node = ledger.nodes[ledger.rows[name]]
    if is_multi_host_tpu(node) and not group.is_zero_or_max:
        return UnremovableReason.ATOMIC  # Its group would not delete the slice in one call.
    return UnremovableReason.BACKOFF if now_s < DrainBackoff.of(node).until else None
