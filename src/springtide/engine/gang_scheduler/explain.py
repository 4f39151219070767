"""Writes the message that says why each job waits, from the facts that a cycle has collected."""

from collections.abc import Hashable, Iterator, Mapping, Sequence, Set
from typing import Final

from msgspec.structs import replace

from springtide.base.formatting import join_truncated
from springtide.engine.gang_scheduler.allocate import allocate_job
from springtide.engine.gang_scheduler.evictions import Obstacles
from springtide.engine.gang_scheduler.job_queue import JobQueue
from springtide.engine.gang_scheduler.lost_rank_places import may_take_room
from springtide.engine.gang_scheduler.min_resources import kept
from springtide.engine.gang_scheduler.reservations import Reservations, unplaced
from springtide.engine.gang_scheduler.result import CycleResult
from springtide.engine.gang_scheduler.session import Session
from springtide.engine.gang_scheduler.updates import SURPLUS
from springtide.model.gang_job import (
    EVICTED_PODS_OF,
    NODE_SHORTAGES,
    Blocker,
    GonePod,
    Job,
    Waiting,
)
from springtide.model.room_claim import ClaimReason, RoomClaim

_UNDECIDED: Final = "it evicts nothing for now, because the Deployment of its update was not read"
_OUTRANK: Final = "give this job a higher priority"
_OF_HOMES: Final = (ClaimReason.RETURN_HOLD, ClaimReason.TURN)
_BLOCKING: Final = (*_OF_HOMES, ClaimReason.LOST_RANKS, ClaimReason.STARVATION)


def explain_waits(
    session: Session,
    queue: JobQueue,
    reservations: Reservations,
    obstacles: Obstacles,
    result: CycleResult,
) -> None:
    """Complete the messages in `result.waiting`, and add the budgets to `result.blockers`."""
    victims = reservations.victims_by_node(session.jobs.values())
    lost_ranks = [claim for claim in result.claims if claim.reason is ClaimReason.LOST_RANKS]
    queued, undecided = {job.key: job for job in queue.jobs}, set()
    for job in obstacles.lacking if result.undecided else ():
        if any(task.pod.uid in result.undecided for task in job.pending):
            undecided.add(job.key)
    for key, budgets in obstacles.budgets.items():
        result.blockers.setdefault(key, _budget_blocker(budgets))
    for key, waiting in result.waiting.items():
        parts = [waiting.message]
        if waiting.awaited:
            parts = [_awaited_pods(waiting.awaited, victims, session.input.gone_pods)]
        elif waiting.behind:
            parts = [
                f"{waiting.message}, after the starved job {join_truncated(list(waiting.behind))}"
            ]
        # Notes on evictions apply only if the job still waits for the same shortage.
        if obstacles.shortages.get(key) is waiting:
            if result.blockers.get(key) is SURPLUS:
                parts.append(SURPLUS.text)
            if key in undecided:
                parts.append(_UNDECIDED)
            parts += _eviction_notes(key, obstacles)
        if lost_ranks and key in queued and waiting.reason in NODE_SHORTAGES:
            parts += _lost_rank_notes(session, queue, queued[key], lost_ranks)[:1]
        result.waiting[key] = Waiting(waiting.reason, "; ".join(parts))


def _awaited_pods(
    nodes: Sequence[str], victims: Mapping[str, Set[str]], gone_pods: Sequence[GonePod]
) -> str:
    jobs = sorted({key for node in nodes for key in victims.get(node, ())})
    pods = EVICTED_PODS_OF + join_truncated(jobs) if jobs else "other pods"
    message = f"waiting for {pods} to leave {join_truncated(list(nodes))}"
    if claims := sorted(claim for pod in gone_pods if pod.node in nodes for claim in pod.claims):
        message += f"; Kubernetes has yet to deallocate the claims {join_truncated(claims)}"
    return message


def _eviction_notes(key: str, obstacles: Obstacles) -> Iterator[str]:
    if node_wait := obstacles.node_waits.get(key):
        if node_wait.is_delay:
            yield "it evicts nothing until eviction-delay has passed"
        else:
            yield "it evicts nothing while new nodes start"
    if budgets := obstacles.budgets.get(key):
        yield _budget_blocker(budgets).text
    if young := obstacles.young.get(key):
        yield f"evictions wait for the minimum run time of {join_truncated(sorted(young))}"


