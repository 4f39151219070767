"""The jobs that a gang scheduler has evicted, with their previous nodes and who uses them now."""

from collections import defaultdict
from collections.abc import Iterator, Sequence

import msgspec

from springtide.model.gang_job import WaitReason, split_eviction
from springtide.model.pod import Pod
from springtide.state.gang_evictions import published_entries
from springtide.state.pod_owners import workload_name
from springtide.state.upcoming_nodes import has_devices
from springtide.wire.documents import DecodedInput


class HomeNode(msgspec.Struct, kw_only=True, rename="camel"):
    """A previous node. The workloads in `users` have devices there, as do those `leaving`."""

    node: str
    is_held: bool
    is_gone: bool = False
    users: Sequence[str] = ()
    leaving: Sequence[str] = ()


class EvictedJob(msgspec.Struct, frozen=True, kw_only=True, rename="camel"):
    """`job` is its name in the Gangs view. `evicted_s` is a Unix time, or 0 if that is unknown."""

    workload: str
    job: str
    evicted_for: str
    evicted_s: float = 0
    homes: Sequence[HomeNode]


def evicted_jobs(decoded: DecodedInput, pending: Sequence[Pod], now_s: float) -> list[EvictedJob]:
    """Return the jobs that have not run since their eviction."""
    jobs = list(_recorded(decoded, now_s))
    recorded = {job.workload for job in jobs}
    # The conditions of pods outlast a scheduler that is gone.
    gone = {item.scheduler for item in decoded.gang_records if 0 < item.expires <= now_s}
    told = _told_by_pods([pod for pod in pending if pod.spec.scheduler_name not in gone])
    jobs += [job for job in told if job.workload not in recorded]
    if jobs:
        _add_users([home for job in jobs for home in job.homes], decoded)
    return sorted(jobs, key=lambda job: (job.workload, job.job))


def awaited_home(pod: Pod) -> str:
    """Return the previous node for which a pod says that it waits, or ''."""
    return pod.nominated_node if pod.scheduled_reason == WaitReason.RETURN_WAIT else ""


def _recorded(decoded: DecodedInput, now_s: float) -> Iterator[EvictedJob]:
    for entry in published_entries(decoded, now_s):
        if eviction := entry.eviction:
            nodes, held = sorted(set(entry.nodes.values())), set(eviction.held)
            yield EvictedJob(
                workload=eviction.workload,
                job=eviction.job,
                evicted_for=eviction.evicted_for,
                evicted_s=entry.evicted,
                homes=[HomeNode(node=node, is_held=node in held) for node in nodes],
            )


def _told_by_pods(pending: Sequence[Pod]) -> Iterator[EvictedJob]:
    """A dump may lack the scheduler's status, and a user the right to read it."""
    by_workload = defaultdict(list)
    for pod in pending:
        if split_eviction(pod.scheduled_message)[0]:
            by_workload[workload_name(pod)].append(pod)
    for workload, pods in by_workload.items():
        first = pods[0]
        name = first.gang_links[0].name if first.gang_links else (first.owner or first).name
        nodes = sorted(set(map(awaited_home, pods)) - {""})
        yield EvictedJob(
            workload=workload,
            job=f"{first.namespace}/{name}",
            evicted_for=split_eviction(first.scheduled_message)[0],
            homes=[HomeNode(node=node, is_held=True) for node in nodes],
        )


def _add_users(homes: Sequence[HomeNode], decoded: DecodedInput) -> None:
    pods_on: dict[str, list[Pod]] = {home.node: [] for home in homes}
    for pod in decoded.pods:
        if pod.node_name in pods_on and has_devices(pod, decoded.device_objects):
            pods_on[pod.node_name].append(pod)
    nodes = {node.name for node in decoded.nodes}
    for home in homes:
        pods = pods_on[home.node]
        users = {workload_name(pod) for pod in pods if not pod.is_terminating}
        home.users = sorted(users)
        home.leaving = sorted(set(map(workload_name, pods)) - users)
        home.is_gone = home.node not in nodes
