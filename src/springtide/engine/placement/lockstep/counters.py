"""Counts placed pods by topology domain, for all orders at once. Every inter-pod rule reads one."""

from collections.abc import Mapping, Sequence
from typing import Final, cast

import msgspec
import numpy as np
import numpy.typing as npt

from springtide.engine.scheduler.framework.topology import topology_domains
from springtide.model.columns import Bool, Float32, Int64, Rows, dot
from springtide.model.ledger import Ledger

_FEW_DOMAINS: Final = 8


class NotModelledError(Exception):
    """The pods or nodes use something that only the general replay evaluates."""


def true_cells(mask: Bool) -> tuple[Rows, Rows]:
    """Return what `nonzero` does for a matrix, several times as fast."""
    cells = mask.ravel().nonzero()[0]
    rows = cells // mask.shape[1]
    return rows, cells - rows * mask.shape[1]


def pick[ScalarT: np.generic](
    table: npt.NDArray[ScalarT], first: Rows, second: Rows
) -> npt.NDArray[ScalarT]:
    """Return `table[first, second]` of three dimensions, twice as fast."""
    _, height, width = table.shape
    rows: npt.NDArray[ScalarT] = table.reshape(-1, width).take(first * height + second, axis=0)
    return rows


def highest(values: Float32) -> Float32:
    """Return the maximum of each row as a column. For short rows, `max` takes twice as long."""
    cells = np.arange(0, values.size, values.shape[1]) + values.argmax(axis=1)
    column: Float32 = values.take(cells)[:, None]
    return column


class Domains:
    """The domains of a topology key among some rows, numbered from 1. 0 has the unlabelled rows.

    Without a key, each row is a domain.
    """

    def __init__(self, ledger: Ledger, rows: Rows, key: str | None) -> None:
        self._all, self._all_size = (
            (np.arange(1, ledger.count + 1), ledger.count + 1)
            if key is None
            else topology_domains(ledger, key)
        )
        # Numbered by their first rows, the domains of hostnames are in the order of the rows.
        self._own = np.array(list(dict.fromkeys((0, *self._all[rows].tolist()))))
        self.size = len(self._own)
        numbers = np.zeros(self._all_size, np.intp)
        numbers[self._own] = np.arange(self.size)
        self.codes: Rows = numbers[self._all[rows]]
        self._is_per_row = np.array_equal(self.codes, np.arange(1, len(rows) + 1))
        self._members: Float32 | None = None
        """[D, N]. With few domains, a product with this matrix is the fastest way to map them."""
        if self.size <= _FEW_DOMAINS and not self._is_per_row:
            self._members = (np.arange(self.size)[:, None] == self.codes).astype(np.float32)
        self._ones = np.ones(len(rows) + 1, np.float32)
        self._by_domain = np.argsort(self.codes, kind="stable")
        self._starts = np.flatnonzero(np.diff(self.codes[self._by_domain], prepend=-1))

    def sums(self, values: Int64 | Bool) -> tuple[Int64, Int64]:
        """Sum values of all the ledger's rows by domain: for these domains, and for the others."""
        sums = np.bincount(self._all, values, self._all_size).astype(np.int64)
        return sums[self._own], np.delete(sums, self._own)

    def by_node[ScalarT: np.generic](self, values: npt.NDArray[ScalarT]) -> npt.NDArray[ScalarT]:
        """Turn [O, D] into [O, N]."""
        if self._members is not None and values.dtype == np.float32:
            return cast("npt.NDArray[ScalarT]", dot(cast("Float32", values), self._members))
        return values[:, 1:] if self._is_per_row else values.take(self.codes, axis=1)

    def count(self, nodes: Float32) -> Float32:
        """Return in how many domains each order has some of the `nodes` [O, N], which are 0 or 1."""
        if self._members is not None:
            nodes = np.sign(dot(nodes, self._members.T))
        elif not self._is_per_row:
            nodes = np.maximum.reduceat(nodes.take(self._by_domain, axis=1), self._starts, axis=1)
        return dot(nodes, self._ones[: nodes.shape[1]])


class Term(msgspec.Struct, frozen=True, kw_only=True):
    """What one workload counts: `gains` [W] for each placed pod, on the `counted` [N] nodes."""

    gains: Int64
    counted: Bool
    start: Int64 | None = None
    """The counts [D] before any pod is placed."""


