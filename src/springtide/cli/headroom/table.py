"""Text output of `springtide headroom`. Long lists are truncated unless `-o wide`."""

from collections.abc import Iterable, Sequence
from typing import Final

import click
import msgspec

from springtide.apps.headroom.report import (
    AskReport,
    DevicesReport,
    HeadroomReport,
    LimitReport,
    PoolReport,
    Source,
)
from springtide.cli.output.layout import paragraph, table
from springtide.cli.plan import table as plan_table

ROWS_MAX: Final = 20
POOLS_MAX: Final = 3
LIMITS_MAX: Final = 2
NARROW: Final = 100
MIB_PER_GIB: Final = 1024


class HeadroomTimings(msgspec.Struct, frozen=True, kw_only=True):
    reading_s: float
    answering_s: float


class HeadroomStyle(msgspec.Struct, frozen=True, kw_only=True):
    """Layout options; a `width` of None disables wrapping."""

    is_wide: bool = False
    has_headers: bool = True
    has_warnings: bool = False
    width: int | None = None

    @property
    def is_narrow(self) -> bool:
        """Return whether optional columns should be dropped."""
        return self.width is not None and self.width < NARROW

    def most(self, count: int) -> int | None:
        """Return the item limit of a list, or None for no limit."""
        return None if self.is_wide else count


def render(
    report: HeadroomReport,
    times: HeadroomTimings,
    style: HeadroomStyle,
    *,
    chart: Sequence[str] = (),
) -> str:
    """Render the report, including the `chart` lines."""
    sections: tuple[Sequence[str], ...] = (
        [click.style(line, bold=True) for line in paragraph(report.summary, width=style.width)],
        _queries(report, "Given", style),
        _pools(report, style),
        chart,
        _queries(report, "Pods", style),
        _omitted(report, style),
        _gangs(report, style),
        _ladder(report, style),
        [line for note in report.input.notes for line in paragraph(note, width=style.width)],
        _footer(report, times, style),
    )
    return "\n\n".join("\n".join(lines) for lines in sections if lines)


def _gangs(report: HeadroomReport, style: HeadroomStyle) -> list[str]:
    shown = report.gangs[: style.most(ROWS_MAX)]
    rows = [
        (
            each.name,
            str(each.minimum),
            str(each.running),
            each.constraint or (f"short by {each.short_by}" if each.short_by else "schedulable"),
        )
        for each in shown
    ]
    more = len(report.gangs) - len(shown)
    if not rows:
        return []
    headers = ["PENDING GANG", "MINIMUM", "FIT NOW", "STATUS"]
    lines = _table(headers, rows, style, colour="cyan")
    return [*lines, f"{more} more gangs; -o wide lists them."] if more else lines


def _pools(report: HeadroomReport, style: HeadroomStyle) -> list[str]:
    rows = [row for pool in report.pools for row in _pool_rows(pool)]
    headers = ["POOL", "NODES", "DEVICES", "UNUSED", "MEMORY IN USE", "CORES IN USE"]
    if not any(pool.devices for pool in report.pools):
        headers, rows = headers[:2], [row[:2] for row in rows]
    return _table(headers, rows, style, colour="green")


def _pool_rows(pool: PoolReport) -> list[tuple[str, ...]]:
    if not pool.devices:
        return [(pool.name, str(pool.nodes), "none", "", "", "")]
    return [
        (
            pool.name if index == 0 else "",
            str(pool.nodes) if index == 0 else "",
            f"{each.devices} × {model(each)}",
            _unused(each),
            _percentage(each.memory_used_mib, each.memory_mib, f"{gib(each.memory_mib)} GiB"),
            _percentage(each.cores_used, each.cores, ""),
        )
        for index, each in enumerate(pool.devices)
    ]


def model(devices: DevicesReport) -> str:
    """Strip the family prefix that device plugins add to a type."""
    return devices.type.removeprefix(f"{devices.family}-") or devices.family


def gib(mib: int) -> str:
    """Format MiB as GiB, with one decimal below 10."""
    return f"{mib / MIB_PER_GIB:.0f}" if mib >= 10 * MIB_PER_GIB else f"{mib / MIB_PER_GIB:.1f}"


def _unused(devices: DevicesReport) -> str:
    unhealthy = f" ({devices.unhealthy} unhealthy)" if devices.unhealthy else ""
    return f"{devices.unused}{unhealthy}"


def _percentage(used: int, total: int, of: str) -> str:
    if not total:
        return "-"
    return f"{used * 100 // total}%" + (f" of {of}" if of else "")


_TITLES: Final = {"Given": "REQUESTS", "Pods": "WORKLOAD", "Ladder": "POD SIZE"}


