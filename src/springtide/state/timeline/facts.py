"""Collects the dated facts about a job. No step searches the input for a time or a word itself."""

from collections import defaultdict
from collections.abc import Callable, Iterable, Iterator, Sequence
from functools import cache, cached_property
from typing import Final

from springtide.base.patterns import lazy_pattern
from springtide.base.timestamps import parse_timestamp
from springtide.model.event import InputEvent
from springtide.model.kueue import Workload
from springtide.model.pod import Pod
from springtide.model.timeline import Fact, Mark, Stage, Timeline
from springtide.state.gang_evictions import evictions_by_workload
from springtide.state.pod_owners import PodOwners, top_name, workload_name
from springtide.state.timeline.containers import container_facts
from springtide.state.timeline.events import (
    FAILED_SCALE_UP,
    NO_SCALE_UP,
    PodEvents,
    is_from_scheduler,
)
from springtide.state.timeline.names import (
    AUTOSCALER,
    KARPENTER,
    KUEUE,
    controller_name,
    kubelet_name,
    scheduler_name,
)
from springtide.wire.documents import DecodedInput
from springtide.wire.gang_records import EVICTED_FIELD
from springtide.wire.k8s import schema
from springtide.wire.k8s.controllers.ownership import Ownership, implied_owners
from springtide.wire.k8s.custom_objects import conditions_of
from springtide.wire.k8s.workloads import WorkloadEntry, WorkloadKey

GATED: Final = "SchedulingGated"
PULLING: Final = "Pulling"
NEEDS_VOLUME: Final = "needs a volume"
PULLED: Final = "Pulled"
CHANGING_OWNERSHIP: Final = "VolumePermissionChangeInProgress"
_KUBELET_PROGRESS: Final = frozenset({PULLING, PULLED, "SuccessfulAttachVolume"})
_NODE_REQUESTS: Final = {"TriggeredScaleUp": AUTOSCALER, "Nominated": KARPENTER}
# EKS Auto Mode runs Karpenter under another name.
_AUTOSCALERS: Final = _NODE_REQUESTS | {
    NO_SCALE_UP: AUTOSCALER,
    FAILED_SCALE_UP: AUTOSCALER,
    "FailedScheduling": KARPENTER,
}
NODE_CLAIM: Final = lazy_pattern(r"nodeclaim/([a-z0-9.-]*[a-z0-9])")


