"""The promises of a tide, judged by its records alone."""

from collections import Counter
from collections.abc import Iterator, Sequence

from tests.e2e.support.tide.history import TRAINING, Kind, Phase, Record

PARTIAL_GANG_S = 10
"""A gang is bound and evicted with one request for each pod, so it is partial for a moment."""

Records = Sequence[Record]


def check(records: Records) -> dict[str, list[str]]:
    """Return the violations of each promise."""
    return {promise: list(rule(records)) for promise, rule in RULES.items()}


def _of(records: Records, kind: Kind) -> list[Record]:
    return [record for record in records if record.kind is kind]


def _before_peak(records: Records) -> Records:
    for index, record in enumerate(records):
        if (record.kind, record.name) == (Kind.PHASE, Phase.PEAK):
            return records[:index]
    return records


def _cut_streams(records: Records) -> Iterator[str]:
    for record in _of(records, Kind.STREAM_CUT):
        yield f"a stream of {record.name} was cut"


def _devices_given_twice(records: Records) -> Iterator[str]:
    capacities = {record.name: record.devices for record in _of(records, Kind.NODE_DEVICES)}
    bound = {}
    for record in records:
        # An evicted pod keeps its devices until it has exited.
        if record.kind is Kind.POD_GONE:
            bound.pop(record.uid, None)
        elif record.kind is Kind.POD_BOUND:
            bound[record.uid] = record
            neighbors = [pod for pod in bound.values() if pod.node == record.node]
            for device in record.devices:
                used = sum(pod.devices.get(device, 0) for pod in neighbors)
                capacity = capacities.get(record.node, {}).get(device, 0)
                if used > capacity:
                    yield f"{record.name} brings {device} on {record.node} to {used} of {capacity}"


def _bound_ranks(records: Records) -> Iterator[tuple[float, int]]:
    """Yield the time of each record of training, and how many ranks have a node then."""
    bound = set()
    for record in records:
        if record.group != TRAINING:
            continue
        if record.kind is Kind.POD_BOUND:
            bound.add(record.uid)
        elif record.kind in {Kind.POD_EVICTED, Kind.POD_GONE}:
            bound.discard(record.uid)
        yield record.time_s, len(bound)


def _partial_gangs(records: Records) -> Iterator[str]:
    """A gang must go from no rank to all, or from all to none, without turning back or pausing."""
    size = len({record.name for record in records if record.group == TRAINING})
    kills_s = [kill.time_s for kill in _of(records, Kind.SERVER_KILLED) if kill.name == "gang"]
    last_whole, since_s = 0, None
    for time_s, count in _bound_ranks(records):
        if 0 < count < size:
            if since_s is None:
                since_s = time_s
        elif since_s is not None:
            is_interrupted = any(since_s <= kill_s <= time_s for kill_s in kills_s)
            if count == last_whole:
                yield f"only some ranks started or stopped at {since_s:.0f} s"
            elif time_s - since_s > PARTIAL_GANG_S and not is_interrupted:
                yield f"only some ranks had nodes for {time_s - since_s:.0f} s"
            last_whole, since_s = count, None
    if since_s is not None:
        yield f"only {count} of {size} ranks have nodes at the end"


def _unused_purchases(records: Records) -> Iterator[str]:
    used = {record.node for record in _of(records, Kind.POD_BOUND)}
    for record in _of(records, Kind.NODE_ADDED):
        if record.name not in used:
            yield f"{record.name} never had a pod"


def _second_evictions(records: Records) -> Iterator[str]:
    for name, count in Counter(record.name for record in _of(records, Kind.POD_EVICTED)).items():
        if count > 1:
            yield f"{name} was evicted {count} times"


def _homes(records: Records) -> dict[str, str]:
    left = {record.uid for record in records if record.kind in {Kind.POD_EVICTED, Kind.POD_GONE}}
    ranks = [record for record in _of(records, Kind.POD_BOUND) if record.group == TRAINING]
    return {rank.name: rank.node for rank in ranks if rank.uid not in left}


def _moved_ranks(records: Records) -> Iterator[str]:
    final = _homes(records)
    for rank, node in _homes(_before_peak(records)).items():
        if final.get(rank) != node:
            yield f"{rank} began on {node} and ends on {final.get(rank, 'no node')}"


def _nominations_left(records: Records) -> Iterator[str]:
    gone = {record.uid for record in _of(records, Kind.POD_GONE)}
    latest = {record.uid: record for record in _of(records, Kind.POD_NOMINATED)}
    for uid, record in latest.items():
        if record.node and uid not in gone:
            yield f"{record.name} still holds {record.node}"


def _node_count(records: Records) -> int:
    return len(_of(records, Kind.NODE_ADDED)) - len(_of(records, Kind.NODE_REMOVED))


def _changed_node_count(records: Records) -> Iterator[str]:
    before, after = _node_count(_before_peak(records)), _node_count(records)
    if before != after:
        yield f"{before} nodes before the peak, and {after} at the end"


RULES = {
    "No stream is cut": _cut_streams,
    "No device is given out twice": _devices_given_twice,
    "No gang runs in part": _partial_gangs,
    "Every bought node is used": _unused_purchases,
    "No pod is evicted twice": _second_evictions,
    "Every rank ends on its own node": _moved_ranks,
    "No nomination is left": _nominations_left,
    "The node count ends where it began": _changed_node_count,
}
