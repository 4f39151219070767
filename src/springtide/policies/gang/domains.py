"""The policy for jobs with a standard topology constraint: of Kubernetes, Kueue or Volcano.

Equal pods in equal blocks are a multilevel job. Any other job takes the planners' search, which
tries the domain of its previous nodes first.
"""

from collections.abc import Sequence
from functools import partial
from typing import ClassVar

import msgspec

from springtide.engine.gang_planning.topology import TopologySearch, no_room
from springtide.engine.gang_scheduler.allocate import place_pods
from springtide.engine.gang_scheduler.policy import ChipRule, Preference
from springtide.engine.gang_scheduler.search import SessionTarget, to_gang
from springtide.engine.gang_scheduler.session import GangPolicy, Session
from springtide.engine.headroom.compute import is_node_local
from springtide.model.gang_job import Job
from springtide.model.topology import TopologyBlock, TopologyLevel
from springtide.policies.gang import packing
from springtide.policies.gang.blocks import Level
from springtide.policies.gang.topology import Arrangement, TopologyPolicy

_Layers = list[tuple[TopologyLevel, int]]
"""Levels, outermost first, with the size of their blocks; 0 stands for all pods that start."""


class DomainPolicy(msgspec.Struct, frozen=True):
    """Confines the node-level policy `inner` to the domains of a `constraint`."""

    inner: GangPolicy
    constraint: TopologyBlock
    restart_stages: ClassVar[tuple[tuple[int, int], ...]] = ()
    is_node_level: ClassVar[bool] = False

    @property
    def name(self) -> str:
        return self.inner.name

    @property
    def chips(self) -> ChipRule | None:
        return self.inner.chips

    @property
    def block_size(self) -> int:
        """Return how many pods start and stop together: a block, or all if the blocks differ."""
        block = self.constraint
        while len(block.blocks) == 1 and not block.pods:
            (block,) = block.blocks
        sizes = {len(inner.members) for inner in block.blocks} or {1}
        return max(sizes.pop() if len(sizes) == 1 else len(block.members), 1)

    def place(self, session: Session, job: Job, preference: Preference) -> str:
        """Allocate pending tasks, also those without a rank, or return the unmet constraint."""
        if layers := self._layers(session, job):
            policy = TopologyPolicy(
                name=self.name,
                chips=None,
                restart_stages=(),
                block_size=self.block_size,
                arrange=partial(_arrangements, layers),
                node_requirement=f"a {layers[-1][0].name}",
            )
            return policy.place(session, job, preference)
        target = SessionTarget(
            session, job, lambda part: place_pods(session, part, preference, self.inner)
        )
        rows = preference.rows if session.config.prefer_previous_node else {}
        previous = {
            task.pod.uid: rows[task.rank]
            for task in job.pending
            if task.rank in rows and session.can_return(job, task)
        }
        search = TopologySearch(to_gang(job), target, previous)
        if not search.place():
            return search.shortfall()[1].text
        is_stuck = len(search.left_out()) == len(job.pending)
        return no_room(search.chosen()) if is_stuck else ""

    def _layers(self, session: Session, job: Job) -> _Layers:
        """Return the levels of a job for which counting slots is exact, or else none."""
        classes = {session.classifier.classify(task.pod) for task in job.pending}
        if (
            self.chips is not None
            or len(classes) != 1
            or not is_node_local(classes.pop(), session.tables)
            or not all(task.count for task in job.tasks)
            or len(job.role_minimums) > 1
        ):
            return []
        layers: _Layers = []
        blocks, uids = [self.constraint], [task.pod.uid for task in job.tasks]
        while blocks:
            first, size = blocks[0], len(blocks[0].members)
            if any((b.level, len(b.members)) != (first.level, size) for b in blocks):
                return []
            if len(blocks) > 1 and (
                first.level is None
                or any(block.minimum != size for block in blocks)
                or sum(block.is_required for block in blocks) * size > job.minimum + size - 1
                or [uid for block in blocks for uid in block.members] != uids
            ):
                return []
            if len(blocks) == 1 and (first.minimum > job.minimum or {*first.members} != {*uids}):
                return []
            if first.level is not None:
                layers.append((first.level, size if len(blocks) > 1 else 0))
            blocks = [inner for block in blocks for inner in block.blocks]
        return layers


def _arrangements(
    layers: _Layers, session: Session, _job: Job, count: int
) -> Sequence[Arrangement]:
    paths = session.domain_index.paths(tuple(level for level, _ in layers))
    levels = (Level(level.name, size or count, packing.smallest_first) for level, size in layers)
    return [Arrangement(tuple(levels), paths.get)]
