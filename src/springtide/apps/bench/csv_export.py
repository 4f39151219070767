"""CSV export of per-arrival curves and placements.

Placements use the format of the recordings (`wire.trace`), so the files can be diffed.
"""

import csv
import io
from collections.abc import Iterable, Iterator, Mapping

from springtide.apps.bench.jobs import BenchJobResult
from springtide.base.escaping import escape_csv_row

STEPS = ("trace", "policy", "order", "seq", "arrived_milli", "used_milli", "frag_milli")


def step_lines(results: Iterable[BenchJobResult]) -> Iterator[str]:
    """Yield a header and one line per arrival of each run."""
    yield _line(STEPS)
    for result in results:
        if result.steps is None:
            continue
        report, steps = result.report, result.steps
        order = str(report.seed) if report.replay is None else report.replay
        prefix = _line([report.trace, report.policy, order]).rstrip("\n")
        columns = (steps.arrived_milli, steps.used_milli, steps.frag_milli)
        rows = zip(*(column.tolist() for column in columns), strict=True)
        for number, (arrived, used, frag) in enumerate(rows):
            yield f"{prefix},{number},{arrived},{used},{frag:.3f}\n"


def placement_lines(placements: Mapping[str, Iterable[str]]) -> Iterator[str]:
    """Yield a header and one line per arrival, with one column per policy."""
    yield _line(["seq", *map(column, placements)])
    for number, row in enumerate(zip(*placements.values(), strict=True)):
        yield _line([str(number), *row])


def column(policy: str) -> str:
    """Return a policy's column name."""
    return policy.replace("-", "_")


def _line(values: Iterable[str]) -> str:
    file = io.StringIO()
    csv.writer(file, lineterminator="\n").writerow(escape_csv_row(values))
    return file.getvalue()
