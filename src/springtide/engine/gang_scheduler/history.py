"""What the scheduler remembers between cycles. Losing it never makes a placement invalid."""

from collections.abc import Iterable, Iterator, Mapping, Sequence
from typing import Final

import msgspec

from springtide.base.timestamps import parse_timestamp
from springtide.engine.gang_scheduler.affinity_cache import AffinityCache
from springtide.engine.gang_scheduler.policy import NO_PREFERENCE, Preference
from springtide.model.gang_job import GangConfig, GangInput, Job, WaitReason, split_eviction

_ABSENT_S_MAX: Final = 1200
"""How long the faults of a job are remembered while it has no pods."""


class FaultRecord(msgspec.Struct, kw_only=True):
    """The recovery of one job.

    `nodes` has every rank's node at the time of the fault, and is empty once the job has recovered.
    `deadlines` has the pods to remove, by uid, with the time from which they are deleted by force.
    `retries_completed` catches up with `retries_used` once the pods of a restart are gone.
    """

    owner: str
    seen_s: float
    retries_used: int = 0
    retries_completed: int = 0
    nodes: dict[int, str] = {}
    faulty: set[int] = set()
    deadlines: dict[str, float] = {}
    grace_s: float = 0
    pending_cycles: int = 0
    counted_s: float = 0
    message: str = ""


class Preemption(msgspec.Struct, frozen=True):
    """When a job was evicted, and for which other. An earlier leader did it if it `is_inherited`."""

    at_s: float
    preemptor: str
    is_inherited: bool = False


class History:
    """The affinity cache and, by job key, fault records and the start of waits for a node.

    `seen_nodes` tells a deleted node from one that was never delivered or decoded. `preempted` has
    the owners that were preempted or reclaimed and have not run since, and `holding` the keys of
    those gangs that are within `return-hold`.
    `stored_retries` are those that remained under the previous leader, by pod group and its owner.
    """

    def __init__(self) -> None:
        self.cache = AffinityCache()
        self.faults: dict[str, FaultRecord] = {}
        self.stored_retries: Mapping[tuple[str, str], int] = {}
        self.return_waits: dict[str, float] = {}
        self.preempted: dict[str, Preemption] = {}
        self.holding: set[str] = set()
        self.seen_nodes: set[str] = set()

    def observe(self, gang_input: GangInput, now_s: float, nodes: Iterable[str] = ()) -> None:
        """Update the cache from a cycle's input, and forget what no longer applies."""
        config, jobs = gang_input.config, {job.key: job for job in gang_input.jobs}
        self.seen_nodes &= {
            task.pod.node_name for job in jobs.values() for task in (*job.running, *job.failed)
        }
        self.seen_nodes.update(nodes)
        if config.prefer_previous_node:
            self.cache.observe(jobs.values(), now_s=now_s, ttl_s=config.previous_node_ttl_s)
        for key, record in list(self.faults.items()):
            if key in jobs and jobs[key].owner == record.owner:
                record.seen_s = now_s
            elif key in jobs or now_s - record.seen_s > _ABSENT_S_MAX:
                del self.faults[key]
        for key in list(self.return_waits):
            if key not in jobs or not jobs[key].pending:
                del self.return_waits[key]
        for job in jobs.values() if gang_input.nominations else ():
            self._inherit_hold(job, gang_input, now_s)
        self._update_preempted(gang_input, now_s)

    def _inherit_hold(self, job: Job, gang_input: GangInput, now_s: float) -> None:
        """Read a hold from its pods, which is all that the reports have."""
        nominations = gang_input.nominations
        tasks = [task for task in job.pending if task.pod.uid in nominations]
        if not tasks or (pod := tasks[0].pod).scheduled_reason == WaitReason.PREEMPTION:
            return
        preemptor, at_s = split_eviction(pod)[0], min(parse_timestamp(pod.created) or now_s, now_s)
        is_held = preemptor and now_s - at_s < gang_input.config.return_hold_s
        if is_held:
            self.preempted.setdefault(job.owner, Preemption(at_s, preemptor))
        if is_held or pod.scheduled_reason == WaitReason.RETURN_WAIT:
            nodes = {task.rank: nominations[task.pod.uid] for task in tasks}
            self.cache.restore(job.owner, nodes, last_seen_s=now_s)

    def _update_preempted(self, gang_input: GangInput, now_s: float) -> None:
        config = gang_input.config
        jobs = [job for job in gang_input.jobs if job.owner in self.preempted]
        running = {job.owner for job in jobs if job.running and not self.is_half_evicted(job)}
        ttl_s = max(config.return_hold_s, config.previous_node_ttl_s)
        self.preempted = {
            owner: record
            for owner, record in self.preempted.items()
            if now_s - record.at_s < ttl_s and owner not in running
        }
        self.holding = {
            job.key
            for job in jobs
            if job.minimum > 1
            and (record := self.preempted.get(job.owner))
            and max(now_s - record.at_s, 0) < config.return_hold_s
        }

    def is_half_evicted(self, job: Job) -> bool:
        """Return whether an earlier leader ended before it had evicted all of a gang."""
        record = self.preempted.get(job.owner)
        return (
            record is not None
            and record.is_inherited
            and len(job.running) + job.succeeded < job.minimum
            and all(parse_timestamp(task.pod.created) < record.at_s for task in job.running)
        )

    def exclude_held(self, jobs: Sequence[Job]) -> Iterator[Job]:
        """Yield the jobs, barred from the nodes that evicted gangs hold against them."""
        holds = [
            (job, frozenset(self.cache.preferred(job.owner).values()))
            for job in jobs
            if job.pending and job.key in self.holding
        ]
        for job in jobs:
            held = [
                (
                    nodes.difference(self.cache.preferred(job.owner).values()),
                    f"reserved for the evicted job {gang.key}",
                )
                for gang, nodes in (holds if job.pending and job.resource else ())
                if gang.queue == job.queue and gang.priority >= job.priority
            ]
            yield msgspec.structs.replace(job, excluded=(*job.excluded, *held)) if held else job

    def preference(self, job: Job, rows: Mapping[str, int], config: GangConfig) -> Preference:
        """Return a job's previous nodes. A recovering job has them even without the cache."""
        previous = self.cache.preferred(job.owner) if config.prefer_previous_node else {}
        faulty: frozenset[int] = frozenset()
        if (record := self.faults.get(job.key)) is not None:
            previous |= record.nodes
            faulty = frozenset(record.faulty)
        if not previous:
            return NO_PREFERENCE
        by_rank = {rank: rows[name] for rank, name in previous.items() if name in rows}
        avoid = frozenset([by_rank.pop(rank) for rank in faulty if rank in by_rank])
        return Preference(rows=by_rank, previous=previous, avoid=avoid, faulty=faulty)
