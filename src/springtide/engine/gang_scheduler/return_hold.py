"""Publishes the previous nodes for which evicted gangs wait, and ends a useless `return-hold`."""

from collections.abc import Iterator, Mapping, Sequence
from typing import Final

from springtide.base.formatting import join_truncated
from springtide.engine.gang_scheduler.allocate import (
    allocate_job,
    exceeds_tolerance,
    held_for_return,
    validate_job,
)
from springtide.engine.gang_scheduler.queues import (
    QueueShares,
    next_tasks,
    requested,
    share_resource,
)
from springtide.engine.gang_scheduler.reservations import unplaced
from springtide.engine.gang_scheduler.services import is_service
from springtide.engine.gang_scheduler.session import Session
from springtide.model.gang import PROMISED_REASONS
from springtide.model.gang_config import GangConfig
from springtide.model.gang_job import NODE_SHORTAGES, Job, Task, Waiting, WaitReason, after_eviction
from springtide.model.room_claim import RoomClaim
from springtide.model.workload_record import Home

UNUSABLE_S_MAX: Final = 30
"""A `return-hold` outlasts a short obstacle, such as a gate that is about to be removed."""


def home_claims(session: Session) -> Iterator[RoomClaim]:
    """Yield the claims of the evicted gangs: those of `return-hold`, and those of their turns."""
    for home in session.history.evicted.homes.values():
        session.clock.wake_at(home.absent_until_s)
        if home.is_held or home.preemption.places:
            yield home.claim


class UnusableReturnHolds:
    """Ends the `return-hold` of a gang that has its pods, but could not start on its emptied nodes.

    The end is final, because other jobs then take the nodes, and the gang must not wait for those.
    """

    def __init__(self) -> None:
        self._since_s: dict[str, float] = {}

    def release(
        self, session: Session, shares: QueueShares, waiting: Mapping[str, Waiting]
    ) -> None:
        """End each `return-hold` that was unusable for too long. The next cycle frees its nodes."""
        before, self._since_s, evicted = self._since_s, {}, session.history.evicted
        for key in evicted.return_holds:
            job = session.jobs.get(key)
            if job is None or _may_return(session, shares, job, waiting.get(key)):
                continue
            since_s = self._since_s[key] = before.get(key, session.now_s)
            if not session.clock.is_before(since_s + UNUSABLE_S_MAX):
                session.clock.wake_soon()
                evicted.homes[key].preemption.is_released = True


def _may_return(session: Session, shares: QueueShares, job: Job, waiting: Waiting | None) -> bool:
    # The gang runs, or its pods have yet to be created, which `ABSENT_S_MAX` limits.
    if job.running or len(job.tasks) + job.succeeded < job.minimum:
        return True
    if any(session.row_of(task) is not None for task in job.tasks):
        return True  # It is being bound, or has a reservation.
    if validate_job(session, job) or _queue_refuses(shares, job):
        return False
    rows = session.preference(job).rows
    _, busy = _free_and_busy(session, job, _with_usable_node(session, job))
    if not busy:
        return waiting is not None and waiting.reason in PROMISED_REASONS
    busy_rows = {rows[task.rank] for task in busy}
    in_the_way = _removable(session, busy_rows)
    if _fits_without(session, job, in_the_way):
        return True
    # A later scale-in of services may free a substitute for a node that the gang has lost.
    in_the_way += [item.uid for item in session.departures]
    for other in session.jobs.values():
        in_the_way += [task.pod.uid for task in other.tasks if task.count and is_service(task.pod)]
    return _fits_without(session, job, in_the_way)


def _queue_refuses(shares: QueueShares, job: Job) -> bool:
    """Return whether a job's queue would not take it even if it had no other jobs."""
    if shares.problem(job):
        return True
    resource = share_resource(job)
    queue = shares.tree.tightest(job.queue, resource)
    return queue is not None and requested(next_tasks(job), resource) > queue.capability[resource]


