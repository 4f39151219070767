"""Whole chips within a node: cards, HCCS rings, dies and meshes.

A `Layout` describes the hardware as data: the size of a group of connected chips, how a request
may span groups, and the weights of the node score. Nodes rank as in MindCluster's Volcano plugin.
"""

from collections.abc import Callable, Collection
from functools import lru_cache
from itertools import chain, groupby
from typing import Final

import msgspec

from springtide.engine.gang_scheduler.policy import ChipFit
from springtide.model.npu import CHIPS_MAX, ChipGrant, NpuNode, chip_ids, free_mask

Chips = tuple[int, ...]
Choice = tuple[int, Chips] | str
"""The fragmentation cost and the chosen chips, or the constraint that is not met."""


class Weights(msgspec.Struct, frozen=True, kw_only=True):
    """A node scores `base`, less these amounts per unhealthy chip, unit of cost and free chip."""

    base: int = 0
    unhealthy: int = 0
    cost: int = 0
    free: int = 0


class Layout(msgspec.Struct, frozen=True, kw_only=True, cache_hash=True):
    """A node of up to `size` chips, of which a pod may request any of `counts`.

    Chip i is in group i // `group`. `leftovers` lists how many free chips a request should leave in
    its group, best first; by default fewer is better.
    """

    choose: Callable[[Layout, list[Chips], int], Choice]
    counts: Collection[int]
    size: int = CHIPS_MAX
    group: int = CHIPS_MAX
    weights: Weights = Weights()
    leftovers: tuple[int, ...] = ()
    needs_duo: bool = False


class WholeChips(msgspec.Struct, frozen=True, cache_hash=True):
    """The rule for whole chips. With `needs_network`, chips whose link is down are not used."""

    layout: Layout
    needs_network: bool = False

    def fit(self, node: NpuNode, grants: Collection[ChipGrant], count: int) -> ChipFit | str:
        """Return the best chips of a node, or why it has none."""
        if self.layout.needs_duo and not node.is_duo:
            return "node lacks the label infer-card-type=card-300i-duo"
        free = free_mask(node, grants)
        if free.bit_count() > self.layout.size:
            return f"the policy is for nodes of up to {self.layout.size} chips"
        if free.bit_count() < count:
            return f"fewer than {count} healthy chips are free"
        if self.needs_network:
            free &= ~node.network_unhealthy
            if free.bit_count() < count:
                return f"fewer than {count} free chips have a healthy network"
        return _fit(self.layout, free, node.unhealthy.bit_count(), count)


