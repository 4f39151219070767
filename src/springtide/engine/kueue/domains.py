"""The domains of one flavor's Topology, and Kueue's choice among them for a pod set.

Kueue adds up its own Workloads' requests per domain of the lowest level. Other pods, taints and node
selectors count per node. It knows nothing of host ports, pod affinity or volumes.
"""

from collections import defaultdict
from collections.abc import Collection, Iterable, Mapping, Sequence
from copy import deepcopy
from functools import cache
from itertools import permutations
from typing import Final, NamedTuple

import numpy as np

from springtide.base.resource_names import PODS
from springtide.base.selectors import NodeSelectorTerm, any_term_matches
from springtide.base.taints import Toleration, first_untolerated
from springtide.engine.scheduler.framework.requests import pod_requests
from springtide.model.columns import Bool, Int64
from springtide.model.kueue import Flavor, PodSet, TopologyNeed
from springtide.model.node import HOSTNAME_LABEL, Node
from springtide.model.pod import PodSpec
from springtide.model.resources import amount_list

Amounts = defaultdict[str, Int64]
"""An amount of each resource in each leaf: a domain of the lowest level."""
_PODS_MAX: Final = 2**31
_AMOUNT_MAX: Final = 2**50
"""Absurd amounts are cut to this, so that their sums stay within 64 bits."""


class Placement(NamedTuple):
    """How many pods of a pod set lie in each of some leaves."""

    domains: Domains
    pod_set: PodSet
    counts: Mapping[int, int]

    def add_to(self, amounts: Amounts, sign: int) -> None:
        for name, amount in _requests(self.pod_set.spec):
            column = amounts[name]
            for leaf, count in self.counts.items():
                column[leaf] += sign * min(count * amount, _AMOUNT_MAX)

    def take_room(self, sign: int) -> None:
        """Take its room, or with -1 give that back, in each flavor that has its nodes."""
        self.add_to(self.domains.free, -sign)
        for other, leaves in self.domains.overlaps.items():
            counts = {leaves[leaf]: n for leaf, n in self.counts.items() if leaf in leaves}
            Placement(other, self.pod_set, counts).add_to(other.free, -sign)

    def fits(self) -> bool:
        """Return whether its leaves have the room now."""
        room = _pods_in(self.domains.free, self.pod_set.spec)
        return all(room[leaf] >= count for leaf, count in self.counts.items())


