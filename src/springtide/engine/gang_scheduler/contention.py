"""Steers a job away from the nodes to which other jobs want to return.

Except for `home_costs`, this only breaks ties. A job avoids the nodes that a pending pod wants
back, then those of scaled-in ranks. A new job also avoids those that a waiting gang needs in place
of lost ones. A growing service takes a node of the gang that is furthest from starting. A gang that
must use another gang's nodes takes those of the last ranks, which breaks the fewest blocks.
"""

from collections.abc import Callable, Collection, Mapping
from functools import cached_property
from math import inf
from typing import Final, NamedTuple

import numpy as np

from springtide.engine.gang_scheduler.policy import Preference
from springtide.engine.gang_scheduler.services import has_independent_replicas, is_replica
from springtide.model.columns import Float64, Rows
from springtide.model.gang_job import Job

HOME_LEVELS: Final = 64
_RANK_WEIGHT: Final = 1e-3


class HomeRows(NamedTuple):
    """The previous nodes to which a job wants to return: the row of each, by node name."""

    job: str
    is_gang: bool
    rows: Mapping[str, int]


class RowContention:
    """Ranks nodes by who wants them back. `absent_s` is the age of a scaled-in rank, by row."""

    def __init__(
        self,
        jobs: Collection[Job],
        preference: Callable[[Job], Preference],
        homes: Collection[HomeRows],
        absent_s: Mapping[int, float],
        by_name: Rows,
    ) -> None:
        self._jobs = jobs
        self._preference = preference
        self._by_name = by_name
        self._pending = np.zeros(len(by_name))
        self._homes = {home.job: home for home in homes if home.is_gang}
        for home in homes:
            self._pending[list(home.rows.values())] += 1
        # Demand tends to repeat, so the rank that started longest ago is expected back first.
        self._expected = np.zeros(len(by_name))
        self._expected[list(absent_s)] = list(absent_s.values())
        self._expected /= self._expected.max(initial=0) + 1
        self._substitutes = np.zeros(len(by_name), np.bool_)
        self._orders: dict[tuple[bool, ...], Rows] = {}

    def claim_substitutes(self, rows: Rows, count: int) -> None:
        """Mark the rows that a waiting gang would take in place of `count` lost nodes."""
        rows = rows[(self._pending[rows] == 0) & ~self._substitutes[rows]]
        self._substitutes[rows[self._expected[rows].argsort(kind="stable")[:count]]] = True
        self._orders.clear()

    def costs(self, job: Job) -> Float64:
        """Return each node's cost: 1 for each pending job that wants it back, plus a fraction."""
        costs = self._pending + self._expected
        if self._is_scaling_out(job):
            return self._nearness + _RANK_WEIGHT * costs
        if self._preference(job).previous:
            return costs + self._rank_costs if job.minimum > 1 else costs
        if self._substitutes.any():
            # A new job that must take a substitute leaves the gang those that it can keep longest.
            costs[self._substitutes] = 2 - costs[self._substitutes]
            costs[self._pending > 0] += 2
        return costs

    def home_costs(self, job: Job) -> Float64 | None:
        """Return each node's level: 0 outside other gangs' homes, most where one nearly fits."""
        if not self._homes:
            return None
        costs = self._home_levels.copy()
        if own := self._homes.get(job.key):
            costs[list(own.rows.values())] = 0
        return costs

    @cached_property
    def _home_levels(self) -> Float64:
        _, levels = np.unique(np.append(self._nearness, 0), return_inverse=True)
        clipped: Float64 = levels[:-1].clip(max=HOME_LEVELS).astype(np.float64)
        return clipped

    def order(self, job: Job) -> Rows:
        """Return all nodes in the order in which a job should take them: by cost, then by name."""
        kind = bool(self._preference(job).previous), job.minimum > 1, self._is_scaling_out(job)
        if kind not in self._orders:
            self._orders[kind] = self._by_name[
                self.costs(job)[self._by_name].argsort(kind="stable")
            ]
        return self._orders[kind]

    def eviction_cost(self, node: str) -> tuple[float, int]:
        """Return the priority and minimum of the job that a replica must evict from a busy node.

        The priority is infinite if only replicas run there, or if no eviction would help.
        """
        return self._eviction_costs.get(node, (inf, 0))

    @cached_property
    def _eviction_costs(self) -> Mapping[str, tuple[float, int]]:
        return {
            task.pod.node_name: (job.priority, job.minimum)
            for job in sorted(self._jobs, key=lambda job: (job.priority, job.minimum))
            for task in job.running
            if task.count and not is_replica(task.pod)
        }

    def _is_scaling_out(self, job: Job) -> bool:
        return has_independent_replicas(job) and bool(self._preference(job).previous)

    @cached_property
    def _nearness(self) -> Float64:
        """Return costs that send replicas to the nodes of the gang that is furthest from starting."""
        costs = np.zeros(len(self._by_name))
        jobs = self._jobs if self._homes else ()
        busy = {task.pod.node_name for job in jobs for task in job.running if task.count}
        for home in self._homes.values():
            costs[list(home.rows.values())] += 1 / (1 + len(busy.intersection(home.rows)))
        return costs

    @cached_property
    def _rank_costs(self) -> Float64:
        """Return costs that make a gang displace another's last ranks, and so whole blocks."""
        costs = np.zeros(len(self._by_name))
        for job in self._jobs:
            if job.minimum > 1:
                rows = [row for _, row in sorted(self._preference(job).rows.items())]
                costs[rows] = np.linspace(_RANK_WEIGHT, 0, len(rows))
        for home in self._homes.values():
            costs[list(home.rows.values())] = np.linspace(_RANK_WEIGHT, 0, len(home.rows))
        return costs