class Timelines:
    """Gives the parts of a job's timeline. A step that concerns one pod reads none of its siblings."""

    def __init__(self, decoded: DecodedInput, owners: PodOwners, events: PodEvents) -> None:
        self._decoded = decoded
        self._owners = owners
        self._events = events
        self._ownership = cache(self._ownership_in)
        self._children = cache(self._children_in)
        self._evictions = cache(lambda: evictions_by_workload(decoded))
        self._by_owner = cache(self._owned_in)

    @property
    def now_s(self) -> float:
        return self._events.now_s

    def of_pod(self, pod: Pod) -> Timeline:
        """Return the facts about a pod, its containers, claims and node claims, and its admission."""
        facts = [*self._admission(pod), *self._claims(pod), *self._pod_events(pod)]
        entry = self._owners.workload(pod)
        if not self._owners.is_manifest(pod):
            facts += _pod_facts(pod, controller_name(entry) if entry else "")
        elif entry and not entry.is_manifest:
            facts += self._creation(entry)
        return Timeline(facts, self.now_s)

    def of_workload(self, entry: WorkloadEntry, pod: Pod | None = None) -> Timeline:
        """Return the facts about a stored workload and its children, and the admission of its `pod`."""
        facts = list(self._admission(pod)) if pod else []
        actors = {}
        for member in self._owners.family(entry):
            actors[member.key.label] = controller_name(member)
            facts += (*self._creation(member), *_conditions(member))
        for label, event in self._events.of_workload(entry):
            actor = KUEUE if "kueue" in event.component else actors[label]
            facts.append(_reported(event, label, Stage.CREATE, actor))
        return Timeline(facts, self.now_s)

    def is_evicted(self, entry: WorkloadEntry) -> bool | None:
        """Return whether the gang scheduler has evicted a workload, or None if that is unreadable."""
        if self._owners.outermost(entry).key.label in self._evictions():
            return True
        return None if any(p.field == EVICTED_FIELD for p in self._decoded.problems) else False

    def pods(self, entry: WorkloadEntry) -> Sequence[Pod]:
        """Return the stored pods of a workload at any depth, with those that have ended."""
        return self._ownership(entry.key.namespace).pods.get(entry.key, ())

    def children(self, entry: WorkloadEntry) -> list[WorkloadEntry]:
        """Return the stored workloads that a workload owns at any depth, also through a pod."""
        return list(self._children(entry.key.namespace).get(entry.key, ()))

    def siblings(self, pod: Pod) -> Sequence[Pod]:
        """Return the stored pods of a pod's controller."""
        if pod.owner is None:
            return ()
        return self._by_owner(pod.namespace).get((pod.owner.kind, pod.owner.name), ())

    def pods_named(self, kind: str, namespace: str, name: str) -> Sequence[Pod]:
        """Like `pods`, for a workload that the input may show only through its pods."""
        if entry := self._owners.named(kind, namespace, name):
            return self.pods(entry)
        return self._by_owner(namespace).get((kind, name), ())

    def in_namespace(self, namespace: str) -> Sequence[Pod]:
        """Return the stored pods of a namespace."""
        return self._by_namespace.get(namespace, ())

    def has_failed_pods(self, namespace: str) -> bool:
        """Return whether it is worth looking for the earlier attempts of a job."""
        return namespace in self._with_failed_pods

    def workload(self, pod: Pod) -> Workload | None:
        """Return Kueue's Workload for a pod."""
        return self._find_workload(pod) if self._decoded.kueue else None

    def _creation(self, entry: WorkloadEntry) -> Iterator[Fact]:
        workload, label = entry.workload, entry.key.label
        parent = self._owners.parent(entry)
        actor = controller_name(parent) if parent else ""
        yield from _done(
            Stage.SUBMIT, workload.metadata.creation_timestamp, actor, label, "created"
        )
        # The controller sets it anew when the Job is resumed.
        if isinstance(workload, schema.Job):
            started = workload.status.start_time
            yield from _done(Stage.CREATE, started, controller_name(entry), label, "started")

    def _admission(self, pod: Pod) -> Iterator[Fact]:
        if (workload := self.workload(pod)) is None:
            return
        label = f"Workload/{workload.namespace}/{workload.name}"
        yield from _done(Stage.QUEUE, workload.queued, KUEUE, label, f"queued in {workload.queue}")
        yield from _done(Stage.QUEUE, workload.evicted_at, KUEUE, label, "evicted")
        if workload.reserved_at != workload.admitted_at:
            yield from _done(Stage.QUEUE, workload.reserved_at, KUEUE, label, "got its quota")
        yield from _done(Stage.QUEUE, workload.admitted_at, KUEUE, label, "admitted")

    def _claims(self, pod: Pod) -> Iterator[Fact]:
        storage = self._decoded.storage
        for claim in self._events.claims(pod):
            label = f"PersistentVolumeClaim/{claim.key}"
            yield from _done(Stage.VOLUME, claim.created, "", label, "created")
            if volume := storage.volumes.get(claim.volume):
                yield from _done(
                    Stage.VOLUME, volume.created, volume.driver, label, "got its volume"
                )

    def _pod_events(self, pod: Pod) -> Iterator[Fact]:
        requested: dict[str, float] = {}
        for label, event in self._events.of(pod):
            if label.startswith("PersistentVolumeClaim/"):
                requested[label] = min(event.first_s, requested.get(label, event.first_s))
                yield _reported(event, label, Stage.VOLUME, event.component)
            elif label != f"Pod/{pod.key}":
                continue
            elif actor := _autoscaler_of(event, pod):
                yield from self._scale_up(event, label, actor)
            elif pod.node_name:
                is_other = event.component not in {"", "kubelet"}
                yield _kubelet_event(
                    event, label, event.component if is_other else kubelet_name(pod)
                )
            else:
                yield _reported(event, label, Stage.SCHEDULE, event.component)
        # Nothing else tells when the scheduler chose a node for a claim.
        for label, at_s in requested.items():
            if at_s:
                yield Fact(
                    stage=Stage.VOLUME, at_s=at_s, actor="", subject=label, text=NEEDS_VOLUME
                )

    def _scale_up(self, event: InputEvent, label: str, actor: str) -> Iterator[Fact]:
        mark = None
        if event.reason in _NODE_REQUESTS:
            mark = Mark.TRIED
        elif event.reason == NO_SCALE_UP:
            mark = Mark.WARNING
        yield _reported(event, label, Stage.NODE, actor, mark)
        named = NODE_CLAIM.search(event.message)
        for claim in self._decoded.node_claims if named else ():
            if named and claim.name == named[1]:
                state = claim.error or claim.awaited
                yield Fact(
                    stage=Stage.NODE,
                    mark=Mark.NOTE,
                    at_s=min(claim.created_s, event.first_s),
                    actor=actor,
                    subject=f"NodeClaim/{claim.name}",
                    text=f"created; {state}" if state else "created",
                )

    def _owned_in(self, namespace: str) -> dict[tuple[str, str], list[Pod]]:
        owned = defaultdict(list)
        for pod in self._by_namespace.get(namespace, ()):
            kind, _, name = workload_name(pod).split("/", 2)
            names = {(kind, name), *(("PodGroup", link.name) for link in pod.gang_links)}
            if pod.owner:
                kind, _, name = top_name(pod).split("/", 2)
                names.add((kind, name))
                names |= {(pod.owner.kind, pod.owner.name), *implied_owners(pod.owner, pod.labels)}
            for owner in names:
                owned[owner].append(pod)
        return owned

    def _children_in(self, namespace: str) -> dict[WorkloadKey, list[WorkloadEntry]]:
        children = defaultdict(list)
        for key, ancestors in self._ownership(namespace).ancestors.items():
            for ancestor in ancestors:
                children[ancestor].append(self._decoded.workloads[key])
        return children

    def _ownership_in(self, namespace: str) -> Ownership:
        workloads = self._decoded.workloads
        own = {key: entry for key, entry in workloads.items() if key.namespace == namespace}
        return Ownership(own, self._by_namespace.get(namespace, ()))

    @cached_property
    def _by_namespace(self) -> dict[str, list[Pod]]:
        pods = defaultdict(list)
        for pod in self._decoded.pods:
            pods[pod.namespace].append(pod)
        return pods

    @cached_property
    def _with_failed_pods(self) -> set[str]:
        return {pod.namespace for pod in self._decoded.pods if pod.phase == "Failed"}

    @cached_property
    def _find_workload(self) -> Callable[[Pod], Workload | None]:
        from springtide.state.kueue.jobs import workload_finder  # noqa: PLC0415 - slow to load

        return workload_finder(self._decoded)


