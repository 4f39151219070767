"""Chooses pod deletion costs, so that the scale-in of a ReplicaSet frees whole nodes.

The nodes that waiting gangs need go first. The other nodes are ordered even if no pod waits,
because a job in Kueue's queue has no pods.
"""

from collections import defaultdict
from collections.abc import Container, Iterable, Iterator, Mapping, Sequence
from typing import Final

from springtide.engine.gang_scheduler.services import asks_to_spread, is_replica
from springtide.model.deletion_costs import has_own_cost
from springtide.model.gang_job import Job
from springtide.model.pod import Pod

GANGS_MAX: Final = 16
"""Only so many waiting gangs are considered, in the order in which they are scheduled."""
_COST_MIN: Final = -999
"""Costs run up to -1. A replica that the replicas adapter has drained has a lower one."""
_FILLS: Final = 4
_TIES: Final = 13


def deletion_costs(
    jobs: Iterable[Job], wanted: Mapping[str, set[str]], return_holds: Container[str]
) -> dict[str, int]:
    """Return pod deletion costs by uid. `wanted` has the nodes that each waiting gang needs."""
    replicas: dict[str, list[Pod]] = defaultdict(list)
    pinned = set()
    for job in jobs:
        pods = [task.pod for task in job.running if task.count]
        is_steered = _may_steer(pods, is_awaited=bool(wanted))
        for pod in pods:
            if is_steered:
                replicas[pod.node_name].append(pod)
            else:
                pinned.add(pod.node_name)
    costs: dict[str, int] = {}
    remaining = set(replicas)
    for tier, nodes in _tiers(wanted, return_holds, replicas, pinned):
        for node, cost in _emptiest_first(sorted(nodes & remaining), replicas):
            for pod in replicas[node]:
                costs[pod.uid] = _COST_MIN + tier * _FILLS * _TIES + cost
        remaining -= nodes
    return costs


def _may_steer(pods: Sequence[Pod], *, is_awaited: bool) -> bool:
    for pod in pods:
        # A lower cost on other pods would override the order that the user has chosen.
        if not is_replica(pod) or has_own_cost(pod.annotations):
            return False
        # A ReplicaSet's own order keeps its pods apart, which yields only to a waiting gang.
        if not is_awaited and (pod.spec.neighbours.spread or asks_to_spread(pod)):
            return False
    return True


def _tiers(
    wanted: Mapping[str, set[str]],
    return_holds: Container[str],
    replicas: Mapping[str, Sequence[Pod]],
    pinned: Container[str],
) -> Iterator[tuple[int, set[str]]]:
    """Yield numbered sets of nodes, in the order in which they should be emptied."""

    def order(key: str) -> tuple[bool, float, int]:
        count = sum(len(replicas.get(node, ())) for node in wanted[key])
        return key not in return_holds, count / max(len(wanted[key]), 1), count

    # 1. The nodes of gangs in `return-hold`, whose free nodes idle meanwhile. Then those of the
    # gang with the fewest replicas in its way per node.
    for tier, key in enumerate(sorted(wanted, key=order)[:GANGS_MAX]):
        yield tier, wanted[key]
    # 2. Nodes that the scale-in of one service frees, and then those that several must leave.
    freeable = {node for node in replicas if node not in pinned}
    yield GANGS_MAX, {node for node in freeable if len({pod.owner for pod in replicas[node]}) == 1}
    yield GANGS_MAX + 1, freeable
    # 3. Nodes that stay in use anyway.
    yield GANGS_MAX + 2, set(replicas)


def _emptiest_first(
    nodes: Sequence[str], replicas: Mapping[str, Sequence[Pod]]
) -> Iterator[tuple[str, int]]:
    """Yield each node with its cost within a tier. Equally full nodes go one after the other.

    More than `_TIES` of them form groups, so that few costs change when a node joins or leaves.
    """
    by_fill: dict[int, list[str]] = defaultdict(list)
    for node in nodes:
        by_fill[min(len(replicas[node]), _FILLS) - 1].append(node)
    for fill, equal in by_fill.items():
        equal.sort(key=lambda node: len(replicas[node]))
        for index, node in enumerate(equal):
            # A node with a single replica is freed at once, in whatever order.
            tie = index * _TIES // max(len(equal), _TIES) if fill else 0
            yield node, fill * _TIES + tie
