"""The usage of each node in each order, and the scores that follow from it.

GPU nodes hold few pods of few shapes, so they pass through the same few states in every order.
Such states are numbered and scored once. Where they turn out to be many, each placement is scored.
"""

from typing import Final

import numpy as np

from springtide.engine.placement.lockstep.resources import Resources, Scores
from springtide.model.columns import Int64, Rows, grow_array

STATES_MAX: Final = 1_024
"""Besides the states that the nodes start in."""
_FEW_SHAPES: Final = 32


class NodeStates:
    """`used` [states, K] and `scores` [states, S] of the states so far, and each node's `start`."""

    def __init__(self, resources: Resources) -> None:
        self._resources = resources
        self._numbers: dict[tuple[int, bytes], int] = {}
        self.used: Int64 = resources.used.T[:0].copy()
        self.scores: Scores = resources.empty[:0].copy()
        self._next: Rows = np.zeros(self.scores.shape, np.intp)
        """By state and shape, the state after a pod is placed, plus one. 0 means unknown."""
        nodes = np.arange(len(resources.empty))
        self.start = self._number(nodes, resources.used.T, resources.empty)
        self._count_max = len(self._numbers) + STATES_MAX

    @property
    def is_full(self) -> bool:
        return len(self._numbers) > self._count_max

    def after(self, states: Rows, shapes: Rows, nodes: Rows) -> Rows:
        """Return the states of the nodes after each has got a pod of its shape."""
        cells = states * self._next.shape[1] + shapes
        known = self._next.take(cells)
        if not known.all():
            missing = np.flatnonzero(known == 0)
            some = missing[np.unique(cells[missing], return_index=True)[1]]
            used = self._resources.with_pods(self.used[states[some]], shapes[some], nodes[some])
            scores = self._resources.evaluate(nodes[some], used.T.copy())
            numbers = self._number(nodes[some], used, scores)
            self._next.put(cells[some], numbers + 1)
            known = self._next.take(cells)
        following: Rows = known - 1
        return following

    def _number(self, nodes: Rows, used: Int64, scores: Scores) -> Rows:
        kinds, known = self._resources.kind_of_node[nodes].tolist(), self._numbers
        keys = zip(kinds, (row.tobytes() for row in used), strict=True)
        numbers: Rows = np.array([known.setdefault(key, len(known)) for key in keys])
        if len(known) > len(self.used):
            self.used = grow_array(self.used, 2 * len(known))
            self.scores = grow_array(self.scores, 2 * len(known))
            self._next = grow_array(self._next, 2 * len(known))
        self.used[numbers], self.scores[numbers] = used, scores
        return numbers


class Usage:
    """The nodes of several orders, which have these numbers of `pods` of each shape."""

    def __init__(self, resources: Resources, states: NodeStates, pods: Rows, orders: int) -> None:
        self._resources, self._states = resources, states
        self._nodes = len(states.start)
        self._state_of = np.tile(states.start, orders)
        self._used: Int64 | None = None
        self._left = (
            np.tile(pods.astype(np.int32), (orders, 1)) if len(pods) > _FEW_SHAPES else None
        )

    def place(self, orders: Rows, shapes: Rows, nodes: Rows) -> Scores:
        """Place one pod in each of the orders, and return the new scores [orders, S] of its node."""
        cells = orders * self._nodes + nodes
        if self._left is not None:
            self._left[orders, shapes] -= 1
        if not self._states.is_full:
            states = self._states.after(self._state_of.take(cells), shapes, nodes)
            self._state_of[cells] = states
            return self._states.scores.take(states, axis=0)
        if self._used is None:
            self._used = self._states.used.take(self._state_of, axis=0)
        used = self._resources.with_pods(self._used.take(cells, axis=0), shapes, nodes)
        self._used[cells] = used
        shapes_left = None if self._left is None else self._left.take(orders, axis=0) > 0
        return self._resources.evaluate(nodes, used.T.copy(), shapes_left)
