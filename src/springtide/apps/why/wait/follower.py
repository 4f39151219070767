"""Follows jobs from one input to the next, until the wait is over."""

from collections.abc import Callable, Mapping, Sequence
from math import inf
from typing import Final

from msgspec.structs import replace

from springtide.apps.why.report import WhyReport
from springtide.apps.why.request import WhyRequest
from springtide.apps.why.wait.deployed import Object, pod_difference, stored_difference
from springtide.apps.why.wait.job import UP_S, FollowedJob
from springtide.apps.why.wait.look import (
    Standing,
    after_deletion,
    full_answer,
    look_at_cluster,
    look_at_own,
)
from springtide.apps.why.wait.report import GOOD, HOPELESS, JobChange, JobState
from springtide.apps.why.wait.targets import POD, Target
from springtide.base.clock import Clock
from springtide.base.timestamps import parse_timestamp
from springtide.model.outlook import Outlook
from springtide.model.pod import Pod
from springtide.state.timeline.readiness import up_since_s
from springtide.state.timeline.workloads import stored_state
from springtide.wire.documents import DecodedInput
from springtide.wire.k8s import schema
from springtide.wire.k8s.controllers.status import rolls_pods, status_of
from springtide.wire.k8s.controllers.table import row_of
from springtide.wire.k8s.decode_cache import decode_untyped
from springtide.wire.k8s.workloads import WorkloadEntry

_NOT_DEPLOYED: Final = "NotDeployed"