def milestones(pods: Iterable[Pod]) -> Iterator[Fact]:
    """Yield what each pod has last reached, as preconditions of the pods that come after it."""
    for pod in pods:
        latest = max(pod.created, pod.bound, pod.started, ended(pod))
        if pod.ready == "True":
            latest = max(latest, pod.ready_since)
        yield from _done(Stage.CREATE, latest, "", f"Pod/{pod.key}", "changed")


def ended(pod: Pod) -> str:
    """Return when a pod finished, or '' if it has not or the time is unknown."""
    if not pod.is_finished:
        return ""
    exits = (item.last_exit.finished for item in pod.container_statuses if item.last_exit)
    return max(exits, default="") or pod.ready_since


def _pod_facts(pod: Pod, creator: str) -> Iterator[Fact]:
    label, scheduler = f"Pod/{pod.key}", scheduler_name(pod)
    yield from _done(Stage.SUBMIT, pod.created, creator, label, "created")
    # The condition keeps the time of the first rejection, after which an autoscaler may act.
    if pod.scheduled_reason not in {"", GATED} and (at_s := parse_timestamp(pod.scheduled_since)):
        yield Fact(
            stage=Stage.NODE,
            at_s=at_s,
            actor=scheduler,
            subject=label,
            reason=pod.scheduled_reason,
            message=pod.scheduled_message,
        )
    for report in pod.reports:
        yield Fact(
            stage=Stage.SCHEDULE,
            mark=Mark.WARNING,
            at_s=parse_timestamp(report.since),
            actor="",
            subject=label,
            reason=report.reason,
            message=report.message,
            is_standing=True,
        )
    if not pod.node_name:
        return
    kubelet = kubelet_name(pod)
    yield from _done(Stage.SCHEDULE, pod.bound, scheduler, label, f"bound to node {pod.node_name}")
    if pod.started != pod.bound:
        yield from _done(Stage.START, pod.started, kubelet, label, "reached its node")
    yield from container_facts(pod)
    if pod.is_terminating and not pod.is_finished and (due_s := parse_timestamp(pod.deleted)):
        text = "is terminating; its grace period ends"
        yield Fact(stage=Stage.RUN, mark=Mark.NOTE, at_s=due_s, actor="", subject=label, text=text)
    if pod.ready == "True":
        yield from _done(Stage.RUN, pod.ready_since, kubelet, label, "ready")


