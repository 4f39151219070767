"""Drains one node: taints it, checks its pods again, evicts them and waits until they are gone.

Pods are listed from the API server each time, so a lagging cache cannot hide one.
"""

import asyncio
from collections.abc import Iterable, Sequence
from contextlib import suppress
from functools import partial
from typing import Final

from springtide.apps.autoscaler.context import AutoscalerContext, AutoscalerEvents
from springtide.base.errors import SpringtideError
from springtide.base.taints import Taint
from springtide.edge.cluster import (
    PODS,
    Added,
    ClusterError,
    ConflictError,
    InformerEvent,
    Interrupted,
    NotFoundError,
    Skipped,
    Synced,
    TypedResource,
    WatchScope,
    node_ref,
    pod_ref,
)
from springtide.engine.scaledown import NodeRemoval, check_drain
from springtide.engine.scaledown.drainability import DELETION_TAINT
from springtide.engine.scaledown.eligibility import annotated_reason
from springtide.model.node import Node
from springtide.model.pod import Pod
from springtide.wire.k8s import DecodeCache, decode_pod

EVICT_DAEMON_ANNOTATION: Final = "cluster-autoscaler.kubernetes.io/enable-ds-eviction"
DELAY_PREFIX: Final = "delay-deletion.cluster-autoscaler.kubernetes.io/"
_POLL_S: Final = 2.0
_EVICTION_RETRY_S: Final = 10.0
_TERMINATION_MARGIN_S: Final = 30.0
_TAINT_RETRIES: Final = 5


class DrainError(SpringtideError):
    """The node has to stay."""


class NodeDrain:
    """The removal of one node, up to the deletion of its instance."""

    def __init__(
        self, removal: NodeRemoval, node: Node, context: AutoscalerContext, events: AutoscalerEvents
    ) -> None:
        self.removal = removal
        self.node = node
        self._context = context
        self._options = context.settings.drain
        self._events = events
        self._initial_pods: Sequence[Pod] = ()

    async def run(self) -> None:
        """Return when the instance may be deleted. Raises `DrainError` or `ClusterError`."""
        await self._taint()
        await asyncio.sleep(self._options.after_taint_s)
        context, objects = self._context, self._context.informers.cache.objects
        pods = self._initial_pods = await self._list_pods()
        check = check_drain(
            pods,
            objects.budgets,
            objects.pod_groups,
            context.settings.scale_down,
            context.wall_clock.unix_s(),
        )
        if (
            reason := self._protection_reason()
            or check.blocker
            or _new_pod_reason(check.pods, self.removal.pods)
        ):
            raise DrainError(reason)
        self._events.record_pods("ScaleDown", "deleting pod for node scale down", check.pods)
        deadline_s = context.clock.monotonic_s() + self._options.eviction_s
        for pod in check.pods:
            await self._evict(pod, deadline_s)
        await self._wait_until_gone(check.pods)
        # Daemons go last, because other pods need their networking and storage to shut down.
        for pod in check.daemon_pods:
            default = "true" if check.pods else "false"
            if pod.annotations.get(EVICT_DAEMON_ANNOTATION, default) == "true":
                with suppress(DrainError):
                    await self._evict(pod, 0.0)
        await self._wait_for_annotations()

    def late_blocker(self) -> str:
        """Return why a drained node has to stay after all, or an empty string."""
        cache, name = self._context.informers.cache, self.node.name
        if reason := self._protection_reason():
            return reason
        # Pods may tolerate the taint, and a StatefulSet recreates a pod only once it is gone.
        return _new_pod_reason(cache.pods_on(name), (*self._initial_pods, *self.removal.pods))

    def _protection_reason(self) -> str:
        node = self._context.informers.cache.nodes.get(self.node.name, self.node)
        return "scale-down was disabled for it" if annotated_reason(node) else ""

    async def _taint(self) -> None:
        since = str(int(self._context.wall_clock.unix_s()))
        write = partial(
            self._context.cluster.taint,
            node_ref(self.node.name, uid=self.node.uid),
            Taint(key=DELETION_TAINT, value=since, effect="NoSchedule"),
        )
        for _ in range(_TAINT_RETRIES):
            with suppress(ConflictError):
                return await write()
        return await write()

    async def _evict(self, pod: Pod, deadline_s: float) -> None:
        context = self._context
        while context.may_remove:
            try:
                # A conflict means that another pod has taken the name.
                with suppress(NotFoundError, ConflictError):
                    await context.cluster.evict(pod_ref(pod.namespace, pod.name, uid=pod.uid))
            except ClusterError as error:
                if context.clock.monotonic_s() >= deadline_s:
                    context.metrics.evicted.labels("failed").inc()
                    raise DrainError(f"pod {pod.key} could not be evicted: {error}") from error
                await asyncio.sleep(_EVICTION_RETRY_S)
            else:
                context.metrics.evicted.labels("succeeded").inc()
                return
        raise DrainError("the autoscaler is no longer the leader, or its cache is out of date")

    async def _wait_until_gone(self, evicted: Sequence[Pod]) -> None:
        clock, uids = self._context.clock, {pod.uid for pod in evicted}
        deadline_s = clock.monotonic_s() + self._options.termination_s + _TERMINATION_MARGIN_S
        # Without a kubelet, evicted pods remain until their node is deleted.
        while uids and self.node.is_ready:
            await asyncio.sleep(_POLL_S)
            pods = await self._list_pods()
            if reason := _new_pod_reason(pods, self._initial_pods):
                raise DrainError(reason)
            uids &= {pod.uid for pod in pods}
            if uids and clock.monotonic_s() >= deadline_s:
                raise DrainError(
                    f"{len(uids)} pods have not terminated; see --max-graceful-termination-sec"
                )

    async def _wait_for_annotations(self) -> None:
        nodes = self._context.informers.cache.nodes
        for _ in range(int(self._options.delay_annotation_s / _POLL_S)):
            node = nodes.get(self.node.name, self.node)
            if not any(key.startswith(DELAY_PREFIX) for key in node.annotations):
                return
            await asyncio.sleep(_POLL_S)

    async def _list_pods(self) -> list[Pod]:
        pods: list[Pod] = []

        async def collect(event: InformerEvent[Pod]) -> None:
            if isinstance(event, Added) and not event.record.is_finished:
                pods.append(event.record)
            elif isinstance(event, Skipped):
                raise DrainError(f"pod {event.key} cannot be read: {event.why}")
            elif isinstance(event, Interrupted):
                raise DrainError(f"its pods cannot be listed: {event.fault}")
            elif isinstance(event, Synced):
                raise StopAsyncIteration

        # The port lists objects only at the start of a watch.
        with suppress(StopAsyncIteration):
            await self._context.cluster.follow(
                TypedResource(PODS, partial(decode_pod, parts=DecodeCache())),
                collect,
                scope=WatchScope(fields=f"spec.nodeName={self.node.name}"),
            )
        return pods


def _new_pod_reason(pods: Iterable[Pod], expected: Iterable[Pod]) -> str:
    uids = {pod.uid for pod in expected}
    for pod in pods:
        if pod.uid not in uids and not pod.is_daemon and not pod.is_mirror:
            return f"pod {pod.key} was scheduled to it in the meantime"
    return ""
