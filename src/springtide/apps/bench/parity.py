"""Compares a replay with the published simulator's placements and printed figures.

Every node and GPU index must match. Even the roughly 1% of differences that another summation order
causes fail the check.
"""

from collections.abc import Iterable, Iterator, Mapping, Sequence

from springtide.apps.bench.checks import check_result
from springtide.apps.bench.csv_export import column
from springtide.apps.bench.jobs import BenchJobResult
from springtide.apps.bench.published import PRINTED, PRINTED_AT, PublishedReplay
from springtide.apps.bench.report import CheckReport, RunReport
from springtide.apps.bench.run_details import FAILED, format_placement
from springtide.wire.trace import TracePlacement

RecordedPlacements = Mapping[str, Sequence[TracePlacement | None]]
"""The placement of every arrival, by column name."""
HALF_A_DIGIT = 0.005
ROUNDING = 1e-9


def check_placements(
    answers: Iterable[BenchJobResult], recorded: Mapping[str, RecordedPlacements]
) -> Iterator[CheckReport]:
    """Compare each replay with the recorded placements of its trace."""
    for each in answers:
        policy, trace = each.report.policy, each.report.trace
        there = recorded.get(trace, {}).get(column(policy))
        name = f"placements of {policy} on {trace}"
        if there is None or each.cells is None:
            continue
        yield _compare_placements(name, each.cells, there)


def _compare_placements(
    name: str, cells: Sequence[str], recorded: Sequence[TracePlacement | None]
) -> CheckReport:
    if len(cells) != len(recorded):
        text = f"{len(cells):,} pods arrived, but {len(recorded):,} placements are recorded"
        return check_result(name, text, holds=False)
    expected = [
        FAILED if each is None else format_placement(each.node, each.gpus) for each in recorded
    ]
    unequal = [number for number, cell in enumerate(cells) if cell != expected[number]]
    if not unequal:
        text = f"{len(cells):,} of {len(cells):,} nodes and GPU indices are equal"
        return check_result(name, text, holds=True)
    first = unequal[0]
    text = (
        f"{len(unequal):,} of {len(cells):,} differ, first arrival {first:,}: {cells[first]}, "
        f"expected {expected[first]}"
    )
    return check_result(name, text, holds=False)


def check_numbers(runs: Iterable[RunReport]) -> Iterator[CheckReport]:
    """Compare each replay with the published figures, to two decimals."""
    for run in runs:
        printed = PRINTED.get((run.trace, run.policy))
        if printed is not None:
            unequal = list(_mismatches(run, printed))
            right = (
                f"allocation at {_listed(PRINTED_AT)}%, fragmentation and failed pods match the "
                "published figures"
            )
            yield check_result(
                f"numbers of {run.policy} on {run.trace}",
                "; ".join(unequal) or right,
                holds=not unequal,
            )


def _mismatches(run: RunReport, printed: PublishedReplay) -> Iterator[str]:
    for at, expected in zip(PRINTED_AT, printed.alloc_pct, strict=True):
        found = run.alloc_pct[str(at)]
        if found is None or not _is_as_printed(found, expected):
            yield f"{found} at {at}%, expected {expected:.2f}"
    if not _is_as_printed(run.frag_pct_of_capacity, printed.frag_pct_of_capacity):
        yield (
            f"fragmentation {run.frag_pct_of_capacity:.4f}%, expected "
            f"{printed.frag_pct_of_capacity:.2f}%"
        )
    if run.failed != printed.failed:
        yield f"{run.failed:,} failed, expected {printed.failed:,}"


def _is_as_printed(found: float, printed: float) -> bool:
    return abs(found - printed) <= HALF_A_DIGIT + ROUNDING


def _listed(numbers: Sequence[int]) -> str:
    return "/".join(map(str, numbers))
