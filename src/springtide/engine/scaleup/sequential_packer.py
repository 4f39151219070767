"""Bin packing of one pod at a time, with each new node as an overlay row.

This is the reference for `batch_packer`. It is used under a namespace quota, and for the pods whose
rules `batch_rules` cannot reduce. New nodes are indexed from 0; existing nodes have negative indices.
"""

from collections.abc import Sequence

import numpy as np
from msgspec.structs import replace

from springtide.engine.placement.classes import PodClass
from springtide.engine.placement.result import Placement, holding_of
from springtide.engine.placement.table import FITS
from springtide.engine.placement.tables import ClassTables
from springtide.engine.scaleup.assignments import NOT_SIMULATED, PodAssignments
from springtide.engine.scaleup.batches import PodBatch
from springtide.engine.scaleup.estimation_context import (
    DeviceTotals,
    EstimationContext,
    device_totals,
)
from springtide.engine.scaleup.limits import EstimationLimiter
from springtide.engine.scheduler.framework.pod_topology_spread import SPREAD_MISMATCH
from springtide.model.accelerators import is_accelerator_driver
from springtide.model.claim_usage import DeviceId
from springtide.model.columns import Rows
from springtide.model.node import HOSTNAME_LABEL
from springtide.model.pod import Pod
from springtide.model.rejection import Rejection


class SequentialPacker:
    """The new nodes of one estimate as rows of an overlay that the caller reverts."""

    def __init__(self, context: EstimationContext) -> None:
        self._context = context
        self._existing = context.overlay.ledger.count
        self._rows: list[int] = []
        self._used: dict[int, list[Placement]] = {}
        self._last_match = 0
        self.placed = PodAssignments()
        self.claimed: set[DeviceId] = set()

    def place_on_added(self, batch: PodBatch) -> Sequence[Pod]:
        """Place pods on the nodes added so far and return those that did not fit."""
        pods, rows = batch.pods, np.array(self._rows, np.intp)
        while pods and self._rows and (count := self._place_in_turn(rows, pods, batch)):
            pods = pods[count:]
        return pods

    def place_on_new(
        self, batch: PodBatch, pods: Sequence[Pod], limiter: EstimationLimiter
    ) -> bool:
        """Place pods on the last node, then on new ones; return False at the node limit."""
        added_before, tables = len(self._rows), self._context.tables
        for index, pod in enumerate(pods):
            if self._rows and self._place_on_last(pod, batch):
                continue
            if len(self._rows) > added_before and _is_node_local(batch.pod_class, tables):
                return self._repeat_last(batch, pods[index:], limiter)
            if self._rows and self._rows[-1] not in self._used:
                return True
            if not limiter.permit():
                return False
            self._add()
            if not self._try_place(pod, batch, self._rows[-1]):
                return True
        return True

    def place_extrapolated(
        self, batch: PodBatch, pods: Sequence[Pod], limiter: EstimationLimiter
    ) -> bool:
        """Fill one new node and extrapolate the node count for the remaining pods."""
        if not limiter.permit():
            return False
        self._add()
        per_node = 0
        while per_node < len(pods) and self._try_place(pods[per_node], batch, self._rows[-1]):
            per_node += 1
        if not per_node:
            return True
        first = len(self._rows)
        _, is_within_limit = self.placed.extrapolate(
            batch, pods[per_node:], limiter, per_node=per_node, first=first
        )
        return is_within_limit

    def name(self, index: int) -> str:
        """Return a node's name; extrapolated nodes get a placeholder."""
        if index < 0:
            return self._context.overlay.ledger.names[self._existing + index]
        if index >= len(self._rows):
            return f"{NOT_SIMULATED} {index - len(self._rows)}"
        return self._context.name(index)

    def device_totals(self) -> tuple[DeviceTotals, ...]:
        """Return device capacity and usage of the non-empty nodes, by family."""
        ledger = self._context.overlay.ledger
        views = (
            ledger.view(row, family)
            for row in sorted(self._used)
            for family, _ in self._context.template.inventories
        )
        return device_totals((view, 1) for view in views if view is not None)

    def _add(self) -> None:
        self._rows.append(self._context.add(self._context.name(len(self._rows))))

    def _repeat_last(
        self, batch: PodBatch, pods: Sequence[Pod], limiter: EstimationLimiter
    ) -> bool:
        """Fill new nodes like the last one, which is full with only this batch's pods."""
        placements = self._used[self._rows[-1]]
        for index, pod in enumerate(pods):
            if (position := index % len(placements)) == 0:
                if not limiter.permit():
                    return False
                self._add()
            self._hold(pod, batch, replace(placements[position], row=self._rows[-1]))
        return True

    def _place_on_last(self, pod: Pod, batch: PodBatch) -> bool:
        """Place the pod on the last node or, if hostname spread forbids that, on any other."""
        last = self._rows[-1]
        result = self._place_on(pod, batch, last)
        if not isinstance(result, Rejection):
            return True
        if not _spreads_over_hostnames(pod) or not any(
            SPREAD_MISMATCH in text for text in result.reasons
        ):
            return False
        others = np.delete(np.arange(self._context.overlay.ledger.count), last)
        return self._place_in_turn(others, [pod], batch) > 0

    def _place_in_turn(self, rows: Rows, pods: Sequence[Pod], batch: PodBatch) -> int:
        """Place the pods that one run of the filters allows, after the last match; count them."""
        ledger, tables = self._context.overlay.ledger, self._context.tables
        fitting = np.zeros(ledger.count, np.bool_)
        fitting[rows] = tables.table(batch.pod_class).code[rows] == FITS
        # Cordoned nodes are skipped even for pods that tolerate the taint.
        open_rows = np.flatnonzero(fitting & ~ledger.unschedulable[: ledger.count])
        order = np.argsort((open_rows - self._last_match - 1) % ledger.count, kind="stable")
        is_local = _is_node_local(batch.pod_class, tables)
        place, count = tables.allocate if is_local else tables.place, 0
        for row in open_rows[order].tolist():
            if isinstance(placement := place(batch.pod_class, row), Placement):
                self._hold(pods[count], batch, placement)
                self._last_match, count = row, count + 1
                if count == len(pods) or not is_local:
                    break
        return count

    def _try_place(self, pod: Pod, batch: PodBatch, row: int) -> bool:
        return not isinstance(self._place_on(pod, batch, row), Rejection)

    def _place_on(self, pod: Pod, batch: PodBatch, row: int) -> Placement | Rejection:
        placement = self._context.tables.place(batch.pod_class, row)
        if isinstance(placement, Placement):
            self._hold(pod, batch, placement)
        return placement

    def _hold(self, pod: Pod, batch: PodBatch, placement: Placement) -> None:
        self._context.overlay.hold(holding_of(pod.uid, batch.pod_class, placement))
        self._used.setdefault(placement.row, []).append(placement)
        self.claimed.update(
            (use.driver, use.pool, use.device)
            for held in placement.device_claims
            for use in held.allocation.devices
            if is_accelerator_driver(use.driver)
        )
        self.placed.add(batch, (pod,), [placement.row - self._existing])


