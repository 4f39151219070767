"""Text output of `springtide bench`: summary, a table per trace, checks and footer."""

from collections.abc import Sequence
from typing import Final

import click
import msgspec

from springtide.apps.bench.report import BenchReport, CheckReport, RunReport, Spread, SpreadReport
from springtide.cli.output.layout import paragraph, table

ARRIVAL_PCTS: Final = ("100", "130")
LATENCY_HEADER: Final = "P50/P99 µS"
RATIOS_HEADER: Final = "× REF."
HEADERS: Final = (
    "POLICY",
    *(f"AT {pct}%" for pct in ARRIVAL_PCTS),
    "FINAL",
    "FRAGMENT",
    "FAILED",
    "PODS/S",
    LATENCY_HEADER,
    RATIOS_HEADER,
)
NARROW_WIDTH: Final = 110
CONTENTION_MIN: Final = 1.2
"""The ratio of wall time to CPU time above which contention is reported."""
AT_LEGEND: Final = "AT 100%: GPUs allocated when cumulative demand reaches 100% of capacity."
FRAGMENT_LEGEND: Final = (
    "FRAGMENT: idle GPUs that typical pods cannot use, at the end. Both in % of all GPUs."
)
END_LEGEND: Final = "FINAL: GPUs allocated after the last arrival."
REFERENCE: Final = f"{RATIOS_HEADER}: throughput relative to the published simulator, with / without its per-pod report."
COLOURS: Final = {"passed": "green", "failed": "red", "skipped": "yellow"}


class BenchStyle(msgspec.Struct, frozen=True, kw_only=True):
    """Layout options; a `width` of None disables wrapping."""

    width: int | None = None

    @property
    def is_narrow(self) -> bool:
        """Return whether optional columns should be dropped."""
        return self.width is not None and self.width < NARROW_WIDTH


def render(report: BenchReport, elapsed_s: float, style: BenchStyle) -> str:
    traces = dict.fromkeys(spread.trace for spread in report.spreads)
    sections: tuple[Sequence[str], ...] = (
        [click.style(line, bold=True) for line in paragraph(report.summary, width=style.width)],
        *(_trace(report, trace, style) for trace in traces),
        _legend(report, style),
        _contention_note(report, style),
        _checks(report.checks, style),
        paragraph(_footer(report, elapsed_s), width=style.width),
    )
    return "\n\n".join("\n".join(lines) for lines in sections if lines)


def _trace(report: BenchReport, trace: str, style: BenchStyle) -> list[str]:
    run = next(run for run in report.runs if run.trace == trace)
    spreads = [spread for spread in report.spreads if spread.trace == trace]
    rows = [_row(spread) for spread in spreads]
    shown = [
        index
        for index, cells in enumerate(zip(*rows, strict=True))
        # Drop empty columns, and the latency column on narrow terminals.
        if any(cells) and not (style.is_narrow and HEADERS[index] == LATENCY_HEADER)
    ]
    lines = table(
        [HEADERS[index] for index in shown],
        [[row[index] for index in shown] for row in rows],
        is_comparison=True,
        width=style.width,
        first_colour="cyan",
    )
    caption = _caption(run, pods=spreads[0].pods.mean, runs=spreads[0].runs)
    return [*paragraph(caption, width=style.width), *lines]


def _caption(run: RunReport, *, pods: float, runs: int) -> str:
    if run.replay is not None:
        order = f"arrival order {run.replay}"
    elif runs == 1:
        order = f"seed {run.seed}"
    else:
        order = f"{runs} seeds, mean±standard deviation"
    return f"{run.trace}: {pods:,.0f} pods on {run.nodes:,} nodes with {run.gpus:,} GPUs, {order}"


def _row(spread: SpreadReport) -> list[str]:
    allocated = [_spread(spread.alloc_pct[name], 2) for name in ARRIVAL_PCTS]
    return [
        spread.policy,
        *allocated,
        "" if allocated[-1] else _spread(spread.gpu_pct, 2),
        _spread(spread.frag_pct_of_capacity, 2),
        _spread(spread.failed, 0),
        f"{spread.pods_per_s.mean:,.0f}",
        f"{spread.decision_us_p50.mean:,.0f}/{spread.decision_us_p99.mean:,.0f}",
        _ratios(spread),
    ]


def _spread(spread: Spread | None, digits: int) -> str:
    if spread is None:
        return ""
    mean = f"{spread.mean:,.{digits}f}"
    return mean if spread.sd is None else f"{mean}±{spread.sd:,.{digits}f}"


def _ratios(spread: SpreadReport) -> str:
    if spread.times_as_shipped is None or spread.times_report_off is None:
        return ""
    return f"{spread.times_as_shipped:,.0f}/{spread.times_report_off:,.0f}"


def _legend(report: BenchReport, style: BenchStyle) -> list[str]:
    has_levels = any(
        spread.alloc_pct[name] is not None for spread in report.spreads for name in ARRIVAL_PCTS
    )
    legends = [f"{AT_LEGEND if has_levels else END_LEGEND} {FRAGMENT_LEGEND}"]
    if any(map(_ratios, report.spreads)):
        legends.append(f"{REFERENCE} {report.reference}")
    return [line for text in legends for line in paragraph(text, width=style.width)]


def _contention_note(report: BenchReport, style: BenchStyle) -> list[str]:
    """Return a note if CPU contention slowed the runs."""
    wall_s = sum(run.schedule_s for run in report.runs)
    cpu_s = sum(run.cpu_s for run in report.runs)
    if wall_s < CONTENTION_MIN * cpu_s:
        return []
    note = (
        f"The CPU was contended: wall time was {wall_s / cpu_s:.1f} times CPU time, so "
        "PODS/S would be higher on an idle machine."
    )
    return paragraph(note, width=style.width)


def _checks(checks: Sequence[CheckReport], style: BenchStyle) -> list[str]:
    if not checks:
        return []
    rows = [[check.state, check.name, check.text] for check in checks]
    plain = table(["RESULT", "CHECK", "DETAILS"], rows, width=style.width)
    return [plain[0], *(_coloured(line) for line in plain[1:])]


def _coloured(line: str) -> str:
    state, rest = line.partition(" ")[0], line.partition(" ")
    colour = COLOURS.get(state)
    return line if colour is None else f"{click.style(state, fg=colour)}{''.join(rest[1:])}"


def _footer(report: BenchReport, elapsed_s: float) -> str:
    run = report.runs[0]
    runs = "1 run" if len(report.runs) == 1 else f"{len(report.runs):,} runs"
    engines = " and ".join(dict.fromkeys(run.engine for run in report.runs))
    return (
        f"{runs} by {report.done_by} on {run.cores} cores, engine {engines}, Python {run.python}, "
        f"numpy {run.numpy}, in {elapsed_s:.2f} s."
    )
