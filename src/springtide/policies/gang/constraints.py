"""States the topology of a job's policy as the constraint that the scale-up planner works with."""

from collections.abc import Callable, Mapping, Sequence
from functools import cache

import msgspec

from springtide.engine.gang_scheduler.session import Session
from springtide.model.gang_job import Job
from springtide.model.node import Node
from springtide.model.topology import UNKNOWN, TopologyBlock
from springtide.policies.gang.blocks import Path
from springtide.policies.gang.topology import TopologyPolicy, workers_of


class _PathLevel(msgspec.Struct, frozen=True):
    """A topology level whose domains are the nodes with the same path up to `depth`."""

    name: str
    depth: int
    locate: Callable[[Node], Path | None]

    def domains(self, node: Node) -> tuple[str, ...]:
        path = (self.locate(node) or ())[: self.depth + 1]
        return (UNKNOWN if UNKNOWN in path else "/".join(map(str, path)),) if path else ()

    def labels(self, domain: str) -> Mapping[str, str]:
        return {}


def constraint_of(session: Session, job: Job, *, expects_reports: bool) -> TopologyBlock | None:
    """Return the loosest topology in which a valid job can start, if it has any.

    With `expects_reports`, a node whose device report is still missing counts by its labels.
    """
    policy = session.policy(job)
    if not isinstance(policy, TopologyPolicy):
        return job.topology
    workers = tuple(task.pod.uid for task in workers_of(job))
    arrangement = policy.arrange(session, job, len(workers))[-1]
    rows = dict(session.ledger.rows)

    @cache
    def by_labels(labels: tuple[tuple[str, str], ...]) -> Path | None:
        return arrangement.locate_new(dict(labels))

    def locate(node: Node) -> Path | None:
        if (row := rows.get(node.name)) is not None:
            npu = session.npu[row]
            if arrangement.needs_network and npu and npu.network_unhealthy:
                return None
            if (path := arrangement.locate(row)) or not expects_reports:
                return path
        return by_labels(tuple(node.labels.items()))

    def blocks(uids: Sequence[str], depth: int) -> tuple[TopologyBlock, ...]:
        level = arrangement.levels[depth]
        is_innermost = depth + 1 == len(arrangement.levels)
        parts = (tuple(uids[i : i + level.size]) for i in range(0, len(uids), level.size))
        return tuple(
            TopologyBlock(
                level=_PathLevel(level.name, depth, locate),
                pods=part if is_innermost else (),
                blocks=() if is_innermost else blocks(part, depth + 1),
                # A level that spans several blocks holds as many of them as start.
                minimum=len(part) if level.size <= policy.block_size else 0,
            )
            for part in parts
        )

    helpers = tuple(task.pod.uid for task in job.tasks if not task.count)
    root = TopologyBlock(pods=helpers, blocks=blocks(workers, 0))
    return root.with_spare(len(root.members) + job.succeeded - job.minimum)
