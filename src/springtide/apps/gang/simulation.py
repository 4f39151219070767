"""Runs the gang scheduler against changing demand, with and without return to previous nodes.

Time advances by the hour. Evicted pods are recreated at once, and cycles repeat until nothing
changes. Each node has an image cache, from which the least recently used idle images are removed.
"""

from collections import Counter, defaultdict
from collections.abc import Iterable, Mapping, Sequence
from typing import Final

import msgspec
from msgspec.structs import replace

from springtide.apps.gang.demand import (
    DAY_HOURS,
    PROFILE_ANNOTATION,
    background_demand,
    workload_demand,
)
from springtide.apps.gang.report import GangSimulationReport, RunComparison, RunTotals
from springtide.base.progress import ProgressReporter
from springtide.edge.machine import SeededRng
from springtide.engine.gang_scheduler.cycle import GangScheduler
from springtide.engine.gang_scheduler.fair_share import FairShare
from springtide.engine.gang_scheduler.policy import InvalidJobError
from springtide.model.gang_job import Assignment, GangConfig, GangInput, Job
from springtide.model.node import NodeImage
from springtide.model.pod import Pod
from springtide.model.problem import InputProblem
from springtide.policies.gang.registry import policy_for, policy_name
from springtide.state.cluster_state import ClusterState, build_cluster_state
from springtide.state.completeness import denied_pods, unplanned_pods
from springtide.state.gang_input import build_gang_input
from springtide.state.inputs import InvalidInputError, input_report
from springtide.state.report import problem_reports
from springtide.wire.ascend.keys import REAL_CHIPS_ANNOTATION
from springtide.wire.ascend.pods import pod_annotations
from springtide.wire.documents import DecodedInput

_HOUR_S: Final = 3600
_CYCLES_PER_HOUR_MAX: Final = 20
_POD_HOURS_MAX: Final = 1_000_000


class SimulationOptions(msgspec.Struct, frozen=True, kw_only=True):
    """A node caches the images of `cached_images` workloads, and a pull takes `pull_s`."""

    days: int
    churn: float
    seed: int
    cached_images: int
    pull_s: float


def simulate(
    decoded: DecodedInput, options: SimulationOptions, progress: ProgressReporter
) -> GangSimulationReport:
    """Return the comparison, or raise `InvalidInputError`. Every accelerator job starts pending."""
    state = build_cluster_state(decoded, with_preferences=True)
    gang_input = build_gang_input(decoded, state)
    hours = options.days * DAY_HOURS
    jobs = _simulated_jobs(gang_input, hours)
    workloads = workload_demand(jobs, hours)
    background = background_demand(
        jobs, decoded.nodes, hours, churn=options.churn, rng=SeededRng(options.seed)
    )
    policies = {task.pod.key: policy_name(job) for job in jobs for task in job.tasks}
    bound = [pod for pod in decoded.pods if pod.node_name and not pod.is_terminating]
    fixed = replace(decoded, manifests=(), pods=tuple(p for p in bound if p.key not in policies))
    config = replace(gang_input.config, return_wait_s=0, tracks_free_chips=True)
    runs = [
        _Run(fixed, replace(config, prefer_previous_node=prefers), policies, options)
        for prefers in (True, False)
    ]
    names = sorted(set(policies.values()))

    def compare(selected: Sequence[str]) -> RunComparison:
        return RunComparison(preferred=runs[0].totals(selected), baseline=runs[1].totals(selected))

    timeline = []
    for hour in range(hours):
        progress.begin(f"Simulating hour {hour + 1} of {hours}")
        for run in runs:
            run.advance(hour, [*workloads[hour], *background[hour]])
        timeline.append(compare(names))
    stuck = [
        InputProblem(source="", object=key, message=f"never started: {reason}", is_blocking=True)
        for key, reason in runs[0].never_started().items()
    ]
    unplanned = (*unplanned_pods(state.snapshot.blocked), *denied_pods(state.snapshot.denied))
    return GangSimulationReport(
        hit_rate=timeline[-1].preferred.hit_rate,
        baseline_hit_rate=timeline[-1].baseline.hit_rate,
        churn=options.churn,
        seed=options.seed,
        total=timeline[-1],
        policies={name: compare([name]) for name in names},
        timeline=tuple(timeline),
        problems=problem_reports((*state.problems, *gang_input.problems, *unplanned, *stuck)),
        input=input_report(decoded, ()),
    )


def _simulated_jobs(gang_input: GangInput, hours: int) -> list[Job]:
    jobs = [job for job in gang_input.jobs if any(task.count for task in job.tasks)]
    for job in jobs:
        try:
            policy_for(job, gang_input.config)
        except InvalidJobError as error:
            raise InvalidInputError(f"{job.key}: {error}") from error
    if not any(PROFILE_ANNOTATION in job.annotations for job in jobs):
        raise InvalidInputError(
            "Demand never changes. Annotate the pod template of a GPU or NPU workload with its "
            f'replicas over a day, such as {PROFILE_ANNOTATION}: "1,4,8,2".'
        )
    if (pods := sum(len(job.tasks) for job in jobs)) * hours > _POD_HOURS_MAX:
        raise InvalidInputError(
            f"{pods:,} pods for {hours} hours exceed the limit of {_POD_HOURS_MAX:,} pod hours. "
            "Lower --days or simulate part of the cluster."
        )
    return jobs


