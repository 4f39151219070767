"""The policy for jobs without constraints between nodes.

Every rank that can return to its previous node does so first, whatever the scores. The others
take the best remaining node: not where the job had a fault, then not in the home of a waiting gang,
then with the image, then not the previous node of another rank, then by score. A ReplicaSet's pods
have no rank of their own, so each takes one whose node is available, and avoids homes too.
"""

from collections import defaultdict
from collections.abc import Sequence
from itertools import chain, count, filterfalse
from typing import ClassVar, Final

import msgspec
import numpy as np
from msgspec.structs import replace

from springtide.engine.gang_scheduler.allocate import allocate_best, required_first
from springtide.engine.gang_scheduler.columns import NO_FIT, SCORE_LIMIT
from springtide.engine.gang_scheduler.contention import HOME_LEVELS
from springtide.engine.gang_scheduler.policy import ChipRule, Preference
from springtide.engine.gang_scheduler.services import is_replica
from springtide.engine.gang_scheduler.session import Session
from springtide.model.columns import Float64
from springtide.model.gang_job import NO_RANK, Job, Task
from springtide.wire.ascend.keys import RANK_ANNOTATION

_PEER_PENALTY: Final = 4 * SCORE_LIMIT
_IMAGE_BONUS: Final = 2 * _PEER_PENALTY
_HOME_PENALTY: Final = 2 * _IMAGE_BONUS
_FAULT_PENALTY: Final = 2 * HOME_LEVELS * _HOME_PENALTY
_IMAGE_LOCALITY: Final = 1.0
"""Without the preference, an image counts as the full score of kube-scheduler's plugin does."""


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
        prefer_previous = session.config.prefer_previous_node
        rows = preference.rows if prefer_previous else {}
        replicas = []
        if rows and job.minimum == 1 and not preference.faulty:
            replicas = list(filter(_takes_any_rank, tasks))
            tasks = list(filterfalse(_takes_any_rank, tasks))
        displaced = [
            task
            for task in tasks
            if task.rank not in rows or not session.allocate(job, task, rows[task.rank])
        ]
        if replicas:
            displaced += self._return_replicas(session, job, replicas, preference)
        homes = session.contention.home_costs(job) if displaced else None
        biases: dict[tuple[str, ...], Float64] = {}
        for task in displaced:
            images = task.pod.preferences.images
            if images not in biases:
                bias = biases[images] = np.zeros(session.ledger.count)
                if rows:
                    bias[list(rows.values())] = -_PEER_PENALTY
                if preference.avoid:
                    bias[list(preference.avoid)] = -_FAULT_PENALTY
                if images and np.count_nonzero(warm := session.has_image(task)):
                    bias[warm] += _IMAGE_BONUS if prefer_previous else _IMAGE_LOCALITY
            scores = session.scores(job, task) + biases[images]
            if homes is not None:
                scores -= _HOME_PENALTY * _where_unused(session, job, homes)
            self.choose(session, job, task, scores)
        return ""

    def _return_replicas(
        self, session: Session, job: Job, tasks: Sequence[Task], preference: Preference
    ) -> list[Task]:
        """Give each replica the best node that one has left, with its rank. Return the others."""
        taken = {
            session.held_ranks.get(task.pod.uid, task.rank)
            for task in job.tasks
            if session.row_of(task) is not None or not _takes_any_rank(task)
        }
        vacant: dict[int, list[int]] = defaultdict(list)
        for rank, row in sorted(preference.rows.items(), reverse=True):
            if rank not in taken:
                vacant[row].append(rank)
        is_vacant = np.zeros(session.ledger.count, np.bool_)
        is_vacant[list(vacant)] = True
        homes = session.contention.home_costs(job)
        order, displaced = session.contention.order(job), []
        for task in tasks:
            scores = session.scores(job, task)
            if homes is not None:
                costs = _where_unused(session, job, homes)
                scores[costs > costs[scores > NO_FIT].min(initial=HOME_LEVELS)] = NO_FIT
            scores[~is_vacant] = NO_FIT
            row = order.item(scores.take(order).argmax())
            if scores[row] > NO_FIT and session.allocate(
                job, replace(task, rank=vacant[row][-1]), row
            ):
                taken.add(vacant[row].pop())
                is_vacant[row] = bool(vacant[row])
            else:
                displaced.append(task)
        if not displaced:
            return []
        ranks = sorted(preference.previous.keys() - taken)
        # A replica that moves takes over the rank whose node is the hardest to get back.
        ranks.sort(
            key=lambda rank: session.contention.eviction_cost(preference.previous[rank]),
            reverse=True,
        )
        free = (rank for rank in chain(ranks, count()) if rank not in taken)
        for index, task in enumerate(displaced):
            displaced[index] = replace(task, rank=next(free))
            taken.add(displaced[index].rank)
        return displaced

    def choose(self, session: Session, job: Job, task: Task, scores: Float64) -> None:
        """Assign a task to the row with the highest score, if any fits."""
        allocate_best(session, job, task, scores)


def _where_unused(session: Session, job: Job, costs: Float64) -> Float64:
    """Return the costs of homes. A node that is in use anyway delays no gang further."""
    sizes, free = session.account(job.resource).amounts()
    return np.where(free < sizes, 0, costs)


def _takes_any_rank(task: Task) -> bool:
    return is_replica(task.pod) and RANK_ANNOTATION not in task.pod.annotations
