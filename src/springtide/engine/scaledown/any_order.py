"""Checks that removals hold whichever replacement pod comes first, and wherever it is placed.

A packing shows only that the pods can fit. The scheduler takes them as they are recreated and never
revises a choice. `RoomBounds` settles most cases, and the predictor replays the small ones that remain.
A node that fails may still go if its pods are evicted one at a time, the hardest first.
"""

from collections.abc import Hashable, Iterator, Mapping, Sequence
from functools import cached_property
from itertools import islice
from typing import Final

import numpy as np

from springtide.engine.placement.classes import PodClass
from springtide.engine.placement.guarantee import packing_key
from springtide.engine.placement.prediction import Prediction, SchedulerPredictor
from springtide.engine.scaledown.cordons import Cordons
from springtide.engine.scaledown.device_memory import DeviceMemory
from springtide.engine.scaledown.drain_bounds import DrainBounds
from springtide.engine.scaledown.drainability import tolerates_drain
from springtide.engine.scaledown.inputs import ScaleDownInput, ScaleDownOptions
from springtide.engine.scaledown.rescheduler import as_pending, classify_replacements, hardest_first
from springtide.engine.scaledown.results import BlockingReason, Unremovable, UnremovableReason
from springtide.model.columns import Bool, Int64, Interner, Rows
from springtide.model.overlay import Overlay
from springtide.model.pod import Pod

_CYCLES_PER_POD: Final = 250
_REPLAYS_PER_POD: Final = 5
"""The predictor's budgets for each pod that it may replay, which allow about three full checks."""
ORDERED_NODES_MAX: Final = 8
"""An order is sought for this many nodes, each of which repeats the check of all others."""

Failures = dict[Hashable, PodClass]
"""By `packing_key`, the class that a replay left pending. Another try could pass only by luck."""


def order_obstacles(
    cluster: ScaleDownInput,
    overlay: Overlay,
    options: ScaleDownOptions,
    pods_on: Mapping[str, Sequence[Pod]],
    *,
    replayed_max: int,
    is_gradual: bool = False,
    accepted: Sequence[str] = (),
    failures: Failures | None = None,
) -> dict[str, Unremovable]:
    """Return the nodes that must stay for the others in `pods_on` to be drained together.

    The pods must have been packed on the remaining nodes, but the ledger must not hold that packing.
    Up to `replayed_max` competing pods are replayed. If the removal `is_gradual`, pods may also land
    on the nodes that are drained later. The `accepted` nodes have passed this check on their own.
    """
    if not any(pods_on.values()):
        return {}
    check = _OrderCheck(
        cluster, overlay, options, pods_on, replayed_max=replayed_max, failures=failures
    )
    with overlay.trial():
        check.assume(accepted)
        return check.rejected(is_gradual=is_gradual)


def eviction_orders(
    cluster: ScaleDownInput,
    overlay: Overlay,
    options: ScaleDownOptions,
    unordered: Mapping[str, Sequence[Pod]],
    ordered: Mapping[str, Sequence[Pod]],
    *,
    replayed_max: int,
    failures: Failures | None = None,
) -> dict[str, tuple[Pod, ...]]:
    """Return the `ordered` nodes that can follow the `unordered` ones, with the order of their pods.

    All of them are cordoned first. Each ordered pod is evicted when all earlier ones have been
    replaced. The conditions of `order_obstacles` apply.
    """
    # A pod that may return to its node goes last, and so cannot take its turn.
    ordered = {
        name: pods
        for name, pods in ordered.items()
        if not any(tolerates_drain(pod.spec) for pod in pods)
    }
    if not (ordered := dict(islice(ordered.items(), ORDERED_NODES_MAX))):
        return {}
    pods_on = {**unordered, **ordered}
    check = _OrderCheck(
        cluster, overlay, options, pods_on, replayed_max=replayed_max, failures=failures
    )
    with overlay.trial():
        check.assume(list(unordered))
        return {name: order for name in ordered if (order := check.accept_in_order(name))}


def _needs_proof(pod_class: PodClass) -> bool:
    """Return whether constraints also count pods that are still to be evicted, unlike a replay."""
    constraints = pod_class.info.spec.neighbours
    return bool(constraints.affinity or constraints.hard_spread)


