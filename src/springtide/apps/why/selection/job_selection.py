"""Finds the pods of the jobs that `why` is asked about: by `KIND/NAME`, or from new manifests."""

from collections import defaultdict
from collections.abc import Iterable, Iterator, Sequence
from typing import Final

import msgspec
from msgspec.structs import replace

from springtide.apps.why.selection.capacity import capacity_objects, pods_of
from springtide.apps.why.selection.custom_jobs import custom_entries, custom_entry, descendant_pods
from springtide.apps.why.selection.job_names import POD_GROUP, parse_kind
from springtide.apps.why.selection.pod_names import UnknownNameError
from springtide.base import kueue_keys
from springtide.base.formatting import join_truncated
from springtide.base.suggestions import closest_match
from springtide.model.capacity_request import virtual_owner
from springtide.model.pod import Pod
from springtide.model.problem import InputProblem
from springtide.state.pod_owners import PodOwners, cron_job, top_name, workload_name
from springtide.wire.documents import DecodedInput
from springtide.wire.k8s.admission_input import ManifestObject, object_of, submitted_labels
from springtide.wire.k8s.controllers.ownership import Ownership, implied_owners
from springtide.wire.k8s.job_owners import TOP_MARK, marked_job
from springtide.wire.k8s.metadata import DEFAULT_NAMESPACE
from springtide.wire.k8s.workloads import WorkloadEntry

PLAIN_JOBS_MAX: Final = 20
"""More plain pods than this are a backlog: equal ones are explained together, without verdicts."""

JobKey = tuple[str, str, str]
"""A kind, a namespace and a name."""


class UnknownJobError(UnknownNameError):
    """No job in the input has a name, or several do."""


class SelectedJob(msgspec.Struct, frozen=True, kw_only=True):
    """A workload, or a PodGroup, with its unfinished pods and those that it would create.

    One that `is_left_out` is a manifest, of an unknown kind or without its runtime, and its pods
    are not known.
    """

    kind: str
    namespace: str
    name: str
    pods: tuple[Pod, ...]
    is_left_out: bool = False

    @property
    def label(self) -> str:
        """Return `Kind/namespace/name`."""
        return "/".join(filter(None, (self.kind, self.namespace, self.name)))


def find_job(decoded: DecodedInput, name: str, namespace: str) -> SelectedJob | None:
    """Return the job `KIND/[NAMESPACE/]NAME`, or None if the name cannot be a job's.

    Raises `UnknownJobError`.
    """
    _, *rest = name.split("/")
    if not rest:
        return None
    kind, group = parse_kind(name) or (owner_kind(decoded, name), "")
    if not kind:
        return None
    namespace = "/".join(rest[:-1]) or namespace or DEFAULT_NAMESPACE
    matches = list(_matches(decoded, kind, group, namespace, rest[-1]))
    if len(matches) > 1:
        raise UnknownJobError(
            f"Both Kubernetes and Volcano have a Job {namespace}/{rest[-1]}. "
            f"Use job.batch/{name.partition('/')[2]} or vcjob/{name.partition('/')[2]}."
        )
    is_modelled = parse_kind(name) is not None
    entry = None if matches and is_modelled else custom_entry(decoded, kind, namespace, rest[-1])
    if entry:
        job = custom_job(decoded, entry)
        # Its pods also name it where the input lacks the objects between them.
        named = _active(matches[0]) if matches else ()
        pods = {pod.key: pod for pod in (*named, *job.pods)}
        return replace(job, pods=tuple(pods.values()), is_left_out=job.is_left_out and not matches)
    if not matches and not is_modelled:
        raise UnknownJobError(_not_modelled(decoded, kind, namespace, rest[-1]))
    if not matches:
        raise UnknownJobError(_not_found(decoded, kind, namespace, rest[-1]))
    job = SelectedJob(kind=kind, namespace=namespace, name=rest[-1], pods=_active(matches[0]))
    is_prevented = any(item.prevents_pods and item.object == job.label for item in decoded.problems)
    return replace(job, is_left_out=is_prevented and not job.pods)


def custom_job(decoded: DecodedInput, entry: WorkloadEntry) -> SelectedJob:
    """Return a stored object of a kind that is not modelled."""
    pods, (_, kind, namespace, name) = descendant_pods(decoded, entry), entry.key
    return SelectedJob(
        kind=kind, namespace=namespace, name=name, pods=_active(pods), is_left_out=not pods
    )


def new_pods(decoded: DecodedInput) -> list[Pod]:
    """Return the pods of manifests, without those that the cluster's own workloads lack."""
    owners = PodOwners(decoded)
    return [
        pod
        for pod in decoded.manifests
        if (entry.is_manifest if (entry := owners.workload(pod)) else not pod.created)
    ]


