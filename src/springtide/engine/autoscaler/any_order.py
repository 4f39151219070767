"""Decides whether the pods of several requests all get a node, in whichever order they come.

`RoomBounds` gives the proofs. This module adds what the autoscaler does to steer the pods: it labels
a request's nodes, and taints nodes so that other pods take them last.
"""

from collections import Counter, defaultdict
from collections.abc import Collection, Iterable, Mapping, Sequence
from functools import cache
from typing import Final

import msgspec
import numpy as np
from msgspec.structs import replace

from springtide.base.taints import HELD_TAINT, tolerates
from springtide.engine.headroom.compute import is_node_local
from springtide.engine.headroom.exact import ExactHeadroom
from springtide.engine.headroom.vectorized import vectorized_counts
from springtide.engine.placement.classes import (
    PodClass,
    PodClassifier,
    main_resource,
    without_quota,
)
from springtide.engine.placement.room_bounds import RoomBounds
from springtide.engine.placement.tables import ClassTables
from springtide.model.columns import Bool, Int64
from springtide.model.ledger import Ledger
from springtide.model.pod import Pod

_ALONE_SHARE: Final = 0.5
"""Pods that take more of a node cannot spread any further than they are planned."""


class Room(msgspec.Struct, kw_only=True):
    """Where the unbound pods of the request `name` are planned.

    They select the labels of `domain`. If they are steered, they can go only to the `labelled` nodes.
    """

    name: str
    placed: Sequence[tuple[Pod, str]]
    domain: Mapping[str, str] = {}
    labelled: Collection[str] = ()


def node_share(pod_class: PodClass, ledger: Ledger, node: str) -> float:
    """Return a pod's part of a node's devices, or else of its CPU; 0 if an extender places it."""
    if pod_class.device_requests:
        return 0.0
    name = main_resource(pod_class)
    total = int(ledger.resources.allocatable[ledger.resources.index(name), ledger.rows[node]])
    return dict(pod_class.amounts).get(name, 0) / total if total else 0.0


def nodes_to_avoid(rooms: Iterable[Room], ledger: Ledger, classifier: PodClassifier) -> set[str]:
    """Return the nodes that other pods should take last.

    The nodes of the smallest pods that are free to roam stay open, so that those pods stay there.
    """
    roaming: list[tuple[float, str]] = []
    avoided: set[str] = set()
    for room in rooms:
        places = {(classifier.classify(pod), node) for pod, node in room.placed}
        if room.labelled and len({pod_class.amounts for pod_class, _ in places}) == 1:
            avoided.update(node for _, node in places)
        else:
            roaming += [(node_share(pod_class, ledger, node), node) for pod_class, node in places]
    smallest = min([_ALONE_SHARE, *(share for share, _ in roaming if share)])
    return avoided.union(node for share, node in roaming if share > smallest)


class _Kind(msgspec.Struct, eq=False, kw_only=True):
    """Pods of one class that can go to the same `rows`.

    `planned` is the most that a request has on each row. `counts` has their number by request.
    """

    index: int
    pod_class: PodClass
    rows: Bool
    planned: Int64
    counts: Counter[str] = msgspec.field(default_factory=Counter)


