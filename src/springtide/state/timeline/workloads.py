"""The steps of a workload's controller: to create its pods, and to start the work on them."""

from collections import Counter
from collections.abc import Container, Iterator, Sequence
from contextlib import suppress
from typing import Final

from springtide.base.formatting import pluralize
from springtide.base.kueue_keys import QUEUE_LABEL
from springtide.base.patterns import lazy_pattern
from springtide.model.pod import Pod
from springtide.model.step import Delay, DelayKind, Stall, Step
from springtide.model.timeline import Fact, Mark, Stage, Timeline, due, undated
from springtide.state.pod_owners import PodOwners
from springtide.state.timeline.actors import Actors, is_race
from springtide.state.timeline.facts import Timelines, milestones
from springtide.state.timeline.names import BUILT_IN, controller_name
from springtide.state.timeline.own_pods import OwnPods, backoff
from springtide.state.timeline.readiness import is_ready
from springtide.wire.errors import MalformedObjectError
from springtide.wire.k8s import schema
from springtide.wire.k8s.admission_input import AdmissionObjects
from springtide.wire.k8s.controllers.desired import DesiredState, Milestone, WorkloadRole
from springtide.wire.k8s.controllers.fields import Field, to_field
from springtide.wire.k8s.controllers.missing import (
    desired_state,
    has_ended,
    job_size,
    later_roles,
    pods_by_role,
)
from springtide.wire.k8s.controllers.table import TABLE, WORKLOAD_KINDS, row_of
from springtide.wire.k8s.custom_objects import conditions_of
from springtide.wire.k8s.workloads import WorkloadEntry

_HAS_PODS: Final = frozenset({"Available", "Ready", "Running"})
_HAS_RUN: Final = _HAS_PODS.union({"Restarting"}, *(row.has_run_conditions for row in TABLE))
_REPLACE_AT_ONCE: Final = (schema.Deployment, schema.ReplicaSet, schema.ReplicationController)
_JOB_FAILED: Final = frozenset({"Failed", "FailureTarget"})
_NO_ACCOUNT: Final = lazy_pattern(r"service account (\S+): serviceaccount \S+ not found")
_NO_PRIORITY: Final = lazy_pattern(r"no PriorityClass with name (\S+) was found")
RETRY_S_MAX: Final = 1000
"""The longest backoff of `DefaultControllerRateLimiter`."""


