"""Suggests the fewest moves of running pods that make room for a device pod.

A move evicts a pod from a cordoned node, under the rules of scale-down, and places its replacement.
The search deepens one move at a time. A pod that fits nowhere gets room by further moves, which go
first. Every move is applied in order and passes all filters, and none ends on the node that is
being cleared.
"""

from collections.abc import Callable, Iterator, Sequence
from itertools import chain, islice
from typing import Final

import msgspec
import numpy as np

from springtide.engine.explain.changes import ChangeKind, PodMove, SuggestedChange
from springtide.engine.placement.account import Account, held_amount
from springtide.engine.placement.best_fit import by_score
from springtide.engine.placement.classes import PodClass
from springtide.engine.placement.result import Placement, holding_of
from springtide.engine.scaledown.device_memory import DeviceMemory
from springtide.engine.scaledown.drainability import DrainRules
from springtide.engine.scaledown.inputs import ScaleDownInput, ScaleDownOptions
from springtide.engine.scaledown.removal import destination_rows
from springtide.engine.scaledown.rescheduler import as_pending
from springtide.engine.scheduler.dra.pod_claims import ResolvedClaims
from springtide.engine.scheduler.framework.node_resources_fit import NodeResourcesFit
from springtide.model.accelerators import accelerator_family
from springtide.model.columns import Bool, Int64, Rows
from springtide.model.device_requests import class_resource, may_count_devices
from springtide.model.ledger import Holding, Ledger
from springtide.model.node_group import is_multi_host_tpu
from springtide.model.node_protection import DO_NOT_DISRUPT
from springtide.model.overlay import Overlay
from springtide.model.pod import Pod
from springtide.model.rejection import Rejection

MOVES_MAX: Final = 3
PASS_TRIALS_MAX: Final = 250
"""Evaluations of a pod on a node, for each pending pod and each of `_PASSES`."""
TOTAL_TRIALS_MAX: Final = 5_000
"""The same for all pending pods together."""
DESTINATIONS_MAX: Final = 4
"""Nodes tried for each moved pod: this many with room, and this many to make room on."""

_PASSES: Final = [
    (count, direct) for count in range(1, MOVES_MAX + 1) for direct in range(count, 0, -1)
]
"""The number of moves, and how many of them leave the pending pod's node."""
_NOW_S: Final = 0.0
"""The time of the input is unknown, so no protection of a pod counts as expired."""

_Moves = tuple[PodMove, ...]


class _Fragments(msgspec.Struct, frozen=True):
    """A device resource by row: what is free, and what is held in parts that fit a gap somewhere."""

    free: Int64
    movable: Int64


def device_resource(pod_class: PodClass) -> str:
    """Return the shared device family or the accelerator that a class asks for, or ''."""
    if pod_class.device_requests:
        return pod_class.device_requests[0].family
    plain = (name for name, amount in pod_class.amounts if amount and accelerator_family(name))
    counted = (devices for devices in pod_class.claimed_devices if not devices.is_estimate)
    claimed = (class_resource(devices.device_class) for devices in counted)
    return next(chain(plain, filter(may_count_devices, claimed)), "")


