"""Finds out from the input what `KIND NAME`, or a workload's name without its kind, stands for."""

from msgspec.structs import replace

from springtide.apps.why.selection.job_names import is_kind, job_label, parse_kind
from springtide.apps.why.selection.job_selection import (
    UnknownJobError,
    known_jobs,
    main_jobs,
    owner_kind,
    typed_name,
)
from springtide.apps.why.selection.pod_names import (
    PodSelection,
    candidate_keys,
    is_pod_kind,
    key_of,
)
from springtide.apps.why.selection.pod_selection import select_jobs
from springtide.state.pod_owners import cron_job
from springtide.state.reporting.text import join_words
from springtide.wire.documents import DecodedInput


def resolve_names(
    decoded: DecodedInput, selection: PodSelection, *, knows_jobs: bool = True
) -> PodSelection:
    """Return the selection with a kind in the name of each job. Raises `UnknownJobError`."""
    if not selection.pods:
        return selection
    resolver = _Resolver(decoded, selection)
    names = selection.pods
    if knows_jobs or is_pod_kind(names[0]):
        names = resolver.joined(names)
    if knows_jobs:
        names = tuple(resolver.newest_run(resolver.with_kind(name)) for name in names)
    return replace(selection, pods=names)


def require_jobs(decoded: DecodedInput, selection: PodSelection) -> None:
    """Raise `UnknownJobError` if a name has a kind, and the input has no such job."""
    select_jobs(decoded, resolve_names(decoded, selection))


class _Resolver:
    def __init__(self, decoded: DecodedInput, selection: PodSelection) -> None:
        self._decoded = decoded
        self._namespace = selection.namespace
        namespaces = selection.namespaces
        pods = tuple(pod for pod in decoded.pods if pod.namespace in namespaces)
        self._own = replace(decoded, pods=pods)
        self._pods = {pod.key for pod in (*pods, *decoded.manifests)}

    def joined(self, words: tuple[str, ...]) -> tuple[str, ...]:
        """Return `KIND A B` as `KIND/A KIND/B`. As for kubectl, only the first word is a kind."""
        kind, *names = words
        if "/" in kind or not (is_kind(kind) or owner_kind(self._decoded, kind)):
            return words
        # A pod may be called `job`.
        if self._is_pod(kind) and all(self._is_pod(n) or self._has_kind(n) for n in names):
            return words
        if names:
            return tuple(f"{kind}/{name}" for name in names)
        # So may a workload.
        if self.with_kind(kind) != kind:
            return words
        raise UnknownJobError(
            f"{kind} is a kind. Write {kind}/NAME, or leave it out to list the waiting jobs."
        )

    def with_kind(self, name: str) -> str:
        """Return `[NAMESPACE/]NAME` with the kind of the workload that has it, if no pod does."""
        if self._is_pod(name) or name.count("/") > 1:
            return name
        # Not by `key_of`, which would drop the `pod/` that rules out a workload.
        key = name if "/" in name else key_of(name, self._namespace)
        known = known_jobs(self._own)
        # In `jobs/train`, `jobs` is a namespace only if there is no such Job.
        if self._has_kind(name) and job_label(name, self._namespace) in map(typed_name, known):
            return name
        # A child often has its parent's name, such as the JobSet of a TrainJob.
        for jobs in (main_jobs(self._own), known):
            matches = sorted(typed_name(job) for job in jobs if "/".join(job[1:]) == key)
            if len(matches) > 1:
                raise UnknownJobError(
                    f"Several workloads are named {key}: {join_words(matches)}. Use one of these."
                )
            if matches:
                return matches[0]
        return name

    def newest_run(self, name: str) -> str:
        """Return the newest Job for a stored CronJob that has no pod at present, or else `name`."""
        kind, _, key = job_label(name, self._namespace).partition("/")
        if kind != "cronjob" or self._is_pod(name):
            return name
        namespace, _, cron_name = key.partition("/")
        # Runs may overlap, and all that are under way count.
        for pod in self._decoded.pods:
            is_active = not (pod.is_finished or pod.is_terminating)
            if is_active and pod.namespace == namespace and cron_job(pod) == cron_name:
                return name
        runs = []
        for job, entry in self._decoded.workloads.items():
            if job.label == f"CronJob/{key}":
                return name  # A manifest asks about the next run.
            metadata = entry.workload.metadata
            owners = {(owner.kind, owner.name) for owner in metadata.owner_references}
            if job.namespace == namespace and ("CronJob", cron_name) in owners:
                runs.append((metadata.creation_timestamp or "", job.name))
        return f"job.batch/{namespace}/{max(runs)[1]}" if runs else name

    def _is_pod(self, name: str) -> bool:
        return not self._pods.isdisjoint(candidate_keys(name, self._namespace))

    def _has_kind(self, name: str) -> bool:
        return "/" in name and bool(parse_kind(name) or owner_kind(self._decoded, name))
