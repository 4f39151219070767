"""Adds the running and the waiting ranks of each gang to those that the gang plan places."""

from collections import OrderedDict
from collections.abc import Collection, Mapping, Sequence
from itertools import chain
from threading import Lock
from typing import Final

import msgspec
from msgspec.structs import replace

from springtide.apps.gang.plan import plan_gangs
from springtide.apps.gang.report import GangPlanReport
from springtide.apps.ui.under_way_evictions import awaited_home
from springtide.engine.placement.demand import NPU_RESOURCE, accelerator_request
from springtide.model.gang import PodGroup
from springtide.model.gang_config import GangConfig
from springtide.model.gang_job import NO_RANK, GangInput, Job, Task, split_eviction
from springtide.model.pod import Pod
from springtide.state.cluster_state import ClusterState, build_cluster_state
from springtide.state.gang_evictions import published_entries
from springtide.state.gang_policies.gang_input import GangInputBuilder, build_gang_input
from springtide.state.preemption import OWN_PREEMPTION
from springtide.state.registry import PlacementPolicies
from springtide.wire.documents import DecodedInput
from springtide.wire.errors import MalformedObjectError
from springtide.wire.gang_evictions import RecentEviction, decode_recent
from springtide.wire.gang_records import CacheEntry

RANKS_MAX: Final = 100_000


class RunningRank(msgspec.Struct, frozen=True, kw_only=True, rename="camel"):
    """A bound pod. `previous_node` is where an earlier pod of its rank ran, if one was seen."""

    pod: str
    rank: int | None
    node: str
    previous_node: str


class WaitingRank(msgspec.Struct, frozen=True, kw_only=True, rename="camel"):
    """A rank without a node. It has no `pod` until its controller has replaced the evicted one."""

    pod: str
    rank: int | None
    previous_node: str


class WaitingGang(msgspec.Struct, frozen=True, kw_only=True, rename="camel"):
    """`evicted_for` and `message` are what the scheduler has published, if anything."""

    ranks: list[WaitingRank]
    evicted_for: str
    message: str


class RecentEvictions(msgspec.Struct, frozen=True):
    """The gang schedulers' lists, the newest entry first, and why any of them cannot be read."""

    entries: list[RecentEviction]
    problems: list[str]


class GangsReport(msgspec.Struct, frozen=True):
    """The running ranks of every gang by job, and the plan if a gang has pending pods."""

    running: dict[str, list[RunningRank]]
    waiting: dict[str, WaitingGang]
    plan: GangPlanReport | None
    recent: RecentEvictions


class _LastRun(msgspec.Struct, frozen=True):
    pod: Pod
    group: PodGroup | None
    previous_node: str


class GangTracker:
    """Remembers where ranks ran, starting with the earlier cluster state `previous`.

    One thread may `observe` while another one reports on an earlier state.
    """

    def __init__(self, previous: DecodedInput, policies: PlacementPolicies) -> None:
        self._previous = previous
        self._policies = policies
        self._runs: OrderedDict[tuple[str, int], _LastRun] = OrderedDict()
        self._lock = Lock()
        self.has_gangs = False
        self._inputs = GangInputBuilder()
        self.observe(previous, build_cluster_state(previous, policies=policies))

    def observe(self, decoded: DecodedInput, state: ClusterState) -> None:
        """Record the nodes of the ranks, reading only the jobs that changed."""
        evicted = _evicted_entries(decoded)
        jobs = _gangs(self._inputs.build(_gang_pods(decoded), state, config=GangConfig()))
        self.has_gangs = bool(jobs or evicted or _recent_evictions(decoded).entries)
        with self._lock:
            for job in jobs:
                for task in (*job.terminating, *job.failed):
                    if task.pod.node_name and (job.owner, task.rank) not in self._runs:
                        self._record(job, task)
                for task in job.running:
                    self._record(job, task)

    def report(self, decoded: DecodedInput, now_s: float) -> GangsReport:
        """Report on a state that has been observed."""
        state = build_cluster_state(decoded, policies=self._policies)
        jobs = {job.key: job for job in _gangs(build_gang_input(_gang_pods(decoded), state))}
        evicted = _evicted_entries(decoded)
        with self._lock:
            runs = dict(self._runs)
        plan = None
        if any(map(_unbound, jobs.values())):
            # An earlier run would tell the plan that an evicted job has returned.
            owners = {entry.owner for entry in evicted.values()}
            history = self._history([run for key, run in runs.items() if key[0] not in owners])
            # Only the claims and templates show that those pods had ranks.
            history = replace(history, device_objects=decoded.device_objects)
            plan = plan_gangs(decoded, previous=history, policies=self._policies, now_s=now_s)
        for key in evicted:
            jobs.setdefault(key, Job(key=key))
        running, waiting = {}, {}
        for key, job in jobs.items():
            running[key] = [
                _running_rank(task, runs.get((job.owner, task.rank))) for task in job.running
            ]
            if key in evicted or _unbound(job):
                waiting[key] = _waiting_gang(job, evicted.get(key), runs)
        return GangsReport(running, waiting, plan, _recent_evictions(decoded))

    def _record(self, job: Job, task: Task) -> None:
        if not job.owner or task.rank == NO_RANK:
            return
        key, node = (job.owner, task.rank), ""
        if last := self._runs.pop(key, None):
            node = last.previous_node if last.pod.uid == task.pod.uid else last.pod.node_name
        self._runs[key] = _LastRun(task.pod, job.group, node)
        if len(self._runs) > RANKS_MAX:
            self._runs.popitem(last=False)

    def _history(self, runs: Collection[_LastRun]) -> DecodedInput:
        previous = self._previous
        pods = (*previous.pods, *(run.pod for run in runs))
        groups = (*previous.pod_groups, *(run.group for run in runs if run.group))
        return replace(
            previous,
            pods=tuple({pod.key: pod for pod in pods}.values()),
            pod_groups=tuple({(group.namespace, group.name): group for group in groups}.values()),
        )


