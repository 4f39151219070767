"""Puts the pending jobs of a cycle in order, and divides the cluster between their queues."""

from collections import defaultdict
from collections.abc import Iterable, Sequence

import msgspec

from springtide.engine.gang_scheduler.allocate import validate_job
from springtide.engine.gang_scheduler.queues import QueueShares
from springtide.engine.gang_scheduler.session import Session
from springtide.engine.gang_scheduler.teams import neediest_first
from springtide.model.gang_job import Eviction, Job, Waiting, WaitReason


class JobQueue(msgspec.Struct):
    """The `jobs` that may start, in order, and what each queue uses of its share.

    `binding` has the uids of the pending pods whose node is final, so that no preemptor takes it.
    """

    jobs: list[Job]
    shares: QueueShares
    binding: set[str]


def order_jobs(
    session: Session, evictions: Iterable[Eviction], waiting: dict[str, Waiting]
) -> JobQueue:
    """Return the valid jobs with pending pods, and add the others to `waiting`."""
    pending = []
    for job in session.jobs.values():
        earlier = waiting.get(job.key)
        if not job.pending or (earlier and earlier.reason is WaitReason.RESTARTING):
            continue
        if problem := validate_job(session, job):
            waiting[job.key] = problem
        else:
            pending.append(job)
    pending.sort(key=lambda job: job.sort_key)
    if session.config.prefer_previous_node:
        pending = _returning_first(session, pending)
    uids = {task.pod.uid for job in pending for task in job.pending}
    queue = JobQueue([], QueueShares(session, pending), uids & session.ledger.holdings.keys())
    for job in neediest_first(session, queue.shares, pending):
        if refusal := queue.shares.problem(job):
            waiting[job.key] = Waiting(WaitReason.QUEUE, refusal)
        else:
            queue.jobs.append(job)
    # A queue no longer pays for the pods that are being evicted for a preemptor.
    for eviction in evictions:
        if eviction.preemptor:
            queue.shares.charge(session.jobs[eviction.job], (eviction.task,), -1)
    return queue


def _returning_first(session: Session, jobs: Sequence[Job]) -> list[Job]:
    """Among restarting jobs of one priority and queue, put first those whose old nodes are free.

    An older job would otherwise take those nodes, and both would pull. New jobs keep their place.
    """

    def is_displaced(index: int) -> bool:
        job = jobs[index]
        unplaced = (task for task in job.pending if task.count and session.row_of(task) is None)
        return not all(session.can_return(job, task) for task in unplaced)

    positions: dict[tuple[int, str], list[int]] = defaultdict(list)
    for index, job in enumerate(jobs):
        if session.preference(job).rows:
            positions[job.priority, job.queue].append(index)
    moved: dict[int, int] = {}
    for indexes in positions.values():
        moved.update(zip(indexes, sorted(indexes, key=is_displaced), strict=True))
    return [jobs[moved.get(index, index)] for index in range(len(jobs))]
