"""The settings and dependencies that the parts of the gang scheduler share."""

import asyncio
from collections.abc import Awaitable, Callable
from typing import Any

import msgspec

from springtide.apps.gang_scheduler.metrics import GangMetrics
from springtide.base.clock import Clock, WallClock
from springtide.edge.cluster import ObjectRef, pod_ref
from springtide.edge.cluster.port import SchedulerCluster
from springtide.edge.json_log import Log
from springtide.model.gang_config import GangConfig
from springtide.model.pod import Pod
from springtide.state.informers import ClusterInformers


class GangContext(msgspec.Struct, frozen=True, kw_only=True):
    """The clients and settings. `offload` runs a cycle in a thread, so Lease renewals go on."""

    cluster: SchedulerCluster
    informers: ClusterInformers
    scheduler_name: str
    namespace: str
    config: GangConfig
    clock: Clock
    wall_clock: WallClock
    log: Log
    metrics: GangMetrics = msgspec.field(default_factory=GangMetrics)
    is_leader: Callable[[], bool] = lambda: True
    offload: Callable[[Callable[[], Any]], Awaitable[Any]] = asyncio.to_thread

    def report_error(self, operation: str, error: Exception) -> None:
        """Log and count a failed API request."""
        self.metrics.errors.labels(operation).inc()
        self.log("request_failed", level="warning", operation=operation, message=str(error))


def ref_of(pod: Pod) -> ObjectRef:
    """Return a reference that does not match a later pod of the same name."""
    return pod_ref(pod.namespace, pod.name, uid=pod.uid)
