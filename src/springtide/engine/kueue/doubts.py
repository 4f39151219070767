"""Finds the decisions that fair sharing, a hash, or a preemption that is not predicted could change."""

from collections import defaultdict
from collections.abc import Iterable, Sequence
from itertools import permutations
from typing import Final

from springtide.engine.kueue.flavors import FlavorAssigner, Mode
from springtide.engine.kueue.quota import Holder, QuotaNode, without
from springtide.engine.kueue.scheduler import Entry
from springtide.model.kueue import FlavorResource, PodSet, Workload

PERMUTED_POD_SETS_MAX: Final = 4


def fair_sharing_entries(entries: Iterable[Entry]) -> list[Entry]:
    """Return the entries that fit now and whose order fair sharing decides. Call before `admit`."""
    return [
        entry
        for entry in entries
        if entry.queue.spec.orders_by_usage or entry.queue.shares_fairly
        if entry.queue.assigner.assign(entry.workload.pod_sets).mode is Mode.FIT
    ]


def find_doubts(entries: Sequence[Entry], fair: Sequence[Entry]) -> dict[Entry, str]:
    """Return what could change each doubtful decision. `fair` is from `fair_sharing_entries`."""
    doubts: dict[Entry, str] = {}
    claimed: dict[tuple[QuotaNode, FlavorResource], Workload] = {}
    for entry in entries:
        if keys := _claims(entry):
            queue = entry.queue
            is_fair = queue.shares_fairly or queue.spec.orders_by_usage
            whom = "by fair sharing" if is_fair else "whose Workloads are not in the input"
            doubts[entry] = f"it may preempt other jobs {whom}"
            claimed |= {(queue.node.path[-1], key): entry.workload for key in keys}
    for entry in entries if claimed else ():
        root, usage = entry.queue.node.path[-1], entry.admitted.usage if entry.admitted else ()
        if preemptor := next((claimed[root, key] for key in usage if (root, key) in claimed), None):
            doubts.setdefault(entry, f"{preemptor.label} may take its quota by preemption")
    rivals: dict[object, list[Entry]] = defaultdict(list)
    for entry in fair:
        queue = entry.queue
        rivals[queue.node.path[-1] if queue.shares_fairly else queue].append(entry)
    for group in rivals.values():
        local_queues = {(entry.workload.namespace, entry.workload.queue) for entry in group}
        if len(local_queues) > 1 and not all(entry.admitted for entry in group):
            for entry in group:
                doubts.setdefault(entry, "fair sharing decides which of several jobs goes first")
    return doubts


def depends_on_order(entry: Entry) -> bool:
    """Return whether another order of its pod sets may give an entry other flavors, or none."""
    assigner, pod_sets = entry.queue.assigner.roomless, entry.workload.pod_sets
    choices = assigner.demand(pod_sets).choices
    if len(pod_sets) == 1 or all(len(choice.candidates) <= 1 for choice in choices):
        return False
    if len(pod_sets) > PERMUTED_POD_SETS_MAX:
        return not (entry.admitted is None and assigner.lacks_quota(pod_sets))
    usage = entry.admitted.usage if entry.admitted else {}
    with without([Holder(entry.workload, entry.queue.node, usage)]):
        return len({_flavors(assigner, order) for order in permutations(pod_sets)}) > 1


def _flavors(
    assigner: FlavorAssigner, pod_sets: tuple[PodSet, ...]
) -> frozenset[tuple[str, tuple[str, ...]]]:
    """Return the flavors of each pod set in the first search that fits, if there is one."""
    for attempt in assigner.attempts(pod_sets):
        if attempt.mode is Mode.FIT:
            return frozenset((item.name, item.flavors) for item in assigner.assignments(attempt))
    return frozenset()


def _claims(entry: Entry) -> set[FlavorResource]:
    """Return the quota that an entry may get by a preemption that is not predicted."""
    spec = entry.queue.spec
    takes_what_fits = spec.avoids_preemption and not spec.prefers_preemption
    if entry.preemptor is None or (entry.is_whole and not entry.victims and takes_what_fits):
        return set()
    return entry.preemptor.undecided
