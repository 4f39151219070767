"""Finds the step that a pod waits for, in the order in which a job takes them."""

import re
from collections.abc import Callable, Sequence
from functools import cache, cached_property

import msgspec

from springtide.base.timestamps import parse_timestamp
from springtide.engine.placement.schedulable import fill_nodes
from springtide.model.capacity_request import virtual_owner
from springtide.model.gang import GangApi, PodGroup
from springtide.model.node import Node
from springtide.model.overlay import Overlay
from springtide.model.pod import Pod
from springtide.model.step import Stall, Step
from springtide.model.storage import WAIT_FOR_FIRST_CONSUMER
from springtide.state.checks.events import PodEvents
from springtide.state.checks.evidence import (
    SCHEDULER_ERROR,
    has_only_begun,
    is_rejected_in_error,
    kubelet_word,
    quote,
)
from springtide.state.checks.scheduler_activity import SchedulerActivity, is_untried
from springtide.state.checks.steps.actors import Actors
from springtide.state.checks.steps.autoscalers import AutoscalerSteps
from springtide.state.checks.steps.operators import OperatorSteps
from springtide.state.checks.steps.queues import KUEUE, QueueSteps
from springtide.state.pod_owners import PodOwners
from springtide.state.queues.admission import AdmittedState
from springtide.wire.documents import DecodedInput
from springtide.wire.k8s.pod_specs import DEFAULT_SCHEDULER


class Prediction(msgspec.Struct, frozen=True, kw_only=True):
    """Where an unscheduled pod would go: it `fits` an existing node, or needs one of a `group`.

    That node is requested already if it `is_upcoming`. A group that is unknown is ''.
    """

    fits: bool = False
    group: str | None = None
    is_upcoming: bool = False