class MoveSearch:
    """Searches one cluster for moves. No move involves a pod that `is_unevaluated`."""

    def __init__(
        self,
        cluster: ScaleDownInput,
        overlay: Overlay,
        is_unevaluated: Callable[[Pod], bool],
    ) -> None:
        options = ScaleDownOptions()
        self._cluster = cluster
        self._tables = cluster.tables
        self._overlay = overlay
        self._ledger = overlay.ledger
        self._is_unevaluated = is_unevaluated
        self._rules = DrainRules.of(cluster, options, _NOW_S)
        self._memory = DeviceMemory(cluster, options)
        self._movable: dict[int, list[Pod]] = {}
        self._classes: dict[str, PodClass] = {}
        self._fragments: dict[tuple[str, ResolvedClaims | None], _Fragments] = {}
        self._destinations: dict[str, Rows] = {}
        self._trials = 0
        self._trials_max = 0

    def suggest(self, pod: Pod) -> Iterator[SuggestedChange]:
        """Yield the fewest moves found after which a pending pod fits."""
        if self._trials >= TOTAL_TRIALS_MAX or self._is_unevaluated(pod):
            return
        pod_class = self._cluster.classifier.classify(pod)
        rows = self._with_suitable_devices(pod_class, self._clearable_rows(pod_class)).tolist()
        depth = self._overlay.depth
        for count, direct in _PASSES:
            self._trials_max = min(self._trials + PASS_TRIALS_MAX, TOTAL_TRIALS_MAX)
            for row in rows:
                if self._trials >= self._trials_max:
                    break
                if moves := next(self._clear(pod_class, row, (), direct, count, target=row), None):
                    while self._overlay.depth > depth:
                        self._overlay.revert()
                    yield suggested_moves(moves, self._ledger.names[row])
                    return

    # The generators below yield `done` plus their own moves, which stay applied in open forks
    # of the overlay until the generator is resumed.

    def _clear(
        self, pod_class: PodClass, row: int, done: _Moves, direct: int, limit: int, *, target: int
    ) -> Iterator[_Moves]:
        """Make room on a row by moving `direct` of its pods, within `limit` moves in all."""
        for pods in list(self._victims(pod_class, row, direct, [move.pod for move in done])):
            for moves in self._move_all(pods, done, limit, target):
                if self._fit(pod_class, row):
                    yield moves

    def _move_all(
        self, pods: Sequence[Pod], done: _Moves, limit: int, target: int
    ) -> Iterator[_Moves]:
        if not pods:
            yield done
            return
        for moves in self._move(pods[0], done, limit - len(pods[1:]), target):
            yield from self._move_all(pods[1:], moves, limit, target)

    def _move(self, pod: Pod, done: _Moves, limit: int, target: int) -> Iterator[_Moves]:
        """Move a pod to a node with room, or else to one on which other moves make room."""
        if self._trials >= self._trials_max or pod.uid not in self._ledger.holdings:
            return
        pod_class = self._class_of(pod)
        is_smaller = self._memory.smaller_rows(self._memory.needed_by(pod))
        allowed = destination_rows(self._cluster) & ~is_smaller
        allowed[[target, self._ledger.holdings[pod.uid].row]] = False
        yield from self._relocate(pod, allowed, done)
        spare = limit - len(done) - 1
        rows = self._clearable_rows(pod_class) if spare else np.zeros(0, np.intp)
        for row in rows[allowed[rows]][:DESTINATIONS_MAX].tolist():
            only = np.arange(len(allowed)) == row
            for direct in range(1, spare + 1):
                for moves in self._clear(pod_class, row, done, direct, limit - 1, target=target):
                    yield from self._relocate(pod, only, moves)

    def _relocate(self, pod: Pod, allowed: Bool, done: _Moves) -> Iterator[_Moves]:
        ledger, overlay, pod_class = self._ledger, self._overlay, self._class_of(pod)
        if pod.uid not in ledger.holdings or self._rules.overdraft([*(m.pod for m in done), pod]):
            return
        self._trials += 1
        # Many pending pods try the same first move. Later ones depend on the changes before them.
        known = {} if overlay.depth else self._destinations
        if pod.uid in known and not allowed[known[pod.uid]].any():
            return
        overlay.fork()
        source = ledger.names[overlay.release(pod.uid).row]
        rows = known[pod.uid] = self._tables.candidates(pod_class, with_reasons=False)
        rows = rows[allowed[rows]]
        for row in islice(by_score(rows, self._tables.scores(pod_class)[rows]), DESTINATIONS_MAX):
            if placement := self._fit(pod_class, row):
                overlay.fork()
                overlay.hold(holding_of(f"moved {pod.uid}", pod_class, placement))
                yield (*done, PodMove(pod=pod, source=source, destination=ledger.names[row]))
                overlay.revert()
        overlay.revert()

    def _victims(
        self, pod_class: PodClass, row: int, count: int, evicted: Sequence[Pod]
    ) -> Iterator[tuple[Pod, ...]]:
        """Yield the sequences of `count` pods whose last eviction makes the class fit a row."""
        pods = [pod for pod in self._movable_on(row) if pod.uid in self._ledger.holdings]
        if len(pods) < count or self._trials >= self._trials_max:
            return
        if not count:
            if self._fit(pod_class, row):
                yield ()
            return
        self._trials += 1
        result = self._tables.place(pod_class, row)
        if isinstance(result, Placement):
            return
        tried, account = [], Account(self._tables, pod_class)
        for pod in _relevant(pods, account, result, count, ledger=self._ledger, row=row):
            traits = (pod.spec, pod.namespace, pod.labels, self._ledger.holdings[pod.uid].shares)
            if traits in tried or self._rules.overdraft([*evicted, pod]):
                continue
            tried.append(traits)
            with self._overlay.trial():
                self._overlay.release(pod.uid)
                rests = list(self._victims(pod_class, row, count - 1, [*evicted, pod]))
            yield from ((pod, *rest) for rest in rests)

    def _fit(self, pod_class: PodClass, row: int) -> Placement | None:
        self._trials += 1
        # Most trials fail on the devices, whose results are cached and need no table.
        for request in self._tables.capped_requests(pod_class):
            view = self._ledger.view(row, request.family)
            if view and isinstance(self._tables.place_on(request, view), Rejection):
                return None
        return self._tables.fit(pod_class, row)

    def _class_of(self, pod: Pod) -> PodClass:
        if pod.uid not in self._classes:
            self._classes[pod.uid] = self._cluster.classifier.class_of(as_pending(pod))
        return self._classes[pod.uid]

    def _movable_on(self, row: int) -> list[Pod]:
        if row not in self._movable:
            node = self._ledger.nodes[row]
            is_protected = node.annotations.get(DO_NOT_DISRUPT) == "true" or is_multi_host_tpu(node)
            residents = () if is_protected else self._cluster.evictable.residents.on(row)
            pods = [
                pod for pod in residents if not pod.is_terminating and self._rules.may_evict(pod)
            ]
            self._trials += bool(pods)
            self._movable[row] = [pod for pod in pods if not self._is_unevaluated(pod)]
        return self._movable[row]

    def _with_suitable_devices(self, pod_class: PodClass, rows: Rows) -> Rows:
        """Drop the rows whose devices would not do even if they were empty."""
        for request in pod_class.device_requests:
            if len(rows) and (columns := self._ledger.devices.get(request.family)) is not None:
                family = self._tables.families[request.family]
                rows = rows[family.evaluate(request, columns.unused(), rows).fits]
        return rows

    def _clearable_rows(self, pod_class: PodClass) -> Rows:
        """Return the rows on which evictions may help, the most promising first."""
        account, resource = Account(self._tables, pod_class), device_resource(pod_class)
        rows = account.clearable_rows()
        # Partitions and shares of DRA cards have no measure.
        is_measured = all(item is None or item.resource for item in account.shortfalls(rows))
        if not (resource and len(rows) and is_measured):
            return rows
        key = resource, pod_class.info.resolved_claims
        if key not in self._fragments:
            self._fragments[key] = _fragments(self._ledger, account, resource)
        fragments, needed = self._fragments[key], account.requested.get(resource, 0)
        if fragments.free.sum() < needed:
            return rows[:0]
        free, movable = fragments.free[rows], fragments.movable[rows]
        is_unlikely = free + movable < (needed or free + 1)
        return rows[np.lexsort((-free, is_unlikely))]


