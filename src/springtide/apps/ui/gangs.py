"""Adds the running ranks of each gang to the gang plan, which covers only pending ones."""

from collections import OrderedDict
from collections.abc import Collection, Sequence
from threading import Lock
from typing import Final

import msgspec
from msgspec.structs import replace

from springtide.apps.gang.plan import plan_gangs
from springtide.apps.gang.report import GangPlanReport
from springtide.model.gang import PodGroup
from springtide.model.gang_job import NO_RANK, GangInput, Job, Task
from springtide.model.pod import Pod
from springtide.state.cluster_state import ClusterState, build_cluster_state
from springtide.state.gang_policies.gang_input import GangInputBuilder, build_gang_input
from springtide.state.gang_policies.gang_jobs import NPU_RESOURCE, accelerator_request
from springtide.state.registry import PlacementPolicies
from springtide.wire.documents import DecodedInput

RANKS_MAX: Final = 100_000


class RunningRank(msgspec.Struct, frozen=True, kw_only=True, rename="camel"):
    """A bound pod. `previous_node` is where an earlier pod of its rank ran, if one was seen."""

    pod: str
    rank: int | None
    node: str
    previous_node: str


class GangsReport(msgspec.Struct, frozen=True):
    """The running ranks of every gang by job, and the plan if a gang has pending pods."""

    running: dict[str, list[RunningRank]]
    plan: GangPlanReport | None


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
        jobs = _gangs(self._inputs.build(_gang_pods(decoded), state))
        self.has_gangs = bool(jobs)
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
        jobs, plan = _gangs(build_gang_input(_gang_pods(decoded), state)), None
        with self._lock:
            runs = dict(self._runs)
        if any(job.pending for job in jobs):
            history = self._history(runs.values())
            plan = plan_gangs(decoded, previous=history, policies=self._policies, now_s=now_s)
        running = {
            job.key: [_running_rank(task, runs.get((job.owner, task.rank))) for task in job.running]
            for job in jobs
        }
        return GangsReport(running, plan)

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


def _gang_pods(decoded: DecodedInput) -> DecodedInput:
    """Return the input without the nodes, and without the stored pods that are in no gang."""
    npu_specs = {
        spec
        for spec in {pod.spec for pod in decoded.pods}
        if NPU_RESOURCE.fullmatch(accelerator_request(spec)[0])
    }
    pods = tuple(pod for pod in decoded.pods if pod.gang_links or pod.spec in npu_specs)
    return replace(decoded, nodes=(), pods=pods)


def _gangs(gang_input: GangInput) -> Sequence[Job]:
    return [
        job for job in gang_input.jobs if (job.tasks or job.failed) and (job.group or job.is_npu)
    ]
