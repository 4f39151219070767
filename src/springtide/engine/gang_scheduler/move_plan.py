"""Chooses the replicas to move so that a waiting gang starts, and the nodes of their successors.

The nodes with the most free accelerators are cleared first, onto nodes that stay in use anyway.
Nothing moves unless the gang then fits. The exception is `return-hold`: its nodes idle until all of
them are free, so each is cleared as soon as its replicas fit elsewhere.
"""

from collections import defaultdict
from collections.abc import Container, Hashable, Iterator, Mapping, Sequence
from functools import partial
from typing import Final, NamedTuple

import numpy as np
from msgspec.structs import replace

from springtide.base.annotations import REPLICA, SAFE_TO_EVICT
from springtide.engine.gang_scheduler.allocate import missing_pods
from springtide.engine.gang_scheduler.columns import NO_FIT
from springtide.engine.gang_scheduler.min_resources import start_job
from springtide.engine.gang_scheduler.queues import (
    QueueShares,
    free_by_row,
    next_tasks,
    requested,
    unbound,
)
from springtide.engine.gang_scheduler.reservations import unplaced
from springtide.engine.gang_scheduler.result import CycleResult
from springtide.engine.gang_scheduler.services import asks_to_spread, is_replica, runs_service
from springtide.engine.gang_scheduler.session import Session
from springtide.engine.gang_scheduler.starvation import Starvation, barred
from springtide.engine.gang_scheduler.victims import is_protected
from springtide.engine.scheduler.preemption.budgets import EvictionBudgets
from springtide.model.columns import Bool
from springtide.model.deletion_costs import LOAD_COST_ANNOTATION, has_own_cost
from springtide.model.gang_job import NODE_SHORTAGES, Job, Task, Waiting, WaitReason
from springtide.model.move import DeploymentState, MoveMark, NewMove
from springtide.model.node_protection import DO_NOT_DISRUPT
from springtide.model.notebooks import is_notebook
from springtide.model.pod import Pod
from springtide.model.room_claim import ClaimReason, RoomClaim
from springtide.model.storage import StorageObjects
from springtide.model.volumes import ClaimVolume
from springtide.model.workload import HASH_LABEL

MOVES_MAX: Final = 8
"""The most moves that are under way at a time."""
_PLAN_MOVES_MAX: Final = 32
"""A gang that needs more moves than this gets none."""
_SOURCES_MAX: Final = 64
"""The most nodes that the search tries to clear for one gang."""
_GANGS_MAX: Final = 8
_OVERDUE_S: Final = 300
"""A pod that is still there so long after its grace period is not expected to leave."""
_SHARED_MODES: Final = frozenset({"ReadWriteMany", "ReadOnlyMany"})


class Replica(NamedTuple):
    job: Job
    task: Task


def plan_moves(
    session: Session,
    shares: QueueShares,
    starvation: Starvation,
    result: CycleResult,
    deployments: Mapping[str, DeploymentState],
    *,
    return_holds: Container[str] = (),
) -> Iterator[list[NewMove]]:
    """Yield the moves that would start each gang, then those that clear a `return-hold`."""
    gangs = _waiting_gangs(session, result.waiting) if deployments else []
    searches = [(gang, _Planner.start) for gang in _with_enough_free(session, gangs)]
    searches += [(gang, _Planner.clear_home) for gang in gangs if gang.key in return_holds][
        :_GANGS_MAX
    ]
    if not searches:
        return
    planner = _Planner(session, shares, starvation, reserved_nodes(result.claims), deployments)
    for gang, search in searches:
        with session.trial():
            moves = search(planner, gang)
        pods = [move.replica for move in moves[:MOVES_MAX]]
        if moves and session.input.kueue.admits_copies(pods, session.ledger.holdings):
            yield moves


def reserved_nodes(claims: Sequence[RoomClaim]) -> set[str]:
    """Return the claimed nodes, to which no replica moves. A `return-hold` overrides starvation."""
    returning = {claim.holder for claim in claims if claim.reason is ClaimReason.RETURN_HOLD}
    nodes: set[str] = set()
    for claim in claims:
        is_starved = claim.reason is ClaimReason.STARVATION and claim.holder not in returning
        if is_starved or claim.reason in {ClaimReason.PREEMPTION, ClaimReason.RETURN_HOLD}:
            nodes |= claim.nodes
    return nodes