def _fragments(ledger: Ledger, account: Account, resource: str) -> _Fragments:
    """Measure a family of shared devices by memory, and a plain accelerator by units."""
    if (columns := ledger.devices.get(resource)) is not None:
        gaps = (columns.memory_total - columns.memory_used)[: ledger.count].astype(np.int64)
    else:
        gaps = account.free(resource, np.arange(ledger.count))[:, None]
    gaps = np.maximum(gaps, 0)
    largest, movable = int(gaps.max(initial=0)), [0] * ledger.count
    for holding in ledger.holdings.values():
        for size in _sizes(holding, resource):
            if size <= largest:
                movable[holding.row] += size
    return _Fragments(gaps.sum(axis=1), np.array(movable, np.int64))


def _sizes(holding: Holding, resource: str) -> list[int]:
    shares = dict(holding.shares).get(resource, ()) if holding.shares else ()
    if shares:
        return [share.memory_mib for share in shares]
    units = held_amount(holding, resource)
    return [units] if units else []


def _relevant(
    pods: Sequence[Pod],
    account: Account,
    rejection: Rejection,
    count: int,
    *,
    ledger: Ledger,
    row: int,
) -> list[Pod]:
    """Return the pods that hold what the row lacks, largest first; none if `count` cannot do."""
    resource, shortage, shortfall = rejection.rule, 0, account.shortfall(row)
    # Extended resources are reported last, and have the fewest holders.
    short = rejection.short_resources if rejection.rule == NodeResourcesFit.name else []
    if shortfall and shortfall.resource in account.requested:
        short = [shortfall.resource]
    if short:
        resource = short[-1]
        shortage = account.requested[resource] - int(account.free(resource, [row])[0])
    elif rejection.rule not in ledger.devices:
        return list(pods)
    by_uid = {
        pod.uid: sizes for pod in pods if (sizes := _sizes(ledger.holdings[pod.uid], resource))
    }
    holders = sorted(
        (pod for pod in pods if pod.uid in by_uid), key=lambda pod: (-sum(by_uid[pod.uid]), pod.key)
    )
    return holders if sum(sum(by_uid[pod.uid]) for pod in holders[:count]) >= shortage else []


def suggested_moves(moves: _Moves, node: str) -> SuggestedChange:
    steps = (f"{move.pod.key} from {move.source} to {move.destination}" for move in moves)
    return SuggestedChange(
        kind=ChangeKind.MOVE_PODS,
        text=f"move {', then '.join(steps)}",
        subject=node,
        node=node,
        pods=tuple(move.pod for move in moves),
        moves=moves,
        size=float(len(moves)),
    )
