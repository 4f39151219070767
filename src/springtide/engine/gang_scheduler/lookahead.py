"""Prepares the nodes on which waiting gangs are expected to start.

A gang that was evicted for inference can wait for hours. Meanwhile the replicas on its nodes can be
made the first to go in a scale-in, and its image can be pulled. Neither idles a device nor evicts.
"""

from collections import defaultdict
from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from math import inf
from typing import Final

from msgspec.structs import replace

from springtide.engine.gang_scheduler.allocate import allocate_job
from springtide.engine.gang_scheduler.image_disks import ImageDisks
from springtide.engine.gang_scheduler.likely_nodes import Pull, likely_nodes
from springtide.engine.gang_scheduler.result import CycleResult
from springtide.engine.gang_scheduler.scale_in import GANGS_MAX, deletion_costs
from springtide.engine.gang_scheduler.services import is_service
from springtide.engine.gang_scheduler.session import Session
from springtide.model.gang_job import Assignment, Job, Waiting, WaitReason

_DEFER_S_MAX: Final = 30
"""The longest that looking ahead is put off while cycles bind or evict pods."""
_BACKOFF_S: Final = 900
_BACKOFF_S_MAX: Final = 24 * 3600
_WAITS: Final = {
    WaitReason.RESOURCES,
    WaitReason.TOPOLOGY,
    WaitReason.QUEUE,
    WaitReason.RETURN_WAIT,
}


class Lookahead:
    """Chooses pod deletion costs and image pulls. The session is left unchanged."""

    def __init__(self) -> None:
        self.limiter = PullLimiter()
        self._costs: Mapping[str, int] = {}
        self._busy_s = inf

    def update(self, session: Session, result: CycleResult) -> None:
        """Add to the result the costs that replicas should have, and the images that nodes lack."""
        config = session.config
        if session.assignments or result.evictions:
            self._busy_s = min(self._busy_s, session.now_s)
            if session.now_s < self._busy_s + _DEFER_S_MAX:
                result.deletion_costs = self._costs
                return
        self._costs, self._busy_s = {}, inf
        if not (config.prefer_previous_node and (config.steers_scale_in or config.pre_pulls_max)):
            return
        gangs = _waiting_gangs(session, result.waiting)
        plans = _expected_placements(session, gangs) if gangs else []
        wanted = {plan[0].job: {item.node for item in plan} for plan in plans}
        wanted |= _homes_without_pods(session)
        if config.steers_scale_in:
            holds = session.history.evicted.return_holds
            self._costs = deletion_costs(session.jobs.values(), wanted, holds)
            result.deletion_costs = self._costs
        if config.pre_pulls_max:
            self._choose_pulls(session, likely_nodes(session, gangs, plans), result)

    def _choose_pulls(self, session: Session, likely: Iterable[Pull], result: CycleResult) -> None:
        disks = ImageDisks(session)
        for item in likely:
            row, images = session.ledger.rows[item.node], item.task.pod.preferences.images
            if not disks.missing(row, images):
                self.limiter.reset(item)
            elif refusal := disks.reserve(row, images):
                result.refused_pulls.setdefault(item.job, f"{item.node}: {refusal}")
            else:
                result.pulls.append(item)


class PullLimiter:
    """Allows one pull per node. An image that stays missing there is retried ever more rarely."""

    def __init__(self) -> None:
        self._attempts: dict[tuple[str, frozenset[str]], tuple[float, float]] = {}

    def start(
        self, wanted: Iterable[Pull], busy: Collection[str], limit: int, now_s: float
    ) -> list[Pull]:
        """Return the pulls to begin. With those on `busy` nodes, at most `limit` run at once."""
        self._attempts = {
            key: (at_s, backoff_s)
            for key, (at_s, backoff_s) in self._attempts.items()
            if now_s < at_s + 2 * _BACKOFF_S_MAX
        }
        started: dict[str, Pull] = {}
        for item in wanted:
            key = item.node, frozenset(item.task.pod.preferences.images)
            at_s, backoff_s = self._attempts.get(key, (now_s, 0))
            is_free = item.node not in busy and item.node not in started
            if is_free and now_s >= at_s + backoff_s and len(busy) + len(started) < limit:
                started[item.node] = item
                self._attempts[key] = now_s, min(2 * backoff_s or _BACKOFF_S, _BACKOFF_S_MAX)
        return list(started.values())

    def adopt(self, node: str, images: Iterable[str], now_s: float) -> None:
        """Note the end of a pull, which an earlier process may have begun."""
        key = node, frozenset(images)
        self._attempts[key] = now_s, self._attempts.get(key, (0, _BACKOFF_S))[1]

    def reset(self, item: Pull) -> None:
        """Forget the back-off once a node lists the images, so that a later pull starts at once."""
        self._attempts.pop((item.node, frozenset(item.task.pod.preferences.images)), None)


