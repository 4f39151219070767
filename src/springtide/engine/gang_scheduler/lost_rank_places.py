"""Chooses the room that is kept for a gang's lost ranks, by placing stand-ins for their pods."""

from msgspec.structs import replace

from springtide.engine.gang_scheduler.allocate import missing_pods, place_job
from springtide.engine.gang_scheduler.policy import InvalidJobError
from springtide.engine.gang_scheduler.queues import QueueShares
from springtide.engine.gang_scheduler.session import Session
from springtide.model.gang_job import Assignment, Job, Task
from springtide.model.volumes import EphemeralVolume


def places_of_lost_ranks(session: Session, shares: QueueShares, job: Job) -> list[Assignment]:
    """Return where a gang's policy would place the lost ranks on free room. Changes nothing."""
    whole = _with_stand_ins(session, job)
    try:
        if session.policy(whole).is_node_level:
            whole = replace(whole, pending=whole.pending[: missing_pods(job, ())])
    except InvalidJobError:
        return []
    whole, _ = shares.admit(whole)
    if not whole.pending:
        return []
    # A rank can follow its terminating pod, and then needs no second place.
    vacating = {(task.rank, session.row_of(task)) for task in job.terminating}
    with session.trial():
        for task in job.terminating:
            session.release(task.pod.uid)
        preference = session.preference(job)
        session.fork()
        if place_job(session, whole, preference):
            # A topology places all ranks or none. Until it can, their own nodes are the best guess.
            session.revert()
            for task in whole.pending:
                if task.rank in preference.rows:
                    session.allocate(whole, task, preference.rows[task.rank])
        placed = filter(None, (session.assignments.get(task.pod.uid) for task in whole.pending))
        return [item for item in placed if (item.task.rank, item.holding.row) not in vacating]


def may_take_room(session: Session, shares: QueueShares, job: Job, gang: Job) -> bool:
    """Return whether a job may take the room that is kept for a gang's lost ranks."""
    if job.priority > gang.priority:
        return True
    # A gang that can replace its own lost ranks now goes before one that can only keep room.
    if job.priority == gang.priority and job.key in session.history.lost_ranks.losses:
        return job.key != gang.key
    return job.queue != gang.queue and shares.fits_quota(job)


def _with_stand_ins(session: Session, job: Job) -> Job:
    ranks = {task.rank for task in job.running}
    lost = session.history.lost_ranks.losses[job.key].tasks
    pending = tuple([stand_in(task) for task in lost if task.rank not in ranks])
    tasks = tuple(sorted((*job.running, *pending), key=lambda task: task.rank))
    # Policies are cached by key, and each is valid only for a job of one size.
    return replace(job, key=f"{job.key}/lost/{len(tasks)}", tasks=tasks, pending=pending)


def stand_in(task: Task) -> Task:
    """Return a pending copy of a pod, without ephemeral volumes and generated ResourceClaims."""
    spec = task.pod.spec
    volumes = tuple([item for item in spec.volumes if not isinstance(item, EphemeralVolume)])
    uid, spec = f"{task.pod.uid}/stand-in/{task.rank}", replace(spec, volumes=volumes)
    pod = replace(task.pod, uid=uid, node_name="", spec=spec, made_claims=())
    return replace(task, pod=pod)
