"""The gangs of workloads that use Springtide's gang scheduler, for which nothing creates a PodGroup.

The groups follow from a workload alone, and a pod's labels name its workload, so the two can be read
apart. Manifests, stored pods and `gang run` all go through `workload_gangs`.
"""

from collections import Counter, defaultdict
from collections.abc import Collection, Container, Iterable, Iterator, Mapping
from typing import Final

import msgspec
from msgspec.structs import replace

from springtide.model.gang import (
    VOLCANO_GENERATED_PREFIX,
    GangApi,
    GangStage,
    PodGroup,
    effective_task_minimums,
)
from springtide.model.pod import GangLink, Pod
from springtide.wire.k8s import schema
from springtide.wire.k8s.controllers.desired import DesiredState, WorkloadRole
from springtide.wire.k8s.controllers.kind import COMPLETION_INDEX, WorkloadKind
from springtide.wire.k8s.controllers.missing import desired_state
from springtide.wire.k8s.controllers.table import JOB_SET, TABLE, WORKLOAD_KINDS, row_of
from springtide.wire.k8s.decode_cache import DecodeCache, decode_typed
from springtide.wire.k8s.pod_specs import to_spec
from springtide.wire.k8s.workloads import WorkloadEntry, WorkloadKey, namespace_of

_JOB: Final = WorkloadKind(group="batch", kind="Job")
# A kind that delegates has a child which is in the table, and Volcano's Jobs have PodGroups.
_ROWS: Final = tuple(row for row in TABLE if row.gang and not (row.delegates or row.scheduler))
GANG_KINDS: Final = frozenset((row.group, row.kind) for row in (*_ROWS, _JOB))
"""The kinds whose stored objects define gangs."""
_JOB_DECODER: Final = msgspec.json.Decoder(schema.Job)
_CUSTOM_DECODER: Final = msgspec.json.Decoder(schema.CustomResource)


class WorkloadGangs(msgspec.Struct, frozen=True):
    """A workload's pod groups, and the link of each role by its label. Both may be empty.

    A Job counts its `succeeded` pods. If it is part of a JobSet, `parent` has that and its role.
    """

    key: WorkloadKey
    groups: tuple[PodGroup, ...] = ()
    links: Mapping[str, GangLink] = {}
    succeeded: int = 0
    parent: tuple[WorkloadKey, str] | None = None