class AnyOrder:
    """Works on a ledger that holds none of the `rooms`, each of which counts once it is added.

    A pod takes one of the `avoided` nodes only if it fits none of the `preferred` ones.
    """

    def __init__(
        self,
        rooms: Iterable[Room],
        tables: ClassTables,
        classifier: PodClassifier,
        *,
        avoided: Iterable[str],
        preferred: Iterable[str],
    ) -> None:
        self._tables = tables
        self._ledger = tables.ledger
        self._classifier = classifier
        self._avoided = self._rows_of(avoided)
        self._preferred = self._rows_of(preferred)
        self._known: dict[tuple[PodClass, frozenset[str]], _Kind] = {}
        self._kinds_of = {room.name: self._count_kinds(room) for room in rooms}
        self._kinds = kinds = list(self._known.values())
        self._bounds = RoomBounds(
            [kind.pod_class for kind in kinds], tables, [kind.rows for kind in kinds]
        )
        # By kind, the pods that can be scheduled so far, and their requests.
        self._released: Int64 = np.zeros(len(kinds), np.int64)
        self._released_rooms: set[str] = set()
        self._headroom = cache(self._count_places)
        self._exact = ExactHeadroom(tables)

    def add(self, room: Room, *, is_released: bool) -> None:
        """Protect a room. The pods of one that `is_released` may also take that of others."""
        for kind, count in self._kinds_of[room.name].items():
            kind.counts[room.name] = count
            if is_released:
                self._released[kind.index] += count
                self._released_rooms.add(room.name)

    def try_release(self, room: Room) -> set[str]:
        """Add a room, and return the requests whose pods may get in each other's way.

        It is released unless one of them is another request.
        """
        self.add(room, is_released=True)
        own = self._kinds_of[room.name]
        involved: set[str] = set()
        for victim in {*own, *(other for kind in own for other in self._rivals(kind))}:
            if not self._is_safe(victim):
                involved.update(victim.counts)
                for other in self._rivals(victim):
                    involved |= self._released_rooms.intersection(other.counts)
        if involved - {room.name}:
            self._released_rooms.remove(room.name)
            for kind, count in own.items():
                self._released[kind.index] -= count
        return involved

    def _count_kinds(self, room: Room) -> Counter[_Kind]:
        pod_sets = defaultdict(list)
        for pod, node in room.placed:
            pod_sets[pod.gang_links].append((pod, self._ledger.rows[node]))
        kinds: Counter[_Kind] = Counter()
        for placed in pod_sets.values():
            pod = placed[0][0]
            selector = tuple(sorted({**dict(pod.spec.node_selector), **room.domain}.items()))
            selecting = replace(pod, spec=replace(pod.spec, node_selector=selector))
            kind = self._kind(without_quota(self._classifier.class_of(selecting)), room.labelled)
            planned = np.bincount([row for _, row in placed], minlength=self._ledger.count)
            kind.planned = np.maximum(kind.planned, planned)
            kinds[kind] += len(placed)
        return kinds

    def _kind(self, pod_class: PodClass, labelled: Collection[str]) -> _Kind:
        # Jobs that differ only in names are one kind, unless a rule can tell their pods apart.
        if not pod_class.info.namespace:
            pod_class = self._tables.shared_class(pod_class)
        if (key := (pod_class, frozenset(labelled))) not in self._known:
            count = self._ledger.count
            self._known[key] = _Kind(
                index=len(self._known),
                pod_class=pod_class,
                rows=self._rows_of(labelled) if labelled else np.ones(count, np.bool_),
                planned=np.zeros(count, np.int64),
            )
        return self._known[key]

    def _rivals(self, kind: _Kind) -> list[_Kind]:
        """Return the other kinds of the rooms so far that compete with one."""
        kinds = (self._kinds[index] for index in np.flatnonzero(self._bounds.competes[kind.index]))
        return [other for other in kinds if other.counts and other is not kind]

    def _is_safe(self, victim: _Kind) -> bool:
        others = self._released * self._bounds.competes[victim.index]
        others[victim.index] = 0
        # Without rivals, the plan has shown that the pods fit.
        if not others.any() or self._fits(victim, victim.rows, others):
            return True
        for kind in self._rivals(victim):
            if others[kind.index] and self._stays_away(kind, victim):
                others[kind.index] = 0
        return self._fits(victim, victim.rows & self._avoided, others)

    def _stays_away(self, kind: _Kind, victim: _Kind) -> bool:
        """Return whether pods keep off the avoided nodes for as long as the victim needs one."""
        if kind.pod_class.device_requests or any(
            tolerates(item, HELD_TAINT) for item in kind.pod_class.info.spec.tolerations
        ):
            return False
        # On any node, a pod can still close a domain or use up a shared pool.
        if not (self._bounds.is_local[kind.index] or self._bounds.is_local[victim.index]):
            return False
        others = self._released.copy()
        others[victim.index] = min(others[victim.index], victim.counts.total() - 1)
        return self._fits(kind, kind.rows & self._preferred, others)

    def _fits(self, kind: _Kind, rows: Bool, others: Int64) -> bool:
        """Return whether the rows have a place for each pod of a kind, wherever the others go."""
        others = others.copy()
        others[kind.index] = kind.counts.total() - 1
        places = np.maximum(self._headroom(kind.pod_class), kind.planned)
        return self._bounds.always_fits(kind.index, others, rows, places)

    def _count_places(self, pod_class: PodClass) -> Int64:
        """A pod that depends on other nodes is known to have only one place on each node."""
        if is_node_local(pod_class, self._tables):
            return vectorized_counts(pod_class, self._tables, self._exact)
        return np.ones(self._ledger.count, np.int64)

    def _rows_of(self, nodes: Iterable[str]) -> Bool:
        mask = np.zeros(self._ledger.count, np.bool_)
        mask[[self._ledger.rows[name] for name in nodes]] = True
        return mask