def _waiting_gangs(session: Session, reasons: Mapping[str, Waiting]) -> list[Job]:
    """Return the jobs that lack nodes to start, in their order. A job of one pod counts too."""
    gangs = []
    for key, waiting in reasons.items():
        job = unplaced(session, session.jobs[key])
        lacks_nodes = waiting.reason in NODE_SHORTAGES or waiting.reason is WaitReason.RETURN_WAIT
        is_short = job.pending and (job.minimum == 1 or missing_pods(job, ()))
        if lacks_nodes and is_short and job.pending[-1].count and not runs_service(job):
            gangs.append(job)
    return sorted(gangs, key=lambda job: job.sort_key)


def _with_enough_free(session: Session, gangs: Sequence[Job]) -> list[Job]:
    """Return the first gang of each kind that has enough free accelerators: moves free none."""
    resources = {gang.resource for gang in gangs}
    free = {name: free_by_row(session, name, is_accelerator=True).sum() for name in resources}
    kinds: dict[Hashable, Job] = {}
    for gang in gangs:
        if requested(tasks := next_tasks(gang), gang.resource) <= free[gang.resource]:
            fit = session.evaluate(gang, gang.pending[-1])
            kinds.setdefault((fit, len(tasks), gang.queue, gang.topology is None), gang)
    return list(kinds.values())[:_GANGS_MAX]


class _Planner:
    """Searches for the moves for one gang. Each search leaves its moves applied to the session."""

    def __init__(
        self,
        session: Session,
        shares: QueueShares,
        starvation: Starvation,
        reserved: Container[str],
        deployments: Mapping[str, DeploymentState],
    ) -> None:
        self._session = session
        self._shares, self._starvation = shares, starvation
        self._deployments = deployments
        self._movable = _movable_replicas(session, deployments)
        names = session.ledger.names
        used = {t.pod.node_name for job in session.jobs.values() for t in job.running if t.count}
        self._unreserved = np.array([name not in reserved for name in names], np.bool_)
        self._in_use = np.array([name in used for name in names], np.bool_)

    def start(self, gang: Job) -> list[NewMove]:
        """Return the moves after which the gang fits."""
        session = self._session
        gang = barred(gang, self._starvation.against(session, self._shares, gang)[0])
        if self._nodes_of(gang):
            return []  # It only waits for pods that are leaving.
        free = free_by_row(session, gang.resource, is_accelerator=True)
        previous = set(session.preference(gang).rows.values())
        has_hold = gang.key in session.history.evicted.return_holds

        def order(row: int) -> tuple[bool, int, bool, int]:
            is_new = row not in previous
            return has_hold and is_new, -free.item(row), is_new, len(self._movable[row])

        usable = session.evaluate(gang, gang.pending[-1]).usable()
        sources = sorted((row for row in self._movable if usable[row]), key=order)
        targets, planned = self._unreserved & self._in_use, list[NewMove]()
        for source in sources[:_SOURCES_MAX]:
            is_target = any(move.mark.node == session.ledger.names[source] for move in planned)
            if is_target or not (moves := self._clear(gang, source, targets)):
                continue
            targets[source] = False
            planned += moves
            if len(planned) > _PLAN_MOVES_MAX:
                break
            if nodes := self._nodes_of(gang):
                # The gang's topology may have no use for a node that was cleared before.
                return [move for move in planned if move.replica.node_name in nodes]
        return []

    def clear_home(self, gang: Job) -> list[NewMove]:
        """Return the moves that clear the nodes of a gang's `return-hold`, onto any other nodes."""
        rows = self._movable.keys() & self._session.preference(gang).rows.values()
        sources = sorted(rows, key=lambda row: (len(self._movable[row]), row))[:_SOURCES_MAX]
        return [move for row in sources for move in self._clear(gang, row, self._unreserved)]

    def _nodes_of(self, gang: Job) -> set[str]:
        """Return where the gang starts once the terminating pods have left, if it does."""
        session = self._session
        with session.trial():
            for item in session.departures:
                if session.now_s < item.deadline_s + _OVERDUE_S:
                    session.release(item.uid)
            placed, _ = start_job(session, self._shares, gang, explain=False)
        return {item.node for item in placed}

    def _clear(self, gang: Job, source: int, targets: Bool) -> list[NewMove]:
        """Move all replicas off a node if the gang can then use the node, or change nothing."""
        session, moves = self._session, []
        targets = targets & (np.arange(len(targets)) != source)
        session.fork()
        for job, task in self._movable[source]:
            if node := self._relocate(Replica(job, task), targets):
                mark = MoveMark(
                    deployment=job.workload.rpartition("/")[2],
                    generation=self._deployments[job.workload].generation,
                    revision=task.pod.labels.get(HASH_LABEL, ""),
                    replica=task.pod.name,
                    node=node,
                    gang=gang.workload,
                )
                moves.append(NewMove(mark, task.pod, gang.key))
        is_cleared = len(moves) == len(self._movable[source])
        if is_cleared and session.evaluate(gang, gang.pending[-1]).fits(source):
            session.commit()
            return moves
        session.revert()
        return []

    def _relocate(self, replica: Replica, targets: Bool) -> str:
        """Put a successor in the place of a replica, and return its node, or '' if none takes it."""
        session, shares, pod = self._session, self._shares, replica.task.pod
        task = unbound(replace(replica.task, pod=replace(pod, uid=f"{pod.uid}/successor")))
        job = replace(replica.job, owner="", pending=(task,))
        if shares.problem(job) or shares.exceeded(job, task.amounts):
            return ""
        # The successor must fit beside the old replica, and be well spread once that is gone.
        targets = targets & (session.scores(job, task) > NO_FIT)
        if asks_to_spread(pod):
            targets[[row for row in map(session.row_of, job.running) if row is not None]] = False
        session.release(pod.uid)
        scores = np.where(targets, session.scores(job, task), NO_FIT)
        row = np.lexsort((~session.has_image(task), -scores)).item(0)
        if scores[row] == NO_FIT or not session.allocate(job, task, row):
            return ""
        shares.charge(job, [task])
        session.on_revert(partial(shares.charge, job, [task], -1))
        return session.ledger.names[row]