class _OrderCheck:
    """Cordons the accepted nodes, and counts their pods by class."""

    def __init__(
        self,
        cluster: ScaleDownInput,
        overlay: Overlay,
        options: ScaleDownOptions,
        pods_on: Mapping[str, Sequence[Pod]],
        *,
        replayed_max: int,
        failures: Failures | None,
    ) -> None:
        self._failures = {} if failures is None else failures
        self._cluster = cluster
        self._tables = cluster.tables
        self._overlay = overlay
        self._devices = DeviceMemory(cluster, options)
        self._replayed_max = replayed_max
        classes: Interner[PodClass] = Interner()
        self._pods: dict[str, dict[int, list[Pod]]] = {name: {} for name in pods_on}
        for name, pods in pods_on.items():
            for pod_class, run in classify_replacements(pods, cluster.classifier):
                self._pods[name].setdefault(classes.code(pod_class), []).extend(run)
        self._classes = classes.values
        self._index_of = {pod_class: index for index, pod_class in enumerate(self._classes)}
        self._cordons = Cordons(cluster, overlay)
        self._bounds = DrainBounds(self._classes, self._tables, self._cordons)
        self._accepted: list[str] = []
        self._counts: Int64 = np.zeros(len(self._classes), np.int64)
        self._last_stranded = 0
        self._is_safe: Bool = np.zeros(len(self._classes), np.bool_)
        # The packing is already the extender's own choice, in one order.
        self._is_trusted: Bool = np.array(
            [
                bool(item.device_requests) and not (item.allows_plain_nodes or _needs_proof(item))
                for item in self._classes
            ]
        )
        # The pods that go one at a time after all those in `_counts`, with their classes.
        self._sequence: list[tuple[int, Pod]] = []

    def rejected(self, *, is_gradual: bool) -> dict[str, Unremovable]:
        downgrades = ((name, is_gradual and self._downgrade([name])) for name in self._pods)
        rejected = {name: obstacle for name, obstacle in downgrades if obstacle}
        names = [name for name in self._pods if name not in rejected and name not in self._accepted]
        if obstacle := self._accept(names, are_all=True):
            # The autoscaler keeps its order, in which nodes that are already unneeded come first.
            # So do few nodes: those that a demanding pod keeps can follow it in order.
            if not is_gradual and len(names) > ORDERED_NODES_MAX:
                names = self._easiest_first(names)
            rejected.update(self._bisect(names, obstacle))
        return rejected

    def assume(self, names: Sequence[str]) -> None:
        """Accept these nodes without a check."""
        self._begin(names)
        self._cordons.keep()

    def _begin(self, names: Sequence[str]) -> None:
        self._cordons.begin(names)
        self._accepted = [*names, *self._accepted]
        for name in names:
            for index, pods in self._pods[name].items():
                self._counts[index] += len(pods)

    @property
    def _allowed(self) -> Bool:
        return self._cordons.allowed

    def accept_in_order(self, name: str) -> tuple[Pod, ...]:
        """Append a node's pods to the sequence and return them, or change nothing."""
        before = self._sequence
        self._cordons.begin([name])
        self._cordons.apply()
        runs = [(self._classes[index], pods) for index, pods in self._pods[name].items()]
        steps = [
            (self._index_of[pod_class], pod)
            for pod_class, pods in hardest_first(runs, self._tables, self._allowed)
            for pod in pods
        ]
        self._sequence = [*self._sequence, *steps]
        if not self._downgrade([name]) and self._holds_in_order(name):
            self._cordons.keep()
            return tuple(pod for _, pod in steps)
        self._cordons.undo()
        self._sequence = before
        return ()

    def _holds_in_order(self, name: str) -> bool:
        bounds, classes = self._bounds, [index for index, _ in self._sequence]
        later = np.bincount(classes, minlength=len(self._classes))
        earlier = self._counts.copy()
        # Pods that are still on their nodes count for constraints, which the unordered check omits.
        if later @ ~bounds.is_local and earlier @ ~bounds.is_local:
            return False
        if self._stranded(self._affected_by([name])):
            return False
        for index in classes:
            later[index] -= 1
            others = earlier if bounds.is_local[index] else earlier + later * ~bounds.is_local
            if not bounds.always_fits(index, others, self._allowed):
                return self._replays_in_order()
            earlier[index] += 1
        return True

    def _replays_in_order(self) -> bool:
        first = np.flatnonzero(self._counts).tolist()
        is_replayable = all(
            self._bounds.is_local[index] and not self._classes[index].allows_plain_nodes
            for index in {*first, *(index for index, _ in self._sequence)}
        )
        if not is_replayable or self._counts.sum() + len(self._sequence) > self._replayed_max:
            return False
        return self._predictor.fits_in_order(
            [as_pending(pod) for pod in self._accepted_pods(first)],
            [as_pending(pod) for _, pod in self._sequence],
            allowed=self._allowed,
        )

    def _accept(self, names: Sequence[str], *, are_all: bool = False) -> Unremovable | None:
        """Accept these nodes, or change nothing and return why."""
        before = self._counts.copy(), self._accepted
        self._begin(names)
        if are_all:
            self._is_safe = self._bounds.fit_in_every_subset(self._counts)
        obstacle = self._downgrade(names)
        if obstacle is None and (pod := self._stranded(self._affected_by(names))):
            # Only the obstacle of a single node is reported.
            reason = self._reason(pod) if len(names) == 1 else None
            obstacle = Unremovable(UnremovableReason.NO_PLACE, pod, reason)
        if obstacle is None:
            self._cordons.keep()
        else:
            self._cordons.undo()
            self._counts, self._accepted = before
        return obstacle

    def _bisect(
        self, names: Sequence[str], obstacle: Unremovable
    ) -> Iterator[tuple[str, Unremovable]]:
        """Accept what can be accepted of nodes that failed together, and yield the others."""
        if len(names) == 1:
            yield names[0], obstacle
            return
        first, second = names[: len(names) // 2], names[len(names) // 2 :]
        if first_obstacle := self._accept(first):
            yield from self._bisect(first, first_obstacle)
        # Both halves together have failed already, but a single node needs its own reason.
        is_known = not first_obstacle and len(second) > 1
        if second_obstacle := obstacle if is_known else self._accept(second):
            yield from self._bisect(second, second_obstacle)

    def _easiest_first(self, names: Sequence[str]) -> list[str]:
        """Sort the nodes so that one demanding pod, accepted early, does not keep all later ones.

        A pod that must spread or be near others needs room in every domain, so its node comes last.
        Among nodes of one price, those whose pods fit the most remaining nodes come first.
        """
        remaining = self._allowed.copy()
        remaining[[self._tables.ledger.rows[name] for name in names]] = False
        at_risk = np.flatnonzero(~self._is_safe & ~self._is_trusted).tolist()
        room = {}
        for index in at_risk:
            self._bounds.apply_cordons_for(index)
            _, rows = self._tables.candidates_among(self._bounds.unconstrained[index], remaining)
            room[index] = len(rows)

        def difficulty(name: str) -> tuple[bool, float, int]:
            own = self._pods[name].keys() & room.keys()
            is_constrained = any(_needs_proof(self._classes[index]) for index in own)
            least_room = min((room[index] for index in own), default=len(remaining))
            return is_constrained, -self._cluster.price_of(name), -least_room

        return sorted(names, key=difficulty)

    def _downgrade(self, names: Sequence[str]) -> Unremovable | None:
        """Return a pod that fits a remaining node with worse devices."""
        examples = {
            (index, needed): pods[0]
            for name in names
            for index, pods in self._pods[name].items()
            if (needed := self._devices.needed_by(pods[0]))
        }
        for (index, needed), pod in examples.items():
            rows = self._allowed & self._devices.smaller_rows(needed)
            if not rows.any():
                continue
            self._bounds.apply_cordons_for(index)
            if obstacle := self._devices.downgrade(pod, self._bounds.unconstrained[index], rows):
                return obstacle
        return None

    def _affected_by(self, names: Sequence[str]) -> Bool:
        """Return the classes whose earlier proofs may not hold once these nodes are accepted."""
        affected = self._bounds.affected_by([self._tables.ledger.rows[name] for name in names])
        affected[[index for name in names for index in self._pods[name]]] = True
        return self._with_competitors(affected & (self._counts > 0))

    def _stranded(self, among: Bool) -> Pod | None:
        """Return a pod of these classes that may be left without a node."""
        replayed: Bool = np.zeros(len(self._classes), np.bool_)
        is_open = among & ~self._is_safe
        # Trusted pods are checked only while they are few enough to be replayed.
        trusted = np.flatnonzero(is_open & self._is_trusted)
        is_open[trusted] = self._competing_pods(trusted) <= self._replayed_max
        indices = np.flatnonzero(is_open).tolist()
        checked: set[PodClass] = set()
        for index in sorted(indices, key=lambda index: index != self._last_stranded):
            if self._bounds.is_local[index]:
                # Workloads that differ only in names and labels have the same competitors and room.
                if (shape := self._tables.shared_class(self._classes[index])) in checked:
                    continue
                checked.add(shape)
            if pod := self._pod_at_risk(index, replayed):
                self._last_stranded = index
                return pod
        return None

    def _reason(self, stranded: Pod) -> BlockingReason | None:
        """Blame the order if the pod fits a remaining node when it comes first."""
        ((pod_class, _),) = classify_replacements([stranded], self._cluster.classifier)
        fits = self._bounds.fits_first(self._index_of[pod_class])
        return BlockingReason.SCHEDULING_ORDER if fits else None

    def _competing_pods(self, indices: Rows) -> Int64:
        """Return for each class how many evicted pods are in it or compete with it."""
        competes = self._bounds.competes
        totals: Int64 = np.einsum("ij,j", competes[indices], self._counts)
        return totals + self._counts[indices] * ~competes[indices, indices]

    def _pod_at_risk(self, index: int, replayed: Bool) -> Pod | None:
        """Return a pod at risk, unless the class is safe. Marks the classes that it has replayed."""
        pod_class, others = self._classes[index], self._counts * self._bounds.competes[index]
        others[index] = self._counts[index] - 1
        is_alone = others.sum() == (0 if self._bounds.may_fail[index] else others[index])
        if is_alone and not pod_class.info.has_pod_constraints:
            return None  # Equal pods fill the nodes alike in every order.
        needs_proof = _needs_proof(pod_class)
        is_replayed = replayed[index] and not needs_proof
        if is_replayed or self._bounds.always_fits(index, others, self._allowed):
            return None
        if needs_proof:
            return next(self._accepted_pods([index]))
        competitors = self._with_competitors(np.arange(len(self._classes)) == index)
        indices = np.flatnonzero(competitors).tolist()
        # The predictor does not score plain nodes for pods that may also use HAMi nodes.
        is_mixed = (self._classes[other].allows_plain_nodes for other in indices)
        if self._counts[competitors].sum() <= self._replayed_max and not any(is_mixed):
            failure = self._replay(indices)
            if failure is None:
                replayed |= competitors
                return None
            if failure.pending:
                return failure.pending[0]
        return None if self._is_trusted[index] else next(self._accepted_pods([index]))

    def _replay(self, indices: Sequence[int]) -> Prediction | None:
        """Return an outcome in which the pods of these classes are not known to fit, or None."""
        self._cordons.apply()
        counts = {self._classes[index]: int(self._counts[index]) for index in indices}
        key = packing_key(counts, self._tables, self._allowed)
        if stranded := self._failures.get(key):
            alike = [i for i in indices if self._classes[i].amounts == stranded.amounts]
            return Prediction(pending=(next(self._accepted_pods(alike)),))
        pods = [as_pending(pod) for pod in self._accepted_pods(indices)]
        failure = self._predictor.find_failure(pods, allowed=self._allowed)
        if key is not None and failure and failure.pending:
            self._failures[key] = self._cluster.classifier.classify(failure.pending[0])
        return failure

    def _with_competitors(self, competitors: Bool) -> Bool:
        """Add the classes of evicted pods that compete with these, or with one another."""
        added = competitors
        while added.any():
            added = self._bounds.competes[added].any(axis=0) & (self._counts > 0) & ~competitors
            competitors = competitors | added
        return competitors

    def _accepted_pods(self, indices: Sequence[int]) -> Iterator[Pod]:
        for name in self._accepted:
            for index in indices:
                yield from self._pods[name].get(index, ())

    @cached_property
    def _predictor(self) -> SchedulerPredictor:
        cluster, cycles = self._cluster, _CYCLES_PER_POD * self._replayed_max
        return SchedulerPredictor(
            cluster.tables,
            cluster.classifier,
            self._overlay,
            cluster.scoring,
            cycles_max=cycles,
            replays_max=_REPLAYS_PER_POD * self._replayed_max,
        )