class PodSteps:
    """`is_blocked` says that a pod is known not to start, whichever volumes it gets."""

    def __init__(
        self, decoded: DecodedInput, state: AdmittedState, is_blocked: Callable[[Pod], object]
    ) -> None:
        self._decoded = decoded
        self._state = state
        self._is_blocked = is_blocked
        self._owners = owners = PodOwners(decoded)
        self.events = events = PodEvents(decoded)
        self.actors = actors = Actors(decoded, events)
        self._schedulers = SchedulerActivity(decoded, state)
        self.queues = QueueSteps(decoded, actors)
        self.operators = OperatorSteps(decoded, owners, events, actors)
        self.autoscalers = AutoscalerSteps(decoded, state.snapshot, events, actors)
        self._siblings: dict[object, Stall | None] = {}
        self._rejected_in_error = cache(lambda *key: is_rejected_in_error(state, *key))

    def stall(self, pod: Pod, prediction: Prediction) -> Stall | None:
        """Return the pod's next step, if that is overdue or has failed."""
        if pod.is_finished or pod.is_terminating or virtual_owner(pod):
            return None
        if pod.node_name:
            return self._kubelet(pod)
        if not self._owners.is_manifest(pod):
            return self._unscheduled(pod, prediction)
        # The missing pods of a workload all wait for the same.
        key = (
            pod.owner or pod.key,
            id(pod.spec),
            prediction,
            id(self._state.admissions.get(pod.uid)),
        )
        if key not in self._siblings:
            self._siblings[key] = self._unscheduled(pod, prediction)
        return self._siblings[key]

    def _unscheduled(self, pod: Pod, prediction: Prediction) -> Stall | None:
        admission, is_new = self._state.admissions.get(pod.uid), self._owners.is_manifest(pod)
        entry = self._owners.workload(pod) if is_new else None
        is_stored = not is_new or (entry is not None and not entry.is_manifest)
        is_withheld = pod.key in self._decoded.suspended_pods or pod.key in self._gated
        stall = self.queues.holder(admission) if admission and admission.holds_pods else None
        if admission and admission.system == KUEUE and is_stored and is_withheld:
            stall = stall or self.queues.kueue(pod, admission)
        if stall or self._state.holds(pod) or pod.key in self._denied:
            return stall
        if is_stored and not is_withheld:
            group = self._pod_group(pod)
            name = pod.spec.scheduler_name
            if group and (group.api, group.phase) == (GangApi.VOLCANO, "Pending"):
                fits = prediction.fits
                stall = self.queues.enqueued(group, name, _scheduler_pods(name)) if fits else None
            elif entry:
                workload = self.queues.workload(pod)
                released_s = parse_timestamp(workload.admitted_at) if workload else 0
                stall = self.operators.stall(
                    entry, released_s, "it has no PodGroup" * self._lacks_group(pod)
                )
            elif prediction.fits and pod.key in self._decoded.owed_labels:
                stall = self.autoscalers.labelled(pod, self._fitting_nodes(pod))
            elif not self._due_claims(pod):
                stall = self._scheduler(pod, group, prediction)
        stall = stall or self._volume(pod)
        if stall or prediction.group is None:
            return stall
        find = self.autoscalers.delivered if prediction.is_upcoming else self.autoscalers.requested
        return find(pod, prediction.group)

    def _scheduler(self, pod: Pod, group: PodGroup | None, prediction: Prediction) -> Stall | None:
        name, step, word, remedy = pod.spec.scheduler_name, Step.SCHEDULE, "", ""
        controller, is_error = _scheduler_pods(name), pod.scheduled_reason == SCHEDULER_ERROR
        if not (is_error or pod.key in self._pending):
            return None
        if pod.scheduled_message:
            if not (is_error or (prediction.fits and self._is_rejected_in_error(pod))):
                return None
            step = Step.RETRY
            word = f"it reports {quote(pod.scheduled_reason, pod.scheduled_message)}"
        elif is_untried(pod) and not self._schedulers.has_trace(name):
            word = "it has never reported on any pod, and may not be running"
            remedy = "Install it, or correct spec.schedulerName."
        elif not self._is_ignored(pod, controller, fits=prediction.fits):
            return None
        elif group and group.pending_reason:
            word = f'its PodGroup reports "{group.pending_reason}"'
        elif self._lacks_group(pod):
            word = f"its PodGroup {pod.gang_links[0].name} does not exist"
        return self.actors.stall(
            step,
            f'the scheduler "{name}"',
            parse_timestamp(pod.scheduled_since or pod.created),
            word=word,
            has_failed=is_error,
            controller=controller,
            remedy=remedy,
        )

    def _fitting_nodes(self, pod: Pod) -> list[Node]:
        state = self._state
        rows = state.tables.candidates(state.classifier.classify(pod))
        return [state.snapshot.ledger.nodes[row] for row in rows.tolist()]

    def _is_rejected_in_error(self, pod: Pod) -> bool:
        condition = pod.scheduled_reason, pod.scheduled_message, pod.scheduled_since
        return self._rejected_in_error(self._state.classifier.classify(pod), *condition)

    def _is_ignored(self, pod: Pod, controller: str, *, fits: bool) -> bool:
        schedulers = self._schedulers
        if is_untried(pod) and self.actors.outage(controller):
            return True
        if not (is_untried(pod) and schedulers.shows_attempts(pod, fits=fits)):
            return False
        if schedulers.has_passed(pod):
            # A scheduler with a queue of its own leaves a pod alone until there is room.
            return fits
        # Otherwise it may be working through older pods.
        active_s = parse_timestamp(schedulers.last_active(pod.spec.scheduler_name) or pod.created)
        return self.actors.is_overdue(Step.SCHEDULE, active_s)

    def _volume(self, pod: Pod) -> Stall | None:
        """Return the step of a provisioner that has to create one of the pod's volumes."""
        claims = self._new_claims(pod) if pod.spec.volumes else ()
        for key, provisioner, is_due in () if not claims or self._is_blocked(pod) else claims:
            label = f"PersistentVolumeClaim/{key}"
            event = next((item for name, item in self.events.of(pod) if name == label), None)
            has_failed = event is not None and event.is_warning
            since = "" if not is_due or self._owners.is_manifest(pod) else pod.created
            stall = self.actors.stall(
                Step.CREATE_VOLUME,
                f"the provisioner {provisioner}",
                parse_timestamp(since),
                word=f"claim {key} reports {quote(event.reason, event.message)}" if event else "",
                has_failed=has_failed,
                remedy="" if has_failed else "Check that it runs, and read its log.",
            )
            if stall:
                return stall
        return None

    def _new_claims(self, pod: Pod) -> list[tuple[str, str, bool]]:
        """Return the claims that need a new volume, their provisioners, and whether it is time."""
        claims = []
        for claim in self.events.unbound_claims(pod):
            storage_class = self._decoded.storage.classes.get(claim.class_name)
            if storage_class and storage_class.can_provision and not claim.volume:
                is_due = (
                    claim.selected_node or storage_class.binding_mode != WAIT_FOR_FIRST_CONSUMER
                )
                claims.append((claim.key, storage_class.provisioner, bool(is_due)))
        return claims

    def _due_claims(self, pod: Pod) -> bool:
        return bool(pod.spec.volumes) and any(item[2] for item in self._new_claims(pod))

    def _kubelet(self, pod: Pod) -> Stall | None:
        if not pod.is_starting:
            return None
        ledger, status = self._state.snapshot.ledger, pod.status_reason
        word, row = kubelet_word(pod, self.events.of(pod)), ledger.rows.get(pod.node_name)
        word = word and f"it reports {word}"
        remedy = "Correct what it reports." if word else "Read the kubelet's log on that node."
        if row is not None and not ledger.nodes[row].is_ready:
            word, remedy = "its node is not ready", "Repair the node, or delete the pod."
        elif claim := self._unallocated_claim(pod):
            word = f"its claim {claim} is not allocated, so it has not passed through the scheduler"
            remedy = "Replace spec.nodeName by a nodeSelector on kubernetes.io/hostname."
        elif status and status.reason == "PodInitializing":
            return None  # Its init containers run.
        elif word and has_only_begun(pod, self.events.of(pod)):
            remedy = "Wait, or read the kubelet's log on that node."
        since_s = parse_timestamp(pod.started or pod.scheduled_since or pod.created)
        actor = f"the kubelet of node {pod.node_name}"
        return self.actors.stall(Step.START, actor, since_s, word=word, remedy=remedy)

    def _unallocated_claim(self, pod: Pod) -> str:
        made, claims = dict(pod.made_claims), self._decoded.device_objects.claims
        keys = (f"{pod.namespace}/{c.claim or made.get(c.name)}" for c in pod.spec.device_claims)
        return next((key for key in keys if key in claims and not claims[key].allocation), "")

    def leaving(self, pods: Sequence[Pod]) -> Stall | None:
        """Return the step of pods that should be gone, if the room that they hold is enough."""
        state, stuck = self._state, self._terminating
        if not stuck:
            return None
        overlay = Overlay(state.snapshot.ledger)
        with overlay.trial():
            own = (pod.uid for pod in pods if pod.uid in overlay.ledger.holdings)
            overlay.release_all([*own, *(pod.uid for pod in stuck)])
            result = fill_nodes(pods, state.tables, overlay, state.classifier)
        nodes = {node for _, node in result.placed}
        holder = next((pod for pod in stuck if pod.node_name in nodes), None)
        if result.unplaced or holder is None:
            return None
        return self.actors.stall(
            Step.LEAVE,
            f"pod {holder.key}",
            parse_timestamp(holder.deleted),
            word=f"it is terminating, and still holds its room on node {holder.node_name}",
            remedy="Check that pod's finalizers, and the kubelet's log on its node.",
        )

    @cached_property
    def _terminating(self) -> list[Pod]:
        """A pod's deletion timestamp is the end of its grace period."""
        holdings = self._state.snapshot.ledger.holdings
        return [
            pod
            for pod in self._decoded.pods
            if pod.is_terminating
            and pod.uid in holdings
            and self.actors.is_overdue(Step.LEAVE, parse_timestamp(pod.deleted))
        ]

    def _pod_group(self, pod: Pod) -> PodGroup | None:
        keys = (
            *((pod.namespace, link.name) for link in pod.gang_links),
            pod.owner and pod.owner.uid,
        )
        return next(filter(None, map(self._pod_groups.get, keys)), None)

    def _lacks_group(self, pod: Pod) -> bool:
        is_listed = self._pod_groups or "PodGroup" in self._decoded.listed_kinds
        needs_one = pod.gang_links and pod.spec.scheduler_name == "volcano"
        return bool(is_listed and needs_one) and not self._pod_group(pod)

    @cached_property
    def _pod_groups(self) -> dict[object, PodGroup]:
        """Return the stored groups by namespace and name, and by the UID of their owner."""
        groups = [group for group in self._decoded.pod_groups if group.uid or group.phase]
        by_owner: dict[object, PodGroup] = {g.owner.uid: g for g in groups if g.owner}
        return by_owner | {(group.namespace, group.name): group for group in groups}

    @cached_property
    def _gated(self) -> set[str]:
        return {pod.key for pod in self._decoded.pods if pod.spec.scheduling_gates}

    @cached_property
    def _pending(self) -> set[str]:
        return {pod.key for pod in self._state.snapshot.pending}

    @cached_property
    def _denied(self) -> set[str]:
        return {pod.key for pod, _ in self._state.snapshot.denied}


def _scheduler_pods(name: str) -> str:
    """Return the expression for the names of a scheduler's own pods."""
    if name == DEFAULT_SCHEDULER:
        return "^kube-scheduler"
    return re.escape(name if "scheduler" in name else f"{name}-scheduler")
