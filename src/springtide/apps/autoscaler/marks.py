"""Holds promised room in the cluster: a label steers a job to it, and a soft taint keeps others off.

Each simulation derives all marks anew, which also cleans up after a crash. A pod that selects a label
is planned without it, and the label follows the plan.
"""

import asyncio
from collections.abc import Collection, Iterable, Sequence
from typing import Final

import msgspec
from msgspec.structs import replace

from springtide.apps.autoscaler.context import AutoscalerContext
from springtide.apps.autoscaler.steering import WRITERS
from springtide.base.annotations import BOOKING_LABEL
from springtide.base.taints import HELD_TAINT, Taint
from springtide.edge.cluster import (
    ClusterError,
    ConflictError,
    MetadataPatch,
    NotFoundError,
    ObjectRef,
    node_ref,
)
from springtide.engine.placement.schedulable import fill_nodes
from springtide.engine.scaleup.plan_types import ScaleUpPlan
from springtide.model.capacity_request import ProvisioningRequest
from springtide.model.overlay import Overlay
from springtide.model.pod import Pod
from springtide.state.booking_labels import labels_in_use, node_labels, selected_label, unpinned
from springtide.state.cache import ClusterCache
from springtide.state.cluster_state import ClusterState

TAINTS_PER_LOOP_MAX: Final = 64


class MarkChange(msgspec.Struct, frozen=True):
    """One write to a node: a `label` to set or, if empty, to remove; or a taint to add or remove."""

    node: ObjectRef
    label: str | None = None
    added: Taint | None = None
    removed: Taint | None = None


def label_for(request: ProvisioningRequest) -> str:
    return f"v1-{request.uid}"


