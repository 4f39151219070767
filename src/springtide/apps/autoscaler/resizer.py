"""Changes the sizes of the provider's groups, and counts each write by what it did.

Most providers work through a batch one instance at a time, and cannot say how far a failed call
got. The next listing shows it.
"""

import asyncio
from collections.abc import Awaitable, Callable, Collection, Mapping, Sequence
from itertools import islice
from typing import Final

import msgspec
from msgspec.structs import replace

from springtide.apps.autoscaler.context import AutoscalerContext, AutoscalerEvents
from springtide.apps.autoscaler.group_errors import RETRY_S_MAX, GroupErrors, Write
from springtide.apps.autoscaler.nodes import NodeTracker
from springtide.apps.autoscaler.scale_down import OUTAGE_S_MAX, ScaleDownActuator
from springtide.apps.autoscaler.simulation_types import GroupIncrease
from springtide.apps.autoscaler.status import StatusPublisher
from springtide.base.formatting import pluralize
from springtide.edge.cluster import ClusterError
from springtide.edge.providers import placeholder
from springtide.edge.providers.port import (
    CompanionProvider,
    NodeGroupProvider,
    ProviderError,
    RequestAwareProvider,
    classify,
)
from springtide.engine.autoscaler.late_instances import Correction
from springtide.engine.autoscaler.ownership import Ownership
from springtide.engine.autoscaler.recent_writes import RecentWrites
from springtide.engine.autoscaler.registry import TIMEOUT, ClusterRegistry, GroupState
from springtide.engine.scaledown.zone_balance import ZoneBalance
from springtide.engine.scaleup.decision import GroupScaleUp
from springtide.engine.scaleup.events import TRIGGERED, triggered_message
from springtide.engine.scheduler.framework.requests import pod_requests
from springtide.model.provider import API_CALL_ERROR, ErrorClass, ProviderGroup, ScaleUpFailure

PROVIDER_TIMEOUT_S: Final = 120.0
_JOINED_ELSEWHERE: Final = (
    "Instance {} is kept, because it has joined a cluster and was not seen in this one. "
    "Delete its Machine if its node is gone."
)
_UNBALANCING: Final = (
    "Instance {} has not registered, but is kept because AWS would rebalance the zones without "
    "it, and terminate another. Suspend the group's AZRebalance process."
)


class _FailedWrite(msgspec.Struct, frozen=True, kw_only=True):
    """A call that was to add `count` nodes to a group in this `state`, or to delete `broken` ones."""

    state: GroupState
    count: int = 0
    broken: Sequence[str] = ()


