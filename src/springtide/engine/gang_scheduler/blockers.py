"""Finds the reservations that keep a job off free nodes. It takes trials, so only reports do it."""

from collections.abc import Hashable, Iterator, Set
from typing import Final

from msgspec.structs import replace

from springtide.base.formatting import join_truncated
from springtide.engine.gang_scheduler.allocate import allocate_job
from springtide.engine.gang_scheduler.lost_rank_places import describe_lost_ranks
from springtide.engine.gang_scheduler.min_resources import kept
from springtide.engine.gang_scheduler.reservations import unplaced
from springtide.engine.gang_scheduler.session import Session
from springtide.engine.gang_scheduler.starvation import Starvation
from springtide.model.gang_job import NODE_SHORTAGES, Blocker, Job, Waiting

_OUTRANK: Final = "give this job a higher priority"


def find_blockers(session: Session, starvation: Starvation) -> None:
    """Add a blocker for each waiting job that would fit if nothing were reserved."""
    evicted, losses = session.history.evicted, session.history.lost_ranks.losses
    has_places = any(home.preemption.places for home in evicted.homes.values())
    if not (evicted.holding or has_places or losses or starvation.holds):
        return
    kept_nodes = {}
    with session.trial():
        for key in losses:
            holdings = kept(session, session.jobs[key])
            kept_nodes[key] = {session.ledger.names[holding.row] for holding in holdings}
            for holding in holdings:
                session.release(holding.uid)
        for job, nodes in _places_without_holds(session):
            found = list(_blockers(session, starvation, kept_nodes, job, nodes))
            if found:
                text = "; ".join(blocker.text for blocker in found[:2])
                session.blockers[job.key] = Blocker(text, found[0].remedy)


def _places_without_holds(session: Session) -> Iterator[tuple[Job, Set[str]]]:
    evicted = session.history.evicted
    reasons = {home.reservation for home in evicted.homes.values()}
    places: dict[Hashable, set[str]] = {}
    for key, waiting in session.waiting.items():
        job = unplaced(session, session.jobs[key])
        if waiting.reason not in NODE_SHORTAGES or not job.pending:
            continue
        job = replace(job, excluded=tuple(item for item in job.excluded if item[1] not in reasons))
        kinds = tuple([session.evaluate(job, task) for task in job.pending])
        shape: Hashable = key
        if not (job.running or job.topology or job.role_minimums or key in evicted.homes):
            shape = kinds, job.minimum, repr(session.policy(job))
        if shape not in places:
            with session.trial():
                placed = allocate_job(session, job, explain=False)
            places[shape] = set() if isinstance(placed, Waiting) else {a.node for a in placed}
        yield job, places[shape]


def _blockers(
    session: Session,
    starvation: Starvation,
    kept_nodes: dict[str, set[str]],
    job: Job,
    nodes: Set[str],
) -> Iterator[Blocker]:
    """Yield the reservations of other jobs on these nodes."""
    barred = {reason: names for names, reason in session.jobs[job.key].excluded}
    for home in session.history.evicted.homes.values():
        if held := nodes & barred.get(home.reservation, frozenset()):
            remedy = f"suspend or delete {_name(home.wanted.workload)}, or {_OUTRANK}"
            if home.is_held:
                remedy += ", or remove return-hold from the gang scheduler's settings"
            yield Blocker(f"{_these_are(held)} {home.reservation}", remedy)
    for key, names in kept_nodes.items():
        if key != job.key and (held := nodes & names):
            yield Blocker(
                describe_lost_ranks(session, key, held),
                f"suspend or delete {_name(session.jobs[key].workload)}, or {_OUTRANK}",
            )
    for key, hold in starvation.holds.items():
        if key != job.key and (held := nodes & hold.nodes):
            yield Blocker(
                f"{_these_are(held)} {hold.exclusion[1]} until that job starts",
                f"{_OUTRANK}, or raise starvation-timeout in the gang scheduler's settings",
            )


def _name(workload: str) -> str:
    return workload.replace("/", " ", 1)


def _these_are(nodes: Set[str]) -> str:
    names = join_truncated(sorted(nodes))
    return f"node {names} is" if len(nodes) == 1 else f"nodes {names} are"
