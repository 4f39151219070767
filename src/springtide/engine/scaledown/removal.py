"""Simulates successive node removals, so that no two count on the same free capacity."""

from collections import defaultdict
from collections.abc import Iterable, Iterator, Sequence
from itertools import groupby
from operator import attrgetter
from typing import Final

import numpy as np
from msgspec.structs import replace

from springtide.base.resource_names import PODS
from springtide.base.taints import Taint
from springtide.engine.scaledown.drainability import DrainRules, is_workload
from springtide.engine.scaledown.eligibility import DELETION_TAINT, EligibilityChecker
from springtide.engine.scaledown.inputs import ScaleDownInput, ScaleDownOptions
from springtide.engine.scaledown.rescheduler import PlacementMemory, PodRun, Rescheduler, as_pending
from springtide.engine.scaledown.results import NodeRemoval, Unremovable, UnremovableReason
from springtide.model.overlay import Overlay
from springtide.model.pod import Pod

_TRAITS: Final = attrgetter("spec", "namespace", "owner", "labels", "annotations")
_DRAINING: Final = Taint(key=DELETION_TAINT, effect="NoSchedule")


class RemovalSimulator:
    """Removes nodes in an overlay, which the caller reverts."""

    def __init__(
        self,
        cluster: ScaleDownInput,
        overlay: Overlay,
        options: ScaleDownOptions,
        now_s: float,
        memory: PlacementMemory | None = None,
    ) -> None:
        self.cluster = cluster
        self.overlay = overlay
        self._ledger = ledger = overlay.ledger
        self._rescheduler = Rescheduler(cluster.tables, overlay, memory or PlacementMemory())
        self.rules = DrainRules(
            cluster.evictable.budgets, cluster.pod_groups, options, now_s, cluster.controllers
        )
        # The pods moved to each row, by the UIDs of their holdings.
        self._arrivals: dict[int, dict[str, Pod]] = defaultdict(dict)
        self._remaining = np.ones(ledger.count, np.bool_)
        self._is_destination = ~ledger.unschedulable[: ledger.count]
        unusable = ledger.rows.keys() & {*cluster.deleting, *cluster.excluded}
        self._is_destination[[*ledger.vacant, *(ledger.rows[name] for name in unusable)]] = False

    def pods_on(self, name: str) -> list[Pod]:
        """Return the node's own pods, then those moved to it."""
        row = self._ledger.rows[name]
        return [*self.cluster.evictable.residents.on(row), *self._arrivals[row].values()]

    def destinations(self) -> dict[str, str]:
        """Return the final node of each moved pod, by UID."""
        names = self._ledger.names
        return {
            pod.uid: names[row] for row, pods in self._arrivals.items() for pod in pods.values()
        }

    def classify(self, pods: Iterable[Pod]) -> Iterator[PodRun]:
        """Yield the pods in order, with the class of their replacements."""
        classify = self.cluster.classifier.found
        for _, alike in groupby(pods, _TRAITS):
            run = list(alike)
            first, pod_class = run[0], classify(as_pending(run[0]))
            if first.spec.volumes or first.spec.device_claims or pod_class.appearance:
                # Claims and extenders may tell replicas apart.
                yield from ((classify(as_pending(pod)), [pod]) for pod in run)
            else:
                yield pod_class, run

    def is_reserved(self, name: str) -> bool:
        """Return whether capacity on the node is held for pods that are not there yet."""
        columns = self._ledger.resources
        held = int(columns.used[columns.index(PODS), self._ledger.rows[name]])
        return name in self.cluster.kept or held != len(self.pods_on(name))

    def remove(self, name: str) -> NodeRemoval | Unremovable:
        """Remove the node if its pods may be evicted and fit elsewhere."""
        row = self._ledger.rows[name]
        check = self.rules.check(self.cluster.evictable.residents.on(row))
        arrivals = self._arrivals[row].values()
        pods = (*check.pods, *arrivals)
        if obstacle := check.blocked or self.rules.recheck(arrivals) or self.evacuate(name, pods):
            return obstacle
        return NodeRemoval(
            node=name,
            group=self.cluster.group_of.get(name, ""),
            pods=pods,
            awaited=check.awaited,
            is_risky=not self.rules.consume(pods),
        )

    def evacuate(self, name: str, pods: Sequence[Pod]) -> Unremovable | None:
        """Move these pods off the node and remove it, or change nothing and return why."""
        if self.is_reserved(name):
            return Unremovable(UnremovableReason.RESERVED)
        row, overlay = self._ledger.rows[name], self.overlay
        remaining = self._remaining.copy()
        remaining[row] = False
        overlay.fork()
        self._release(row)
        placed = self._rescheduler.place(
            self.classify(pods), remaining & self._is_destination, self._remaining
        )
        if isinstance(placed, Pod):
            overlay.revert()
            return Unremovable(UnremovableReason.NO_PLACE, placed)
        if self.cluster.classifier.has_rules_between:
            overlay.vacate(row)
        overlay.commit()
        self._remaining = remaining
        del self._arrivals[row]
        for pod, holding in placed:
            self._arrivals[holding.row][holding.uid] = pod
        return None

    def _release(self, row: int) -> None:
        """Release whatever on this row affects placements on other rows."""
        ledger, overlay = self._ledger, self.overlay
        uids = [
            *(pod.uid for pod in self.cluster.evictable.residents.on(row)),
            *self._arrivals[row],
        ]
        if self.cluster.classifier.has_rules_between:
            overlay.release_all(uids)
            # While it drains, the node still counts as a topology domain.
            node = ledger.nodes[row]
            overlay.renew_node(row, replace(node, taints=(*node.taints, _DRAINING)))
        elif ledger.quotas.limits or row in ledger.claims or self.cluster.tables.has_shared_devices:
            overlay.release_all(uids)


def immovable_nodes(cluster: ScaleDownInput, options: ScaleDownOptions, now_s: float) -> set[str]:
    """Return the group nodes that device pods need, even if all other device nodes are removed."""
    ledger = cluster.tables.ledger
    checker = EligibilityChecker(cluster, options, now_s)
    names = (cluster.group_of.keys() & ledger.rows.keys()) - {*cluster.deleting, *cluster.excluded}
    by_use = sorted(
        (used, name) for name in names if (used := checker.utilization(name)) and used.has_devices
    )
    overlay = Overlay(ledger)
    with overlay.trial():
        simulator = RemovalSimulator(cluster, overlay, options, now_s)

        def workload(name: str) -> list[Pod]:
            return [pod for pod in simulator.pods_on(name) if is_workload(pod, now_s)]

        pinned = {
            name for _, name in by_use if any(map(simulator.rules.protection, workload(name)))
        }
        staying = [
            name
            for _, name in by_use
            if name not in pinned and simulator.evacuate(name, workload(name))
        ]
        return pinned | {
            name
            for name in staying
            if any(each.asks for each, _ in simulator.classify(workload(name)))
        }