class Follower:
    """Unless it `sees_cluster`, the jobs' own objects are all that there is to know.

    - `manifests` are by label, and `stored` returns an object as the cluster has it, or None.
    - `has_moved` says that a job that needs the cluster has got on since that was last evaluated.
    - `own_due_s` and `cluster_due_s` are when to look again if nothing changes.
    """

    def __init__(
        self,
        targets: Sequence[Target],
        request: WhyRequest,
        clock: Clock,
        *,
        manifests: Mapping[str, Object],
        stored: Callable[[Target], Object | None],
        patience_s: float,
        sees_cluster: bool,
    ) -> None:
        self.jobs = {target: FollowedJob(target, patience_s) for target in targets}
        self._full_request = request
        self._request = replace(request, is_brief=True, advises=False)
        self._clock = clock
        self._manifests, self._stored = manifests, stored
        self._sees_cluster = sees_cluster
        self.has_moved = False
        self.own_due_s = self.cluster_due_s = inf

    @property
    def hopeless(self) -> list[Target]:
        """Return the jobs that end the wait with a failure."""
        return [target for target, job in self.jobs.items() if job.state in HOPELESS]

    @property
    def waiting(self) -> list[Target]:
        jobs = self.jobs.items()
        return [target for target, job in jobs if job.state not in GOOD or job.own.needs_cluster]

    @property
    def needs_cluster(self) -> bool:
        return any(map(self._needs_cluster, self.jobs.values()))

    def final_s(self, *, by_cluster: bool) -> float:
        """Return when another look of this kind would end the wait for a job."""
        jobs = (job for job in self.jobs.values() if self._needs_cluster(job) == by_cluster)
        return min((job.final_s for job in jobs if job.state is JobState.WAITING), default=inf)

    def objects(self) -> set[tuple[str, str, str]]:
        """Return the kind, namespace and name of the jobs, of their bound pods and of their nodes."""
        keys = {(target.kind, target.namespace, target.name) for target in self.jobs}
        for pod in (pod for job in self.jobs.values() for pod in job.own.pods if pod.node_name):
            keys |= {("Pod", pod.namespace, pod.name), ("Node", "", pod.node_name)}
        return keys

    def see_own(self, decoded: DecodedInput) -> None:
        """Take the objects of the jobs' namespaces."""
        targets = [target for target, job in self.jobs.items() if not job.is_over]
        look, now_s = look_at_own(decoded, targets, self._request), decoded.read_at_s
        self.own_due_s = look.due_s
        for target, verdict in look.standings.items():
            job = self.jobs[target]
            standing = self._not_deployed(decoded, target, verdict) or verdict
            has_moved, job.own = job.own.key != standing.key, standing
            if self._needs_cluster(job):
                self.has_moved |= has_moved
            else:
                started_s = self._unprobed_start_s(decoded, standing)
                job.take(standing, now_s, started_s=max(started_s, self._edit_s(decoded, target)))

    def see_cluster(self, decoded: DecodedInput) -> None:
        """Take the whole cluster, at the moment of the last `see_own`."""
        targets = [target for target, job in self.jobs.items() if self._needs_cluster(job)]
        request = replace(self._request, now_s=decoded.read_at_s)
        look = look_at_cluster(decoded, targets, request, self._clock)
        self.cluster_due_s, self.has_moved = look.due_s, False
        for target, standing in look.standings.items():
            self.jobs[target].take(standing, decoded.read_at_s)

    def see_deleted(self, target: Target, last: DecodedInput) -> None:
        """Take the last version of a job's object. A successor of its name is another job."""
        job = self.jobs[target]
        # One that differs from its manifest makes room for the job that is meant.
        if not job.is_over and job.own.key != _NOT_DEPLOYED:
            job.own, job.is_gone = after_deletion(last, target, self._request), True
            job.take(job.own, last.read_at_s)

    def end(self, decoded: DecodedInput) -> tuple[list[JobChange], WhyReport | None]:
        """Return the last change and the full answer for the hopeless jobs, or else the late ones."""
        hopeless = self.hopeless
        ending = {target: self.jobs[target] for target in hopeless or self.waiting}
        explained = []
        for target, job in ending.items():
            # `why` has nothing to add on a job that is gone, runs, or is not the one that is meant.
            is_told = job.is_gone or job.own.outlook in {Outlook.RUNNING, Outlook.DELETED}
            if job.own.details and not is_told:
                explained.append(target)
        report = full_answer(
            decoded, explained, self._full_request, self._clock, sees_cluster=self._sees_cluster
        )
        verdicts = {item.job: item for item in report.jobs} if report else {}
        changes = []
        for target, job in ending.items():
            change = job.change(decoded.read_at_s)
            if verdict := verdicts.get(target.label):
                change = replace(change, answer=verdict.answer, details=verdict)
            changes.append(change if hopeless else replace(change, state=JobState.TIMED_OUT))
        return changes, report

    def _needs_cluster(self, job: FollowedJob) -> bool:
        return self._sees_cluster and job.own.needs_cluster

    def _not_deployed(
        self, decoded: DecodedInput, target: Target, verdict: Standing
    ) -> Standing | None:
        """The verdict on another version of the job, good or bad, says nothing about this one."""
        if (manifest := self._manifests.get(target.label)) is None:
            return None
        if (stored := self._stored(target)) is None:
            answer = "It has been deleted, and its manifest has yet to arrive."
            return Standing(outlook=Outlook.BLOCKED, answer=answer, key="Absent")
        if difference := stored_difference(manifest, stored):
            answer = f"It differs from its manifest: the cluster has {difference}."
            return Standing(answer=answer, key=_NOT_DEPLOYED, pods=verdict.pods)
        entry = target.entry(decoded)
        # A StatefulSet keeps its old pods only if it is told to.
        if not (entry and isinstance(entry.workload, schema.CustomResource)) or rolls_pods(entry):
            return None
        # Only an edit leaves old pods. Any other difference is the work of an operator or a webhook.
        is_edited = entry.workload.metadata.generation != 1
        return self._old_pods(entry, verdict.pods) if is_edited else None

    def _old_pods(self, entry: WorkloadEntry, pods: tuple[Pod, ...]) -> Standing | None:
        roles, row = stored_state(entry).roles, row_of(entry.key)
        templates = {
            role.label_value: decode_untyped(role.raw)
            for role in roles
            if role.raw and role.label_value
        }
        for pod in pods:
            template, stored = templates.get(row.role_of(pod.labels)), self._stored_pod(pod)
            if template and stored and (difference := pod_difference(template, stored)):
                answer = (
                    f"It differs from its manifest: its pod {pod.name} has {difference}. "
                    "Its operator replaces no pod for that, so delete the old ones."
                )
                return Standing(answer=answer, key="OldPods", pods=pods)
        return None

    def _unprobed_start_s(self, decoded: DecodedInput, standing: Standing) -> float:
        """Return when the last pod without a probe came up, or 0 if that is long enough ago."""
        if standing.outlook is not Outlook.RUNNING:
            return 0
        # A Job of short pods always has a new one, and each success shows that they work.
        proven = {entry.uid for entry in decoded.workloads.values() if _has_success(entry)}
        pods = [pod for pod in standing.pods if not (pod.owner and pod.owner.uid in proven)]
        for pod in sorted(pods, key=up_since_s, reverse=True):
            if decoded.read_at_s - up_since_s(pod) >= UP_S:
                break
            stored = self._stored_pod(pod)
            # A sidecar's probe says nothing about the container beside it.
            if stored and not all(map(_has_probe, stored["spec"]["containers"])):
                return up_since_s(pod)
        return 0

    def _edit_s(self, decoded: DecodedInput, target: Target) -> float:
        """Return when a job was last edited, if its operator may still repeat its earlier word."""
        entry = target.entry(decoded)
        stored = self._stored(target) if entry and status_of(entry) else None
        if stored is None:
            return 0
        writes = stored["metadata"].get("managedFields", ())
        edits = [item.get("time", "") for item in writes if "f:spec" in item.get("fieldsV1", ())]
        return parse_timestamp(max(edits, default=""))

    def _stored_pod(self, pod: Pod) -> Object | None:
        return self._stored(Target(kind=POD, namespace=pod.namespace, name=pod.name))


def _has_probe(container: Object) -> bool:
    return bool(container.get("readinessProbe") or container.get("startupProbe"))


def _has_success(entry: WorkloadEntry) -> bool:
    return isinstance(entry.workload, schema.Job) and entry.workload.status.succeeded > 0
