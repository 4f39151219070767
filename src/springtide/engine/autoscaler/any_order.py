"""Decides whether the pods of several requests all get a node, in whichever order they come.

kube-scheduler may put a pod on any node that it fits, so a small one can spoil the room of a large
one. The test counts: a kind of pod is safe if it has more places than all other pods can take from
it. That is sufficient, not necessary.
"""

from collections import Counter, defaultdict
from collections.abc import Collection, Hashable, Iterable, Mapping, Sequence
from functools import cache
from typing import Final

import msgspec
import numpy as np
from msgspec.structs import replace
from numpy.typing import NDArray

from springtide.base.resource_names import is_extended_resource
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
from springtide.engine.placement.tables import ClassTables
from springtide.model.columns import Int64
from springtide.model.ledger import Ledger
from springtide.model.pod import Pod

_Mask = NDArray[np.bool_]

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
    """Pods of one size that fit the same `rows`, each of which has `places` for them.

    `counts` has their number by request. Only the `released` ones can be scheduled so far.
    """

    pod_class: PodClass
    rows: _Mask
    places: Int64
    counts: Counter[str]
    released: Counter[str]
    neighbours: list["_Kind"] = []


class AnyOrder:
    """Works on a ledger that holds none of the rooms.

    A pod takes one of the `avoided` nodes only if it fits none of the `preferred` ones.
    """

    def __init__(
        self,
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
        self._kinds: dict[Hashable, _Kind] = {}
        self._headroom = cache(self._count_places)
        self._exact = ExactHeadroom(tables)

    def add(self, room: Room, *, is_released: bool) -> None:
        """Protect a room. The pods of one that `is_released` may also take that of others."""
        for kind, count in self._kinds_of(room).items():
            kind.counts[room.name] = count
            if is_released:
                kind.released[room.name] = count

    def try_release(self, room: Room) -> set[str]:
        """Add a room, and return the requests whose pods may get in each other's way.

        It is released unless one of them is another request.
        """
        self.add(room, is_released=True)
        own = [kind for kind in self._kinds.values() if room.name in kind.counts]
        involved: set[str] = set()
        for victim in {*own, *(other for kind in own for other in kind.neighbours)}:
            if not self._is_safe(victim):
                involved.update(victim.counts, *(other.released for other in victim.neighbours))
        if involved - {room.name}:
            for kind in own:
                del kind.released[room.name]
        return involved

    def _kinds_of(self, room: Room) -> Counter[_Kind]:
        pod_sets = defaultdict(list)
        for pod, node in room.placed:
            pod_sets[pod.gang_links].append((pod, self._ledger.rows[node]))
        kinds: Counter[_Kind] = Counter()
        for placed in pod_sets.values():
            pod = placed[0][0]
            selector = tuple(sorted({**dict(pod.spec.node_selector), **room.domain}.items()))
            selecting = replace(pod, spec=replace(pod.spec, node_selector=selector))
            pod_class = without_quota(self._classifier.class_of(selecting))
            places = self._headroom(pod_class)
            rows = places > 0
            if room.labelled:
                rows &= self._rows_of(room.labelled)
            kind = self._kind(pod_class, rows, places)
            planned = np.bincount([row for _, row in placed], minlength=len(places))
            kind.places = np.maximum(kind.places, planned)
            kinds[kind] += len(placed)
        return kinds

    def _kind(self, pod_class: PodClass, rows: _Mask, places: Int64) -> _Kind:
        if (key := (_size(pod_class), rows.tobytes())) not in self._kinds:
            kind = _Kind(
                pod_class=pod_class, rows=rows, places=places, counts=Counter(), released=Counter()
            )
            for other in self._kinds.values():
                if (rows & other.rows).any():
                    kind.neighbours.append(other)
                    other.neighbours.append(kind)
            self._kinds[key] = kind
        return self._kinds[key]

    def _count_places(self, pod_class: PodClass) -> Int64:
        """A pod that depends on other nodes is known to have only one place on each node."""
        if is_node_local(pod_class, self._tables):
            return vectorized_counts(pod_class, self._tables, self._exact)
        places = np.zeros(self._ledger.count, np.int64)
        places[self._tables.candidates(pod_class)] = 1
        return places

    def _is_safe(self, victim: _Kind) -> bool:
        others = {kind: kind.released.total() for kind in victim.neighbours if kind.released}
        if not others or self._fits(victim, victim.rows, others):
            return True
        roaming = {kind: n for kind, n in others.items() if not self._stays_away(kind, victim)}
        return self._fits(victim, victim.rows & self._avoided, roaming)

    def _stays_away(self, kind: _Kind, victim: _Kind) -> bool:
        """Return whether pods keep off the avoided nodes for as long as the victim needs one."""
        if kind.pod_class.device_requests or any(
            tolerates(item, HELD_TAINT) for item in kind.pod_class.info.spec.tolerations
        ):
            return False
        others = {other: other.released.total() for other in kind.neighbours}
        others[victim] = min(others[victim], victim.counts.total() - 1)
        return self._fits(kind, kind.rows & self._preferred, others)

    def _fits(self, kind: _Kind, rows: _Mask, others: Mapping[_Kind, int]) -> bool:
        """Return whether the rows have a place for each pod of a kind, wherever the others go."""
        needs = {name: amount for name, amount in kind.pod_class.amounts if amount}
        left = int(kind.places[rows].sum())
        lost, demand, exposed = 0, Counter[str](), np.zeros_like(rows)
        for other, count in others.items():
            if not (count and (shared := rows & other.rows).any()):
                continue
            whole_node = int(kind.places[shared].max())
            if _size(other.pod_class) == _size(kind.pod_class):
                left -= count
            elif _competes_for_more(other.pod_class, kind.pod_class):
                left -= count * whole_node
            else:
                taken = {name: n for name, n in other.pod_class.amounts if name in needs}
                lost += count * min(whole_node, max(-(-taken[k] // needs[k]) for k in taken))
                demand.update({name: count * amount for name, amount in taken.items()})
                exposed |= shared
        if left - lost >= kind.counts.total():
            return True
        # Pods that fit into what a node has to spare take no place, even if all of them go there.
        resources, index = self._ledger.resources, np.flatnonzero(exposed)
        kept = kind.places[index]
        for name, amount in demand.items():
            column = resources.index(name)
            free = resources.allocatable[column, index] - resources.used[column, index]
            kept = np.minimum(kept, (free - amount).clip(min=0) // needs[name])
        lost = min(lost, int((kind.places[index] - kept).sum()))
        return left - lost >= kind.counts.total()

    def _rows_of(self, nodes: Iterable[str]) -> _Mask:
        mask = np.zeros(self._ledger.count, np.bool_)
        mask[[self._ledger.rows[name] for name in nodes]] = True
        return mask


def _size(pod_class: PodClass) -> Hashable:
    claims = tuple((c.name, c.claim, c.template) for c in pod_class.info.spec.device_claims)
    return pod_class.amounts, pod_class.device_requests, pod_class.ports, claims


def _competes_for_more(first: PodClass, second: PodClass) -> bool:
    """Return whether two pods may need the same thing, which their amounts do not show."""
    classes = first, second
    picked = [bool(item.device_requests or item.info.spec.device_claims) for item in classes]
    counted = [any(is_extended_resource(name) for name, _ in item.amounts) for item in classes]
    both_have_devices = (picked[0] or counted[0]) and (picked[1] or counted[1])
    return (both_have_devices and any(picked)) or bool(first.ports and second.ports)
