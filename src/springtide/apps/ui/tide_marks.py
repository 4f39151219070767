"""Notices new device nodes and evictions, and keeps a bounded list of them."""

from collections.abc import Iterator, Mapping
from enum import StrEnum, auto
from itertools import pairwise
from typing import Final

import msgspec
from msgspec.structs import replace

from springtide.apps.ui.tide_bands import NodeBands
from springtide.base.timestamps import parse_timestamp
from springtide.engine.placement.demand import template_count
from springtide.state.evaluation import Evaluation
from springtide.state.gang_evictions import published_entries
from springtide.state.pod_owners import workload_name
from springtide.wire.documents import DecodedInput

MARKS_MAX: Final = 40
SUBJECTS_MAX: Final = 3
_UNMERGED_MARKS: Final = 8
_POOL_WAIT_S: Final = 60
"""An autoscaler names the nodes of its groups only in its next status."""
_ONE_PURCHASE_S: Final = 5
_ONE_EVICTION_S: Final = 30
"""Each pod of a job, and its scheduler, reports the same eviction within this time."""


class MarkKind(StrEnum):
    PURCHASE = auto()
    EVICTION = auto()


class Mark(msgspec.Struct, frozen=True, kw_only=True, rename="camel"):
    """`count` new nodes of the pools in `subjects`, or evictions of these workloads.

    It `has_more` subjects than it names if many marks were merged.
    """

    kind: MarkKind
    first_s: float
    last_s: float
    subjects: tuple[str, ...]
    count: int = 1
    has_more: bool = False
    evicted_for: str = ""


class _Eviction(msgspec.Struct, frozen=True):
    """A preempted pod does not say when or for whom, so its UID identifies the eviction."""

    workload: str
    at_s: float = 0
    evicted_for: str = ""
    pod_uid: str = ""


class MarkRecorder:
    """Compares successive states of a cluster. Nothing in the first one is new."""

    def __init__(self) -> None:
        self._marks: list[Mark] = []
        self._start_s: int | None = None
        self._nodes: set[str] = set()
        self._evictions: set[_Eviction] = set()

    def observe(
        self, evaluation: Evaluation, nodes: Mapping[str, NodeBands], now_s: float
    ) -> tuple[Mark, ...]:
        """Return all marks in the order of time."""
        ledger = evaluation.state.snapshot.ledger
        evictions = list(_evictions(evaluation.decoded, nodes))
        if self._start_s is None:
            # The cluster's times have whole seconds.
            self._start_s, self._nodes, self._evictions = int(now_s), set(nodes), set(evictions)

        without_pool_s = []
        for name in sorted(nodes.keys() - self._nodes):
            # An old node may only now offer its devices.
            created_s = parse_timestamp(ledger.nodes[ledger.rows[name]].created)
            if created_s >= self._start_s:
                pool, at_s = nodes[name].account.pool, min(created_s, now_s)
                if not pool and now_s - at_s < _POOL_WAIT_S:
                    without_pool_s.append(at_s)
                    continue
                self._add(MarkKind.PURCHASE, pool, at_s)
            self._nodes.add(name)
        # A node that loses its devices for a while is not new afterwards.
        self._nodes.intersection_update(ledger.rows)

        for item in evictions:
            at_s = min(item.at_s or now_s, now_s)
            if item not in self._evictions and at_s >= self._start_s:
                self._add(MarkKind.EVICTION, item.workload, at_s, item.evicted_for)
        self._evictions = set(evictions)

        marks = list(self._marks)
        if without_pool_s:
            marks.append(
                Mark(
                    kind=MarkKind.PURCHASE,
                    first_s=min(without_pool_s),
                    last_s=max(without_pool_s),
                    subjects=("",),
                    count=len(without_pool_s),
                )
            )
        return tuple(sorted(marks, key=lambda mark: mark.first_s))

    def _add(self, kind: MarkKind, subject: str, at_s: float, evicted_for: str = "") -> None:
        new = Mark(
            kind=kind, first_s=at_s, last_s=at_s, subjects=(subject,), evicted_for=evicted_for
        )
        for index, old in enumerate(self._marks):
            if (old.kind, old.subjects) != (kind, new.subjects):
                continue
            apart_s = abs(at_s - old.first_s)
            if kind is MarkKind.PURCHASE and apart_s <= _ONE_PURCHASE_S:
                self._marks[index] = _merged(old, new)
                break
            if kind is MarkKind.EVICTION and apart_s <= _ONE_EVICTION_S:
                self._marks[index] = replace(old, evicted_for=old.evicted_for or evicted_for)
                break
        else:
            self._marks.append(new)
        self._marks.sort(key=lambda mark: mark.first_s)
        if len(self._marks) > MARKS_MAX:
            self._merge_closest()

    def _merge_closest(self) -> None:
        pairs: list[tuple[Mark, Mark]] = []
        for kind in MarkKind:
            pairs += pairwise(mark for mark in self._marks[:-_UNMERGED_MARKS] if mark.kind is kind)
        first, second = min(pairs, key=lambda pair: pair[1].last_s - pair[0].first_s)
        self._marks.remove(second)
        self._marks[self._marks.index(first)] = _merged(first, second)


def _merged(first: Mark, second: Mark) -> Mark:
    subjects = tuple(dict.fromkeys((*first.subjects, *second.subjects)))
    return Mark(
        kind=first.kind,
        first_s=min(first.first_s, second.first_s),
        last_s=max(first.last_s, second.last_s),
        subjects=subjects[:SUBJECTS_MAX],
        count=first.count + second.count,
        has_more=first.has_more or second.has_more or len(subjects) > SUBJECTS_MAX,
        evicted_for=first.evicted_for if first.evicted_for == second.evicted_for else "",
    )


def _evictions(decoded: DecodedInput, nodes: Mapping[str, NodeBands]) -> Iterator[_Eviction]:
    """Yield what the gang scheduler, Kueue and kube-scheduler report of workloads with devices."""
    for entry in published_entries(decoded):
        if entry.eviction and not nodes.keys().isdisjoint(entry.nodes.values()):
            yield _Eviction(entry.eviction.workload, entry.evicted, entry.eviction.evicted_for)
    if decoded.kueue:
        for workload in decoded.kueue.workloads:
            if not workload.is_evicted:
                continue
            specs, dra = (item.spec for item in workload.pod_sets), decoded.device_objects
            if any(template_count(spec, workload.namespace, dra) for spec in specs):
                yield _Eviction(workload.full_label, parse_timestamp(workload.evicted_at))
    for node in nodes.values():
        for pod in node.preempted:
            yield _Eviction(workload_name(pod), pod_uid=pod.uid)
