"""Keeps the deletion cost of a pod in light mode in step with its load."""

import asyncio
import math
from typing import Final

from springtide.base.backoff import backoff_delay
from springtide.edge.cluster.errors import ClusterError, ConflictError
from springtide.edge.json_log import Log
from springtide.replicas.engine.load_costs import cost_of, next_cost
from springtide.replicas.member.pod_client import PodClient, explain
from springtide.replicas.member.problems import ProblemLog

RESYNC_S: Final = 300.0
"""How long it can take to notice that somebody has removed a cost."""
RETRY_S_MIN: Final = 1.0
RETRY_S_MAX: Final = 30.0


class CostWriter:
    def __init__(self, pod: PodClient, *, log: Log) -> None:
        self._pod = pod
        self._problems = ProblemLog(log, "cost_not_written")
        self._seen_s: dict[int, float] = {}
        self._cost: int | None = None
        self._changed_s = -math.inf
        self._due_s = -math.inf
        self._failures = 0
        self._is_in_replica_set = True

    async def update(self, load: float | None) -> None:
        """Take a reading, and write the cost if that is due."""
        now_s = asyncio.get_running_loop().time()
        self._seen_s[cost_of(load, self._cost)] = now_s
        cost = next_cost(self._seen_s, self._cost, changed_s=self._changed_s, now_s=now_s)
        if cost != self._cost:
            self._cost, self._changed_s = cost, now_s
            if self._is_in_replica_set and not self._failures:
                self._due_s = now_s
        if now_s >= self._due_s:
            self._due_s = now_s + await self._write(cost)

    async def _write(self, cost: int) -> float:
        """Return the seconds until the next attempt."""
        try:
            pod = await self._pod.write_cost(cost)
        except ClusterError as error:
            # The kubelet's status updates cause conflicts in a healthy pod.
            if not isinstance(error, ConflictError):
                self._problems.report(f"The deletion cost cannot be set. {explain(error)}")
            self._failures += 1
            return backoff_delay(self._failures - 1, RETRY_S_MIN, RETRY_S_MAX)
        self._problems.clear()
        self._failures = 0
        self._is_in_replica_set = pod.is_in_replica_set
        return RESYNC_S
