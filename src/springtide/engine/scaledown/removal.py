"""Simulates successive node removals, so that no two count on the same free capacity."""

from collections import Counter, defaultdict
from collections.abc import Collection, Iterable, Iterator, Sequence
from copy import copy
from functools import partial
from itertools import groupby
from operator import attrgetter
from typing import Final, Self

import numpy as np
from msgspec.structs import replace

from springtide.base.resource_names import PODS
from springtide.engine.placement.account import Account
from springtide.engine.placement.classes import PodClass, PodRun, without_constraints
from springtide.engine.scaledown.device_memory import DeviceMemory
from springtide.engine.scaledown.drainability import DRAIN_TAINTS, DrainRules
from springtide.engine.scaledown.inputs import ScaleDownInput, ScaleDownOptions
from springtide.engine.scaledown.rescheduler import (
    Move,
    PlacementMemory,
    Rescheduler,
    classify_replacements,
)
from springtide.engine.scaledown.results import (
    NodeRemoval,
    Unremovable,
    UnremovableReason,
)
from springtide.model.columns import Bool
from springtide.model.ledger import Holding
from springtide.model.node import HOSTNAME_LABEL
from springtide.model.overlay import Overlay
from springtide.model.pod import Pod

_CAUSES_MAX: Final = 3


def destination_rows(cluster: ScaleDownInput) -> Bool:
    """Return which rows may receive pods."""
    ledger = cluster.tables.ledger
    rows = ~ledger.unschedulable[: ledger.count]
    unusable = ledger.rows.keys() & {*cluster.deleting, *cluster.excluded}
    rows[[*ledger.vacant, *(ledger.rows[name] for name in unusable)]] = False
    return rows


def cordon(
    cluster: ScaleDownInput, overlay: Overlay, rows: Collection[int], arrivals: Iterable[str] = ()
) -> None:
    """Release whatever on these rows affects placements on others. `arrivals` are holding UIDs."""
    ledger, has_constraints = overlay.ledger, cluster.classifier.has_inter_pod_rules
    is_shared = has_constraints or ledger.quotas.limits or cluster.tables.has_shared_devices
    if released := [row for row in rows if is_shared or row in ledger.claims]:
        residents = cluster.evictable.residents
        uids = (*(pod.uid for row in released for pod in residents.on(row)), *arrivals)
        overlay.release_all([uid for uid in uids if uid in ledger.holdings])
    # While it drains, a node still counts as a topology domain, except where taints are honored.
    for row in rows if has_constraints and cluster.may_honor_taints else ():
        node = ledger.nodes[row]
        overlay.replace_node(row, replace(node, taints=(*node.taints, *DRAIN_TAINTS)))


