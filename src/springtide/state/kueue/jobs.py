"""Finds the jobs that Kueue manages, each with its stored Workload or the one that it would get."""

from collections import defaultdict
from collections.abc import Callable, Hashable, Iterable, Iterator, Mapping, Sequence
from contextlib import suppress
from functools import cache, cached_property
from itertools import filterfalse
from typing import Final

import msgspec
from msgspec.structs import replace

from springtide.base import kueue_keys
from springtide.base.kueue_keys import GROUP_NAME
from springtide.model.capacity_request import virtual_owner
from springtide.model.kueue import KueueConfig, KueueObjects, PodSet, Workload
from springtide.model.pod import Pod, PodSpec
from springtide.state.kueue.job_kinds import child_job_labels, webhook_refusal
from springtide.state.kueue.queues import namespace_labels
from springtide.state.kueue.refusals import Refusal, lacking, unknown, waiting
from springtide.state.pod_owners import PodOwners
from springtide.wire.documents import DecodedInput
from springtide.wire.errors import MalformedObjectError
from springtide.wire.k8s import schema
from springtide.wire.k8s.controllers.fields import to_field
from springtide.wire.k8s.controllers.table import TABLE, WORKLOAD_KINDS, row_of
from springtide.wire.k8s.gang_links import parse_size
from springtide.wire.k8s.kueue.config import FRAMEWORKS
from springtide.wire.k8s.kueue.topology import annotated_levels, annotated_need
from springtide.wire.k8s.workloads import WorkloadEntry

_POD: Final = "pod"
_PER_GROUP: Final = frozenset(
    FRAMEWORKS[row.group, row.kind] for row in TABLE if row.is_queued_by_group
)
_UNCOUNTED: Final = frozenset(name for row in TABLE for name in row.added_init_containers)
_PER_POD: Final = frozenset({_POD, "deployment"})
_UNMANAGED_NAMESPACES: Final = frozenset({"kube-system", "kueue-system"})
_OWNERS_MAX: Final = 4


class Job(msgspec.Struct, frozen=True, kw_only=True, gc=False):
    """The unscheduled pods of one Workload, by the name of their pod set.

    - `is_new`: the input has no such Workload; it may replace the stored one `replaces`
    - `is_submitted`: the job is in the cluster already
    - `is_ordered`: the order of its pod sets is known; Kueue sorts those of a pod group by a hash
    - `is_gated`, `is_released`: its pods exist, and wait for Kueue or have been admitted
    - `refusal`: why it is not evaluated at all
    - `keys`: those of its pods, if they were only named
    """

    workload: Workload
    pods: Mapping[str, Sequence[Pod]]
    is_new: bool = False
    is_submitted: bool = True
    is_ordered: bool = True
    is_gated: bool = False
    is_released: bool = False
    replaces: Workload | None = None
    refusal: Refusal | None = None
    keys: tuple[str, ...] = ()


def find_jobs(decoded: DecodedInput, unscheduled: Iterable[Pod]) -> list[Job]:
    """Return the jobs of all new pods, and of the stored pods among `unscheduled`."""
    new = {pod.key for pod in decoded.manifests}
    stored = (pod for pod in unscheduled if pod.key not in new and not pod.is_terminating)
    return list(_JobFinder(decoded).jobs(stored))


def workload_finder(decoded: DecodedInput) -> Callable[[Pod], Workload | None]:
    """Return a function that finds the stored Workload of a pod."""
    return _JobFinder(decoded).stored_workload