def _is_node_local(pod_class: PodClass, tables: ClassTables) -> bool:
    """Return whether a pod on one copy of the template leaves the others as they are for its class.

    The copies share every domain but the hostname, so affinity that one satisfies holds on all.
    """
    rules = pod_class.info.spec.neighbours
    return not (
        pod_class.claims
        or pod_class.quota_namespace
        or pod_class.extender_key
        or pod_class.info.default_selector is not None
        or rules.hard_spread
        or any(term.topology_key == HOSTNAME_LABEL for term in rules.affinity)
        or any(term.topology_key != HOSTNAME_LABEL for term in rules.anti_affinity)
        or reads_node_names(pod_class)
        # A placement names the DRA devices of its node, so it cannot be repeated on another.
        or tables.claims_devices(pod_class)
    )


def reads_node_names(pod_class: PodClass) -> bool:
    """Return whether the class depends on node names, which rules out extrapolation."""
    info = pod_class.info
    terms = info.spec.required_node_terms or ()
    return (
        bool(info.node_name)
        or any(key == HOSTNAME_LABEL for key, _ in info.spec.node_selector)
        or any(term.fields for term in terms)
        or any(part.key == HOSTNAME_LABEL for term in terms for part in term.expressions)
    )


def _spreads_over_hostnames(pod: Pod) -> bool:
    return any(
        constraint.topology_key == HOSTNAME_LABEL for constraint in pod.spec.neighbours.spread
    )
