"""Finds destinations for the pods of a node that is being removed.

Pods go by descending priority, and first try the node that they got last time. Otherwise device pods
take the highest-scoring node, and other pods the next feasible one in round-robin order. If that
strands a pod, they are placed again with the hardest first.
"""

from collections.abc import Callable, Iterable, Iterator, Sequence
from itertools import count, groupby, repeat
from typing import Final

import msgspec
import numpy as np
from msgspec.structs import replace

from springtide.base import annotations
from springtide.engine.placement.account import class_size
from springtide.engine.placement.best_fit import by_score
from springtide.engine.placement.classes import PodClass, PodClassifier, PodRun
from springtide.engine.placement.result import Placement, holding_of
from springtide.engine.placement.table import FITS
from springtide.engine.placement.tables import ClassTables
from springtide.model.columns import Bool, Rows
from springtide.model.ledger import Holding
from springtide.model.overlay import Overlay
from springtide.model.pod import Pod

_ALLOCATION_SUFFIXES: Final = (
    annotations.NODE,
    annotations.RESERVED_AT,
    annotations.BIND_PHASE,
    annotations.BIND_TIME,
    "-devices-allocated",
    "-devices-to-allocate",
)


class PlacementMemory(msgspec.Struct):
    """Outlives a simulation: the index of the last match, and two generations of node names by pod UID."""

    last_index: int = 0
    hints: dict[str, str] = {}
    old_hints: dict[str, str] = {}

    def age(self) -> None:
        """Drop the hints that were not used since the previous call."""
        self.hints, self.old_hints = {}, self.hints


class Move(msgspec.Struct, frozen=True, gc=False):
    """A pod, with the class and the holding of its replacement."""

    pod: Pod
    pod_class: PodClass
    holding: Holding


class _Run(msgspec.Struct, frozen=True):
    pod_class: PodClass
    pods: list[Pod]
    is_hinted: bool


def as_pending(pod: Pod) -> Pod:
    """Return the pod as its controller would recreate it: without a node or allocated devices."""
    retained = pod.annotations and {
        key: value
        for key, value in pod.annotations.items()
        if not key.endswith(_ALLOCATION_SUFFIXES)
    }
    return replace(
        pod,
        node_name="",
        nominated_node="",
        annotations=retained,
        made_claims=(),
        is_init_done=False,
    )


def classify_replacements(pods: Iterable[Pod], classifier: PodClassifier) -> Iterator[PodRun]:
    """Yield the pods in order, with the class of their replacements."""
    return classifier.classify_copies(pods, as_pending)


def hardest_first(runs: Iterable[PodRun], tables: ClassTables, allowed: Bool) -> list[PodRun]:
    """Sort by the number of allowed nodes that fit, then by descending size."""
    by_size = sorted(runs, key=lambda run: class_size(run[0]), reverse=True)
    return sorted(by_size, key=lambda run: int(allowed[tables.candidates(run[0])].sum()))


