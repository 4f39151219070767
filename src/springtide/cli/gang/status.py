"""`springtide gang status`: reads the status ConfigMap and prints it."""

from collections.abc import Iterator, Mapping
from functools import partial
from typing import Final

import msgspec

from springtide.base.resource_names import CPU
from springtide.cli.exit_codes import INCOMPLETE, CommandError
from springtide.cli.flags import ConnectionFlags, Flags
from springtide.cli.output import layout
from springtide.cli.output.formats import DisplayFlags, print_report
from springtide.cli.status_reader import is_stale, read_config_map
from springtide.wire.gang_state import STATUS_KEY, GangStatus, QueueStatus, config_map_name

_QUEUE_HEADERS: Final = ("QUEUE", "RESOURCE", "USED", "DEMAND", "FAIR SHARE", "LIMIT")


class StatusFlags(Flags, frozen=True):
    connection: ConnectionFlags
    display: DisplayFlags
    namespace: str
    scheduler_name: str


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
    print_report(status, flags.display, table=partial(_render, status))
    return not is_stale(status.time)


def _render(status: GangStatus, style: layout.TableStyle) -> str:
    width, rows = style.width, list(map(_queue_row, status.queues))
    table = [*layout.table(_QUEUE_HEADERS, rows, width=width), ""] if rows else []
    notes = [line for note in _notes(status) for line in layout.paragraph(note, width=width)]
    return "\n".join(table + notes)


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
    if status.hit_rate is not None:
        yield f"Hit rate {status.hit_rate:.0%}: {status.returned} returned to their previous node."
    yield f"Misses: {_counts(status.misses)}. Evictions: {_counts(status.evictions)}."
    yield from status.problems
    warning = " Check that the scheduler is running." if is_stale(status.time) else ""
    yield f"Last updated {status.time}.{warning}"


def _counts(counts: Mapping[str, int]) -> str:
    return ", ".join(f"{counts[reason]} {reason}" for reason in sorted(counts)) or "none"
