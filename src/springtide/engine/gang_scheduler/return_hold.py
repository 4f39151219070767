"""Nominates the ranks of a gang to the previous nodes for which it waits."""

from springtide.engine.gang_scheduler.allocate import (
    exceeds_tolerance,
    held_for_return,
    validate_job,
)
from springtide.engine.gang_scheduler.session import Session
from springtide.model.gang_job import NODE_SHORTAGES, Job, Task, WaitReason


def nominate_previous_nodes(session: Session, job: Job) -> None:
    """Nominate a waiting gang, and report the hold if a new node would not start it either."""
    rows, names = session.preference(job).rows, session.ledger.names
    tasks = [task for task in job.pending if task.rank in rows]
    problem = validate_job(session, job)
    if problem and problem.reason is WaitReason.INVALID:
        return
    if problem is None:
        tasks = [t for t in tasks if not session.evaluate(job, t).is_excluded(rows[t.rank])]
    if session.waiting[job.key].reason in NODE_SHORTAGES:
        free: list[Task] = []
        busy: list[Task] = []
        with session.trial():
            for task in tasks:
                (free if session.allocate(job, task, rows[task.rank]) else busy).append(task)
        if exceeds_tolerance(session, len(busy), len(job.pending)):
            session.waiting[job.key] = held_for_return(names[rows[task.rank]] for task in busy)
        else:
            tasks = free  # The others may move, and stock autoscalers pass over nominated pods.
    session.nominations |= {task.pod.uid: names[rows[task.rank]] for task in tasks}
