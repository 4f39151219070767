"""A bounded backtracking search for gangs whose pods differ, for when placing them in order fails.

The most constrained and largest pods go first, each to the fullest node that fits, so the first
descent is best-fit decreasing. Backtracking then finds any placement of a small gang.
"""

from collections import defaultdict
from collections.abc import Collection, Generator, Hashable, Iterator, Mapping, Sequence
from contextlib import ExitStack, closing
from functools import partial
from typing import Final

import numpy as np
from msgspec.structs import replace

from springtide.base.resource_names import CPU
from springtide.engine.gang_planning.domains import (
    DomainTarget,
    Placer,
    TopologyDomain,
    existing_domains,
)
from springtide.engine.gang_planning.tally import is_met, required_pods, without
from springtide.engine.placement.account import Account, class_size
from springtide.model.columns import Int64, Rows
from springtide.model.device_requests import device_rank
from springtide.model.gang import Gang
from springtide.model.pod import Pod

BACKTRACKS_MAX: Final = 256
"""The placements that one search may take back."""
DOMAINS_MAX: Final = 4
"""The topology domains that get a search of their own."""


def packers(gang: Gang, target: DomainTarget, among: Rows | None = None) -> Iterator[Placer]:
    """Yield a placer that gives the gang its minimum on the existing nodes, if one is found.

    `among` restricts all pods to these rows.
    """
    kinds: dict[Hashable, list[Pod]] = defaultdict(list)
    for member in gang.pending:
        task = member.task if gang.tasks else ""
        kinds[target.equivalence_key(member.pod), task].append(member.pod)
    if len(kinds) <= 1 or not _may_fit(gang, kinds.values(), target):
        return
    order = _search_order(gang, list(kinds.values()), target)
    if among is None:
        domains = list(existing_domains(gang, target))[:DOMAINS_MAX]
        scopes = [*(dict.fromkeys(uids, rows) for uids, rows in domains), {}]
    else:
        scopes = [{pod.uid: among for pod in gang.pods}]
    for within in scopes:
        if rows_by_uid := _Search(gang, target, within).run(order):
            yield partial(_replay, target, rows_by_uid)
            return


def _may_fit(gang: Gang, kinds: Collection[Sequence[Pod]], target: DomainTarget) -> bool:
    """Return whether the gang would reach its minimum if each kind of pod had all the nodes."""
    (capacity,) = target.capacities(gang.pods, [np.arange(target.ledger.count)])
    if gang.scheduled_count + capacity < gang.minimum:
        return False
    unplaced: set[str] = set()
    for pods in kinds:
        if not pods[0].spec.neighbours.affinity:
            target.fork()
            left = target.place(pods, TopologyDomain(np.arange(target.ledger.count)))
            target.revert()
            unplaced.update(pod.uid for pod in left)
    return is_met(gang, unplaced)


def _search_order(
    gang: Gang, kinds: Sequence[Sequence[Pod]], target: DomainTarget
) -> list[tuple[Pod, int]]:
    """Return each pod with the number of its kind: the smallest that suffice, then the others."""

    def difficulty(pods: Sequence[Pod]) -> tuple[bool, bool, int, list[int]]:
        # A pod with affinity may fit only once the pod that it follows has a node.
        pod, rows = pods[0], len(target.candidates(pods[0]))
        size = [-amount for amount in pod_size(target, pod)]
        return bool(pod.spec.neighbours.affinity), not rows, rows, size

    ranked = sorted(kinds, key=difficulty)
    numbers = {pod.uid: number for number, pods in enumerate(ranked) for pod in pods}
    smallest_first = sorted(gang.pending, key=lambda member: pod_size(target, member.pod))
    needed = required_pods(replace(gang, pending=tuple(smallest_first)))
    return [
        (pod, numbers[pod.uid])
        for pods in (needed, without(gang.pods, needed))
        for pod in sorted(pods, key=lambda pod: numbers[pod.uid])
    ]


def free_amounts(target: DomainTarget, pod: Pod, rows: Rows) -> Int64:
    """Return how much these rows have left of a pod's device, or else of CPU."""
    account = Account(target.tables, target.equivalence_key(pod))
    return account.free(min((CPU, *account.requested), key=device_rank), rows)


def pod_size(target: DomainTarget, pod: Pod) -> tuple[int, int, int]:
    return class_size(target.equivalence_key(pod))


class _Search:
    """Depth first. `within` has the rows to which some pods are limited, by uid."""

    def __init__(self, gang: Gang, target: DomainTarget, within: Mapping[str, Rows]) -> None:
        self._gang = gang
        self._target = target
        self._within = within
        self._rows: dict[str, int] = {}
        self._skipped: set[str] = set()
        # By kind, the rows whose every continuation has failed. They fail for an equal pod too.
        self._exhausted: dict[int, list[int]] = defaultdict(list)
        self._backtracks = 0

    def run(self, order: Sequence[tuple[Pod, int]]) -> dict[str, int]:
        """Return the rows by uid in the order of placement, or nothing. The target is unchanged."""
        choices: list[Iterator[bool]] = []
        with ExitStack() as stack:
            while len(choices) < len(order):
                choices.append(stack.enter_context(closing(self._choices(*order[len(choices)]))))
                while not next(choices[-1], False):
                    choices.pop()
                    if not choices or self._backtracks > BACKTRACKS_MAX:
                        return {}
            return dict(self._rows)

    def _choices(self, pod: Pod, kind: int) -> Generator[bool]:
        """Yield while the pod is on each row in turn, and last while it is left out."""
        target, exhausted = self._target, self._exhausted[kind]
        inherited = len(exhausted)
        for row in self._fullest_first(pod, exhausted):
            if self._backtracks > BACKTRACKS_MAX:
                return
            target.fork()
            try:
                if not target.place([pod], TopologyDomain(np.array([row], np.intp))):
                    self._rows[pod.uid] = row
                    yield True
                    del self._rows[pod.uid]
            finally:
                target.revert()
            self._backtracks += 1
            exhausted.append(row)
        self._skipped.add(pod.uid)
        if is_met(self._gang, self._skipped):
            yield True
            self._backtracks += 1
        self._skipped.remove(pod.uid)
        del exhausted[inherited:]

    def _fullest_first(self, pod: Pod, excluded: Sequence[int]) -> list[int]:
        rows = self._target.candidates(pod)
        if pod.uid in self._within:
            rows = rows[np.isin(rows, self._within[pod.uid])]
        rows = rows[~np.isin(rows, excluded)]
        free = free_amounts(self._target, pod, rows)
        ordered: list[int] = rows[np.argsort(free, kind="stable")].tolist()
        return ordered


def _replay(target: DomainTarget, rows: Mapping[str, int], pods: Sequence[Pod]) -> tuple[Pod, ...]:
    unplaced = {pod.uid: pod for pod in pods}
    for uid, row in rows.items():
        domain = TopologyDomain(np.array([row], np.intp))
        if uid in unplaced and not target.place([unplaced[uid]], domain):
            del unplaced[uid]
    return tuple(unplaced.values())