def _removable(session: Session, rows: set[int]) -> list[str]:
    """Return the uids of all that occupies these nodes, except DaemonSet pods and static pods."""
    fixed = set()
    for row in rows:
        for pod in session.input.node_pods.get(session.ledger.names[row], ()):
            if pod.is_daemon or pod.is_mirror:
                fixed.add(pod.uid)
    holdings = session.ledger.holdings.items()
    return [uid for uid, holding in holdings if holding.row in rows and uid not in fixed]


def _fits_without(session: Session, job: Job, uids: Sequence[str]) -> bool:
    with session.trial():
        for uid in uids:
            session.release(uid)
        return not isinstance(allocate_job(session, job, explain=False), Waiting)


def _with_usable_node(session: Session, job: Job) -> list[Task]:
    """Return the pending tasks whose previous node is neither gone nor closed to them."""
    rows = session.preference(job).rows
    tasks = [task for task in job.pending if task.rank in rows]
    return [task for task in tasks if not session.evaluate(job, task).is_excluded(rows[task.rank])]


def _free_and_busy(
    session: Session, job: Job, tasks: Sequence[Task]
) -> tuple[list[Task], list[Task]]:
    """Split tasks by whether their previous node has room for them."""
    rows = session.preference(job).rows
    free: list[Task] = []
    busy: list[Task] = []
    with session.trial():
        for task in tasks:
            (free if session.allocate(job, task, rows[task.rank]) else busy).append(task)
    return free, busy


def nominate_previous_nodes(session: Session, waiting: dict[str, Waiting]) -> dict[str, str]:
    """Return the previous node of each pod that waits for it, by uid.

    If even a new node would not start a gang, its reason in `waiting` becomes its `return-hold`.
    """
    nominations: dict[str, str] = {}
    for key, why in waiting.items():
        has_hold = key in session.history.evicted.return_holds
        is_returning = has_hold and why.reason is not WaitReason.PREEMPTION
        if is_returning or why.reason is WaitReason.RETURN_WAIT:
            nominations |= _previous_nodes(session, unplaced(session, session.jobs[key]), waiting)
    return nominations


def _previous_nodes(session: Session, job: Job, waiting: dict[str, Waiting]) -> dict[str, str]:
    rows, names = session.preference(job).rows, session.ledger.names
    tasks = [task for task in job.pending if task.rank in rows]
    problem = validate_job(session, job)
    if not job.pending or (problem and problem.reason is WaitReason.INVALID):
        return {}
    if problem is None:
        tasks = _with_usable_node(session, job)
    if waiting[job.key].reason in NODE_SHORTAGES:
        free, busy = _free_and_busy(session, job, tasks)
        if exceeds_tolerance(session.config, len(busy), len(job.pending)):
            home = session.history.evicted.homes[job.key]
            waiting[job.key] = held_for_return(home, (names[rows[t.rank]] for t in busy))
        else:
            tasks = free  # The others may move, and stock autoscalers pass over nominated pods.
    return {task.pod.uid: names[rows[task.rank]] for task in tasks}


def absent_jobs(
    homes: Mapping[str, Home], jobs: Mapping[str, Job], config: GangConfig
) -> Iterator[tuple[str, Waiting]]:
    """Yield the key of each evicted job that has no pods, and why the job waits."""
    absent = {key: home for key, home in homes.items() if not (key in jobs and jobs[key].tasks)}
    others = jobs.values() if absent else ()
    used = {task.pod.node_name for job in others for task in job.running if task.count}
    for key, home in absent.items():
        waiting = Waiting(WaitReason.NOT_ENOUGH_PODS, "its pods have not been created again yet")
        busy = [node for node in home.nodes.values() if node in used]
        if home.is_held and exceeds_tolerance(config, len(busy), len(home.nodes)):
            waiting = held_for_return(home, busy)
        elif home.is_held and home.nodes:
            nodes = join_truncated(sorted(set(home.nodes.values())))
            note = f"return-hold keeps {nodes} until {home.claim.expiry}"
            waiting = Waiting(waiting.reason, f"{waiting.message}, and {note}")
        yield key, after_eviction(waiting, home.preemption.cause)