def new_jobs(decoded: DecodedInput, namespace: str) -> list[SelectedJob]:
    """Return the workloads of manifests that would create pods, and the plain pods."""
    owners, by_key, queued = PodOwners(decoded), defaultdict(list), defaultdict(list)
    plain = defaultdict(list)
    for pod in (pod for pod in new_pods(decoded) if namespace in {"", pod.namespace}):
        if pod.owner and virtual_owner(pod):
            queued[pod.owner.kind, pod.namespace, pod.owner.name].append(pod)
        elif entry := owners.workload(pod):
            by_key[entry.key].append(pod)
        elif group := kueue_keys.pod_group(pod.labels, pod.annotations):
            queued[POD_GROUP, pod.namespace, group].append(pod)
        elif kueue_keys.QUEUE_LABEL in pod.labels:
            queued["Pod", pod.namespace, pod.name].append(pod)
        elif not pod.node_name:
            kind, _, name = workload_name(pod).split("/", 2)
            plain[kind, pod.namespace, name].append(pod)
    queued |= plain if len(plain) <= PLAIN_JOBS_MAX else {}
    spaces = {key.namespace for key in by_key}
    workloads = {key: entry for key, entry in decoded.workloads.items() if key.namespace in spaces}
    existing = Ownership(workloads, (pod for pod in decoded.pods if pod.namespace in spaces)).pods
    return [
        SelectedJob(
            kind=key.kind,
            namespace=key.namespace,
            name=key.name,
            pods=_active((*existing.get(key, ()), *pods)),
        )
        for key, pods in by_key.items()
    ] + [
        SelectedJob(kind=kind, namespace=space, name=name, pods=tuple(pods))
        for (kind, space, name), pods in queued.items()
    ]


def other_manifests(
    decoded: DecodedInput, jobs: Sequence[SelectedJob], problems: Iterable[InputProblem]
) -> list[SelectedJob]:
    """Return the manifests that need a verdict besides `jobs`, although they add no pod.

    They are workloads that have their pods, or that one of the blocking `problems` leaves out.
    """
    known = {job.label for job in jobs}
    known.update(label for job in jobs for pod in job.pods for label in submitted_labels(pod))
    items = [item for item in applied_manifests(decoded) if item.label not in known]
    if not items:
        return []
    blocked = {problem.object for problem in problems if problem.is_blocking}
    stored = {f"Pod/{pod.key}": pod for pod in decoded.pods}
    workloads = {key.label: key for key in decoded.workloads}
    owned, others = Ownership(decoded.workloads, decoded.pods).pods, {}
    for item in items:
        job = left_out(item)
        if key := workloads.get(item.label):
            pods = _active(owned[key])
            others[job.label] = replace(
                job, pods=pods, is_left_out=job.label in blocked and not pods
            )
        elif job.label in blocked:
            others[job.label] = job
        elif item.kind == "DaemonSet":
            pods = _active([p for p in decoded.pods if p.is_daemon and object_of(p) == item.label])
            others[job.label] = replace(job, pods=pods, is_left_out=False)
        elif pod := stored.get(job.label):
            others[job.label] = replace(job, pods=_active([pod]), is_left_out=False)
    return list(others.values())


def applied_manifests(decoded: DecodedInput) -> list[ManifestObject]:
    """Return the manifests that do not merely describe the cluster."""
    return [item for item in decoded.admission.submitted if not item.is_beside_nodes]


def left_out(item: ManifestObject) -> SelectedJob:
    name = item.label.partition("/")[2].rpartition("/")[2]
    return SelectedJob(
        kind=item.kind, namespace=item.namespace, name=name, pods=(), is_left_out=True
    )


def _active(pods: Sequence[Pod]) -> tuple[Pod, ...]:
    return tuple(pod for pod in pods if not (pod.is_finished or pod.is_terminating))


def owner_kind(decoded: DecodedInput, name: str) -> str:
    """Return the kind of `KIND/NAME` if it is not modelled, but the input shows it; or ''."""
    kinds = {pod.owner.kind for pod in (*decoded.pods, *decoded.manifests) if pod.owner}
    kinds.update(top_name(pod).partition("/")[0] for pod in decoded.pods if pod.owner)
    kinds.update(item.resource.kind for item in decoded.custom_objects)
    for entry in decoded.workloads.values():
        kinds.update(owner.kind for owner in entry.workload.metadata.owner_references)
    prefix = name.partition("/")[0].partition(".")[0].lower()
    return next((kind for kind in kinds if prefix in {kind.lower(), f"{kind.lower()}s"}), "")


