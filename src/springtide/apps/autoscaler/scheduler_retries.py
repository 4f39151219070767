"""Makes kube-scheduler retry the pods that fit a card.

It retries a pod that an extender has rejected when a node changes, or else after five minutes. HAMi
reads new cards every 15 seconds, which is often after the node's last change.
"""

from collections.abc import Sequence
from contextlib import suppress
from math import inf
from typing import Final

from springtide.apps.autoscaler.context import AutoscalerContext
from springtide.base.annotations import RETRY_AT
from springtide.edge.cluster import ClusterError, MetadataPatch, NotFoundError, node_ref
from springtide.model.pod import Pod

PAUSE_S_MIN: Final = 3.0
HAMI_POLL_S: Final = 15.0
"""The pauses stay short for this long, and then double."""
RETRIES_S_MAX: Final = 300.0
WRITES_PER_LOOP_MAX: Final = 8
"""One change is enough for all pods that tolerate and select the node."""


class SchedulerRetries:
    """Changes an annotation of the node while a pod waits beside it, and then removes it."""

    def __init__(self, context: AutoscalerContext) -> None:
        self._context = context
        self._waits: dict[tuple[str, str], tuple[float, float]] = {}
        """By pod UID and node: since when the pod fits, and when the next retry is due."""

    @property
    def pause_s(self) -> float:
        """Return how long the next loop may wait. Later retries are left to the regular scans."""
        oldest_s = self._context.wall_clock.unix_s() - HAMI_POLL_S
        return (
            PAUSE_S_MIN if any(since_s > oldest_s for since_s, _ in self._waits.values()) else inf
        )

    async def reconcile(self, fitting: Sequence[tuple[Pod, str]]) -> None:
        context = self._context
        nodes, now_s = context.informers.cache.nodes, context.wall_clock.unix_s()
        keys = ((pod.uid, node) for pod, node in fitting if node in nodes)
        self._waits = {key: self._waits.get(key, (now_s, now_s + PAUSE_S_MIN)) for key in keys}
        waits = {key: wait for key, wait in self._waits.items() if now_s < wait[0] + RETRIES_S_MAX}
        awaited = {node for _, node in waits}
        due = dict.fromkeys(node for (_, node), (_, due_s) in waits.items() if due_s <= now_s)
        done = (n for n, node in nodes.items() if RETRY_AT in node.annotations and n not in awaited)
        names = [*list(due)[:WRITES_PER_LOOP_MAX], *done]
        for key, (since_s, _) in waits.items():
            if key[1] in names:
                self._waits[key] = since_s, now_s + max(PAUSE_S_MIN, now_s - since_s - HAMI_POLL_S)
        try:
            for name in names:
                await self._annotate(name, str(int(now_s)) if name in due else None)
        except ClusterError as error:
            context.report(error)

    async def _annotate(self, node: str, value: str | None) -> None:
        if self._context.may_write:
            with suppress(NotFoundError):
                await self._context.cluster.patch(node_ref(node), MetadataPatch({RETRY_AT: value}))
