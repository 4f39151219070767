"""Moves replicas to other nodes, step by step, to make room for waiting gangs.

A move is read from the annotation on its successor pod in every cycle, so a new leader goes on with
it. A scheduler that may not move replicas knows no Deployment, and so undoes the moves it finds.
"""

from collections.abc import Iterator, Sequence
from math import inf
from typing import Final, NamedTuple

from msgspec.structs import replace

from springtide.base.timestamps import format_timestamp, parse_timestamp
from springtide.engine.gang_scheduler.allocate import validate_job
from springtide.engine.gang_scheduler.arrivals import WAITING_FOR_PODS
from springtide.engine.gang_scheduler.clock import CycleClock
from springtide.engine.gang_scheduler.move_plan import (
    MOVES_MAX,
    Replica,
    is_ready,
    plan_moves,
    reserved_nodes,
)
from springtide.engine.gang_scheduler.queues import QueueShares
from springtide.engine.gang_scheduler.result import CycleResult
from springtide.engine.gang_scheduler.services import runs_service
from springtide.engine.gang_scheduler.session import Session
from springtide.engine.gang_scheduler.starvation import Starvation
from springtide.model.gang_job import NODE_SHORTAGES, Job, Task
from springtide.model.move import DeploymentState, Move, MoveMark, MoveStep, NewMove
from springtide.model.workload import HASH_LABEL

PLAN_INTERVAL_S: Final = 30
PLACE_S_MAX: Final = 120
"""The time limit for a successor pod to be created, and again to get its node."""
LOAD_S_MAX: Final = 3600
"""The time limit for a successor pod to become ready, from its creation."""
JOIN_S_MAX: Final = 300
"""The time limit for an available successor pod to take the replica's place."""
PAUSE_S: Final = 600
"""After a move was undone, the Deployment is left alone for this long, and then twice as long."""
_PAUSE_S_MAX: Final = 24 * 3600


class _Successor(NamedTuple):
    job: Job
    task: Task
    mark: MoveMark
    replica: Replica | None


class _Pause(NamedTuple):
    since_s: float
    until_s: float
    reason: str