def _budget_blocker(budgets: Set[str]) -> Blocker:
    name = f"PodDisruptionBudget {join_truncated(sorted(budgets))}"
    remedy = f"delete {name}, or let it allow the eviction of a whole job"
    if len(budgets) > 1:
        remedy += ". Kubernetes never evicts a pod that two budgets select"
    return Blocker(f"{name} forbids the eviction that would make room", remedy)


def _lost_rank_notes(
    session: Session, queue: JobQueue, job: Job, claims: Sequence[RoomClaim]
) -> list[str]:
    """Describe the room kept for lost ranks that a job may not take. Filters see only used room."""
    kind, rows, notes = session.evaluate(job, job.pending[-1]), session.ledger.rows, []
    for claim in claims:
        gang = session.jobs[claim.holder]
        if gang.key == job.key or may_take_room(session, queue.shares, job, gang):
            continue
        if nodes := {node for node in claim.nodes if not kind.is_excluded(rows[node])}:
            notes.append(_claim_blocker(claim, nodes, gang.workload).text)
    return notes


def find_blockers(
    session: Session, waiting: Mapping[str, Waiting], claims: Sequence[RoomClaim]
) -> dict[str, Blocker]:
    """Return a blocker for each job that would fit if other jobs had not claimed the nodes.

    Each job takes a trial placement, so only reports ask for this.
    """
    claims, blockers = [claim for claim in claims if claim.reason in _BLOCKING], {}
    if not claims:
        return {}
    workloads = {key: job.workload for key, job in session.jobs.items()}
    workloads |= {key: home.wanted.workload for key, home in session.history.evicted.homes.items()}
    others = [claim for claim in claims if claim.reason not in _OF_HOMES]
    with session.trial():
        for key in session.history.lost_ranks.losses:
            for holding in kept(session, session.jobs[key]):
                session.release(holding.uid)
        for job, nodes in _places_without_claims(session, waiting):
            found = []
            for claim in (*session.jobs[job.key].claims, *others):
                if claim.holder != job.key and (taken := nodes & claim.nodes):
                    found.append(_claim_blocker(claim, taken, workloads[claim.holder]))
            if found:
                text = "; ".join(blocker.text for blocker in found[:2])
                blockers[job.key] = Blocker(text, found[0].remedy)
    return blockers


def _places_without_claims(
    session: Session, waiting: Mapping[str, Waiting]
) -> Iterator[tuple[Job, Set[str]]]:
    homes, places = session.history.evicted.homes, dict[Hashable, set[str]]()
    for key, why in waiting.items():
        job = replace(unplaced(session, session.jobs[key]), claims=())
        if why.reason not in NODE_SHORTAGES or not job.pending:
            continue
        kinds = tuple([session.evaluate(job, task) for task in job.pending])
        shape: Hashable = key
        if not (job.running or job.topology or job.role_minimums or key in homes):
            shape = kinds, job.minimum, repr(session.policy(job))
        if shape not in places:
            with session.trial():
                placed = allocate_job(session, job, explain=False)
            places[shape] = set() if isinstance(placed, Waiting) else {a.node for a in placed}
        yield job, places[shape]


def _claim_blocker(claim: RoomClaim, nodes: Set[str], workload: str) -> Blocker:
    """Return why these claimed nodes are closed, and the remedy. `workload` names the claimant."""
    names = join_truncated(sorted(nodes))
    subject = f"node {names} is" if len(nodes) == 1 else f"nodes {names} are"
    remedy = f"suspend or delete {workload.replace('/', ' ', 1)}, or {_OUTRANK}"
    if claim.reason is ClaimReason.LOST_RANKS:
        subject = f"room on {names} is"
    elif claim.reason is ClaimReason.RETURN_HOLD:
        remedy += ", or remove return-hold from the gang scheduler's settings"
    elif claim.reason is ClaimReason.STARVATION:
        remedy = f"{_OUTRANK}, or raise starvation-timeout in the gang scheduler's settings"
        return Blocker(f"{subject} {claim.text} until that job starts", remedy)
    return Blocker(f"{subject} {claim.text}", remedy)
