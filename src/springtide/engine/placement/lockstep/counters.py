"""Counts placed pods by topology domain, for all orders at once. Every inter-pod rule reads one."""

from collections.abc import Mapping
from typing import TypeVar

import msgspec
import numpy as np
import numpy.typing as npt

from springtide.engine.scheduler.framework.topology import topology_domains
from springtide.model.columns import Bool, Int32, Int64, Rows
from springtide.model.ledger import Ledger

_ScalarT = TypeVar("_ScalarT", bound=np.generic)


class NotModelledError(Exception):
    """The pods or nodes use something that only the general replay evaluates."""


def true_cells(mask: Bool) -> tuple[Rows, Rows]:
    """Return what `nonzero` does for a matrix, several times as fast."""
    cells = np.flatnonzero(mask)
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
        self._is_own = np.bincount(self._all[rows], minlength=self._all_size) > 0
        self._is_own[0] = True
        self.codes: Rows = self._is_own.cumsum()[self._all[rows]] - 1
        self.size = int(self._is_own.sum())
        self._is_per_row = np.array_equal(self.codes, np.arange(1, len(rows) + 1))
        self._by_domain = np.argsort(self.codes, kind="stable")
        self._starts = np.flatnonzero(np.diff(self.codes[self._by_domain], prepend=-1))

    def sums(self, values: Int64 | Bool) -> tuple[Int64, Int64]:
        """Sum values of all the ledger's rows by domain: for these domains, and for the others."""
        sums = np.bincount(self._all, values, self._all_size).astype(np.int64)
        return sums[self._is_own], sums[~self._is_own]

    def by_node(self, values: npt.NDArray[_ScalarT]) -> npt.NDArray[_ScalarT]:
        """Turn [O, D] into [O, N]."""
        return values[:, 1:] if self._is_per_row else values.take(self.codes, axis=1)

    def count(self, nodes: Bool) -> Int64:
        """Return in how many domains each order has some of the `nodes` [O, N]."""
        if not self._is_per_row:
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
        self._is_counted: Bool = self.gains != 0
        self._slots = np.full(len(self.gains), -1)
        self._slots[self.users] = np.arange(len(terms))
        zeros = np.zeros(domains.size)
        starts = [zeros if term.start is None else term.start for term in terms.values()]
        self._start = np.array(starts, np.int32)
        self._counts: Int32 = self._start[None][:0]
        self.bytes_per_order = self._start.nbytes

    def reset(self, orders: int) -> None:
        self._counts = np.tile(self._start, (orders, 1, 1))

    def add(self, orders: Rows, workloads: Rows, nodes: Rows) -> None:
        """Count one placed pod in each of the orders."""
        at, slots = true_cells(self._is_counted[workloads])
        if len(at):
            gains = self.gains[workloads[at], slots] * self.counted[nodes[at], slots]
            self._counts[orders[at], slots, self.domains.codes[nodes[at]]] += gains

    def read(self, orders: Rows, workloads: Rows) -> tuple[Rows, Rows, Int32]:
        """Return the positions of the workloads that are users, their numbers as users, and counts."""
        slots = self._slots[workloads]
        positions = (slots >= 0).nonzero()[0]
        slots = slots[positions]
        return positions, slots, self._counts[orders[positions], slots]
