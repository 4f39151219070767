"""What a run has cost: node time above the exact minimum, pending time and evictions."""

from collections.abc import Sequence
from functools import cache
from itertools import count
from typing import NamedTuple

from tests.e2e.support.autoscaler.churn.history import Cluster, Event, evictions, replay, requests
from tests.e2e.support.autoscaler.churn.workload import POOL, TEMPLATES, UNITS

# A pod's size in eighths of a node, and the nodes that it may use: groups, or single nodes.
_Pod = tuple[int, tuple[str, ...]]
POOLS = sorted({node["metadata"]["labels"][POOL] for node in TEMPLATES.values()})


class Costs(NamedTuple):
    minimum_node_s: float
    excess_node_s: float
    pending_s: float
    evictions: int


def costs(history: Sequence[Event]) -> Costs:
    """Integrate over the history. Too few nodes at one time do not make up for too many at another."""
    minimum_node_s = excess_node_s = pending_s = 0.0
    for (event, cluster), following in zip(replay(history), history[1:], strict=False):
        if not (duration_s := following.time_s - event.time_s):
            continue
        pending_s += duration_s * len(cluster.waiting())
        pools = [node["metadata"]["labels"][POOL] for node in cluster.nodes.values()]
        for pool in POOLS:
            minimum = minimum_nodes(cluster, pool)
            minimum_node_s += duration_s * minimum
            excess_node_s += duration_s * max(0, pools.count(pool) - minimum)
    return Costs(minimum_node_s, excess_node_s, pending_s, len(evictions(history)))


def minimum_nodes(cluster: Cluster, pool: str) -> int:
    """Return the fewest nodes that hold a pool's runnable pods, if all of them could move freely."""
    pods = [pod for pod in cluster.runnable() if pod["spec"]["nodeSelector"][POOL] == pool]
    # Only the node with a difference holds the pods that fit no new node, and some may not get in.
    pinned = [pod for pod in pods if not any(cluster.fits(pod, t) for t in TEMPLATES.values())]
    special = {
        name: node
        for name, node in cluster.nodes.items()
        if any(cluster.fits(pod, node) for pod in pinned)
    }
    free, sized = dict.fromkeys(special, UNITS), []
    for pod in sorted(pods, key=lambda pod: "nodeName" not in pod["spec"]):
        size = requests(pod)["cpu"] // 2
        targets = [name for name, node in (special | TEMPLATES).items() if cluster.fits(pod, node)]
        if pod not in pinned:
            sized.append((size, tuple(targets)))
        elif targets and size <= free[targets[0]]:
            free[targets[0]] -= size
    return len(free) + _fewest_new_nodes(tuple(sorted(sized, reverse=True)), tuple(free.items()))


@cache
def _fewest_new_nodes(pods: tuple[_Pod, ...], existing: tuple[tuple[str, int], ...]) -> int:
    """Search every packing on 0, 1, 2... new nodes, from the bound that the total size gives."""

    @cache
    def can_pack(index: int, nodes: tuple[tuple[str, int], ...], spare: int) -> bool:
        if index == len(pods):
            return True
        size, targets = pods[index]
        unopened = [(group, UNITS) for group in targets if spare and group in TEMPLATES]
        options = [
            (nodes[:position] + nodes[position + 1 :], node, spare)
            for position, node in enumerate(nodes)
        ] + [(nodes, node, spare - 1) for node in unopened]
        return any(
            can_pack(index + 1, tuple(sorted((*others, (name, free - size)))), left)
            for others, (name, free), left in options
            if name in targets and size <= free
        )

    missing = sum(size for size, _ in pods) - sum(free for _, free in existing)
    return next(n for n in count(max(0, -(-missing // UNITS))) if can_pack(0, existing, n))
