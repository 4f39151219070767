"""Starts the jobs that fit without an eviction, on the nodes that other jobs have not claimed."""

from collections.abc import Mapping, Sequence

from msgspec.structs import replace

from springtide.engine.gang_scheduler.job_queue import JobQueue
from springtide.engine.gang_scheduler.kept_room import KeptRoom
from springtide.engine.gang_scheduler.lost_rank_places import may_take_room
from springtide.engine.gang_scheduler.min_resources import (
    Started,
    gangs_with_lost_ranks,
    keep_lost_ranks,
    kept,
    release_kept,
    start_job,
)
from springtide.engine.gang_scheduler.pull_wait import wait_or_start
from springtide.engine.gang_scheduler.reservations import unplaced
from springtide.engine.gang_scheduler.result import CycleResult
from springtide.engine.gang_scheduler.session import Session
from springtide.engine.gang_scheduler.starvation import StarvedJob, barred, behind
from springtide.engine.gang_scheduler.turns import behind_turns
from springtide.engine.gang_scheduler.updates import SURPLUS
from springtide.model.gang_job import SHORTAGES, Blocker, Job, Task, Waiting, WaitReason


class Allocation:
    """Assigns pods in the session, and notes in the result why the other pods did not fit."""

    def __init__(
        self, session: Session, queue: JobQueue, room: KeptRoom, result: CycleResult
    ) -> None:
        self._session = session
        self._jobs, self._shares = queue.jobs, queue.shares
        self._room = room
        self._waiting, self._nominations = result.waiting, result.nominations

    def start_jobs(self) -> None:
        """Place the pending pods of each job, taking the next job from the neediest queue."""
        session = self._session
        jobs = [rest for job in self._jobs if (rest := unplaced(session, job)).pending]
        for job in self._shares.in_order(jobs):
            waiting = self._start(job)
            if waiting and waiting.reason in SHORTAGES and session.history.lost_ranks.losses:
                waiting = self._start_on_lost_ranks(unplaced(session, job), waiting)
            if waiting is None:
                continue
            self._waiting[job.key] = waiting
            if job.minimum > 1 and session.preference(job).rows:
                lost = sum(not session.can_return(job, t) for t in job.pending if t.count)
                session.contention.claim_substitutes(session.candidates(job, job.pending[-1]), lost)

    def start_surplus(self, surplus: Mapping[str, tuple[Task, ...]]) -> dict[str, Blocker]:
        """Place the surge pods on unclaimed room. Return a blocker for each job that found none."""
        session, shares, room, blockers = self._session, self._shares, self._room, {}
        for key, tasks in surplus.items():
            if key in self._waiting or key in room.reservations.plans:
                continue
            job = replace(unplaced(session, session.jobs[key]), pending=tasks)
            if problem := shares.problem(job):
                self._waiting[key] = Waiting(WaitReason.QUEUE, problem)
                continue
            job = behind_turns(job, room.turns, session.history)
            placed, waiting = start_job(session, shares, barred(job, room.starvation.jobs.values()))
            shares.charge(job, [item.task for item in placed])
            if waiting:
                self._waiting[key] = waiting
                if waiting.reason in SHORTAGES:
                    blockers[key] = SURPLUS
        return blockers

    def jobs_lacking_room(self) -> list[Job]:
        """Return the jobs for which nodes or queues had no room, with only their unplaced pods."""
        jobs = []
        for job in self._jobs:
            waiting = self._waiting.get(job.key)
            if waiting and waiting.reason in SHORTAGES:
                jobs.append(unplaced(self._session, job))
        # A job has no pods left if only its surge pods wait.
        return [job for job in jobs if job.pending]

    def _start(self, job: Job) -> Waiting | None:
        session, shares, room = self._session, self._shares, self._room
        if job.minimum > 1 and job.key in room.reservations.plans:
            return None  # Further pods must not start before the reserved minimum.
        if room.starvation.jobs:
            binding, advisory = room.starvation.against(session, shares, job)
            placed, waiting = self._start_behind(job, binding, advisory)
            job = barred(job, binding)
        else:
            placed, waiting = start_job(session, shares, job)
        if placed:
            placed, delay = wait_or_start(session, shares, job, placed, room.pull_waits)
            if delay:
                waiting = delay
                self._nominations |= {item.task.pod.uid: item.node for item in placed}
            shares.charge(job, [item.task for item in placed])
            room.starvation.jobs.pop(job.key, None)
        return waiting

    def _start_behind(
        self, job: Job, binding: Sequence[StarvedJob], advisory: Sequence[StarvedJob]
    ) -> Started:
        """Place a job off the nodes of the `binding` starved jobs, and if possible of the rest."""
        session, shares = self._session, self._shares
        with behind(shares, job, binding) as later:
            # A rank that can return to its previous node does so, even if the node is claimed.
            if advisory and not session.preference(job).rows:
                session.fork()
                placed, waiting = start_job(session, shares, barred(later, advisory), explain=False)
                if waiting is None:
                    session.commit()
                    return placed, None
                session.revert()
            placed, waiting = start_job(session, shares, later)
        if waiting and waiting.reason is WaitReason.QUEUE and binding:
            waiting = replace(waiting, behind=tuple([item.job.key for item in binding]))
        return placed, waiting

    def _start_on_lost_ranks(self, job: Job, waiting: Waiting) -> Waiting | None:
        """Retry a job on the room kept for lost ranks of lesser gangs. No pod is evicted."""
        session, shares = self._session, self._shares
        gangs = [gang for gang in gangs_with_lost_ranks(session) if kept(session, gang)]
        gangs = [gang for gang in gangs if may_take_room(session, shares, job, gang)]
        if not (gangs and job.pending):
            return waiting
        session.fork()
        for gang in gangs:
            release_kept(session, shares, gang)
        still_waiting = self._start(job)
        if unplaced(session, job) is job:
            session.revert()
            return waiting
        session.commit()
        keep_lost_ranks(session, shares)
        return still_waiting