class _Run:
    """One simulated cluster. `policies` names the policy of each pod that is counted."""

    def __init__(
        self,
        fixed: DecodedInput,
        config: GangConfig,
        policies: Mapping[str, str],
        options: SimulationOptions,
    ) -> None:
        self._fixed = fixed
        self._config = config
        self._policies = policies
        self._options = options
        self._scheduler = GangScheduler(policy_for, (FairShare(),))
        self._nodes = {node.name: replace(node, images=()) for node in fixed.nodes}
        self._pods: dict[str, Pod] = {}
        self._last_node: dict[tuple[str, int], str] = {}
        self._waiting: dict[str, str] = {}
        self._counts: dict[str, Counter[str]] = defaultdict(Counter)

    def advance(self, hour: int, demand: Sequence[Pod]) -> None:
        """Create and delete pods to match the demand, and schedule until nothing changes."""
        has_changed = self._pods.keys() != {pod.key for pod in demand}
        has_changed |= bool(self._scheduler.history.evicted_s)  # A hold may expire.
        for cycle in range(_CYCLES_PER_HOUR_MAX * has_changed):
            self._pods = {
                pod.key: self._pods.get(pod.key) or replace(pod, uid=f"{pod.key}/{hour}/{cycle}")
                for pod in demand
            }
            if not self._run_cycle(hour * _HOUR_S + cycle):
                break
        for pod in self._pods.values():
            self._count(pod, pending=not pod.node_name)

    def totals(self, policies: Iterable[str]) -> RunTotals:
        """Return the totals so far of the pods with these policies."""
        counts = sum((self._counts[name] for name in policies), Counter[str]())
        return RunTotals(
            hit_rate=counts["returned"] / counts["rescheduled"] if counts["rescheduled"] else 1.0,
            rescheduled=counts["rescheduled"],
            returned=counts["returned"],
            occupied=counts["occupied"],
            evictions=counts["evictions"],
            pulls=counts["pulls"],
            pull_seconds=round(counts["pulls"] * self._options.pull_s),
            pending_pod_hours=counts["pending"],
        )

    def never_started(self) -> dict[str, str]:
        """Return the jobs of which no pod has run, with the last reason."""
        started = {job for job, _ in self._last_node}
        return {job: reason for job, reason in self._waiting.items() if job not in started}

    def _run_cycle(self, now_s: float) -> bool:
        pods = (*self._fixed.pods, *self._pods.values())
        decoded = replace(self._fixed, nodes=tuple(self._nodes.values()), pods=pods)
        state = build_cluster_state(decoded, with_preferences=True)
        gang_input = build_gang_input(decoded, state, config=self._config)
        result = self._scheduler.run_cycle(gang_input, state.tables, state.classifier, now_s=now_s)
        jobs = {job.key: job for job in gang_input.jobs}
        for key, waiting in result.waiting.items():
            if jobs[key].tasks[0].pod.key in self._policies:
                self._waiting[key] = waiting.message
        highest = {
            task.pod.node_name: job.priority
            for job in sorted(gang_input.jobs, key=lambda job: job.priority)
            for task in job.running
            if task.count
        }
        for assignment in result.assignments:
            job = jobs[assignment.job]
            previous = self._last_node.get((job.key, assignment.task.rank))
            if previous != assignment.node and previous in highest:
                self._count(assignment.task.pod, occupied=highest[previous] >= job.priority)
            self._bind(job, assignment, gang_input, state)
        for eviction in result.evictions:
            pod = eviction.task.pod
            self._count(pod, evictions=1)
            if self._pods.pop(pod.key, None) is None:
                others = tuple(p for p in self._fixed.pods if p.key != pod.key)
                self._fixed = replace(self._fixed, pods=others)
        return bool(result.assignments or result.evictions)

    def _bind(
        self, job: Job, assignment: Assignment, gang_input: GangInput, state: ClusterState
    ) -> None:
        pod, npu = assignment.task.pod, gang_input.npu_nodes.get(assignment.node)
        annotations = {
            **pod.annotations,
            **pod_annotations(job, assignment, npu, self._nodes[assignment.node]),
        }
        if assignment.grant:
            # The device plugin confirms the chips, which lets a node cut its next vNPU.
            annotations[REAL_CHIPS_ANNOTATION] = ",".join(map(str, assignment.grant.chips))
        for allocation in assignment.allocations:
            annotations |= state.families[allocation.family].encode(allocation)
        self._pods[pod.key] = replace(
            pod, node_name=assignment.node, phase="Running", annotations=annotations
        )
        if assignment.task.count:
            pulls = self._load_image(assignment.node, _image_of(pod))
            if previous := self._last_node.get((job.key, assignment.task.rank)):
                self._count(pod, rescheduled=1, returned=previous == assignment.node, pulls=pulls)
            self._last_node[job.key, assignment.task.rank] = assignment.node

    def _load_image(self, name: str, image: NodeImage) -> bool:
        """Make an image a node's most recent one, and return whether it had to be pulled."""
        node = self._nodes[name]
        images = [*(cached for cached in node.images if cached != image), image]
        if (excess := len(images) - self._options.cached_images) > 0:
            in_use = {_image_of(pod) for pod in self._pods.values() if pod.node_name == name}
            removed = [cached for cached in images if cached not in in_use][:excess]
            images = [cached for cached in images if cached not in removed]
        self._nodes[name] = replace(node, images=tuple(images))
        return image not in node.images

    def _count(self, pod: Pod, **amounts: int) -> None:
        if pod.key in self._policies:
            self._counts[self._policies[pod.key]].update(amounts)


def _image_of(pod: Pod) -> NodeImage:
    """Return all images of a pod as one cache entry."""
    names = (name + tag for name in pod.preferences.images for tag in ("", ":latest"))
    return NodeImage(tuple(names), 1)
