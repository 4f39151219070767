"""Stops later jobs from overtaking a gang that has lacked capacity for `starvation-timeout`."""

from springtide.engine.gang_scheduler.allocate import allocate_job
from springtide.engine.gang_scheduler.session import Session
from springtide.model.gang_job import Job, Waiting, WaitReason


def hold_for_starved_gangs(session: Session) -> None:
    """Record the nodes that each starved gang holds in the next cycle: all that it could use."""
    history, now_s = session.history, session.now_s
    history.blocked_s = {
        key: history.blocked_s.get(key, now_s)
        for key, waiting in session.waiting.items()
        if waiting.reason in {WaitReason.RESOURCES, WaitReason.TOPOLOGY}
        and (job := session.jobs[key]).minimum > 1
        and job.resource
        and all(session.row_of(task) is None for task in job.tasks)
    }
    history.starved = {
        key: _usable_nodes(session, session.jobs[key])
        for key, since_s in history.blocked_s.items()
        if now_s - since_s >= session.config.starvation_s
    }


def _usable_nodes(session: Session, gang: Job) -> frozenset[str]:
    """Return the nodes that fit a gang once its peers have finished, or none if it still waits."""
    with session.trial():
        for job in session.jobs.values():
            if job.queue == gang.queue and job.priority <= gang.priority:
                for task in (*job.tasks, *job.terminating):
                    session.release(task.pod.uid)
        tasks = {session.evaluate(gang, task): task for task in gang.pending if task.count}
        rows = {row for task in tasks.values() for row in session.candidates(gang, task).tolist()}
        if isinstance(allocate_job(session, gang, explain=False), Waiting):
            return frozenset()
    return frozenset(session.ledger.names[row] for row in rows)