def _waiting_gangs(session: Session, waiting: Mapping[str, Waiting]) -> list[Job]:
    """Return the first waiting gangs or, only if there are none, the first single pods.

    Each single pod would take room on a disk, and a node from a gang's expected place.
    """
    jobs = [
        job
        for job in session.jobs.values()
        if job.key in waiting
        and waiting[job.key].reason in _WAITS
        and job.resource
        and job.pending
        and not job.running
        and not is_service(job.pending[0].pod)
        and not _has_final_places(session, job, waiting[job.key])
    ]
    jobs.sort(key=lambda job: job.sort_key)
    return ([job for job in jobs if job.minimum > 1] or jobs)[:GANGS_MAX]


def _has_final_places(session: Session, job: Job, waiting: Waiting) -> bool:
    """Return whether a job's pods have nodes, other than a fallback for busy previous nodes."""
    if waiting.reason is WaitReason.RETURN_WAIT:
        return False
    return any(session.row_of(task) is not None for task in job.pending)


def _homes_without_pods(session: Session) -> Iterator[tuple[str, set[str]]]:
    """Yield the nodes of the evicted gangs whose controllers have yet to create their pods."""
    for key, home in session.history.evicted.homes.items():
        job = session.jobs.get(key)
        if home.wanted.minimum > max(len(job.pending) if job else 0, 1):
            yield key, set(home.nodes.values())


def _expected_placements(session: Session, gangs: Sequence[Job]) -> list[Sequence[Assignment]]:
    """Return where the gangs start once enough replicas and single pods have left."""
    leaving: dict[int, list[str]] = defaultdict(list)
    for job in session.jobs.values():
        for task in job.tasks if job.minimum == 1 else ():
            if task.count and (row := session.row_of(task)) is not None:
                leaving[row].append(task.pod.uid)
    with session.trial():
        for item in session.departures:
            session.release(item.uid)
        # A gang's fallback places may lie in another gang's home. The other gang would then be
        # expected elsewhere, and the scale-in would free nodes that neither gang wants.
        for gang in gangs:
            for task in gang.pending:
                session.release(task.pod.uid)
        return [plan for gang in gangs if (plan := _place(session, gang, leaving))]


def _place(session: Session, gang: Job, leaving: dict[int, list[str]]) -> Sequence[Assignment]:
    """Place a gang by emptying its previous nodes, then as few others as needed, emptiest first."""
    previous = set(session.preference(gang).rows.values())
    fit, warm = session.evaluate(gang, gang.pending[-1]), session.has_image(gang.pending[-1])
    rows = sorted(
        (row for row in leaving if not fit.is_excluded(row)),
        key=lambda row: (row not in previous, not warm[row], len(leaving[row])),
    )

    plan: Sequence[Assignment] | Waiting = ()
    with session.trial():
        cleared, step = 0, len(previous.intersection(rows))
        while True:
            for row in rows[cleared : cleared + step]:
                for uid in leaving[row]:
                    session.release(uid)
            cleared += step
            # Without an owner, the gang keeps its preference but does not wait for `return-hold`.
            plan = allocate_job(session, replace(gang, owner=""), explain=False)
            if not isinstance(plan, Waiting):
                break
            if cleared >= len(rows):
                return ()
            step = max(len(gang.pending) - len(session.candidates(gang, gang.pending[-1])), 1)
            step = max(step, cleared // 4)
    for item in plan:
        for uid in leaving.pop(item.holding.row, ()):
            session.release(uid)
        session.assume(item)
    return plan
