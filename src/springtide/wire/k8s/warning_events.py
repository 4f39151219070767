"""Reads Warning events, of either API, and chooses those to request from a cluster.

Events are optional input, so one that is malformed is skipped without a report.
"""

from collections import defaultdict
from collections.abc import Iterable, Iterator
from typing import Final

import msgspec

from springtide.base.patterns import lazy_pattern
from springtide.base.timestamps import parse_timestamp
from springtide.model.event import WarningEvent
from springtide.wire.k8s.schema import ApiStruct, Metadata

MESSAGE_CHARS_MAX: Final = 1024
REASONS_MAX: Final = 8
"""The most reasons to keep for one object."""
NAMESPACES_MAX: Final = 5
"""With more namespaces, one request for all of them is cheaper."""
NAMES_MAX: Final = 2
"""Up to this many objects of a namespace are requested by name."""
NO_SCALE_UP: Final = "NotTriggerScaleUp"
"""Cluster Autoscaler's refusal has the type Normal. One that tells of a backoff is read if given."""

# The status of a pod says the same as these.
_REPEATED_REASONS: Final = ("BackOff", "Unhealthy")
_SCHEDULER: Final = "default-scheduler"
_SELECTOR: Final = ",".join(
    ("type=Warning", f"source!={_SCHEDULER}", *(f"reason!={item}" for item in _REPEATED_REASONS))
)
ALL_WARNINGS: Final = ("", _SELECTOR)
STOCK_OUTS: Final = ("default", "reason=InsufficientCapacityError,involvedObject.kind=NodeClaim")
"""The query for Karpenter's failed launches. Events on objects without a namespace are in this one."""
_NAME: Final = lazy_pattern(r"[a-z0-9][a-z0-9.-]*")

Events = dict[str, tuple[WarningEvent, ...]]
"""The latest event of each reason, newest first, by `Kind/namespace/name` or `Kind/name`."""


class _Reference(ApiStruct, frozen=True):
    kind: str = ""
    namespace: str = ""
    name: str = ""
    uid: str = ""


class _Source(ApiStruct, frozen=True):
    component: str = ""


class _Series(ApiStruct, frozen=True):
    last_observed_time: str | None = None


class _Event(ApiStruct, frozen=True):
    """The fields of both APIs."""

    metadata: Metadata = Metadata()
    type: str = ""
    reason: str = ""
    involved_object: _Reference | None = None
    regarding: _Reference | None = None
    message: str = ""
    note: str = ""
    source: _Source = _Source()
    reporting_component: str = ""
    reporting_controller: str = ""
    series: _Series | None = None
    last_timestamp: str | None = None
    deprecated_last_timestamp: str | None = None
    event_time: str | None = None


_DECODER: Final = msgspec.json.Decoder(_Event)


def read_warning(data: bytes | msgspec.Raw) -> tuple[str, WarningEvent] | None:
    """Return an event and the name of its object, or None if it is of no use."""
    try:
        event = _DECODER.decode(data)
    except msgspec.DecodeError:
        return None
    about = event.involved_object or event.regarding
    component = event.source.component or event.reporting_component or event.reporting_controller
    is_repeated = event.reason in _REPEATED_REASONS or component == _SCHEDULER
    is_backoff = event.reason == NO_SCALE_UP and "backoff" in (event.message or event.note)
    is_warning = event.type == "Warning" or is_backoff
    if about is None or not is_warning or is_repeated:
        return None
    times = (
        event.series.last_observed_time if event.series else None,
        event.last_timestamp,
        event.deprecated_last_timestamp,
        event.event_time,
    )
    return "/".join(filter(None, (about.kind, about.namespace, about.name))), WarningEvent(
        reason=event.reason,
        message=" ".join((event.message or event.note)[:MESSAGE_CHARS_MAX].split()).removesuffix(
            "."
        ),
        component=component,
        uid=about.uid,
        seen_s=max(map(parse_timestamp, times))
        or parse_timestamp(event.metadata.creation_timestamp),
    )


def add_warning(events: Events, data: bytes | msgspec.Raw) -> None:
    """Add an event, if it is the latest of its object and reason."""
    if (warning := read_warning(data)) is None:
        return
    label, new = warning
    latest: dict[str, WarningEvent] = {}
    for event in sorted(
        (*events.get(label, ()), new), key=lambda e: (-e.seen_s, e.reason, e.message)
    ):
        latest.setdefault(event.reason, event)
    events[label] = tuple(latest.values())[:REASONS_MAX]


def event_queries(objects: Iterable[tuple[str, str]]) -> Iterator[tuple[str, str]]:
    """Yield the namespaces and field selectors that cover these objects, by namespace and name."""
    by_namespace: dict[str, set[str]] = defaultdict(set)
    for namespace, name in objects:
        # Anything else is from a file, and must not become part of a request.
        if _NAME.fullmatch(namespace) and _NAME.fullmatch(name):
            by_namespace[namespace].add(name)
    if len(by_namespace) > NAMESPACES_MAX:
        yield ALL_WARNINGS
        return
    for namespace, names in sorted(by_namespace.items()):
        if len(names) > NAMES_MAX:
            yield namespace, _SELECTOR
        else:
            yield from ((namespace, f"{_SELECTOR},involvedObject.name={n}") for n in sorted(names))