class Domains:
    """The ready nodes of a flavor, as a tree. The domains of each level are numbered by name.

    `bare` is what the nodes have beside their daemons, `empty` what they have beside all pods that
    Kueue has not placed, and `free` what is left now. `overlaps` has the other flavors with some of
    its nodes, and their number for each such leaf.
    """

    def __init__(self, flavor: Flavor, levels: tuple[str, ...], nodes: Iterable[Node]) -> None:
        self.levels = levels
        self._flavor = flavor
        members: dict[tuple[str, ...], list[Node]] = defaultdict(list)
        for node in nodes:
            labels = node.labels
            is_member = all(labels.get(key) == value for key, value in flavor.node_labels)
            is_usable = node.is_ready and not node.is_unschedulable
            if is_member and is_usable and all(level in labels for level in levels):
                members[tuple(labels[level] for level in levels)].append(node)
        self.paths = sorted(members)
        self._nodes = [node for path in self.paths for node in members[path]]
        self._rows = {node.name: row for row, node in enumerate(self._nodes)}
        self.leaf_of = {node.name: n for n, path in enumerate(self.paths) for node in members[path]}
        self._leaves = np.array(list(self.leaf_of.values()), np.int64)
        self.is_by_node = levels[-1] == HOSTNAME_LABEL
        self.overlaps: dict[Domains, dict[int, int]] = {}
        self._key_levels = levels[-1:] if self.is_by_node else levels
        self._by_key = {path[-len(self._key_levels) :]: n for n, path in enumerate(self.paths)}
        # For each level, the domain of each leaf, and the domain above each domain.
        self.owners = [_numbered(path[: n + 1] for path in self.paths) for n in range(len(levels))]
        self._parents = [np.zeros(0, np.int64)]
        for upper, lower in zip(self.owners, self.owners[1:], strict=False):
            self._parents.append(upper[np.unique(lower, return_index=True)[1]])
        self.bare = self.copy({})
        self._eligible_nodes = cache(self._accepting)
        allocatable: Amounts = defaultdict(lambda: np.zeros(len(self._nodes), np.int64))
        for row, node in enumerate(self._nodes):
            for name, amount in amount_list(node.allocatable):
                self.bare[name][self._leaves[row]] += min(amount, _AMOUNT_MAX)
                allocatable[name][row] = min(amount, _AMOUNT_MAX)
        self.empty, self.free = self.copy(self.bare), self.copy(self.bare)
        self._bare_nodes, self._empty_nodes = allocatable, deepcopy(allocatable)

    def copy(self, amounts: Mapping[str, Int64]) -> Amounts:
        columns = {name: column.copy() for name, column in amounts.items()}
        return defaultdict(lambda: np.zeros(len(self.paths), np.int64), columns)

    def add_pod(self, node: str, amounts: Iterable[tuple[str, int]], *, is_daemon: bool) -> None:
        """Count a running pod that Kueue has not placed."""
        leaf, row = self.leaf_of[node], self._rows[node]
        for name, amount in amounts:
            for view in (self._empty_nodes, self._bare_nodes)[: 2 if is_daemon else 1]:
                view[name][row] -= min(amount, _AMOUNT_MAX)
            for view in (self.free, self.empty, self.bare)[: 3 if is_daemon else 2]:
                view[name][leaf] -= min(amount, _AMOUNT_MAX)

    def leaf_at(self, labels: Mapping[str, str]) -> int | None:
        """Return the leaf that a domain of a `topologyAssignment` names, if it is usable."""
        return self._by_key.get(tuple(labels.get(level, "") for level in self._key_levels))

    def labels_of(self, leaves: Iterable[int]) -> dict[str, tuple[str, ...]]:
        """Return the values of the labels by which Kueue confines pods to these leaves."""
        paths = [self.paths[leaf][-len(self._key_levels) :] for leaf in leaves]
        return {
            level: tuple(sorted({path[index] for path in paths}))
            for index, level in enumerate(self._key_levels)
        }

    def most_pods(self, pod_set: PodSet, amounts: Amounts) -> int:
        """Return how many pods of a set there is room for, in whole slices of its best domain."""
        if (counts := self._count(pod_set.topology, self._room(amounts, pod_set.spec))) is None:
            return 0
        required = pod_set.topology.required
        slices = counts.slices[self.levels.index(required)] if required else counts.slices[0]
        return int(slices.max(initial=0) if required else slices.sum()) * counts.size

    def place(
        self, workers: PodSet, leader: PodSet | None, amounts: Amounts, *, is_bare: bool
    ) -> list[Placement] | None:
        """Return where Kueue puts a pod set, and the one pod that must share its domain."""
        pods, need = self._room(amounts, workers.spec, is_bare=is_bare), workers.topology
        seats: dict[int, int] = {}
        is_confined = need.required in self.levels
        owners = self.owners[self.levels.index(need.required)] if is_confined else 0 * pods
        if leader is not None:
            pods, seats = self._beside_leader(workers, leader, amounts, owners, is_bare=is_bare)
        counts = self._count(need, pods)
        if counts is None or (chosen := self._choose(counts, need, workers.count)) is None:
            return None
        placements = [Placement(self, workers, chosen)]
        if leader is not None and chosen:
            placements.append(Placement(self, leader, {seats[owners[min(chosen)]]: 1}))
        return placements

    def _room(self, amounts: Amounts, spec: PodSpec, *, is_bare: bool = False) -> Int64:
        """Return how many such pods fit each leaf, and also the nodes in it that accept them."""
        eligible = self._eligible_nodes(
            spec.tolerations, spec.node_selector, spec.required_node_terms
        )
        pods = _pods_in(amounts, spec)
        if len(self._nodes) == len(self.paths):
            return pods * eligible
        by_node = _pods_in(self._bare_nodes if is_bare else self._empty_nodes, spec) * eligible
        return np.minimum(pods, np.bincount(self._leaves, by_node).astype(np.int64))

    def _accepting(
        self,
        own: tuple[Toleration, ...],
        selector: tuple[tuple[str, str], ...],
        terms: tuple[NodeSelectorTerm, ...] | None,
    ) -> Bool:
        tolerations = (*own, *self._flavor.tolerations)

        def accepts(node: Node) -> bool:
            return (
                first_untolerated(node.taints, tolerations, numeric=True) is None
                and all(node.labels.get(key) == value for key, value in selector)
                and (terms is None or any_term_matches(terms, node.labels, name=node.name))
            )

        return np.array([accepts(node) for node in self._nodes], np.bool_)

    def _beside_leader(
        self, workers: PodSet, leader: PodSet, amounts: Amounts, owners: Int64, *, is_bare: bool
    ) -> tuple[Int64, dict[int, int]]:
        """Seat the leader in each domain where it displaces fewest workers; return their room."""
        rest = self.copy(amounts)
        for name, amount in _requests(leader.spec):
            rest[name] -= min(amount, _AMOUNT_MAX)
        pods = self._room(amounts, workers.spec, is_bare=is_bare)
        beside = self._room(rest, workers.spec, is_bare=is_bare)
        able = np.flatnonzero(self._room(amounts, leader.spec, is_bare=is_bare))
        seats: dict[int, int] = {}
        for leaf in able[np.lexsort((-beside[able], (pods - beside)[able]))].tolist():
            if seats.setdefault(int(owners[leaf]), leaf) == leaf:
                pods[leaf] = beside[leaf]
        return pods * np.isin(owners, list(seats)), seats

    def _count(self, need: TopologyNeed, pods: Int64) -> _Counts | None:
        """Add up the room of the leaves for each level. Return None for an invalid request."""
        labels = [need.required or need.preferred, *(label for label, _ in need.slices)]
        if not set(filter(None, labels)).issubset(self.levels):
            return None
        depths = [self.levels.index(label) for label in labels if label]
        if depths != sorted(depths) or not all(0 < size < _PODS_MAX for _, size in need.slices):
            return None
        last = len(self.levels) - 1
        (depth, size), *inner = [(self.levels.index(at), n) for at, n in need.slices] or [(last, 1)]
        steps = [next((n for at, n in inner if level <= at), 1) for level in range(last + 1)]
        counts = _Counts([pods] * (last + 1), [0 * pods] * (last + 1), steps, depth, size)
        for level in reversed(range(last + 1)):
            if level < last:
                step = steps[level + 1] if level >= depth else 1
                counts.pods[level] = self._sum(level, counts.pods[level + 1] // step * step)
            if level >= depth:
                counts.slices[level] = counts.pods[level] // size * (level == depth)
            else:
                counts.slices[level] = self._sum(level, counts.slices[level + 1])
        return counts

    def _sum(self, level: int, children: Int64) -> Int64:
        return np.bincount(self._parents[level + 1], children).astype(np.int64)

    def _choose(self, counts: _Counts, need: TopologyNeed, count: int) -> dict[int, int] | None:
        """Return the pods in each leaf. The pods of an incomplete slice get none."""
        wanted, label = count // counts.size, need.required or need.preferred
        # Without a level, Kueue fills the gaps first. With one, it takes as few domains as it can.
        fills_gaps = not label
        level = self.levels.index(label) if label else 0 if need.slices else len(self.levels) - 1
        while need.preferred and level and counts.slices[level].max(initial=0) < wanted:
            level -= 1
        slices = counts.slices[level]
        if wanted > (slices.max(initial=0) if need.required else slices.sum()):
            return None
        among = np.flatnonzero(slices >= wanted) if fills_gaps else np.zeros(0, np.int64)
        among = among if len(among) else np.flatnonzero(slices)
        # Down to the level of the slices, all the chosen domains share out the slices together.
        ties = self._ancestor_room(counts, level, among)
        while True:
            order = counts.order(level, among, ties, fills_gaps=fills_gaps)
            shares = _share(order, counts.slices[level], wanted, fills_gaps=fills_gaps)
            if level >= counts.depth:
                break
            level, ties = level + 1, []
            among = np.flatnonzero(np.isin(self._parents[level], list(shares)))
        chosen = {domain: share * counts.size for domain, share in shares.items()}
        for lower in range(level + 1, len(self.levels)):
            step, above, chosen = counts.steps[lower], chosen, {}
            for domain, pods in above.items():
                among = np.flatnonzero(self._parents[lower] == domain)
                order = counts.order(lower, among, [], fills_gaps=fills_gaps)
                units = counts.pods[lower] // step
                shares = _share(order, units, pods // step, fills_gaps=fills_gaps)
                chosen |= {child: share * step for child, share in shares.items()}
        return chosen

    def _ancestor_room(self, counts: _Counts, level: int, among: Int64) -> list[Int64]:
        """Return the room above these domains, nearest first. Kueue keeps the larger parents whole."""
        room: list[Int64] = []
        for lower in range(level, 0, -1):
            among = self._parents[lower][among]
            room += counts.slices[lower - 1][among], counts.pods[lower - 1][among]
        return room


class _Counts(NamedTuple):
    """The room in the domains of each level, for slices of `size` pods at the level `depth`.

    Below that level, a domain takes pods in multiples of its level's step.
    """

    pods: list[Int64]
    slices: list[Int64]
    steps: list[int]
    depth: int
    size: int

    def order(
        self, level: int, among: Int64, ties: Sequence[Int64], *, fills_gaps: bool
    ) -> list[int]:
        """Return domains in Kueue's order. Among equals, the lowest of `ties` goes first."""
        slices = self.slices[level][among]
        keys = *reversed(ties), self.pods[level][among], slices if fills_gaps else -slices
        return list(among[np.lexsort(keys)].tolist())


def _share(order: Sequence[int], room: Int64, wanted: int, *, fills_gaps: bool) -> dict[int, int]:
    """Fill domains in this order. The rest goes to the next one, or to the tightest that fits."""
    shares = {}
    for index, domain in enumerate(order):
        if room[domain] >= wanted:
            fitting = (other for other in order[index:] if room[other] >= wanted)
            shares[domain if fills_gaps else min(fitting, key=room.__getitem__)] = wanted
            break
        shares[domain] = int(room[domain])
        wanted -= shares[domain]
    return {domain: share for domain, share in shares.items() if share}


def link_overlapping(flavors: Collection[Domains]) -> None:
    """Let the flavors whose lowest level is the node share the room on their common nodes."""
    by_node = [domains for domains in flavors if domains.is_by_node]
    for own, other in permutations(by_node, 2):
        if shared := own.leaf_of.keys() & other.leaf_of.keys():
            own.overlaps[other] = {own.leaf_of[name]: other.leaf_of[name] for name in shared}


def _pods_in(amounts: Amounts, spec: PodSpec) -> Int64:
    pods = np.full(len(amounts[PODS]), _PODS_MAX)
    for name, amount in _requests(spec):
        np.minimum(pods, amounts[name] // min(amount, 2 * _AMOUNT_MAX), out=pods)
    return pods.clip(0)


def _requests(spec: PodSpec) -> list[tuple[str, int]]:
    return [(PODS, 1), *((name, n) for name, n in pod_requests(spec).items() if n > 0)]


def _numbered(keys: Iterable[tuple[str, ...]]) -> Int64:
    numbers: dict[tuple[str, ...], int] = {}
    return np.array([numbers.setdefault(key, len(numbers)) for key in keys], np.int64)


def place_pod_sets(
    pod_sets: Iterable[tuple[Domains, PodSet]], view: str = "free"
) -> tuple[Placement, ...] | None:
    """Place the pod sets of one Workload in turn, in the `free`, `empty` or `bare` domains."""
    groups: dict[tuple[Domains, object], list[PodSet]] = defaultdict(list)
    for index, (domains, pod_set) in enumerate(pod_sets):
        groups[domains, pod_set.group or index].append(pod_set)
    placed: list[Placement] = []
    for (domains, _), members in groups.items():
        leader = min(reversed(members), key=lambda item: item.count) if members[1:] else None
        leader = leader if leader and leader.count == 1 else None
        for workers in (item for item in members if item is not leader):
            amounts = getattr(domains, view)
            if earlier := [item for item in placed if item.domains is domains]:
                amounts = domains.copy(amounts)
                for item in earlier:
                    item.add_to(amounts, -1)
            placements = domains.place(workers, leader, amounts, is_bare=view == "bare")
            if placements is None:
                return None
            placed += placements
            leader = None
    return tuple(placed)