class Rescheduler:
    """Places pods in an overlay. Their holdings get fresh UIDs, so the old ones may remain."""

    def __init__(
        self,
        tables: ClassTables,
        overlay: Overlay,
        memory: PlacementMemory,
        uids: Iterator[str] | None = None,
    ) -> None:
        self._tables = tables
        self._overlay = overlay
        self._memory = memory
        self._uids = uids or map("moved-{}".format, count())
        self._placed: list[Move] = []

    def fork(self) -> Rescheduler:
        """Return a rescheduler that continues from here, with a memory of its own."""
        memory = replace(self._memory, hints=dict(self._memory.hints))
        return Rescheduler(self._tables, self._overlay, memory, self._uids)

    def place(
        self,
        hinted: Iterable[PodRun],
        others: Iterable[PodRun],
        allowed: Callable[[Sequence[Pod]], Bool],
        remaining: Bool,
    ) -> list[Move] | Pod:
        """Place all pods on the rows allowed for them, or return one that does not fit.

        Only the `hinted` ones first try the node that they got last time.
        """
        runs = [_Run(pod_class, pods, is_hinted=True) for pod_class, pods in hinted]
        runs += [_Run(pod_class, pods, is_hinted=False) for pod_class, pods in others]
        # Round robin counts only the nodes that have not been removed.
        ring = np.flatnonzero(remaining)
        self._placed = []
        stranded = self._place_by_priority(runs, allowed, ring)
        if stranded is None or not self._may_fit_in_another_order(runs):
            return stranded or self._placed
        self._overlay.release_all([move.holding.uid for move in self._placed])
        self._placed = []
        again = ((run.pod_class, run.pods) for run in runs)
        for pod_class, pods in hardest_first(again, self._tables, remaining):
            if unplaced := self._search(pod_class, pods, allowed(pods), ring):
                return unplaced[0]
        return self._placed

    def _may_fit_in_another_order(self, runs: Sequence[_Run]) -> bool:
        return bool(self._placed) and len({run.pod_class for run in runs}) > 1

    def _place_by_priority(
        self,
        runs: Sequence[_Run],
        allowed: Callable[[Sequence[Pod]], Bool],
        ring: Rows,
    ) -> Pod | None:
        stranded = None
        for _, peers in groupby(sorted(runs, key=_precedence), _precedence):
            rest = []
            for pod_class, same in groupby(peers, lambda run: run.pod_class):
                hinted, others = list[Pod](), list[Pod]()
                for run in same:
                    (hinted if run.is_hinted else others).extend(run.pods)
                rows = allowed(hinted + others)
                rest.append((pod_class, self._follow_hints(pod_class, hinted, rows) + others, rows))
            for pod_class, replicas, rows in rest:
                if unplaced := self._search(pod_class, replicas, rows, ring):
                    stranded = stranded or unplaced[0]
                    break
        return stranded

    def _follow_hints(self, pod_class: PodClass, pods: list[Pod], allowed: Bool) -> list[Pod]:
        """Return the pods that have no usable hint."""
        memory, rows = self._memory, self._tables.ledger.rows
        uids = [pod.uid for pod in pods]
        old = map(memory.old_hints.get, uids, repeat("")) if memory.old_hints else repeat("")
        names = list(map(memory.hints.get, uids, old, strict=False))
        usable = {name: rows[name] for name in set(names) if name in rows and allowed[rows[name]]}
        if not usable:
            return pods
        is_local = self._is_node_local(pod_class)
        unplaced = []
        batch: dict[int, Pod] = {}
        for pod, name in zip(pods, names, strict=True):
            row = usable.get(name)
            if row in batch:
                self._hold_batch(pod_class, batch)
                batch = {}
            if row is None or self._tables.table(pod_class).code[row] != FITS:
                unplaced.append(pod)
            elif is_local:
                batch[row] = pod
            elif placement := self._tables.fit(pod_class, row):
                self._hold(pod, pod_class, placement)
            else:
                unplaced.append(pod)
        self._hold_batch(pod_class, batch)
        return unplaced

    def _search(self, pod_class: PodClass, pods: list[Pod], allowed: Bool, ring: Rows) -> list[Pod]:
        """Return the pods that do not fit."""
        tables, memory = self._tables, self._memory
        while pods:
            local, rows = tables.candidates_among(pod_class, allowed)
            cut = len(rows) and rows.searchsorted(ring[(memory.last_index + 1) % len(ring)])
            rows = np.concatenate((rows[cut:], rows[:cut]))
            if len(rows) and self._is_node_local(pod_class):
                batch = dict(zip(rows[: len(pods)].tolist(), pods, strict=False))
                self._hold_batch(pod_class, batch)
                pods = pods[len(batch) :]
            elif placement := tables.first_fit(local, by_score(rows, tables.scores(local)[rows])):
                self._hold(pods[0], pod_class, placement)
                pods = pods[1:]
            else:
                if len(rows):
                    # The class's own table explains the failure, so it needs the exact rejections.
                    tables.confirm(pod_class, rows)
                break
            memory.last_index = int(ring.searchsorted(self._placed[-1].holding.row))
        return pods

    def _is_node_local(self, pod_class: PodClass) -> bool:
        """Return whether the table is exact, and a placement changes no other row of it."""
        return not (
            pod_class.device_requests
            or pod_class.claims
            or pod_class.info.has_pod_constraints
            or self._tables.claims_devices(pod_class)
        )

    def _hold(self, pod: Pod, pod_class: PodClass, placement: Placement) -> None:
        holding = holding_of(next(self._uids), pod_class, placement)
        self._overlay.hold(holding)
        self._placed.append(Move(pod, pod_class, holding))
        self._memory.hints[pod.uid] = self._tables.ledger.names[holding.row]

    def _hold_batch(self, pod_class: PodClass, batch: dict[int, Pod]) -> None:
        """Place one pod on each of these rows."""
        if len(batch) <= 1:
            for row, pod in batch.items():
                self._hold(pod, pod_class, Placement(row=row))
            return
        template, names = holding_of("", pod_class, Placement(row=0)), self._tables.ledger.names
        holdings = [replace(template, uid=next(self._uids), row=row) for row in batch]
        self._overlay.hold_copies(holdings)
        self._placed += map(Move, batch.values(), repeat(pod_class), holdings)
        self._memory.hints.update({pod.uid: names[row] for row, pod in batch.items()})


def _precedence(run: _Run) -> int:
    return -run.pods[0].spec.priority
