"""Reads a recorded replay: arrival order, node ranks and placements.

Arrivals have the columns `seq,pod,clone` and ranks `rank,sn`. Placements have one column per
policy, with cells `sn`, `sn:0-3` (GPU indices) or `-` (unschedulable). Rows must be numbered
consecutively from 0, which detects missing rows and bad concatenation.
"""

import re
from collections.abc import Iterator, Mapping
from typing import Final

import msgspec

from springtide.wire.trace.csv_table import CsvRow, UniqueNames, quote_cell, read_rows

_CELL: Final = re.compile(r"(?P<node>[^:]+)(?::(?P<gpus>[0-9]{1,3}(?:-[0-9]{1,3})*))?", re.ASCII)
_UNSCHEDULABLE: Final = "-"
PLACEMENT_COLUMNS: Final = ("fgd", "bestfit", "gpu_packing", "gpu_clustering", "dotprod")


class TraceArrival(msgspec.Struct, frozen=True, gc=False):
    """An arriving pod: its name in the pod list, and whether it is a clone."""

    pod: str
    is_clone: bool


class TracePlacement(msgspec.Struct, frozen=True):
    """The node and GPU indices assigned to a pod."""

    node: str
    gpus: tuple[int, ...] = ()


def read_arrivals(data: bytes, *, source: str) -> tuple[TraceArrival, ...]:
    """Return the arrivals in order, or raise a DocumentError."""
    table = read_rows(data, source=source, required=("seq", "pod", "clone"))
    return tuple(
        TraceArrival(row.required_text("pod"), bool(row.amount("clone", at_most=1)))
        for row in _numbered(table, "seq")
    )


def read_ranks(data: bytes, *, source: str) -> tuple[str, ...]:
    """Return the node names in tie-break order, or raise a DocumentError."""
    names = UniqueNames("sn")
    table = read_rows(data, source=source, required=("rank", "sn"))
    return tuple(names.add(row) for row in _numbered(table, "rank"))


def read_placements(data: bytes, *, source: str) -> Mapping[str, tuple[TracePlacement | None, ...]]:
    """Return the placement of each arrival by policy; None means unschedulable."""
    table = read_rows(data, source=source, required=("seq",), optional=PLACEMENT_COLUMNS)
    placements: dict[str, list[TracePlacement | None]] = {}
    for row in _numbered(table, "seq"):
        for policy in PLACEMENT_COLUMNS:
            if row.has(policy):
                placements.setdefault(policy, []).append(_placement(row, policy))
    return {policy: tuple(cells) for policy, cells in placements.items()}


def _numbered(table: Iterator[CsvRow], column: str) -> Iterator[CsvRow]:
    for index, row in enumerate(table):
        if row.amount(column) != index:
            reason = f"expected {index}, got {row.text(column)}; restore the row order."
            raise row.error(column, reason)
        yield row


def _placement(row: CsvRow, policy: str) -> TracePlacement | None:
    cell = row.text(policy)
    if cell == _UNSCHEDULABLE:
        return None
    matched = _CELL.fullmatch(cell)
    if matched is None:
        reason = (
            f"{quote_cell(cell)} is not a placement; use node, node:0-3, or - if unschedulable."
        )
        raise row.error(policy, reason)
    gpus = matched["gpus"]
    return TracePlacement(
        matched["node"], tuple(int(index) for index in gpus.split("-")) if gpus else ()
    )