def _queries(report: HeadroomReport, source: Source, style: HeadroomStyle) -> list[str]:
    asks = [ask for ask in report.asks if ask.source == source]
    is_of_pods, has_pools = source == "Pods", len(report.pools) > 1
    counts_pods = is_of_pods and not style.is_narrow
    columns = [
        (_TITLES[source], [_title(ask) for ask in asks]),
        *([("PODS", [_pod_counts(ask) for ask in asks])] if counts_pods else ()),
        *([("REQUESTS", [ask.text for ask in asks])] if is_of_pods else ()),
        ("MORE", [_more(ask) for ask in asks]),
        ("MAX/NODE", [_on_one_node(ask, style) for ask in asks]),
        *([("POOLS", [_where(ask, style) for ask in asks])] if has_pools else ()),
        ("LIMITED BY", [_limits(ask, style) for ask in asks]),
    ]
    headers = [header for header, _ in columns]
    rows = list(zip(*(cells for _, cells in columns), strict=True))
    return _table(headers, rows, style, colour="green")


def _title(ask: AskReport) -> str:
    if ask.source != "Pods":
        return ask.text
    others = len(ask.workloads) - 1
    return f"{ask.name} and {others} more" if others else ask.name


def _pod_counts(ask: AskReport) -> str:
    counts = ((ask.running, "running"), (ask.waiting, "pending"))
    return ", ".join(f"{count} {word}" for count, word in counts if count)


def _more(ask: AskReport) -> str:
    return f"{ask.more} or more" if ask.is_at_least else str(ask.more)


def _on_one_node(ask: AskReport, style: HeadroomStyle) -> str:
    return f"{ask.on_one_node} {ask.node}".rstrip() if style.is_wide else str(ask.on_one_node)


def _where(ask: AskReport, style: HeadroomStyle) -> str:
    found = sorted((pool for pool in ask.pools if pool.more), key=lambda pool: -pool.more)
    shown = found[: style.most(POOLS_MAX)]
    parts = [f"{pool.pool} {pool.more}" for pool in shown]
    omitted = len(found) - len(shown)
    return ", ".join([*parts, f"and {omitted} more"] if omitted else parts)


def _limits(ask: AskReport, style: HeadroomStyle) -> str:
    if ask.denied:
        return f"denied: {ask.denied}"
    # Nodes that could never fit the pod are shown only if there is no other limit.
    full = [_limit(each) for each in ask.limits if not each.is_lasting]
    never = [_limit(each) for each in ask.limits if each.is_lasting]
    if not style.is_wide:
        return ", ".join((full or never)[:LIMITS_MAX])
    parts = (", ".join(full), f"never: {', '.join(never)}" if never else "")
    return "; ".join(part for part in parts if part)


def _limit(limit: LimitReport) -> str:
    return f"{limit.reason} on {limit.nodes} {'node' if limit.nodes == 1 else 'nodes'}"


def _ladder(report: HeadroomReport, style: HeadroomStyle) -> list[str]:
    """Return a matrix of device types by size; `-o wide` gives each size a row."""
    steps = [ask for ask in report.asks if ask.source == "Ladder"]
    if style.is_wide or not all(ask.device for ask in steps):
        return _queries(report, "Ladder", style)
    portions = list(dict.fromkeys(ask.portion for ask in steps))
    more = {(ask.device, ask.portion): _more(ask) for ask in steps}
    rows = [
        (device, *(more.get((device, portion), "") for portion in portions))
        for device in dict.fromkeys(ask.device for ask in steps)
    ]
    headers = ["MORE PODS WITH", *(f"{each} DEVICE" if "/" in each else each for each in portions)]
    whole = "1"
    headers = [f"{whole} WHOLE" if each == whole else each for each in headers]
    return _table(headers, rows, style, colour="green")


def _omitted(report: HeadroomReport, style: HeadroomStyle) -> list[str]:
    if not report.asks_left_out:
        return []
    shown = sum(ask.source == "Pods" for ask in report.asks)
    text = (
        f"{report.asks_left_out} more pod shapes are omitted; --max-asks "
        f"{shown + report.asks_left_out} shows them."
    )
    return paragraph(text, width=style.width)


def _footer(report: HeadroomReport, times: HeadroomTimings, style: HeadroomStyle) -> list[str]:
    spent = plan_table.CommandTimings(reading_s=times.reading_s, planning_s=times.answering_s)
    plain = plan_table.TableStyle(has_warnings=style.has_warnings, width=style.width)
    return plan_table.footer(report.input.objects, report.problems, spent, plain, did="Evaluated")


def _table(
    headers: Sequence[str], rows: Iterable[Sequence[str]], style: HeadroomStyle, *, colour: str
) -> list[str]:
    """Render a table, or nothing if it has no rows."""
    given = list(rows)
    if not given:
        return []
    shown = given[: style.most(ROWS_MAX)]
    lines = table(
        headers, shown, width=style.width, first_colour=colour, has_headers=style.has_headers
    )
    omitted = len(given) - len(shown)
    return [*lines, f"... and {omitted} more; -o wide lists them."] if omitted else lines
