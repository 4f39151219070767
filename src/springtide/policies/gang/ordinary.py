"""The policy for jobs without constraints between nodes.

Every rank that can return to its previous node does so first, whatever the scores. The others
take the best remaining node: not where the job had a fault, then not in the home of a waiting gang,
then with the image, then not the previous node of another rank, then by score.

For a service the score goes before the image and the previous nodes, since a replica on an empty
node can keep a gang from starting. A ReplicaSet's pods have no rank of their own, so each chooses
its node first, and then takes a rank that has left that node.
"""

from collections import defaultdict
from collections.abc import Iterable, Iterator, Sequence
from itertools import chain, count, filterfalse
from typing import ClassVar, Final

import msgspec
import numpy as np
from msgspec.structs import replace

from springtide.engine.gang_scheduler.allocate import allocate_best, required_first
from springtide.engine.gang_scheduler.columns import NO_FIT, SCORE_LIMIT
from springtide.engine.gang_scheduler.contention import HOME_LEVELS
from springtide.engine.gang_scheduler.policy import ChipRule, Preference
from springtide.engine.gang_scheduler.services import is_replica, is_service
from springtide.engine.gang_scheduler.session import Session
from springtide.model.columns import Float64
from springtide.model.gang_job import NO_RANK, Job, Task
from springtide.wire.ascend.keys import RANK_ANNOTATION

_PEER_PENALTY: Final = 4 * SCORE_LIMIT
_IMAGE_BONUS: Final = 2 * _PEER_PENALTY
_HOME_PENALTY: Final = 2 * _IMAGE_BONUS
_FAULT_PENALTY: Final = 2 * HOME_LEVELS * _HOME_PENALTY
_TIE_BREAK: Final = 0.5 / (_IMAGE_BONUS + 2 * _PEER_PENALTY)
"""Scales a service's preferences to less than the score of one device."""
_IMAGE_LOCALITY: Final = 1.0
"""Without `prefer_previous_node`, an image counts as much as in kube-scheduler's ImageLocality."""


class OrdinaryPolicy(msgspec.Struct, frozen=True):
    """Places ranks one by one."""

    name: str
    chips: ChipRule | None = None
    restart_stages: tuple[tuple[int, int], ...] = ()
    block_size: int = 1
    is_node_level: ClassVar[bool] = True

    def place(self, session: Session, job: Job, preference: Preference) -> str:
        """Allocate as many pending ranks as fit."""
        tasks = required_first(job, [task for task in job.pending if task.rank != NO_RANK])
        rows = preference.rows if session.config.prefer_previous_node else {}
        replicas = []
        if rows and job.minimum == 1 and not preference.faulty:
            replicas = list(filter(_takes_any_rank, tasks))
            tasks = list(filterfalse(_takes_any_rank, tasks))
        displaced = [
            task
            for task in tasks
            if task.rank not in rows or not session.allocate(job, task, rows[task.rank])
        ]
        if displaced:
            scorer = _Scorer(session, job, preference, rows.values())
            for task in displaced:
                self.choose(session, job, task, scorer.scores(task))
        if replicas:
            self._place_replicas(session, job, replicas, preference)
        return ""

    def _place_replicas(
        self, session: Session, job: Job, tasks: Sequence[Task], preference: Preference
    ) -> None:
        """Give each replica the best node. Among equal nodes, take one that a replica has left."""
        ranks = _VacantRanks(session, job, preference)
        scorer, order = _Scorer(session, job, preference, ()), session.contention.order(job)
        for task in tasks:
            scores = scorer.scores(task) + _TIE_BREAK * _PEER_PENALTY * (ranks.counts > 0)
            row = order.item(scores.take(order).argmax())
            if scores[row] > NO_FIT:
                self.choose(session, job, replace(task, rank=ranks.take(row, scores)), scores)

    def choose(self, session: Session, job: Job, task: Task, scores: Float64) -> None:
        """Assign a pod to the node with the highest score, if the pod fits any."""
        allocate_best(session, job, task, scores)


class _Scorer:
    """Adds a job's preferences to the scores of a pod that does not simply return to its node."""

    def __init__(
        self, session: Session, job: Job, preference: Preference, peer_rows: Iterable[int]
    ) -> None:
        self._session = session
        self._job = job
        self._avoid = list(preference.avoid)
        self._peer_rows = list(peer_rows)
        self._homes = session.contention.home_costs(job)
        self._biases: dict[tuple[str, ...], Float64] = {}

    def scores(self, task: Task) -> Float64:
        images = task.pod.preferences.images
        if images not in self._biases:
            self._biases[images] = self._bias(task)
        scores = self._session.scores(self._job, task) + self._biases[images]
        if self._homes is not None:
            # A node that is in use anyway delays no gang further.
            sizes, free = self._session.account(self._job.resource).amounts()
            scores -= _HOME_PENALTY * np.where(free < sizes, 0, self._homes)
        return scores

    def _bias(self, task: Task) -> Float64:
        session = self._session
        bias = np.zeros(session.ledger.count)
        bias[self._peer_rows] = -_PEER_PENALTY
        if task.pod.preferences.images:
            bonus = _IMAGE_BONUS if session.config.prefer_previous_node else _IMAGE_LOCALITY
            bias[session.has_image(task)] += bonus
        if self._job.minimum == 1 and is_service(task.pod):
            bias *= _TIE_BREAK
        bias[self._avoid] -= _FAULT_PENALTY
        return bias


class _VacantRanks:
    """The ranks that no pod of a ReplicaSet has. `counts` says how many last ran on each node."""

    def __init__(self, session: Session, job: Job, preference: Preference) -> None:
        self._contention = session.contention
        self._preference = preference
        self._taken = {
            session.assumed_ranks.get(task.pod.uid, task.rank)
            for task in job.tasks
            if session.row_of(task) is not None or not _takes_any_rank(task)
        }
        self._by_row: dict[int, list[int]] = defaultdict(list)
        self.counts = np.zeros(session.ledger.count, np.int64)
        for rank, row in sorted(preference.rows.items()):
            if rank not in self._taken:
                self._by_row[row].append(rank)
                self.counts[row] += 1
        self._movable: Iterator[int] | None = None

    def take(self, row: int, scores: Float64) -> int:
        """Return the rank for a replica on this row."""
        if self.counts[row]:
            rank = self._by_row[row][0]
        else:
            self._movable = self._movable or chain(self._hardest_first(scores), count())
            rank = next(rank for rank in self._movable if rank not in self._taken)
        self._taken.add(rank)
        if (previous := self._preference.rows.get(rank)) is not None:
            self._by_row[previous].remove(rank)
            self.counts[previous] -= 1
        return rank

    def _hardest_first(self, scores: Float64) -> list[int]:
        """Return the vacant ranks, first those whose previous node is the hardest to get back."""
        rows, previous = self._preference.rows, self._preference.previous

        def difficulty(rank: int) -> tuple[bool, tuple[float, int]]:
            is_busy = rank not in rows or scores[rows[rank]] == NO_FIT
            return is_busy, self._contention.eviction_cost(previous[rank])

        return sorted(sorted(previous.keys() - self._taken), key=difficulty, reverse=True)


def _takes_any_rank(task: Task) -> bool:
    return is_replica(task.pod) and RANK_ANNOTATION not in task.pod.annotations
