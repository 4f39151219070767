"""The dependencies that the parts of the autoscaler share, and how they report what they do."""

import asyncio
from collections.abc import Awaitable, Callable, Coroutine, Iterable
from itertools import filterfalse, islice
from typing import Any, Final, Never

import msgspec
from msgspec.structs import replace

from springtide.apps.autoscaler.dry_run import DryRunWriteError
from springtide.apps.autoscaler.metrics import AutoscalerMetrics
from springtide.apps.autoscaler.settings import AutoscalerSettings
from springtide.base.clock import Clock, Rng, WallClock
from springtide.base.errors import SpringtideError
from springtide.edge.cluster import Cluster, ClusterError
from springtide.edge.json_log import Log, log_exception
from springtide.edge.providers.port import ProviderError
from springtide.engine.scaleup.plan_types import SizedGroup
from springtide.model.capacity_request import CapacityObject, is_projected
from springtide.model.event import RecordEvent
from springtide.model.node import Node
from springtide.model.pod import Pod
from springtide.runtime.events import EventRecorder
from springtide.state.cache import ClusterCache
from springtide.state.informers import ClusterInformers
from springtide.wire.documents import DecodedInput

COMPONENT: Final = "cluster-autoscaler"
POD_EVENTS_MAX: Final = 500
"""Pod events are dropped while this many are queued; other events have as much room again."""
PROJECTED_SUFFIX: Final = ":projected"
"""Ends the names of the pods that a Volcano Job has yet to create. No real name has a colon."""


def stored_input(cache: ClusterCache, groups: Iterable[SizedGroup] = ()) -> DecodedInput:
    """Return the cluster as admission sees it: with these groups, and without projected pods."""
    return replace(
        cache.input(),
        pods=tuple(filterfalse(is_projected, cache.pods.values())),
        groups=tuple(sized.group for sized in groups),
        storage=cache.objects.storage,
    )


class AutoscalerContext(msgspec.Struct, frozen=True, kw_only=True):
    """`is_leader` is checked before each change, because a stalled process may have lost its lease."""

    cluster: Cluster
    informers: ClusterInformers
    settings: AutoscalerSettings
    clock: Clock
    wall_clock: WallClock
    rng: Rng
    log: Log
    metrics: AutoscalerMetrics = msgspec.field(default_factory=AutoscalerMetrics)
    is_leader: Callable[[], bool] = lambda: True
    offload: Callable[[Callable[[], Any]], Awaitable[Any]] = asyncio.to_thread
    """Runs the simulation. A thread keeps the lease and the watches alive meanwhile."""

    @property
    def may_write(self) -> bool:
        """Return whether this process may change the cluster or the provider now."""
        return not self.settings.is_dry_run and self.is_leader()

    @property
    def may_remove(self) -> bool:
        """Return whether it also knows enough to evict a pod or delete an instance."""
        return self.may_write and not self.informers.is_stale and not self.informers.unreadable

    def report(self, error: Exception) -> str:
        """Log and count an error, and return its message."""
        if not isinstance(error, SpringtideError):
            self.metrics.errors.labels("internalError").inc()
            log_exception(self.log, "autoscaler", error)
            return f"Internal error: {error!r}"
        kind = "apiCallError" if isinstance(error, ClusterError) else "configurationError"
        kind = "cloudProviderError" if isinstance(error, ProviderError) else kind
        self.metrics.errors.labels(kind).inc()
        self.log("autoscaler_error", is_fault=True, type=kind, message=str(error))
        return str(error)


class AutoscalerEvents:
    """Logs events at once and writes them to the cluster in the background."""

    def __init__(self, context: AutoscalerContext, status_config_map: str) -> None:
        self._context = context
        self._status = status_config_map
        self._queue: asyncio.Queue[RecordEvent] = asyncio.Queue(2 * POD_EVENTS_MAX)

    def record(
        self, reason: str, message: str, node: Node | None = None, *, is_warning: bool = False
    ) -> None:
        """Record an event on a node, or else on the status ConfigMap."""
        level = "warning" if is_warning else "info"
        self._context.log("autoscaler", level=level, reason=reason, message=message)
        if self._context.may_write and not self._queue.full():
            self._queue.put_nowait(
                RecordEvent(
                    kind="Node" if node else "ConfigMap",
                    name=node.name if node else self._status,
                    namespace="" if node else self._context.settings.namespace,
                    uid=node.uid if node else "",
                    reason=reason,
                    message=message,
                    is_warning=is_warning,
                )
            )

    def record_object(
        self, item: CapacityObject, reason: str, message: str, *, is_warning: bool
    ) -> None:
        """Record an event on a request or buffer. It is dropped when those of pods are."""
        level = "warning" if is_warning else "info"
        self._context.log(
            "autoscaler", level=level, reason=reason, object=item.label, message=message
        )
        if self._context.may_write and self._queue.qsize() < POD_EVENTS_MAX:
            self._queue.put_nowait(
                RecordEvent(
                    kind=item.kind,
                    api_version=item.api_version,
                    uid=item.uid,
                    namespace=item.namespace,
                    name=item.name,
                    reason=reason,
                    message=message,
                    is_warning=is_warning,
                )
            )

    def record_pods(self, reason: str, message: str, pods: Iterable[Pod]) -> None:
        """Record the same event on each pod."""
        free = POD_EVENTS_MAX - self._queue.qsize() if self._context.may_write else 0
        for pod in islice(filterfalse(is_projected, pods), max(0, free)):
            self._queue.put_nowait(
                RecordEvent(
                    uid=pod.uid,
                    namespace=pod.namespace,
                    name=pod.name,
                    reason=reason,
                    message=message,
                )
            )

    async def run(self) -> Never:
        """Write the queued events until cancelled."""
        recorder = EventRecorder(
            self._context.cluster, self._context.wall_clock, component=COMPONENT
        )
        while True:
            await recorder.record(await self._queue.get(), self._write)

    async def _write(self, request: Coroutine[object, object, None]) -> None:
        try:
            await request
        except DryRunWriteError as error:
            self._context.report(error)
        except ClusterError as error:
            self._context.log("event_dropped", level="warning", message=str(error))
