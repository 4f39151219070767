"""Places the pending pods of one job: at least as many as its minimum, or none."""

from collections import Counter
from collections.abc import Iterable, Sequence
from functools import cache, partial
from typing import Final

from msgspec.structs import replace

from springtide.engine.gang_scheduler.columns import NO_FIT
from springtide.engine.gang_scheduler.policy import NO_PREFERENCE, InvalidJobError, Preference
from springtide.engine.gang_scheduler.search import needs_search, search
from springtide.engine.gang_scheduler.session import GangPolicy, Session
from springtide.engine.scheduler.scoring.image_locality import has_all_images
from springtide.model.columns import Float64
from springtide.model.gang_config import GangConfig
from springtide.model.gang_job import (
    NO_RANK,
    Assignment,
    Job,
    MissReason,
    Task,
    Waiting,
    WaitReason,
)
from springtide.model.workload_record import Home

UNEXPLAINED: Final = Waiting(WaitReason.RESOURCES, "")


def validate_job(session: Session, job: Job) -> Waiting | None:
    """Return why no amount of free capacity would let a job start."""
    if job.error:
        return Waiting(WaitReason.INVALID, job.error)
    if missing := missing_pods(job, job.pending):
        message = f"the gang is {missing} short of its minimum; pods are not created or are gated"
        return Waiting(WaitReason.NOT_ENOUGH_PODS, message)
    try:
        session.policy(job)
    except InvalidJobError as error:
        return Waiting(WaitReason.INVALID, str(error))
    return None


def allocate_job(
    session: Session, job: Job, *, explain: bool = True
) -> tuple[Assignment, ...] | Waiting:
    """Place a job's pending pods, or change nothing and return why the job waits.

    The preference for previous nodes is dropped if more pods can start without it.
    """
    if problem := validate_job(session, job):
        return problem
    preference = _without_cold_nodes(session, job, session.preference(job))
    session.fork()
    placed, constraint = _attempt(session, job, preference)
    if len(placed) < len(job.pending) and preference is not NO_PREFERENCE:
        preferred = len(placed)
        placed, constraint = _retry(session, job, NO_PREFERENCE)
        if preferred and preferred >= len(placed):
            placed, constraint = _retry(session, job, preference)
    if len(placed) < len(job.pending) and needs_search(session, job):
        placed = _search(session, job, preference, placed)
    if placed:
        waiting = _wait_for_previous_node(session, job, placed)
        if waiting is None:
            session.commit()
            return placed
    elif constraint:
        waiting = Waiting(WaitReason.TOPOLOGY, constraint)
    else:
        waiting = explain_shortage(session, job) if explain else UNEXPLAINED
    session.revert()
    return waiting


def allocate_best(session: Session, job: Job, task: Task, scores: Float64) -> Assignment | None:
    """Assign a pod to the node with the highest score on which the pod fits."""
    order = session.contention.order(job)
    scores = scores.take(order)
    while len(scores) and scores.item(best := scores.argmax()) > NO_FIT:
        if assignment := session.allocate(job, task, order.item(best)):
            return assignment
        scores[best] = NO_FIT
    return None


def missing_pods(job: Job, added: Sequence[Task]) -> int:
    """Return how many pods a job still lacks if these tasks start."""
    missing = job.minimum - len(job.running) - job.succeeded - len(added)
    if job.role_minimums:
        roles = Counter(task.role for task in (*job.running, *added))
        missing = max(missing, (Counter(dict(job.role_minimums)) - roles).total())
    return max(missing, 0)


def required_first(job: Job, tasks: Sequence[Task]) -> list[Task]:
    """Return the tasks, starting with those that the minimums of roles require."""
    if not job.role_minimums:
        return list(tasks)
    needed = Counter(dict(job.role_minimums)) - Counter(task.role for task in job.running)
    required: list[Task] = []
    optional: list[Task] = []
    for task in tasks:
        (required if needed[task.role] > 0 else optional).append(task)
        needed[task.role] -= 1
    return required + optional


def explain_shortage(session: Session, job: Job) -> Waiting:
    """Return how many of a job's pending tasks are assigned, and why the next one is not."""
    unassigned = [task for task in job.pending if task.pod.uid not in session.assignments]
    message = f"{len(job.pending) - len(unassigned)} of {len(job.pending)} pending pods fit"
    if unassigned:
        message += (
            f"; {unassigned[0].pod.name} does not: {session.evaluate(job, unassigned[0]).summary()}"
        )
    return Waiting(WaitReason.RESOURCES, message)


def exceeds_tolerance(config: GangConfig, moved: int, total: int) -> bool:
    """Return whether so many ranks would miss their nodes that a gang waits in `return-hold`."""
    # Waiting idles the nodes of all ranks, which is not worth it for a few.
    return 100 * moved > config.return_tolerance_percent * total


