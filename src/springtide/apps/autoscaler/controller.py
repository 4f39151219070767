"""The autoscaler's loop: observe, delete what is drained or broken, simulate, then scale.

Only the loop calls the provider. After a crash, the provider's targets, the taints and the status
ConfigMap are enough to continue.
"""

import asyncio
from collections.abc import Collection, Sequence
from contextlib import suppress
from functools import partial
from typing import Final

from msgspec.structs import replace

from springtide.apps.autoscaler.capacity_buffers import CapacityBuffers
from springtide.apps.autoscaler.companion.card_choice import CardChoice
from springtide.apps.autoscaler.companion.failing_pools import FailingPools
from springtide.apps.autoscaler.companion.groups import CompanionGroups
from springtide.apps.autoscaler.context import AutoscalerContext, AutoscalerEvents
from springtide.apps.autoscaler.gang_release import GangRelease
from springtide.apps.autoscaler.group_publisher import GroupPublisher
from springtide.apps.autoscaler.limit_check import LimitCheck
from springtide.apps.autoscaler.marks import write_marks
from springtide.apps.autoscaler.metrics import set_all
from springtide.apps.autoscaler.nodes import NodeTracker
from springtide.apps.autoscaler.other_autoscaler import OtherAutoscalerGuard
from springtide.apps.autoscaler.pending_pods import needs_node
from springtide.apps.autoscaler.provisioning_requests import ProvisioningRequests
from springtide.apps.autoscaler.resizer import GroupResizer, call_provider
from springtide.apps.autoscaler.scale_down import ScaleDownActuator
from springtide.apps.autoscaler.scheduler_retries import SchedulerRetries
from springtide.apps.autoscaler.simulation import Simulator
from springtide.apps.autoscaler.simulation_types import GroupIncrease, Simulation, SimulationInput
from springtide.apps.autoscaler.status import StatusPublisher
from springtide.apps.autoscaler.steering import Nominator, write_hints
from springtide.apps.autoscaler.volcano_jobs import VolcanoJobs
from springtide.edge.providers.karpenter import KarpenterProvider
from springtide.edge.providers.placeholder import PlaceholderProvider
from springtide.edge.providers.port import (
    CompanionProvider,
    NodeGroupProvider,
    StatefulProvider,
    classify,
)
from springtide.engine.autoscaler.ownership import Ownership
from springtide.engine.autoscaler.registry import DEVICE_TIMEOUT, ClusterRegistry
from springtide.engine.scaleup.events import NOT_TRIGGERED, TRIGGERED
from springtide.engine.scaleup.plan_types import SizedGroup
from springtide.engine.scaleup.unschedulable import LIMIT
from springtide.model.capacity_request import consumed_request
from springtide.model.node import Node
from springtide.model.node_labels import KARPENTER_POOL
from springtide.model.pod import Pod
from springtide.model.provider import ErrorClass, ProviderGroup
from springtide.model.rejection import Rejection
from springtide.state.booking_labels import selected_label
from springtide.state.devices.models import HAMI_SCHEDULER
from springtide.state.devices.waits import DevicePodWaits
from springtide.state.extenders.classification import classify_extenders
from springtide.wire.autoscaler_status import Problem, Scope, describe_drift
from springtide.wire.k8s.api_resources import CAPACITY_BUFFERS, PROVISIONING_REQUESTS, ApiResource
from springtide.wire.k8s.disruption_rules import PoolRules
from springtide.wire.k8s.pool_kinds import COMPANION_STATUS_CONFIG_MAP, STATUS_CONFIG_MAP

QUIET_S: Final = 0.1
"""A loop starts once its triggers pause for this long, so that a workload is planned as a whole."""
BATCH_S: Final = 0.5
"""The longest wait for that pause, and the shortest time between two loops that were triggered."""
PAUSE_S_MAX: Final = 60.0
"""A longer pause restarts the scale-down timers. If each did, a throttled API would keep all nodes."""
TEMPLATE_MISMATCH: Final = "TemplateMismatch"

