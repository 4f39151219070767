"""Starts a PodGroup only if its `minResources` are free, and keeps them for its later pods.

What a PodGroup lacks is occupied by *placeholders*, which exist only in the ledger, and is charged
to its queue. They are placed again in every cycle, before any other job, so nothing has to be
remembered. Accelerators are kept on nodes that fit the last accelerator pod, or on any nodes if
there is none yet. A running gang that has lost ranks keeps room for them in the same way.
"""

from collections import Counter
from collections.abc import Container, Iterator
from functools import partial
from itertools import count

import numpy as np
from msgspec.structs import replace

from springtide.base.resource_names import CPU
from springtide.engine.gang_scheduler.allocate import (
    UNEXPLAINED,
    allocate_job,
    explain_shortage,
    missing_pods,
)
from springtide.engine.gang_scheduler.columns import NO_FIT
from springtide.engine.gang_scheduler.lost_rank_places import places_of_lost_ranks
from springtide.engine.gang_scheduler.policy import InvalidJobError
from springtide.engine.gang_scheduler.queues import (
    QueueShares,
    free_by_row,
    min_resources,
    requested,
    unbound,
)
from springtide.engine.gang_scheduler.session import Session
from springtide.model.gang_job import Assignment, Job, Task, Waiting, WaitReason
from springtide.model.ledger import Holding
from springtide.model.resources import Amounts, format_amount
from springtide.model.room_claim import ClaimReason, RoomClaim

Started = tuple[tuple[Assignment, ...], Waiting | None]


def keeps_room(session: Session, job: Job) -> bool:
    """Return whether a job may have placeholders."""
    has_minimum = bool(job.group and job.group.min_resources)
    return has_minimum or job.key in session.history.lost_ranks.losses


def keep_placeholders(session: Session, shares: QueueShares, preemptors: Container[str]) -> None:
    """Place the placeholders of all started jobs. The `preemptors` keep even a part of their room."""
    for job in session.jobs.values():
        has_minimum = job.group and job.group.min_resources and job.queue in shares.by_name
        if has_minimum and job.key not in session.history.lost_ranks.losses:
            keep(session, shares, job, is_partial=job.key in preemptors)
    keep_lost_ranks(session, shares)


def keep_lost_ranks(session: Session, shares: QueueShares) -> None:
    """Place the placeholders of the running gangs that have lost ranks."""
    for gang in gangs_with_lost_ranks(session):
        if not shares.problem(gang):
            keep(session, shares, gang)


def gangs_with_lost_ranks(session: Session) -> list[Job]:
    """Return the running gangs that have lost ranks, by priority and age."""
    gangs = [session.jobs[key] for key in session.history.lost_ranks.losses]
    return sorted(gangs, key=lambda gang: gang.sort_key)


def placeholder_claims(session: Session) -> Iterator[RoomClaim]:
    """Yield a claim for each job that has lost ranks, or has placeholders for its `minResources`."""
    losses, names = session.history.lost_ranks.losses, session.ledger.names
    jobs = [job for job in session.jobs.values() if keeps_room(session, job)]
    for job in sorted(jobs, key=lambda job: job.sort_key):
        nodes = frozenset(names[holding.row] for holding in kept(session, job))
        if loss := losses.get(job.key):
            reason = ClaimReason.LOST_RANKS
            yield RoomClaim(holder=job.key, reason=reason, nodes=nodes, until_s=loss.until_s)
        elif nodes:
            yield RoomClaim(holder=job.key, reason=ClaimReason.MIN_RESOURCES, nodes=nodes)


def start_job(session: Session, shares: QueueShares, job: Job, *, explain: bool = True) -> Started:
    """Place the pods that the queue and the cluster allow, and return why the others wait.

    The caller charges the placed pods to the queue.
    """
    if not keeps_room(session, job):
        return _place(session, shares, job, explain=explain)
    session.fork()
    release_kept(session, shares, job)
    placed, waiting = _place(session, shares, job, explain=explain)
    if placed:
        tasks = [item.task for item in placed]
        shares.charge(job, tasks)
        shortage = keep(session, shares, job)
        shares.charge(job, tasks, -1)
        if shortage and not job.running:
            placed, waiting = (), shortage
    if placed:
        session.commit()
    else:
        session.revert()
    return placed, waiting


def keep(
    session: Session, shares: QueueShares, job: Job, *, is_partial: bool = False
) -> Waiting | None:
    """Keep room for what a started job lacks of its `minResources`, or return why that fails.

    With `is_partial`, whatever is free is kept even if that is too little.
    """
    release_kept(session, shares, job)
    placed = [task for task in job.tasks if session.row_of(task) is not None]
    if job.key in session.history.lost_ranks.losses and 0 < len(placed) < job.minimum:
        _place_lost_ranks(session, shares, replace(job, running=tuple(placed)))
        return None
    # The minimum of a staged gang rises with the first pod of a role, before the others exist.
    is_short = len(job.tasks) < job.minimum and not (job.group and job.group.stages)
    if not placed or job.succeeded or job.error or is_short:
        return None
    lacking = Counter(
        {name: size - requested(placed, name) for name, size in min_resources(job.group).items()}
    )
    if not (lacking := +lacking):
        return None
    if limit := shares.exceeded(job, lacking):
        return Waiting(WaitReason.QUEUE, f"{limit}, which leaves too little for spec.minResources")
    session.fork()
    _Placeholders(session, shares, job, lacking).place()
    if lacking and not is_partial:
        session.revert()
        short = ", ".join(f"{format_amount(*item)} {item[0]}" for item in lacking.items())
        return Waiting(WaitReason.RESOURCES, f"spec.minResources exceed what is free by {short}")
    session.commit()
    return None