class _JobFinder:
    def __init__(self, decoded: DecodedInput) -> None:
        self._decoded = decoded
        self._objects = decoded.kueue or KueueObjects()
        self._config = decoded.kueue_config or KueueConfig()
        self._owners = PodOwners(decoded)
        self._entries = {entry.uid: entry for entry in decoded.workloads.values() if entry.uid}
        self._by_name: dict[tuple[str, str], Workload] = {}
        self._by_job: dict[Hashable, Workload] = {}
        self._is_managed = cache(self._manages_namespace)
        # Of a job's several Workloads, its missing pods belong to one that waits.
        for workload in sorted(self._objects.workloads, key=lambda item: not item.is_admitted):
            self._by_name[workload.namespace, workload.name] = workload
            self._by_job[workload.job_kind, workload.namespace, workload.job] = workload
            for uid in workload.owner_uids:
                self._by_job[uid] = workload

    def jobs(self, stored: Iterable[Pod]) -> Iterator[Job]:
        groups: dict[Hashable, list[Pod]] = defaultdict(list)
        for pod in stored:
            if workload := self.stored_workload(pod):
                if workload.is_admitted or _is_gated(pod):
                    groups[workload.namespace, workload.name].append(pod)
            elif _is_gated(pod):
                groups[pod.namespace, _group(pod) or pod.uid].append(pod)
        by_owner: dict[Hashable, list[Pod]] = defaultdict(list)
        for pod in filterfalse(virtual_owner, self._decoded.manifests):
            if name := _group(pod):
                groups[pod.namespace, name].append(pod)
            else:
                by_owner[pod.owner.uid if pod.owner else pod.uid].append(pod)
        for pods in groups.values():
            yield from self._jobs_of(pods, None)
        for pods in by_owner.values():
            yield from self._jobs_of(pods, self._owners.workload(pods[0]))

    def _jobs_of(self, pods: Sequence[Pod], owner: WorkloadEntry | None) -> Iterator[Job]:
        first = pods[0]
        stored = self.stored_workload(first)
        is_update = owner is not None and owner.is_manifest
        if stored is not None and not is_update:
            is_gated = any(map(_is_gated, pods))
            is_released = not (is_gated or self._owners.is_manifest(first))
            yield Job(
                workload=stored, pods=_by_role(pods), is_gated=is_gated, is_released=is_released
            )
            return
        framework = FRAMEWORKS.get(owner.key[:2], _POD) if owner else _POD
        labels = dict(first.labels)
        if owner and row_of(owner.key).kueue_job_labels and not self._is_enabled(framework):
            framework = FRAMEWORKS["batch", "Job"]
            labels |= child_job_labels(owner)
        elif owner and framework != _POD:
            labels |= owner.workload.metadata.labels
        is_stored = owner is not None and not is_update and framework not in _PER_POD
        queue = self._queue_name(first, labels, framework, is_stored=is_stored)
        if queue is None or (owner and not is_update and _is_running(owner, framework)):
            return
        # Like the default queue, the default class is given only when a job is created.
        is_created = not (is_stored or (_is_gated(first) and not self._owners.is_manifest(first)))
        if is_created and self._has_default_class and not labels.get(kueue_keys.PRIORITY_LABEL):
            labels[kueue_keys.PRIORITY_LABEL] = kueue_keys.DEFAULT_PRIORITY_CLASS
        for members in _split(pods, framework, is_group=bool(_group(first))):
            job = self._new_job(members, None if framework in _PER_POD else owner, labels, queue)
            refusal = webhook_refusal(owner) or self._refusal(job, labels, stored)
            refusal = refusal or _annotation_refusal(members, owner)
            if kueue_keys.PRIORITY_LABEL not in labels:
                refusal = refusal or self._run_policy_refusal(owner)
            yield replace(job, refusal=refusal, replaces=stored)

    @cached_property
    def _has_default_class(self) -> bool:
        """Return whether the WorkloadPriorityClass `default` exists, even if the input lacks it."""
        objects, name = self._objects, kueue_keys.DEFAULT_PRIORITY_CLASS
        if not self._config.gives_default_priority:
            return False
        if name in objects.priorities or f"WorkloadPriorityClass/{name}" in objects.malformed:
            return True
        if "WorkloadPriorityClass" in self._decoded.listed_kinds:
            return False
        return any(workload.has_default_class for workload in objects.workloads)

    def stored_workload(self, pod: Pod) -> Workload | None:
        if name := kueue_keys.named_workload(pod.labels, pod.annotations):
            return self._by_name.get((pod.namespace, name))
        if (workload := self._by_job.get(pod.uid)) or pod.owner is None:
            return workload
        uid = pod.owner.uid
        for _ in range(_OWNERS_MAX):
            if workload := self._by_job.get(uid):
                return workload
            entry = self._entries.get(uid)
            if entry is None or not (owners := entry.workload.metadata.owner_references):
                break
            uid = owners[0].uid
        return self._by_job.get((pod.owner.kind, pod.namespace, pod.owner.name))

    def _queue_name(
        self, pod: Pod, labels: Mapping[str, str], framework: str, *, is_stored: bool
    ) -> str | None:
        """Return a job's LocalQueue, which may be empty, or None if Kueue leaves the job alone."""
        if _is_gated(pod):
            return labels.get(kueue_keys.QUEUE_LABEL, kueue_keys.DEFAULT_QUEUE)
        if not (self._is_enabled(framework) and self._is_managed(pod.namespace)):
            return None
        if queue := labels.get(kueue_keys.QUEUE_LABEL):
            return queue
        has_default = (pod.namespace, kueue_keys.DEFAULT_QUEUE) in self._objects.local_queues
        has_default |= f"LocalQueue/{pod.namespace}/default" in self._objects.malformed
        # Kueue's webhook gives a job the default queue's label only when the job is created.
        if has_default and not is_stored:
            return kueue_keys.DEFAULT_QUEUE
        return "" if self._config.manages_unlabelled else None

    def _is_enabled(self, framework: str) -> bool:
        enabled = self._config.frameworks
        # The integrations that work through pods imply that of pods.
        names = (
            {_POD, "deployment", "statefulset", *_PER_GROUP} if framework == _POD else {framework}
        )
        return enabled is None or not enabled.isdisjoint(names)

    def _manages_namespace(self, namespace: str) -> bool:
        selector = self._config.namespaces
        if selector is None:
            return namespace not in _UNMANAGED_NAMESPACES
        labels = namespace_labels(self._decoded, namespace, selector)
        return labels is None or selector.matches(labels)

    def _new_job(
        self,
        pods: Sequence[Pod],
        owner: WorkloadEntry | None,
        labels: Mapping[str, str],
        queue: str,
    ) -> Job:
        first, by_role = pods[0], _by_role(pods)
        is_group = bool(_group(first))
        if is_group:
            by_role = dict(sorted(by_role.items()))
        minimum = ""
        if owner and isinstance(owner.workload, schema.Job):
            minimum = owner.workload.metadata.annotations.get(kueue_keys.PARTIAL_ADMISSION, "")
        ranked, priority = (
            pods,
            self._objects.priorities.get(labels.get(kueue_keys.PRIORITY_LABEL, "")),
        )
        if owner and (roles := row_of(owner.key).kueue_role_order(list(by_role))):
            ranked = [by_role[role][0] for role in roles]
        if owner and priority is None and (class_name := _run_policy_class(owner)):
            priority = dict(self._decoded.priority_classes).get(class_name)
        priorities = (pod.spec.priority for pod in ranked if pod.priority_class)
        workload = Workload(
            namespace=first.namespace,
            name=owner.key.name if owner else _group(first) or first.name,
            queue=queue,
            pod_sets=tuple(
                PodSet(
                    name=role,
                    count=len(members),
                    spec=self._submitted_spec(members[0]),
                    min_count=parse_size(minimum) or None,
                    levels=annotated_levels(members[0].annotations),
                    topology=annotated_need(members[0].annotations),
                    group=members[0].annotations.get(GROUP_NAME, ""),
                )
                for role, members in by_role.items()
            ),
            priority=next(priorities, first.spec.priority) if priority is None else priority,
            queued=first.created,
            job_kind=owner.key.kind if owner else "Pod",
            owner_uids=(owner.uid,) if owner else (),
            limit_s=parse_size(labels.get(kueue_keys.TIME_LIMIT_LABEL, "")) or None,
        )
        is_gated = _is_gated(first) and not self._owners.is_manifest(first)
        is_submitted = is_gated or (owner is not None and not owner.is_manifest)
        return Job(
            workload=workload,
            pods=by_role,
            is_new=True,
            is_submitted=is_submitted,
            is_ordered=not is_group,
            is_gated=is_gated,
        )

    def _submitted_spec(self, pod: Pod) -> PodSpec:
        """Return a pod's spec without what the API server or KubeRay adds after Kueue looks."""
        template = self._decoded.admission.templates.get(pod.key)
        if template is None or (template.spec == pod.spec and not pod.spec.init_containers):
            return pod.spec
        return replace(
            pod.spec,
            node_selector=template.spec.node_selector,
            tolerations=template.spec.tolerations,
            init_containers=tuple(c for c in pod.spec.init_containers if c.name not in _UNCOUNTED),
        )

    def _refusal(
        self, job: Job, labels: Mapping[str, str], stored: Workload | None
    ) -> Refusal | None:
        first, *_ = pods = [pod for members in job.pods.values() for pod in members]
        broken = self._objects.unusable_jobs
        if problem := broken.get(first.uid) or broken.get(first.owner.uid if first.owner else ""):
            return unknown("its Workload cannot be read", problem)
        if stored is not None and stored.has_quota:
            return unknown(
                "the manifest changes a job that uses quota",
                "To check it as a new job, give it another name.",
            )
        size = parse_size(first.annotations.get(kueue_keys.POD_GROUP_SIZE, ""))
        if _group(first) and len(pods) < size:
            if first.annotations.get(kueue_keys.FAST_ADMISSION) == "true":
                return _unmodelled(kueue_keys.FAST_ADMISSION)
            return waiting(f"its group has {len(pods)} of {size} pods", "Create the other pods.")
        return self._priority_refusal(labels.get(kueue_keys.PRIORITY_LABEL, ""))

    def _run_policy_refusal(self, owner: WorkloadEntry | None) -> Refusal | None:
        name = _run_policy_class(owner) if owner else ""
        if not name or name in dict(self._decoded.priority_classes):
            return None
        return unknown(f"PriorityClass {name} is not in the input", kinds=("priorityclasses",))

    def _priority_refusal(self, priority_class: str) -> Refusal | None:
        objects, name = self._objects, f"WorkloadPriorityClass/{priority_class}"
        if not (priority_class and objects.cluster_queues) or priority_class in objects.priorities:
            return None
        if problem := objects.malformed.get(name):
            return unknown("its priority is not known", problem)
        if "WorkloadPriorityClass" in self._decoded.listed_kinds:
            return lacking(
                f"{name} does not exist", f"Correct the label {kueue_keys.PRIORITY_LABEL}."
            )
        return unknown(f"{name} is not in the input", kinds=("workloadpriorityclasses",))


