"""The state of one scheduling cycle, with nested transactions.

A session extends an `Overlay` with NPU chips, assignments and tentative cache entries, and reverts
them together. Nodes are ledger rows, and none may be added while the session is open.
"""

from collections.abc import Callable, Iterator, Mapping
from contextlib import contextmanager
from functools import cached_property, partial
from typing import NamedTuple, Protocol

import numpy as np
from msgspec.structs import replace

from springtide.base.timestamps import parse_timestamp
from springtide.engine.gang_planning.domain_index import DomainIndex
from springtide.engine.gang_scheduler.candidates import CandidateCache, Candidates
from springtide.engine.gang_scheduler.clock import CycleClock
from springtide.engine.gang_scheduler.columns import NO_FIT
from springtide.engine.gang_scheduler.contention import HomeRows, RowContention
from springtide.engine.gang_scheduler.history import History
from springtide.engine.gang_scheduler.node_groups import with_node_groups
from springtide.engine.gang_scheduler.policy import ChipRule, Preference
from springtide.engine.gang_scheduler.services import is_replica, is_successor
from springtide.engine.placement.account import ResourceAccount
from springtide.engine.placement.classes import PodClassifier
from springtide.engine.placement.result import holding_of
from springtide.engine.placement.tables import ClassTables
from springtide.engine.scheduler.scoring.image_locality import has_largest_image
from springtide.model.columns import Bool, Float64, Rows
from springtide.model.gang_config import GangConfig
from springtide.model.gang_job import NO_RANK, Assignment, GangInput, Job, MissReason, Task
from springtide.model.ledger import Holding
from springtide.model.npu import ChipGrant, free_mask
from springtide.model.overlay import Overlay
from springtide.model.resource_claims import HeldClaim


class GangPolicy(Protocol):
    """Chooses the nodes of one job."""

    @property
    def name(self) -> str:
        """Return the name shown to users."""

    @property
    def chips(self) -> ChipRule | None:
        """Return the rule within a node, or None if the scheduler chooses no NPU chips."""

    @property
    def block_size(self) -> int:
        """Return how many consecutive ranks can only start and stop together."""

    @property
    def is_node_level(self) -> bool:
        """Return whether pods can be placed one by one: there are no constraints between nodes."""

    @property
    def restart_stages(self) -> tuple[tuple[int, int], ...]:
        """Return (cycles, ranks): a replacement pending that long restarts a block of that size."""

    def place(self, session: Session, job: Job, preference: Preference) -> str:
        """Allocate pending tasks that have a rank; return the unmet topology constraint, if any.

        The caller checks the gang's minimum and reverts a failed attempt.
        """


PolicyFactory = Callable[[Job, GangConfig], GangPolicy]
"""Returns a job's policy, or raises `InvalidJobError`."""


class Departure(NamedTuple):
    """A terminating pod, or a gone one with ResourceClaims. Its room is due at `deadline_s`."""

    uid: str
    node: str
    deadline_s: float
    description: str


class _Preferences:
    """Caches each job's previous nodes. It has no link to the session, so the two form no cycle."""

    def __init__(self, history: History, rows: Mapping[str, int], config: GangConfig) -> None:
        self._find = partial(history.preference, rows=rows, config=config)
        self._by_job: dict[str, Preference] = {}

    def of(self, job: Job) -> Preference:
        if job.key not in self._by_job:
            self._by_job[job.key] = self._find(job)
        return self._by_job[job.key]


