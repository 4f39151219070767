"""Text output of `springtide headroom`. Long lists are truncated unless `-o wide`."""

from collections.abc import Sequence
from typing import Final

from springtide.apps.headroom.report import (
    AskReport,
    DevicesReport,
    HeadroomReport,
    LimitReport,
    PoolReport,
    QueueRoom,
    Source,
)
from springtide.cli.output.layout import TableStyle, paragraph, rows_table, sparse_table
from springtide.cli.output.notes import footer, note_lines, summary_lines
from springtide.cli.output.progress import CommandTimings
from springtide.model.device import model_name

POOLS_MAX: Final = 3
LIMITS_MAX: Final = 2
MIB_PER_GIB: Final = 1024


def render(
    report: HeadroomReport,
    timings: CommandTimings,
    style: TableStyle,
    *,
    chart: Sequence[str] = (),
) -> str:
    """Render the report, including the `chart` lines."""
    sections: tuple[Sequence[str], ...] = (
        summary_lines(report.summary, report.problems, style),
        _queries(report, "Given", style),
        _pools(report, style),
        chart,
        _queues(report, style),
        _queries(report, "Pods", style),
        _omitted(report, style),
        _gangs(report, style),
        _ladder(report, style),
        note_lines(report.input, style),
        footer(report.input.objects, report.problems, timings, style, verb="Evaluated"),
    )
    return "\n\n".join("\n".join(lines) for lines in sections if lines)


def _queues(report: HeadroomReport, style: TableStyle) -> list[str]:
    rows = [
        (
            room.queue,
            f"{room.resource} ({room.flavor})" if room.flavor else room.resource,
            str(room.used),
            "no limit" if room.quota_left is None else str(room.quota_left),
            str(room.fits),
            str(room.can_start),
            _queue_limit(room),
        )
        for room in report.queues
    ]
    headers = ["QUEUE", "DEVICES", "IN USE", "QUOTA LEFT", "FIT", "CAN START", "LIMITED BY"]
    return rows_table(headers, rows, style, colour="cyan", optional=("IN USE", "FIT"))


def _queue_limit(room: QueueRoom) -> str:
    return room.problem or ("quota" if room.can_start == room.quota_left else "nodes")


def _gangs(report: HeadroomReport, style: TableStyle) -> list[str]:
    shown = report.gangs[: style.rows_max]
    rows = [
        (
            gang.name,
            str(gang.minimum),
            str(gang.running),
            gang.constraint or (f"short by {gang.short_by}" if gang.short_by else "schedulable"),
        )
        for gang in shown
    ]
    more = len(report.gangs) - len(shown)
    if not rows:
        return []
    headers = ["PENDING GANG", "MINIMUM", "FIT NOW", "STATUS"]
    lines = rows_table(headers, rows, style, colour="cyan")
    return [*lines, f"{more} more gangs; -o wide lists them."] if more else lines


def _pools(report: HeadroomReport, style: TableStyle) -> list[str]:
    pools, plain = report.pools, [pool for pool in report.pools if not pool.devices]
    if POOLS_MAX < len(plain) < len(pools) and not style.is_wide:
        others = PoolReport(name=f"{len(plain)} other groups", nodes=sum(p.nodes for p in plain))
        pools = (*(pool for pool in pools if pool.devices), others)
    rows = [row for pool in pools for row in _pool_rows(pool)]
    headers = ["GROUP", "NODES", "DEVICES", "UNUSED", "MEMORY IN USE", "CORES IN USE"]
    if not any(pool.devices for pool in report.pools):
        headers, rows = headers[:2], [row[:2] for row in rows]
    optional = ("CORES IN USE", "MEMORY IN USE", "NODES")
    return sparse_table(headers, rows, style, colour="green", optional=optional)


def _pool_rows(pool: PoolReport) -> list[tuple[str, ...]]:
    if not pool.devices:
        return [(pool.name, str(pool.nodes), "none", "", "", "")]
    return [
        (
            pool.name if index == 0 else "",
            str(pool.nodes) if index == 0 else "",
            f"{devices.devices} × {model(devices)}",
            _unused(devices),
            _percentage(
                devices.memory_used_mib, devices.memory_mib, f"{gib(devices.memory_mib)} GiB"
            ),
            _percentage(devices.cores_used, devices.cores, ""),
        )
        for index, devices in enumerate(pool.devices)
    ]


def model(devices: DevicesReport) -> str:
    return model_name(devices.family, devices.type)


def gib(mib: int) -> str:
    """Format MiB as GiB, with one decimal below 10."""
    return f"{mib / MIB_PER_GIB:.0f}" if mib >= 10 * MIB_PER_GIB else f"{mib / MIB_PER_GIB:.1f}"


