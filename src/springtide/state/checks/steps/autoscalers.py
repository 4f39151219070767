"""The steps of a node autoscaler: to request a node, to deliver it, and to label it."""

from collections.abc import Sequence
from functools import cached_property
from typing import TYPE_CHECKING, Final

from springtide.base.annotations import BOOKING_LABEL
from springtide.base.formatting import format_age
from springtide.base.timestamps import parse_timestamp
from springtide.engine.scaleup.device_causes import DeviceCauses
from springtide.engine.scheduler.framework.requests import pod_requests
from springtide.engine.templates.builder import NodeTemplate
from springtide.model.accelerators import accelerator_family
from springtide.model.event import InputEvent
from springtide.model.node import Node
from springtide.model.node_labels import KARPENTER_POOL
from springtide.model.pod import Pod
from springtide.model.scale_up_status import ScaleUpStatus
from springtide.model.step import Stall, Step
from springtide.state.checks.events import FAILED_SCALE_UP, NO_SCALE_UP, PodEvents
from springtide.state.checks.scale_ups import autoscaler_statuses, has_status
from springtide.state.checks.steps.actors import Actors, reported
from springtide.state.snapshot import ClusterSnapshot
from springtide.wire.documents import DecodedInput
from springtide.wire.k8s.pool_kinds import AKS_NODE_POOL, GKE_NODE_POOL

if TYPE_CHECKING:
    from springtide.wire.autoscaler_status import AutoscalerStatus

AUTOSCALER: Final = "the autoscaler"
"""Cluster Autoscaler or Springtide's, which write the same status and events."""
KARPENTER: Final = "Karpenter"
AFTER_FAILURE: Final = "Wait for the next try, correct the failure, or allow other zones or types."
PRIORITY_MIN: Final = -10
REFUSAL_S: Final = 10 * 60
"""Both repeat their event on a pod every five minutes."""
_NO_DEVICES: Final = "ResourceNotRegistered"
_PODS: Final = {
    AUTOSCALER: "cluster-autoscaler|springtide-autoscaler",
    KARPENTER: "^karpenter(-[a-z0-9]{4,10}){1,2}$",
}
_REASONS: Final = {
    AUTOSCALER: frozenset({NO_SCALE_UP, FAILED_SCALE_UP, "TriggeredScaleUp"}),
    # EKS Auto Mode runs it under another name. No scheduler's event gets this far.
    KARPENTER: frozenset({"FailedScheduling", "Nominated"}),
}