class Session:
    """The cluster as one cycle sees it, with the `assignments` that the cycle has made so far.

    The `successors` of moving replicas are not among the `jobs`. They evict nobody, are no victims,
    and do not count against their queue's share, or a real replica might be reclaimed for them.
    """

    def __init__(
        self,
        gang_input: GangInput,
        tables: ClassTables,
        classifier: PodClassifier,
        *,
        policy_for: PolicyFactory,
        history: History,
        now_s: float,
    ) -> None:
        self.input = gang_input
        self.config = gang_input.config
        jobs = with_node_groups(gang_input, tables.ledger.nodes)
        self.jobs = {job.key: job for job in history.evicted.apply(jobs)}
        self.successors = list(filter(is_successor, self.jobs.values()))
        for job in self.successors:
            del self.jobs[job.key]
        self.ledger = ledger = tables.ledger
        self.tables = tables
        self.classifier = classifier
        self.history = history
        self.now_s = now_s
        self.clock = CycleClock(now_s)
        self.npu = [gang_input.npu_nodes.get(name) for name in ledger.names]
        self.assignments: dict[str, Assignment] = {}
        self.assumed_ranks: dict[str, int] = {}
        self._grants: list[dict[str, ChipGrant]] = [{} for _ in ledger.names]
        for uid, grant in gang_input.grants.items():
            if (holding := ledger.holdings.get(uid)) is not None:
                self._grants[holding.row][uid] = grant
        self._candidates = CandidateCache(tables, classifier, self.npu, self._grants)
        self._evaluated: tuple[Job, Task, Candidates] | None = None
        self._policy_for = policy_for
        self._owners: dict[str, str] = {}  # Also of the stand-in jobs that are not in `jobs`.
        self._policies: dict[str, GangPolicy] = {}
        self._accounts: dict[str, ResourceAccount] = {}
        self._preferences = _Preferences(history, ledger.rows, self.config)
        self._overlay = Overlay(ledger)
        self._undo: list[Callable[[], object]] = []
        self._marks: list[int] = []
        self._outside: Bool | None = None

    def policy(self, job: Job) -> GangPolicy:
        """Return a job's policy, or raise `InvalidJobError`."""
        policy = self._policies.get(job.key)
        if policy is None:
            policy = self._policies[job.key] = self._policy_for(job, self.config)
        return policy

    def preference(self, job: Job) -> Preference:
        """Return where a job's ranks ran before this cycle."""
        return self._preferences.of(job)

    def row_of(self, task: Task) -> int | None:
        """Return the node on which a pod runs or is assigned, or None."""
        holding = self.ledger.holdings.get(task.pod.uid)
        return None if holding is None else holding.row

    def free_chips(self, row: int) -> int:
        """Return the bit mask of a node's available, unused NPU chips."""
        node = self.npu[row]
        return 0 if node is None else free_mask(node, self._grants[row].values())

    def evaluate(self, job: Job, task: Task) -> Candidates:
        """Return a pod's filter results and scores, which follow later changes to the session."""
        # A placement evaluates the same task several times in a row.
        last = self._evaluated
        if last is None or last[0] is not job or last[1] is not task:
            rule = self.policy(job).chips if task.count else None
            last = self._evaluated = job, task, self._candidates.get(job, task, rule)
        return last[2]

    def scores(self, job: Job, task: Task) -> Float64:
        """Return a pod's score on each node, and minus infinity where the pod does not fit."""
        scores = self.evaluate(job, task).scores()
        if self._outside is not None:
            scores[self._outside] = NO_FIT
        return scores

    @contextmanager
    def within(self, rows: Rows | None) -> Iterator[None]:
        """Limit `scores` and `allocate` to these rows, if any are given."""
        if rows is not None:
            self._outside = np.ones(self.ledger.count, np.bool_)
            self._outside[rows] = False
        try:
            yield
        finally:
            self._outside = None

    def candidates(self, job: Job, task: Task) -> Rows:
        """Return the nodes that a pod fits, ordered by name."""
        rows: Rows = self.by_name[self.scores(job, task)[self.by_name] > NO_FIT]
        return rows

    def can_return(self, job: Job, task: Task) -> bool:
        """Return whether a task has a previous node and fits it now."""
        row = self.preference(job).rows.get(task.rank)
        return row is not None and self.evaluate(job, task).fits(row)

    def rejection(self, job: Job, task: Task, row: int) -> str:
        """Return why a pod does not fit a node, or '' if it fits."""
        return self.evaluate(job, task).rejection(row)

    def has_image(self, task: Task) -> Bool:
        """Return which nodes have the largest of a pod's images."""
        return has_largest_image(task.pod.preferences.images, self.ledger)

    def account(self, resource: str) -> ResourceAccount:
        """Return the live amounts of a resource, from device plugins and from DRA."""
        if resource not in self._accounts:
            self._accounts[resource] = ResourceAccount(self.tables, resource)
        return self._accounts[resource]

    @cached_property
    def departures(self) -> list[Departure]:
        """Return the pods that will free their capacity without an eviction."""
        pods = (task.pod for job in self.jobs.values() for task in job.terminating)
        departures = {
            pod.uid: Departure(
                pod.uid,
                pod.node_name,
                parse_timestamp(pod.deleted),
                f"pod {pod.key} is terminating",
            )
            for pod in pods
        }
        for gone in self.input.gone_pods:
            text = f"resource claim {gone.claims[0]} is still allocated"
            ended_s = self.history.ended_s.get(gone.uid, self.now_s)
            departures[gone.uid] = Departure(gone.uid, gone.node, ended_s, text)
        return list(departures.values())

    @cached_property
    def by_name(self) -> Rows:
        """Return all rows, ordered by node name."""
        names = self.ledger.names
        return np.array(sorted(range(len(names)), key=names.__getitem__), np.intp)

    @cached_property
    def domain_index(self) -> DomainIndex:
        return DomainIndex(self.ledger)

    @cached_property
    def subhealthy(self) -> frozenset[int]:
        """Return the rows with a degraded chip or switch."""
        return frozenset(row for row, node in enumerate(self.npu) if node and node.is_subhealthy)

    @cached_property
    def contention(self) -> RowContention:
        """Return the ranking of nodes by how much pending and scaled-in ranks want them back."""
        absent_s: dict[int, float] = {}
        for node, started_s in self.history.cache.absent(self.jobs.values()):
            if (row := self.ledger.rows.get(node)) is not None:
                absent_s[row] = max(absent_s.get(row, 0), self.now_s - started_s)
        return RowContention(
            self.jobs.values(), self._preferences.of, self._home_rows(), absent_s, self.by_name
        )

    def _home_rows(self) -> list[HomeRows]:
        """Return the homes of the evicted workloads, and of the other jobs that wait."""
        homes, rows = {}, self.ledger.rows
        for job in self.jobs.values():
            if job.pending and (preference := self.preference(job)).rows:
                ranks = (task.rank for task in job.pending if task.rank in preference.rows)
                nodes = {preference.previous[rank]: preference.rows[rank] for rank in ranks}
                homes[job.key] = HomeRows(job.key, job.minimum > 1, nodes)
        for key, home in self.history.evicted.homes.items():
            nodes = {name: rows[name] for name in home.nodes.values() if name in rows}
            homes[key] = HomeRows(key, home.wanted.minimum > 1, nodes)
        return list(homes.values())

    def allocate(self, job: Job, task: Task, row: int, *, block: int = -1) -> Assignment | None:
        """Assign a pod to a node and choose its devices. Return None if the pod does not fit."""
        if self._outside is not None and self._outside[row]:
            return None
        candidates = self.evaluate(job, task)
        fit = None if candidates.chips is None else candidates.chips.fit(row)
        if isinstance(fit, str) or (placement := candidates.filters.place(row)) is None:
            return None
        node, preference = self.ledger.names[row], self.preference(job)
        previous = preference.previous.get(task.rank, "")
        assignment = Assignment(
            job=job.key,
            task=task,
            node=node,
            holding=holding_of(task.pod.uid, candidates.filters.pod_class, placement),
            grant=None if fit is None else fit.grant,
            allocations=placement.allocations,
            block=block,
            previous_node=previous,
            miss=None if previous in {"", node} else self._miss(task, row, preference, candidates),
        )
        self.assume(assignment)
        self._assign(job.owner, assignment)
        self._undo.append(partial(self._unassign, job.owner, assignment))
        return assignment

    def assume(self, assignment: Assignment) -> None:
        """Occupy an assignment's capacity without checks, even if another pod is still there."""
        self.occupy(assignment.holding, assignment.grant)
        task = assignment.task
        if is_replica(task.pod):
            earlier = self.assumed_ranks.get(task.pod.uid, task.rank)
            self.assumed_ranks[task.pod.uid] = task.rank
            self.on_revert(partial(self.assumed_ranks.__setitem__, task.pod.uid, earlier))

    def inherited_nodes(self, job: Job, reason: str) -> frozenset[str]:
        """Return the nodes to which an earlier leader nominated pods that wait for this reason."""
        nominations = self.input.nominations
        pods = (task.pod for task in job.pending if task.pod.uid in nominations)
        return frozenset(nominations[pod.uid] for pod in pods if pod.scheduled_reason == reason)

    def occupy(self, holding: Holding, grant: ChipGrant | None = None) -> None:
        self._overlay.hold(holding)
        self._take(holding, grant)
        self._undo.append(partial(self._free, holding))

    def on_revert(self, undo: Callable[[], object]) -> None:
        """Call a function if the innermost transaction, or one around it, is reverted."""
        self._undo.append(undo)

    def occupy_unlisted(self) -> None:
        """Occupy what the ledger misses: gone pods' ResourceClaims, and pods being bound."""
        self._occupy_gone_pods()
        for item in self.input.assumed:
            row = self.ledger.rows.get(item.node)
            if row is not None and self.row_of(item.task) is None:
                self.assume(replace(item, holding=replace(item.holding, row=row)))

    def _occupy_gone_pods(self) -> None:
        """Give the gone pods their ResourceClaims again, so that `release` can free those."""
        kept, rows = self.ledger.held_claims.kept, self.ledger.rows
        if not (self.input.gone_pods and self.ledger.count):
            return
        for pod in self.input.gone_pods:
            claims = tuple(HeldClaim(key, kept[key]) for key in pod.claims)
            # Any row will do for devices that several nodes can reach.
            self.occupy(Holding(uid=pod.uid, row=rows.get(pod.node, 0), device_claims=claims))
        given = {key for pod in self.input.gone_pods for key in pod.claims}
        self._overlay.keep_claims({key: item for key, item in kept.items() if key not in given})

    def release(self, uid: str, *, keeps_claims: bool = False) -> None:
        """Free the capacity that a pod holds, if any, and withdraw its assignment."""
        if uid not in self.ledger.holdings:
            return
        if keeps_claims:
            self._overlay.keep_claims_of([self.ledger.holdings[uid]])
        holding = self._overlay.release(uid)
        self._undo.append(partial(self._take, holding, self._free(holding)))
        if (assignment := self.assignments.get(uid)) is not None:
            owner = self._owners[assignment.job]
            self._unassign(owner, assignment)
            self._undo.append(partial(self._assign, owner, assignment))

    def fork(self) -> None:
        """Begin a transaction."""
        self._overlay.fork()
        self._marks.append(len(self._undo))

    def commit(self) -> None:
        """Merge the innermost transaction into the enclosing one."""
        self._overlay.commit()
        self._marks.pop()

    def revert(self) -> None:
        """Undo the innermost transaction."""
        self._overlay.revert()
        for _ in range(len(self._undo) - self._marks.pop()):
            self._undo.pop()()

    @contextmanager
    def trial(self) -> Iterator[None]:
        """Run a transaction that is always reverted, with any that an exception left open."""
        depth = len(self._marks)
        self.fork()
        try:
            yield
        finally:
            while len(self._marks) > depth:
                self.revert()

    def _take(self, holding: Holding, grant: ChipGrant | None) -> None:
        if grant is not None:
            self._grants[holding.row][holding.uid] = grant
        has_anti_affinity = holding.indexed_pod is not None and bool(
            holding.indexed_pod.anti_affinity
        )
        self._candidates.changes.add(holding.row, is_monotone=not has_anti_affinity)

    def _free(self, holding: Holding) -> ChipGrant | None:
        self._candidates.changes.add(holding.row, is_monotone=False)
        return self._grants[holding.row].pop(holding.uid, None)

    def _assign(self, owner: str, assignment: Assignment) -> None:
        task = assignment.task
        self.assignments[task.pod.uid] = assignment
        self._owners[assignment.job] = owner
        if owner and task.rank != NO_RANK and self.config.prefer_previous_node:
            self.history.cache.record(owner, task.rank, assignment.node)

    def _unassign(self, owner: str, assignment: Assignment) -> None:
        del self.assignments[assignment.task.pod.uid]
        self.history.cache.rollback(owner, assignment.task.rank)

    def _miss(
        self, task: Task, taken: int, preference: Preference, candidates: Candidates
    ) -> MissReason:
        row = preference.rows.get(task.rank)
        if row is None:
            return MissReason.FAULT if task.rank in preference.faulty else MissReason.NODE_GONE
        if candidates.is_excluded(row):
            return MissReason.NODE_UNAVAILABLE
        if not candidates.fits(row):
            return MissReason.NODE_BUSY
        warm = self.has_image(task)
        return MissReason.IMAGE_GONE if warm[taken] and not warm[row] else MissReason.TOPOLOGY