class MarkPlanner:
    """Serves one simulation. `labels` and `held` are the marks that nodes are to have, by name.

    The taints of other nodes than its `own` may be those of another autoscaler.
    """

    def __init__(self, cache: ClusterCache, own: Collection[str], *, may_taint: bool) -> None:
        self.taintable = own if may_taint else ()
        self._own = own
        self.held: set[str] = set()
        self._cache = cache
        self._followers: dict[str, str] = {}
        self._current = node_labels(cache.nodes.values())
        self.labels: dict[str, str] = {}
        if self._current:
            requests, unbound = cache.objects.provisioning_requests, cache.unbound.values()
            self.labels = labels_in_use(self._current, unbound, requests, cache.pods_on)

    def keep(self, label: str, nodes: Iterable[str]) -> None:
        self.labels |= {name: label for name in nodes if name in self._cache.nodes}

    def unpin(self, state: ClusterState) -> ClusterState:
        """Return the state in which a pod that selects a label fits any node that can get it."""
        snapshot, pods = state.snapshot, {}
        for pod in snapshot.pending:
            if label := selected_label(pod):
                self._followers[pod.uid] = label
                pods[pod.uid] = pod
        if not pods:
            return state
        taken = set(self.labels.values())
        pods = {uid: unpinned(pod, taken) for uid, pod in pods.items()}
        gangs = tuple(
            replace(
                gang,
                pending=tuple(replace(m, pod=pods.get(m.pod.uid, m.pod)) for m in gang.pending),
            )
            for gang in snapshot.gangs
        )
        pending = tuple(pods.get(pod.uid, pod) for pod in snapshot.pending)
        return replace(state, snapshot=replace(snapshot, pending=pending, gangs=gangs))

    def follow(self, plan: ScaleUpPlan | None, state: ClusterState, overlay: Overlay) -> None:
        """Label a node for each unpinned pod that has room, also if it may cause no scale-up.

        A pod that gets neither room nor a new node gets one on which its scheduler can preempt.
        """
        if not self._followers:
            return
        ledger = overlay.ledger
        nodes = {pod.uid: node for pod, node in plan.on_existing} if plan else {}
        steps = plan.steps if plan else ()
        served = {pod.uid for step in steps for node in step.nodes for pod in node.pods}
        pods = [
            pod
            for pod in state.snapshot.pending
            if pod.uid in self._followers and pod.uid not in nodes
        ]
        with overlay.trial():
            unheld = [pod for pod in pods if pod.uid not in ledger.holdings]
            unplaced = fill_nodes(unheld, state.tables, overlay, state.classifier).unplaced
            rejected = (pod for pod in unplaced if pod.scheduled_reason and pod.uid not in served)
            stuck = [pod for pod in rejected if pod.spec.may_preempt]
            self._place_over_lower(stuck, state, overlay)
            held = (pod.uid for pod in pods if pod.uid in ledger.holdings)
            nodes |= {uid: ledger.names[ledger.holdings[uid].row] for uid in held}
        for uid, label in self._followers.items():
            if nodes.get(uid) in self._cache.nodes:
                self.labels.setdefault(nodes[uid], label)

    def _place_over_lower(self, pods: Sequence[Pod], state: ClusterState, overlay: Overlay) -> None:
        """Place pods where those of a lower priority run. The scheduler chooses the victims."""
        # From the lowest up, so that no pod counts on the room of one that it cannot preempt.
        for priority in sorted({pod.spec.priority for pod in pods}):
            lower = (pod.uid for pod in self._cache.pods_below(priority) if pod.node_name)
            overlay.release_all([uid for uid in lower if uid in overlay.ledger.holdings])
            alike = [pod for pod in pods if pod.spec.priority == priority]
            fill_nodes(alike, state.tables, overlay, state.classifier)

    def changes(self) -> list[MarkChange]:
        nodes = self._cache.nodes
        labels = [
            MarkChange(node_ref(name, uid=nodes[name].uid), label=self.labels.get(name, ""))
            for name in sorted(self._current.keys() | self.labels.keys())
            if self._current.get(name) != self.labels.get(name)
        ]
        tainted = {
            name: taint
            for name in self._own
            for taint in nodes[name].taints
            if taint.key == HELD_TAINT.key
        }
        added = [
            MarkChange(node_ref(name, uid=nodes[name].uid), added=HELD_TAINT)
            for name in sorted(self.held - tainted.keys())
            if name in self.taintable
        ]
        removed = [
            MarkChange(node_ref(name, uid=nodes[name].uid), removed=tainted[name])
            for name in sorted(tainted.keys() - self.held)
        ]
        return [*labels, *[*removed, *added][:TAINTS_PER_LOOP_MAX]]


def follow_pods(cache: ClusterCache, state: ClusterState) -> list[MarkChange]:
    """Return the labels that pending pods need on the nodes that exist, without any plan.

    Nothing is removed, because only a whole simulation knows which marks the bookings need.
    """
    marks, overlay = MarkPlanner(cache, (), may_taint=False), Overlay(state.snapshot.ledger)
    marks.follow(None, marks.unpin(state), overlay)
    return [change for change in marks.changes() if change.label]


async def write_marks(context: AutoscalerContext, changes: Sequence[MarkChange]) -> dict[str, str]:
    """Return why labels could not be set, by their value. A failure is left to the next loop."""
    queue, failures, errors = iter(changes), {}, []

    async def write() -> None:
        for change in queue:
            if not context.may_write:
                break
            try:
                await _write(context, change)
            except ClusterError as error:
                failures[change.label or ""] = str(error)
                if not isinstance(error, ConflictError | NotFoundError):
                    errors.append(str(error))

    await asyncio.gather(*(write() for _ in changes[:WRITERS]))
    if errors:
        context.metrics.errors.labels("apiCallError").inc()
        context.log("marks_not_written", is_fault=True, message=errors[0])
    return {label: error for label, error in failures.items() if label}


async def _write(context: AutoscalerContext, change: MarkChange) -> None:
    if change.added:
        await context.cluster.taint(change.node, change.added)
    elif change.removed:
        await context.cluster.untaint(change.node, change.removed)
    else:
        patch = MetadataPatch(labels={BOOKING_LABEL: change.label or None})
        await context.cluster.patch(change.node, patch)
