"""`/filter-simulation`: a stateless filter from request bytes to response bytes."""

from collections.abc import Sequence

import msgspec

from springtide.apps.simulation.sessions.context import SimulationContext
from springtide.apps.simulation.sessions.responses import ANSWERED, NO_STATS, RequestStats
from springtide.engine.simulation.inventory import ANY_NODE
from springtide.engine.simulation.stateless import FilterGroup, LiveUsage, filter_nodes, id_name
from springtide.wire.extender.json_scanner import Buffer
from springtide.wire.k8s import DecodeCache
from springtide.wire.simulation import (
    AnnotationTemplate,
    ErrorClass,
    InvalidRequestError,
    MalformedRequestError,
    read_filter_request,
    simulation_error,
    simulation_result,
)


class SimulatedFilter(msgspec.Struct, frozen=True, kw_only=True):
    """A filter response and its statistics.

    `outcome` is `answered` or an error class; the status is 200 either way. Most `pieces` are
    zero-copy views of the request body.
    """

    pieces: Sequence[bytes | memoryview]
    outcome: str = ANSWERED
    fitting: int = 0
    tally: RequestStats = NO_STATS

    @property
    def body(self) -> bytes:
        return b"".join(self.pieces)


def filter_simulation(
    body: Buffer,
    rules: SimulationContext,
    *,
    keeps_dynamic: bool = False,
    live: LiveUsage | None = None,
) -> SimulatedFilter:
    """Filter the nodes of a request for its pod."""
    try:
        call = read_filter_request(body, DecodeCache(), nodes_max=rules.bounds.nodes_max)
    except MalformedRequestError as error:
        return filter_failure(ErrorClass.MALFORMED, str(error))
    except InvalidRequestError as error:
        return filter_failure(ErrorClass.INVALID, str(error))
    sight = rules.sight(keeps_dynamic=keeps_dynamic)
    misses, replays = sight.memo.misses, sight.replays
    groups = filter_nodes(call.pod, call.nodes, sight, live=live)
    fitting = sorted(place for group in groups if not group.refusal for place in group.positions)
    names = [node.name for node in call.nodes]
    return SimulatedFilter(
        pieces=simulation_result(
            [call.objects[place] for place in fitting],
            failed=_reasons(groups, names, unresolvable=False),
            unresolvable=_reasons(groups, names, unresolvable=True),
            allocations=[_annotated(group, names) for group in groups if group.annotations],
        ),
        fitting=len(fitting),
        tally=RequestStats(
            pod=call.pod.key,
            pods=1,
            nodes=len(names),
            anew=sight.memo.misses - misses,
            replays=sight.replays - replays,
            reasons=_count_reasons(groups),
        ),
    )


def _count_reasons(groups: Sequence[FilterGroup]) -> dict[str, int]:
    counts: dict[str, int] = {}
    for group in groups:
        if group.refusal is not None:
            text = group.refusal.text
            counts[text] = counts.get(text, 0) + len(group.positions)
    return counts


def _reasons(
    groups: Sequence[FilterGroup], names: Sequence[str], *, unresolvable: bool
) -> dict[str, str]:
    return {
        names[place]: group.refusal.text
        for group in groups
        if group.refusal is not None and group.refusal.is_unresolvable is unresolvable
        for place in group.positions
    }


def _annotated(group: FilterGroup, names: Sequence[str]) -> AnnotationTemplate:
    nodes = [(names[place], id_name(names[place])) for place in group.positions]
    return AnnotationTemplate(annotations=group.annotations, nodes=nodes, marker=ANY_NODE)


def filter_failure(kind: ErrorClass, why: str) -> SimulatedFilter:
    """Return an error response."""
    return SimulatedFilter(pieces=simulation_error(kind, why), outcome=kind)