class WorkloadSteps:
    def __init__(
        self,
        owners: PodOwners,
        timelines: Timelines,
        actors: Actors,
        own_pods: OwnPods,
        objects: AdmissionObjects,
    ) -> None:
        self._objects = objects
        self._owners = owners
        self._timelines = timelines
        self._actors = actors
        self._own_pods = own_pods

    def create(
        self, entry: WorkloadEntry, missing: Pod | None = None, note: str = ""
    ) -> Stall | Delay | None:
        """Return the step for a stored workload that lacks pods, such as the `missing` one.

        `note` is what to say if the controller has reported nothing.
        """
        pods, state = self._timelines.pods(entry), stored_state(entry)
        # 1. A controller waits for pods that must go. Only a ReplicaSet replaces them at once.
        is_prompt = isinstance(entry.workload, schema.ReplicaSet | schema.ReplicationController)
        if not is_prompt and (stopping := self._own_pods.stopping(pods)):
            return stopping
        # 2. And for those that come first. While one of them has no node, that is the job's step.
        role = _role_of(entry, state, missing)
        awaited, is_complete = self._awaited(entry, state, role)
        waiting = self._own_pods.becoming_ready(awaited, self._subject(entry))
        waiting = waiting or self.absent_cluster(entry)
        if waiting or not is_complete:
            return waiting
        # 3. An operator has done its part once it has created the child that lacks the pods.
        if child := self._lacking_child(entry):
            # The child's controller tries again only after a while, and is refused until then.
            if role and (role.name, Milestone.SCHEDULED) in role.after:
                return self._due(child, missing, may_refuse=False)
            return self.create(child, missing)
        if role and role.after and (child := self._lagging_child(entry)):
            entry, role, note = child, None, f"the status of {child.key.label} lags behind its pods"
        # 4. Some pauses are the controller's own.
        pause = self._restart(entry) or self._pause(entry, awaited)
        return pause or self._due(entry, missing, role=role, awaited=awaited, note=note)

    def unfinished(self, entry: WorkloadEntry) -> Stall | Delay | None:
        """Return what a stored workload waits for, of which no pod is unscheduled or missing."""
        if step := self.replacing(entry) or self._restart(entry):
            return step
        if lacking := entry if self._lacks_pods(entry) else self._lacking_child(entry):
            return self.create(lacking) or on_time(lacking, Step.CREATE)
        return self.starting(entry)

    def replacing(self, entry: WorkloadEntry) -> Stall | Delay | None:
        """Return the wait for a terminating pod that counts as one of the workload's until it is gone."""
        pods = self._timelines.pods(entry)
        if isinstance(entry.workload, _REPLACE_AT_ONCE) or not any(p.is_terminating for p in pods):
            return None
        wanted = sum(role.count for role in stored_state(entry).roles)
        kept = sum(not pod.is_terminating and pod.phase != "Failed" for pod in pods)
        return self._own_pods.stopping(pods) if kept < wanted else None

    def starting(self, entry: WorkloadEntry) -> Stall | Delay | None:
        """Return the step of an operator that has its pods, and has yet to start the work on them."""
        if not is_starting(entry):
            return None
        pods = live_pods((*self._timelines.pods(entry), *self.cluster_pods(entry)))
        waiting = self._own_pods.becoming_ready(pods, self._subject(entry))
        waiting = waiting or self.absent_cluster(entry)
        # Otherwise the next step is to create the pods, or to find them a node.
        if waiting or not (pods and all(pod.node_name for pod in pods)):
            return waiting
        state = _root(entry)[row_of(entry.key).starting[0].path].text()
        timeline = self._timelines.of_workload(entry).plus(milestones(pods))
        fact = timeline.word(Stage.CREATE)
        word = f"its pods are ready, but it is still {state}"
        if fact and fact.mark is Mark.WARNING:
            word += f", with {fact.word}"
        step = self._actors.judge(
            Step.RUN, controller_name(entry), timeline, word=word, controller=operator_pods(entry)
        )
        return step or on_time(entry, Step.RUN)

    def later_job(self, entry: WorkloadEntry) -> Delay | None:
        """Return the wait of a workload whose pods are ready, but are not those of its last step."""
        for member in (entry, *self._timelines.children(entry)):
            if part := self._unstarted_job(member):
                kind, text = DelayKind.OWN_POD, f"has yet to start its {part}"
                pods = live_pods(self._timelines.pods(member))
                if pods and not self._unstarted_job(member, only_due=True):
                    kind = DelayKind.LATER_PHASE
                    text = f"runs, with {pluralize(len(pods), 'pod')}, and {text}"
                elif pods:
                    text += f"; its pod {pods[0].name} runs"
                return Delay(kind=kind, key=f"Unstarted {part}", text=text)
        return None

    def cluster_pods(self, entry: WorkloadEntry) -> Sequence[Pod]:
        """Return the stored pods of the existing cluster that a job runs on."""
        kind, name = row_of(entry.key).cluster_kind, cluster_of(entry)
        return self._timelines.pods_named(kind, entry.key.namespace, name) if name else ()

    def absent_cluster(self, entry: WorkloadEntry) -> Delay | None:
        kind, name = row_of(entry.key).cluster_kind, cluster_of(entry)
        cluster = self._owners.named(kind, entry.key.namespace, name)
        if cluster and stored_state(cluster).is_suspended:
            state, remedy = "is suspended", "Resume it, or have its queue admit it."
        elif name and not (cluster or self.cluster_pods(entry)):
            state, remedy = "is not in the input", "Create it, or correct spec.clusterSelector."
        else:
            return None
        return Delay(
            kind=DelayKind.OWN_POD,
            key="NoCluster",
            text=f"waits for {kind} {name}, which {state}",
            remedy=remedy,
            is_failing=not (cluster and QUEUE_LABEL in cluster.workload.metadata.labels),
        )

    def _awaited(
        self, entry: WorkloadEntry, state: DesiredState, role: WorkloadRole | None
    ) -> tuple[list[Pod], bool]:
        """Return the pods that must be ready before a role's, and whether they all have a node."""
        awaited, is_complete = live_pods(self.cluster_pods(entry)), True
        milestones_by_role = dict(role.after) if role else {}
        pods = [pod for pod in self._timelines.pods(entry) if pod.phase != "Failed"]
        by_role = pods_by_role(entry, state.roles, pods)
        for earlier, earlier_pods in zip(state.roles, by_role, strict=True):
            if (milestone := milestones_by_role.get(earlier.name)) is None:
                continue
            # A pod that has completed may have been deleted since.
            must_exist = earlier is not role and milestone is not Milestone.COMPLETE
            is_absent = must_exist and len(earlier_pods) < earlier.count
            if is_absent or not all(pod.node_name for pod in earlier_pods):
                is_complete = False
            if milestone is Milestone.READY:
                awaited += earlier_pods
        return awaited, is_complete and all(pod.node_name for pod in awaited)

    def _unstarted_job(self, entry: WorkloadEntry, *, only_due: bool = False) -> str:
        """Name an operator's Job that is a later step, or that a restart has deleted.

        No status shows this, because the watch of a workload may be ahead of that of its pods.
        `only_due` leaves out the Jobs that wait for an earlier one to complete.
        """
        row = row_of(entry.key)
        if row.child_kind != "Job":
            return ""
        roles = stored_state(entry).roles
        pods = self._timelines.pods(entry)
        kept = [pod for pod in pods if not pod.is_terminating and pod.phase != "Failed"]
        by_role = pods_by_role(entry, roles, kept)
        unstaffed = {
            role.name for role, own in zip(roles, by_role, strict=True) if len(own) < role.count
        }
        if only_due:
            unstaffed -= later_roles(roles, by_role)
        jobs = Counter(
            row.role_of(job.metadata.labels)
            for child in self._timelines.children(entry)
            if isinstance(job := child.workload, schema.Job) and not job.metadata.deletion_timestamp
            if has_ended(job) or self._timelines.pods(child)
        )
        with suppress(MalformedObjectError):
            return row.unstarted_part(_root(entry), unstaffed, jobs)
        return ""

    def _subject(self, entry: WorkloadEntry) -> str:
        return "its cluster's pod" if cluster_of(entry) else "its pod"

    def _pause(self, entry: WorkloadEntry, awaited: Sequence[Pod]) -> Delay | None:
        workload = entry.workload
        if isinstance(workload, schema.Job):
            pods = self._timelines.pods(entry)
            # Evicted pods are deleted, but the controller still backs off for them.
            is_evicted = all(pod.is_finished for pod in pods) and self._timelines.is_evicted(entry)
            if is_evicted is not False:
                text = "waits up to 10 minutes before it replaces its evicted pods"
                if is_evicted is None:
                    text = "may be backing off: the gang scheduler's evictions cannot be read"
                return Delay(kind=DelayKind.OWN_POD, key="Backoff", text=text)
            return self._own_pods.backing_off(pods)
        if isinstance(workload, schema.StatefulSet):
            return self._own_pods.becoming_available(awaited, min_ready_s(entry))
        return None

    def _due(
        self,
        entry: WorkloadEntry,
        missing: Pod | None,
        *,
        role: WorkloadRole | None = None,
        awaited: Sequence[Pod] = (),
        note: str = "",
        may_refuse: bool = True,
    ) -> Stall | Delay | None:
        """Judge a controller for which every precondition that we know holds."""
        workload, pods = entry.workload, self._timelines.pods(entry)
        if isinstance(workload, schema.Job) and workload.status.failed_indexes:
            return None  # Those indexes get no pod again.
        if not pods and has_condition(entry, _HAS_PODS):
            return None  # The input has merely left out its pods.
        facts = [*milestones(pods), *delayed(milestones(awaited), min_ready_s(entry))]
        if isinstance(workload, schema.Job):
            facts += backoff(pods)
        timeline = self._timelines.of_workload(entry, missing).plus(facts)
        has_changed = self._has_changed(entry, role, missing)
        if has_changed:
            timeline = timeline.plus([undated(Stage.CREATE)])
        fact = timeline.word(Stage.CREATE)
        if fact and (retry := self._retry(entry, timeline, fact)):
            return retry
        has_failed = may_refuse and _is_refusal(fact, is_new=not (pods or has_changed))
        if has_failed and fact:
            # The refusal shows since when the pods are wanted.
            timeline = _since_refusal(timeline, fact)
        is_warned = fact is not None and fact.mark is Mark.WARNING
        return self._actors.judge(
            Step.CREATE,
            controller_name(entry),
            timeline,
            word="" if fact else note,
            has_failed=has_failed,
            controller=operator_pods(entry),
            remedy="Correct what it reports." if is_warned else "",
        )

    def _retry(self, entry: WorkloadEntry, timeline: Timeline, refusal: Fact) -> Delay | None:
        """A controller does not watch what its pods lacked, so its refusal stands until it retries."""
        account, priority = (
            _NO_ACCOUNT.search(refusal.message),
            _NO_PRIORITY.search(refusal.message),
        )
        if account and account[1] in self._objects.service_accounts:
            arrived = f"ServiceAccount {account[1]}"
        elif priority and priority[1] in self._objects.priorities:
            arrived = f"PriorityClass {priority[1]}"
        else:
            return None
        # A condition has the time of the first try, and an event that of the last.
        tried_s = max(fact.at_s for fact in timeline.facts if fact.reason == refusal.reason)
        if self._actors.is_overdue(Step.CREATE, tried_s + RETRY_S_MAX):
            return None
        text = f"waits for {controller_name(entry)} to try again, now that {arrived} exists"
        return Delay(kind=DelayKind.OWN_POD, key="Retry", text=text)

    def _has_changed(
        self, entry: WorkloadEntry, role: WorkloadRole | None, missing: Pod | None
    ) -> bool:
        """Return whether a pod was deleted or the spec was edited. Neither leaves a time behind."""
        workload, pods = entry.workload, self._timelines.pods(entry)
        generation = workload.metadata.generation or 1
        # Kueue edits a job to resume it, and records when.
        queued = self._timelines.workload(missing) if missing else None
        is_edited = generation > 1 and not (queued and entry.uid in queued.owner_uids)
        if isinstance(workload, schema.Job):
            counted = workload.status.active + workload.status.failed + workload.status.succeeded
            return is_edited or counted > len(pods)
        if isinstance(workload, schema.CustomResource):
            has_restarted = _root(entry)["status.restarts"].value or has_condition(entry, _HAS_RUN)
            state = stored_state(entry)
            by_role = zip(state.roles, pods_by_role(entry, state.roles, list(pods)), strict=True)
            has_role = any(own for item, own in by_role if role and item.name == role.name)
            return bool(is_edited or has_restarted or has_role)
        status = workload.status or schema.ReplicaStatus()
        if isinstance(workload, schema.Deployment) and self._timelines.children(entry):
            return True
        # Its controller has seen it and made no pod, as when an old pod still had the name.
        if status.observed_generation and not pods:
            return True
        return is_unseen(entry) or (status.replicas or 0) > len(live_pods(pods))

    def _lacking_child(self, entry: WorkloadEntry) -> WorkloadEntry | None:
        return next(filter(self._lacks_pods, self._timelines.children(entry)), None)

    def _lagging_child(self, entry: WorkloadEntry) -> WorkloadEntry | None:
        """An operator learns that a step is ready or complete from its Job's status."""
        for child in self._timelines.children(entry):
            job, pods = child.workload, self._timelines.pods(child)
            if not isinstance(job, schema.Job) or job.status.ready is None or has_ended(job):
                continue
            live = live_pods(pods)
            if job.status.ready < sum(map(is_ready, live)) or (pods and not live):
                return child
        return None

    def _lacks_pods(self, entry: WorkloadEntry) -> bool:
        """Return whether kube-controller-manager owes a Job or a set a pod."""
        workload, pods = entry.workload, self._timelines.pods(entry)
        if entry.is_manifest or workload.metadata.deletion_timestamp:
            return False
        if isinstance(workload, schema.ReplicaSet | schema.StatefulSet):
            return workload.spec.replicas > len(live_pods(pods))
        if not isinstance(workload, schema.Job):
            return False
        if (
            workload.spec.suspend
            or workload.status.failed_indexes
            or stored_state(entry).managed_by
        ):
            return False
        size = job_size(workload, sum(pod.phase == "Succeeded" for pod in pods))
        return size > (len(live_pods(pods)) if pods else workload.status.active)

    def _restart(self, entry: WorkloadEntry) -> Stall | Delay | None:
        """Return the step of an operator that has yet to answer the failure of one of its Jobs."""
        children = self._timelines.children(entry)
        failed = [child for child in children if has_condition(child, _JOB_FAILED)]
        if not (failed and isinstance(entry.workload, schema.CustomResource)):
            return None
        pods = self._timelines.pods(entry)
        if stopping := self._own_pods.stopping(pods):
            return stopping
        # A Job has failed for good only once its own controller has seen its pods go.
        is_final = any(has_condition(child, frozenset({"Failed"})) for child in failed)
        acting = entry if is_final else failed[0]
        timeline = self._timelines.of_workload(entry).plus(milestones(pods))
        if not is_final or any(child.workload.metadata.deletion_timestamp for child in children):
            timeline = timeline.plus([undated(Stage.CREATE)])
        step = self._actors.judge(
            Step.RESTART,
            controller_name(acting),
            timeline,
            word=f"{failed[0].key.label} has failed",
            controller=operator_pods(acting),
        )
        return step or on_time(acting, Step.RESTART)