def held_for_return(home: Home, busy: Iterable[str]) -> Waiting:
    """Return the reason of a gang that `return-hold` keeps waiting for its `busy` nodes."""
    message = f"previous node {min(busy)} is busy, and return-hold waits for it"
    return Waiting(WaitReason.RETURN_WAIT, f"{message} until {home.claim.expiry}")


def _without_cold_nodes(session: Session, job: Job, preference: Preference) -> Preference:
    """Drop previous nodes that have lost the image, as far as nodes with the image are free."""
    if not (preference.rows and job.pending) or job.key in session.history.faults:
        return preference
    warm = session.has_image(job.pending[-1])
    if not warm.any():
        return preference
    cold = [rank for rank, row in preference.rows.items() if not warm[row]]
    if not cold:
        return preference
    spare = warm & (session.scores(job, job.pending[-1]) > NO_FIT)
    if job.minimum > 1:
        spare[list(preference.rows.values())] = False
        cold = cold[: spare.sum()]
    lost = set(cold if spare.any() else ())
    return replace(preference, rows={k: row for k, row in preference.rows.items() if k not in lost})


def _attempt(
    session: Session, job: Job, preference: Preference
) -> tuple[tuple[Assignment, ...], str]:
    """Return the assignments (none if they miss the gang's minimum) and the unmet constraint."""
    constraint = place_job(session, job, preference)
    return () if constraint else _assignments(session, job), constraint


def place_job(session: Session, job: Job, preference: Preference) -> str:
    """Place the pending pods that fit, even if too few do. Return the unmet topology constraint."""
    policy = session.policy(job)
    # A standard topology constraint also holds for the pods without accelerators.
    if job.topology is not None:
        return policy.place(session, job, preference)
    return place_pods(session, job, preference, policy)


def place_pods(session: Session, job: Job, preference: Preference, policy: GangPolicy) -> str:
    """Place the ranks by a policy and the other pods anywhere; return the unmet constraint."""
    if not (helpers := [task for task in job.pending if task.rank == NO_RANK]):
        return policy.place(session, job, preference) if job.pending else ""
    helpers = required_first(job, helpers)
    # Workers may require affinity to a helper pod. Otherwise they choose first.
    if any(task.count and task.pod.spec.neighbours.affinity for task in job.pending):
        helpers = _place_helpers(session, job, helpers)
    has_workers = any(task.count for task in job.pending)
    constraint = policy.place(session, job, preference) if has_workers else ""
    _place_helpers(session, job, helpers)
    return constraint


def _assignments(session: Session, job: Job) -> tuple[Assignment, ...]:
    assigned = session.assignments
    tasks = [task for task in job.pending if task.pod.uid in assigned]
    return () if missing_pods(job, tasks) else tuple([assigned[task.pod.uid] for task in tasks])


def _search(
    session: Session, job: Job, preference: Preference, placed: tuple[Assignment, ...]
) -> tuple[Assignment, ...]:
    """Replace a placement in rank order by one that starts more pods, if the search finds any."""
    session.fork()
    for task in job.pending:
        session.release(task.pod.uid)
    search(session, job, lambda part: place_job(session, part, preference))
    if len(found := _assignments(session, job)) > len(placed):
        session.commit()
        return found
    session.revert()
    return placed


def _retry(
    session: Session, job: Job, preference: Preference
) -> tuple[tuple[Assignment, ...], str]:
    session.revert()
    session.fork()
    return _attempt(session, job, preference)


def _place_helpers(session: Session, job: Job, tasks: Sequence[Task]) -> list[Task]:
    """Place tasks that use no accelerator, and return those that do not fit."""
    return [
        task for task in tasks if not allocate_best(session, job, task, session.scores(job, task))
    ]


def _wait_for_previous_node(
    session: Session, job: Job, placed: Sequence[Assignment]
) -> Waiting | None:
    """Return why a job waits for a busy previous node, under `return-hold` or `return-wait`."""
    busy = [item.previous_node for item in placed if item.miss is MissReason.NODE_BUSY]
    if job.key in session.history.evicted.return_holds and _is_worth_waiting(session, placed):
        return held_for_return(session.history.evicted.homes[job.key], busy)
    wait_s = session.config.return_wait_s or 0
    if not (busy and wait_s):
        return None
    for item in session.departures:
        if item.node in busy and item.uid in session.ledger.holdings:
            since_s = session.history.return_waits.setdefault(job.key, session.now_s)
            if not session.clock.is_before(since_s + wait_s):
                return None
            return Waiting(
                WaitReason.RETURN_WAIT, f"{item.description} on previous node {item.node}"
            )
    return None


def _is_worth_waiting(session: Session, placed: Sequence[Assignment]) -> bool:
    moved = [item for item in placed if item.miss is MissReason.NODE_BUSY]
    if session.config.pre_pulls_max:  # Other nodes were prepared so that the gang can use them.
        has_images = cache(partial(has_all_images, ledger=session.ledger))
        moved = [m for m in moved if not has_images(m.task.pod.preferences.images)[m.holding.row]]
    return exceeds_tolerance(session.config, len(moved), len(placed))
