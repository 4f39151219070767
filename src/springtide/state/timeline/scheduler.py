"""The steps of the scheduler, and of the provisioners of volumes that it waits for."""

from collections.abc import Callable, Sequence
from functools import cached_property
from typing import Final

from msgspec.structs import replace

from springtide.base.timestamps import parse_timestamp
from springtide.model.gang import GANG_SCHEDULER, PodGroup
from springtide.model.pod import Pod
from springtide.model.step import Delay, Stall, Step
from springtide.model.storage import WAIT_FOR_FIRST_CONSUMER, VolumeClaim
from springtide.model.timeline import Mark, Stage, Timeline, due, quote, undated
from springtide.state.cluster_state import ClusterState
from springtide.state.timeline.actors import Actors, is_race
from springtide.state.timeline.events import RECENT_S, PodEvents
from springtide.state.timeline.facts import GATED, NEEDS_VOLUME, Timelines
from springtide.state.timeline.names import scheduler_name
from springtide.state.timeline.room import Room, node_facts
from springtide.state.timeline.scheduler_absence import (
    ABSENCE_REMEDY,
    SchedulerAbsence,
    scheduler_pods,
)
from springtide.state.timeline.scheduler_activity import SchedulerActivity, is_untried
from springtide.wire.documents import DecodedInput
from springtide.wire.k8s.pod_specs import DEFAULT_SCHEDULER

SCHEDULER_ERROR: Final = "SchedulerError"


