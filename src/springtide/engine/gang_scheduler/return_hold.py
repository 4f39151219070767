"""Tells of the previous nodes for which a gang waits, by nominations if it has pods."""

from collections.abc import Iterator, Mapping

from springtide.base.formatting import join_truncated
from springtide.engine.gang_scheduler.allocate import (
    exceeds_tolerance,
    held_for_return,
    validate_job,
)
from springtide.engine.gang_scheduler.session import Session
from springtide.model.gang_job import (
    NODE_SHORTAGES,
    GangConfig,
    Job,
    Task,
    Waiting,
    WaitReason,
    after_eviction,
)
from springtide.model.workload_record import Home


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
        if exceeds_tolerance(session.config, len(busy), len(job.pending)):
            session.waiting[job.key] = held_for_return(names[rows[task.rank]] for task in busy)
        else:
            tasks = free  # The others may move, and stock autoscalers pass over nominated pods.
    session.nominations |= {task.pod.uid: names[rows[task.rank]] for task in tasks}


def absent_jobs(
    homes: Mapping[str, Home], jobs: Mapping[str, Job], config: GangConfig
) -> Iterator[tuple[str, Waiting]]:
    """Yield why each evicted job waits that has no pods."""
    absent = {key: home for key, home in homes.items() if not (key in jobs and jobs[key].tasks)}
    others = jobs.values() if absent else ()
    used = {task.pod.node_name for job in others for task in job.running if task.count}
    for key, home in absent.items():
        waiting = Waiting(WaitReason.NOT_ENOUGH_PODS, "its pods have not been created again yet")
        busy = [node for node in home.nodes.values() if node in used]
        if home.is_held and exceeds_tolerance(config, len(busy), len(home.nodes)):
            waiting = held_for_return(busy)
        elif home.is_held and home.nodes:
            nodes = join_truncated(sorted(set(home.nodes.values())))
            waiting = Waiting(waiting.reason, f"{waiting.message}, and return-hold keeps {nodes}")
        yield key, after_eviction(waiting, home.preemption.cause)