def _run_policy_class(owner: WorkloadEntry) -> str:
    path = row_of(owner.key).kueue_priority_class
    if path and isinstance(owner.workload, schema.CustomResource):
        with suppress(MalformedObjectError):
            return to_field(owner.workload)[path].text()
    return ""


def _annotation_refusal(pods: Sequence[Pod], owner: WorkloadEntry | None) -> Refusal | None:
    annotations = owner.workload.metadata.annotations if owner else pods[0].annotations
    if gate := annotations.get(kueue_keys.GATED_BY):
        return waiting(f"its admission is gated by {gate}")
    if any(kueue_keys.TOPOLOGY_SPREADING in pod.annotations for pod in pods):
        return _unmodelled(kueue_keys.TOPOLOGY_SPREADING)
    return None


def _unmodelled(annotation: str) -> Refusal:
    return unknown(f"it has the annotation {annotation}, which is not modelled")


def _group(pod: Pod) -> str:
    return kueue_keys.pod_group(pod.labels, pod.annotations)


def _is_gated(pod: Pod) -> bool:
    return kueue_keys.ADMISSION_GATE in pod.spec.scheduling_gates


def _is_running(owner: WorkloadEntry, framework: str) -> bool:
    """Return whether a stored job has been resumed, which Kueue does when it admits it."""
    workload = owner.workload
    if isinstance(workload, schema.Job):
        return not workload.spec.suspend
    if isinstance(workload, schema.CustomResource) and framework not in {_POD, *_PER_GROUP}:
        with suppress(MalformedObjectError):
            return not to_field(workload)[WORKLOAD_KINDS[owner.key[:2]].suspend].value
    return False


