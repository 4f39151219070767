"""Marks the pods that do not show their job, which only their stored owners name.

A Ray pod names its RayCluster, but not the RayJob or RayService that made that. The mark is an
annotation of the record alone, and is never sent to a cluster.
"""

from collections.abc import Mapping, Sequence
from typing import Final

from msgspec.structs import replace

from springtide.base.patterns import lazy_pattern
from springtide.model.pod import Pod
from springtide.wire.k8s.controllers.ownership import Ownership, implied_owners
from springtide.wire.k8s.controllers.pod_facts import inherited_facts
from springtide.wire.k8s.controllers.table import TABLE
from springtide.wire.k8s.custom_objects import CustomObject
from springtide.wire.k8s.kinds import API_KINDS
from springtide.wire.k8s.metadata import to_owner
from springtide.wire.k8s.workloads import WorkloadEntry, WorkloadKey, namespace_of

_MARK: Final = "springtide.io/decoded-job"
TOP_MARK: Final = "springtide.io/decoded-top-owner"
LABELLING_ROWS: Final = [row for row in TABLE if row.owns_indirectly and not row.borrows_labels]
_NAME_LABELS: Final = frozenset(row.name_labels[0] for row in LABELLING_ROWS if not row.mark)
_MARKS: Final = frozenset(row.mark for row in LABELLING_ROWS if row.mark)
# A kind outranks those that it creates, such as the one whose labels it borrows.
_RANKS: Final = {row.kind: (row.borrows_labels, index) for index, row in enumerate(TABLE)}
# These start runs that are jobs of their own, or install a whole platform.
_NO_JOB: Final = lazy_pattern(
    r"Node|Pod|ScaledJob|.*Cron.*|Scheduled.+|ClusterPolicy|.+Initialization|DataScienceCluster"
)
SERVICE_KINDS: Final = frozenset(
    row.kind for row in TABLE if row.is_service and row.listing == "report"
)
"""The services that are only a top owner. The rules of their children decide about the pods."""
_DELEGATING: Final = frozenset(row.kind for row in TABLE if row.delegates) - SERVICE_KINDS
_MODELLED: Final = {kind.name for kind in API_KINDS} - {row.kind for row in LABELLING_ROWS}

Job = tuple[str, str]
"""A kind and a name, in the pod's namespace."""


def marked_job(pod: Pod, key: str = _MARK) -> Job | None:
    if mark := pod.annotations.get(key):
        kind, _, name = mark.partition("/")
        return kind, name
    return None


def find_jobs(
    workloads: Mapping[WorkloadKey, WorkloadEntry], pods: Sequence[Pod]
) -> dict[str, Job]:
    """Return the jobs of the pods that need a mark, by pod key."""
    return _delegated(workloads, pods, _DELEGATING) | _spawned(pods)


def outermost_job(pod: Pod, job: Job) -> Job:
    """Return the outermost of a pod's `job` and the workloads that its labels name."""
    labels = pod.labels
    if pod.owner is None or (_NAME_LABELS.isdisjoint(labels) and _MARKS.isdisjoint(labels.items())):
        return job
    named = [(row.kind, name) for row in LABELLING_ROWS if (name := row.name_in(labels))]
    return max([job, *named], key=lambda item: _RANKS.get(item[0], (False, -1)))


def find_top_owners(
    workloads: Mapping[WorkloadKey, WorkloadEntry],
    others: Sequence[CustomObject],
    pods: Sequence[Pod],
) -> dict[str, Job]:
    """Return by pod key the last controller of a pod's workload, if that has any that is a job."""
    objects = [(key.kind, entry.workload.metadata) for key, entry in workloads.items()]
    custom = [(item.resource.kind, item.resource.metadata) for item in others]
    cluster_wide = {meta.uid for _, meta in custom if meta.uid and not meta.namespace}
    parents: dict[tuple[str, Job], Job] = {}
    for kind, metadata in (*objects, *custom):
        owner = to_owner(metadata)
        # A pod shows its Deployment itself.
        if owner is None or owner.kind == "Deployment" or owner.uid in cluster_wide:
            continue
        if not _NO_JOB.fullmatch(owner.kind):
            parents[namespace_of(metadata), (kind, metadata.name)] = owner.kind, owner.name
    tops = _delegated(workloads, pods, SERVICE_KINDS)
    if not parents:
        return tops
    namespaces = {namespace for namespace, _ in parents}
    for pod in pods:
        if pod.owner is None or pod.namespace not in namespaces:
            continue
        job = pod.owner.kind, pod.owner.name
        if pod.owner.kind == "ReplicaSet":
            job = next(implied_owners(pod.owner, pod.labels), job)
        chain = [outermost_job(pod, tops.get(pod.key) or marked_job(pod) or job)]
        while (parent := parents.get((pod.namespace, chain[-1]))) and parent not in chain:
            chain.append(parent)
            tops[pod.key] = parent
    return tops


def with_marks(pods: Sequence[Pod], jobs: Mapping[str, Job], key: str = _MARK) -> tuple[Pod, ...]:
    # Pods that share their annotations must go on sharing them: later steps cache by identity.
    shared: dict[tuple[int, Job], dict[str, str]] = {}
    marked = []
    for pod in pods:
        if job := jobs.get(pod.key):
            annotations = {**pod.annotations, key: "/".join(job)}
            annotations = shared.setdefault((id(pod.annotations), job), annotations)
            facts = inherited_facts(pod, parent_kind=job[0]) if key == _MARK else pod.operator_facts
            marked.append(replace(pod, annotations=annotations, operator_facts=facts))
        else:
            marked.append(pod)
    return tuple(marked)


def _delegated(
    workloads: Mapping[WorkloadKey, WorkloadEntry], pods: Sequence[Pod], kinds: frozenset[str]
) -> dict[str, Job]:
    """Find the pods of the stored workloads that leave them to a child, such as a JobSet."""
    parents = [key for key, entry in workloads.items() if key.kind in kinds and entry.uid]
    namespaces = {key.namespace for key in parents}
    if not namespaces:
        return {}
    parents.sort(key=lambda key: _RANKS[key.kind])
    owned = Ownership(
        {key: entry for key, entry in workloads.items() if key.namespace in namespaces},
        (pod for pod in pods if pod.namespace in namespaces),
    ).pods
    return {pod.key: (key.kind, key.name) for key in parents for pod in owned[key]}


def _spawned(pods: Sequence[Pod]) -> dict[str, Job]:
    """Find the pods of a pod whose owner leaves them to it, such as the executors of a Spark driver."""
    children = [(pod, pod.owner.uid) for pod in pods if pod.owner and pod.owner.kind == "Pod"]
    owners = {pod.uid: pod.owner for pod in pods} if children else {}
    jobs = {}
    for pod, uid in children:
        owner, seen = owners.get(uid), {uid}
        while owner and owner.kind == "Pod" and owner.uid not in seen:
            seen.add(owner.uid)
            owner = owners.get(owner.uid)
        if owner and owner.kind not in _MODELLED:
            jobs[pod.key] = owner.kind, owner.name
    return jobs