class Counter:
    """The terms of several workloads, its users, over the same domains."""

    def __init__(self, domains: Domains, terms: Mapping[int, Term]) -> None:
        self.domains = domains
        self.users = list(terms)
        self.gains: Int64 = np.array([term.gains for term in terms.values()], np.int64).T.copy()
        self.counted: Bool = np.array([term.counted for term in terms.values()]).T.copy()
        self._slots = np.full(len(self.gains), len(terms))
        self._slots[self.users] = np.arange(len(terms))
        zeros = np.zeros(domains.size)
        starts = [zeros if term.start is None else term.start for term in terms.values()]
        # The last row stays 0. It is that of the workloads that are no users.
        self.start: Float32 = np.array([*starts, zeros], np.float32)
        self.counts: Float32 = self.start[None][:0]
        """[O, users + 1, D], a view of the `Counters`."""

    def term_of(self, workload: int) -> tuple[bytes, ...]:
        if (slot := self._slots[workload]) == len(self.users):
            return ()
        return (
            self.gains[:, slot].tobytes(),
            self.counted[:, slot].tobytes(),
            bytes(self.start[slot]),
        )

    def read(self, orders: Rows, workloads: Rows) -> tuple[Rows, Rows, Float32]:
        """Return the positions of the workloads that are users, their numbers as users, and counts."""
        slots = self._slots[workloads]
        positions = (slots < len(self.users)).nonzero()[0]
        slots = slots[positions]
        return positions, slots, pick(self.counts, orders[positions], slots)

    def read_all(self, orders: Rows, workloads: Rows) -> Float32:
        """Return the counts [O, D], which are 0 for a workload that is no user."""
        return pick(self.counts, orders, self._slots[workloads])


class Counters:
    """Keeps the counts of all counters in one array, so that one operation counts a pod in all."""

    def __init__(self, counters: Sequence[Counter], workloads: int, nodes: int) -> None:
        self._counters = counters
        # For each term: its counter, whether it counts a node, and the node's cell in one order.
        cells, counted = [np.zeros((0, nodes), np.intp)], [np.zeros((0, nodes), np.bool_)]
        gains = [np.zeros((workloads, 0), np.int64)]
        for counter in counters:
            firsts = counter.domains.size * np.arange(len(counter.users))
            cells.append(firsts[:, None] + counter.domains.codes)
            counted.append(counter.counted.T)
            gains.append(counter.gains)
        counter_of = np.repeat(np.arange(len(counters)), [len(item.users) for item in counters])
        self._cells, self._counted = np.concatenate(cells), np.concatenate(counted)
        all_gains = np.concatenate(gains, axis=1).astype(np.float32)
        # For each workload, the terms that count its pods, filled up with others.
        most = np.count_nonzero(all_gains, axis=1).max()
        terms = np.argsort(all_gains == 0, axis=1, kind="stable")[:, :most]
        self._rows, self._counter_of = terms * nodes, counter_of[terms]
        self._gains = np.take_along_axis(all_gains, terms, axis=1)
        self._sizes = np.array([counter.start.size for counter in counters], np.intp)
        self._strides = self._sizes[self._counter_of]
        self.reset(0)
        self.bytes_per_order = int(self._sizes.sum()) * self._counts.itemsize

    def reset(self, orders: int) -> None:
        firsts = np.append(0, self._sizes.cumsum() * orders)
        self._counts, self._firsts = np.empty(firsts[-1], np.float32), firsts[self._counter_of]
        for counter, own in zip(self._counters, np.split(self._counts, firsts[1:]), strict=False):
            counter.counts = own.reshape(orders, *counter.start.shape)
            counter.counts[:] = counter.start

    def add(self, orders: Rows, workloads: Rows, nodes: Rows) -> None:
        """Count one placed pod in each of the orders."""
        if not self._counters:
            return
        at = self._rows.take(workloads, axis=0) + nodes[:, None]
        cells = self._strides.take(workloads, axis=0) * orders[:, None]
        cells += self._firsts.take(workloads, axis=0) + self._cells.take(at)
        self._counts[cells] += self._gains.take(workloads, axis=0) * self._counted.take(at)
