"""Drains one node: taints it, checks every eviction, then moves one pod at a time.

Pods are listed from the API server each time, so a lagging cache cannot hide one.
"""

import asyncio
from collections.abc import Callable, Container, Iterable, Sequence
from contextlib import suppress
from functools import partial
from itertools import filterfalse
from math import inf
from typing import Final

from springtide.apps.autoscaler.context import AutoscalerContext, AutoscalerEvents
from springtide.base.errors import SpringtideError
from springtide.base.taints import DELETION_TAINT, Taint
from springtide.base.timestamps import parse_timestamp
from springtide.edge.cluster import (
    PODS,
    REPLICA_SETS,
    STATEFUL_SETS,
    Added,
    ClusterError,
    ConflictError,
    InformerEvent,
    Interrupted,
    NotFoundError,
    ObjectRef,
    Skipped,
    Synced,
    TypedResource,
    WatchScope,
    node_ref,
    pod_ref,
)
from springtide.engine.placement.account import by_falling_size
from springtide.engine.scaledown.drainability import (
    HANDOVER_TAINT,
    DrainCheck,
    check_drain,
    tolerates_drain,
)
from springtide.engine.scaledown.eligibility import annotated_reasons
from springtide.engine.scaledown.results import NodeRemoval
from springtide.engine.scheduler.preemption.budgets import EvictionBudgets
from springtide.model.node import Node
from springtide.model.pod import Pod
from springtide.wire.k8s import DecodeCache, decode_pod

EVICT_DAEMON_ANNOTATION: Final = "cluster-autoscaler.kubernetes.io/enable-ds-eviction"
DELAY_PREFIX: Final = "delay-deletion.cluster-autoscaler.kubernetes.io/"
_POLL_S: Final = 2.0
_RETRY_S_INITIAL: Final = 0.25
_RETRY_S_MAX: Final = 10.0
_TERMINATION_MARGIN_S: Final = 30.0
_TAINT_RETRIES: Final = 5
_SCALABLE_OWNERS: Final = {resource.kind: resource for resource in (REPLICA_SETS, STATEFUL_SETS)}


class DrainError(SpringtideError):
    """The node has to stay."""