def stored_state(entry: WorkloadEntry) -> DesiredState:
    """Return what a workload runs, as far as the object itself shows it."""
    is_known = entry.key[:2] in WORKLOAD_KINDS
    if is_known or not isinstance(entry.workload, schema.CustomResource):
        with suppress(MalformedObjectError):
            return desired_state(entry, ())
    return DesiredState()


def is_starting(entry: WorkloadEntry) -> bool:
    row = WORKLOAD_KINDS.get(entry.key[:2])
    with suppress(MalformedObjectError):
        return row is not None and any(map(_root(entry).passes, row.starting))
    return False


def cluster_of(entry: WorkloadEntry) -> str:
    """Return the name of the existing cluster that a job selects, or ''."""
    row = row_of(entry.key)
    with suppress(MalformedObjectError):
        return row.selected_cluster(_root(entry)) if row.cluster_kind else ""
    return ""


def _root(entry: WorkloadEntry) -> Field:
    workload = entry.workload
    with suppress(MalformedObjectError):
        if isinstance(workload, schema.CustomResource):
            root = to_field(workload)
            root["status"].mapping()
            return root
    return Field({})


def _role_of(entry: WorkloadEntry, state: DesiredState, pod: Pod | None) -> WorkloadRole | None:
    if len(state.roles) == 1:
        return state.roles[0]
    if pod is None:
        return None
    # A missing pod has the very labels of its role's template.
    return next((role for role in state.roles if role.template.metadata.labels == pod.labels), None)


