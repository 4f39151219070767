"""Finds the time at which an input shows the cluster."""

from itertools import chain
from operator import attrgetter
from typing import Final

from springtide.base.timestamps import parse_timestamp
from springtide.wire.documents import DecodedInput

_WORKLOAD_CREATED: Final = attrgetter("workload.metadata.creation_timestamp")


def present_s(decoded: DecodedInput) -> float:
    """Return when the cluster was read. For files, that is the latest time that they show."""
    workloads = decoded.kueue.workloads if decoded.kueue else ()
    created = (
        *map(attrgetter("created"), chain(decoded.nodes, decoded.pods)),
        *filter(None, map(_WORKLOAD_CREATED, decoded.workloads.values())),
        *chain.from_iterable(map(attrgetter("queued", "admitted_at", "evicted_at"), workloads)),
    )
    seen = (events[0].seen_s for events in decoded.events.values())
    claimed = (claim.created_s for claim in decoded.node_claims)
    return max(decoded.read_at_s, parse_timestamp(max(created, default="")), *seen, *claimed)