class SchedulerSteps:
    """`is_blocked` says that a pod is known not to start, whichever volumes it gets."""

    def __init__(
        self,
        decoded: DecodedInput,
        state: ClusterState,
        timelines: Timelines,
        actors: Actors,
        *,
        events: PodEvents,
        is_blocked: Callable[[Pod], object],
    ) -> None:
        self._decoded = decoded
        self._state = state
        self._timelines = timelines
        self._actors = actors
        self._events = events
        self._is_blocked = is_blocked
        self._activity = SchedulerActivity(decoded, state)
        self.room = Room(decoded, state, timelines)
        self._absence = SchedulerAbsence(decoded, self._activity, actors, self.room)

    def unless_absent(
        self, step: Stall | Delay | None, pod: Pod, *, is_new: bool
    ) -> Stall | Delay | None:
        """Return the pod's `step`, or else that of a scheduler which evidently does not run."""
        name = pod.spec.scheduler_name
        if self._activity.is_built_in(name):
            return step
        if isinstance(step, Stall) and step.actor != scheduler_name(pod):
            return step
        evidence = self._absence.of_status(name)
        # What has happened to this pod says more than what has happened to another.
        if not (evidence or isinstance(step, Stall)):
            evidence = self._absence.of_neglect(name)
        # A stored pod has its own timeline, which may show that the scheduler works all the same.
        if not evidence and is_new:
            evidence = self._actors.outage(scheduler_pods(name))
        # A scheduler that has never left a trace may as well be misspelled.
        if not (evidence and self._activity.has_trace(name)):
            return step
        late = (
            step
            if isinstance(step, Stall)
            else Stall(step=Step.SCHEDULE, actor=scheduler_name(pod))
        )
        word = f"that scheduler does not run: {evidence}"
        return replace(late, word=word, remedy=ABSENCE_REMEDY, has_failed=True)

    def schedule(self, pod: Pod, *, fits: bool) -> Stall | Delay | None:
        """Return the step for a stored pod that its queue has released."""
        is_error = pod.scheduled_reason == SCHEDULER_ERROR
        # The gang scheduler also has to evict for a pod that does not fit, and to end a hold.
        is_abandoned = pod.spec.scheduler_name == GANG_SCHEDULER and bool(
            pod.scheduled_message and self._actors.outage(scheduler_pods(GANG_SCHEDULER))
        )
        if self.awaited_claim(pod) or not (is_error or is_abandoned or pod.key in self.pending):
            return None
        if pod.scheduled_reason == GATED:
            return self._ungated(pod, fits=fits)
        if pod.scheduled_message:
            return self._retry(pod) if is_error or is_abandoned or fits else None
        return self._first_attempt(pod, fits=fits)

    def _first_attempt(self, pod: Pod, *, fits: bool) -> Stall | Delay | None:
        name, word, remedy = pod.spec.scheduler_name, "", ""
        group = self.pod_group(pod)
        is_unseen = is_untried(pod) and not self._activity.has_trace(name)
        if is_unseen:
            word = "it has never reported on any pod, and may not be running"
            remedy = "Install it, or correct spec.schedulerName."
        elif not self._is_ignored(pod, fits=fits):
            return None
        elif group and group.pending_reason:
            word = f'its PodGroup reports "{group.pending_reason}"'
        elif self.lacks_group(pod):
            word = f"its PodGroup {pod.gang_links[0].name} does not exist"
        timeline = self._timelines.of_pod(pod)
        # kube-scheduler would have rejected a pod without room. The others may leave it alone.
        if fits and name != DEFAULT_SCHEDULER:
            timeline = timeline.plus(self.room.facts(pod))
        fact = timeline.word(Stage.SCHEDULE)
        if fact and fact.mark is Mark.WARNING:
            word, remedy = f"the pod reports {fact.word}", "Correct what it reports."
            # The warning may be from a part of that scheduler, or from a bystander.
            if is_unseen:
                remedy += " If that is not the cause, check spec.schedulerName."
        return self._judge(Step.SCHEDULE, pod, timeline, word=word, remedy=remedy)

    def enqueue(self, pod: Pod, group: PodGroup) -> Stall | Delay | None:
        """Return the step for a job that has room, and whose PodGroup is Pending."""
        name, now_s = pod.spec.scheduler_name, self._timelines.now_s
        changes = self.room.facts(pod)
        times = [parse_timestamp(group.created), *(fact.at_s for fact in changes)]
        timeline = Timeline([due(Stage.QUEUE, at_s) for at_s in times if at_s], now_s)
        is_current = all(self._actors.is_overdue(Step.ADMIT, fact.at_s) for fact in changes)
        reason = self._refusal(group) or group.pending_reason
        return self._actors.judge(
            Step.ADMIT,
            "Volcano's scheduler" if name == "volcano" else scheduler_name(pod),
            timeline,
            word=reason and f'its PodGroup is Pending: "{reason}"',
            has_failed=bool(group.pending_reason) and is_current,
            controller=scheduler_pods(name),
        )

    def _refusal(self, group: PodGroup) -> str:
        """Return why Volcano does not enqueue a group, which only its events tell; or ''."""
        for _, event in self._events.of_group(group):
            # A refusal has the type Normal, but is repeated like a warning while it lasts.
            is_recent = self._timelines.now_s - event.seen_s <= RECENT_S
            repeats_condition = "tasks in gang unschedulable" in event.message
            if event.reason == "Unschedulable" and is_recent and not repeats_condition:
                return event.message
        return ""

    def volume(self, pod: Pod, *, is_stored: bool) -> Stall | Delay | None:
        """Return the step of a provisioner that has to create one of the pod's volumes."""
        claims = self._new_claims(pod)
        # The scheduler asks for no volume while it cannot place the pod, so nothing is due yet.
        if not claims or self._is_blocked(pod):
            return None
        whole = self._timelines.of_pod(pod)
        for claim in claims:
            timeline = self._of_claim(whole, claim, pod)
            fact = timeline.word(Stage.VOLUME)
            has_failed = fact is not None and fact.mark is Mark.WARNING
            if not (is_stored and self._is_due(claim)):
                timeline = timeline.plus([undated(Stage.VOLUME)])
                if not has_failed:
                    continue
            if step := self._actors.judge(
                Step.CREATE_VOLUME,
                f"the provisioner {self._decoded.storage.classes[claim.class_name].provisioner}",
                timeline,
                has_failed=has_failed,
                remedy="" if has_failed else "Check that it runs, and read its log.",
            ):
                return step
        return None

    def _of_claim(self, whole: Timeline, claim: VolumeClaim, pod: Pod) -> Timeline:
        label = f"PersistentVolumeClaim/{claim.key}"
        facts = [f for f in whole.facts if f.stage is not Stage.VOLUME or f.subject == label]
        ledger = self._state.snapshot.ledger
        if (row := ledger.rows.get(claim.selected_node or "")) is not None:
            facts += node_facts([ledger.nodes[row]])
        # A pod that has been rejected got its node later.
        is_dated = any(fact.text == NEEDS_VOLUME for fact in facts)
        if claim.selected_node and pod.scheduled_reason and not is_dated:
            facts.append(undated(Stage.VOLUME))
        return Timeline(facts, whole.now_s)

    def _retry(self, pod: Pod) -> Stall | Delay | None:
        """A rejection that the input does not explain is a doubt, which `evidence` reports."""
        is_error = pod.scheduled_reason == SCHEDULER_ERROR and not is_race(pod.scheduled_message)
        change = self.room.superseding(pod)
        is_down = self._actors.outage(scheduler_pods(pod.spec.scheduler_name))
        if not (is_error or change or is_down):
            return None
        timeline = self._timelines.of_pod(pod).plus([change] if change and not is_error else [])
        word = f"it reports {quote(pod.scheduled_reason, pod.scheduled_message)}"
        if change and not is_error:
            word = f"it has not tried again since {change.subject} {change.word}"
        return self._judge(Step.RETRY, pod, timeline, word=word, has_failed=is_error)

    def _ungated(self, pod: Pod, *, fits: bool) -> Stall | Delay | None:
        """Nothing dates the removal of a gate, but Kueue removes its own as it admits a job."""
        if not (fits and self._timelines.workload(pod)):
            return None
        return self._judge(Step.RETRY, pod, self._timelines.of_pod(pod))

    def _judge(
        self,
        step: Step,
        pod: Pod,
        timeline: Timeline,
        *,
        word: str = "",
        remedy: str = "",
        has_failed: bool = False,
    ) -> Stall | Delay | None:
        return self._actors.judge(
            step,
            scheduler_name(pod),
            timeline,
            word=word,
            has_failed=has_failed,
            controller=scheduler_pods(pod.spec.scheduler_name),
            remedy=remedy,
        )

    def _is_ignored(self, pod: Pod, *, fits: bool) -> bool:
        activity, name = self._activity, pod.spec.scheduler_name
        if not is_untried(pod):
            return False
        if self._actors.outage(scheduler_pods(name)):
            return True
        if name == DEFAULT_SCHEDULER and not activity.shows_attempts(pod, fits=fits):
            return False
        if activity.has_passed(pod):
            # A scheduler with a queue of its own leaves a pod alone until there is room.
            return fits
        # Otherwise it may be working through older pods.
        active_s = parse_timestamp(activity.last_active(name) or pod.created)
        return self._actors.is_overdue(Step.SCHEDULE, active_s)

    def _new_claims(self, pod: Pod) -> Sequence[VolumeClaim]:
        """Return the claims that need a new volume."""
        classes, claims = self._decoded.storage.classes, []
        for claim in self._events.unbound_claims(pod) if pod.spec.volumes else ():
            storage_class = classes.get(claim.class_name)
            if storage_class and storage_class.can_provision and not claim.volume:
                claims.append(claim)
        return claims

    def _is_due(self, claim: VolumeClaim) -> bool:
        """Return whether a volume is asked for, as by the volume controller's `syncUnboundClaim`."""
        mode = self._decoded.storage.classes[claim.class_name].binding_mode
        return bool(claim.selected_node) or mode != WAIT_FOR_FIRST_CONSUMER

    def awaited_claim(self, pod: Pod) -> VolumeClaim | None:
        """Return a claim of the pod whose volume is being provisioned."""
        return next(filter(self._is_due, self._new_claims(pod)), None)

    def pod_group(self, pod: Pod) -> PodGroup | None:
        keys = (
            *((pod.namespace, link.name) for link in pod.gang_links),
            pod.owner and pod.owner.uid,
        )
        return next(filter(None, map(self._pod_groups.get, keys)), None)

    def lacks_group(self, pod: Pod) -> bool:
        is_listed = self._pod_groups or "PodGroup" in self._decoded.listed_kinds
        needs_one = pod.gang_links and pod.spec.scheduler_name == "volcano"
        return bool(is_listed and needs_one) and not self.pod_group(pod)

    @cached_property
    def _pod_groups(self) -> dict[object, PodGroup]:
        """Return the stored groups by namespace and name, and by the UID of their owner."""
        groups = [group for group in self._decoded.pod_groups if group.uid or group.phase]
        by_owner: dict[object, PodGroup] = {g.owner.uid: g for g in groups if g.owner}
        return by_owner | {(group.namespace, group.name): group for group in groups}

    @cached_property
    def pending(self) -> set[str]:
        return {pod.key for pod in self._state.snapshot.pending}
