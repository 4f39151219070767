"""Finds the Workloads that wait for room in a topology, and that only new nodes may help."""

from collections.abc import Iterable, Set
from functools import cache, partial

from springtide.engine.kueue.domains import place_pod_sets
from springtide.engine.kueue.flavors import Attempt, FlavorAssigner, Mode
from springtide.engine.kueue.quota import Holder
from springtide.engine.kueue.scheduler import Entry
from springtide.model.kueue import PodSet


def needing_nodes(entries: Iterable[Entry], growing: Set[str]) -> dict[Entry, Attempt]:
    """Return the entries to hand to the planner, with the flavors that they would get.

    In the `growing` flavors, they are those for which the quota that is left is enough, in turn.
    Elsewhere they are those that the nodes could never hold, so that it explains why.
    """
    waiting = [e for e in entries if e.admitted is None and e.queue.assigner.domains]
    found: dict[Entry, Attempt] = {}
    holders: list[Holder] = []
    hopeless = cache(partial(_hopeless, growing))
    for entry in sorted(waiting, key=lambda entry: entry.order):
        assigner, pod_sets = entry.queue.assigner, entry.workload.pod_sets
        if attempt := hopeless(assigner, pod_sets):
            found[entry] = attempt
        elif growing and not (entry.behind or assigner.lacks_quota(pod_sets)):
            attempts = [
                attempt
                for attempt in assigner.roomless.attempts(pod_sets)
                if attempt.mode is Mode.FIT and not growing.isdisjoint(attempt.flavors)
                if assigner.confined(attempt)
            ]
            if attempts:
                found[entry] = next((a for a in attempts if has_nodes(assigner, a)), attempts[0])
                holders.append(Holder(entry.workload, assigner.node, found[entry].usage))
                holders[-1].count(1)
    for holder in holders:
        holder.count(-1)
    return found


def has_nodes(assigner: FlavorAssigner, attempt: Attempt) -> bool:
    """Return whether the nodes of an attempt's flavors would hold it if nothing else ran."""
    return place_pod_sets(assigner.confined(attempt), "bare") is not None


def _hopeless(
    growing: Set[str], assigner: FlavorAssigner, pod_sets: tuple[PodSet, ...]
) -> Attempt | None:
    smallest = assigner.smallest_demand(pod_sets).pod_sets
    attempts = [item for item in assigner.idle.attempts(smallest) if item.mode is Mode.FIT]
    if any(growing & {*item.flavors} or has_nodes(assigner, item) for item in attempts):
        return None
    return attempts[0] if attempts else None