def _split(pods: Sequence[Pod], framework: str, *, is_group: bool) -> list[Sequence[Pod]]:
    """Return the pods of each Workload that Kueue makes of a job."""
    if framework in _PER_POD and not is_group:
        return [[pod] for pod in pods]
    roles = _by_role(pods)
    if framework not in _PER_GROUP or not (leaders := roles.get("leader")):
        return [pods]
    workers = roles.get("worker", ())
    return [
        [
            leader,
            *workers[n * len(workers) // len(leaders) : (n + 1) * len(workers) // len(leaders)],
        ]
        for n, leader in enumerate(leaders)
    ]


def _by_role(pods: Sequence[Pod]) -> dict[str, list[Pod]]:
    """Return the pods by pod set, under Kueue's name for it where that is known."""
    roles: dict[str, list[Pod]] = defaultdict(list)
    shapes: dict[PodSpec, str] = {}
    for pod in pods:
        if role := pod.annotations.get(kueue_keys.ROLE_HASH):
            roles[role].append(pod)
        elif pod.owner is None or _group(pod):
            roles[shapes.setdefault(pod.spec, pod.name)].append(pod)
        else:
            # A missing pod is named `<workload>[-<role>]-<number>`.
            role = pod.name.removeprefix(pod.owner.name).rpartition("-")[0].removeprefix("-")
            roles[role or "main"].append(pod)
    return roles