def _movable_replicas(
    session: Session, deployments: Mapping[str, DeploymentState]
) -> dict[int, list[Replica]]:
    """Return the replicas of these Deployments that may move, by node, the largest first."""
    ledger, budgets = session.ledger, EvictionBudgets(session.input.budgets)
    storage = session.tables.framework.storage or StorageObjects()
    by_row = defaultdict(list)
    for job in session.jobs.values():
        deployment = deployments.get(job.workload)
        if deployment is None or job.error or job.minimum > 1 or not is_ready(job, deployment):
            continue
        for task in job.running:
            pod, row = task.pod, session.row_of(task)
            if row is None or ledger.nodes[row].annotations.get(DO_NOT_DISRUPT) == "true":
                continue
            # Kubernetes never evicts a pod that two budgets select.
            is_evictable = len(budgets.matching(pod)) <= 1
            if is_evictable and _may_move(job, task) and _shares_volumes(pod, storage):
                by_row[row].append(Replica(job, task))
    return {row: sorted(found, key=lambda item: -item.task.count) for row, found in by_row.items()}


def is_ready(job: Job, deployment: DeploymentState) -> bool:
    """Return whether a Deployment has all its pods, and all of them are ready."""
    # A ReplicaSet that gains a pod deletes one that is not ready, whatever the deletion costs.
    is_complete = len(job.tasks) == deployment.replicas
    return is_complete and all(task.pod.ready == "True" for task in job.tasks)


def _may_move(job: Job, task: Task) -> bool:
    """Return whether a pod is an independent replica that has not opted out of evictions."""
    pod, annotations = task.pod, task.pod.annotations
    if not (task.count and is_replica(pod)) or pod.gang_links or pod.facts.restarts_with_group:
        return False
    if pod.spec.unknown_fields:
        return False  # No node is known to suit its successor.
    # A replica in our sidecar's full mode has state, and a notebook has a user's work.
    if REPLICA in annotations or is_notebook(pod) or is_protected(job, task):
        return False
    if annotations.get(SAFE_TO_EVICT, "true") != "true":
        return False
    if annotations.get(DO_NOT_DISRUPT, "false") != "false":
        return False
    # A move replaces the pod's cost. The sidecar's light mode writes its own again, but no user does.
    return LOAD_COST_ANNOTATION in annotations or not has_own_cost(annotations)


def _shares_volumes(pod: Pod, storage: StorageObjects) -> bool:
    """Return whether a pod on another node can mount the same volumes meanwhile."""
    for volume in pod.spec.volumes:
        if not isinstance(volume, ClaimVolume):
            return False
        claim = storage.claims.get(f"{pod.namespace}/{volume.claim}")
        if claim is None or _SHARED_MODES.isdisjoint(claim.access_modes):
            return False
    return True
