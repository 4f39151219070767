"""Compares the desired state of workloads with the pods that exist."""

from collections import Counter, defaultdict
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from contextlib import suppress
from itertools import islice
from typing import TYPE_CHECKING, Final

import msgspec
from msgspec.structs import replace

from springtide.model.gang import GANG_SCHEDULER
from springtide.model.pod import Pod, PodSpec
from springtide.model.problem import InputProblem
from springtide.wire.errors import MalformedObjectError
from springtide.wire.k8s import schema
from springtide.wire.k8s.controllers.builtin_gangs import with_gang
from springtide.wire.k8s.controllers.desired import (
    NOT_PLANNED,
    Caveat,
    DesiredState,
    JobPhase,
    Milestone,
    WorkloadRole,
    as_written,
    phases_of,
    unknown_field,
)
from springtide.wire.k8s.controllers.fields import Field
from springtide.wire.k8s.controllers.ownership import Ownership
from springtide.wire.k8s.controllers.table import JOB_SET, WORKLOAD_KINDS
from springtide.wire.k8s.controllers.template_changes import needs_other_room
from springtide.wire.k8s.decode_cache import DecodeCache, decode_untyped
from springtide.wire.k8s.pod_affinity import merge_label_keys
from springtide.wire.k8s.pod_specs import to_spec
from springtide.wire.k8s.workloads import (
    CRON_JOB,
    REPLICAS_MAX,
    Replicated,
    WorkloadEntry,
    WorkloadKey,
)

if TYPE_CHECKING:
    from springtide.wire.k8s.controllers.rollouts import Rollout

_TEMPLATE: Final = "spec.template"
_CRON_TEMPLATE: Final = "spec.jobTemplate.spec.template"
_CLAIM_TEMPLATES: Final = "spec.volumeClaimTemplates"
JOB_ENDED: Final = frozenset({"Complete", "Failed", "SuccessCriteriaMet", "FailureTarget"})
_JOB_CONTROLLER: Final = "kubernetes.io/job-controller"
_JOB_NAME_LABELS: Final = ("job-name", "batch.kubernetes.io/job-name")

# Other controllers wait until a terminating pod is gone, and its capacity is free again.
_REPLACES_TERMINATING: Final = frozenset({"Deployment", "ReplicaSet", "ReplicationController"})

LATER_PODS_MAX: Final = 10_000
"""A larger phase is not checked before it is due."""
ApplyManifest = Callable[
    [WorkloadEntry, DesiredState, Sequence[Pod], Sequence[schema.CustomResource], list[Caveat]],
    tuple[DesiredState, "Rollout | None"],
]
"""`Updates.apply`, which only an input with manifests loads."""


class MissingRole(msgspec.Struct, frozen=True):
    """A role that lacks `count` pods."""

    role: WorkloadRole
    spec: PodSpec
    count: int


class MissingPods(msgspec.Struct, frozen=True):
    """A workload that lacks pods, and the pods that it has, without those that a `rollout` replaces."""

    entry: WorkloadEntry
    state: DesiredState
    roles: tuple[MissingRole, ...]
    existing: Sequence[Pod]
    rollout: Rollout | None = None

    @property
    def count(self) -> int:
        """Return how many pods are missing."""
        return sum(role.count for role in self.roles)

    def phases(self, keys: Iterable[str]) -> tuple[JobPhase, ...]:
        """Return the phases in which the pods with these keys run, unless one gang needs them all."""
        state, remaining = self.state, iter(keys)
        if not state.is_sequential or (state.gangs and not state.is_self_grouped):
            return ()
        return phases_of(
            state.roles, {r.role.name: [*islice(remaining, r.count)] for r in self.roles}
        )