def workload_gangs(entry: WorkloadEntry, state: DesiredState) -> WorkloadGangs:
    """Return one gang for all roles, or one for each if they run one after another."""
    key, metadata = entry.key, entry.workload.metadata
    if not (state.is_self_grouped and state.gangs and state.gang_minimum):
        return WorkloadGangs(key)
    roles = [role for role in state.roles if role.joins_gang]
    groups, links = [], {}
    has_stages = state.is_staged and not state.is_sequential
    for members in [[role] for role in roles] if state.is_sequential else [roles]:
        name = _gang_name(key) + (f".{members[0].name}" if state.is_sequential else "")
        tasks = {role.name: role.gang_minimum // state.gangs for role in members}
        minimum = (
            min(state.gang_minimum, *tasks.values()) if state.is_sequential else state.gang_minimum
        )
        groups.append(
            PodGroup(
                api=GangApi.ANNOTATION,
                namespace=key.namespace,
                name=name,
                minimum=minimum or None,
                task_minimums=effective_task_minimums(minimum, tasks) if members[1:] else (),
                kind=key.kind,
                queue=state.queue,
                labels=metadata.labels,
                annotations=metadata.annotations,
                stages=tuple(_stage(role, tasks[role.name]) for role in members if has_stages),
            )
        )
        for role in members:
            links[role.label_value] = GangLink(api=GangApi.ANNOTATION, name=name, task=role.name)
    return WorkloadGangs(key, tuple(groups), links)


def stored_gangs(entry: WorkloadEntry, scheduler: str) -> WorkloadGangs:
    """Return the gangs of a workload of `GANG_KINDS`, or raise MalformedObjectError."""
    gangs, job = workload_gangs(entry, desired_state(entry, (), scheduler)), entry.workload
    if not (isinstance(job, schema.Job) and job.status.succeeded):
        return gangs
    name, role = (
        job.metadata.labels.get(keys[0], "") for keys in (JOB_SET.name_labels, JOB_SET.role_labels)
    )
    parent = WorkloadKey(JOB_SET.group, JOB_SET.kind, entry.key.namespace, name), role.lower()
    return replace(gangs, succeeded=job.status.succeeded, parent=parent if name else None)


def decode_workload(data: msgspec.Raw, group: str, kind: str) -> WorkloadEntry:
    """Decode a Job or an operator's object of a list or watch, which may lack its kind."""
    obj = decode_typed(data, _JOB_DECODER) if group == _JOB.group else _CUSTOM_DECODER.decode(data)
    key = WorkloadKey(group, kind, namespace_of(obj.metadata), obj.metadata.name)
    return WorkloadEntry(key, obj, "", obj.metadata.uid)


def link_pods(
    pods: Iterable[Pod],
    gangs: Mapping[WorkloadKey, WorkloadGangs],
    groups: Iterable[PodGroup],
    scheduler: str,
) -> Iterator[Pod]:
    """Yield the scheduler's pods whose links change, with their new ones.

    Pods whose workload is not among `gangs` get a link without a group, so that they wait for it.
    """
    stated = {(group.namespace, group.name) for group in groups if (group.minimum or 0) > 1}
    for pod in pods:
        is_grouped = pod.gang_links and not _is_default(pod.gang_links[0], pod, stated)
        if is_grouped or pod.spec.scheduler_name != scheduler:
            continue
        links = tuple(link for link in pod.gang_links if not _is_default(link, pod, stated))
        if not links and (link := _workload_link(pod, gangs)):
            links = (link,)
        links = links or tuple(link for link in pod.gang_links if not link.is_mark)
        if links != pod.gang_links:
            yield replace(pod, gang_links=links)


def all_groups(
    pods: Collection[Pod],
    gangs: Mapping[WorkloadKey, WorkloadGangs],
    groups: Iterable[PodGroup],
    scheduler: str,
) -> list[PodGroup]:
    """Return the stored groups and those of workloads, for pods that are linked.

    A succeeded pod counts towards its gang's minimum. Once it is deleted, as with its node, only its
    Job remembers it, so the minimum is lowered instead.
    """
    groups = [*groups, *(group for entry in gangs.values() for group in entry.groups)]
    deleted = {key[2:]: entry.succeeded for key, entry in gangs.items() if entry.succeeded}
    links: dict[tuple[str, ...], GangLink] = {}
    for pod in pods if deleted else ():
        if (job := _job_of(pod)) in deleted and pod.spec.scheduler_name == scheduler:
            deleted[job] -= pod.phase == "Succeeded" and not pod.is_terminating
            if pod.gang_links:
                links[job] = pod.gang_links[0]
    by_group: dict[tuple[str, str, str], Counter[str]] = defaultdict(Counter)
    for job, count in deleted.items():
        link, parent = links.get(job), gangs[WorkloadKey(_JOB.group, _JOB.kind, *job)].parent
        if link is None and parent and parent[0] in gangs:
            link = gangs[parent[0]].links.get(parent[1])
        if link and count > 0:
            by_group[link.api, job[0], link.name][link.task] += count
    return [_lowered(g, by_group.get((g.api, g.namespace, g.name))) for g in groups]


def _job_of(pod: Pod) -> tuple[str, ...]:
    """Return the namespace and name of the Job that owns a pod, or nothing."""
    return (pod.namespace, pod.owner.name) if pod.owner and pod.owner.kind == _JOB.kind else ()


def _lowered(group: PodGroup, deleted: Counter[str] | None) -> PodGroup:
    if not (deleted and group.minimum):
        return group
    return replace(
        group,
        minimum=max(group.minimum - deleted.total(), 1),
        task_minimums=tuple((Counter(dict(group.task_minimums)) - deleted).items()),
        min_resources=(),
        stages=tuple(
            replace(stage, count=max(stage.count - deleted[stage.role], 0))
            for stage in group.stages
        ),
    )


def _stage(role: WorkloadRole, count: int) -> GangStage:
    spec = to_spec(role.template.spec, DecodeCache(), path=f"{role.path}.spec", is_manifest=True)
    return GangStage(role=role.name, count=count, spec=spec)


def _is_default(link: GangLink, pod: Pod, stated: Container[tuple[str, str]]) -> bool:
    """Return whether the link yields to the workload: a mark, or the group that Volcano gives any pod."""
    if link.is_mark:
        return True
    is_generated = link.name.startswith(VOLCANO_GENERATED_PREFIX) and link.api == GangApi.VOLCANO
    return is_generated and not link.minimum and (pod.namespace, link.name) not in stated


def _workload_link(pod: Pod, gangs: Mapping[WorkloadKey, WorkloadGangs]) -> GangLink | None:
    if pod.owner is None:
        return None
    if rows := [row for row in _ROWS if row.name_labels and row.name_labels[0] in pod.labels]:
        # Kubeflow's kinds share their labels. A pod may also belong to a child of its workload.
        if pod.owner.kind not in {"Job", "StatefulSet"}:
            rows = [row for row in rows if row.kind == pod.owner.kind]
        keys = [
            WorkloadKey(r.group, r.kind, pod.namespace, pod.labels[r.name_labels[0]]) for r in rows
        ]
    elif pod.owner.kind == _JOB.kind and COMPLETION_INDEX in pod.annotations:
        keys = [WorkloadKey(_JOB.group, _JOB.kind, pod.namespace, pod.owner.name)]
    else:
        return None
    if not keys:
        return None
    # Of the kinds that share a label, only one with children can have a child's pod.
    key = max(keys, key=lambda key: (key in gangs, bool(row_of(key).child_kind)))
    if key not in gangs:
        return GangLink(api=GangApi.ANNOTATION, name=key.name, workload=f"{key.kind}.{key.group}")
    row, links = WORKLOAD_KINDS.get(key[:2], _JOB), gangs[key].links
    link = links.get(row.role_of(pod.labels)) or links.get("")
    replica = pod.labels.get(row.gang.replica_label, "") if row.gang else ""
    return replace(link, replica=replica) if link and replica else link


def _gang_name(key: WorkloadKey) -> str:
    return f"{key.name}.{key.kind.lower()}"
