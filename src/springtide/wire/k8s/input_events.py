"""Reads events, of either API, and chooses those to request from a cluster.

Events are optional input, so one that is malformed is skipped without a report.
"""

from collections import defaultdict
from collections.abc import Iterable, Iterator
from typing import Final

import msgspec

from springtide.base.patterns import lazy_pattern
from springtide.base.timestamps import parse_timestamp
from springtide.model.event import REPLICAS_COMPONENT, InputEvent
from springtide.wire.k8s.schema import ApiStruct, Metadata

MESSAGE_CHARS_MAX: Final = 1024
EVENTS_MAX: Final = 8
"""The most reasons to keep for one object, and the most earlier messages of those reasons."""
NAMESPACES_MAX: Final = 5
"""With more namespaces, one request for all of them is cheaper."""
NAMES_MAX: Final = 2
"""Up to this many objects of a namespace are requested by name."""

UNHEALTHY: Final = "Unhealthy"
# These are many, and the status of a pod says nearly as much.
_REPEATED_REASONS: Final = ("BackOff", UNHEALTHY)
_SCHEDULER: Final = "default-scheduler"
# Most events of a cluster are these, and none explains a wait.
_ROUTINE_REASONS: Final = (
    "AddedInterface", "Completed", "Created", "Killing", "ScalingReplicaSet", "Scheduled", "Started",
    "SuccessfulCreate", "SuccessfulDelete", "WaitForFirstConsumer", "WaitForPodScheduled",
)  # fmt: skip
_SKIPPED_REASONS: Final = (*_REPEATED_REASONS, *_ROUTINE_REASONS)
_SELECTOR: Final = ",".join(
    (f"source!={_SCHEDULER}", *(f"reason!={item}" for item in _SKIPPED_REASONS))
)
# A list is cut off, and the many Normal events must not displace the warnings.
_SELECTORS: Final = (f"type=Warning,{_SELECTOR}", f"type!=Warning,{_SELECTOR}")
ALL_EVENTS: Final = tuple(("", selector) for selector in _SELECTORS)
KILLING: Final = "Killing"
STOCK_OUTS: Final = ("default", "reason=InsufficientCapacityError,involvedObject.kind=NodeClaim")
"""The query for Karpenter's failed launches. Events on objects without a namespace are in this one."""
_NAME: Final = lazy_pattern(r"[a-z0-9][a-z0-9.-]*")

Events = dict[str, tuple[InputEvent, ...]]
"""The latest events of each reason and component, newest first, by `Kind/namespace/name` or `Kind/name`."""


class _Reference(ApiStruct, frozen=True):
    kind: str = ""
    namespace: str = ""
    name: str = ""
    uid: str = ""


class _Source(ApiStruct, frozen=True):
    component: str = ""


class _Series(ApiStruct, frozen=True):
    last_observed_time: str | None = None
    count: int | None = None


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
    first_timestamp: str | None = None
    deprecated_first_timestamp: str | None = None
    count: int | None = None
    deprecated_count: int | None = None


_DECODER: Final = msgspec.json.Decoder(_Event)


def read_event(data: bytes | msgspec.Raw) -> tuple[str, InputEvent] | None:
    """Return an event and the name of its object, or None if it is of no use."""
    try:
        event = _DECODER.decode(data)
    except msgspec.DecodeError:
        return None
    about = event.involved_object or event.regarding
    component = event.source.component or event.reporting_component or event.reporting_controller
    # A container that a probe has killed looks like one that has crashed.
    is_probe = event.reason in {KILLING, UNHEALTHY} and "probe" in (event.message or event.note)
    if (
        about is None
        or (event.reason in _SKIPPED_REASONS and not is_probe)
        or component == _SCHEDULER
    ):
        return None
    times = (
        event.series.last_observed_time if event.series else None,
        event.last_timestamp,
        event.deprecated_last_timestamp,
        event.event_time,
    )
    seen_s = max(map(parse_timestamp, times)) or parse_timestamp(event.metadata.creation_timestamp)
    first = event.first_timestamp or event.deprecated_first_timestamp or event.event_time
    count = event.series.count if event.series else event.count or event.deprecated_count
    return "/".join(filter(None, (about.kind, about.namespace, about.name))), InputEvent(
        reason=event.reason,
        message=" ".join((event.message or event.note)[:MESSAGE_CHARS_MAX].split()).removesuffix(
            "."
        ),
        component=component,
        uid=about.uid,
        is_warning=event.type == "Warning",
        seen_s=seen_s,
        first_s=min(parse_timestamp(first) or seen_s, seen_s),
        count=max(count or 1, 1),
    )


def add_event(events: Events, data: bytes | msgspec.Raw) -> None:
    """Add an event. Earlier messages of its reason, which tell of earlier attempts, displace no other reason."""
    if (labelled := read_event(data)) is None:
        return
    label, new = labelled
    # These say why a workload has its count, and never why one of its pods waits.
    if new.component == REPLICAS_COMPONENT:
        return
    messages: dict[tuple[str, str], dict[str, InputEvent]] = defaultdict(dict)
    for event in sorted((*events.get(label, ()), new), key=_newest_first):
        messages[event.reason, event.component].setdefault(event.message, event)
    latest, earlier = [], []
    for by_message in list(messages.values())[:EVENTS_MAX]:
        first, *others = by_message.values()
        latest.append(first)
        earlier += others
    earlier.sort(key=_newest_first)
    events[label] = tuple(sorted((*latest, *earlier[:EVENTS_MAX]), key=_newest_first))


def _newest_first(event: InputEvent) -> tuple[float, str, str]:
    return -event.seen_s, event.reason, event.message


def event_queries(objects: Iterable[tuple[str, str]]) -> Iterator[tuple[str, str]]:
    """Yield the namespaces and field selectors that cover these objects, by namespace and name."""
    by_namespace: dict[str, set[str]] = defaultdict(set)
    for namespace, name in objects:
        # Anything else is from a file, and must not become part of a request.
        if _NAME.fullmatch(namespace) and _NAME.fullmatch(name):
            by_namespace[namespace].add(name)
    if len(by_namespace) > NAMESPACES_MAX:
        yield from ALL_EVENTS
        return
    for namespace, names in sorted(by_namespace.items()):
        if len(names) > NAMES_MAX:
            yield from ((namespace, selector) for selector in _SELECTORS)
        else:
            yield from ((namespace, f"{_SELECTOR},involvedObject.name={n}") for n in sorted(names))


def watch_queries(namespaces: Iterable[str]) -> Iterator[tuple[str, str]]:
    """Yield the queries for all events of these namespaces that may explain a wait."""
    for namespace in sorted(filter(_NAME.fullmatch, set(namespaces))):
        yield namespace, _SELECTOR
        yield namespace, f"reason={KILLING}"
        yield namespace, f"reason={UNHEALTHY}"


def reason_queries(reason: str, namespaces: Iterable[str]) -> Iterator[tuple[str, str]]:
    """Yield the queries for a reason that the others skip, in the first few of these namespaces."""
    for namespace in sorted(filter(_NAME.fullmatch, set(namespaces)))[:NAMESPACES_MAX]:
        yield namespace, f"reason={reason}"
