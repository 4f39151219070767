"""Generates packing patterns: all of them for one small bin, or promising ones for whole nodes."""

from collections.abc import Sequence
from typing import Final

import numpy as np
import numpy.typing as npt

from springtide.engine.cost.problem import Floats, NodeType, Pattern, fit_count
from springtide.model.columns import Int64

FILLINGS_MAX: Final = 4000
SAMPLES: Final = 512
_PER_TYPE: Final = 8
_PROFIT_MIN: Final = 1e-6
_DROP_RATE: Final = 0.35
_LIMIT_RATE: Final = 0.3


def maximal_fillings(capacity: Floats, sizes: Floats, pods_max: Floats) -> Floats | None:
    """Return all counts [n, C] that fit a bin and leave no room for more, or None if too many."""
    counts, free = np.zeros((1, len(sizes))), capacity[None, :]
    shapes = np.flatnonzero(pods_max)
    for shape in shapes:
        choices = np.minimum(fit_count(free, sizes[shape]), pods_max[shape]).astype(np.intp) + 1
        if choices.sum() > FILLINGS_MAX:
            return None
        added = np.arange(choices.sum()) - np.repeat(choices.cumsum() - choices, choices)
        counts = np.repeat(counts, choices, axis=0)
        counts[:, shape] = added
        free = np.repeat(free, choices, axis=0) - added[:, None] * sizes[shape]
    for shape in shapes:
        is_full = (counts[:, shape] == pods_max[shape]) | (free < sizes[shape]).any(axis=1)
        counts, free = counts[is_full], free[is_full]
    return counts


class PatternSampler:
    """The pricing heuristic of column generation: fills many nodes at once, first fit.

    Each node takes the shapes in a perturbed order of value per size. Half of the nodes start from a
    known pattern with some shapes removed. The seed is fixed.
    """

    def __init__(self, types: Sequence[NodeType]) -> None:
        self._rng = np.random.default_rng(0)
        self._capacity = np.array([node.capacity for node in types])
        self._sizes = np.array([node.sizes for node in types])
        self._shares = np.array([node.shares for node in types])
        self._widths = np.array([node.widths for node in types])
        self._pods_max = np.array([node.pods_max for node in types])
        self._cards = np.zeros((len(types), max(1, *(node.cards for node in types)), 3))
        for cards, node in zip(self._cards, types, strict=True):
            cards[: node.cards] = node.card_capacity
        needs = np.concatenate((self._sizes, self._shares * self._widths[..., None]), axis=2)
        totals = np.hstack((self._capacity, self._cards.sum(axis=1)))
        self._fractions = needs / np.maximum(totals, 1)[:, None, :]

    def sample(
        self, values: Floats, prices: Floats, demand: Floats, parents: Sequence[Pattern]
    ) -> list[Pattern]:
        """Return patterns within `demand` whose pods have more value than their node's price."""
        rng, type_count = self._rng, len(prices)
        picks = rng.integers(len(parents), size=SAMPLES // 2) if parents else np.arange(0)
        fresh = np.arange(max(SAMPLES - len(picks), type_count)) % type_count
        types = np.r_[np.array([parent.type for parent in parents], np.int64)[picks], fresh]
        counts = np.zeros((len(types), len(demand)))
        cards = np.zeros((len(types), self._cards.shape[1], len(demand)), np.int16)
        if parents:
            counts[: len(picks)] = np.array([parent.counts for parent in parents])[picks]
            cards[: len(picks)] = np.array([parent.cards for parent in parents])[picks]
        keep_mask = (rng.random(counts.shape) > _DROP_RATE) & (counts <= demand)
        counts *= keep_mask
        cards *= keep_mask[:, None, :]
        self._fill(types, counts, cards, self._orders(types, values, demand), demand)
        profits = counts @ values - prices[types]
        best: list[dict[bytes, Pattern]] = [{} for _ in prices]
        for index in np.argsort(-profits)[: np.count_nonzero(profits > _PROFIT_MIN)].tolist():
            if len(of_type := best[types[index]]) < _PER_TYPE:
                pattern = Pattern(int(types[index]), counts[index].copy(), cards[index].copy())
                of_type[pattern.counts.tobytes()] = pattern
        return [pattern for of_type in best for pattern in of_type.values()]

    def _orders(self, types: Int64, values: Floats, demand: Floats) -> Int64:
        """Return an order of the demanded shapes for each node, as [shapes, nodes]."""
        rng, demanded = self._rng, np.flatnonzero(demand)
        fractions = self._fractions[:, demanded].take(types, axis=0)
        weights = rng.random((len(types), fractions.shape[2], 1)) ** 3
        sizes = (fractions @ weights)[..., 0] + _PROFIT_MIN
        # An exponent below 1 favours large pods, which are harder to add later.
        sizes **= rng.uniform(0.6, 1.0, (len(types), 1))
        noise = 1 + rng.random(sizes.shape) * rng.random((len(types), 1)) ** 2
        profits = (values[demanded] + _PROFIT_MIN) * noise / sizes
        order: Int64 = demanded[np.argsort(-profits, axis=1).T]
        return order

    def _fill(
        self,
        types: Int64,
        counts: Floats,
        cards: npt.NDArray[np.int16],
        orders: Int64,
        demand: Floats,
    ) -> None:
        """Add pods in two passes. The first sometimes takes fewer than fit, which mixes shapes."""
        nodes, pods_max = np.arange(len(types)), np.minimum(self._pods_max, demand)
        # Nodes are on the last axis, where reductions over the other axes are fastest.
        free = (self._capacity[types] - (counts[:, None] @ self._sizes[types])[:, 0]).T.copy()
        card_free = (self._cards[types] - cards @ self._shares[types]).T.copy()
        draws = self._rng.random((len(orders), 2, len(types)))
        portions = np.vstack((np.minimum(draws / _LIMIT_RATE, 1), np.ones_like(draws)))
        # One flat index for the type and the shape is much faster than two.
        sizes, shares = np.concatenate(self._sizes).T.copy(), np.concatenate(self._shares).T.copy()
        for shapes, (of_node, of_card) in zip(np.vstack((orders, orders)), portions, strict=True):
            cells, own = types * len(demand) + shapes, nodes * len(demand) + shapes
            size, before = sizes.take(cells, axis=1), counts.take(own)
            added = np.minimum(fit_count(free, size, axis=0), pods_max.take(cells) - before)
            if self._widths.any():
                width, share = self._widths.take(cells), shares.take(cells, axis=1)[:, None]
                card_fit = np.minimum(fit_count(card_free, share, axis=0), added)
                card_fit = np.where(width > 1, card_fit > 0, np.ceil(card_fit * of_card))
                added = np.minimum(added, np.floor(card_fit.sum(axis=0) / np.maximum(width, 1)))
                added = np.ceil(added * of_node)
                on_earlier = card_fit.cumsum(axis=0) - card_fit
                on_cards = np.clip(added * width - on_earlier, 0, card_fit)
                card_free -= on_cards * share
                cards[nodes, :, shapes] += on_cards.T.astype(np.int16)
            else:
                added = np.ceil(np.ceil(added * of_card) * of_node)
            free -= added * size
            counts.put(own, before + added)
