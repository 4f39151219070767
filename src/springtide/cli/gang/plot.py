"""The metrics of a gang simulation, and their timeline as SVG."""

from collections.abc import Callable, Iterator, Sequence
from typing import Final, NamedTuple

from springtide.apps.gang.report import GangSimulationReport, RunComparison, RunTotals

_PANEL_WIDTH, _PANEL_HEIGHT, _MARGIN = 380, 160, 70
_COLOURS: Final = {"preferred": "#0969da", "baseline": "#bc4c00"}


class Metric(NamedTuple):
    """A metric of a run, and its format."""

    name: str
    value: Callable[[RunTotals], float]
    template: str

    def text(self, totals: RunTotals) -> str:
        """Return the formatted value."""
        return self.template.format(self.value(totals))


TIME_TO_RUN: Final = Metric(
    "Time to run", lambda totals: totals.time_to_run_seconds / 3600, "{:,.1f} h"
)
HIT_RATE: Final = Metric("Hit rate", lambda totals: totals.hit_rate, "{:.0%}")
LOST_WORK: Final = Metric(
    "Lost accelerator hours", lambda totals: totals.lost_accelerator_seconds / 3600, "{:,.1f}"
)
GANGS_EVICTED: Final = Metric("Gangs evicted", lambda totals: totals.gangs_evicted, "{:,.0f}")


def timeline_svg(report: GangSimulationReport) -> str:
    """Return one line chart per metric, of its total up to each hour."""
    step_x, step_y = _PANEL_WIDTH + _MARGIN, _PANEL_HEIGHT + _MARGIN
    lines = [
        f'<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 {2 * step_x + 30} {2 * step_y + 50}"',
        ' role="img" font-family="system-ui, sans-serif" font-size="13">',
        "<title>Return to previous nodes</title>",
        '<rect width="100%" height="100%" fill="white"/>',
        f'<text x="{_MARGIN}" y="26">Running totals at {report.churn:.0%} churn:',
        f'<tspan fill="{_COLOURS["preferred"]}">with the preference (solid)</tspan> and',
        f'<tspan fill="{_COLOURS["baseline"]}">the baseline (dashed)</tspan></text>',
    ]
    for index, metric in enumerate((LOST_WORK, GANGS_EVICTED, TIME_TO_RUN, HIT_RATE)):
        x, y = _MARGIN + index % 2 * step_x, _MARGIN + index // 2 * step_y
        lines += [f'<g transform="translate({x} {y})">', *_panel(metric, report.timeline), "</g>"]
    return "\n".join([*lines, "</svg>", ""])


def _maximum(metric: Metric, points: Sequence[RunComparison]) -> float:
    return (
        max(metric.value(run) for point in points for run in (point.preferred, point.baseline)) or 1
    )


def _panel(metric: Metric, timeline: Sequence[RunComparison]) -> Iterator[str]:
    top, hours = _maximum(metric, timeline), len(timeline)
    yield f'<text y="-12" font-weight="600">{metric.name}</text>'
    for part in (0, 0.5, 1):
        x, y = _PANEL_WIDTH * part, _PANEL_HEIGHT * (1 - part)
        yield f'<path d="M0 {y}h{_PANEL_WIDTH}" stroke="#d0d7de"/>'
        yield f'<text x="-6" y="{y + 4}" text-anchor="end">{metric.template.format(top * part)}</text>'
        yield f'<text x="{x}" y="{_PANEL_HEIGHT + 20}" text-anchor="middle">{hours * part:g} h</text>'
    for run, colour in _COLOURS.items():
        heights = (1 - metric.value(getattr(point, run)) / top for point in timeline)
        points = " ".join(
            f"{_PANEL_WIDTH * hour / hours:.1f},{_PANEL_HEIGHT * height:.1f}"
            for hour, height in enumerate(heights, 1)
        )
        dashes = ' stroke-dasharray="6 4"' * (run == "baseline")
        yield f'<polyline points="{points}" fill="none" stroke="{colour}" stroke-width="2"{dashes}/>'
