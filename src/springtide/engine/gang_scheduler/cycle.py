"""The gang scheduler: one cycle turns a snapshot into assignments and evictions."""

from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager

from springtide.engine.gang_scheduler.allocate import allocate
from springtide.engine.gang_scheduler.faults import reschedule_faults
from springtide.engine.gang_scheduler.history import History
from springtide.engine.gang_scheduler.session import PolicyFactory, Session
from springtide.engine.placement.classes import PodClassifier
from springtide.engine.placement.tables import ClassTables
from springtide.model.gang_job import CycleResult, GangInput

Action = Callable[[Session], None]


class GangScheduler:
    """Runs cycles and keeps their history. The caller carries out the decisions."""

    def __init__(self, policy_for: PolicyFactory, actions: Sequence[Action] = (allocate,)) -> None:
        self._policy_for = policy_for
        self._actions = actions
        self.history = History()
        self.cache = self.history.cache

    def run_cycle(
        self, gang_input: GangInput, tables: ClassTables, classifier: PodClassifier, *, now_s: float
    ) -> CycleResult:
        """Handle faults, then run the actions in order. The ledger is left unchanged."""
        with self.session(gang_input, tables, classifier, now_s=now_s) as session:
            external_faults = reschedule_faults(session)
            for action in self._actions:
                action(session)
            return CycleResult(
                assignments=tuple(session.assignments.values()),
                evictions=tuple(session.evictions),
                waiting=session.waiting,
                external_faults=tuple(external_faults),
                nominations=session.nominations,
                due_s=session.due_s,
                blockers=session.blockers,
            )

    @contextmanager
    def session(
        self, gang_input: GangInput, tables: ClassTables, classifier: PodClassifier, *, now_s: float
    ) -> Iterator[Session]:
        """Open a session whose changes are reverted on exit."""
        self.history.observe(gang_input, now_s, tables.ledger.rows)
        session = Session(
            gang_input,
            tables,
            classifier,
            policy_for=self._policy_for,
            history=self.history,
            now_s=now_s,
        )
        with session.trial():
            session.hold_gone_pods()
            yield session
