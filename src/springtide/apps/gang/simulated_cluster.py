"""One cluster of a simulation: its controllers, its kubelets and the gang scheduler.

Time advances from event to event, in whole seconds, with at most one cycle in a second.
"""

from collections import defaultdict
from collections.abc import Callable, Container, Iterator, Sequence
from math import ceil, inf
from typing import Final

import msgspec
from msgspec.structs import replace

from springtide.apps.gang.claims import SimulatedClaims
from springtide.apps.gang.demand import devices_by_node
from springtide.apps.gang.images import ImageCaches
from springtide.apps.gang.moves import Successors
from springtide.apps.gang.report import RunTotals
from springtide.apps.gang.tally import totals_of
from springtide.apps.gang.tenants import ServiceTenant, Tenant, WorkloadTenant
from springtide.apps.gang.workloads import HOUR_S, START_S, STEP_S
from springtide.base.timestamps import format_timestamp, parse_timestamp
from springtide.edge.machine import MachineClock
from springtide.engine.gang_scheduler.cycle import Purpose
from springtide.engine.gang_scheduler.result import CycleResult
from springtide.model.deletion_costs import cost_patch
from springtide.model.gang_config import GangConfig
from springtide.model.gang_job import Assignment, GangInput, Job
from springtide.model.pod import Pod
from springtide.policies.gang.registry import build_scheduler
from springtide.state.cache import ClusterCache
from springtide.state.cluster_state import ClusterState
from springtide.state.gang_policies.gang_input import GangInputBuilder
from springtide.state.registry import PlacementPolicies
from springtide.wire.ascend.keys import REAL_CHIPS_ANNOTATION
from springtide.wire.ascend.pods import pod_annotations
from springtide.wire.documents import DecodedInput

_FIRST_CYCLES_MAX: Final = 20


class Restart(msgspec.Struct, frozen=True, kw_only=True):
    """Records that a rank which ran before was bound again, and whether to its previous node."""

    job: str
    kind: str
    has_returned: bool


