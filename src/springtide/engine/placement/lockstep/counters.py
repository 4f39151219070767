"""Counts placed pods by topology domain, for all orders at once. Every inter-pod rule reads one."""

from collections.abc import Mapping, Sequence
from typing import Final, TypeVar, cast

import msgspec
import numpy as np
import numpy.typing as npt

from springtide.engine.scheduler.framework.topology import topology_domains
from springtide.model.columns import Bool, Float32, Int32, Int64, Rows
from springtide.model.ledger import Ledger

_FEW_DOMAINS: Final = 8
_ScalarT = TypeVar("_ScalarT", bound=np.generic)


class NotModelledError(Exception):
    """The pods or nodes use something that only the general replay evaluates."""


def true_cells(mask: Bool) -> tuple[Rows, Rows]:
    """Return what `nonzero` does for a matrix, several times as fast."""
    cells = mask.ravel().nonzero()[0]
    rows = cells // mask.shape[1]
    return rows, cells - rows * mask.shape[1]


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
        self._by_domain = np.argsort(self.codes, kind="stable")
        self._starts = np.flatnonzero(np.diff(self.codes[self._by_domain], prepend=-1))

    def sums(self, values: Int64 | Bool) -> tuple[Int64, Int64]:
        """Sum values of all the ledger's rows by domain: for these domains, and for the others."""
        sums = np.bincount(self._all, values, self._all_size).astype(np.int64)
        return sums[self._own], np.delete(sums, self._own)

    def by_node(self, values: npt.NDArray[_ScalarT]) -> npt.NDArray[_ScalarT]:
        """Turn [O, D] into [O, N]."""
        if self._members is not None and values.dtype == np.float32:
            return cast("npt.NDArray[_ScalarT]", np.dot(values, self._members))
        return values[:, 1:] if self._is_per_row else values.take(self.codes, axis=1)

    def count(self, nodes: Bool) -> Int64:
        """Return in how many domains each order has some of the `nodes` [O, N]."""
        if self._members is not None:
            nodes = np.dot(nodes, self._members.T) > 0
        elif not self._is_per_row:
            nodes = np.logical_or.reduceat(
                nodes.take(self._by_domain, axis=1), self._starts, axis=1
            )
        counts: Int64 = nodes.sum(axis=1, dtype=np.int32)
        return counts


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
        self.gains: Int32 = np.array([term.gains for term in terms.values()], np.int32).T.copy()
        self.counted: Bool = np.array([term.counted for term in terms.values()]).T.copy()
        self._slots = np.full(len(self.gains), -1)
        self._slots[self.users] = np.arange(len(terms))
        zeros = np.zeros(domains.size)
        starts = [zeros if term.start is None else term.start for term in terms.values()]
        # The last row stays 0. It is that of the workloads that are no users.
        self.start: Int32 = np.array([*starts, zeros], np.int32)
        self.counts: Int32 = self.start[None][:0]
        """[O, users + 1, D], a view of the `Counters`."""

    def read(self, orders: Rows, workloads: Rows) -> tuple[Rows, Rows, Int32]:
        """Return the positions of the workloads that are users, their numbers as users, and counts."""
        slots = self._slots[workloads]
        positions = (slots >= 0).nonzero()[0]
        slots = slots[positions]
        return positions, slots, self.counts[orders[positions], slots]

    def read_all(self, orders: Rows, workloads: Rows) -> Int32:
        """Return the counts [O, D], which are 0 for a workload that is no user."""
        counts: Int32 = self.counts[orders, self._slots[workloads]]
        return counts


class Counters:
    """Keeps the counts of all counters in one array, so that one operation counts a pod in all."""

    def __init__(self, counters: Sequence[Counter], workloads: int, nodes: int) -> None:
        self._counters = counters
        # Cell 0 takes what a term does not count.
        cells, gains = [np.zeros((1, nodes), np.intp)], [np.zeros((workloads, 1), np.int32)]
        self._size = 1
        for counter in counters:
            firsts = self._size + counter.domains.size * np.arange(len(counter.users))
            cells.append((firsts[:, None] + counter.domains.codes) * counter.counted.T)
            gains.append(counter.gains)
            self._size += counter.start.size
        self._cells, all_gains = np.concatenate(cells), np.concatenate(gains, axis=1)
        # For each workload, the terms that count its pods, filled up with others.
        most = np.count_nonzero(all_gains, axis=1).max()
        self._terms = np.argsort(all_gains == 0, axis=1, kind="stable")[:, :most].copy()
        self._gains = np.take_along_axis(all_gains, self._terms, axis=1)
        self._counts: Int32 = np.zeros(0, np.int32)
        self.bytes_per_order = self._size * self._counts.itemsize

    def reset(self, orders: int) -> None:
        counts, first = np.zeros((orders, self._size), np.int32), 1
        for counter in self._counters:
            own = counts[:, first : first + counter.start.size]
            counter.counts = own.reshape(orders, *counter.start.shape)
            counter.counts[:] = counter.start
            first += counter.start.size
        self._counts = counts.ravel()

    def add(self, orders: Rows, workloads: Rows, nodes: Rows) -> None:
        """Count one placed pod in each of the orders."""
        cells = self._cells[self._terms.take(workloads, axis=0), nodes[:, None]]
        self._counts[cells + (orders * self._size)[:, None]] += self._gains.take(workloads, axis=0)
