"""Keeps an evicted gang's place in its queue, its *turn*, while its Job has no pods.

A Job may wait for its old pods to end, or back off for up to ten minutes after failures of its own.
If the gang would fit now, the later jobs of its queue stay off the nodes that it would get.
A gang that would not fit keeps nothing.
"""

from collections.abc import Sequence

from msgspec.structs import replace

from springtide.engine.gang_scheduler.allocate import allocate_job
from springtide.engine.gang_scheduler.history import History
from springtide.engine.gang_scheduler.lost_rank_places import stand_in
from springtide.engine.gang_scheduler.queues import QueueShares
from springtide.engine.gang_scheduler.session import Session
from springtide.model.gang_job import Job, Waiting
from springtide.model.workload_record import Home


def keep_turns(session: Session, shares: QueueShares) -> list[Home]:
    """Work out which nodes each evicted gang would get, and return the homes of those that fit."""
    homes = sorted(session.history.evicted.homes.values(), key=lambda home: home.sort_key)
    if not homes:
        return []
    with session.trial():
        for home in homes:
            job, preemption = session.jobs.get(home.wanted.job), home.preemption
            has_pods = job and (job.running or len(job.tasks) + job.succeeded >= job.minimum)
            if has_pods or home.is_held:
                preemption.places = ()
            # A new leader or a report has not seen the pods, and goes by the stored places.
            elif preemption.job:
                preemption.places = _place(session, shares, preemption.job)
    return [home for home in homes if home.preemption.places]


def behind_turns(job: Job, homes: Sequence[Home], history: History) -> Job:
    """Return the job barred from the nodes of the evicted gangs that are ahead in its queue."""
    # A running gang must still get its replacements.
    if not job.resource or (job.running and job.minimum > 1):
        return job
    own, claims = history.evicted.homes.get(job.key), []
    for home in homes:
        if home.wanted.queue == job.queue and home.sort_key < job.sort_key:
            nodes = home.claim.nodes.difference(own.nodes.values() if own else ())
            claims.append(replace(home.claim, nodes=nodes))
    return job.behind(claims)


def _place(session: Session, shares: QueueShares, job: Job) -> tuple[str, ...]:
    """Allocate stand-ins for the pods that a job had, and return their nodes."""
    owner = job.tasks[0].pod.owner
    backs_off = owner is not None and owner.kind == "Job"
    if not backs_off or job.minimum == 1 or shares.problem(job):
        return ()
    tasks = tuple([stand_in(task) for task in job.tasks])
    job = replace(job, key=f"{job.key}/evicted", tasks=tasks, pending=tasks, running=())
    placed = allocate_job(session, shares.admit(job)[0], explain=False)
    if isinstance(placed, Waiting):
        return ()
    return tuple(sorted({item.node for item in placed if item.task.count}))