class GroupResizer:
    """`wake` asks for another loop, because a write has changed what the last one planned with."""

    def __init__(
        self,
        context: AutoscalerContext,
        provider: NodeGroupProvider,
        events: AutoscalerEvents,
        *,
        registry: ClusterRegistry,
        nodes: NodeTracker,
        actuator: ScaleDownActuator,
        ownership: Ownership,
        status: StatusPublisher,
        wake: Callable[[], None],
    ) -> None:
        self.errors = GroupErrors(context, events)
        self._context = context
        self._provider = provider
        self._events = events
        self._registry = registry
        self._nodes = nodes
        self._actuator = actuator
        self._ownership = ownership
        self._status = status
        # A companion lists only objects of this cluster.
        self._needs_proof = not isinstance(provider, CompanionProvider)
        self._wake = wake
        self._writes = RecentWrites()
        self._unanswered: dict[str, ProviderError] = {}
        self._failed: list[_FailedWrite] = []
        self._refused: set[str] = set()

    async def list_groups(self) -> list[ProviderGroup]:
        """Return the groups as our writes have left them. Raises `ProviderError`."""
        nodes = self._context.informers.cache.nodes
        with self._context.metrics.duration.labels("cloudProviderRefresh").time():
            listed = await call_provider(self._provider.groups(nodes))
        groups, unchanged = self._writes.apply(listed, self._now_s())
        for name in unchanged:
            lost = ProviderError("the provider has not kept the new target")
            self._fail_scale_up(name, self._unanswered.pop(name, lost))
        self._count_failed_writes(groups)
        if self._needs_proof:
            ids = {node.provider_id for node in nodes.values() if node.provider_id}
            groups = self._ownership.apply(groups, ids, self._now_s())
        self.errors.observe(groups)
        return groups

    async def lower_target(self, state: GroupState) -> bool:
        """Make at most one call that lowers a group's target, and return whether there was one."""
        group, name = state.provider_group, state.provider_group.name
        if group.is_frozen:
            if self.errors.frozen[name] > OUTAGE_S_MAX:
                drains = self._actuator.drains
                waiting = [node for node in drains if drains[node].removal.group == name]
                self._actuator.cancel(waiting, "its group cannot be read")
            return False
        spare = max(0, group.target - group.group.min_size)
        configured = self._nodes.groups[name].group
        zones = ZoneBalance([replace(group, group=configured)])
        broken = self._broken_instances(state, zones, spare)
        drained = self._actuator.drained(configured, group, spare - len(broken), zones)
        ids = [*broken, *(drain.node.provider_id for drain in drained)]
        unfulfilled = 0 if self._ownership.is_doubted(name) else self._registry.unfulfilled(name)
        is_due = bool(drained) or self.errors.is_due(name, Write.DECREASE)
        if not ((ids or unfulfilled) and is_due and self._context.may_remove):
            return False
        try:
            await call_provider(
                self._provider.delete_instances(group, ids)
                if ids
                else self._provider.decrease_target(group, unfulfilled)
            )
        except ProviderError as error:
            message = self._context.report(error)
            failing_s = self.errors.fail(name, Write.DECREASE, error)
            self._failed.append(_FailedWrite(state=state, broken=broken))
            # A throttled deletion was not applied, so it is repeated whatever the target is then.
            if error.kind is not ErrorClass.THROTTLED or failing_s > OUTAGE_S_MAX:
                self._actuator.retry_deletion(drained, group.target, ids, message)
            if not drained:
                reason = "DeleteUnregisteredFailed" if ids else "FailedToRevertScaleUp"
                self._events.record(reason, f"Group {name}: {error}", is_warning=True)
            return True
        self.errors.clear(name, Write.DECREASE)
        self._context.log("target_lowered", group=name, count=len(ids) or unfulfilled)
        self._writes.record_decrease(group, ids, self._now_s())
        if self._needs_proof:
            self._ownership.record_decrease(group, ids, len(ids) or unfulfilled)
        self._actuator.finish(drained)
        self._count_broken(state, broken)
        if not ids:
            size = group.target - unfulfilled
            message = f"Group {name}: size set to {size} instead of {group.target}"
            self._events.record("RevertedScaleUp", message)
        return True

    def _broken_instances(self, state: GroupState, zones: ZoneBalance, spare: int) -> list[str]:
        """Return at most `spare` instances to delete for not registering, and say why others stay."""
        name = state.provider_group.name
        nodes = self._context.informers.cache.nodes.values() if state.failed else ()
        failed = sorted(state.failed.keys() - {node.provider_id for node in nodes})
        unused = self._nodes.deletable(name, [*failed, *state.overdue])
        own = unused
        if self._needs_proof:
            own_ids = self._ownership.own_ids(name)
            own = [key for key in unused if key in own_ids]
        broken = list(islice(zones.take(own), spare))
        kept = self._nodes.kept
        # A doubted group has a problem that says more.
        if not (kept[name] or self._ownership.is_doubted(name)):
            if foreign := set(unused).difference(own):
                kept[name] = _JOINED_ELSEWHERE.format(min(foreign))
            elif len(broken) < min(spare, len(own)):
                kept[name] = _UNBALANCING.format(min(set(own).difference(broken)))
        if kept[name]:
            self._events.record("DeleteUnregisteredFailed", kept[name], is_warning=True)
        return broken

    async def _record_launch(self, group: ProviderGroup, count: int) -> None:
        """Store the proof first, so that no crash turns our instances into somebody else's."""
        if not self._needs_proof:
            return
        self._ownership.record_increase(group, count)
        if not self._ownership.is_proven(group.name):
            try:
                await self._status.save_own_instances()
            except ClusterError as error:
                # Pods do not wait for this. The status of this loop has the same record.
                self._context.report(error)

    async def increase(self, increase: GroupIncrease) -> bool:
        """Make a scale-up of the plan, and return whether all of its nodes are expected."""
        name, count = increase.group, increase.count
        state = self._registry.groups[name]
        group = state.provider_group
        await self._record_launch(group, count)
        try:
            if isinstance(self._provider, RequestAwareProvider):
                requests = [pod_requests(pod.spec) for pod in increase.pods]
                await call_provider(self._provider.increase_size_for(group, count, requests))
            else:
                await call_provider(self._provider.increase_size(group, count))
        except ProviderError as error:
            if not error.is_unanswered:
                self._failed.append(_FailedWrite(state=state, count=count))
                self._retry_or_fail(name, error)
                return False
            # A listing will show whether it was applied. Until then, nothing may be bought instead.
            self._context.report(error)
            self._unanswered[name] = error
        else:
            self._unanswered.pop(name, None)
        self._wake()
        self.errors.clear(name, Write.INCREASE)
        self._writes.record_increase(group, count, self._now_s())
        self._count_increase(group, count)
        step = GroupScaleUp(name=name, size_before=group.target, size_after=group.target + count)
        message = triggered_message([(step, group.group.max_size)])
        self._events.record_pods(TRIGGERED, message, increase.pods)
        return True

    async def withdraw_placeholders(self, unused: Mapping[str, int]) -> None:
        """Delete the newest placeholders, as far as no pod needs their groups' upcoming nodes."""
        for name, count in unused.items():
            group = self._registry.groups[name].provider_group
            alive = group.alive
            waiting = (i.id for i in group.instances if i.id.startswith(f"{placeholder.SCHEME}:"))
            ids = [key for key in waiting if key in alive][-count:]
            if ids and self._context.may_remove:
                await call_provider(self._provider.delete_instances(group, ids))
                self._writes.record_decrease(group, ids, self._now_s())
                self._registry.register_scale_up(name, -len(ids), self._now_s())
                message = f"Group {name}: no pod needs {pluralize(len(ids), 'requested node')}"
                self._events.record("RevertedScaleUp", message)

    async def fill_copies(self, starting: Collection[str]) -> None:
        """Keep Cluster Autoscaler from counting the `starting` nodes for new placeholders."""
        if isinstance(self._provider, placeholder.PlaceholderProvider) and self._context.may_write:
            try:
                await call_provider(self._provider.fill_copies(starting))
            except ProviderError as error:
                # That only delays a node until the others have started.
                self._context.report(error)

    async def correct(self, corrections: Sequence[Correction]) -> None:
        """Raise the targets for late instances. The provider offers each of them only once."""
        refused = {item.group for item in corrections if not item.count}
        for item in corrections:
            group = self._registry.groups[item.group].provider_group
            cause = f"{pluralize(group.late, 'instance')} started after a launch was cancelled"
            if item.count:
                await self._correct(group, item.count, cause)
            elif item.group not in self._refused:
                message = (
                    f"Group {item.group}: {cause}, but its size stays at {group.target}: "
                    f"{item.limit}. Raise that limit, or the cloud may terminate a busy instance."
                )
                self._events.record("TargetNotCorrected", message, is_warning=True)
        self._refused = refused

    async def _correct(self, group: ProviderGroup, count: int, cause: str) -> None:
        name = group.name
        if not (self._context.may_write and self.errors.is_due(name, Write.INCREASE)):
            return
        await self._record_launch(group, count)
        try:
            await call_provider(self._provider.increase_size(group, count))
        except ProviderError as error:
            self.errors.fail(name, Write.INCREASE, error)
            message = f"Group {name}: {cause}. {self._context.report(error)}"
            self._events.record("TargetNotCorrected", message, is_warning=True)
            return
        self.errors.clear(name, Write.INCREASE)
        self._writes.record_increase(group, count, self._now_s())
        message = f"Group {name}: {_describe_increase(group, count)}, because {cause}"
        self._events.record("TargetCorrected", message)

    def _count_failed_writes(self, groups: Sequence[ProviderGroup]) -> None:
        """Count what the failed calls did. A drain ends by itself once its node has left."""
        listed = {group.name: group for group in groups}
        writes, self._failed = self._failed, []
        for write in writes:
            before = write.state.provider_group
            after = listed.get(before.name, before)
            if (added := min(write.count, after.target - before.target)) > 0:
                self._count_increase(before, added)
            if write.broken and after.target < before.target:
                alive = after.alive
                self.errors.clear(before.name, Write.DECREASE)
                self._count_broken(write.state, [key for key in write.broken if key not in alive])

    def _count_increase(self, group: ProviderGroup, count: int) -> None:
        self._nodes.record_increase(group, count, self._now_s())
        self._registry.register_scale_up(group.name, count, self._now_s())
        self._actuator.delay(self._context.settings.delay_after_add_s, group.name)
        self._context.metrics.scaled_up.inc(count)
        message = f"Scale-up: group {group.name} {_describe_increase(group, count)}"
        self._events.record("ScaledUpGroup", message)

    def _count_broken(self, state: GroupState, deleted: Sequence[str]) -> None:
        name = state.provider_group.name
        if deleted and not self._registry.backoff(name, self._now_s()):
            timeout = ScaleUpFailure(code=TIMEOUT, message=f"{deleted[0]} did not register in time")
            self._registry.back_off(name, state.failed.get(deleted[0], timeout), self._now_s())
        for key in deleted:
            self._events.record("DeleteUnregistered", f"Removed unregistered node {key}")
        self._context.metrics.unregistered_removed.inc(len(deleted))

    def _retry_or_fail(self, name: str, error: ProviderError) -> None:
        """Leave a transient error to the next scan: it says nothing about the group's stock."""
        if error.kind.is_transient and self.errors.fail(name, Write.INCREASE, error) < RETRY_S_MAX:
            self._context.report(error)
        else:
            self._fail_scale_up(name, error)

    def _fail_scale_up(self, name: str, error: ProviderError) -> None:
        self._wake()
        self.errors.clear(name, Write.INCREASE)
        self._registry.back_off(name, error.failure, self._now_s())
        self._context.metrics.failed_scale_ups.labels(error.failure.code).inc()
        message = f"Scale-up failed for group {name}: {self._context.report(error)}"
        self._events.record("FailedToScaleUpGroup", message, is_warning=True)

    def _now_s(self) -> float:
        return self._context.wall_clock.unix_s()


async def call_provider[T](request: Awaitable[T]) -> T:
    """Await a provider call. Raises `ProviderError`."""
    try:
        async with asyncio.timeout(PROVIDER_TIMEOUT_S):
            return await request
    except TimeoutError as error:
        message = f"The provider did not respond in {PROVIDER_TIMEOUT_S:g} s."
        raise ProviderError(message, kind=ErrorClass.UNAVAILABLE, is_unanswered=True) from error
    except ClusterError as error:
        kind = classify(error)
        raise ProviderError(
            str(error), kind=kind, code=API_CALL_ERROR, is_unanswered=kind is ErrorClass.UNAVAILABLE
        ) from error


def _describe_increase(group: ProviderGroup, count: int) -> str:
    size, size_max = group.target + count, group.group.max_size
    return f"size set to {size} instead of {group.target} (max: {size_max})"
