"""The gang scheduler: one cycle turns a snapshot into assignments and evictions."""

from collections.abc import Iterator
from contextlib import contextmanager
from enum import Enum, auto
from itertools import chain

from springtide.engine.gang_scheduler.allocation import Allocation
from springtide.engine.gang_scheduler.evictions import Preemptor
from springtide.engine.gang_scheduler.explain import explain_waits, find_blockers
from springtide.engine.gang_scheduler.faults import restart_faulty_jobs
from springtide.engine.gang_scheduler.history import History
from springtide.engine.gang_scheduler.job_queue import order_jobs
from springtide.engine.gang_scheduler.kept_room import KeptRoom
from springtide.engine.gang_scheduler.lookahead import Lookahead
from springtide.engine.gang_scheduler.move_plan import plan_moves
from springtide.engine.gang_scheduler.moves import PLAN_INTERVAL_S, Mover
from springtide.engine.gang_scheduler.partial_gangs import PartialGangs
from springtide.engine.gang_scheduler.result import CycleResult
from springtide.engine.gang_scheduler.session import PolicyFactory, Session
from springtide.engine.gang_scheduler.updates import Updates
from springtide.engine.placement.classes import PodClassifier
from springtide.engine.placement.tables import ClassTables
from springtide.model.gang_job import GangInput


class Purpose(Enum):
    """What the cycles are for. All purposes have the same steps and settings, except as noted."""

    LIVE = auto()
    SIMULATION = auto()
    """Cycles are far apart, so each one looks for replicas to move."""
    REPORT = auto()
    """A single cycle, which waits for no further pods and finds what would let each job start."""


class GangScheduler:
    """Runs cycles, and keeps the state that outlives one. The settings are part of the input."""

    def __init__(self, policy_for: PolicyFactory, purpose: Purpose) -> None:
        self.history = History()
        self.mover = Mover(0 if purpose is Purpose.SIMULATION else PLAN_INTERVAL_S)
        self.lookahead = Lookahead()
        self._policy_for = policy_for
        self._is_report = purpose is Purpose.REPORT
        self._partial_gangs = PartialGangs()
        self._updates = Updates()
        self._room = KeptRoom()
        self._preemptor = Preemptor(self._room, self._updates, waits_for_pods=not self._is_report)

    def run_cycle(
        self, gang_input: GangInput, tables: ClassTables, classifier: PodClassifier, *, now_s: float
    ) -> CycleResult:
        """Return the decisions of one cycle. The ledger is left unchanged."""
        with self.session(gang_input, tables, classifier, now_s=now_s) as session:
            return self._run_steps(session)

    @contextmanager
    def session(
        self, gang_input: GangInput, tables: ClassTables, classifier: PodClassifier, *, now_s: float
    ) -> Iterator[Session]:
        """Open a session whose changes are reverted on exit."""
        history, policy_for = self.history, self._policy_for
        history.observe(gang_input, now_s, tables.ledger.rows)
        session = Session(
            gang_input, tables, classifier, policy_for=policy_for, history=history, now_s=now_s
        )
        with session.trial():
            session.occupy_unlisted()
            yield session

    def _run_steps(self, session: Session) -> CycleResult:
        result, room, updates = CycleResult(), self._room, self._updates
        jobs, clock, waiting = session.jobs, session.clock, result.waiting

        # 1. Restart the broken gangs first: their pending pods must not start beside pods that go.
        result.external_faults = restart_faulty_jobs(session, result.evictions, waiting)
        result.outdated_marks = self._partial_gangs.release(jobs, session.config, clock, result)
        # 2. Follow up on earlier evictions, so that no pod is evicted for room that is being freed.
        room.reservations.observe(session, result)
        # 3. Set aside the surge pods that no update needs, before they count as a queue's demand.
        updates.set_aside_surplus(jobs, session.input, room.reservations.plans, clock)
        result.surplus, result.undecided = updates.surplus_uids, updates.undecided
        # 4. Divide the cluster between the queues, and put the pending jobs in order.
        queue = order_jobs(session, result.evictions, waiting)
        result.accounts = queue.shares.accounts[1:]
        # 5. Keep the room that jobs have claimed, before any other job can take it.
        room.keep(session, queue)
        # 6. Start the jobs that fit without an eviction. Surge pods get only what is left.
        allocation = Allocation(session, queue, room, result)
        allocation.start_jobs()
        result.blockers = allocation.start_surplus(updates.surplus)
        # 7. Let the starved jobs claim nodes now, so that a later job cannot evict its way past them.
        lacking = allocation.jobs_lacking_room()
        room.starvation.update(session, queue.shares, lacking, waiting)
        # 8. Preempt and reclaim for the jobs that still lack room, and expect no new node.
        obstacles = self._preemptor.make_room(session, queue, lacking, result)
        # 9. Publish the claims, which are final now, as records and as nominations on the pods.
        room.publish(session, queue.shares, result)
        # 10. Prepare for the jobs that still wait. This must not take room from an earlier step.
        if self._is_report:
            result.blockers |= find_blockers(session, waiting, result.claims)
            deployments = session.input.deployments or {}
            plans = plan_moves(session, queue.shares, room.starvation, result, deployments)
            result.new_moves = list(chain(*plans))
        else:
            self.mover.update(session, queue.shares, room.starvation, result)
            self.lookahead.update(session, result)
        # 11. Word the reasons last, because any step can still change why a job waits.
        explain_waits(session, queue, room.reservations, obstacles, result)

        if session.assignments or result.evictions:
            clock.wake_soon()
        result.assignments, result.due_s = tuple(session.assignments.values()), clock.due_s
        return result
