"""`springtide gang status`: reads the status ConfigMap and prints it."""

from collections.abc import Iterator, Mapping, Sequence
from functools import partial
from typing import Final

import msgspec
from msgspec.structs import asdict, replace

from springtide.base.resource_names import CPU
from springtide.base.timestamps import short_age
from springtide.cli.exit_codes import INCOMPLETE, CommandError
from springtide.cli.flags import ConnectionFlags, Flags
from springtide.cli.output import layout
from springtide.cli.output.formats import DisplayFlags, print_report
from springtide.cli.status_reader import is_stale, read_config_map
from springtide.edge.machine import MachineWallClock
from springtide.wire.errors import MalformedObjectError
from springtide.wire.gang_evictions import RECENT_KEY, RecentEviction, decode_recent
from springtide.wire.gang_state import STATUS_KEY, GangStatus, QueueStatus, config_map_name

_QUEUE_HEADERS: Final = ("QUEUE", "RESOURCE", "USED", "DEMAND", "FAIR SHARE", "LIMIT")
_EVICTION_HEADERS: Final = ("AGE", "EVICTED", "FOR", "PODS", "DEVICES", "LOST HOURS", "REASON")


class StatusFlags(Flags, frozen=True):
    connection: ConnectionFlags
    display: DisplayFlags
    namespace: str
    scheduler_name: str


class StatusReport(GangStatus, frozen=True, kw_only=True, rename="camel"):
    """The status, and the evictions of all leaders, the newest first."""

    recent_evictions: Sequence[RecentEviction] = ()


def show_status(flags: StatusFlags) -> bool:
    """Print the status, and return whether it is recent."""
    namespace, name = flags.namespace, config_map_name(flags.scheduler_name, STATUS_KEY)
    remedy = "Start the gang scheduler, or pass its --namespace and --scheduler-name."
    config_map = read_config_map(flags.connection, namespace, (name,), remedy=remedy)
    try:
        status = msgspec.json.decode(config_map.data.get(STATUS_KEY, ""), type=GangStatus)
    except (msgspec.DecodeError, RecursionError) as error:
        message = f"ConfigMap {namespace}/{name} contains no valid status ({error}). {remedy}"
        raise CommandError(message, INCOMPLETE) from error
    report = StatusReport(**asdict(status))
    try:
        recent = decode_recent(config_map.data.get(RECENT_KEY, ""))
        report = replace(report, recent_evictions=recent)
    except MalformedObjectError as error:
        problem = f"ConfigMap {namespace}/{name}: {error}"
        report = replace(report, problems=(*report.problems, problem))
    print_report(report, flags.display, table=partial(_render, report))
    return not is_stale(status.time)


def _render(status: StatusReport, style: layout.TableStyle) -> str:
    width, rows = style.width, list(map(_queue_row, status.queues))
    table = [*layout.table(_QUEUE_HEADERS, rows, width=width), ""] if rows else []
    notes = [line for note in _notes(status) for line in layout.paragraph(note, width=width)]
    return "\n".join(table + notes + _evictions(status.recent_evictions, style))


def _evictions(entries: Sequence[RecentEviction], style: layout.TableStyle) -> list[str]:
    if not entries:
        return []
    now_s = MachineWallClock().unix_s()
    rows = [_eviction_row(entry, now_s) for entry in entries]
    table = layout.rows_table(_EVICTION_HEADERS, rows, style, optional=("REASON",))
    note = "Lost hours are device hours."
    if any(entry.is_assumed for entry in entries[: style.rows_max]):
        note += " ~ is assumed: the job states no checkpoint."
    return ["", *table, *layout.paragraph(note, width=style.width)]


def _eviction_row(entry: RecentEviction, now_s: float) -> list[str]:
    mark = "~" if entry.is_assumed else ""
    return [
        short_age(entry.time, now_s),
        entry.workload,
        entry.evicted_for or f"({entry.reason})",
        str(entry.pods),
        str(entry.devices),
        f"{mark}{entry.lost_device_hours:.1f}",
        entry.reason,
    ]


def _queue_row(queue: QueueStatus) -> list[str]:
    amounts = (queue.used, queue.demand, queue.fair_share, queue.limit)
    unit = 1000 if queue.resource == CPU else 1
    cells = ("-" if amount is None else f"{amount / unit:.15g}" for amount in amounts)
    return [queue.name, queue.resource, *cells]


def _notes(status: GangStatus) -> Iterator[str]:
    for job in status.waiting:
        yield f"{job.name} (queue {job.queue}, {job.pending} pending): {job.reason}: {job.message}"
    if more := status.waiting_count - len(status.waiting):
        yield f"Other waiting jobs: {more}."
    for move in status.moves:
        yield f"Moving {move.replica} to {move.node} for {move.gang}: {move.step} {move.successor}."
    if status.hit_rate is not None:
        yield f"Hit rate {status.hit_rate:.0%}: {status.returned} returned to their previous node."
    yield f"Misses: {_counts(status.misses)}."
    yield from status.problems
    warning = " Check that the scheduler is running." if is_stale(status.time) else ""
    yield f"Last updated {status.time}.{warning}"


def _counts(counts: Mapping[str, int]) -> str:
    return ", ".join(f"{counts[reason]} {reason}" for reason in sorted(counts)) or "none"
