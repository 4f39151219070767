"""Groups pods into the jobs of the gang scheduler. A malformed job carries its own error."""

from collections import Counter
from collections.abc import Container, Iterable, Mapping, Sequence

import msgspec
from msgspec.structs import replace

from springtide.base.annotations import NODE
from springtide.base.generations import GenerationCache
from springtide.base.timestamps import parse_timestamp
from springtide.engine.devices.rejections import NEEDS_HAMI
from springtide.engine.placement.classes import PodClassifier
from springtide.engine.placement.demand import NPU_RESOURCE, Demands, PodDemand, accelerator_request
from springtide.model.gang import PodGroup
from springtide.model.gang_job import CHECKPOINT_ANNOTATION, DEFAULT_QUEUE, NO_RANK, Job, Task
from springtide.model.pod import Pod
from springtide.model.topology import HyperNode
from springtide.model.workload import HASH_LABEL
from springtide.state.gangs.definition import SUCCEEDED, GangDefinition, define_gangs, is_member
from springtide.state.pod_owners import workload_name
from springtide.wire.ascend.jobs import read_ranks, read_recovery
from springtide.wire.ascend.keys import MINIMUM_ANNOTATION, RANK_ANNOTATION
from springtide.wire.errors import MalformedObjectError
from springtide.wire.k8s.controllers.table import CLUSTER_JOB_KINDS, CLUSTER_KINDS
from springtide.wire.k8s.gang_links import QUEUE_ANNOTATION, role_of
from springtide.wire.k8s.job_owners import marked_job
from springtide.wire.values import parse_integer


class _Members(msgspec.Struct):
    """The pods of one job, and their gang if they have one."""

    gang: GangDefinition | None = None
    pods: list[Pod] = []
    demands: list[PodDemand] = []
    pending: set[str] = set()
    uses_hami: bool = False
    error: str = ""
    priority: int | None = None


def queue_of(pod: Pod, group: PodGroup | None) -> str:
    return (group and group.queue) or pod.annotations.get(QUEUE_ANNOTATION) or DEFAULT_QUEUE


def collect_jobs(
    pods: Sequence[Pod],
    groups: Sequence[PodGroup],
    *,
    priorities: Mapping[str, int],
    schedulable: Container[str],
    classifier: PodClassifier,
    cache: GenerationCache[Job],
    shared_owners: set[str],
    demands: Demands,
    hyper_nodes: tuple[HyperNode, ...] = (),
) -> tuple[Job, ...]:
    """Return the jobs, oldest first. `schedulable` has the uids of pods that wait for a node.

    `cache` and `shared_owners` are updated, and kept from cycle to cycle.
    """
    by_name: dict[tuple[str, str], _Members] = {}
    for gang in define_gangs(pods, groups, allows_missing_groups=False, hyper_nodes=hyper_nodes):
        api, namespace, name = gang.key
        priority = priorities.get(gang.group.priority_class) if gang.group else None
        by_name[f"{namespace}/{name}", api] = _Members(gang, list(gang.pods), priority=priority)
    for pod in pods:
        if not pod.gang_links:
            key = _ungrouped_name(pod)
            (by_name.get(key) or by_name.setdefault(key, _Members())).pods.append(pod)
    by_uid = demands.of_jobs([members.pods for members in by_name.values()])
    for members in by_name.values():
        members.demands = [by_uid[pod.uid] for pod in members.pods]
        for pod in members.pods:
            if pod.uid in schedulable:
                members.pending.add(pod.uid)
                # The device model depends on the nodes, so it can change for the same pods.
                pod_class = classifier.classify(pod)
                if pod_class.rejection is NEEDS_HAMI:
                    members.error = members.error or f"pod {pod.name}: {NEEDS_HAMI.text}"
                members.uses_hami |= bool(pod_class.device_requests or members.error)
    names = Counter(name for name, _ in by_name)
    cache.advance()
    jobs = [
        cache.get((name, kind), _build_job, name if names[name] == 1 else f"{name}.{kind}", members)
        for (name, kind), members in by_name.items()
    ]
    # Several pod groups of one owner each count their ranks from 0.
    owners = Counter(job.owner for job in jobs if job.group and HASH_LABEL not in job.labels)
    # That stays so while a group has no pods, or an eviction would change the owner of its sibling.
    if shared_owners:
        stored = Counter(group.owner.uid for group in groups if group.owner)
        shared_owners &= {owner for owner, count in stored.items() if count > 1}
    shared_owners.update(owner for owner, count in owners.items() if count > 1)
    jobs = [
        replace(job, owner=f"{job.owner}/{job.key}") if job.owner in shared_owners else job
        for job in jobs
    ]
    return tuple(sorted(jobs, key=lambda job: (job.created, job.key)))


def _ungrouped_name(pod: Pod) -> tuple[str, str]:
    """Return the name of a pod's job, and what distinguishes it from other jobs of that name."""
    return (f"{pod.namespace}/{pod.owner.name}", pod.owner.uid) if pod.owner else (pod.key, "Pod")


