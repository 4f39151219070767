"""CSV and name output of `springtide headroom`."""

import csv
import io
from collections.abc import Iterator
from typing import Final

from springtide.apps.headroom.report import AskReport, HeadroomReport, LimitReport
from springtide.base.escaping import escape_controls, escape_csv_row

ALL: Final = "(all)"
COLUMNS: Final = (
    "name", "source", "ask", "running", "waiting", "pool",
    "more", "on_one_node", "nodes", "limit", "limit_nodes", "limit_devices",
)  # fmt: skip


def as_csv(report: HeadroomReport, *, has_headers: bool) -> str:
    """Return a total row and a row per pool for each query, with its main limit."""
    buffer = io.StringIO()
    writer = csv.writer(buffer, lineterminator="\n")
    if has_headers:
        writer.writerow(COLUMNS)
    for query in report.asks:
        writer.writerows(map(escape_csv_row, _rows(query)))
    return buffer.getvalue().rstrip("\n")


def as_names(report: HeadroomReport) -> str:
    """Return the queries with headroom as resource names, one per line."""
    return "\n".join(
        f"ask.springtide.io/{escape_controls(query.name)}" for query in report.asks if query.more
    )


def _rows(query: AskReport) -> Iterator[tuple[str | int, ...]]:
    common = (query.name, query.source, query.text, query.running, query.waiting)
    yield (*common, ALL, query.more, query.on_one_node, query.nodes, *_first(query.limits))
    for pool in query.pools:
        yield (*common, pool.pool, pool.more, pool.on_one_node, pool.nodes, *_first(pool.limits))


def _first(limits: tuple[LimitReport, ...]) -> tuple[str, int, int]:
    first = next(iter(limits), LimitReport(reason="", nodes=0))
    return first.reason, first.nodes, first.devices
