"""Runs the gang scheduler against changing demand, with and without return to previous nodes.

Time advances by the hour. Evicted pods are recreated at once, and cycles repeat until nothing
changes. Within the hour, images are pulled in advance as far as the pull time allows.
"""

from collections import Counter, defaultdict
from collections.abc import Container, Sequence
from typing import Final

import msgspec
from msgspec.structs import replace

from springtide.apps.gang.demand import background_demand
from springtide.apps.gang.images import ImageCaches
from springtide.apps.gang.report import GangSimulationReport, RunComparison, RunTotals
from springtide.apps.gang.workloads import (
    DAY_HOURS,
    HOUR_S,
    PROFILE_ANNOTATION,
    START_S,
    workload_of,
)
from springtide.base.progress import ProgressReporter
from springtide.base.timestamps import format_timestamp
from springtide.edge.machine import SeededRng
from springtide.engine.gang_scheduler.cycle import GangScheduler
from springtide.engine.gang_scheduler.fair_share import FairShare
from springtide.engine.gang_scheduler.lookahead import Lookahead
from springtide.engine.gang_scheduler.policy import InvalidJobError
from springtide.model.deletion_costs import cost_patch
from springtide.model.gang_job import Assignment, GangConfig, GangInput, Job
from springtide.model.pod import Pod
from springtide.model.problem import InputProblem
from springtide.policies.gang.registry import policy_for, policy_name
from springtide.state.checks.completeness import denied_pods, unplanned_pods
from springtide.state.cluster_state import ClusterState, build_cluster_state
from springtide.state.gang_policies.gang_input import build_gang_input
from springtide.state.inputs import InvalidInputError, input_report
from springtide.state.reporting.sections import problem_reports
from springtide.wire.ascend.keys import REAL_CHIPS_ANNOTATION
from springtide.wire.ascend.pods import pod_annotations
from springtide.wire.documents import DecodedInput

_KINDS: Final = ("training", "inference")
_BACKGROUND: Final = "background"
_SEEDS: Final = 1 << 62
_CYCLES_PER_HOUR_MAX: Final = 20
_POD_HOURS_MAX: Final = 1_000_000


class SimulationOptions(msgspec.Struct, frozen=True, kw_only=True):
    """A node caches the images of `cached_images` workloads, and a pull takes `pull_s`.

    Demand differs between days by up to `variation`. A training job runs for `job_s` on average.
    """

    days: int
    churn: float
    seed: int
    cached_images: int
    pull_s: float
    variation: float = 0.2
    job_s: float = 48 * HOUR_S
    pre_pulls_max: int = 0


