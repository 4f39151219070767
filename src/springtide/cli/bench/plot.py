"""Plots allocation and fragmentation against arrival, one row per trace.

Lines are means across arrival orders, and bands one standard deviation. matplotlib is imported on
demand and renders in memory. The Okabe-Ito and Tol palettes are colour-blind safe, and dash
patterns distinguish lines in greyscale.
"""

import io
import re
from collections.abc import Sequence
from typing import TYPE_CHECKING, Any, Final

import numpy as np

from springtide.apps.bench.bands import Band, PolicyBands
from springtide.base.errors import SpringtideError
from springtide.base.escaping import escape_controls

if TYPE_CHECKING:
    from matplotlib.axes import Axes
    from matplotlib.figure import Figure

INSTALL: Final = (
    "Plotting requires matplotlib, which is not installed: pip install 'springtide[plots]'."
)
COLOURS: Final = (
    "#0072B2", "#D55E00", "#009E73", "#CC79A7", "#E69F00", "#56B4E9", "#000000", "#882255",
    "#44AA99", "#999933", "#8C8C8C",
)  # fmt: skip
DASHES: Final = ("-", "--", "-.", ":", (0, (5, 1)), (0, (3, 1, 1, 1)), (0, (1, 1)))
_EXCESS_DIGITS: Final = re.compile(rb"([0-9]\.[0-9]{2})[0-9]+")
WIDTH_IN: Final = 11.0
ROW_IN: Final = 3.6
LEGEND_IN: Final = 0.9
DPI: Final = 144
LEGEND_COLUMNS: Final = 6
TITLE: Final = "GPU allocation and fragmentation over arrival"
STYLE: Final[dict[Any, Any]] = {
    "axes.titlesize": 11,
    "figure.constrained_layout.h_pad": 0.1,
    "figure.constrained_layout.w_pad": 0.1,
    "font.size": 10,
    "legend.frameon": False,
    "legend.handlelength": 4,
    # Keep text as text: it is smaller and accessible to screen readers.
    "svg.fonttype": "none",
    "svg.hashsalt": "springtide",
}
FROM_PCT: Final = 80
"""Start of the allocation plot; below it, every policy satisfies all demand."""


class PlotUnavailableError(SpringtideError):
    """matplotlib is not installed."""


def require_matplotlib() -> None:
    try:
        import matplotlib as mpl  # noqa: F401, PLC0415 - optional
    except ImportError as error:
        raise PlotUnavailableError(INSTALL) from error


def render(bands: Sequence[PolicyBands], *, image_format: str) -> bytes:
    """Render the plot as `svg` or `png`, reproducibly."""
    import matplotlib as mpl  # noqa: PLC0415 - optional

    file = io.BytesIO()
    with mpl.rc_context(STYLE):
        metadata = {"Date": None, "Title": TITLE} if image_format == "svg" else {"Title": TITLE}
        _figure(bands).savefig(file, format=image_format, dpi=DPI, metadata=metadata)
    # Two decimals look the same and halve the length of coordinates.
    return _EXCESS_DIGITS.sub(rb"\1", file.getvalue()) if image_format == "svg" else file.getvalue()


def _figure(bands: Sequence[PolicyBands]) -> Figure:
    # Avoid pyplot, which probes for a GUI backend.
    from matplotlib.figure import Figure  # noqa: PLC0415 - optional

    traces = list(dict.fromkeys(band.trace for band in bands))
    height_in = ROW_IN * len(traces) + LEGEND_IN
    figure = Figure(figsize=(WIDTH_IN, height_in), layout="constrained")
    axes = figure.subplots(len(traces), 2, squeeze=False)
    policies = list(dict.fromkeys(band.policy for band in bands))
    for trace, (allocation, fragment) in zip(traces, axes, strict=True):
        shown = [band for band in bands if band.trace == trace]
        first = _first(shown)
        for band in shown:
            style = {"label": band.policy, **_line_style(policies.index(band.policy))}
            _curve(allocation, band.alloc_pct, style, first=first)
            _curve(fragment, band.frag_pct, style)
        _label_axes(allocation, f"{trace}: allocated GPUs", "allocated, % of all GPUs")
        _label_axes(fragment, f"{trace}: idle GPUs that typical pods cannot use", "% of all GPUs")
        fragment.set_ylim(bottom=0)
    handles, labels = axes[0][0].get_legend_handles_labels()
    figure.legend(handles, labels, loc="outside lower center", ncols=LEGEND_COLUMNS)
    return figure


def _first(bands: Sequence[PolicyBands]) -> int:
    """Return the first arrival level to plot."""
    last = max(len(band.alloc_pct.mean) for band in bands) - 1
    return FROM_PCT if last > FROM_PCT else 0


def _line_style(number: int) -> dict[str, Any]:
    return {
        "color": COLOURS[number % len(COLOURS)],
        "linestyle": DASHES[number % len(DASHES)],
    }


def _curve(axes: Axes, band: Band, style: dict[str, Any], *, first: int = 0) -> None:
    # Interpolate across arrival levels without a sample.
    levels = np.flatnonzero(np.isfinite(band.mean))
    levels = levels[levels >= first]
    mean, sd = band.mean[levels], band.sd[levels]
    axes.plot(levels, mean, linewidth=1.6, **style)
    if sd.any():
        axes.fill_between(
            levels, mean - sd, mean + sd, color=style["color"], alpha=0.15, linewidth=0
        )


def _label_axes(axes: Axes, title: str, unit: str) -> None:
    axes.set_title(escape_controls(title), parse_math=False)
    axes.set_xlabel("cumulative demand, % of all GPUs")
    axes.set_ylabel(unit)
    axes.grid(visible=True, alpha=0.3)
    axes.margins(x=0)