def kept(session: Session, job: Job) -> list[Holding]:
    """Return the placeholders of a job."""
    holdings: list[Holding] = []
    for index in count():
        if (holding := session.ledger.holdings.get(_uid(job, index))) is None:
            break
        holdings.append(holding)
    return holdings


def release_kept(session: Session, shares: QueueShares, job: Job) -> None:
    """Free the placeholders of a job."""
    for holding in kept(session, job):
        session.release(holding.uid)
        _charge(session, shares, job, dict(holding.amounts), -1)


def _place_lost_ranks(session: Session, shares: QueueShares, job: Job) -> None:
    for index, item in enumerate(places_of_lost_ranks(session, shares, job)):
        holding = Holding(
            uid=_uid(job, index),
            row=item.holding.row,
            amounts=tuple(item.task.amounts.items()),
            device_claims=item.holding.device_claims,
        )
        session.occupy(holding, item.grant)
        _charge(session, shares, job, item.task.amounts, 1)


def _place(session: Session, shares: QueueShares, job: Job, *, explain: bool) -> Started:
    admitted, limit = shares.admit(job)
    if limit and (not admitted.pending or missing_pods(job, admitted.pending)):
        return (), Waiting(WaitReason.QUEUE, limit)
    placed = allocate_job(session, admitted, explain=explain)
    if isinstance(placed, Waiting):
        return (), placed
    if len(placed) < len(admitted.pending):
        return placed, explain_shortage(session, job) if explain else UNEXPLAINED
    return placed, Waiting(WaitReason.QUEUE, limit) if limit else None


class _Placeholders:
    """Places one job's placeholders, and subtracts from `lacking` what has found room."""

    def __init__(
        self, session: Session, shares: QueueShares, job: Job, lacking: Counter[str]
    ) -> None:
        self._session = session
        self._shares = shares
        self._job = job
        self._lacking = lacking
        self._rows: list[int] = []

    def place(self) -> None:
        """Keep room for copies of the job's last accelerator pod, then whatever else is lacking."""
        session, job = self._session, self._job
        usable = np.ones(session.ledger.count, np.bool_)
        if worker := next((unbound(task) for task in reversed(job.tasks) if task.count), None):
            try:
                usable = session.evaluate(job, worker).usable()
            except InvalidJobError:
                return
            self._copy(worker)
            if self._lacks_copies(worker):
                return
        # Extended resources come first, so that CPU and memory are kept on the same nodes.
        for name in sorted(self._lacking, key=lambda name: "/" not in name):
            free = free_by_row(session, name, is_accelerator=name == job.resource)
            if name == job.resource:
                free *= usable
            for row in dict.fromkeys([*self._rows, *np.argsort(-free, kind="stable").tolist()]):
                if name in self._lacking and free[row]:
                    self._occupy(row, {name: free.item(row)})

    def _copy(self, task: Task) -> None:
        while self._lacking[self._job.resource] >= task.count:
            scores = self._session.scores(self._job, task)
            if scores.item(row := int(scores.argmax())) == NO_FIT:
                return
            self._occupy(row, {**task.amounts, self._job.resource: task.count})

    def _lacks_copies(self, task: Task) -> bool:
        """Return whether the amounts still lacking are those of whole pods like this one."""
        copies, rest = divmod(self._lacking[self._job.resource], task.count)
        cpu = copies * requested((task,), CPU)
        return copies > 0 and not rest and self._lacking.get(CPU, cpu) >= cpu

    def _occupy(self, row: int, available: Amounts) -> None:
        amounts = self._lacking & Counter(available)
        self._lacking -= amounts
        uid = _uid(self._job, len(self._rows))
        self._rows.append(row)
        pairs, account = tuple(amounts.items()), self._session.account
        claims = tuple(claim for name, size in pairs for claim in account(name).claims(row, size))
        self._session.occupy(Holding(uid=uid, row=row, amounts=pairs, device_claims=claims))
        _charge(self._session, self._shares, self._job, amounts, 1)


def _uid(job: Job, index: int) -> str:
    return f"{job.key}/minResources/{index}"


def _charge(session: Session, shares: QueueShares, job: Job, amounts: Amounts, sign: int) -> None:
    shares.charge_amounts(job, amounts, sign)
    session.on_revert(partial(shares.charge_amounts, job, amounts, -sign))
