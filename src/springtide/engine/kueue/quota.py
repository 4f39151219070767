"""The tree of cohorts and ClusterQueues, and the quota that each can use."""

from collections import Counter, defaultdict
from collections.abc import Collection, Iterable, Iterator, Mapping
from contextlib import contextmanager
from functools import cached_property
from math import inf
from typing import TYPE_CHECKING

from springtide.model.kueue import ClusterQueue, Cohort, FlavorResource, Quota, Workload

if TYPE_CHECKING:
    from springtide.engine.kueue.domains import Placement

_NO_QUOTA = Quota()


class QuotaNode:
    """A ClusterQueue or a cohort.

    `total` includes what the children lend, and `usage` what they use beyond the part that they
    keep to themselves. `height` is 0 for a ClusterQueue. A root has the `unseen` usage of its tree:
    the quota that a queue's status shows, but no Workload of the input.
    """

    def __init__(self, quotas: Mapping[FlavorResource, Quota]) -> None:
        self.quotas = quotas
        self.parent: QuotaNode | None = None
        self.children: list[QuotaNode] = []
        self.holders: dict[Holder, None] = {}
        self.unseen: list[tuple[QuotaNode, FlavorResource]] = []
        self.height = 0
        self.total = Counter({key: quota.nominal for key, quota in quotas.items()})
        self.kept: dict[FlavorResource, int] = {}
        self.usage: dict[FlavorResource, int] = {}
        # At the root: what the nodes of its tree have available, until the usage changes.
        self.known_available: dict[FlavorResource, dict[QuotaNode, int]] = defaultdict(dict)

    @cached_property
    def path(self) -> tuple[QuotaNode, ...]:
        """Return the nodes from this one up to the root."""
        return (self, *self.parent.path) if self.parent else (self,)

    def quota(self, key: FlavorResource) -> Quota:
        return self.quotas.get(key, _NO_QUOTA)

    def available(self, key: FlavorResource) -> int:
        """Return what the node can use on top of its usage, with borrowing."""
        known = self.path[-1].known_available[key]
        if (amount := known.get(self)) is None:
            amount = known[self] = max(0, self._available(key))
        return amount

    def capacity(self, key: FlavorResource) -> int:
        """Return what the node could use if nothing ran in the whole tree."""
        if self.parent is None:
            return self.total[key]
        limit = self.quota(key).borrowing_limit
        unlimited = self.kept.get(key, 0) + self.parent.capacity(key)
        return unlimited if limit is None else min(unlimited, self.total[key] + limit)

    def borrows(self, keys: Iterable[FlavorResource]) -> bool:
        """Return whether the node uses more than its own quota of any of these."""
        return any(self.usage.get(key, 0) > self.total[key] for key in keys)

    def borrowing_height(self, key: FlavorResource, amount: int) -> int:
        """Return the height of the lowest node whose own quota covers this much more usage."""
        for node in self.path:
            used = node.usage.get(key, 0)
            if used + amount <= node.total[key]:
                break
            amount -= max(0, node.kept.get(key, 0) - used)
        return node.height

    def add(self, key: FlavorResource, amount: int) -> None:
        """Add usage, or release it with a negative amount."""
        self.path[-1].known_available.pop(key, None)
        for node in self.path:
            before, kept = node.usage.get(key, 0), node.kept.get(key, 0)
            node.usage[key] = before + amount
            if kept:
                amount = max(0, before + amount - kept) - max(0, before - kept)

    def _available(self, key: FlavorResource) -> int:
        used = self.usage.get(key, 0)
        if self.parent is None:
            return self.total[key] - used
        kept, limit = self.kept.get(key, 0), self.quota(key).borrowing_limit
        shared = self.parent._available(key)  # noqa: SLF001
        if limit is not None:
            shared = min(shared, self.total[key] + limit - max(kept, used))
        return max(0, kept - used) + shared


class Holder:
    """A Workload with its quota in the queue `node`, and its room in the flavors with a topology.

    It has held them `since_s`, which is infinite if it is only about to be admitted.
    """

    __slots__ = ("node", "placements", "since_s", "usage", "workload")

    def __init__(
        self,
        workload: Workload,
        node: QuotaNode,
        usage: Mapping[FlavorResource, int],
        placements: tuple[Placement, ...] = (),
        since_s: float = inf,
    ) -> None:
        self.workload = workload
        self.node = node
        self.usage = usage
        self.placements = placements
        self.since_s = since_s

    def count(self, sign: int) -> None:
        """Add its usage, or with -1 take that away, without changing who the holders are."""
        for key, amount in self.usage.items():
            self.node.add(key, sign * amount)
        for placement in self.placements:
            placement.take_room(sign)

    def count_quota(self, sign: int, keys: Iterable[FlavorResource]) -> None:
        """Like `count`, but only for this quota."""
        for key in keys:
            self.node.add(key, sign * self.usage.get(key, 0))

    def start(self) -> None:
        self.count(1)
        self.node.holders[self] = None

    def end(self) -> None:
        self.count(-1)
        del self.node.holders[self]


@contextmanager
def without(holders: Collection[Holder]) -> Iterator[None]:
    """Leave out the usage of these holders for a while."""
    for holder in holders:
        holder.count(-1)
    yield
    for holder in holders:
        holder.count(1)


def build_tree(
    queues: Iterable[ClusterQueue], cohorts: Mapping[str, Cohort]
) -> dict[str, QuotaNode]:
    """Return the node of each queue, without usage. Their cohorts must not form a cycle.

    A cohort that has no object has no quota of its own.
    """
    leaves: dict[str, QuotaNode] = {}
    inner: dict[str, QuotaNode] = {}

    def cohort_node(name: str) -> QuotaNode | None:
        if name and name not in inner:
            cohort = cohorts.get(name, Cohort())
            inner[name] = QuotaNode(cohort.quotas)
            inner[name].parent = cohort_node(cohort.parent)
        return inner.get(name)

    for queue in queues:
        leaves[queue.name] = QuotaNode(queue.quotas)
        leaves[queue.name].parent = cohort_node(queue.cohort)
    # A cohort without queues still lends its quota.
    for name in cohorts:
        cohort_node(name)
    for node in sorted((*leaves.values(), *inner.values()), key=lambda node: -len(node.path)):
        if node.parent is not None:
            node.parent.children.append(node)
            node.kept = {
                key: max(0, node.total[key] - quota.lending_limit)
                for key, quota in node.quotas.items()
                if quota.lending_limit is not None
            }
            node.parent.total.update(node.total)
            node.parent.total.subtract(node.kept)
            node.parent.height = max(node.parent.height, node.height + 1)
    return leaves
