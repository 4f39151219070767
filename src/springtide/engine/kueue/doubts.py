"""Finds the decisions that fair sharing, or a preemption that is not predicted, could change."""

from collections import defaultdict
from collections.abc import Iterable, Sequence

from springtide.engine.kueue.flavors import Mode
from springtide.engine.kueue.quota import QuotaNode
from springtide.engine.kueue.scheduler import Entry
from springtide.model.kueue import FlavorResource, Workload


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


def _claims(entry: Entry) -> set[FlavorResource]:
    """Return the quota that an entry may get by a preemption that is not predicted."""
    spec = entry.queue.spec
    takes_what_fits = spec.avoids_preemption and not spec.prefers_preemption
    if entry.preemptor is None or (entry.is_whole and not entry.victims and takes_what_fits):
        return set()
    return entry.preemptor.undecided
