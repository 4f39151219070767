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
HALF_LAST_DIGIT = 0.005
ROUNDING = 1e-9


def check_placements(
    results: Iterable[BenchJobResult], recorded: Mapping[str, RecordedPlacements]
) -> Iterator[CheckReport]:
    """Compare each replay with the recorded placements of its trace."""
    for result in results:
        policy, trace = result.report.policy, result.report.trace
        placements = recorded.get(trace, {}).get(column(policy))
        name = f"placements of {policy} on {trace}"
        if placements is None or result.cells is None:
            continue
        yield _compare_placements(name, result.cells, placements)


def _compare_placements(
    name: str, cells: Sequence[str], recorded: Sequence[TracePlacement | None]
) -> CheckReport:
    if len(cells) != len(recorded):
        text = f"{len(cells):,} pods arrived, but {len(recorded):,} placements are recorded"
        return check_result(name, text, passed=False)
    expected = [FAILED if pod is None else format_placement(pod.node, pod.gpus) for pod in recorded]
    mismatches = [number for number, cell in enumerate(cells) if cell != expected[number]]
    if not mismatches:
        text = f"{len(cells):,} of {len(cells):,} nodes and GPU indices are equal"
        return check_result(name, text, passed=True)
    first = mismatches[0]
    text = (
        f"{len(mismatches):,} of {len(cells):,} differ, first arrival {first:,}: {cells[first]}, "
        f"expected {expected[first]}"
    )
    return check_result(name, text, passed=False)


def check_numbers(runs: Iterable[RunReport]) -> Iterator[CheckReport]:
    """Compare each replay with the published figures, to two decimals."""
    for run in runs:
        printed = PRINTED.get((run.trace, run.policy))
        if printed is not None:
            mismatches = list(_mismatches(run, printed))
            success_text = (
                f"allocation at {_join(PRINTED_AT)}%, fragmentation and failed pods match the "
                "published figures"
            )
            yield check_result(
                f"numbers of {run.policy} on {run.trace}",
                "; ".join(mismatches) or success_text,
                passed=not mismatches,
            )


def _mismatches(run: RunReport, printed: PublishedReplay) -> Iterator[str]:
    for level, expected in zip(PRINTED_AT, printed.alloc_pct, strict=True):
        actual = run.alloc_pct[str(level)]
        if actual is None or not _is_as_printed(actual, expected):
            yield f"{actual} at {level}%, expected {expected:.2f}"
    if not _is_as_printed(run.frag_pct_of_capacity, printed.frag_pct_of_capacity):
        yield (
            f"fragmentation {run.frag_pct_of_capacity:.4f}%, expected "
            f"{printed.frag_pct_of_capacity:.2f}%"
        )
    if run.failed != printed.failed:
        yield f"{run.failed:,} failed, expected {printed.failed:,}"


def _is_as_printed(actual: float, printed: float) -> bool:
    return abs(actual - printed) <= HALF_LAST_DIGIT + ROUNDING


def _join(numbers: Sequence[int]) -> str:
    return "/".join(map(str, numbers))
