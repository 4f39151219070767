"""The order of pod arrivals and departures.

Pods arrive in input order. Departures are interleaved by time and precede simultaneous arrivals.
Those after the last arrival are dropped, so that the final state is a busy cluster.
"""

from collections.abc import Sequence
from heapq import heappop, heappush

import msgspec


class TimelineEvent(msgspec.Struct, frozen=True, kw_only=True, gc=False):
    """The arrival or departure of the pod with this index."""

    pod: int
    is_departure: bool = False


def build_timeline(
    came_s: Sequence[float], went_s: Sequence[float | None]
) -> tuple[TimelineEvent, ...]:
    """Merge arrival and optional departure times into a timeline."""
    events: list[TimelineEvent] = []
    running: list[tuple[float, int]] = []
    for pod, (arrival_s, departure_s) in enumerate(zip(came_s, went_s, strict=True)):
        while running and running[0][0] <= arrival_s:
            events.append(TimelineEvent(pod=heappop(running)[1], is_departure=True))
        events.append(TimelineEvent(pod=pod))
        if departure_s is not None:
            heappush(running, (departure_s, pod))
    return tuple(events)


def arrivals_only(count: int) -> tuple[TimelineEvent, ...]:
    """Return a timeline without departures."""
    return tuple(TimelineEvent(pod=pod) for pod in range(count))
