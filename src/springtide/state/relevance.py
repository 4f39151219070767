"""Decides which problems of the input count for an answer.

Every large cluster has a stuck job and an odd object. A problem counts only if it is about the job,
or can change the room or the quota that the job gets. Otherwise it is a warning.
"""

from collections import Counter
from collections.abc import Iterable, Mapping, Sequence
from functools import cached_property
from typing import Final

import msgspec
import numpy as np
from msgspec.structs import replace

from springtide.base.resource_names import is_extended_resource
from springtide.base.selectors import any_term_matches
from springtide.base.taints import Taint, first_untolerated
from springtide.engine.placement.room_bounds import always_fit
from springtide.engine.scheduler.framework.requests import pod_requests
from springtide.engine.scheduler.framework.volume_claims import held_claims
from springtide.model.pod import Pod, PodSpec
from springtide.model.problem import InputProblem
from springtide.state.pod_owners import PodOwners
from springtide.state.queues.admission import AdmittedState
from springtide.wire.documents import DecodedInput
from springtide.wire.k8s.admission_input import object_of, submitted_labels
from springtide.wire.k8s.controllers.table import TABLE
from springtide.wire.k8s.pool_kinds import POOL_KINDS

_WORKLOAD_KINDS: Final = frozenset(
    {"CronJob", "Deployment", "Pod", "ReplicaSet", "ReplicationController", "StatefulSet"}
    | {"Workload", *(row.kind for row in TABLE)}
)
_LOCAL_KINDS: Final = frozenset(
    {"LimitRange", "LocalQueue", "PersistentVolumeClaim", "PodDisruptionBudget", "PodGroup"}
    | {"PodTemplate", "ResourceClaimTemplate", "ResourceQuota", "Service", "ServiceAccount"}
    | {row.runtimes[0] for row in TABLE if row.runtimes}
)
"""These affect only the pods of their own namespace."""
_STORAGE_KINDS: Final = frozenset(
    {"CSIDriver", "CSINode", "CSIStorageCapacity", "PersistentVolume", "StorageClass"}
    | {"VolumeAttachment"}
)
_DEVICE_KINDS: Final = frozenset(
    {"DeviceClass", "DeviceTaintRule", "ResourceClaim", "ResourceSlice"}
)
_POD_KINDS: Final = frozenset({"HyperNode", "PriorityClass", "Queue", "RuntimeClass"})
"""These may affect any pod that is placed, but no count of what runs."""
_NEW_NODE_KINDS: Final = frozenset({"DaemonSet", *(kind for _, kind in POOL_KINDS)})


class Subject(msgspec.Struct, frozen=True, kw_only=True):
    """What an answer is about: the room for some `pods`, and the `jobs` with these labels.

    One that `covers_manifests` is also about every object that no API server has stored, and one that
    `covers_all` about every object; in both cases, of a `namespace` or of all.
    One that `counts_nodes` gives figures for all nodes.
    """

    pods: Sequence[Pod] = ()
    jobs: frozenset[str] = frozenset()
    namespace: str = ""
    covers_manifests: bool = False
    covers_all: bool = False
    counts_nodes: bool = False


