"""Assigns nested blocks of consecutive ranks to a tree of network domains.

Each level requires that an aligned block of ranks lies in one domain, such as a rack or super pod.
The block sizes divide each other, so a domain's capacity is a plain count, and any block that it
takes lowers the count by one. Blocks can therefore choose in any order without backtracking, and
letting them return to their previous domain never makes a job infeasible.

From the outermost level inwards, a block takes the first of these domains that has capacity: where
most of its ranks can return, where it pulls the fewest images, the one least wanted back by other
ranks, its previous one, and the policy's choice for a new block.
"""

from collections import Counter, defaultdict
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from itertools import islice

import msgspec

from springtide.base.formatting import pluralize

Path = tuple[int | str, ...]
"""The domains around a node, outermost first."""


class Domain(msgspec.Struct, eq=False, kw_only=True):
    """A part of the network, with room for `capacity` more blocks of `size` ranks.

    `rows` has one entry for each pod that a node can take. `free` counts these and the job's
    running pods, less the blocks `taken`.
    """

    path: Path
    size: int
    children: list[Domain] = []
    rows: list[int] = []
    free: int = 0
    capacity: int = 0
    taken: int = 0

    def take(self) -> None:
        self.capacity -= 1
        self.free -= self.size
        self.taken += 1


Packing = Callable[[Sequence[Domain], int], Iterable[Domain]]
"""Yields a domain with capacity for each of a number of blocks. Each is taken before the next."""


class Level(msgspec.Struct, frozen=True):
    """Each block of `size` ranks must be in one domain of the kind `name`."""

    name: str
    size: int
    packing: Packing


class Demand(msgspec.Struct, frozen=True, kw_only=True):
    """The ranks to place, numbered from 0 to `count`, and what ties them to nodes.

    - `running`: the rows of ranks that stay where they are
    - `anchors`: the path, or its beginning, to which a rank is confined; includes running ranks
    - `previous`: the rows to return to; a `degraded` row is used only for lack of others
    - `origins`: the paths of previous nodes, available or not
    - `warm`: rows that have the image
    - `contention`: by row, how much other ranks want it back; empty if none does
    """

    count: int
    running: Mapping[int, int] = {}
    anchors: Mapping[int, Path] = {}
    previous: Mapping[int, int] = {}
    origins: Mapping[int, Path] = {}
    degraded: frozenset[int] = frozenset()
    warm: frozenset[int] = frozenset()
    contention: Sequence[float] = ()