def _is_refusal(fact: Fact | None, *, is_new: bool) -> bool:
    """A job that has run also gets warnings about its restarts, which refuse nothing."""
    if fact is None or fact.mark is not Mark.WARNING:
        return False
    if is_race(fact.message):
        return False
    return fact.is_standing or is_new or "Creat" in fact.reason


def _since_refusal(timeline: Timeline, refusal: Fact) -> Timeline:
    if timeline.is_dated(Stage.CREATE) or not (first_s := refusal.first_s or refusal.at_s):
        return timeline
    return Timeline([due(Stage.CREATE, first_s), refusal], timeline.now_s)


def on_time(entry: WorkloadEntry, step: Step) -> Delay:
    return Delay(
        kind=DelayKind.OWN_POD,
        key=f"Due {step.name}",
        text=f"waits for {controller_name(entry)} to {step.action}",
    )


def delayed(facts: Iterator[Fact], seconds: int) -> Iterator[Fact]:
    return (due(fact.stage, fact.at_s + seconds) for fact in facts)


def min_ready_s(entry: WorkloadEntry) -> int:
    if isinstance(entry.workload, schema.Deployment | schema.StatefulSet):
        return entry.workload.spec.min_ready_seconds or 0
    return 0


def is_unseen(entry: WorkloadEntry) -> bool:
    """Return whether the controller of a Deployment or a set has yet to see its latest spec."""
    workload = entry.workload
    observed = None
    if row_of(entry.key).reports_generation:
        observed = _root(entry)["status.observedGeneration"].value
    elif not isinstance(workload, schema.Job | schema.CustomResource) and workload.status:
        observed = workload.status.observed_generation
    return isinstance(observed, int) and observed < (workload.metadata.generation or 0)


def has_condition(entry: WorkloadEntry, types: Container[str]) -> bool:
    return any(
        item.type in types and item.status == "True" for item in conditions_of(entry.workload)
    )


def live_pods(pods: Sequence[Pod]) -> list[Pod]:
    return [pod for pod in pods if not (pod.is_finished or pod.is_terminating)]


def operator_pods(entry: WorkloadEntry) -> str:
    """Return the expression for the names of its controller's pods."""
    key, row = entry.key, WORKLOAD_KINDS.get(entry.key[:2])
    if not (isinstance(entry.workload, schema.CustomResource) and key.kind.isalnum()):
        return BUILT_IN
    return (row and row.operator) or f"{key.kind.lower()}-(operator|controller)"
