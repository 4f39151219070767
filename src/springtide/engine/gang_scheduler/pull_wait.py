"""Lets a gang wait for its previous nodes if it then runs sooner than after an image pull.

That is known only of terminating pods, which have a deadline. The gang keeps its places meanwhile,
since losing one to another job would cost far more than the pull.

A gang that moves into another gang's home makes both pull, and their homes overlap from then on.
Just after an eviction, those nodes are also the next that a growing service needs. So the gang
stays off them for as long after the eviction as its own pull would take.
"""

from collections.abc import Sequence
from typing import Final

from springtide.base.formatting import join_truncated
from springtide.engine.gang_scheduler.min_resources import Started, start_job
from springtide.engine.gang_scheduler.queues import QueueShares
from springtide.engine.gang_scheduler.session import Session
from springtide.engine.scheduler.scoring.image_locality import missing_bytes
from springtide.model.gang_job import Assignment, Job, MissReason, Waiting, WaitReason
from springtide.model.room_claim import ClaimReason, RoomClaim
from springtide.model.workload_record import Home

_REMOVAL_S: Final = 10
"""The time allowed after a grace period for the removal of a pod, or of its ResourceClaims."""


def wait_or_start(
    session: Session,
    shares: QueueShares,
    job: Job,
    placed: tuple[Assignment, ...],
    claims: list[RoomClaim],
) -> Started:
    """Return a job's assignments, or else the places for which the job waits and the reason.

    If the job waits, a claim on those places is added to `claims`.
    """
    busy = {item.previous_node for item in placed if item.miss is MissReason.NODE_BUSY}
    if not busy or job.minimum == 1 or job.running:
        return placed, None
    since_s = session.history.return_waits.get(job.key, session.now_s)
    pulled_s = since_s + _pull_s(session, placed)
    plan, until_s = _after_terminations(session, shares, job, placed, pulled_s)
    if plan:
        names = join_truncated(sorted(busy.intersection(item.node for item in plan)))
        message = f"pods are terminating on {names}, which takes less time than a pull elsewhere"
    elif home := _displaced_home(session, job, placed):
        plan, until_s = placed, pulled_s - max(since_s - home.preemption.at_s, 0)
        if session.now_s >= until_s:
            return placed, None
        message = (
            f"previous node {min(busy)} is busy, and the job waits as long as a pull "
            f"before it takes the nodes of {home.wanted.job}"
        )
    else:
        return placed, None
    session.history.return_waits[job.key] = since_s
    for item in placed:
        session.release(item.task.pod.uid)
    for item in plan:
        session.assume(item)
    nodes, reason = frozenset(item.node for item in plan), ClaimReason.PULL_WAIT
    claims.append(RoomClaim(holder=job.key, reason=reason, nodes=nodes, until_s=until_s))
    return plan, Waiting(WaitReason.RETURN_WAIT, message)


def _displaced_home(session: Session, job: Job, placed: Sequence[Assignment]) -> Home | None:
    """Return the newest home that the job would take from a gang of at least its own priority."""
    nodes = {item.node for item in placed if item.miss is MissReason.NODE_BUSY}
    homes = [
        home
        for key, home in session.history.evicted.homes.items()
        if key != job.key
        and home.wanted.minimum > 1
        and home.wanted.priority >= job.priority
        and not nodes.isdisjoint(home.nodes.values())
    ]
    may_wait = homes and session.config.return_wait_s != 0
    return max(homes, key=lambda home: home.preemption.at_s) if may_wait else None


def _after_terminations(
    session: Session, shares: QueueShares, job: Job, placed: Sequence[Assignment], pulled_s: float
) -> tuple[tuple[Assignment, ...], float]:
    """Return the places that terminating pods leave, if the gang runs there before `pulled_s`.

    Also return the time at which the first of those pods is overdue.
    """
    if session.config.return_wait_s is not None or pulled_s <= session.now_s:
        return (), 0
    busy = {item.previous_node for item in placed if item.miss is MissReason.NODE_BUSY}
    gone_s = {
        item.uid: at_s
        for item in session.departures
        if item.node in busy and session.now_s < (at_s := item.deadline_s + _REMOVAL_S) < pulled_s
    }
    if not gone_s:
        return (), 0
    with session.trial():
        for uid in (*gone_s, *(item.task.pod.uid for item in placed)):
            session.release(uid)
        plan, _ = start_job(session, shares, job, explain=False)
    if len(plan) < len(placed) or max(gone_s.values()) + _pull_s(session, plan) >= pulled_s:
        return (), 0
    return plan, min(gone_s.values())


def _pull_s(session: Session, placed: Sequence[Assignment]) -> float:
    """Return the time until the last pod has its images."""
    kinds = {item.task.pod.preferences.images for item in placed}
    missing = {images: missing_bytes(images, session.ledger) for images in kinds}
    size: int = max(missing[a.task.pod.preferences.images].item(a.holding.row) for a in placed)
    return size / session.config.pull_bytes_per_s
