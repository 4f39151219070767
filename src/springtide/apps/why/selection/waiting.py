"""Groups the unscheduled pods of a cluster into jobs, for the list of `why` and for the page."""

from collections import defaultdict
from collections.abc import Callable, Container, Iterable, Sequence

from msgspec.structs import replace

from springtide.apps.why.selection.job_selection import SelectedJob
from springtide.model.pod import Pod
from springtide.state.pod_owners import PodOwners, job_name, top_name, workload_name
from springtide.wire.documents import DecodedInput
from springtide.wire.k8s.job_owners import SERVICE_KINDS


def unscheduled_jobs(
    pods: Iterable[Pod], name_of: Callable[[Pod], str] = workload_name
) -> list[SelectedJob]:
    """Return the workloads of these pods with their unscheduled ones, the oldest first."""
    by_name = defaultdict(list)
    for pod in pods:
        if not (pod.node_name or pod.is_finished or pod.is_terminating):
            by_name[name_of(pod)].append(pod)
    jobs = []
    for label, members in by_name.items():
        kind, namespace, name = label.split("/", 2)
        members.sort(key=lambda pod: (len(pod.name), pod.name))
        jobs.append(SelectedJob(kind=kind, namespace=namespace, name=name, pods=tuple(members)))
    return sorted(jobs, key=lambda job: (not (since := created(job.pods)), since, job.label))


def with_scheduled(jobs: Sequence[SelectedJob], pods: Iterable[Pod]) -> tuple[SelectedJob, ...]:
    """Return the jobs with their scheduled pods, on which a verdict also depends."""
    namespaces, scheduled = {job.namespace for job in jobs}, defaultdict(list)
    for pod in pods if jobs else ():
        is_active = pod.node_name and not (pod.is_finished or pod.is_terminating)
        if is_active and pod.namespace in namespaces:
            for label in {workload_name(pod), top_name(pod)}:
                scheduled[label].append(pod)
    return tuple(replace(job, pods=(*scheduled[job.label], *job.pods)) for job in jobs)


def parts_of(job: SelectedJob, owners: PodOwners) -> list[SelectedJob]:
    """Return the workloads that a top owner stands for, unless its own rules decide about their pods."""
    top = owners.named(job.kind, job.namespace, job.name)
    if top and (top.is_manifest or job.kind not in SERVICE_KINDS):
        return []
    by_name = defaultdict(list)
    for pod in job.pods:
        if (name := job_name(pod)) != job.label and top_name(pod) == job.label:
            entry = owners.stored(*name.split("/", 2))
            if entry and (outermost := owners.outermost(entry)).key.kind not in SERVICE_KINDS:
                name = outermost.key.label
            by_name[name].append(pod)
    parts = []
    for label, pods in by_name.items():
        kind, namespace, name = label.split("/", 2)
        parts.append(SelectedJob(kind=kind, namespace=namespace, name=name, pods=tuple(pods)))
    return parts


def whole_jobs(decoded: DecodedInput, labels: Container[str]) -> Sequence[SelectedJob]:
    """Return those of these jobs that have unscheduled pods, with all their pods."""
    unscheduled = unscheduled_jobs((*decoded.pods, *decoded.manifests))
    return with_scheduled([job for job in unscheduled if job.label in labels], decoded.pods)


def created(pods: Sequence[Pod]) -> str:
    """Return when the oldest pod was created, or '' for a manifest."""
    return min((pod.created for pod in pods if pod.created), default="")