class Relevance:
    """Judges problems against one state. Its ledger must not hold the pending pods."""

    def __init__(self, decoded: DecodedInput, state: AdmittedState) -> None:
        self._decoded = decoded
        self._state = state
        self._owners = PodOwners(decoded)

    def judged(self, problem: InputProblem, subject: Subject) -> InputProblem:
        """Return the problem, as a warning if it does not count for the subject."""
        if problem.is_blocking and not self.counts(problem, subject):
            return replace(problem, is_blocking=False)
        return problem

    def counts(self, problem: InputProblem, subject: Subject) -> bool:
        """Return whether a problem can change the answer. See `of_rivals` for other jobs' pods."""
        if self._is_asked_about(problem, subject):
            return True
        reach = problem.reach
        if reach.devices_only and not subject.counts_nodes:
            subject = replace(subject, pods=[pod for pod in subject.pods if _has_devices(pod.spec)])
        if reach.nodes:
            return subject.counts_nodes or self._needs_nodes(problem, subject.pods)
        if reach.holds_room or reach.devices_only:
            return subject.counts_nodes or bool(subject.pods)
        return not self.is_about_workload(problem) and self._uses_kind(problem, subject)

    def of_rivals(
        self, problems: Iterable[InputProblem], pods: Sequence[Pod]
    ) -> list[InputProblem]:
        """Return the blocking problems of other workloads whose pods may take the room of these."""
        found, own = [], {pod.uid for pod in pods}
        for problem in problems:
            # A pod of unknown size is a placeholder. Like a job that is not submitted, it takes no room.
            sized = (pod for pod in self.predicted_pods(problem) if pod_requests(pod.spec))
            rivals = [pod for pod in sized if pod.uid not in own]
            if rivals and self._compete(pods, rivals):
                found.append(problem)
        return found

    def is_about_workload(self, problem: InputProblem) -> bool:
        """Return whether a problem is with a workload's own demand, not with what a node holds."""
        reach = problem.reach
        if reach.nodes or reach.holds_room:
            return False
        return bool(reach.unlisted_kinds) or problem.kind in self._workload_kinds

    def predicted_pods(self, problem: InputProblem) -> Sequence[Pod]:
        """Return the pending pods that are planned without what the problem is about."""
        return self._predicted.get(problem.object, ()) if problem.is_blocking else ()

    def is_sure_to_fit(self, pods: Sequence[Pod], *, without: Iterable[str] = ()) -> bool:
        """Return True only if pods get existing nodes wherever the others go, `without` some nodes."""
        pending, own = self._pending, {pod.uid for pod in pods}
        if not own <= pending.keys() or any(pod.gang_links for pod in pods):
            return False
        ledger, classify = self._state.snapshot.ledger, self._state.classifier.classify
        allowed = np.ones(ledger.count, np.bool_)
        allowed[[ledger.rows[name] for name in without if name in ledger.rows]] = False
        counts = Counter(map(classify, pending.values()))
        mine = {classify(pending[uid]) for uid in own}
        return not own or always_fit(counts, self._state.tables, allowed, only=mine)

    def _is_asked_about(self, problem: InputProblem, subject: Subject) -> bool:
        if not problem.object:
            return True
        is_local = problem.kind in _LOCAL_KINDS or self.is_about_workload(problem)
        is_elsewhere = (
            is_local and subject.namespace and problem.namespace not in {"", subject.namespace}
        )
        is_covered = subject.covers_all or (
            subject.covers_manifests and not self._is_stored(problem)
        )
        return bool(is_covered and not is_elsewhere) or self._is_own(problem, subject)

    def _is_own(self, problem: InputProblem, subject: Subject) -> bool:
        if kinds := problem.reach.unlisted_kinds:
            # A manifest may be the update of an object that was not read.
            return any(label.partition("/")[0] in kinds for label in subject.jobs)
        about = {problem.object, problem.reach.owner}
        if not about.isdisjoint(subject.jobs):
            return True
        for pod in subject.pods:
            is_new = self._owners.is_manifest(pod)
            if f"Pod/{pod.key}" in about or (is_new and problem.object in submitted_labels(pod)):
                return True
        # A job and its parts, such as a TrainJob and its JobSet, share their problems.
        roots = {self._root(label) for label in about if label}
        return any(self._root(label) in roots for label in subject.jobs)

    def _uses_kind(self, problem: InputProblem, subject: Subject) -> bool:
        """Return whether the subject depends on objects such as the problem's."""
        kind, pods = problem.kind, subject.pods
        if kind == "PersistentVolumeClaim" and problem.namespace:
            key = f"{problem.namespace}/{problem.name}"
            return any(key in held_claims(pod) for pod in pods)
        if kind in _LOCAL_KINDS and problem.namespace:
            labels = (label.split("/") for label in subject.jobs if kind.endswith("Runtime"))
            spaces = {pod.namespace for pod in pods}.union(
                parts[1] for parts in labels if parts[2:]
            )
            return problem.namespace in spaces
        if kind in _STORAGE_KINDS:
            return any(pod.spec.volumes for pod in pods)
        if kind in _DEVICE_KINDS:
            return subject.counts_nodes or any(_has_devices(pod.spec) for pod in pods)
        if kind in _NEW_NODE_KINDS and problem.reach.is_stored:
            return subject.counts_nodes or bool(pods and not self.is_sure_to_fit(pods))
        # Nothing is known of any other kind, nor of a file that was not read.
        return bool(pods) or kind not in _POD_KINDS

    def _needs_nodes(self, problem: InputProblem, pods: Sequence[Pod]) -> bool:
        """Return whether the pods may use the nodes that are in doubt, and may not fit elsewhere."""
        ledger, reach = self._state.snapshot.ledger, problem.reach
        specs = {pod.spec: pod for pod in pods}.values()
        for name in reach.nodes:
            if name in ledger.rows:
                node = ledger.nodes[ledger.rows[name]]
                may_use = any(self._may_use(pod, name, node.labels, node.taints) for pod in specs)
            elif reach.node_labels is not None:
                labels = dict(reach.node_labels)
                may_use = any(self._may_use(pod, name, labels, reach.node_taints) for pod in specs)
            else:
                may_use = False  # No answer counts on a node that is not in the input.
            if may_use:
                return not self.is_sure_to_fit(pods, without=reach.nodes)
        return False

    def _may_use(
        self, pod: Pod, node: str, labels: Mapping[str, str], taints: Sequence[Taint]
    ) -> bool:
        spec = pod.spec
        if any(labels.get(key) != value for key, value in spec.node_selector):
            return False
        terms = spec.required_node_terms
        if terms is not None and not any_term_matches(terms, labels, name=node):
            return False
        # A flavor of Kueue adds its tolerations, and the API server may add those of resources.
        kueue = self._decoded.kueue if pod.uid in self._state.admissions else None
        flavors = kueue.flavors.values() if kueue else ()
        tolerations = [*spec.tolerations, *(item for f in flavors for item in f.tolerations)]
        requests = pod_requests(spec)
        taints = [taint for taint in taints if taint.key not in requests]
        return first_untolerated(taints, tolerations) is None

    def _compete(self, pods: Sequence[Pod], rivals: Sequence[Pod]) -> bool:
        pods = [self._pending[pod.uid] for pod in pods if pod.uid in self._pending]
        if self._free_rows(pods).isdisjoint(self._free_rows(rivals)):
            return False
        return not self.is_sure_to_fit(pods)

    def _free_rows(self, pods: Sequence[Pod]) -> set[int]:
        rows: set[int] = set()
        for pod_class in set(map(self._state.classifier.classify, pods)):
            rows.update(self._state.tables.candidates(pod_class).tolist())
        return rows

    def _is_stored(self, problem: InputProblem) -> bool:
        entry = self._owners.named(problem.kind, problem.namespace, problem.name)
        if problem.reach.is_stored:
            return entry is None or not entry.is_manifest
        # A manifest that could not be read is not among the workloads, but the stored one is.
        return entry is not None and not entry.is_manifest and problem.object not in self._submitted

    def _root(self, label: str) -> str:
        """Return the label of the topmost workload that owns this one."""
        kind, _, key = label.partition("/")
        namespace, _, name = key.partition("/")
        entry, seen = self._owners.named(kind, namespace, name), set[str]()
        while entry and entry.uid not in seen:
            seen.add(entry.uid)
            label, entry = entry.key.label, self._owners.parent(entry)
        return label

    @cached_property
    def _submitted(self) -> set[str]:
        return {item.label for item in self._decoded.admission.submitted}

    @cached_property
    def _pending(self) -> dict[str, Pod]:
        """Return the pods that are free to take a node, by UID."""
        state = self._state
        return {pod.uid: pod for pod in state.snapshot.pending if not state.holds(pod)}

    @cached_property
    def _predicted(self) -> dict[str, list[Pod]]:
        """Return the pending pods that do not exist yet, by their workload's label."""
        pods: dict[str, list[Pod]] = {}
        for pod in filter(self._owners.is_manifest, self._pending.values()):
            pods.setdefault(object_of(pod), []).append(pod)
        return pods

    @cached_property
    def _workload_kinds(self) -> frozenset[str]:
        """An object of a kind that is not read has a problem only if it may run pods."""
        unknown = {item.resource.kind for item in self._decoded.custom_objects}
        unknown.update(key.kind for key in self._decoded.workloads)
        return _WORKLOAD_KINDS.union(unknown) - _LOCAL_KINDS - _NEW_NODE_KINDS


def _has_devices(spec: PodSpec) -> bool:
    if spec.device_claims:
        return True
    for container in (*spec.containers, *spec.init_containers):
        if any(is_extended_resource(name) for name, _ in (*container.requests, *container.limits)):
            return True
    return False