def simulate(
    decoded: DecodedInput, options: SimulationOptions, progress: ProgressReporter
) -> GangSimulationReport:
    """Return the comparison, or raise `InvalidInputError`. Every accelerator job starts pending."""
    state = build_cluster_state(decoded, with_preferences=True)
    gang_input = build_gang_input(decoded, state)
    hours = options.days * DAY_HOURS
    jobs = _simulated_jobs(gang_input, hours)
    background = background_demand(
        jobs, decoded.nodes, hours, churn=options.churn, rng=SeededRng(options.seed)
    )
    policies = {task.pod.key: policy_name(job) for job in jobs for task in job.tasks}
    bound = [pod for pod in decoded.pods if pod.node_name and not pod.is_terminating]
    fixed = replace(decoded, manifests=(), pods=tuple(p for p in bound if p.key not in policies))
    config = replace(
        gang_input.config,
        return_wait_s=0,
        tracks_free_chips=True,
        pre_pulls_max=options.pre_pulls_max,
    )
    runs = [
        _Run(fixed, replace(config, prefer_previous_node=prefers), jobs, options)
        for prefers in (True, False)
    ]
    names = sorted(set(policies.values()))

    def compare(kinds: Sequence[str], policy: str = "") -> RunComparison:
        preferred, baseline = (run.totals(kinds, policy) for run in runs)
        return RunComparison(preferred=preferred, baseline=baseline)

    timeline = []
    for hour in range(hours):
        progress.begin(f"Simulating hour {hour + 1} of {hours}")
        for run in runs:
            run.advance(hour, background[hour])
        timeline.append(compare(_KINDS))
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
        policies={name: compare(_KINDS, name) for name in names},
        timeline=tuple(timeline),
        problems=problem_reports((*state.problems, *gang_input.problems, *unplanned, *stuck)),
        input=input_report(decoded, ()),
        workloads={kind: compare([kind]) for kind in (*_KINDS, _BACKGROUND)},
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
    """One simulated cluster."""

    def __init__(
        self,
        fixed: DecodedInput,
        config: GangConfig,
        jobs: Sequence[Job],
        options: SimulationOptions,
    ) -> None:
        groups = [job.group for job in jobs]
        self._fixed = replace(
            fixed, pod_groups=tuple(group for group in fixed.pod_groups if group not in groups)
        )
        self._config = config
        self._options = options
        self._rng = SeededRng(~options.seed)
        # Each workload draws on its own, so that both runs get the same days and the same jobs.
        self._workloads = [
            workload_of(
                job,
                days=options.days,
                variation=options.variation,
                run_s=options.job_s,
                rng=SeededRng(self._rng.choice_index(_SEEDS)),
            )
            for job in jobs
        ]
        self._sources = {
            task.pod.key: (job, workload)
            for job, workload in zip(jobs, self._workloads, strict=True)
            for task in job.tasks
        }
        self._policies = {job.key: policy_name(job) for job in jobs}
        self._lookahead = Lookahead()
        self._scheduler = GangScheduler(policy_for, (FairShare(), self._lookahead))
        self._images = ImageCaches(fixed.nodes, options.cached_images)
        self._pods: dict[str, Pod] = {}
        self._ready_s: dict[str, float] = {}
        self._pre_pulls: dict[str, tuple[Pod, float]] = {}
        self._last_node: dict[tuple[str, int, int], str] = {}
        self._waiting: dict[str, str] = {}
        self._waited: set[str] = set()
        self._counts: dict[tuple[str, str], Counter[str]] = defaultdict(Counter)

    def advance(self, hour: int, background: Sequence[Pod]) -> None:
        """Create and delete pods to match the demand, and schedule until nothing changes."""
        now_s = START_S + hour * HOUR_S
        demand = [
            pod for load in self._workloads for pod in load.demand(hour, self._pods, self._ready_s)
        ]
        demand += background
        self._waited = waited = self._pending()
        if waited or self._pods.keys() != {pod.key for pod in demand}:
            self._settle(demand, now_s)
        for pod in self._pods.values():
            self._count(pod, pending=not pod.node_name)
        end_s = now_s + HOUR_S - _CYCLES_PER_HOUR_MAX
        self._pre_pull(now_s + _CYCLES_PER_HOUR_MAX, end_s)
        # The timeouts of a job that has just begun to wait pass before the demand changes again.
        if (self._config.starvation_s or self._config.min_run_s) and self._pending() - waited:
            self._waited = self._pending()
            self._settle(demand, end_s)

    def totals(self, kinds: Container[str], policy: str) -> RunTotals:
        """Return the totals so far of these kinds of workload, with one policy or with any."""
        counts = Counter[str]()
        for (kind, name), amounts in self._counts.items():
            if kind in kinds and policy in {"", name}:
                counts += amounts
        return RunTotals(
            hit_rate=counts["returned"] / counts["rescheduled"] if counts["rescheduled"] else 1.0,
            rescheduled=counts["rescheduled"],
            returned=counts["returned"],
            occupied=counts["occupied"],
            evictions=counts["evictions"],
            pulls=counts["pulls"],
            pull_seconds=round(counts["pulls"] * self._options.pull_s),
            pending_pod_hours=counts["pending"],
            starts=counts["starts"],
            warm_starts=counts["warm_starts"],
            pre_pulls=counts["pre_pulls"],
            cold_starts_without_wait=counts["cold_starts_without_wait"],
        )

    def never_started(self) -> dict[str, str]:
        """Return the jobs of which no pod has run, with the last reason."""
        started = {job for job, _, _ in self._last_node}
        return {job: reason for job, reason in self._waiting.items() if job not in started}

    def _pending(self) -> set[str]:
        return {key for key, pod in self._pods.items() if not pod.node_name}

    def _settle(self, demand: Sequence[Pod], now_s: float) -> None:
        for cycle in range(_CYCLES_PER_HOUR_MAX):
            self._pods = {
                pod.key: self._pods.get(pod.key)
                or replace(pod, uid=f"{self._rng.choice_index(_SEEDS):016x}")
                for pod in demand
            }
            if not self._run_cycle(now_s + cycle):
                break
        for key, pod in self._pods.items():
            if patch := cost_patch(pod.annotations, self._lookahead.deletion_costs.get(pod.uid)):
                merged = {**pod.annotations, **patch}
                annotations = {name: text for name, text in merged.items() if text is not None}
                self._pods[key] = replace(pod, annotations=annotations)

    def _run_cycle(self, now_s: float) -> bool:
        decoded = replace(
            self._fixed,
            nodes=tuple(self._images.nodes.values()),
            pods=(*self._fixed.pods, *self._pods.values()),
            pod_groups=(*self._fixed.pod_groups, *(w.group for w in self._workloads if w.group)),
        )
        state = build_cluster_state(decoded, with_preferences=True)
        gang_input = build_gang_input(decoded, state, config=self._config)
        result = self._scheduler.run_cycle(gang_input, state.tables, state.classifier, now_s=now_s)
        jobs = {job.key: job for job in gang_input.jobs}
        for key, waiting in result.waiting.items():
            if source := self._sources.get(jobs[key].tasks[0].pod.key):
                self._waiting[source[0].key] = waiting.message
        highest = {
            task.pod.node_name: job.priority
            for job in sorted(gang_input.jobs, key=lambda job: job.priority)
            for task in job.running
            if task.count
        }
        for assignment in result.assignments:
            job = jobs[assignment.job]
            self._bind(job, assignment, gang_input, state, now_s)
            if assignment.task.count:
                occupied = {node for node, priority in highest.items() if priority >= job.priority}
                self._start(assignment, occupied, now_s)
        for eviction in result.evictions:
            pod = eviction.task.pod
            self._count(pod, evictions=1)
            if self._pods.pop(pod.key, None) is None:
                others = tuple(p for p in self._fixed.pods if p.key != pod.key)
                self._fixed = replace(self._fixed, pods=others)
        return bool(result.assignments or result.evictions)

    def _bind(
        self,
        job: Job,
        assignment: Assignment,
        gang_input: GangInput,
        state: ClusterState,
        now_s: float,
    ) -> None:
        pod, npu = assignment.task.pod, gang_input.npu_nodes.get(assignment.node)
        annotations = {
            **pod.annotations,
            **pod_annotations(job, assignment, npu, self._images.nodes[assignment.node]),
        }
        if assignment.grant:
            # The device plugin confirms the chips, which lets a node cut its next vNPU.
            annotations[REAL_CHIPS_ANNOTATION] = ",".join(map(str, assignment.grant.chips))
        for allocation in assignment.allocations:
            annotations |= state.families[allocation.family].encode(allocation)
        self._pods[pod.key] = replace(
            pod,
            node_name=assignment.node,
            phase="Running",
            started=format_timestamp(now_s),
            annotations=annotations,
        )

    def _start(self, assignment: Assignment, occupied: Container[str], now_s: float) -> None:
        pod, node = assignment.task.pod, assignment.node
        pulls = self._images.load(node, pod, self._pods.values())
        self._ready_s[pod.uid] = now_s + pulls * self._options.pull_s
        if now_s >= START_S + HOUR_S:
            self._count(pod, starts=1, warm_starts=not pulls)
            self._count(pod, cold_starts_without_wait=pulls and pod.key not in self._waited)
        if source := self._sources.get(pod.key):
            rank = source[0].key, source[1].generation, assignment.task.rank
            if previous := self._last_node.get(rank):
                self._count(pod, rescheduled=1, returned=previous == node, pulls=pulls)
                self._count(pod, occupied=previous != node and previous in occupied)
            self._last_node[rank] = node

    def _pre_pull(self, now_s: float, until_s: float) -> None:
        """Pull the images that the last cycle asked for. One counts only once it is complete."""
        wanted, running = list(self._lookahead.pulls), self._pre_pulls
        while True:
            limit = self._config.pre_pulls_max
            for item in self._lookahead.limiter.start(wanted, running, limit, now_s):
                running[item.node] = item.task.pod, now_s + self._options.pull_s
                self._count(item.task.pod, pre_pulls=1)
            node = min(running, key=lambda name: running[name][1], default="")
            if not node or running[node][1] > until_s:
                return
            pod, now_s = running.pop(node)
            self._images.load(node, pod, self._pods.values())
            wanted = [
                item
                for item in wanted
                if (item.node, item.task.pod.preferences.images) != (node, pod.preferences.images)
            ]

    def _count(self, pod: Pod, **amounts: int) -> None:
        if source := self._sources.get(pod.key):
            self._counts[source[1].kind, self._policies[source[0].key]].update(amounts)
        elif pod.key in self._pods:
            self._counts[_BACKGROUND, ""].update(amounts)
