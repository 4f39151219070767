"""Which pods of a custom workload wait for which others before its operator creates them."""

from collections.abc import Iterator, Mapping, Sequence
from typing import NamedTuple

from msgspec.structs import replace

from springtide.wire.k8s.controllers.desired import Milestone, WorkloadRole
from springtide.wire.k8s.controllers.fields import Field
from springtide.wire.k8s.controllers.table import JOB_SET, WorkloadKind


class Step(NamedTuple):
    """The `roles` that run together once the `completed` ones have ended, and their pods' keys."""

    roles: tuple[str, ...]
    completed: tuple[str, ...]
    pods: frozenset[str]


def steps_of(roles: Sequence[WorkloadRole], keys: Mapping[str, Sequence[str]]) -> tuple[Step, ...]:
    """Return the steps of the roles with these pods, if any of them waits for another to complete."""
    ended: dict[str, frozenset[str]] = {}
    for role in roles:
        own = {name for name, milestone in role.after if milestone is Milestone.COMPLETE}
        ended[role.name] = frozenset(own.union(*(ended.get(name, ()) for name, _ in role.after)))
    steps: dict[tuple[str, ...], Step] = {}
    for done in (*ended.values(), frozenset[str]().union(*ended.values())):
        names = tuple(name for name in keys if name not in done and ended[name] <= done)
        pods = frozenset(key for name in names for key in keys[name])
        if names and names not in steps:
            steps[names] = Step(names, tuple(name for name in ended if name in done), pods)
    return tuple(steps.values()) if len(steps) > 1 else ()


def with_order(
    roles: Sequence[WorkloadRole], root: Field, row: WorkloadKind
) -> tuple[WorkloadRole, ...]:
    """Return the roles with their preconditions."""
    after: dict[str, tuple[tuple[str, Milestone], ...]] = {}
    for name, earlier, milestone in _preconditions(roles, root, row):
        after[name.lower()] = (*after.get(name.lower(), ()), (earlier.lower(), milestone))
    return tuple(replace(role, after=after.get(role.name, ())) for role in roles)


def _preconditions(
    roles: Sequence[WorkloadRole], root: Field, row: WorkloadKind
) -> Iterator[tuple[str, str, Milestone]]:
    """Yield a role, the one that it waits for, and what that has to reach."""
    is_exclusive = any(map(root.passes, row.unsupported))
    if row.roles == JOB_SET.roles:
        yield from _of_job_set(root, is_exclusive=is_exclusive)
    elif row.kind == "LeaderWorkerSet":
        # As its `PodReconciler`, which creates the workers of each leader.
        if root["spec.startupPolicy"].value == "LeaderReady":
            yield "worker", "leader", Milestone.READY
        elif is_exclusive:
            yield "worker", "leader", Milestone.SCHEDULED
    elif row.kind == "RayJob":
        cluster = (role.name for role in roles if role.name != "submitter")
        yield from (("submitter", name, Milestone.READY) for name in cluster)
    elif root["spec.launcherCreationPolicy"].value == "WaitForWorkersReady":
        yield "launcher", "worker", Milestone.READY
    elif row.scheduler == "volcano":
        yield from _of_volcano_job(root)


def _of_volcano_job(root: Field) -> Iterator[tuple[str, str, Milestone]]:
    """As `waitDependsOnTaskMeetCondition`."""
    for task in root.select("spec.tasks.*"):
        for earlier in task.select("dependsOn.name.*"):
            yield task["name"].text(), earlier.text(), Milestone.READY


def _of_job_set(root: Field, *, is_exclusive: bool) -> Iterator[tuple[str, str, Milestone]]:
    """As `reconcileReplicatedJobs` and `dependencyReachedStatus`."""
    is_in_order = root["spec.startupPolicy.startupPolicyOrder"].value == "InOrder"
    previous = ""
    for job in root.select("spec.replicatedJobs.*"):
        name = job["name"].text()
        if is_in_order and previous:
            yield name, previous, Milestone.READY
        for item in job.select("dependsOn.*"):
            is_complete = item["status"].value == "Complete"
            yield name, item["name"].text(), Milestone.COMPLETE if is_complete else Milestone.READY
        if is_exclusive:
            # Its webhook refuses the other pods of a Job until the first one is bound.
            yield name, name, Milestone.SCHEDULED
        previous = name
