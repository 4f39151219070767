"""One cluster of a simulation: its controllers, its kubelets and the gang scheduler.

Time advances in steps. Evicted pods are recreated at once, and the cycles of a step repeat until
nothing changes. Pulls, and so the times at which pods run, are exact to the second.
"""

from collections import Counter, defaultdict
from collections.abc import Callable, Container, Sequence
from math import inf
from typing import Final

import msgspec
from msgspec.structs import replace

from springtide.apps.gang.images import ImageCaches
from springtide.apps.gang.report import RunTotals
from springtide.apps.gang.workloads import HOUR_S, START_S, STEP_S, Service, Training
from springtide.base.clock import Rng
from springtide.base.timestamps import format_timestamp
from springtide.edge.machine import MachineClock
from springtide.engine.gang_scheduler.cycle import GangScheduler
from springtide.engine.gang_scheduler.fair_share import FairShare
from springtide.engine.gang_scheduler.lookahead import Lookahead
from springtide.model.deletion_costs import cost_patch
from springtide.model.gang_job import Assignment, GangConfig, GangInput, Job, WaitReason
from springtide.model.pod import Pod
from springtide.model.resources import amounts
from springtide.policies.gang.registry import policy_for, policy_name
from springtide.state.cache import ClusterCache
from springtide.state.cluster_state import ClusterState
from springtide.state.gang_policies.gang_input import GangInputBuilder
from springtide.state.registry import PlacementPolicies
from springtide.wire.ascend.keys import REAL_CHIPS_ANNOTATION
from springtide.wire.ascend.pods import pod_annotations
from springtide.wire.documents import DecodedInput

BACKGROUND: Final = "background"
SEEDS: Final = 1 << 62
_CYCLES_PER_STEP_MAX: Final = 20


class Restart(msgspec.Struct, frozen=True, kw_only=True):
    """A rank that ran before is bound again, `at_s` after the simulation began."""

    is_baseline: bool
    kind: str
    rank: int
    at_s: int
    has_returned: bool
    has_pulled: bool