def find_missing(
    workloads: Mapping[WorkloadKey, WorkloadEntry],
    runtimes: Sequence[schema.CustomResource],
    pods: Iterable[Pod],
    cache: DecodeCache,
    problems: list[InputProblem],
    *,
    update: ApplyManifest | None = None,
) -> Iterator[MissingPods]:
    """Yield the workloads that lack pods, sorted by key; problems are added to the list."""
    ownership = Ownership(workloads, pods)
    job_counts = _job_counts(workloads, ownership)
    for key in sorted(_root_workloads(workloads, ownership)):
        entry = workloads[key]
        existing = _active_pods(entry, ownership.pods[key])
        # A cluster has thousands of ReplicaSets, nearly all of them complete.
        if (
            isinstance(entry.workload, schema.ReplicaSet)
            and not entry.is_manifest
            and entry.workload.spec.replicas == len(existing)
        ):
            continue
        caveats: list[Caveat] = []
        rollout = None
        try:
            state = desired_state(entry, runtimes)
            if update and entry.is_manifest:
                state, rollout = update(entry, state, existing, runtimes, caveats)
                existing = _active_pods(entry, ownership.pods[key], continues=state.continues)
            if rollout:
                replaced = {pod.key for pod in rollout.old}
                existing = [pod for pod in existing if pod.key not in replaced]
            if (counts := job_counts.get(key)) and (state.continues or not entry.is_manifest):
                counted = (replace(role, status_count=counts[role.name]) for role in state.roles)
                state = replace(state, roles=tuple(counted))
            roles = tuple(_missing_roles(entry, state, existing, cache, caveats))
        except MalformedObjectError as error:
            caveats = [Caveat(error.field, f"{error.reason} The object is skipped.")]
        else:
            obstacles = [caveat for caveat in state.caveats if caveat.prevents_pods]
            if roles and obstacles and not entry.is_manifest:
                # Its operator creates nothing, so the reports are complete without these pods.
                caveats = [replace(caveat, is_blocking=False) for caveat in obstacles]
            elif roles:
                caveats.extend(state.caveats)
                yield MissingPods(entry, state, roles, existing, rollout)
        problems.extend(
            InputProblem(source=entry.source, object=key.label, **msgspec.structs.asdict(caveat))
            for caveat in dict.fromkeys(caveats)
        )


def _job_counts(
    workloads: Mapping[WorkloadKey, WorkloadEntry], ownership: Ownership
) -> Mapping[WorkloadKey, Counter[str]]:
    """Count the pods of each JobSet's Jobs by role. A succeeded pod may have been deleted since."""
    counts: dict[WorkloadKey, Counter[str]] = defaultdict(Counter)
    for key, entry in workloads.items():
        job = entry.workload
        if isinstance(job, schema.Job) and (
            role := job.metadata.labels.get(JOB_SET.role_labels[0])
        ):
            active = max(job.status.active, sum(not p.is_finished for p in ownership.pods[key]))
            for ancestor in ownership.ancestors[key]:
                counts[ancestor][role.lower()] += job.status.succeeded + active
    return counts


def _root_workloads(
    workloads: Mapping[WorkloadKey, WorkloadEntry], ownership: Ownership
) -> Iterator[WorkloadKey]:
    """Yield the one workload of each ownership tree that decides its number of pods."""
    parents = {key for ancestors in ownership.ancestors.values() for key in ancestors}
    delegating = {
        key
        for key, entry in workloads.items()
        if (row := WORKLOAD_KINDS.get(key[:2])) is not None and row.delegates
        if not entry.is_manifest and (key in parents or ownership.pods[key])
    }
    # Each revision has its own ReplicaSet. The old pods of a rollout do not stand in for new ones.
    for key, entry in workloads.items():
        replica_set = entry.workload
        if isinstance(replica_set, schema.ReplicaSet) and replica_set.spec.replicas:
            parents = {item for item in ownership.ancestors[key] if item.kind == "Deployment"}
            if parents and replica_set.spec.replicas > len(
                _active_pods(entry, ownership.pods[key])
            ):
                delegating.update(item for item in parents if not workloads[item].is_manifest)
    for key, entry in workloads.items():
        is_root = key not in delegating and ownership.ancestors[key] <= delegating
        if is_root and not entry.workload.metadata.deletion_timestamp:
            yield key