class AutoscalerSteps:
    def __init__(
        self, decoded: DecodedInput, snapshot: ClusterSnapshot, events: PodEvents, actors: Actors
    ) -> None:
        self._decoded = decoded
        self._snapshot = snapshot
        self._events = events
        self._actors = actors
        self._groups = {item.group.name: item for item in snapshot.groups}

    def actor(self, group: str) -> str:
        """Return who scales a group, or '' if the input shows no autoscaler."""
        template = self._groups[group].template if group in self._groups else None
        if isinstance(template, NodeTemplate) and KARPENTER_POOL in template.node.labels:
            return KARPENTER
        return AUTOSCALER if self._has_autoscaler else ""

    def requested(self, pod: Pod, group: str) -> Stall | None:
        """Return the step for a pod that needs a new node of a group, which may be unknown."""
        status = self._decoded.scale_ups.get(group, ScaleUpStatus())
        actor, event = self._last_event(pod, self.actor(group))
        if not actor:
            return None
        is_waiting = pod.scheduled_reason == "Unschedulable"
        since_s = parse_timestamp(pod.scheduled_since or pod.created) if is_waiting else 0
        step, word, remedy = Step.ADD_NODE, reported(event), ""
        outage = self._outage if actor == AUTOSCALER else ""
        if has_failed := bool(outage or self._actors.outage(_PODS[actor])):
            word = outage
        elif status.failure:
            word, remedy = f"the scale-up of {group} failed: {status.failure}", AFTER_FAILURE
        elif event and self._is_refusal(event):
            has_failed, remedy = True, "Correct what it reports."
        elif actor == AUTOSCALER and pod.spec.priority < PRIORITY_MIN:
            word = f"by default it adds none for a priority below {PRIORITY_MIN}"
            has_failed, remedy = True, "Raise the priority."
        elif status.is_growing or status.requested or status.young:
            return None
        elif event and not event.is_warning and event.reason != NO_SCALE_UP:
            step, since_s = Step.JOIN, event.seen_s
        return self._actors.stall(
            step,
            actor,
            since_s,
            word=word,
            has_failed=has_failed,
            controller=_PODS[actor],
            remedy=remedy,
        )

    def delivered(self, pod: Pod, group: str) -> Stall | None:
        """Return the step for a pod that waits for a node of a group, if Karpenter waits in vain."""
        status = self._decoded.scale_ups.get(group)
        if not status or not status.stalled:
            return None
        name, cause = status.stalled[0]
        ledger = self._snapshot.ledger
        row, word = ledger.rows[name], f"its node {name} reports {cause}"
        remedy = f"Repair or delete node {name}; Karpenter launches no other in its place."
        for resource in filter(
            accelerator_family, pod_requests(pod.spec) if _NO_DEVICES in cause else ()
        ):
            if fault := self._device_causes.fault_on(row, resource, "by its NodeClaim"):
                word = f"it reports {_NO_DEVICES}, as {fault.cause}"
                if fault.repair and not self._device_causes.peer_size(row, resource):
                    remedy = f"A new node would fail alike; {fault.repair}."
        since_s = parse_timestamp(ledger.nodes[row].created)
        return self._actors.stall(
            Step.JOIN, KARPENTER, since_s, word=word, has_failed=True, remedy=remedy
        )

    def labelled(self, pod: Pod, fitting: Sequence[Node]) -> Stall | None:
        """Return the step for a pod that fits these nodes, one of which needs its booking's label."""
        label = f"{BOOKING_LABEL}={self._decoded.owed_labels[pod.key]}"
        since_s = parse_timestamp(pod.scheduled_since or pod.created)
        # Nothing was due while the pod waited for a new node.
        ready_s = min((parse_timestamp(n.ready_since or n.created) for n in fitting), default=0)
        return self._actors.stall(
            Step.LABEL,
            AUTOSCALER,
            max(since_s, ready_s) if since_s else 0,
            word=f"it selects {label}",
            controller=_PODS[AUTOSCALER],
            remedy="Check that Springtide's autoscaler runs, or put that label on a node with room.",
        )

    def _last_event(self, pod: Pod, actor: str) -> tuple[str, InputEvent | None]:
        """Return the latest event of an autoscaler, with its name. The group's own one counts first."""
        by_actor: dict[str, InputEvent] = {}
        for _, event in self._events.of(pod):
            for name, reasons in _REASONS.items():
                if event.reason in reasons or name.split()[-1].lower() in event.component:
                    by_actor.setdefault(name, event)
        # Beside each other, each refuses the pods that the other serves.
        is_shown = self._has_node_pools if actor == KARPENTER else bool(actor)
        if actor in by_actor or is_shown or not by_actor:
            return actor, by_actor.get(actor)
        return next(iter(by_actor.items()))

    def _is_refusal(self, event: InputEvent) -> bool:
        if event.reason == FAILED_SCALE_UP:
            # The status says which groups still work.
            return not has_status(self._decoded)
        is_current = self._events.now_s - event.seen_s <= REFUSAL_S
        return is_current and (event.is_warning or event.reason == NO_SCALE_UP)

    @cached_property
    def _outage(self) -> str:
        """Return why no autoscaler that writes a status is working, as a clause; or ''."""
        return min(map(self._status_outage, autoscaler_statuses(self._decoded)), default="")

    def _status_outage(self, status: "AutoscalerStatus") -> str:
        from springtide.wire.autoscaler_status import is_stale  # noqa: PLC0415 - rarely needed

        health, now_s = status.cluster_wide.health, self._events.now_s
        if (written_s := parse_timestamp(health.last_probe_time)) and is_stale(status, now_s):
            return f"its status is {format_age(now_s - written_s)} old"
        if health.status == "Unhealthy":
            return (
                "it reports the cluster as Unhealthy, and does nothing until more nodes are ready"
            )
        return status.message and f'it reports "{status.message}"'

    @cached_property
    def _has_node_pools(self) -> bool:
        return any(kind == "NodePool" for kind, _, _ in self._decoded.pool_objects)

    @cached_property
    def _has_autoscaler(self) -> bool:
        """GKE and AKS run theirs out of sight, for the pools that turn it on."""
        is_managed = any(
            (kind == AKS_NODE_POOL and value.get("enableAutoScaling"))
            or (kind == GKE_NODE_POOL and (value.get("autoscaling") or {}).get("enabled"))
            for kind, value, _ in self._decoded.pool_objects
        )
        return is_managed or has_status(self._decoded) or bool(self._actors.pods(_PODS[AUTOSCALER]))

    @cached_property
    def _device_causes(self) -> DeviceCauses:
        snapshot, decoded = self._snapshot, self._decoded
        residents = snapshot.evictable.residents
        return DeviceCauses(snapshot.ledger, residents, decoded.device_objects, decoded.daemon_sets)