def known_jobs(decoded: DecodedInput) -> set[JobKey]:
    """Return all that can be named as a job, also the children of others."""
    jobs = main_jobs(decoded)
    for pod in (*decoded.pods, *decoded.manifests):
        jobs.update((kind, pod.namespace, name) for kind, name in _jobs_of(pod))
    jobs.update(key[1:] for key in decoded.workloads)
    jobs.update((o.kind, o.namespace, o.name) for o in capacity_objects(decoded).values())
    custom = custom_entries(decoded, {item.resource.kind for item in decoded.custom_objects})
    jobs.update(entry.key[1:] for entry in custom)
    return jobs


def main_jobs(decoded: DecodedInput) -> set[JobKey]:
    """Return the jobs under the names that the reports list them by."""
    jobs = set()
    for label in set(map(top_name, (*decoded.pods, *decoded.manifests))):
        kind, namespace, name = label.split("/", 2)
        if kind != "Pod":
            jobs.add((kind, namespace, name))
    for key, entry in decoded.workloads.items():
        if not entry.workload.metadata.owner_references:
            jobs.add(key[1:])
    return jobs


def typed_name(job: JobKey) -> str:
    """Return the name that selects a job whatever `-n` says."""
    kind, namespace, name = job
    return f"{kind.lower()}/{namespace}/{name}"


def _matches(
    decoded: DecodedInput, kind: str, group: str, namespace: str, name: str
) -> Iterator[Sequence[Pod]]:
    """Yield the pods of each job of this name."""
    pods = [pod for pod in (*decoded.pods, *decoded.manifests) if pod.namespace == namespace]
    workloads = {key: item for key, item in decoded.workloads.items() if key.namespace == namespace}
    keys = [key for key in workloads if key[1:] == (kind, namespace, name)]
    if item := capacity_objects(decoded).get(f"{kind}/{namespace}/{name}"):
        yield pods_of(decoded, item)
    elif keys:
        owned = Ownership(workloads, pods).pods
        # Objects of unknown kinds may stand between a workload and its pods.
        marked = [p for p in pods if (kind, name) in {marked_job(p), marked_job(p, TOP_MARK)}]
        for key in (key for key in keys if group in {"", key.group}):
            yield list({pod.key: pod for pod in (*owned[key], *marked)}.values())
    elif members := [pod for pod in pods if (kind, name) in _jobs_of(pod)]:
        yield members


def _jobs_of(pod: Pod) -> Iterator[tuple[str, str]]:
    """Yield the kinds and names that a pod itself shows. Its Deployment may not have been read."""
    yield from ((POD_GROUP, link.name) for link in pod.gang_links)
    if group := kueue_keys.pod_group(pod.labels, pod.annotations):
        yield POD_GROUP, group
    if job := marked_job(pod):
        yield job
    if name := cron_job(pod):
        yield "CronJob", name
    if pod.owner:
        yield pod.owner.kind, pod.owner.name
        yield from implied_owners(pod.owner, pod.labels)
        # The reports print these names.
        for label in workload_name(pod), top_name(pod):
            kind, _, name = label.split("/", 2)
            yield kind, name


def _not_modelled(decoded: DecodedInput, kind: str, namespace: str, name: str) -> str:
    """Describe a missing object of a kind that is not modelled, by the workloads that it owns."""
    children = sorted(
        f"{key.kind.lower()}/{key.name}"
        for key, entry in decoded.workloads.items()
        for owner in entry.workload.metadata.owner_references
        if (owner.kind, key.namespace, owner.name) == (kind, namespace, name)
    )
    if decoded.is_live:
        text = f"The kind {kind} is not read from a cluster."
    elif children:
        text = f"There is no {kind} {namespace}/{name} in the input."
    else:
        return _not_found(decoded, kind, namespace, name)
    if not children:
        return f"{text} Nothing shows that {namespace}/{name} exists; pass it with -f."
    return f"{text} Ask about what {namespace}/{name} owns: {join_truncated(children, limit=5)}."


def _not_found(decoded: DecodedInput, kind: str, namespace: str, name: str) -> str:
    for problem in decoded.problems:
        if problem.is_blocking and problem.object == f"{kind}/{namespace}/{name}":
            return problem.text
    names = sorted(map(typed_name, known_jobs(decoded)))
    wanted = typed_name((kind, namespace, name))
    suggestion = next((other for other in names if other.endswith(f"/{name}")), None)
    if suggestion == wanted:
        return f"The {kind} {namespace}/{name} is of another API group. Use {wanted}."
    suggestion = suggestion or closest_match(wanted, names)
    remedy = f"Did you mean {suggestion}?" if suggestion else "Pass its manifest with -f."
    # A stored CronJob is known only by its Jobs, so it may well exist.
    missing = "Job of a CronJob" if kind == "CronJob" else kind
    return f"There is no {missing} {namespace}/{name} in the input. {remedy}"
