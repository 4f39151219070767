"""Follows the running gangs that have fallen below their minimum, as after a drain.

Such a gang holds devices that it cannot use, and its controller may take minutes to replace a pod.
So `min_resources.keep` keeps room for the lost ranks, for a bounded time.
"""

from collections import Counter
from collections.abc import Sequence
from typing import Final, NamedTuple

from msgspec.structs import replace

from springtide.base.timestamps import parse_timestamp
from springtide.engine.gang_scheduler.affinity_cache import AffinityCache
from springtide.model.gang_job import Job, Task

KEPT_S: Final = 1200
"""How long room is kept. It covers a Job's longest back-off, and the start of a new node."""


class Loss(NamedTuple):
    """The pods that a running gang has lost, as `tasks` like them. Room is kept `until_s`."""

    tasks: Sequence[Task]
    until_s: float


class LostRanks:
    """Tracks the pods that each running gang has lost, in `losses` by job key."""

    def __init__(self, cache: AffinityCache) -> None:
        self._cache = cache
        self._whole: dict[str, Job] = {}
        self.losses: dict[str, Loss] = {}

    def observe(self, jobs: Sequence[Job], now_s: float) -> None:
        """Find the gangs that have lost pods. `EvictedWorkloads.observe` must have run before."""
        before, self._whole, self.losses = self._whole, {}, {}
        short = set()
        gangs = [job for job in jobs if job.minimum > 1 and job.tasks]
        owners = Counter([job.owner for job in gangs])
        for job in gangs:
            # In an update of a Deployment, the old gang shrinks to make room for the new one.
            if not job.running or owners[job.owner] > 1:
                continue
            if len(job.running) >= job.minimum:
                self._whole[job.owner] = job
                continue
            if job.owner in before:
                self._whole[job.owner] = before[job.owner]
            if self._expects_replacements(job) and (tasks := self._lost_tasks(job)):
                short.add(job.owner)
                self._note(job, tasks, now_s)
        for owner, record in self._cache.records.items():
            if owner not in short:
                record.kept_until_s = 0

    def _note(self, job: Job, tasks: Sequence[Task], now_s: float) -> None:
        record = self._cache.of(job.owner, now_s)
        if not record.kept_until_s:
            # A controller may replace a pod only after its grace period.
            deadlines_s = [parse_timestamp(task.pod.deleted) for task in job.terminating]
            record.kept_until_s = max([now_s, *deadlines_s]) + KEPT_S
        if now_s < record.kept_until_s:
            self.losses[job.key] = Loss(tasks, record.kept_until_s)

    def _expects_replacements(self, job: Job) -> bool:
        """Return whether lost pods will come back, and need room beyond `minResources`."""
        # A gang also shrinks while it finishes or is evicted. A staged gang keeps `minResources`.
        if job.error or job.succeeded or (job.group and job.group.stages):
            return False
        record = self._cache.records.get(job.owner)
        return record is None or record.preemption is None

    def _lost_tasks(self, job: Job) -> list[Task]:
        """Return, for each rank that has stopped running, its new pod or else its old one."""
        by_rank: dict[int, Task] = {}
        workers = [task for task in job.running if task.count]
        if whole := self._whole.get(job.owner):
            by_rank = {task.rank: task for task in whole.running if task.count}
        elif workers:
            # A new leader or a report knows only which ranks have run.
            for rank in self._cache.preferred(job.owner):
                by_rank[rank] = replace(workers[-1], rank=rank)
        for task in job.tasks:
            if task.pod.node_name:
                by_rank.pop(task.rank, None)
            elif task.rank in by_rank:
                by_rank[task.rank] = task
        return [by_rank[rank] for rank in sorted(by_rank)]