def desired_state(
    entry: WorkloadEntry, runtimes: Sequence[schema.CustomResource], scheduler: str = GANG_SCHEDULER
) -> DesiredState:
    """Return what a workload runs, or raise MalformedObjectError. `scheduler` is `gang run`."""
    if isinstance(entry.workload, schema.CustomResource) and entry.key[:2] not in WORKLOAD_KINDS:
        from springtide.wire.k8s.controllers.other_kinds import other_state  # noqa: PLC0415 - rare

        state = other_state(entry, lambda part: desired_state(part, runtimes, scheduler))
    elif isinstance(entry.workload, schema.CustomResource):
        # Imported late to keep start-up fast for inputs without custom workloads.
        from springtide.wire.k8s.controllers.custom import custom_state  # noqa: PLC0415

        state = custom_state(entry.workload, WORKLOAD_KINDS[entry.key[:2]], runtimes, scheduler)
    else:
        state = with_gang(builtin_state(entry.workload), entry.workload, scheduler)
        if paths := entry.workload.spec.unknown_fields:
            unknown = [unknown_field(f"spec.{path}") for path in paths]
            state = replace(state, caveats=(*state.caveats, *unknown))
    if entry.key[:2] == CRON_JOB:
        state = replace(state, roles=(replace(state.roles[0], path=_CRON_TEMPLATE),))
    count = sum(role.count for role in state.roles)
    if count > REPLICAS_MAX:
        raise MalformedObjectError(
            "spec",
            f"{count} pods are more than the {REPLICAS_MAX} that can be planned for one workload; "
            "lower the number of replicas.",
        )
    return state


def _active_pods(entry: WorkloadEntry, pods: list[Pod], *, continues: bool = False) -> list[Pod]:
    """Return the pods that the controller would not replace."""
    row = WORKLOAD_KINDS.get(entry.key[:2])
    if row is not None and row.is_batch and (continues or not entry.is_manifest):
        return pods
    replaces = entry.key.kind in _REPLACES_TERMINATING
    return [pod for pod in pods if not pod.is_finished and not (replaces and pod.is_terminating)]


def _missing_roles(
    entry: WorkloadEntry,
    state: DesiredState,
    pods: list[Pod],
    cache: DecodeCache,
    caveats: list[Caveat],
) -> Iterator[MissingRole]:
    by_role = pods_by_role(entry, state.roles, pods)
    is_under_way = (state.continues or not entry.is_manifest) and not state.is_suspended
    if is_under_way and state.managed_by:
        return  # Its pods need no room in this cluster.
    later = later_roles(state.roles, by_role) if is_under_way else ()
    for role, role_pods in zip(state.roles, by_role, strict=True):
        if role.name in later:
            continue
        count = role.count - max(len(role_pods), role.status_count)
        if count <= 0 and not (entry.is_manifest and role_pods):
            continue
        path = f"{role.path}.spec"
        if not role.template.spec.containers:
            if role_pods and count <= 0:
                continue
            raise MalformedObjectError(f"{path}.containers", "there is no container; add one.")
        try:
            spec = to_spec(role.template.spec, cache, path=path, is_manifest=True)
        except MalformedObjectError as error:
            field = as_written(error.field, role.origins)
            raise MalformedObjectError(field, error.reason) from error
        is_custom = isinstance(entry.workload, schema.CustomResource)
        if (
            is_custom
            and entry.is_manifest
            and role_pods
            and all(needs_other_room(spec, pod.spec) for pod in role_pods)
        ):
            caveats.append(Caveat(as_written(path, role.origins), NOT_PLANNED))
        if count > 0:
            yield MissingRole(role, merge_label_keys(spec, role.template.metadata.labels), count)


def later_pods(
    entry: WorkloadEntry, state: DesiredState, pods: Sequence[Pod]
) -> Iterator[MissingPods]:
    """Yield the pods of each role that `find_missing` leaves for later."""
    by_role = pods_by_role(entry, state.roles, list(pods))
    later = later_roles(state.roles, by_role)
    for role, existing in zip(state.roles, by_role, strict=True):
        if role.name in later and not existing and role.count <= LATER_PODS_MAX:
            alone = replace(state, roles=(replace(role, after=()),))
            # A malformed template is reported once its phase is due.
            with suppress(MalformedObjectError):
                if roles := tuple(_missing_roles(entry, alone, [], DecodeCache(), [])):
                    yield MissingPods(entry, state, roles, ())