class SimulatedCluster:
    """Simulates one cluster. `objects` has all but the nodes, pods and the tenants' PodGroups."""

    def __init__(
        self,
        objects: DecodedInput,
        config: GangConfig,
        tenants: Sequence[Tenant],
        images: ImageCaches,
        *,
        on_restart: Callable[[Restart], None] | None,
    ) -> None:
        self._objects = objects
        self._config = config
        self._tenants = tenants
        self._workloads = [tenant for tenant in tenants if isinstance(tenant, WorkloadTenant)]
        self._images = images
        self._on_restart = on_restart
        self._cache = ClusterCache(objects, PlacementPolicies(), with_preferences=True)
        self._claims = SimulatedClaims(objects.device_objects)
        self._inputs = GangInputBuilder()
        self._successors = next((item for item in tenants if isinstance(item, Successors)), None)
        self._scheduler = build_scheduler(Purpose.SIMULATION)
        self._result = CycleResult()
        self._devices = devices_by_node(images.nodes.values(), objects.device_objects)
        self._due_s = START_S  # The time of the next cycle, unless pods come or go before.
        self._now_s = START_S
        self._tenant_of: dict[str, Tenant] = {}
        self._pre_pulls_s: dict[str, int] = {}
        self._last_node: dict[tuple[str, int, int], str] = {}

    def advance_hour(self) -> None:
        end_s = self._now_s + HOUR_S
        while (now_s := self._now_s) < end_s:
            # 1. Let the kubelets and controllers act first, so that the cycle sees what they did.
            has_new_images = self._images.finish(now_s, self._pods())
            changes = [tenant.sync(now_s) for tenant in self._tenants]
            # 2. Schedule if that can have another result than before.
            if now_s == START_S:
                self._fill()
            elif (
                now_s >= self._due_s
                or (any(changes) and self._has_decisions())
                or (has_new_images and self._result.refused_pulls)  # A size may be known now.
            ):
                self._run_cycle(now_s)
            self._pre_pull(now_s)
            # 3. Skip to the next event.
            times = [tenant.next_event_s(now_s) for tenant in self._tenants]
            next_s = min(end_s, self._due_s, self._images.next_event_s(), *times)
            self._now_s = max(int(next_s), now_s + 1)
            for tenant in self._tenants:
                tenant.elapse(now_s, self._now_s)

    def totals(self, kinds: Container[str], policy: str = "") -> RunTotals:
        """Return the totals so far of these kinds of workload, with one policy or with any."""
        tallies = [tenant.tally for tenant in self._tenants if tenant.tally.kind in kinds]
        return totals_of([tally for tally in tallies if policy in {"", tally.policy}])

    def never_started(self) -> dict[str, str]:
        """Return the jobs of which no pod has run, with the last reason."""
        started = {job for job, _, _ in self._last_node}
        reasons = {tenant.workload.job.key: tenant.tally.reason for tenant in self._workloads}
        return {job: reason for job, reason in reasons.items() if reason and job not in started}

    def shortfalls(self) -> dict[str, tuple[int, str]]:
        """Return the services that had pods without a node: for how many seconds, and mostly why."""
        shortfalls = {}
        for tenant in self._workloads:
            if isinstance(tenant, ServiceTenant) and (seconds := tenant.tally.shortfalls_s):
                reason, _ = seconds.most_common(1)[0]
                shortfalls[tenant.workload.job.key] = seconds.total(), reason
        return shortfalls

    def _pods(self) -> Iterator[Pod]:
        for tenant in self._tenants:
            yield from tenant.controller.visible_pods()

    def _has_decisions(self) -> bool:
        """Return whether there is anything to place, or to prepare for."""
        if self._config.pre_pulls_max or any(t.controller.missing for t in self._tenants):
            return True
        return not (self._scheduler.mover.is_idle and all(pod.node_name for pod in self._pods()))

    def _fill(self) -> None:
        """Place the pods that fit at the start. They count as running already."""
        for _ in range(_FIRST_CYCLES_MAX):
            result = self._run_cycle(START_S)
            if result.evictions or not result.assignments:
                break
        self._images.finish(inf, self._pods())
        for tenant in self._tenants:
            tenant.running_s = dict.fromkeys(tenant.running_s, START_S)

    def _run_cycle(self, now_s: int) -> CycleResult:
        cache = self._update_cache()
        with cache.open(clock=MachineClock(), groups=()) as state:
            gang_input = self._inputs.build(cache.input(), state, config=self._config)
            if self._successors:
                gang_input = replace(gang_input, deployments=self._successors.deployments)
            result = self._result = self._scheduler.run_cycle(
                gang_input, state.tables, state.classifier, now_s=now_s
            )
        jobs = {job.key: job for job in gang_input.jobs}
        # The full hour keeps the scheduler's records recent.
        self._due_s = ceil(min(result.due_s, now_s - now_s % HOUR_S + HOUR_S))
        for job in gang_input.jobs:
            if job.tasks and (waiting := result.waiting.get(job.key)):
                self._tenant_of[job.tasks[0].pod.key].tally.reason = waiting.message
        by_job = defaultdict(list)
        for assignment in result.assignments:
            self._bind(jobs[assignment.job], assignment, gang_input, state, now_s)
            by_job[assignment.job].append(assignment)
        for key, assignments in by_job.items():
            self._start(jobs[key], assignments, gang_input, now_s)
        evicted = {e.task.pod.key for e in result.evictions if not e.task.pod.is_terminating}
        for tenant in self._tenants:
            if keys := evicted & tenant.controller.pods.keys():
                tenant.evict(sorted(keys), now_s)
        if self._successors and self._successors.carry_out(result, now_s):
            self._due_s = now_s + 1
        self._write_deletion_costs()
        return result

    def _write_deletion_costs(self) -> None:
        costs = self._result.deletion_costs
        for tenant in self._workloads:
            pods = tenant.controller.pods
            for key, pod in pods.items():
                if patch := cost_patch(pod.annotations, costs.get(pod.uid)):
                    merged = {**pod.annotations, **patch}
                    annotations = {name: text for name, text in merged.items() if text is not None}
                    pods[key] = replace(pod, annotations=annotations)

    def _update_cache(self) -> ClusterCache:
        cache, pods = self._cache, {pod.key: pod for pod in self._pods()}
        for tenant in self._tenants:
            self._tenant_of.update(dict.fromkeys(tenant.controller.pods, tenant))
        groups = filter(None, (tenant.workload.group for tenant in self._workloads))
        pod_groups, devices = (*self._objects.pod_groups, *groups), self._claims.of(pods.values())
        cache.set_objects(replace(self._objects, pod_groups=pod_groups, device_objects=devices))
        for name, node in self._images.nodes.items():
            cache.set_node(name, node)
        for key in cache.pods | pods:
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
        self._claims.allocate(assignment)
        self._tenant_of[pod.key].controller.pods[pod.key] = replace(
            pod,
            node_name=assignment.node,
            phase="Running",
            bound=format_timestamp(now_s),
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
        running_s = {}
        for assignment, at_s in zip(assignments, pulled_s, strict=True):
            running_s[assignment.task.pod.uid] = last_s if job.minimum > 1 else at_s
            if assignment.task.count:
                self._count_start(assignment, at_s - now_s, now_s)
                self._count_return(assignment, at_s - now_s, now_s, occupied, free)
        self._tenant_of[assignments[0].task.pod.key].start(running_s, now_s)

    def _free_devices(self, resource: str, gang_input: GangInput) -> dict[str, int]:
        """Return how much of a resource each node had left when the cycle began."""
        free = {name: devices.get(resource, 0) for name, devices in self._devices.items()}
        for job in gang_input.jobs:
            for task in (*job.running, *job.terminating):
                if job.resource == resource and task.pod.node_name in free:
                    free[task.pod.node_name] -= task.count
        return free

    def _count_start(self, assignment: Assignment, pull_s: int, now_s: int) -> None:
        pod, pulls = assignment.task.pod, pull_s > 0
        if now_s > START_S:
            self._count(pod, starts=1, warm_starts=not pulls)
            has_waited = now_s - parse_timestamp(pod.created) >= STEP_S
            self._count(pod, cold_starts_without_wait=pulls and not has_waited)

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
        if not isinstance(tenant := self._tenant_of[pod.key], WorkloadTenant):
            return
        workload = tenant.workload
        rank = workload.job.key, workload.generation, task.rank
        if previous := self._last_node.get(rank):
            self._count(pod, rescheduled=1, returned=previous == node)
            self._count(pod, pulls=pull_s > 0, pull_s=pull_s)
            self._count(pod, occupied=previous != node and previous in occupied)
            self._count(pod, node_free=previous == node or free[previous] >= task.count)
            free[previous] -= task.count
            if self._on_restart:
                restart = Restart(
                    job=workload.job.key, kind=workload.kind, has_returned=previous == node
                )
                self._on_restart(restart)
        self._last_node[rank] = node

    def _pre_pull(self, now_s: int) -> None:
        """Begin the pulls that the last cycle asked for, as far as earlier ones have made way."""
        images, limit = self._images, self._config.pre_pulls_max
        wanted = [p for p in self._result.pulls if not images.is_requested(p.node, p.task.pod)]
        busy = {node: at_s for node, at_s in self._pre_pulls_s.items() if at_s > now_s}
        for item in self._scheduler.lookahead.limiter.start(wanted, busy, limit, now_s):
            busy[item.node] = images.request(item.node, item.task.pod, now_s)
            self._count(item.task.pod, pre_pulls=1)
        self._pre_pulls_s = busy

    def _count(self, pod: Pod, **counts: int) -> None:
        self._tenant_of[pod.key].tally.counts.update({name: int(n) for name, n in counts.items()})