class Mover:
    """Decides the next step of each move, and places successor pods. The caller does the writes.

    New moves are looked for once in `interval_s`, and only while no other move is under way.
    """

    def __init__(self, interval_s: float) -> None:
        self._moves: list[Move] = []
        self._interval_s = interval_s
        self._is_first = True
        self._planned_s = -inf
        self._unseen: list[NewMove] = []
        self._joining_s: dict[str, float] = {}  # By the successor's uid, as is `_undone`.
        self._undone: set[str] = set()
        self._pauses: dict[str, _Pause] = {}

    def update(
        self, session: Session, shares: QueueShares, starvation: Starvation, result: CycleResult
    ) -> None:
        """Add to the result the next step of each move, the moves to begin, and the pauses."""
        successors, clock = list(self._find(session)), session.clock
        self._forget(successors, clock)
        wanted = _wanted_nodes(session, result, successors) if successors else set()
        self._moves, self._is_first = result.moves, False
        for item in successors:
            step = self._next_step(session, item, is_wanted=item.mark.node in wanted)
            replica = item.replica.task.pod if item.replica else None
            result.moves.append(Move(item.mark, item.task.pod, replica, step))
        paused = {key: pause for key, pause in self._pauses.items() if clock.now_s < pause.until_s}
        result.problems = [
            f"No replica of {key} is moved until {format_timestamp(pause.until_s)}: {pause.reason}."
            for key, pause in paused.items()
        ]
        deployments, is_busy = session.input.deployments, session.assignments or result.evictions
        if not (deployments and result.waiting and self.is_idle) or is_busy:
            return
        for pause in paused.values():
            clock.wake_at(pause.until_s)
        if clock.is_before(self._planned_s + self._interval_s):
            return
        self._planned_s, holds = clock.now_s, session.history.evicted.return_holds
        movable = {
            k: state for k, state in deployments.items() if state.may_move and k not in paused
        }
        plans = plan_moves(session, shares, starvation, result, movable, return_holds=holds)
        result.new_moves = next(plans, [])[:MOVES_MAX]
        self._unseen = list(result.new_moves)

    @property
    def is_idle(self) -> bool:
        return not (self._moves or self._unseen)

    def _find(self, session: Session) -> Iterator[_Successor]:
        if not (self._is_first or self._moves or session.successors):
            return
        jobs = (*session.successors, *session.jobs.values())
        running = {task.pod.key: Replica(job, task) for job in jobs for task in job.running}
        for job in jobs:
            for task in (*job.tasks, *job.failed):
                if mark := MoveMark.of(task.pod.annotations):
                    replica = running.get(f"{task.pod.namespace}/{mark.replica}")
                    yield _Successor(job, task, mark, replica)

    def _forget(self, successors: Sequence[_Successor], clock: CycleClock) -> None:
        now_s = clock.now_s
        uids = {item.task.pod.uid for item in successors}
        self._undone &= uids
        self._joining_s = {uid: at_s for uid, at_s in self._joining_s.items() if uid in uids}
        marks = {item.mark for item in successors}
        self._unseen = [new for new in self._unseen if new.mark not in marks]
        while self._unseen and not clock.is_before(self._planned_s + PLACE_S_MAX):
            mark, pod, _ = self._unseen.pop()
            self._pause(mark.workload(pod), f"the successor of {pod.name} was not created", now_s)
        for deployment, pause in list(self._pauses.items()):
            if now_s >= pause.until_s + (pause.until_s - pause.since_s) + LOAD_S_MAX:
                del self._pauses[deployment]

    def _next_step(self, session: Session, item: _Successor, *, is_wanted: bool) -> MoveStep:
        pod, mark, now_s = item.task.pod, item.mark, session.now_s
        # 1. Once the ReplicaSet has the successor, only the mark is left.
        if pod.owner or HASH_LABEL in pod.labels:
            if item.replica is None:
                return MoveStep.UNMARK
            if now_s < self._joining_s.setdefault(pod.uid, now_s) + JOIN_S_MAX:
                return MoveStep.SHRINK
            self._pause(mark.workload(pod), f"its ReplicaSet has kept {mark.replica}", now_s)
            return MoveStep.UNMARK
        # 2. Undo a move that has failed, or has lost its reason. That decision is final.
        deployment = (session.input.deployments or {}).get(mark.workload(pod))
        min_ready_s = deployment.min_ready_s if deployment else 0
        left_s = parse_timestamp(pod.created) + min_ready_s + LOAD_S_MAX - now_s
        if pod.uid not in self._undone:
            reason = self._failure(item, left_s, now_s)
            if reason := reason or _obstacle(session, item, deployment, is_wanted=is_wanted):
                self._undone.add(pod.uid)
                self._joining_s.pop(pod.uid, None)
                self._pause(mark.workload(pod), reason, now_s)
        if pod.uid in self._undone or item.replica is None:
            # A budget may have counted a ready successor, and let a drain evict another replica.
            serves = pod.ready == "True" and left_s > -JOIN_S_MAX
            return MoveStep.RETURN if serves else MoveStep.DELETE
        # 3. Wait until the successor is available, and no other pod would go in the replica's place.
        available_s = parse_timestamp(pod.ready_since) + min_ready_s if pod.ready == "True" else inf
        session.clock.wake_at(now_s + left_s)
        is_due = not session.clock.is_before(available_s) and self._joining_s.keys() <= {pod.uid}
        if is_due and deployment and is_ready(item.replica.job, deployment):
            self._joining_s.setdefault(pod.uid, now_s)
            return MoveStep.JOIN
        self._joining_s.pop(pod.uid, None)
        return MoveStep.LOAD if pod.node_name else MoveStep.PLACE

    def _failure(self, item: _Successor, left_s: float, now_s: float) -> str:
        pod = item.task.pod
        if pod.is_finished or any(status.restarts > 1 for status in pod.container_statuses):
            return f"the successor {pod.name} has failed"
        if not pod.node_name and now_s >= parse_timestamp(pod.created) + PLACE_S_MAX:
            return f"the successor {pod.name} was not admitted, or did not fit {item.mark.node}"
        if now_s >= self._joining_s.get(pod.uid, inf) + JOIN_S_MAX:
            return f"a PodDisruptionBudget or a webhook has kept {item.mark.replica}"
        return "not all its pods were ready within an hour" if left_s <= 0 else ""

    def _pause(self, deployment: str, reason: str, now_s: float) -> None:
        last = self._pauses.get(deployment)
        # Moves that began together count as one attempt.
        if last is None or last.until_s <= self._planned_s:
            pause_s = min(2 * (last.until_s - last.since_s), _PAUSE_S_MAX) if last else PAUSE_S
            self._pauses[deployment] = _Pause(now_s, now_s + pause_s, reason)


def _obstacle(
    session: Session, item: _Successor, deployment: DeploymentState | None, *, is_wanted: bool
) -> str:
    """Return why a move cannot go on, or else assign a pending successor's node and return ''."""
    pod, mark = item.task.pod, item.mark
    is_changed = deployment is None or deployment.generation != mark.generation
    if is_changed and session.input.deployments is not None:
        return "the Deployment or the setting has changed during a move"
    if item.replica is None:
        return f"{mark.replica} has gone during its move"
    if is_wanted and pod.ready != "True":
        return f"another pod needed the room of the successor {pod.name}"
    # A successor that does not fit is tried again: its ResourceClaims may not exist yet.
    row, is_pending = session.ledger.rows.get(mark.node), session.row_of(item.task) is None
    if row is not None and is_pending and item.job.pending and not validate_job(session, item.job):
        session.allocate(item.job, replace(item.task, rank=item.replica.task.rank), row)
    return ""


def _wanted_nodes(session: Session, result: CycleResult, successors: list[_Successor]) -> set[str]:
    """Return the nodes that are reserved, or whose successors keep a service's new pod waiting."""
    unbound = {item.mark.node for item in successors if not item.task.pod.node_name}
    wanted = unbound & reserved_nodes(result.claims)
    rows = {row for item in successors if (row := session.row_of(item.task)) is not None}
    with session.trial():
        for item in successors:
            session.release(item.task.pod.uid)
        for key, waiting in result.waiting.items():
            job = session.jobs[key]
            lacks_room = waiting.reason in NODE_SHORTAGES or waiting is WAITING_FOR_PODS
            if lacks_room and job.pending and runs_service(job):
                fit = session.evaluate(job, job.pending[-1])
                wanted.update(session.ledger.names[row] for row in rows if fit.fits(row))
    return wanted