class BlockTree:
    """Assigns the ranks of a `Demand` to nodes. `rows` has each innermost domain's free slots."""

    def __init__(
        self, levels: Sequence[Level], rows: Mapping[Path, list[int]], demand: Demand, *, unit: str
    ) -> None:
        self._levels = levels
        self._demand = demand
        self._unit = unit
        self._root = Domain(path=(), size=demand.count)
        self._domains: dict[Path, Domain] = {(): self._root}
        running = Counter(demand.anchors[rank] for rank in demand.running)
        for path in sorted(rows.keys() | running.keys()):
            leaf = self._domain(path)
            leaf.rows = rows.get(path, [])
            leaf.free = len(leaf.rows) + running[path]
        self._sum_up(self._root)
        usable = set(self._root.rows) - demand.degraded
        self._returning = {
            rank: row
            for rank, row in demand.previous.items()
            if row in usable and self._has_capacity(demand.origins[rank])
        }
        self._claimed = set(self._returning.values())
        self._warm = demand.warm - self._claimed
        self._assigned = dict(demand.running)

    def solve(self) -> list[int] | str:
        """Return the row of every rank, or the constraint that cannot be met."""
        if problem := self._anchor_problem() or self._shortage():
            return problem
        self._fill(self._root, range(self._demand.count))
        return [self._assigned[rank] for rank in range(self._demand.count)]

    def _domain(self, path: Path) -> Domain:
        if path not in self._domains:
            self._domains[path] = Domain(path=path, size=self._levels[len(path) - 1].size)
            self._domain(path[:-1]).children.append(self._domains[path])
        return self._domains[path]

    def _sum_up(self, domain: Domain) -> None:
        for child in domain.children:
            self._sum_up(child)
            domain.rows += child.rows
            domain.free += child.free
        domain.capacity = _usable(domain) // domain.size

    def _has_capacity(self, path: Path) -> bool:
        return not path or (self._domains[path].capacity > 0 and self._has_capacity(path[:-1]))

    def _anchored(self, ranks: Iterable[int], depth: int) -> set[tuple[int, Path]]:
        """Return the blocks of a level that are confined to a domain, with its path."""
        anchors, size = self._demand.anchors, self._levels[depth].size
        return {
            (rank // size, anchors[rank][: depth + 1])
            for rank in ranks
            if len(anchors.get(rank, ())) > depth
        }

    def _anchor_problem(self) -> str:
        for depth, level in reversed(list(enumerate(self._levels))):
            anchored = self._anchored(self._demand.anchors, depth)
            if len(dict(anchored)) < len(anchored):
                return f"running pods of a block are in more than one {level.name}; restart the job"
            for path, count in sorted(Counter(path for _, path in anchored).items()):
                usable = _usable(self._domains[path]) if path in self._domains else 0
                if (missing := count * level.size - usable) > 0:
                    where = f"{level.name} {path[-1]}"
                    return (
                        f"needs {self._slots(missing)} more in {where}, where the job already runs"
                    )
        return ""

    def _shortage(self) -> str:
        for depth, level in reversed(list(enumerate(self._levels, 1))):
            domains = [domain for path, domain in self._domains.items() if len(path) == depth]
            blocks, fit = (
                self._demand.count // level.size,
                sum(domain.capacity for domain in domains),
            )
            if fit >= blocks:
                continue
            closest = max(domains, key=lambda domain: _usable(domain) % level.size, default=None)
            best = "0"
            if closest is not None and (room := _usable(closest) % level.size):
                best = f"{room} ({level.name} {closest.path[-1]})"
            need = f"needs {self._slots(level.size)} in one {level.name}"
            if blocks == 1:
                return f"{need}; the best has {best}"
            if level.size == 1:
                return f"needs {self._slots(blocks)}; the {level.name}s have {fit} in all"
            return f"{need} for each of {blocks} blocks; for block {fit + 1} the best has {best}"
        return ""

    def _slots(self, count: int) -> str:
        return pluralize(count, self._unit)

    def _fill(self, domain: Domain, ranks: Sequence[int]) -> None:
        if not domain.children:
            self._assign_nodes(domain, [rank for rank in ranks if rank not in self._assigned])
            return
        size = domain.children[0].size
        unplaced = dict.fromkeys(rank // size for rank in ranks[::size])
        members: dict[Domain, list[int]] = defaultdict(list)
        for block, child in self._proposals(domain, ranks, unplaced):
            if block in unplaced and child.capacity:
                del unplaced[block]
                child.take()
                members[child] += range(block * size, (block + 1) * size)
        for child, child_ranks in members.items():
            self._fill(child, sorted(child_ranks))

    def _proposals(
        self, domain: Domain, ranks: Sequence[int], unplaced: Mapping[int, None]
    ) -> Iterator[tuple[int, Domain]]:
        """Yield blocks with a child domain, best match first. `unplaced` shrinks meanwhile."""
        depth, demand = len(domain.path), self._demand
        level = self._levels[depth]
        for block, path in sorted(self._anchored(ranks, depth)):
            yield block, self._domains[path]
        yield from self._votes(domain, (rank for rank in ranks if rank in self._returning))
        if not unplaced:
            return
        children = sorted(domain.children, key=self._contention)
        yield from zip(list(unplaced), self._with_image(children), strict=False)
        if demand.previous:
            yield from zip(list(unplaced), self._least_contended(children), strict=False)
        yield from self._votes(domain, (rank for rank in ranks if rank in demand.origins))
        yield from zip(list(unplaced), level.packing(children, len(unplaced)), strict=False)

    def _votes(self, domain: Domain, ranks: Iterable[int]) -> Iterator[tuple[int, Domain]]:
        depth, origins = len(domain.path), self._demand.origins
        size = self._levels[depth].size
        votes = Counter((rank // size, origins[rank][: depth + 1]) for rank in ranks)
        for (block, path), _ in votes.most_common():
            if path[:-1] == domain.path and path in self._domains:
                yield block, self._domains[path]

    def _with_image(self, domains: Sequence[Domain]) -> Iterator[Domain]:
        """Yield the domain in which a block pulls the fewest images, while the domains differ."""
        warm = {domain: _overlap(self._warm, domain) for domain in domains}
        while True:
            saved = {
                domain: min(warm[domain], domain.size) for domain in domains if domain.capacity
            }
            if len(set(saved.values())) <= 1:
                return
            best = max(saved, key=lambda domain: (saved[domain], -domain.free))
            warm[best] -= saved[best]
            yield best

    def _least_contended(self, domains: Sequence[Domain]) -> Iterator[Domain]:
        """Yield the domain in which a block displaces the fewest ranks, while the domains differ."""
        costs = {domain: self._contention(domain) for domain in domains if domain.capacity}
        while len(set(costs.values())) > 1:
            best = min(costs, key=costs.__getitem__)
            yield best
            costs[best] = self._contention(best)
            if not best.capacity:
                del costs[best]

    def _contention(self, domain: Domain) -> float:
        """Return how much other ranks want the rows that a domain's next block would take."""
        if not (contention := self._demand.contention):
            return 0
        costs = sorted(contention[row] for row in domain.rows if row not in self._claimed)
        return sum(costs[max(len(costs) - domain.free, 0) :][: domain.size])

    def _assign_nodes(self, domain: Domain, ranks: list[int]) -> None:
        slots = Counter(domain.rows)
        displaced = self._restore_rows(ranks, self._returning, slots)
        # If a degraded node is needed after all, the rank that ran on it takes it.
        slots = Counter(islice(slots.elements(), len(displaced)))
        displaced = self._restore_rows(displaced, self._demand.previous, slots)
        self._assigned.update(zip(displaced, slots.elements(), strict=True))

    def _restore_rows(
        self, ranks: list[int], rows: Mapping[int, int], slots: Counter[int]
    ) -> list[int]:
        """Give ranks a slot on their row if one is left, and return the other ranks."""
        for rank in ranks:
            if rank in rows and slots[rows[rank]]:
                slots[rows[rank]] -= 1
                self._assigned[rank] = rows[rank]
        return [rank for rank in ranks if rank not in self._assigned]


def _usable(domain: Domain) -> int:
    """Return the slots of a domain that form whole blocks of the level below."""
    if not domain.children:
        return domain.free
    return sum(child.capacity * child.size for child in domain.children)


def _overlap(rows: frozenset[int], domain: Domain) -> int:
    return len(rows.intersection(domain.rows)) if rows else 0
