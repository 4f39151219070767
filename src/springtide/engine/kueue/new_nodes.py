"""Finds the Workloads that wait for room in a topology, and that only new nodes may help."""

from collections.abc import Iterable
from functools import cache

from springtide.engine.kueue.domains import place_pod_sets
from springtide.engine.kueue.flavors import Attempt, FlavorAssigner, Mode
from springtide.engine.kueue.quota import Holder
from springtide.engine.kueue.scheduler import Entry
from springtide.model.kueue import PodSet


def needing_nodes(entries: Iterable[Entry], *, can_grow: bool) -> dict[Entry, Attempt]:
    """Return the entries to hand to the planner, with the flavors that they would get.

    If the cluster `can_grow`, they are those for which the quota that is left is enough, in turn.
    Otherwise they are those that no flavor's nodes could ever hold, so that it explains why.
    """
    waiting = [
        entry for entry in entries if entry.admitted is None and entry.queue.assigner.domains
    ]
    found: dict[Entry, Attempt] = {}
    holders: list[Holder] = []
    hopeless = cache(_hopeless)
    for entry in sorted(waiting, key=lambda entry: entry.order):
        assigner, pod_sets = entry.queue.assigner, entry.workload.pod_sets
        if not can_grow:
            if attempt := hopeless(assigner, pod_sets):
                found[entry] = attempt
        elif not (entry.behind or assigner.lacks_quota(pod_sets)):
            attempts = [a for a in assigner.roomless.attempts(pod_sets) if a.mode is Mode.FIT]
            attempts.sort(key=lambda attempt: not has_nodes(assigner, attempt))
            if attempts and assigner.confined(attempts[0]):
                found[entry] = attempts[0]
                holders.append(Holder(entry.workload, assigner.node, attempts[0].usage))
                holders[-1].count(1)
    for holder in holders:
        holder.count(-1)
    return found


def has_nodes(assigner: FlavorAssigner, attempt: Attempt) -> bool:
    """Return whether the nodes of an attempt's flavors would hold it if nothing else ran."""
    return place_pod_sets(assigner.confined(attempt), "bare") is not None


def _hopeless(assigner: FlavorAssigner, pod_sets: tuple[PodSet, ...]) -> Attempt | None:
    smallest = assigner.smallest_demand(pod_sets).pod_sets
    attempts = [item for item in assigner.idle.attempts(smallest) if item.mode is Mode.FIT]
    return attempts[0] if attempts and not any(has_nodes(assigner, a) for a in attempts) else None
