"""The hierarchy of queues, and how a resource is divided among them. It reads no cluster."""

from collections import defaultdict
from collections.abc import Iterable, Mapping, Sequence
from typing import NamedTuple

from springtide.model.gang_job import DEFAULT_QUEUE
from springtide.model.queue import ROOT_QUEUE, NodeGroupAffinity, Queue


class Demand(NamedTuple):
    """What a queue is guaranteed, deserves and can use of one resource."""

    guarantee: float
    deserved: float
    total: float


class QueueTree:
    """The hierarchy of Volcano Queues. `paths` lead from each queue to the root, parents first.

    If there is no Queue at all, each of `names` is a queue of weight 1.
    """

    def __init__(self, queues: Sequence[Queue], names: Iterable[str] = ()) -> None:
        by_name = {queue.name: queue for queue in queues}
        for name in {DEFAULT_QUEUE} if queues else names:
            by_name.setdefault(name, Queue(name=name))
        root = by_name.pop(ROOT_QUEUE, Queue(name=ROOT_QUEUE))
        self._parents = {name: queue.parent for name, queue in by_name.items()}
        self.children: dict[str, list[Queue]] = defaultdict(list)
        for _, queue in sorted(by_name.items()):
            self.children[queue.parent].append(queue)
        self.paths = {ROOT_QUEUE: [root]}
        for parent in (reached := [root]):
            for child in self.children[parent.name]:
                self.paths[child.name] = [child, *self.paths[parent.name]]
                reached.append(child)

    def lineage(self, name: str) -> list[str]:
        """Return a queue's name and its ancestors', up to the root, a missing queue or a cycle."""
        names: dict[str, None] = {}
        while name in self._parents and name not in names:
            names[name], name = None, self._parents[name]
        return [*names, name]

    def cycle(self, name: str) -> str:
        """Describe the cycle among the ancestors of a queue, or return ''."""
        names = self.lineage(name)
        loop = names[names.index(names[-1]) :]
        if not loop[1:]:
            return ""
        return f"the parents of queues form a cycle ({' > '.join(loop)}); correct spec.parent"

    def problem(self, name: str) -> str:
        """Return why a queue takes no jobs, or ''."""
        path = self.paths.get(name)
        if path is None:
            return self.cycle(name) or f"queue {name} or its parent was not found; create it"
        if self.children[name]:
            return f"queue {name} has child queues; submit the job to one of them"
        closed = [queue.name for queue in path if not queue.is_open]
        return f"queue {closed[0]} is not open" if closed else ""

    def tightest(self, name: str, resource: str) -> Queue | None:
        """Return the queue or ancestor with the lowest capability for a resource, if any has one."""
        limiting = (queue for queue in self.paths[name] if resource in queue.capability)
        return min(limiting, key=lambda queue: queue.capability[resource], default=None)

    def affinity(self, name: str) -> NodeGroupAffinity | None:
        """Return the node groups of a queue, or else of its nearest ancestor that has any."""
        return next((queue.affinity for queue in self.paths.get(name, ()) if queue.affinity), None)

    def fair_shares(self, total: float, demands: Mapping[str, Demand]) -> dict[str, float]:
        """Divide an amount: guarantees first, then deserved amounts, then by priority and weight."""
        shares = {ROOT_QUEUE: total}
        for name in self.paths:
            shares |= _distribute(self.children[name], shares[name], demands)
        return shares

    def fair_shares_above(
        self, total: float, demands: Mapping[str, Demand], floors: Mapping[str, int]
    ) -> dict[str, float]:
        """Like `fair_shares`, where each queue keeps its floor even if that exceeds its share."""
        demands, floors = dict(demands), dict(floors)
        while True:
            shares = self.fair_shares(total, demands)
            short = [name for name, floor in floors.items() if shares[name] < floor]
            if not short:
                return shares
            for name in short:
                kept = max(floors.pop(name), demands[name].guarantee)
                demands[name] = Demand(kept, kept, kept)

    def quotas(
        self, shares: Mapping[str, float], demands: Mapping[str, Demand]
    ) -> dict[str, float]:
        """Return the part of each fair share that comes from a `guarantee` or from `deserved`."""
        quotas = {ROOT_QUEUE: 0.0}
        for name in self.paths:
            inherited = _distribute(self.children[name], quotas[name], demands)
            for child, amount in inherited.items():
                guarantee, deserved, total = demands[child]
                quotas[child] = min(max(guarantee, min(deserved, total), amount), shares[child])
        return quotas


def _distribute(
    siblings: Sequence[Queue], total: float, demands: Mapping[str, Demand]
) -> dict[str, float]:
    weights = {queue.name: queue.weight for queue in siblings}
    shares = dict.fromkeys(weights, 0.0)

    def fill(targets: Mapping[str, float]) -> None:
        gaps = {name: target - shares[name] for name, target in targets.items()}
        remaining, weight = total - sum(shares.values()), sum(weights[name] for name in gaps)
        for name in sorted(gaps, key=lambda name: gaps[name] / weights[name]):
            granted = max(min(gaps[name], remaining * weights[name] / weight), 0)
            shares[name] += granted
            remaining -= granted
            weight -= weights[name]

    fill({name: demands[name].guarantee for name in weights})
    fill({name: min(demands[name].deserved, demands[name].total) for name in weights})
    for priority in sorted({queue.priority for queue in siblings}, reverse=True):
        fill({q.name: demands[q.name].total for q in siblings if q.priority == priority})
    return shares