def later_roles(roles: Sequence[WorkloadRole], by_role: Sequence[Sequence[Pod]]) -> set[str]:
    """Return the roles that need no room yet, because a phase before them has still to complete."""
    unfinished = set()
    for role, pods in zip(roles, by_role, strict=True):
        succeeded = max(sum(pod.phase == "Succeeded" for pod in pods), role.status_count)
        if succeeded < role.count or not all(pod.is_finished for pod in pods):
            unfinished.add(role.name)
    later: set[str] = set()
    for role in roles:
        for name, milestone in role.after:
            if name in later or (milestone is Milestone.COMPLETE and name in unfinished):
                later.add(role.name)
    return later


def pods_by_role(
    entry: WorkloadEntry, roles: Sequence[WorkloadRole], pods: list[Pod]
) -> list[list[Pod]]:
    """Return the existing pods of each role; pods without a known role fill the remaining gaps."""
    row = WORKLOAD_KINDS.get(entry.key[:2])
    if row is None:
        return [pods if index == 0 else [] for index in range(len(roles))]
    by_role: list[list[Pod]] = [[] for _ in roles]
    by_value = {role.label_value: role_pods for role, role_pods in zip(roles, by_role, strict=True)}
    unassigned: list[Pod] = []
    for pod in sorted(pods, key=lambda pod: pod.name):
        value = row.role_of(pod.labels)
        (by_value.get(value, unassigned) if value else unassigned).append(pod)
    for role, role_pods in sorted(
        zip(roles, by_role, strict=True), key=lambda r: bool(r[0].label_value)
    ):
        gap = max(0, role.count - len(role_pods))
        role_pods.extend(unassigned[:gap])
        del unassigned[:gap]
    return by_role


def builtin_state(workload: Replicated) -> DesiredState:
    """Return the single role of a workload, or raise MalformedObjectError."""
    template = workload.spec.template
    role = WorkloadRole(count=0, template=template, path=_TEMPLATE)
    if isinstance(workload, schema.Job):
        labels = dict.fromkeys(_JOB_NAME_LABELS, workload.metadata.name) | template.metadata.labels
        template = replace(template, metadata=replace(template.metadata, labels=labels))
        role = replace(
            role, count=job_size(workload), template=template, status_count=workload.status.active
        )
        manager = workload.spec.managed_by or _JOB_CONTROLLER
        return DesiredState(
            roles=(role,),
            is_suspended=workload.spec.suspend,
            managed_by="" if manager == _JOB_CONTROLLER else manager,
        )
    if (
        isinstance(workload, schema.StatefulSet)
        and workload.spec.pod_management_policy != "Parallel"
    ):
        role = replace(role, after=((role.name, Milestone.READY),))
    if isinstance(workload, schema.StatefulSet) and workload.spec.volume_claim_templates:
        # The controller replaces the volumes that are named after a claim template.
        claims = Field(
            [*map(decode_untyped, workload.spec.volume_claim_templates)], _CLAIM_TEMPLATES
        )
        names = {claim["metadata.name"].text() for claim in claims.entries()}
        volumes = tuple(volume for volume in template.spec.volumes if volume.name not in names)
        spec = replace(template.spec, volumes=volumes)
        template = replace(template, spec=spec)
    count = Field(workload.spec.replicas, "spec.replicas").count(1)
    return DesiredState(roles=(replace(role, count=count, template=template),))


def has_ended(job: schema.Job) -> bool:
    return any(c.type in JOB_ENDED and c.status == "True" for c in job.status.conditions)


def has_stopped_creating(job: schema.Job, succeeded: int) -> bool:
    """Return whether a work queue, a Job without `completions`, has had its first success.

    It then creates no pod any more, and is Complete when its pods are gone, however they ended.
    """
    return job.spec.completions is None and succeeded > 0


def job_size(job: schema.Job, succeeded: int = 0) -> int:
    """Return how many pods of the Job should be active now, if at least so many have `succeeded`."""
    if has_ended(job):
        return 0
    # As `wantActive` in the Job controller's `manageJob`.
    succeeded = max(succeeded, job.status.succeeded)
    parallelism = Field(job.spec.parallelism, "spec.parallelism").count(1)
    if has_stopped_creating(job, succeeded):
        return 0
    if job.spec.completions is None:
        return parallelism
    completions = Field(job.spec.completions, "spec.completions").count(1)
    return max(0, min(parallelism, completions - succeeded))