_UNSEEN: Final = (
    "no node is known to be of {}; start one, or pass its export or template with --filename"
)
_BACKOFF: Final = Rejection(rule=LIMIT, reasons=("in backoff after failed scale-up",))
_FROZEN: Final = Rejection(rule=LIMIT, reasons=("cannot be read from the provider",))
_DOUBTED: Final = Rejection(rule=LIMIT, reasons=("not known to belong to this cluster",))
_UNHEALTHY: Final = Rejection(rule=LIMIT, reasons=("not ready for scale-up",))


class AutoscalerController:
    """The autoscaler during one term of leadership."""

    def __init__(self, context: AutoscalerContext, provider: NodeGroupProvider) -> None:
        self._context = context
        self._settings = settings = context.settings
        self._cache = context.informers.cache
        self._provider = provider
        self._companion = provider if isinstance(provider, CompanionProvider) else None
        status_name = settings.status_config_map or (
            COMPANION_STATUS_CONFIG_MAP if self._companion else STATUS_CONFIG_MAP
        )
        self._wake = asyncio.Event()
        self._is_stopped = False
        self._is_resumed = False
        self._active_s = 0.0
        self._registry = ClusterRegistry(settings.registry)
        self._nodes = NodeTracker(self._cache, settings)
        self._ownership = Ownership(settings.registry.provision_s)
        self._events = AutoscalerEvents(context, status_name)
        self._simulator = Simulator(context, is_companion=self._companion is not None)
        self._status = StatusPublisher(
            context,
            self._registry,
            self._simulator.checker,
            status_name,
            self._nodes.kept,
            templates=self._nodes.stored,
            ownership=self._ownership,
        )
        self._actuator = ScaleDownActuator(
            context,
            self._events,
            self._wake.set,
            is_companion=self._companion is not None,
            consolidates_after_s=self._consolidates_after_s,
        )
        self._release = GangRelease(context, self._registry, self._status, self._events)
        self._nominator = Nominator(context)
        self._cards = CardChoice(context)
        self._retries = SchedulerRetries(context)
        self._volcano_jobs = VolcanoJobs(context)
        self._requests = ProvisioningRequests(
            context, self._events, is_companion=self._companion is not None
        )
        self._buffers = CapacityBuffers(
            context, self._events, is_companion=self._companion is not None
        )
        self._pools = FailingPools(self._registry, self._events)
        self._limit_check = LimitCheck(settings.limits.quotas, self._events)
        self._input: SimulationInput | None = None
        self._simulation = Simulation()
        self._groups = GroupPublisher(context, is_companion=self._companion is not None)
        self._guard = OtherAutoscalerGuard(
            context, self._events, status_name, is_companion=self._companion is not None
        )
        self._resizer = GroupResizer(
            context,
            provider,
            self._events,
            registry=self._registry,
            nodes=self._nodes,
            actuator=self._actuator,
            ownership=self._ownership,
            status=self._status,
            wake=self._wake.set,
        )
        self._waits = DevicePodWaits()
        self._would_add: dict[str, int] = {}
        self._companion_groups = None
        if isinstance(provider, KarpenterProvider | PlaceholderProvider):
            self._companion_groups = CompanionGroups(context, provider, self._nodes.stored)

    async def run(self) -> None:
        """Loop until `stop` is called: at each scan interval, and when a pod becomes unschedulable."""
        self._context.informers.on_pod = self._on_pod
        self._context.informers.on_change = self._on_change
        events = asyncio.create_task(self._events.run())
        clock, was_triggered, rested_s = self._context.clock, True, 0.0
        try:
            while not self._is_stopped:
                self._wake.clear()
                await self.run_once()
                if was_triggered:
                    rested_s = clock.monotonic_s() + BATCH_S
                was_triggered = False
                with suppress(TimeoutError):
                    async with asyncio.timeout(min(self._settings.scan_s, self._retries.pause_s)):
                        await self._wake.wait()
                        was_triggered = True
                        await self._await_pause(rested_s)
            # No process may follow this one.
            self._context.informers.flush()
            await self._steer_cards(Simulation())
        finally:
            self._actuator.cancel(self._actuator.drains, "the autoscaler is stopping")
            events.cancel()
            # A follower would export the last waits for ever.
            self._context.metrics.pod_waits.clear()

    async def _await_pause(self, earliest_s: float) -> None:
        with suppress(TimeoutError):
            async with asyncio.timeout(BATCH_S):
                while self._wake.is_set() or self._context.clock.monotonic_s() < earliest_s:
                    self._wake.clear()
                    await asyncio.sleep(QUIET_S)

    def stop(self) -> None:
        """Make `run` return after the current loop."""
        self._is_stopped = True
        self._wake.set()

    async def run_once(self) -> None:
        """Run one loop. An error pauses scale-down and is reported, not raised."""
        context, metrics = self._context, self._context.metrics
        metrics.last_activity.labels("main").set(self._now_s())
        with metrics.duration.labels("main").time():
            try:
                paused = await self._reconcile()
            except Exception as error:  # noqa: BLE001 - the next loop may succeed
                paused = _pause(classify(error), context.report(error))
            self._actuator.pause(paused.message if paused else "")
            if paused:
                if self._now_s() > self._active_s + PAUSE_S_MAX:
                    self._simulator.scale_down.reset()
                self._input, self._simulation = None, Simulation()
                await self._follow_pods()
                await self._steer_cards(Simulation())
            elif unreadable := context.informers.unreadable:
                name = min(unreadable)
                message = f"No node is removed while {name} cannot be read: {unreadable[name]}"
                paused = _pause(ErrorClass.INVALID, message, Scope.SCALE_DOWN)
            else:
                paused = self._buffers.unknown
            problems = [
                *filter(None, [paused]),
                *self._pools.problems(),
                *self._resizer.errors.problems(),
                *self._buffers.problems(),
            ]
            try:
                await self._status.publish(
                    self._simulation,
                    paused.message if paused else "",
                    self._now_s(),
                    groups=self._groups.encode(self._input, self._simulation),
                    is_shared=self._guard.shares_status,
                    requests=self._requests.statuses(),
                    buffers=self._buffers.statuses(),
                    problems=problems,
                )
            except Exception as error:  # noqa: BLE001 - scaling goes on without a status
                context.report(error)

    async def _reconcile(self) -> Problem | None:
        """Return why autoscaling is paused, if it is."""
        context = self._context
        # 1. Apply the watch events here and nowhere else, so that all steps see one cluster.
        #    A pod that we have nominated is still pending, so no step may take it for placed.
        context.informers.flush()
        self._simulator.nominations |= self._nominator.restore()
        self._nominator.hide()
        if context.informers.is_stale:
            message = f"The cache is out of date: {context.informers.stale_reason}"
            return _pause(ErrorClass.UNAVAILABLE, message)
        self._report_waits()
        await self._volcano_jobs.sync(self._now_s())

        # 2. Restore before observing: a failure that is still visible extends the previous
        #    leader's backoff instead of being overwritten by it.
        #    Stop before any write if another autoscaler has the groups: the taints are its own.
        await self._guard.poll()
        await self._restore()
        if self._companion_groups is not None:
            await self._companion_groups.refresh()
        await self._observe()
        if conflict := self._guard.conflict(self._registry.groups):
            return _pause(ErrorClass.CONFLICT, conflict)

        # 3. Delete drained and broken instances before planning, and read the targets again:
        #    they count against the maximum sizes and limits that pending pods need.
        if not context.may_remove:
            self._actuator.cancel(self._actuator.drains, "the cluster state is incomplete")
        elif await self._lower_targets():
            await self._observe()

        # 4. Untaint the nodes of abandoned drains, also in an unhealthy cluster. Planning has to
        #    wait until the cache shows that, or it would add nodes for pods that fit these.
        #    Behind placeholders is a Cluster Autoscaler, which may serve requests itself.
        is_alone = self._guard.is_alone and not isinstance(self._provider, PlaceholderProvider)
        await self._requests.sync(tuple(self._nodes.groups.values()), is_alone=is_alone)
        await self._buffers.sync(tuple(self._nodes.groups.values()), is_alone=is_alone)
        inputs = self._simulation_input()
        if context.may_write and await self._actuator.release_nodes(inputs.group_of):
            return None

        # 5. Stop after the clean-up if many nodes are unready: new ones would fail the same way.
        if not self._registry.is_cluster_healthy:
            message = "Cluster is unhealthy: too many nodes are unready."
            self._events.record("ClusterUnhealthy", message, is_warning=True)
            return _pause(ErrorClass.FAILED, message)

        # 6. Plan both directions at once, so that no node is removed that a pending pod needs.
        #    New nodes are checked first, so that one that is useless is not bought again.
        await self._simulate(inputs)
        self._simulation = self._pools.limit(self._simulation)
        if self._actuator.reconsider(self._simulation, inputs.drifted):
            self._wake.set()
            return None

        # 7. Write the hints before the nodes exist, or the scheduler could get there first.
        #    A gang's scale-up is stored before it is made, so that no crash hides its nodes.
        #    Nominations name nodes of earlier loops, and must not delay this loop's request.
        await write_hints(context, self._simulation.hints)
        released = await self._release.reconcile(self._simulation, self._nodes.statuses)
        await self._scale_up(self._simulation.increases)
        await self._resizer.correct(self._simulation.corrections)
        await self._resizer.withdraw_placeholders(self._simulation.unused)
        await self._resizer.fill_copies(inputs.starting)
        await self._nominator.reconcile(self._simulator.nominations)
        await self._steer_cards(self._simulation)

        # 8. Scale down late, and not where this loop scales up: the plan did not see those nodes.
        await self._scale_down(inputs, released)

        # 9. Promise capacity only now that it is protected from the other autoscaler, and marked.
        unset = await write_marks(context, self._simulation.marks)
        await self._requests.answer(self._simulation.verdicts, unset)
        await self._buffers.answer(self._simulation.rooms)
        self._active_s = self._now_s()
        context.metrics.last_activity.labels("autoscaling").set(self._active_s)
        return None

    def _report_waits(self) -> None:
        cache = self._cache
        profiles = classify_extenders(cache.objects.scheduler, cache.families).schedulers
        longest_s = self._waits.observe(
            cache.unbound.values(),
            cache.families.values(),
            {HAMI_SCHEDULER, *profiles},
            self._context.clock.monotonic_s(),
        )
        set_all(self._context.metrics.pod_waits, longest_s)

    async def _steer_cards(self, simulation: Simulation) -> None:
        await self._cards.reconcile(simulation.avoided)
        await self._retries.reconcile(simulation.fitting)

    async def _follow_pods(self) -> None:
        """Keep labelling nodes during a pause, or a steered job could not replace a pod."""
        context = self._context
        if context.informers.is_stale or not any(map(selected_label, self._cache.unbound.values())):
            return
        try:
            await write_marks(context, await context.offload(self._simulator.labels_only))
        except Exception as error:  # noqa: BLE001 - the status still has to name the pause
            context.report(error)

    async def _restore(self) -> None:
        await self._status.restore()
        # A dry run must not undo what the running autoscaler has done.
        if not self._is_resumed and not self._settings.is_dry_run:
            self._is_resumed = True
            self._release.restore()
            if isinstance(self._provider, StatefulProvider):
                self._provider.resume(self._status)

    async def _observe(self) -> None:
        metrics, registry = self._context.metrics, self._registry
        groups = await self._resizer.list_groups()
        now_s = self._now_s()
        for mismatch in self._simulator.checker.mismatches:
            # The group may have been repaired, which only another node can show.
            if mismatch.until <= now_s:
                self._nodes.forget_template(mismatch.group, mismatch.nodes)
        late = []
        for problem in self._nodes.update(groups, now_s):
            code = problem.failure.code
            reason = code[0].upper() + code[1:]
            self._events.record(reason, problem.failure.message, problem.node, is_warning=True)
            if problem.is_fatal:
                registry.back_off(problem.group, problem.failure, now_s)
                metrics.failed_scale_ups.labels(code).inc()
            if code == DEVICE_TIMEOUT:
                late.append(problem.node.name)
        self._limit_check.run(self._nodes.groups.values())
        statuses = self._nodes.statuses
        failures = registry.update(list(statuses.values()), groups, now_s)
        for failed in (*failures, *registry.back_off_unready(statuses, now_s)):
            self._events.record(failed.reason, failed.message, is_warning=True)
            metrics.failed_scale_ups.labels(failed.code).inc()
            late += failed.late
        registry.adopt_scale_ups(now_s)
        if isinstance(self._provider, KarpenterProvider | PlaceholderProvider):
            good, bad = list(self._nodes.good_nodes()), [statuses[name] for name in late]
            self._pools.update(self._provider.managed, good=good, late=bad, now_s=now_s)
        self._actuator.drop_departed(statuses)

    async def _lower_targets(self) -> bool:
        """Return whether the provider was called for any group."""
        states = self._registry.groups.values()
        return any([await self._resizer.lower_target(state) for state in states])

    def _simulation_input(self) -> SimulationInput:
        groups, nodes = self._registry.groups, self._nodes.statuses.values()
        inputs = SimulationInput(
            cache_version=self._cache.version,
            groups=tuple(map(self._sized_group, groups)),
            provided={name: state.provider_group for name, state in groups.items()},
            group_of={node.name: node.group for node in nodes if node.group},
            starting=frozenset(node.name for state in groups.values() for node in state.starting),
            deleted=frozenset(node.name for node in nodes if node.is_deleted),
            draining=frozenset(self._actuator.drains),
            failed=self._nodes.failed_nodes(),
            rejoined_s=dict(self._nodes.rejoined_s),
            remembered=frozenset(name for name in groups if name in self._nodes.stored),
            requests=self._requests.open,
            buffers=self._buffers.open,
        )
        return inputs if self._companion_groups is None else self._with_pools(inputs)

    def _with_pools(self, inputs: SimulationInput) -> SimulationInput:
        """Add what a companion knows about the other autoscaler's pools, and the nodes that must go."""
        assert self._companion_groups is not None
        instances = {
            item.id: item
            for group in inputs.provided.values()
            for item in group.instances
            if item.is_drifted or item.deleted_s
        }
        nodes = self._nodes.statuses.values() if instances else ()
        ending = {n.name: instances[n.provider_id] for n in nodes if n.provider_id in instances}
        return replace(
            inputs,
            drifted=frozenset(name for name, item in ending.items() if item.is_drifted),
            drift_timers=self._status.drift_timers,
            terminating_s={name: item.deleted_s for name, item in ending.items() if item.deleted_s},
            pool_rules=self._companion_groups.pool_rules,
            pool_of=self._companion_groups.pool_of,
        )

    def _sized_group(self, name: str) -> SizedGroup:
        registry, now_s = self._registry, self._now_s()
        state = registry.groups[name]
        return replace(
            _with_template_cause(self._nodes.groups[name], state.provider_group),
            size=state.target,
            absent=max(0, state.target - state.provisioned),
            upcoming=registry.arriving(name, now_s),
            blocked_by=self._blocker(name, now_s),
        )

    def _blocker(self, name: str, now_s: float) -> Rejection | None:
        """Return why a group gets no node. A pool's pause says more than the backoff behind it."""
        registry, paused = self._registry, self._pools.blocker(name, now_s)
        if self._ownership.is_doubted(name):
            return _DOUBTED
        if not paused and registry.backoff(name, now_s):
            return _BACKOFF
        if registry.groups[name].provider_group.is_frozen:
            return _FROZEN
        if not registry.is_healthy(name):
            return _UNHEALTHY
        return self._nodes.blocker(name, now_s) or paused

    async def _simulate(self, inputs: SimulationInput) -> None:
        now_s = self._now_s()
        if inputs != self._input or now_s >= self._simulation.expires_s:
            reported = {message for _, message in self._simulation.unhelped}
            blocked = self._simulation.blocked_drifts
            self._simulation = await self._context.offload(
                partial(self._simulator.run, inputs, now_s)
            )
            self._input, self._status.drift_timers = inputs, self._simulation.drift_timers
            for name, obstacle in self._simulation.blocked_drifts.items():
                if name not in blocked:
                    node = self._cache.nodes.get(name)
                    message = describe_drift([name], obstacle.message)
                    self._events.record("DriftBlocked", message, node, is_warning=True)
            for pods, message in self._simulation.awaiting:
                self._events.record_pods(TRIGGERED, message, pods)
            for pods, message in self._simulation.unhelped:
                self._events.record_pods(NOT_TRIGGERED, message, pods)
                # A dry run writes neither events nor a status.
                if self._settings.is_dry_run and message not in reported:
                    self._context.log("would_not_scale_up", pod=pods[0].key, message=message)
        reports = self._simulator.checker.reports
        while reports:
            mismatch, pods = reports.pop()
            node = self._cache.nodes.get(mismatch.nodes[0])
            self._events.record(TEMPLATE_MISMATCH, mismatch.message, node, is_warning=True)
            self._events.record_pods(TEMPLATE_MISMATCH, mismatch.message, pods)
            self._context.metrics.template_mismatches.labels(mismatch.group).inc()

    async def _scale_up(self, increases: Sequence[GroupIncrease]) -> None:
        incomplete: set[str] = set()
        for increase in increases:
            if self._settings.is_dry_run and self._would_add.get(increase.group) != increase.count:
                self._context.log(
                    "would_scale_up",
                    group=increase.group,
                    count=increase.count,
                    pods=len(increase.pods),
                )
            # After a failure, the rest of the plan would serve only a part of its gangs.
            may_add = self._context.may_write and incomplete.isdisjoint(increase.gangs)
            if not (may_add and await self._resizer.increase(increase)):
                incomplete.update(increase.gangs)
        self._would_add = {increase.group: increase.count for increase in increases}

    async def _scale_down(self, inputs: SimulationInput, released: Collection[str]) -> None:
        context, planner = self._context, self._simulator.scale_down
        if self._companion is not None and context.may_write:
            protected = self._actuator.unfinished.union(self._simulation.protected)
            await call_provider(self._companion.protect(self._cache.nodes, protected))
        growing = self._growing_groups(inputs)
        if not self._buffers.unknown:
            replaced = {*released, *self._simulation.replaced}
            self._actuator.start(
                planner,
                self._now_s(),
                inputs.provided,
                {name for name in replaced if inputs.group_of.get(name) not in growing},
                {*self._resizer.errors.frozen, *growing},
                may_evict=self._simulation.may_evict,
            )
        if context.may_write and self._companion is None:
            await self._actuator.mark_candidates(inputs.group_of, planner.unneeded)

    def _growing_groups(self, inputs: SimulationInput) -> Collection[str]:
        """Return the groups that this loop's scale-up holds: a companion's by pool, or else all."""
        increases = self._simulation.increases
        if self._settings.is_dry_run or not increases:
            return ()
        if self._companion is None:
            return inputs.provided
        pools = {inputs.pool(increase.group) for increase in increases}
        return {name for name in inputs.provided if inputs.pool(name) in pools}

    def _consolidates_after_s(self, node: Node) -> float:
        """Return for how long Karpenter leaves an empty node."""
        pools = self._companion_groups.pool_rules if self._companion_groups else {}
        return pools.get(node.labels.get(KARPENTER_POOL, ""), PoolRules()).after_s

    def _on_pod(self, pod: Pod) -> None:
        self._actuator.on_pod(pod)
        self._cards.on_pod(pod)
        # Other pods may be kept off its card until it is bound.
        if (
            pod.node_name
            and pod.key in (avoided := self._simulation.avoided)
            and any(avoided.values())
        ):
            self._wake.set()
        if self._nominator.on_pod(pod):
            self._wake.set()
        # Another request may be waiting for the pods of this one.
        if pod.node_name and consumed_request(pod) and self._requests.is_any_pending:
            self._wake.set()
        if not pod.node_name and needs_node(pod, self._settings):
            cached = self._cache.unbound.get(pod.key)
            if cached is None or not needs_node(cached, self._settings):
                self._wake.set()

    def _on_change(self, resource: ApiResource) -> None:
        if resource is PROVISIONING_REQUESTS or resource is CAPACITY_BUFFERS:
            self._wake.set()

    def _now_s(self) -> float:
        return self._context.wall_clock.unix_s()


def _with_template_cause(sized: SizedGroup, provided: ProviderGroup) -> SizedGroup:
    """Let the pods' events name the provider's error that has left a group without a template."""
    cause = provided.template_error
    if provided.group.is_discovered:
        # This is no error of the group: the pool may well have no devices.
        cause = _UNSEEN.format(provided.name)
    if provided.is_frozen and provided.problems:
        cause = provided.problems[0].message
    if not (cause and isinstance(sized.template, Rejection)):
        return sized
    return replace(sized, template=replace(sized.template, reasons=(f"no template ({cause})",)))


def _pause(kind: ErrorClass, message: str, scope: Scope = Scope.CLUSTER) -> Problem:
    return Problem(scope=scope, error_class=kind, message=message)