def _conditions(entry: WorkloadEntry) -> Iterator[Fact]:
    for item in conditions_of(entry.workload):
        is_true, at_s = item.status == "True", parse_timestamp(item.last_transition_time)
        if is_true and item.type.endswith("Failure"):
            mark, text = Mark.WARNING, ""
        elif is_true or item.type == "Suspended":
            # It may have been resumed or restarted then.
            mark, text = Mark.DONE, f"{item.type}={item.status}"
        else:
            mark, text = Mark.NOTE, f"{item.type}={item.status}"
        has_word = mark is not Mark.DONE and (item.reason or item.message)
        if has_word or (at_s and mark is Mark.DONE):
            yield Fact(
                stage=Stage.CREATE,
                mark=mark,
                at_s=at_s,
                actor=controller_name(entry),
                subject=entry.key.label,
                text=text,
                reason=item.reason,
                message=item.message,
                is_standing=True,
            )


def _kubelet_event(event: InputEvent, label: str, kubelet: str) -> Fact:
    if event.reason == CHANGING_OWNERSHIP:
        # A warning by its type, which the kubelet repeats while it gets on.
        return _reported(event, label, Stage.START, kubelet, Mark.DONE)
    # The kubelet repeats these at each attempt to start a container, and a repetition is no progress.
    if event.reason in _KUBELET_PROGRESS and not event.is_warning:
        return Fact(
            stage=Stage.START,
            at_s=event.first_s,
            actor=kubelet,
            subject=label,
            reason=event.reason,
            message=event.message,
            count=event.count,
        )
    return _reported(event, label, Stage.START, kubelet)


def _autoscaler_of(event: InputEvent, pod: Pod) -> str:
    if is_from_scheduler(event, pod):
        return ""
    if "karpenter" in event.component:
        return KARPENTER
    if "autoscaler" in event.component:
        return AUTOSCALER
    return _AUTOSCALERS.get(event.reason, "")


def _reported(
    event: InputEvent, label: str, stage: Stage, actor: str, mark: Mark | None = None
) -> Fact:
    return Fact(
        stage=stage,
        mark=mark or (Mark.WARNING if event.is_warning else Mark.NOTE),
        at_s=event.seen_s,
        actor=actor,
        subject=label,
        reason=event.reason,
        message=event.message,
        first_s=event.first_s,
        count=event.count,
    )


def _done(stage: Stage, time: str | None, actor: str, label: str, text: str) -> Iterator[Fact]:
    """Yield a fact if it has happened."""
    if at_s := parse_timestamp(time):
        yield Fact(stage=stage, at_s=at_s, actor=actor, subject=label, text=text)
