"""Lightweight device plugins for all nodes of a load test.

They mark bound pods as allocated and release the node lock. There are no kubelets, so pods stay
Pending.
"""

import asyncio
import time
from collections.abc import Awaitable, Callable
from contextlib import suppress
from typing import Final, Never

from springtide.base.annotations import BIND_ALLOCATING, BIND_PHASE, NODE_LOCK
from springtide.edge.cluster import (
    Added,
    Cluster,
    InformerEvent,
    MetadataPatch,
    NotFoundError,
    Updated,
    WatchScope,
    node_ref,
    pod_ref,
)
from tests.support.fakes.kubernetes.schema import POD, Pod

BOUND: Final = WatchScope(fields="spec.nodeName!=")
WORKERS: Final = 64
BIND_SUCCESS: Final = "success"

OnAllocated = Callable[[Pod], Awaitable[None]]
"""Called after each allocation."""


class InstantPlugins:
    """`bound_s` has the time each pod was seen bound; `pending` counts pending allocations."""

    def __init__(self, cluster: Cluster, *, on_allocated: OnAllocated | None = None) -> None:
        self._cluster = cluster
        self._on_allocated = on_allocated
        self._queue: asyncio.Queue[Pod] = asyncio.Queue()
        self.bound_s: dict[str, float] = {}
        self.pending = 0

    async def run(self) -> Never:
        async with asyncio.TaskGroup() as group:
            group.create_task(self._cluster.follow(POD, self._on_event, scope=BOUND))
            for _ in range(WORKERS):
                group.create_task(self._serve())
        raise AssertionError("plugins answer until they are cancelled")

    async def _on_event(self, change: InformerEvent[Pod]) -> None:
        if not isinstance(change, Added | Updated):
            return
        metadata = change.record.metadata
        if metadata.name not in self.bound_s:
            self.bound_s[metadata.name] = time.perf_counter()
            if metadata.annotations.get(BIND_PHASE) == BIND_ALLOCATING:
                self.pending += 1
                self._queue.put_nowait(change.record)

    async def _serve(self) -> Never:
        while True:
            pod = await self._queue.get()
            metadata = pod.metadata
            target = pod_ref(metadata.namespace, metadata.name, uid=metadata.uid)
            # Release the lock even if the pod is gone.
            with suppress(NotFoundError):
                await self._cluster.patch(
                    target, MetadataPatch(annotations={BIND_PHASE: BIND_SUCCESS})
                )
            release = MetadataPatch(annotations={NODE_LOCK: None})
            await self._cluster.patch(node_ref(pod.spec.node_name), release)
            if self._on_allocated is not None:
                await self._on_allocated(pod)
            self.pending -= 1