def _running_rank(task: Task, run: _LastRun | None) -> RunningRank:
    return RunningRank(
        pod=task.pod.name,
        rank=None if task.rank == NO_RANK else task.rank,
        node=task.pod.node_name,
        previous_node=run.previous_node if run and run.pod.uid == task.pod.uid else "",
    )


def _waiting_gang(
    job: Job, entry: CacheEntry | None, runs: Mapping[tuple[str, int], _LastRun]
) -> WaitingGang:
    """The scheduler's word on a previous node comes before what the page has seen."""
    tasks, ranks = _unbound(job), []
    homes = entry.nodes if entry else {}
    for task in tasks:
        node = homes.get(task.rank) or awaited_home(task.pod)
        if not node and (run := runs.get((job.owner, task.rank))):
            node = run.pod.node_name
        rank = None if task.rank == NO_RANK else task.rank
        ranks.append(WaitingRank(pod=task.pod.name, rank=rank, previous_node=node))
    evicted_for, message = split_eviction(tasks[0].pod.scheduled_message if tasks else "")
    if entry and (eviction := entry.eviction):
        evicted_for, message = eviction.evicted_for, eviction.wait or message
        absent = set(eviction.ranks) - {NO_RANK, *(task.rank for task in job.tasks)}
        for rank in sorted(absent):
            node = homes.get(rank, "")
            ranks.append(WaitingRank(pod="", rank=rank, previous_node=node))
    return WaitingGang(ranks=ranks, evicted_for=evicted_for, message=message)


def _unbound(job: Job) -> list[Task]:
    """Unlike `job.pending`, these include the pods that are nominated or gated."""
    return [task for task in job.tasks if not task.pod.node_name]


def _evicted_entries(decoded: DecodedInput) -> dict[str, CacheEntry]:
    return {entry.eviction.job: entry for entry in published_entries(decoded) if entry.eviction}


def _recent_evictions(decoded: DecodedInput) -> RecentEvictions:
    entries: list[RecentEviction] = []
    problems = []
    for records in decoded.gang_records:
        try:
            entries += decode_recent(records.recent)
        except MalformedObjectError as error:
            problems.append(f"The status of {records.scheduler}: {error}")
    return RecentEvictions(sorted(entries, key=lambda entry: entry.time, reverse=True), problems)


def _gang_pods(decoded: DecodedInput) -> DecodedInput:
    """Return the input without the nodes, and without the stored pods that are in no listed job."""
    npu_specs = {
        spec
        for spec in {pod.spec for pod in decoded.pods}
        if NPU_RESOURCE.fullmatch(accelerator_request(spec)[0])
    }
    waiting = {
        pod.owner or pod.uid
        for pod in chain(decoded.pods, decoded.manifests)
        if not pod.node_name and pod.spec.scheduler_name in OWN_PREEMPTION
    }
    pods = tuple(
        pod
        for pod in decoded.pods
        if pod.gang_links
        or pod.spec in npu_specs
        or (waiting and (pod.owner or pod.uid) in waiting)
    )
    return replace(decoded, nodes=(), pods=pods)


def _gangs(gang_input: GangInput) -> Sequence[Job]:
    return [job for job in gang_input.jobs if _is_listed(job)]


def _is_listed(job: Job) -> bool:
    """As in `gang status`, any job that waits for a gang scheduler is listed, even of one pod."""
    if not (tasks := job.tasks or job.failed):
        return False
    if job.group or job.is_npu:
        return True
    pod = tasks[0].pod
    return pod.spec.scheduler_name in OWN_PREEMPTION and bool(pod.gang_links or _unbound(job))
