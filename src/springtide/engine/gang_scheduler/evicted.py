"""Follows a workload from its eviction until it runs again or ends.

Its controller may take minutes to create its pods again, so nothing here depends on them.
"""

from collections.abc import Container, Iterator, Sequence
from math import inf
from typing import Final

from msgspec.structs import replace

from springtide.base.timestamps import parse_timestamp
from springtide.engine.gang_scheduler.affinity_cache import AffinityCache, name_of
from springtide.model.gang_config import GangConfig
from springtide.model.gang_job import GangInput, Job, WaitReason, split_eviction
from springtide.model.workload_record import Home, Preemption, Wanted, WorkloadRecord

ABSENT_S_MAX: Final = 1200
"""How long a workload without pods is expected back: twice the longest back-off of a Job.

Our evictions cause no back-off, but Volcano's and a rank's own failures do.
"""


class EvictedWorkloads:
    """Tracks the `homes` of evicted jobs, and which of those jobs are in `return_holds`, by key."""

    def __init__(self, cache: AffinityCache) -> None:
        self._cache = cache
        self._config, self._now_s = GangConfig(), 0.0
        self._evicting: set[str] = set()
        self.homes: dict[str, Home] = {}
        self.return_holds: set[str] = set()

    def preemption(self, job: Job) -> Preemption | None:
        record = self._cache.records.get(job.owner)
        return record.preemption if record else None

    def home_of(self, record: WorkloadRecord) -> Home | None:
        """Return the previous nodes of a workload, if it is evicted and is expected back."""
        preemption, wanted = record.preemption, record.wanted
        if not (preemption and wanted.job) or self._now_s >= record.active_s + ABSENT_S_MAX:
            return None
        ranks = wanted.ranks if self._config.prefer_previous_node else ()
        is_absent = record.active_s < self._now_s
        expires_s = preemption.at_s + self._config.return_hold_s
        is_recent = max(self._now_s, preemption.at_s) < expires_s
        return Home(
            wanted=wanted,
            preemption=preemption,
            nodes={rank: record.home[rank] for rank in ranks if rank in record.home},
            is_held=wanted.minimum > 1 and is_recent and not preemption.is_released,
            expires_s=expires_s,
            absent_until_s=record.active_s + ABSENT_S_MAX if is_absent else inf,
            created=record.created,
        )

    def note(self, job: Job, preemptor: Job, now_s: float) -> None:
        """Note that a pod of a job is evicted."""
        if not job.owner:
            return
        record = self._cache.of(job.owner, now_s)
        if record.preemption is None:
            record.wanted, record.name = Wanted.of(job), record.name or name_of(job)
            record.created = record.created or job.created
            record.preemption = Preemption(now_s, preemptor.key, preemptor.workload, job=job)
        record.preemption.at_s = record.active_s = now_s
        record.substitute = ""
        self._evicting.add(job.owner)

    def release(self, owner: str) -> None:
        """Give up the previous nodes and the `return-hold` of a workload that wants no pods."""
        if record := self._cache.records.get(owner):
            record.active_s = -inf
            if record.preemption:
                record.preemption.is_released = True

    def observe(self, gang_input: GangInput, now_s: float) -> None:
        """Bring the records of all workloads up to date, at the start of a cycle."""
        config = self._config = gang_input.config
        self._now_s = now_s
        self._follow_owners(gang_input.jobs)
        remembered = gang_input.jobs if config.prefer_previous_node else ()
        self._cache.observe(remembered, now_s=now_s, ttl_s=config.previous_node_ttl_s)
        for job in gang_input.jobs if gang_input.nominations else ():
            self._inherit_hold(job, gang_input, now_s)
        running = set()
        for job in gang_input.jobs:
            if (record := self._cache.records.get(job.owner)) is None:
                continue
            record.seen_s = now_s
            if record.preemption:
                self._follow(job, record, now_s)
                if job.running:
                    running.add(job.owner)
        self._evicting.clear()
        self._update_homes(running)
        self._end_streaks()

    def _follow_owners(self, jobs: Sequence[Job]) -> None:
        """Move a record to its job's new owner. A JobSet restarts by replacing its Jobs."""
        records, owners = self._cache.records, dict[str, str]()
        for owner, record in records.items():
            if record.preemption and self._now_s - record.active_s < ABSENT_S_MAX:
                owners |= dict.fromkeys(filter(None, (record.wanted.job, record.name)), owner)
        if not owners:
            return
        for job in jobs:
            if job.tasks and job.owner and job.owner not in records:
                earlier = owners.get(job.key) or owners.get(name_of(job), "")
                if earlier in records:
                    records[job.owner] = records.pop(earlier)

    def _update_homes(self, running: Container[str]) -> None:
        config, now_s = self._config, self._now_s
        self.homes, ttl_s = {}, max(config.return_hold_s, config.previous_node_ttl_s)
        for owner, record in self._cache.records.items():
            if (preemption := record.preemption) is None:
                continue
            if owner not in running and not preemption.is_stopped:
                preemption.is_stopped = True
                record.streak += preemption.was_chosen
            if now_s - preemption.at_s >= ttl_s:
                record.preemption = None
            elif home := self.home_of(record):
                self.homes[record.wanted.job] = home
        self.return_holds = {key for key, home in self.homes.items() if home.is_held}

    def is_half_evicted(self, job: Job) -> bool:
        """Return whether an earlier leader ended before it had evicted all of a gang."""
        preemption = self.preemption(job)
        return preemption is not None and preemption.is_inherited and _is_leaving(job, preemption)

    def apply(self, jobs: Sequence[Job]) -> Iterator[Job]:
        """Yield the jobs, each barred from the nodes that `return-hold` keeps for a gang ahead.

        An evicted job keeps its place in the queue, although its pods are new.
        """
        holds = [(home.wanted, home.claim) for home in self.homes.values() if home.is_held]
        for job in map(self._with_age, jobs) if self.homes else jobs:
            claims = []
            if holds and job.resource and (job.pending or len(job.running) < job.minimum):
                own = self._cache.preferred(job.owner).values()
                for gang, claim in holds:
                    if gang.queue == job.queue and gang.priority >= job.priority:
                        claims.append(replace(claim, nodes=claim.nodes.difference(own)))
            yield job.behind(claims)

    def _with_age(self, job: Job) -> Job:
        record = self._cache.records.get(job.owner) if job.key in self.homes else None
        return replace(job, created=record.created) if record and record.created else job

    def _end_streaks(self) -> None:
        """Reset a spared job's `streak` once the job evicted in its place no longer waits."""
        records = self._cache.records
        for record in records.values():
            if record.substitute:
                other = records.get(record.substitute)
                if other is None or other.wanted.job not in self.homes:
                    record.streak, record.substitute = 0, ""

    def _follow(self, job: Job, record: WorkloadRecord, now_s: float) -> None:
        # A gang that gets only some of its pods, as under a quota, is no nearer to its return.
        has_its_pods = job.tasks and len(job.tasks) + job.succeeded >= job.minimum
        if has_its_pods or job.running or job.terminating:
            record.active_s = now_s
        # Volcano replaces the PodGroup of a job that restarts. Without it, the minimum is unknown.
        if job.error and record.wanted.job:
            return
        if job.running:
            is_leaving = record.preemption and _is_leaving(job, record.preemption)
            if not (is_leaving or job.owner in self._evicting):
                record.preemption = None
        # Pods come in batches, and the first say too little of the workload's size.
        elif job.pending and (len(job.tasks) >= job.minimum or not record.wanted.job):
            record.wanted = Wanted.of(job)
            if record.preemption:
                record.preemption.job = None

    def _inherit_hold(self, job: Job, gang_input: GangInput, now_s: float) -> None:
        """Recover a `return-hold` from pod status, for a report or a leader without records."""
        nominations = gang_input.nominations
        tasks = [task for task in job.pending if task.pod.uid in nominations]
        if not tasks or (pod := tasks[0].pod).scheduled_reason == WaitReason.PREEMPTION:
            return
        preemptor, _ = split_eviction(pod.scheduled_message)
        at_s = min(parse_timestamp(pod.created) or now_s, now_s)
        is_held = preemptor and now_s - at_s < gang_input.config.return_hold_s
        if is_held and not self.preemption(job):
            self.note(job, Job(key=preemptor), at_s)
        if is_held or pod.scheduled_reason == WaitReason.RETURN_WAIT:
            nodes = {task.rank: nominations[task.pod.uid] for task in tasks}
            self._cache.restore(job.owner, nodes, last_seen_s=now_s)


def _is_leaving(job: Job, preemption: Preemption) -> bool:
    """Return whether a gang is down to some of the pods that it had when it was evicted."""
    return len(job.running) + job.succeeded < job.minimum and all(
        parse_timestamp(task.pod.created) < preemption.at_s for task in job.running
    )