class NodeDrain:
    """The removal of one node, up to the deletion of its instance.

    `is_checked` is set when the dry runs have passed, `is_moved` when no pod needs a place any
    more, and `is_empty` when all have terminated.
    """

    def __init__(
        self, removal: NodeRemoval, node: Node, context: AutoscalerContext, events: AutoscalerEvents
    ) -> None:
        self.removal = removal
        self.node = node
        self.is_checked = False
        self.is_moved = False
        self.is_empty = False
        self.evicted: list[Pod] = []
        self._context = context
        self._options = context.settings.drain
        self._events = events
        self._initial_pods: Sequence[Pod] = ()
        self._remaining: dict[str, Pod] = {}
        self._may_evict: Callable[[], bool] = lambda: False
        # The new pods of the evicted pods' owners, by UID.
        self._replacements: dict[str, Pod] = {}
        self._owners: set[str] = set()
        self._tolerant: Sequence[Pod] = ()
        self._changed = asyncio.Event()

    async def run(self, taint_key: str, may_evict: Callable[[], bool]) -> None:
        """Return when the instance may be deleted. Raises `DrainError` or `ClusterError`.

        Evictions wait while `may_evict` returns False.
        """
        self._may_evict = may_evict
        # 1. Taint first, so that the pods that are checked are the last to arrive.
        await self._taint(taint_key)
        await asyncio.sleep(self._options.after_taint_s)

        # 2. A drain that stops halfway has restarted pods for nothing.
        check = await self._check()
        self.is_checked = True

        # 3. The scheduler never revises a choice, so no pod may take the place of a harder one.
        taints = (Taint(key=taint_key, effect="NoSchedule"),)
        pods = (*self._in_order(check.pods), *check.expendable)
        expendable = {pod.uid for pod in check.expendable}
        tolerant = [pod for pod in pods if tolerates_drain(pod.spec, taints)]
        others = [pod for pod in pods if not tolerates_drain(pod.spec, taints)]
        await self._move_all(others, expendable)
        self.is_moved = not tolerant
        await self._wait_until_gone(others)

        # 4. The replacement of a pod that tolerates the taint may return to this node. Evicting it
        #    too would never end, so it ends with the node. Going last leaves it no time to take work.
        self._tolerant = tolerant
        await self._move_all(tolerant, expendable)
        self.is_moved = True
        await self._wait_until_gone(tolerant)
        self.is_empty = True

        # 5. Daemons go last, because other pods need their networking and storage to shut down.
        # A node that is handed over stays for minutes, so they would only be recreated.
        for pod in check.daemon_pods if taint_key == DELETION_TAINT else ():
            default = "true" if check.pods else "false"
            if pod.annotations.get(EVICT_DAEMON_ANNOTATION, default) == "true":
                with suppress(DrainError):
                    await self._evict(pod, 0.0)
        await self._wait_for_annotations()

    def on_pod(self, pod: Pod) -> None:
        """Track the replacements. Receives each pod event before the cache does."""
        if pod.owner is None or pod.owner.uid not in self._owners:
            return
        cached = self._context.informers.cache.pods.get(pod.key)
        if pod.uid in self._replacements or cached is None or cached.uid != pod.uid:
            self._replacements[pod.uid] = pod
            self._changed.set()

    def is_replaced_by(self, pod: Pod) -> bool:
        """Return whether a pending pod takes the place of an evicted one."""
        return pod.uid in self._replacements and not self.is_moved

    def late_blocker(self) -> str:
        """Return why a drained node has to stay after all, or an empty string."""
        cache, name = self._context.informers.cache, self.node.name
        if reason := self._protection_reason():
            return reason
        # Pods may tolerate the taint, and a StatefulSet recreates a pod only once it is gone.
        return self._new_pod_reason(cache.pods_on(name), self._known_pods)

    @property
    def _known_pods(self) -> Sequence[Pod]:
        """Return the pods that were on the node when the drain was planned or began."""
        return (*self._initial_pods, *self.removal.pods)

    def _new_pod_reason(self, pods: Iterable[Pod], expected: Iterable[Pod]) -> str:
        uids = {pod.uid for pod in expected}
        returning = {pod.owner.uid for pod in self._tolerant if pod.owner} & self._owners
        for pod in pods:
            has_returned = pod.owner is not None and pod.owner.uid in returning
            if not (pod.uid in uids or pod.is_daemon or pod.is_mirror or has_returned):
                return f"pod {pod.key} was scheduled to it in the meantime"
        return ""

    def _protection_reason(self) -> str:
        node = self._context.informers.cache.nodes.get(self.node.name, self.node)
        return "scale-down was disabled for it" if any(annotated_reasons(node)) else ""

    async def _taint(self, key: str) -> None:
        since = str(int(self._context.wall_clock.unix_s()))
        write = partial(
            self._context.cluster.taint,
            node_ref(self.node.name, uid=self.node.uid),
            Taint(key=key, value=since, effect="NoSchedule"),
        )
        for _ in range(_TAINT_RETRIES):
            with suppress(ConflictError):
                return await write()
        return await write()

    async def _check(self) -> DrainCheck:
        """Apply the rules, which add up budgets, then let the API server try each eviction."""
        context, objects = self._context, self._context.informers.cache.objects
        pods = self._initial_pods = await self._list_pods()
        self._remaining = {pod.uid: pod for pod in pods}
        check = check_drain(
            pods,
            objects.budgets,
            context.informers.cache.pod_groups(),
            context.settings.scale_down,
            context.wall_clock.unix_s(),
            priority_cutoff=context.settings.priority_cutoff,
            jobs=context.informers.cache.job_policies,
        )
        if (
            reason := self._protection_reason()
            or check.blocker
            or self._new_pod_reason(check.pods, self.removal.pods)
        ):
            raise DrainError(reason)
        await self._try_evictions((*check.pods, *check.expendable))
        return check

    async def _try_evictions(self, pods: Iterable[Pod]) -> None:
        for pod in pods:
            try:
                await self._request_eviction(pod, is_dry_run=True)
            except ClusterError as error:
                raise DrainError(f"a dry run could not evict pod {pod.key}: {error}") from error

    def _in_order(self, pods: Sequence[Pod]) -> list[Pod]:
        if not self.removal.is_ordered:
            return by_falling_size(pods, self._context.informers.cache.objects.device_objects)
        ranks = {pod.uid: rank for rank, pod in enumerate(self.removal.pods)}
        return sorted(pods, key=lambda pod: ranks[pod.uid])

    async def _move_all(self, pods: Iterable[Pod], expendable: Container[str]) -> None:
        for pod in pods:
            if pod.uid in expendable:
                await self._evict(pod, self._options.eviction_s)
            else:
                await self._move(pod)

    async def _move(self, pod: Pod) -> None:
        """Evict a pod and wait for its replacement, unless it has been deleted meanwhile."""
        if self.evicted and self.node.is_ready:
            await self._refresh()
        # The pod may have become ready since the drain began.
        if await self._spare_last_ready(self._remaining.get(pod.uid, pod)):
            await self._refresh()
        current = self._remaining.get(pod.uid)
        if current is None or current.is_terminating:
            return
        # A budget gets its disruption back when the previous replacement is ready.
        budgets = EvictionBudgets(self._context.informers.cache.objects.budgets)
        used = {budget.key for other in self.evicted for budget in budgets.matching(other)}
        is_shared = any(budget.key in used for budget in budgets.matching(pod))
        retry_s = self._options.eviction_s + is_shared * self._options.readiness_s
        earlier = set(self._replacements)
        # Without a kubelet, evicted pods remain until their node is deleted, and so block successors.
        if await self._evict(pod, retry_s) and pod.owner and self.node.is_ready:
            await self._wait_for_replacement(pod, earlier)

    async def _spare_last_ready(self, pod: Pod) -> bool:
        """Wait while a service depends on this pod alone, and return whether that was so."""
        if not (pod.owner and pod.facts.is_service and pod.ready == "True" and self.node.is_ready):
            return False
        clock, has_waited = self._context.clock, False
        deadline_s = clock.monotonic_s() + self._options.readiness_s
        doomed: list[Pod] = []
        while True:
            siblings = self._siblings(pod)
            staying = list(filterfalse(self._is_doomed, siblings))
            if any(other.ready == "True" for other in staying):
                return has_waited
            # A doomed pod is still awaited when it is gone, because its successor is yet to come.
            doomed = list(filter(self._is_doomed, siblings)) or doomed
            starting = list(filter(self._is_starting, staying))
            if not (starting or doomed):
                return has_waited
            # A pod that has returned to this node is replaced only when the node is gone.
            is_futile = not starting and all(other.node_name == self.node.name for other in doomed)
            if is_futile or clock.monotonic_s() >= deadline_s:
                raise DrainError(
                    f"pod {pod.key} is the last ready one of its owner, and "
                    f"{(starting or doomed)[0].name} has not become ready on a node that stays"
                )
            await asyncio.sleep(_POLL_S)
            has_waited = True

    def _siblings(self, pod: Pod) -> list[Pod]:
        """Return the other pods of the same owner that are not leaving."""
        cached = self._context.informers.cache.pods.values()
        siblings = {other.uid: other for other in cached if other.owner == pod.owner}
        siblings |= {uid: new for uid, new in self._replacements.items() if new.owner == pod.owner}
        for leaving in (pod, *self.evicted):
            siblings.pop(leaving.uid, None)
        return [item for item in siblings.values() if not (item.is_terminating or item.is_finished)]

    def _is_starting(self, pod: Pod) -> bool:
        oldest_s = self._context.wall_clock.unix_s() - self._options.readiness_s
        return pod.uid in self._replacements or parse_timestamp(pod.created) > oldest_s

    def _is_doomed(self, pod: Pod) -> bool:
        """Return whether a pod ends with its node: that is gone, or was tainted before the pod came."""
        if pod.node_name == self.node.name:
            return all(pod.uid != other.uid for other in self._known_pods)
        node = self._context.informers.cache.nodes.get(pod.node_name)
        if node is None:
            return bool(pod.node_name)
        for taint in node.taints:
            if taint.key in {DELETION_TAINT, HANDOVER_TAINT} and taint.value.isdecimal():
                return parse_timestamp(pod.created) > float(taint.value)
        return False

    async def _evict(self, pod: Pod, retry_s: float) -> bool:
        """Return whether the pod still existed."""
        context = self._context
        deadline_s, pause_s = context.clock.monotonic_s() + retry_s, _RETRY_S_INITIAL
        while True:
            while not (context.may_remove and self._may_evict()):  # noqa: ASYNC110 - the actuator cancels it
                await asyncio.sleep(_POLL_S)
            if reason := self._protection_reason():
                raise DrainError(reason)
            if pod.owner:
                self._owners.add(pod.owner.uid)
            try:
                existed = await self._request_eviction(pod, is_dry_run=False)
            except ClusterError as error:
                if context.clock.monotonic_s() >= deadline_s:
                    context.metrics.evicted.labels("failed").inc()
                    raise DrainError(f"pod {pod.key} could not be evicted: {error}") from error
                await asyncio.sleep(pause_s)
                pause_s = min(2 * pause_s, _RETRY_S_MAX)
            else:
                self.evicted.append(pod)
                context.metrics.evicted.labels("succeeded").inc()
                if not pod.is_daemon:
                    self._events.record_pods("ScaleDown", "deleting pod for node scale down", [pod])
                return existed

    async def _request_eviction(self, pod: Pod, *, is_dry_run: bool) -> bool:
        # A conflict means that another pod has taken the name.
        with suppress(NotFoundError, ConflictError):
            target = pod_ref(pod.namespace, pod.name, uid=pod.uid)
            await self._context.cluster.evict(target, is_dry_run=is_dry_run)
            return True
        return False

    async def _wait_for_replacement(self, pod: Pod, earlier: set[str]) -> None:
        """Return when the owner's new pods are bound, or when none is to come."""
        clock = self._context.clock
        # A StatefulSet's successor, or one that needs the same volume, waits for the pod to be gone.
        terminated_s, deadline_s = self._termination_deadline_s([pod]), inf
        while True:
            self._changed.clear()
            new = [other for uid, other in self._replacements.items() if uid not in earlier]
            new = [other for other in new if other.owner == pod.owner]
            unbound = [other for other in new if not (other.node_name or other.is_terminating)]
            if new and not unbound:
                return
            if clock.monotonic_s() >= deadline_s:
                break
            with suppress(TimeoutError):
                await asyncio.wait_for(self._changed.wait(), _POLL_S)
                continue
            if deadline_s == inf and await self._is_gone([pod], terminated_s):
                deadline_s = clock.monotonic_s() + self._options.eviction_s
        for other in unbound:
            # No event reports a deletion.
            scope = WatchScope(namespace=other.namespace, fields=f"metadata.name={other.name}")
            if any(not current.node_name for current in await self._list_pods(scope)):
                raise DrainError(f"pod {other.key}, which replaces {pod.name}, was not scheduled")
        if await self._lacks_replicas(pod):
            raise DrainError(f"pod {pod.key} was not replaced; see the events of its owner")

    async def _lacks_replicas(self, pod: Pod) -> bool:
        """Tell a replacement that cannot be created from one that is not wanted."""
        if pod.owner is None or (resource := _SCALABLE_OWNERS.get(pod.owner.kind)) is None:
            return False
        owner = ObjectRef(resource=resource, name=pod.owner.name, namespace=pod.namespace)
        with suppress(NotFoundError):
            scale = await self._context.cluster.read_scale(owner)
            return scale.current < scale.desired
        return False

    async def _wait_until_gone(self, evicted: Sequence[Pod]) -> None:
        deadline_s = self._termination_deadline_s(evicted)
        while evicted and self.node.is_ready and not await self._is_gone(evicted, deadline_s):  # noqa: ASYNC110 - polls the API server
            await asyncio.sleep(_POLL_S)

    def _termination_deadline_s(self, pods: Iterable[Pod]) -> float:
        """Giving up on a pod that is within its grace period would not bring it back."""
        grace_s = max([self._options.termination_s, *(pod.grace_s or 0 for pod in pods)])
        return self._context.clock.monotonic_s() + grace_s + _TERMINATION_MARGIN_S

    async def _is_gone(self, evicted: Sequence[Pod], deadline_s: float) -> bool:
        await self._refresh()
        stuck = next((pod for pod in evicted if pod.uid in self._remaining), None)
        if stuck and self._context.clock.monotonic_s() >= deadline_s:
            raise DrainError(
                f"pod {stuck.key} has not terminated; see --max-graceful-termination-sec"
            )
        return stuck is None

    async def _refresh(self) -> None:
        pods = await self._list_pods()
        if reason := self._new_pod_reason(pods, self._initial_pods):
            raise DrainError(reason)
        self._remaining = {pod.uid: pod for pod in pods}

    async def _wait_for_annotations(self) -> None:
        nodes = self._context.informers.cache.nodes
        for _ in range(int(self._options.delay_annotation_s / _POLL_S)):
            node = nodes.get(self.node.name, self.node)
            if not any(key.startswith(DELAY_PREFIX) for key in node.annotations):
                return
            await asyncio.sleep(_POLL_S)

    async def _list_pods(self, scope: WatchScope | None = None) -> list[Pod]:
        """Return the unfinished pods in a scope; by default, those of the node."""
        pods: list[Pod] = []

        async def collect(event: InformerEvent[Pod]) -> None:
            if isinstance(event, Added) and not event.record.is_finished:
                pods.append(event.record)
            elif isinstance(event, Skipped):
                raise DrainError(f"pod {event.key} cannot be read: {event.why}")
            elif isinstance(event, Interrupted) and self._context.clock.monotonic_s() >= deadline_s:
                raise DrainError(f"its pods cannot be listed: {event.fault}")
            elif isinstance(event, Synced):
                raise StopAsyncIteration

        # The port lists objects only at the start of a watch, and retries by itself.
        deadline_s = self._context.clock.monotonic_s() + self._options.eviction_s
        with suppress(StopAsyncIteration):
            await self._context.cluster.follow(
                TypedResource(PODS, partial(decode_pod, parts=DecodeCache())),
                collect,
                scope=scope or WatchScope(fields=f"spec.nodeName={self.node.name}"),
            )
        return pods