class RemovalSimulator:
    """Removes nodes in an overlay, which the caller reverts.

    If the removal `is_simultaneous`, all nodes are cordoned first and deleted last. If it
    `explains`, it says why a pod fits no node, which takes as long as the removal itself.
    """

    def __init__(
        self,
        cluster: ScaleDownInput,
        overlay: Overlay,
        options: ScaleDownOptions,
        now_s: float,
        memory: PlacementMemory | None = None,
        *,
        is_simultaneous: bool = False,
        explains: bool = False,
    ) -> None:
        self.options = options
        self.explains = explains
        self._now_s = now_s
        self.devices = DeviceMemory(cluster, options)
        self._is_simultaneous = is_simultaneous
        self.cluster = cluster
        self.overlay = overlay
        self._ledger = ledger = overlay.ledger
        self._rescheduler = Rescheduler(cluster.tables, overlay, memory or PlacementMemory())
        self.rules = DrainRules.of(cluster, options, now_s)
        self._arrivals: dict[int, list[Move]] = defaultdict(list)
        self._unconstrained: dict[PodClass, PodClass] = {}
        self._remaining = np.ones(ledger.count, np.bool_)
        self._is_destination = destination_rows(cluster)
        self._is_claimed = np.zeros(ledger.count, np.bool_)
        self._is_claimed[[ledger.rows[name] for name in cluster.claimed]] = True

    def pods_on(self, name: str) -> list[Pod]:
        """Return the node's own pods, then those moved to it."""
        return [*self.cluster.pods_on(name), *self.arrivals(name)]

    def arrivals(self, name: str) -> list[Pod]:
        """Return the pods moved to the node."""
        return [move.pod for move in self._arrivals[self._ledger.rows[name]]]

    def count_arrivals(self, name: str) -> int:
        return len(self._arrivals[self._ledger.rows[name]])

    def destinations(self) -> dict[str, str]:
        """Return the final node of each moved pod, by UID."""
        names = self._ledger.names
        return {move.pod.uid: names[row] for row, moves in self._arrivals.items() for move in moves}

    def moved_holdings(self) -> list[Holding]:
        """Return the room that the moved pods take on their final nodes."""
        return [move.holding for moves in self._arrivals.values() for move in moves]

    def classify(self, pods: Iterable[Pod]) -> Iterator[PodRun]:
        """Yield the pods in order, with the class of their replacements."""
        return classify_replacements(pods, self.cluster.classifier)

    def is_reserved(self, name: str) -> bool:
        """Return whether capacity on the node is held for pods that are not there yet."""
        columns, row = self._ledger.resources, self._ledger.rows[name]
        known = len(self.cluster.pods_on(name)) + self.count_arrivals(name)
        return name in self.cluster.kept or int(columns.used[columns.index(PODS), row]) != known

    def remove(self, name: str) -> NodeRemoval | Unremovable:
        """Remove the node if its pods may be evicted and fit elsewhere. Its own are listed first."""
        check = self.rules.check_in_turn(self.cluster.pods_on(name))
        by_class = groupby(self._arrivals[self._ledger.rows[name]], attrgetter("pod_class"))
        arrived = [(pod_class, [move.pod for move in moves]) for pod_class, moves in by_class]
        arrivals = [pod for _, run in arrived for pod in run]
        if obstacle := (
            check.blocked
            or self.rules.recheck(arrivals)
            or self.evacuate(name, check.pods, arrived=arrived)
        ):
            return obstacle
        pods = (*check.pods, *arrivals)
        group = self.cluster.groups.get(self.cluster.group_of.get(name, ""))
        return NodeRemoval(
            node=name,
            group=self.cluster.group_of.get(name, ""),
            pods=pods,
            awaited=check.awaited,
            is_atomic=group is not None and group.group.is_zero_or_max,
            is_risky=not self.rules.consume((*pods, *check.expendable)),
        )

    def destination_rows(self) -> Bool:
        """Return which rows may still receive pods."""
        return self._remaining & self._is_destination

    def cordon(self, name: str) -> None:
        """Cordon a node for a trial, which the caller reverts."""
        row = self._ledger.rows[name]
        cordon(
            self.cluster, self.overlay, [row], (move.holding.uid for move in self._arrivals[row])
        )

    def lack_of_room(self, name: str, pods: Sequence[Pod]) -> Unremovable | None:
        """Return a pod that is sure to be stranded. Unlike `evacuate`, this invalidates no table.

        Pods need a node that fits them apart from inter-pod rules, and those nodes enough in sum.
        """
        tables = self.cluster.tables
        allowed = self.destination_rows()
        allowed[self._ledger.rows[name]] = False
        needed, reach = Counter[str](), defaultdict[str, Bool](lambda: np.zeros_like(allowed))
        for pod_class, replicas in self.classify(pods):
            if self._cordon_may_help(pod_class):
                continue
            if pod_class not in self._unconstrained:
                self._unconstrained[pod_class] = without_constraints(pod_class)
            shape = self._unconstrained[pod_class]
            local, rows = tables.candidates_among(shape, allowed)
            is_short = not len(rows)
            for key, amount, free in () if is_short else Account(tables, local).summable():
                # A node that fits the pod without having a resource does not count that resource.
                if amount and free[rows].min() >= amount:
                    needed[key] += amount * len(replicas)
                    reach[key][rows] = True
                    is_short |= bool(needed[key] > free[reach[key]].sum())
            if is_short:
                causes = self._causes(shape, allowed) if self.explains else ""
                return Unremovable(UnremovableReason.NO_PLACE, replicas[0], detail=causes)
        return None

    def evacuate(
        self,
        name: str,
        pods: Sequence[Pod],
        *,
        arrived: Sequence[PodRun] = (),
        is_dry_run: bool = False,
    ) -> Unremovable | None:
        """Move these pods off the node and remove it, or change nothing and return why.

        Pods that have `arrived` follow the others, and try no node that they got before.
        """
        if self.is_reserved(name):
            return Unremovable(UnremovableReason.RESERVED)
        row, overlay = self._ledger.rows[name], self.overlay
        remaining = self._remaining.copy()
        remaining[row] = False
        allowed = remaining & self._is_destination
        overlay.fork()
        self.cordon(name)
        placed = self._rescheduler.place(
            self.classify(pods),
            arrived,
            partial(self.devices.safe_rows, rows=allowed),
            self._remaining,
        )
        if isinstance(placed, Pod) or is_dry_run:
            # The cordon may be a cause.
            causes = ""
            if isinstance(placed, Pod) and self.explains:
                ((pod_class, _),) = self.classify([placed])
                causes = self._causes(pod_class, allowed)
            overlay.revert()
            return self._stranded(placed, allowed, causes) if isinstance(placed, Pod) else None
        if self.cluster.classifier.has_inter_pod_rules and not self._is_simultaneous:
            overlay.vacate(row)
        overlay.commit()
        self._remaining = remaining
        del self._arrivals[row]
        for move in placed:
            self._arrivals[move.holding.row].append(move)
        return None

    def resumed(self) -> Self:
        """Apply simultaneous removals again after a revert, and return a copy that continues them."""
        assert self._is_simultaneous
        cordon(self.cluster, self.overlay, np.flatnonzero(~self._remaining).tolist())
        self.overlay.hold_all(self.moved_holdings())
        return self.fork(self.cluster)

    def fork(self, cluster: ScaleDownInput) -> Self:
        """Return a copy that continues from here, with the rules of this view of the cluster."""
        fork = copy(self)
        fork.rules = copy(self.rules)
        if cluster is not self.cluster:
            fork.cluster, fork.devices = cluster, DeviceMemory(cluster, self.options)
            fork.rules = DrainRules.of(cluster, self.options, self._now_s)
        fork.rules.allowed = self.rules.allowed.copy()
        fork._rescheduler = self._rescheduler.fork()  # noqa: SLF001 - a copy of itself
        fork._arrivals = defaultdict(  # noqa: SLF001 - as above
            list, {row: list(moves) for row, moves in self._arrivals.items()}
        )
        return fork

    def release_moved_pods(self) -> None:
        """Release the moved pods from their destinations. The caller reverts this."""
        self.overlay.release_all([holding.uid for holding in self.moved_holdings()])

    def _cordon_may_help(self, pod_class: PodClass) -> bool:
        """Return whether the pods of one node can keep the class off other nodes."""
        info, ledger = pod_class.info, self._ledger
        if pod_class.quota_namespace or pod_class.claims:
            return True
        terms = ledger.pod_index.anti_affinity_terms.values
        return self.cluster.tables.reads_other_nodes(pod_class) or any(
            terms[code].topology_key != HOSTNAME_LABEL
            for code in ledger.anti_affinity_against(info.namespace, info.labels)
        )

    def _stranded(self, pod: Pod, allowed: Bool, causes: str) -> Unremovable:
        """Explain why a pod found no node."""
        ((pod_class, _),) = self.classify([pod])
        downgrade = self.devices.downgrade(pod, pod_class, allowed)
        return downgrade or Unremovable(UnremovableReason.NO_PLACE, pod, detail=causes)

    def _causes(self, pod_class: PodClass, allowed: Bool) -> str:
        """Count the remaining nodes by why they reject a pod, the most frequent causes first.

        Before them come the nodes that would take it, but go to pending pods.
        """
        tables, counts = self.cluster.tables, Counter[str]()
        claimed = self._is_claimed & ~allowed
        for rejection, rows in tables.rejections(pod_class, below=len(allowed)).items():
            counts[rejection.uncounted_text] += int(allowed[rows].sum())
            claimed[rows] = False
        counts["needed for other evicted pods"] = int(allowed.sum()) - counts.total()
        causes = [("needed for pending pods", int(claimed.sum())), *counts.most_common()]
        return ", ".join([f"{n} {text}" for text, n in causes if n > 0][:_CAUSES_MAX])