@lru_cache(maxsize=65_536)
def _fit(layout: Layout, free: int, unhealthy: int, count: int) -> ChipFit | str:
    groups = [tuple(chips) for _, chips in groupby(chip_ids(free), lambda i: i // layout.group)]
    choice = layout.choose(layout, groups, count)
    if isinstance(choice, str):
        return choice
    (cost, chips), weights = choice, layout.weights
    penalty = weights.unhealthy * unhealthy + weights.cost * cost + weights.free * free.bit_count()
    return ChipFit(weights.base - penalty, ChipGrant(tuple(sorted(chips))))


def _first(groups: list[Chips], count: int) -> Chips:
    return tuple(chain(*groups))[:count]


def _surplus(groups: list[Chips], count: int) -> int:
    return sum(map(len, groups)) - count


def _anywhere(_layout: Layout, groups: list[Chips], count: int) -> Choice:
    return 0, _first(sorted(groups, key=len), count)


def _whole_node(_layout: Layout, groups: list[Chips], count: int) -> Choice:
    if _surplus(groups, count):
        return f"the pod must use all chips of its node, but requests {count}"
    return 0, _first(groups, count)


def _one_group(layout: Layout, groups: list[Chips], count: int) -> Choice:
    order = [
        leftover
        for leftover in layout.leftovers or range(layout.group)
        if leftover + count <= layout.group
    ]
    fitting = [
        (order.index(len(group) - count), group[:count]) for group in groups if len(group) >= count
    ]
    return min(fitting, default=f"no ring or card has {count} free chips")


def _cards(layout: Layout, groups: list[Chips], count: int) -> Choice:
    """Use one card. Only a single chip is placed so that it leaves a pair."""
    if count > 1:
        layout = msgspec.structs.replace(layout, leftovers=())
    return _one_group(layout, groups, count)


def _rings(layout: Layout, groups: list[Chips], count: int) -> Choice:
    """Use one ring, or else the same number of chips from each of two."""
    if count <= layout.group:
        return _one_group(layout, groups, count)
    half = count // 2
    rings = [group for group in groups if len(group) >= half][:2]
    if len(rings) * half < count:
        return f"no two rings have {half} usable chips each"
    return min(map(len, rings)) - half, rings[0][:half] + rings[1][:half]


def _linked_rings(layout: Layout, groups: list[Chips], count: int) -> Choice:
    """As `_rings`, but across rings only chips at the same position are connected."""
    if count > layout.group:
        free = set(chain(*groups))
        groups = [tuple(i for i in group if i ^ layout.group in free) for group in groups]
    return _rings(layout, groups, count)


def _pairs(layout: Layout, groups: list[Chips], count: int) -> Choice:
    """Use complete pairs. An odd chip comes from a broken pair if there is one."""
    pairs = [group for group in groups if len(group) == layout.group]
    single = [group for group in groups if len(group) == 1][: count % 2]
    chips = _first(single + pairs, count)
    if len(chips) < count:
        return f"fewer than {count // 2} chip pairs are free"
    breaks_pair = count % 2 and not single
    return _surplus(groups, count) + layout.size * breaks_pair, chips


def _meshes(layout: Layout, groups: list[Chips], count: int) -> Choice:
    """Use part of one mesh, or complete meshes. Other sizes have no affinity."""
    size = min(count, layout.group)
    if count % size:
        return _surplus(groups, count), _first(groups, count)
    meshes = sorted((group for group in groups if len(group) >= size), key=len)
    spare = len(meshes) - count // size
    if spare < 0:
        return f"too few meshes have {size} free chips"
    return layout.size * spare + _surplus(groups, count), _first(meshes, count)


def _up_to(size: int) -> range:
    return range(1, size + 1)


def flat(size: int, *, counts: Chips = ()) -> Layout:
    """Return the layout of a node on which any chips can be combined."""
    weights = Weights(base=100 * size, unhealthy=100, free=1)
    return Layout(choose=_anywhere, counts=counts or _up_to(size), size=size, weights=weights)


def dies(size: int) -> Layout:
    """Return the layout of an A3 node, whose chips are pairs of dies."""
    counts = (1, *range(2, size + 1, 2))
    return Layout(
        choose=_pairs, counts=counts, size=size, group=2, weights=Weights(base=512, cost=16)
    )


def meshes(size: int) -> Layout:
    """Return the layout of a node with fully connected groups of four chips."""
    return Layout(
        choose=_meshes, counts=_up_to(size), size=size, group=4, weights=Weights(base=256, cost=16)
    )


WHOLE_NODE: Final = Layout(choose=_whole_node, counts=_up_to(CHIPS_MAX))
RINGS_OF_4: Final = Layout(
    choose=_rings,
    counts=(1, 2, 4, 8),
    size=8,
    group=4,
    leftovers=(0, 2, 1, 3),
    weights=Weights(base=264, unhealthy=32, cost=8, free=1),
)
RINGS_OF_8: Final = Layout(
    choose=_rings,
    counts=(*_up_to(8), 10, 12, 14, 16),
    size=16,
    group=8,
    weights=Weights(base=272, unhealthy=16, cost=16, free=1),
)
LINKED_RINGS_OF_8: Final = msgspec.structs.replace(RINGS_OF_8, choose=_linked_rings)
CARDS_310: Final = Layout(
    choose=_cards, counts=_up_to(4), group=4, leftovers=(0, 2, 1, 3), weights=Weights(cost=8)
)
CHIPS_310P: Final = Layout(choose=_anywhere, counts=_up_to(CHIPS_MAX), weights=Weights(free=1))
CHIPS_310: Final = msgspec.structs.replace(CHIPS_310P, group=4)
DUO_CARDS: Final = Layout(choose=_one_group, counts=(1, 2), group=2, weights=Weights(cost=8))
DUO_CHIPS: Final = Layout(choose=_anywhere, counts=_up_to(16), group=2, needs_duo=True)
DUO_PAIRS: Final = msgspec.structs.replace(DUO_CHIPS, choose=_pairs, weights=Weights(cost=8))