class SimulatedCluster:
    """`fixed` has the objects and the bound pods that no workload controls. `rng` draws uids."""

    def __init__(
        self,
        fixed: DecodedInput,
        config: GangConfig,
        workloads: Sequence[Service | Training],
        images: ImageCaches,
        rng: Rng,
        *,
        on_restart: Callable[[Restart], None] | None,
    ) -> None:
        groups = [workload.job.group for workload in workloads]
        kept = tuple(group for group in fixed.pod_groups if group not in groups)
        self._objects = replace(fixed, nodes=(), pods=(), pod_groups=kept)
        self._fixed_pods = {pod.key: pod for pod in fixed.pods}
        self._config = config
        self._workloads = workloads
        self._images = images
        self._rng = rng
        self._on_restart = on_restart
        self._sources = {pod.key: workload for workload in workloads for pod in workload.pods}
        self._policies = {workload.job.key: policy_name(workload.job) for workload in workloads}
        self._cache = ClusterCache(self._objects, PlacementPolicies(), with_preferences=True)
        self._inputs = GangInputBuilder()
        self._lookahead = Lookahead()
        self._scheduler = GangScheduler(policy_for, (FairShare(), self._lookahead))
        self._pods: dict[str, Pod] = {}
        self._running_s: dict[str, float] = {}
        self._pre_pulls_s: dict[str, float] = {}
        self._timeouts_s: set[float] = set()
        self._last_node: dict[tuple[str, int, int], str] = {}
        self._reasons: dict[str, str] = {}
        self._shortfalls: dict[str, tuple[int, str]] = {}
        self._waited: set[str] = set()
        self._counts: dict[tuple[str, str], Counter[str]] = defaultdict(Counter)

    def advance(self, now_s: int, background: Sequence[Pod]) -> None:
        """Simulate the step that begins at this time."""
        # 1. Create and delete pods to match the demand.
        has_new_images = self._images.finish(now_s, self._pods.values())
        demand = [
            pod
            for workload in self._workloads
            for pod in workload.demand(now_s, self._pods, self._running_s)
        ]
        demand += background
        # 2. Schedule if that can have another result than before.
        self._waited = self._pending()
        is_due = now_s % HOUR_S == 0 or min(self._timeouts_s, default=inf) <= now_s
        self._timeouts_s = {at_s for at_s in self._timeouts_s if at_s > now_s}
        is_due |= has_new_images and bool(self._lookahead.refused)  # A size may be known now.
        if (is_due and self._waited) or self._pods.keys() != {pod.key for pod in demand}:
            self._settle(demand, now_s)
        if now_s == START_S:  # The pods that fit at the start count as running already.
            self._images.finish(inf, self._pods.values())
            self._running_s = dict.fromkeys(self._running_s, now_s)
        # 3. Let the step pass.
        self._pre_pull(now_s, now_s + STEP_S)
        self._count_shortfalls()
        for pod in self._pods.values():
            if not pod.node_name:
                self._count(pod, pending_s=STEP_S)
            else:
                left_s = max(self._running_s[pod.uid] - now_s, 0)
                wait_s = round(min(left_s, STEP_S))
                self._count(pod, image_wait_s=wait_s, work_s=STEP_S - wait_s)

    def totals(self, kinds: Container[str], policy: str) -> RunTotals:
        """Return the totals so far of these kinds of workload, with one policy or with any."""
        counts = Counter[str]()
        for (kind, name), part in self._counts.items():
            if kind in kinds and policy in {"", name}:
                counts += part
        return RunTotals(
            time_to_run_seconds=counts["pending_s"] + counts["image_wait_s"],
            image_wait_seconds=counts["image_wait_s"],
            hit_rate=counts["returned"] / counts["rescheduled"] if counts["rescheduled"] else 1.0,
            rescheduled=counts["rescheduled"],
            returned=counts["returned"],
            occupied=counts["occupied"],
            evictions=counts["evictions"],
            pulls=counts["pulls"],
            pull_seconds=counts["pull_s"],
            pending_pod_hours=round(counts["pending_s"] / HOUR_S),
            starts=counts["starts"],
            warm_starts=counts["warm_starts"],
            pre_pulls=counts["pre_pulls"],
            cold_starts_without_wait=counts["cold_starts_without_wait"],
            node_free=counts["node_free"],
            work_seconds=counts["work_s"],
        )

    def never_started(self) -> dict[str, str]:
        """Return the jobs of which no pod has run, with the last reason."""
        started = {job for job, _, _ in self._last_node}
        return {job: reason for job, reason in self._reasons.items() if job not in started}

    def shortfalls(self) -> dict[str, tuple[int, str]]:
        """Return the services that had pods without a node: for how many seconds, and why."""
        return self._shortfalls

    def _count_shortfalls(self) -> None:
        waiting = (self._sources.get(key) for key in self._pending())
        for key in {workload.job.key for workload in waiting if isinstance(workload, Service)}:
            if reason := self._reasons.get(key):
                before_s, _ = self._shortfalls.get(key, (0, ""))
                self._shortfalls[key] = before_s + STEP_S, reason

    def _pending(self) -> set[str]:
        return {key for key, pod in self._pods.items() if not pod.node_name}

    def _settle(self, demand: Sequence[Pod], now_s: int) -> None:
        for cycle in range(_CYCLES_PER_STEP_MAX):
            self._pods = {
                pod.key: self._pods.get(pod.key)
                or replace(pod, uid=f"{self._rng.choice_index(SEEDS):016x}")
                for pod in demand
            }
            if not self._run_cycle(now_s, cycle):
                break
        for timeout_s in (self._config.starvation_s, self._config.eviction_delay_s):
            if timeout_s and self._pending() - self._waited:
                self._timeouts_s.add(now_s + cycle + timeout_s)
        for key, pod in self._pods.items():
            if patch := cost_patch(pod.annotations, self._lookahead.deletion_costs.get(pod.uid)):
                merged = {**pod.annotations, **patch}
                annotations = {name: text for name, text in merged.items() if text is not None}
                self._pods[key] = replace(pod, annotations=annotations)

    def _run_cycle(self, now_s: int, cycle: int) -> bool:
        """Run a cycle and carry out its decisions. Return whether there were any."""
        cache = self._update_cache()
        with cache.open(clock=MachineClock(), groups=()) as state:
            gang_input = self._inputs.build(cache.input(), state, config=self._config)
            result = self._scheduler.run_cycle(
                gang_input, state.tables, state.classifier, now_s=now_s + cycle
            )
        jobs = {job.key: job for job in gang_input.jobs}
        for key, waiting in result.waiting.items():
            if workload := self._sources.get(jobs[key].tasks[0].pod.key):
                self._reasons[workload.job.key] = waiting.message
            if waiting.reason is WaitReason.RETURN_WAIT:
                self._timeouts_s.add(now_s + STEP_S)
        by_job = defaultdict(list)
        for assignment in result.assignments:
            self._bind(jobs[assignment.job], assignment, gang_input, state, now_s)
            by_job[assignment.job].append(assignment)
        for key, assignments in by_job.items():
            self._start(jobs[key], assignments, gang_input, now_s)
        for eviction in result.evictions:
            pod = eviction.task.pod
            self._count(pod, evictions=1)
            self._pods.pop(pod.key, None)
            self._fixed_pods.pop(pod.key, None)
        return bool(result.assignments or result.evictions)

    def _update_cache(self) -> ClusterCache:
        cache, pods = self._cache, self._fixed_pods | self._pods
        groups = (*self._objects.pod_groups, *(w.group for w in self._workloads if w.group))
        cache.set_objects(replace(self._objects, pod_groups=groups))
        for name, node in self._images.nodes.items():
            cache.set_node(name, node)
        for key in [*cache.pods, *pods]:
            cache.set_pod(key, pods.get(key))
        return cache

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

    def _start(
        self, job: Job, assignments: Sequence[Assignment], gang_input: GangInput, now_s: int
    ) -> None:
        """Pull for the pods of a job that were bound together. A gang runs with its last pod."""
        pulled_s = [self._images.request(a.node, a.task.pod, now_s) for a in assignments]
        last_s = max(pulled_s)
        occupied = {
            task.pod.node_name
            for other in gang_input.jobs
            for task in other.running
            if task.count and other.priority >= job.priority
        }
        free = self._free_devices(job.resource, gang_input)
        for assignment, at_s in zip(assignments, pulled_s, strict=True):
            self._running_s[assignment.task.pod.uid] = last_s if job.minimum > 1 else at_s
            if assignment.task.count:
                self._count_start(assignment, round(at_s - now_s), now_s)
                self._count_return(assignment, round(at_s - now_s), now_s, occupied, free)
        if self._config.min_run_s:
            self._timeouts_s.add(now_s + self._config.min_run_s)

    def _free_devices(self, resource: str, gang_input: GangInput) -> dict[str, int]:
        """Return how much of a resource each node had left when the cycle began."""
        free = {
            name: amounts(node.allocatable).get(resource, 0)
            for name, node in self._images.nodes.items()
        }
        for job in gang_input.jobs:
            for task in job.running:
                if job.resource == resource and task.pod.node_name in free:
                    free[task.pod.node_name] -= task.count
        return free

    def _count_start(self, assignment: Assignment, pull_s: int, now_s: int) -> None:
        pod, pulls = assignment.task.pod, pull_s > 0
        if now_s > START_S:
            self._count(pod, starts=1, warm_starts=not pulls)
            self._count(pod, cold_starts_without_wait=pulls and pod.key not in self._waited)

    def _count_return(
        self,
        assignment: Assignment,
        pull_s: int,
        now_s: int,
        occupied: Container[str],
        free: dict[str, int],
    ) -> None:
        """Count a rank that ran before, and take what it needs from its previous node in `free`."""
        task, pod, node = assignment.task, assignment.task.pod, assignment.node
        if (workload := self._sources.get(pod.key)) is None:
            return
        rank = workload.job.key, workload.generation, task.rank
        if previous := self._last_node.get(rank):
            self._count(pod, rescheduled=1, returned=previous == node)
            self._count(pod, pulls=pull_s > 0, pull_s=pull_s)
            self._count(pod, occupied=previous != node and previous in occupied)
            self._count(pod, node_free=previous == node or free[previous] >= task.count)
            free[previous] -= task.count
            if self._on_restart:
                restart = Restart(
                    is_baseline=not self._config.prefer_previous_node,
                    kind=workload.kind,
                    rank=task.rank,
                    at_s=now_s - START_S,
                    has_returned=previous == node,
                    has_pulled=pull_s > 0,
                )
                self._on_restart(restart)
        self._last_node[rank] = node

    def _pre_pull(self, now_s: float, until_s: float) -> None:
        """Begin the pulls that the last cycle asked for, each when an earlier one makes way."""
        images, lookahead, limit = self._images, self._lookahead, self._config.pre_pulls_max
        while now_s < until_s:
            wanted = [p for p in lookahead.pulls if not images.is_requested(p.node, p.task.pod)]
            if not wanted:
                return
            busy = {node: at_s for node, at_s in self._pre_pulls_s.items() if at_s > now_s}
            for item in lookahead.limiter.start(wanted, busy, limit, now_s):
                busy[item.node] = images.request(item.node, item.task.pod, now_s)
                self._count(item.task.pod, pre_pulls=1)
            self._pre_pulls_s, now_s = busy, min(busy.values(), default=until_s)

    def _count(self, pod: Pod, **counts: int) -> None:
        if workload := self._sources.get(pod.key):
            self._counts[workload.kind, self._policies[workload.job.key]].update(counts)
        elif pod.key in self._pods:
            self._counts[BACKGROUND, ""].update(counts)