def _build_job(key: str, members: _Members) -> Job:
    gang = members.gang
    group = gang.group if gang else None
    tasks = _tasks(members)
    live = [task for task in tasks if not (task.pod.is_terminating or task.pod.is_finished)]
    workers = [task for task in live if task.count]
    first = (workers or [task for task in tasks if task.count] or tasks)[0].pod
    resource = members.demands[members.pods.index(first)].resource
    counted = gang.members if gang else filter(is_member, members.pods)
    succeeded_roles = [role_of(pod) for pod in counted if pod.phase == SUCCEEDED]
    ended = [task for task in tasks if not is_member(task.pod)]
    priority = max(task.pod.spec.priority for task in live or tasks)
    job = Job(
        key=key,
        owner=_owner(key, first, gang),
        group=group,
        minimum=(gang and gang.minimum) or 1,
        role_minimums=tuple(
            (role, max(count - succeeded_roles.count(role), 0))
            for role, count in (group.task_minimums if group else ())
        ),
        queue=queue_of(first, group),
        priority=priority if members.priority is None else members.priority,
        created=(group and group.created) or min(pod.created for pod in members.pods),
        resource=resource,
        # HAMi and DeviceClasses use some of the same resource names.
        is_npu=bool(NPU_RESOURCE.fullmatch(resource))
        and resource == accelerator_request(first.spec)[0]
        and not (members.uses_hami or NODE in first.annotations),
        labels={**first.labels, **group.labels} if group else first.labels,
        annotations={**first.annotations, **group.annotations} if group else first.annotations,
        tasks=tuple(live),
        pending=tuple([task for task in live if task.pod.uid in members.pending]),
        running=tuple([task for task in live if task.pod.node_name]),
        terminating=tuple([task for task in ended if task.pod.is_terminating]),
        failed=tuple([task for task in ended if not task.pod.is_terminating]),
        succeeded=len(succeeded_roles),
        is_distributed=gang is not None and len(workers) > 1,
        topology=gang.topology if gang else None,
        error=members.error,
        workload=workload_name(first),
        checkpoints_s=_checkpoints_s(live, group),
    )
    if gang and gang.error:
        # No pod of such a gang may be preempted as a surplus.
        return replace(job, error=gang.error, minimum=max(len(gang.members), 1))
    try:
        job = replace(job, minimum=_mindcluster_minimum(job))
    except MalformedObjectError as error:
        return replace(job, error=str(error), is_minimum_known=False)
    try:
        job = replace(job, recovery=read_recovery(job.labels, job.annotations))
        _validate(job)
    except MalformedObjectError as error:
        return replace(job, error=str(error))
    return job


def _tasks(members: _Members) -> list[Task]:
    pairs = list(zip(members.pods, members.demands, strict=True))
    ranks = read_ranks([pod for pod, demand in pairs if demand.count])
    tasks = [
        Task(
            pod=pod,
            rank=ranks.get(pod.uid, NO_RANK),
            role=role_of(pod),
            count=demand.count,
            amounts=demand.amounts,
        )
        for pod, demand in pairs
    ]
    return sorted(tasks, key=lambda task: (task.rank, task.pod.name))


def _checkpoints_s(tasks: Iterable[Task], group: PodGroup | None) -> tuple[float, ...]:
    marks = [task.pod.annotations for task in tasks] + ([group.annotations] if group else [])
    texts = {item[CHECKPOINT_ANNOTATION] for item in marks if CHECKPOINT_ANNOTATION in item}
    return tuple(sorted(map(parse_timestamp, texts), reverse=True)) if texts else ()


def _owner(key: str, pod: Pod, gang: GangDefinition | None) -> str:
    """Return `Job.owner`, which must stay the same when the PodGroup is created again."""
    owner = (gang.group.owner if gang and gang.group else None) or pod.owner
    if owner is None:
        return key if gang else ""
    if owner.kind == "ReplicaSet" and (revision := pod.labels.get(HASH_LABEL)):
        return f"{pod.namespace}/Deployment/{owner.name.removesuffix(f'-{revision}')}"
    # A RayJob gets a new cluster whenever it resumes.
    if owner.kind in CLUSTER_KINDS and (job := marked_job(pod)) and job[0] in CLUSTER_JOB_KINDS:
        return f"{pod.namespace}/{job[0]}/{job[1]}"
    return owner.uid


def _mindcluster_minimum(job: Job) -> int:
    """Return the minimum of a job, which MindCluster raises for NPU jobs that have none."""
    if job.minimum > 1 or not job.is_npu:
        return job.minimum
    if (text := job.annotations.get(MINIMUM_ANNOTATION)) is not None:
        return parse_integer(text, f'metadata.annotations["{MINIMUM_ANNOTATION}"]', 1)
    # MindCluster runs the replicas of a Deployment as one distributed job.
    is_deployment = job.group and job.group.owner and job.group.owner.kind == "ReplicaSet"
    return len(job.tasks) if is_deployment else 1


def _validate(job: Job) -> None:
    group = job.group
    if group is not None and group.unevaluated_fields:
        reason = "the constraint is not supported; remove it."
        raise MalformedObjectError(group.unevaluated_fields[0], reason)
    if job.labels.get("tor-affinity", "null") != "null":
        reason = "switch affinity is not supported; use the multilevel policy instead."
        raise MalformedObjectError('metadata.labels["tor-affinity"]', reason)
    for task in job.pending:
        pod = task.pod
        if pod.spec.unknown_fields:
            reason = "this unknown field may rule out nodes; upgrade Springtide, or remove it."
            raise MalformedObjectError(f"pod {pod.name}, spec.{pod.spec.unknown_fields[0]}", reason)
        if text := pod.annotations.get(RANK_ANNOTATION):
            parse_integer(text, f'pod {pod.name}, metadata.annotations["{RANK_ANNOTATION}"]')
        resource, _ = accelerator_request(pod.spec)
        if resource not in {"", job.resource} and (job.is_npu or NPU_RESOURCE.fullmatch(resource)):
            reason = f"the job mixes {resource} and {job.resource}; split it into two jobs."
            raise MalformedObjectError(f"pod {pod.name}", reason)
