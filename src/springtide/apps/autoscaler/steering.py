"""Steers pending pods to their planned nodes: with hints for the extender, or with nominations.

kube-scheduler tries a pod's `status.nominatedNodeName` before any other node, and keeps that room
free of pods of equal or lower priority. It does so whoever has set the field. Except in 1.34, it
clears the field when an attempt fails, so a nomination to a starting node has to be renewed.
"""

import asyncio
from collections.abc import Awaitable, Callable, Mapping, Sequence
from typing import Final

import msgspec
from msgspec.structs import replace

from springtide.apps.autoscaler.context import AutoscalerContext
from springtide.edge.cluster import (
    ClusterError,
    ConflictError,
    MetadataPatch,
    NotFoundError,
    ObjectRef,
    pod_ref,
)
from springtide.engine.autoscaler.nominations import is_steerable
from springtide.model.capacity_request import is_projected
from springtide.model.placement_hint import HINT_ANNOTATION
from springtide.model.pod import Pod

WRITERS: Final = 8
NOMINATIONS_PER_LOOP_MAX: Final = 128
NOMINATIONS_PER_POD_MAX: Final = 30
"""Each nomination that kube-scheduler clears makes it retry other pods, which may lose theirs."""
_ALREADY_BOUND: Final = "already bound to a node"
"""Since Kubernetes 1.35, the API server rejects a nomination that the scheduler has overtaken."""

PodChanges = Sequence[tuple[Pod, str | None]]


async def write_hints(context: AutoscalerContext, hints: PodChanges) -> None:
    """Set or remove the annotations. Each change also makes kube-scheduler retry the pod."""
    await patch_pods(
        context,
        [(pod, text) for pod, text in hints if not is_projected(pod)],
        lambda target, text: context.cluster.patch(target, MetadataPatch({HINT_ANNOTATION: text})),
        "hints_not_written",
    )


async def nominate(context: AutoscalerContext, nodes: PodChanges) -> list[Pod]:
    """Set or clear the nominations of pending pods, and return the pods that were changed."""
    return await patch_pods(
        context,
        nodes,
        lambda target, node: context.cluster.patch_status(target, {"nominatedNodeName": node}),
        "nominations_not_written",
    )


class _Nomination(msgspec.Struct):
    """`written` has all nodes that were set for the pod; the watch may still show any of them."""

    uid: str
    current: str = ""
    written: list[str] = []


class Nominator:
    """Keeps the planned nominations on their pods, and out of the cache.

    The cache takes a nominated pod for placed, which is true of kube-scheduler's nominations only.
    """

    def __init__(self, context: AutoscalerContext) -> None:
        self._context = context
        self._cache = context.informers.cache
        self._nominations: dict[str, _Nomination] = {}
        self._is_restored = not context.settings.nominates_pods

    def on_pod(self, pod: Pod) -> bool:
        """Note a pod's update, and return whether the pod has lost its nomination."""
        nomination = self._nominations.get(pod.key) if self._nominations else None
        if nomination is None or pod.node_name:
            return False
        previous, nomination.current = nomination.current, pod.nominated_node
        return bool(previous) and not pod.nominated_node

    def restore(self) -> dict[str, str]:
        """Adopt the previous leader's nominations, once, and return their nodes by pod key."""
        pods = () if self._is_restored else self._cache.unbound.values()
        self._is_restored = True
        adopted = {
            pod.key: _Nomination(pod.uid, node, [node])
            for pod in pods
            if (node := pod.nominated_node)
            # kube-scheduler's own nominations wait for victims, or for the bind.
            and pod.scheduled_reason
            and is_steerable(pod)
            and not any(other.is_terminating for other in self._cache.pods_on(node))
        }
        self._nominations |= adopted
        return {key: nomination.current for key, nomination in adopted.items()}

    def hide(self) -> None:
        """Remove our nominations from the cache, and forget the pods that are bound or gone."""
        for key, nomination in list(self._nominations.items()):
            pod = self._cache.unbound.get(key)
            if pod is None or pod.uid != nomination.uid:
                del self._nominations[key]
            elif pod.nominated_node in nomination.written:
                self._cache.set_pod(key, replace(pod, nominated_node=""))

    async def reconcile(self, planned: Mapping[str, str]) -> None:
        """Nominate pods, by key, to their planned nodes, and withdraw our other nominations."""
        changes: list[tuple[Pod, str | None]] = []
        for key in planned.keys() | self._nominations.keys():
            if (pod := self._cache.unbound.get(key)) is None or is_projected(pod):
                continue
            nomination = self._nominations.setdefault(key, _Nomination(pod.uid))
            node, current = planned.get(key, ""), nomination.current
            if node == current or (current and current not in nomination.written):
                continue
            if len(nomination.written) >= NOMINATIONS_PER_POD_MAX:
                node = ""
            if node or current:
                changes.append((pod, node or None))
        changes = sorted(changes, key=lambda change: change[1] or "")[:NOMINATIONS_PER_LOOP_MAX]
        # The watch may report a change, and even its removal, before the write returns.
        unwritten = {pod.key: self._nominations[pod.key].current for pod, _ in changes}
        for pod, target in changes:
            self._nominations[pod.key].current = target or ""
            self._nominations[pod.key].written += [target] if target else []
        for pod in await nominate(self._context, changes):
            del unwritten[pod.key]
        for key, current in unwritten.items():
            self._nominations[key].current = current


async def patch_pods[T](
    context: AutoscalerContext,
    changes: Sequence[tuple[Pod, T]],
    patch: Callable[[ObjectRef, T], Awaitable[object]],
    error_event: str,
) -> list[Pod]:
    """Return the pods that were patched. A failure is logged and left to the next loop."""
    queue, patched = iter(changes), []

    async def write() -> str:
        for pod, value in queue:
            if not context.may_write:
                break
            try:
                await patch(pod_ref(pod.namespace, pod.name, uid=pod.uid), value)
            except ConflictError, NotFoundError:
                continue
            except ClusterError as error:
                if _ALREADY_BOUND in str(error):
                    continue
                return str(error)
            patched.append(pod)
        return ""

    errors = await asyncio.gather(*(write() for _ in changes[:WRITERS]))
    if any(errors):
        context.metrics.errors.labels("apiCallError").inc()
        context.log(error_event, level="warning", message=max(errors))
    return patched