def _unused(devices: DevicesReport) -> str:
    unavailable = f" ({devices.unhealthy} unavailable)" if devices.unhealthy else ""
    return f"{devices.unused}{unavailable}"


def _percentage(used: int, total: int, capacity: str) -> str:
    if not total:
        return "-"
    return f"{used * 100 // total}%" + (f" of {capacity}" if capacity else "")


_TITLES: Final = {"Given": "REQUESTS", "Pods": "WORKLOAD", "Ladder": "POD SIZE"}


def _queries(report: HeadroomReport, source: Source, style: TableStyle) -> list[str]:
    queries = [query for query in report.asks if query.source == source]
    is_workloads, has_pools = source == "Pods", len(report.pools) > 1
    shows_pod_counts = is_workloads and not style.is_narrow
    columns = [
        (_TITLES[source], [_title(query) for query in queries]),
        *([("PODS", [_pod_counts(query) for query in queries])] if shows_pod_counts else ()),
        ("MORE", [_more(query) for query in queries]),
        *([("REQUESTS", [query.text for query in queries])] if is_workloads else ()),
        ("MAX/NODE", [_on_one_node(query, style) for query in queries]),
        *([("GROUPS", [_pool_counts(query, style) for query in queries])] if has_pools else ()),
        ("LIMITED BY", [_limits(query, style) for query in queries]),
    ]
    headers = [header for header, _ in columns]
    rows = list(zip(*(cells for _, cells in columns), strict=True))
    optional = ("GROUPS", "PODS", "MAX/NODE", "LIMITED BY") if is_workloads else ("GROUPS",)
    return rows_table(headers, rows, style, colour="green", optional=optional)


def _title(query: AskReport) -> str:
    if query.source != "Pods":
        return query.text
    others = len(query.workloads) - 1
    return f"{query.name} and {others} more" if others else query.name


def _pod_counts(query: AskReport) -> str:
    counts = ((query.running, "running"), (query.waiting, "pending"))
    return ", ".join(f"{count} {label}" for count, label in counts if count)


def _more(query: AskReport) -> str:
    return f"{query.more} or more" if query.is_at_least else str(query.more)


def _on_one_node(query: AskReport, style: TableStyle) -> str:
    return f"{query.on_one_node} {query.node}".rstrip() if style.is_wide else str(query.on_one_node)


def _pool_counts(query: AskReport, style: TableStyle) -> str:
    pools = sorted((pool for pool in query.pools if pool.more), key=lambda pool: -pool.more)
    shown = pools[: style.max_items(POOLS_MAX)]
    parts = [f"{pool.pool} {pool.more}" for pool in shown]
    omitted = len(pools) - len(shown)
    return ", ".join([*parts, f"and {omitted} more"] if omitted else parts)


def _limits(query: AskReport, style: TableStyle) -> str:
    if query.denied:
        return f"denied: {query.denied}"
    # Nodes that could never fit the pod are shown only if there is no other limit.
    full = [_limit(limit) for limit in query.limits if not limit.is_lasting]
    never = [_limit(limit) for limit in query.limits if limit.is_lasting]
    if not style.is_wide:
        return ", ".join((full or never)[:LIMITS_MAX])
    parts = (", ".join(full), f"never: {', '.join(never)}" if never else "")
    return "; ".join(part for part in parts if part)


def _limit(limit: LimitReport) -> str:
    return f"{limit.reason} on {limit.nodes} {'node' if limit.nodes == 1 else 'nodes'}"


def _ladder(report: HeadroomReport, style: TableStyle) -> list[str]:
    """Return a matrix of device types by size; `-o wide` gives each size a row."""
    steps = [query for query in report.asks if query.source == "Ladder"]
    if style.is_wide or not all(query.device for query in steps):
        return _queries(report, "Ladder", style)
    portions = list(dict.fromkeys(query.portion for query in steps))
    more = {(query.device, query.portion): _more(query) for query in steps}
    rows = [
        (device, *(more.get((device, portion), "") for portion in portions))
        for device in dict.fromkeys(query.device for query in steps)
    ]
    headers = [
        "MORE PODS WITH",
        *(f"{portion} DEVICE" if "/" in portion else portion for portion in portions),
    ]
    # Without fractions, the rows may be of replicas or shares, which are no whole devices.
    if any("/" in portion for portion in portions):
        headers = ["1 WHOLE" if header == "1" else header for header in headers]
    return rows_table(headers, rows, style, colour="green")


def _omitted(report: HeadroomReport, style: TableStyle) -> list[str]:
    if not report.asks_left_out:
        return []
    shown = sum(query.source == "Pods" for query in report.asks)
    text = (
        f"{report.asks_left_out} more pod shapes are omitted; --max-shapes "
        f"{shown + report.asks_left_out} shows them."
    )
    return paragraph(text, width=style.width)
