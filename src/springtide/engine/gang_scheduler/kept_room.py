"""Runs the features that keep room for a job. Each of them states that room as `RoomClaim`s.

A claim takes effect in one of two ways. A claim on a part of a node occupies that part in the
ledger. A claim on whole nodes bars some jobs from the nodes, through `Job.claims`.
"""

from collections.abc import Callable, Iterable, Sequence

from springtide.engine.gang_scheduler.job_queue import JobQueue
from springtide.engine.gang_scheduler.min_resources import keep_placeholders, placeholder_claims
from springtide.engine.gang_scheduler.queues import QueueShares
from springtide.engine.gang_scheduler.reservations import Reservations
from springtide.engine.gang_scheduler.result import CycleResult
from springtide.engine.gang_scheduler.return_hold import (
    UnusableReturnHolds,
    home_claims,
    nominate_previous_nodes,
)
from springtide.engine.gang_scheduler.session import Session
from springtide.engine.gang_scheduler.starvation import Starvation
from springtide.engine.gang_scheduler.turns import behind_turns, keep_turns
from springtide.model.room_claim import RoomClaim
from springtide.model.workload_record import Home

type RoomKeeper = Callable[[Session], Iterable[RoomClaim]]
"""Returns the claims that one feature has at the end of a cycle."""


class KeptRoom:
    """The features that keep room for jobs. `pull_waits` and `turns` last for one cycle."""

    def __init__(self) -> None:
        self.reservations = Reservations()
        self.starvation = Starvation()
        self.pull_waits: list[RoomClaim] = []
        self.turns: Sequence[Home] = ()
        self._unusable = UnusableReturnHolds()
        self._keepers: Sequence[RoomKeeper] = (
            self.reservations.claims,
            home_claims,
            placeholder_claims,
            self.starvation.claims,
            lambda _: self.pull_waits,
        )

    def keep(self, session: Session, queue: JobQueue) -> None:
        """Put the claims into effect, except those of `return-hold`, which the session applies."""
        reservations, shares = self.reservations, queue.shares
        if session.input.nominations:
            reservations.inherit(session, queue.jobs)
            self.starvation.inherit(session, shares, queue.jobs)
        self.starvation.observe([job for job in queue.jobs if job.key not in reservations.plans])
        self.pull_waits.clear()
        # 1. Preemptors go first, or the evictions for them would have been in vain.
        reservations.restore(session, shares, queue.jobs)
        # Whoever took these placements would bind only in the next cycle, and could lose them too.
        queue.binding |= session.assignments.keys()
        # 2. Started gangs go next, because their devices idle until their other pods have room.
        keep_placeholders(session, shares, reservations.preemptors)
        # 3. An evicted gang keeps its turn only if it fits into what is left.
        self.turns = keep_turns(session, shares)
        if self.turns:
            queue.jobs = [behind_turns(job, self.turns, session.history) for job in queue.jobs]
            session.jobs |= {job.key: job for job in queue.jobs}

    def publish(self, session: Session, shares: QueueShares, result: CycleResult) -> None:
        """Add the claims and nominations to the result, and ask for a cycle when a claim ends."""
        result.claims = [claim for keeper in self._keepers for claim in keeper(session)]
        for claim in result.claims:
            session.clock.wake_at(claim.until_s)
        result.reserved = [item for plan in self.reservations.plans.values() for item in plan]
        result.nominations |= nominate_previous_nodes(session, result.waiting)
        result.nominations = self.starvation.nominations(session) | result.nominations
        self._unusable.release(session, shares, result.waiting)
