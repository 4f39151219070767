"""Predicts whether kube-scheduler finds a node for every pod, and which.

The scheduler takes one pod at a time and never revises a choice, so pods that could be packed may
still stay pending. The outcome depends on the order in which pods and new nodes arrive, and on ties,
which it breaks at random. Unless `always_fit` settles the question, scheduling is replayed: first in
the orders that tend to fail, then in random ones. An order's number fixes it, so results are
repeatable.

`lockstep` replays many orders at once. For what it does not model, `_Replay` runs the plugins
themselves, one order at a time. `device_choices` spares it the extender's repeated results.
"""

from collections import Counter
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from contextlib import suppress
from itertools import batched, compress
from typing import Final

import msgspec
import numpy as np
from msgspec.structs import replace

from springtide.engine.placement.account import class_amounts
from springtide.engine.placement.best_fit import by_score
from springtide.engine.placement.classes import PodClass, PodClassifier
from springtide.engine.placement.device_choices import DeviceChoices, depends_only_on_its_node
from springtide.engine.placement.guarantee import (
    CLASSES_MAX,
    is_resource_only,
    needs_more_than_amounts,
    never_fit,
)
from springtide.engine.placement.lockstep.counters import NotModelledError
from springtide.engine.placement.lockstep.orders import (
    FIXED_ORDERS,
    LIKELY,
    SAMPLE_ORDERS,
    JoinTiming,
    draw_orders,
    draw_sequences,
)
from springtide.engine.placement.lockstep.problem import JOINS_MAX, Problem
from springtide.engine.placement.lockstep.replay import PENDING, replay_orders
from springtide.engine.placement.result import Placement, holding_of
from springtide.engine.placement.room_bounds import always_fit
from springtide.engine.placement.scorer import PodScorer, Workload
from springtide.engine.placement.scoring_input import ScoringInput
from springtide.engine.placement.tables import ClassTables
from springtide.engine.scheduler.scoring.node_resources_fit import LEAST_ALLOCATED
from springtide.engine.scheduler.scoring.sampling import nodes_to_find
from springtide.model.columns import Bool, Float32, Int64, Rows
from springtide.model.overlay import Overlay
from springtide.model.pod import Pod
from springtide.model.pod_label_index import PodLabelIndex

CYCLES_MAX: Final = 40_000
"""The scheduling cycles of one predictor, at about 0.5 ms each."""
CHECK_CYCLES: Final = 4_000
"""After this many cycles, a check starts no further random replay with the plugins."""
REPLAYS_MAX: Final = 100
REPLAYS_PER_POD: Final = 64
"""Few pods have few orders."""
QUICK_REPLAYS: Final = 32
"""For searches with few outcomes, and those whose miss does not end in a false success."""
BATCHES_MAX: Final = 128
"""With more pods than this, replicas arrive in batches, which go to tied nodes in one cycle."""
CELLS_PER_CYCLE: Final = 50_000
"""In lockstep, this many pairs of an order and a node cost as much as a cycle."""
_CELLS_PER_POD: Final = 100
_CELLS_PER_STEP: Final = 30_000
"""A step in lockstep costs as much as this many pairs, before it has any."""
_FEW_PODS: Final = 150
LOCKSTEP_CYCLES: Final = 12_000
"""A check in lockstep that would cost more has fewer orders, down to `QUICK_REPLAYS`."""

AddNode = Callable[[], object]
"""Adds one new node to the overlay."""
_Batch = tuple[Workload, Sequence[Pod]]


class Prediction(msgspec.Struct, frozen=True, kw_only=True):
    """One way in which scheduling can go: pods with their node names, and pods left pending.

    Without `is_complete`, the predictor ran out of cycles, and the result says nothing.
    """

    placed: tuple[tuple[Pod, str], ...] = ()
    pending: tuple[Pod, ...] = ()
    is_complete: bool = True

    @property
    def fits(self) -> bool:
        """Return whether every pod is known to get a node."""
        return self.is_complete and not self.pending


class Batch(msgspec.Struct, frozen=True):
    """Some orders: how many pods each leaves pending, and the outcome of one by its position.

    `left_out` has the pods that any of them leaves pending.
    """

    numbers: Sequence[int]
    pending: Sequence[int]
    outcome: Callable[[int], Prediction]
    left_out: Sequence[Pod]


class Replays(msgspec.Struct, frozen=True, kw_only=True):
    """How many orders were replayed and the numbers of those that failed, with the `worst` outcome.

    No order is replayed if all are known to hold. If the cycles ran out, `worst` is incomplete.
    Their cost may keep the orders below those that were `wanted`. `left_out` has the UIDs of the pods
    that stayed pending in any order.
    """

    orders: int = 0
    wanted: int = 0
    left_out: frozenset[str] = frozenset()
    failures: tuple[int, ...] = ()
    worst: Prediction | None = None

    @property
    def failed(self) -> int:
        return len(self.failures)

    @property
    def share_held(self) -> float:
        return 1 - self.failed / self.orders if self.orders else 1.0

    @property
    def is_complete(self) -> bool:
        return self.worst is None or self.worst.is_complete

    def plus(self, batch: Batch) -> Replays:
        worst, most = self.worst, max(batch.pending, default=0)
        if most > (len(worst.pending) if worst else 0):
            worst = batch.outcome(batch.pending.index(most))
        return replace(
            self,
            orders=self.orders + len(batch.numbers),
            left_out=self.left_out.union(pod.uid for pod in batch.left_out),
            failures=(*self.failures, *compress(batch.numbers, batch.pending)),
            worst=worst,
        )


class SchedulerPredictor:
    """Replays kube-scheduler on an overlay, which every call leaves unchanged.

    In all methods, `allowed` masks the ledger's rows, and `new_nodes` join at some time. Pods with
    device requests go where their extender puts them. Pods must be unbound, but a pod of the same UID
    may still hold its place.
    """

    def __init__(
        self,
        tables: ClassTables,
        classifier: PodClassifier,
        overlay: Overlay,
        scoring: ScoringInput,
        *,
        cycles_max: int = CYCLES_MAX,
        replays_max: int = REPLAYS_MAX,
    ) -> None:
        self.tables = tables
        self.overlay = overlay
        self.scorer = PodScorer(tables, scoring)
        self.cycles_left = cycles_max
        self._classifier = classifier
        self._replays_max = replays_max

    def predict(
        self, pods: Sequence[Pod], *, allowed: Bool | None = None, new_nodes: Sequence[AddNode] = ()
    ) -> Prediction:
        """Return an outcome that leaves pods pending if one is found, or else the likely one."""
        failure = self.find_failure(pods, allowed=allowed, new_nodes=new_nodes)
        return failure or self.place(pods, allowed=allowed, new_nodes=new_nodes)

    def place(
        self, pods: Sequence[Pod], *, allowed: Bool | None = None, new_nodes: Sequence[AddNode] = ()
    ) -> Prediction:
        """Return the likely outcome: workloads go in order, and the first of tied nodes wins."""
        return _Replay(self, self._workloads(pods), allowed, new_nodes).likely()

    def find_failure(
        self, pods: Sequence[Pod], *, allowed: Bool | None = None, new_nodes: Sequence[AddNode] = ()
    ) -> Prediction | None:
        """Return an outcome that leaves pods pending or is incomplete, or None if all pods fit."""
        if self.always_fit(pods, allowed=allowed, new_nodes=new_nodes):
            return None
        return self.replayer(pods, allowed=allowed, new_nodes=new_nodes).check(new_nodes, 0).worst

    def always_fit(
        self, pods: Sequence[Pod], *, allowed: Bool | None = None, new_nodes: Sequence[AddNode] = ()
    ) -> bool:
        """Return true only if the pods are known to fit in any order, without a replay."""
        counts = Counter(map(self._classifier.classify, pods))
        # A plan tries many sets of new nodes. They are tight, so a costly proof would seldom succeed.
        if new_nodes and (len(counts) > CLASSES_MAX or any(map(needs_more_than_amounts, counts))):
            return False
        return not pods or self._holds(always_fit, counts, allowed, new_nodes)

    def never_fit(
        self, pods: Sequence[Pod], *, allowed: Bool | None = None, new_nodes: Sequence[AddNode] = ()
    ) -> bool:
        """Return true only if some pod is known to stay pending in any order, without a replay."""
        counts = Counter(map(self._classifier.classify, pods))
        return self._holds(never_fit, counts, allowed, new_nodes)

    def replayer(
        self, pods: Sequence[Pod], *, allowed: Bool | None = None, new_nodes: Sequence[AddNode] = ()
    ) -> Replayer:
        return Replayer(self, self._workloads(pods), allowed, new_nodes, self._replays_max)

    def find_success(
        self, pods: Sequence[Pod], *, allowed: Bool | None = None, new_nodes: Sequence[AddNode] = ()
    ) -> Prediction | None:
        """Return an outcome in which every pod gets a node, or None if a short search finds none."""
        if self.never_fit(pods, allowed=allowed, new_nodes=new_nodes):
            return None
        replayer = self.replayer(pods, allowed=allowed, new_nodes=new_nodes)
        (batches,) = replayer.together([(new_nodes, replayer.sample(0)[:QUICK_REPLAYS])])
        for batch in batches:
            if batch is not None and 0 in batch.pending:
                return batch.outcome(batch.pending.index(0))
        return None

    def fits_in_order(
        self, first: Sequence[Pod], sequence: Sequence[Pod], *, allowed: Bool | None = None
    ) -> bool:
        """Return whether all pods fit if those of `sequence` come in turn after the `first`."""
        workloads = self._workloads([*first, *sequence])
        orders = min(QUICK_REPLAYS * (1 + len(first)), self._replays_max)
        with suppress(NotModelledError):
            return self._fits_in_lockstep(workloads, sequence, allowed, orders)
        batches = {pod.uid: (workload, [pod]) for workload in workloads for pod in workload.pods}
        replay, rng = _Replay(self, workloads, allowed, ()), np.random.RandomState(0)
        for _ in range(orders):
            pods = (*(first[index] for index in rng.permutation(len(first))), *sequence)
            if not replay.run([batches[pod.uid] for pod in pods], JoinTiming.BEFORE, rng).fits:
                return False
        return True

    def _fits_in_lockstep(
        self,
        workloads: Sequence[Workload],
        sequence: Sequence[Pod],
        allowed: Bool | None,
        orders: int,
    ) -> bool:
        """Replay the orders of `fits_in_order`. Raises `NotModelledError` before it spends cycles."""
        problem = Problem(
            workloads,
            self.tables,
            self.scorer,
            allowed=_row_mask(self.overlay, allowed, 0),
            existing=self.overlay.ledger.count,
        )
        turn_of = {pod.uid: turn for turn, pod in enumerate(sequence, 1)}
        turns = np.array([turn_of.get(pod.uid, 0) for pod in problem.pods])
        ranks = np.array(list(_queue_ranks(workloads).values()))
        failed: list[bool] = []
        for some in batched(range(orders), problem.orders_max, strict=False):
            drawn = draw_sequences(problem, np.array(some), turns=turns, ranks=ranks)
            failed += (replay_orders(problem, drawn).nodes == PENDING).any(axis=1).tolist()
        # Cycles count as with the plugins, so the same number of pods can get an order either way.
        cycles = len(problem.pods) * (failed.index(True) + 1 if any(failed) else orders)
        is_complete = cycles <= self.cycles_left
        self.cycles_left = max(0, self.cycles_left - cycles)
        return is_complete and not any(failed)

    def _workloads(self, pods: Sequence[Pod]) -> list[Workload]:
        return self.scorer.workloads((pod, self._classifier.classify(pod)) for pod in pods)

    def _holds(
        self,
        condition: Callable[[Mapping[PodClass, int], ClassTables, Bool], bool],
        counts: Mapping[PodClass, int],
        allowed: Bool | None,
        new_nodes: Sequence[AddNode],
    ) -> bool:
        """Evaluate a condition after all new nodes have joined."""
        mask = _row_mask(self.overlay, allowed, len(new_nodes))
        with self.overlay.trial():
            _join([new_nodes])
            return condition(counts, self.tables, mask)


class Replayer:
    """Replays numbered orders of some pods, each order with any of the `new_nodes`.

    A check has so many `orders`, of which about `affordable` are within its cycles. Up to
    `orders_per_run` cost at most twice as much as one.
    """

    def __init__(
        self,
        predictor: SchedulerPredictor,
        workloads: Sequence[Workload],
        allowed: Bool | None,
        new_nodes: Sequence[AddNode],
        orders_max: int,
    ) -> None:
        self._predictor, self._workloads, self._allowed = predictor, workloads, allowed
        self._small_first = _small_first(workloads)
        self._columns = {add_node: column for column, add_node in enumerate(new_nodes)}
        self._pods = sum(len(workload.pods) for workload in workloads)
        self._wanted = min(_random_orders(workloads), orders_max)
        self.orders = min(FIXED_ORDERS + self._wanted, orders_max)
        self._problem = self._compile(new_nodes)
        if self._problem is None:
            self.orders_per_run = 1
            self.affordable = min(self.orders, CHECK_CYCLES // min(self._pods, BATCHES_MAX))
            return
        cells = len(self._problem.names) + _CELLS_PER_POD
        self._cycles_per_order = self._pods * cells / CELLS_PER_CYCLE
        self.orders_per_run = max(1, _CELLS_PER_STEP // cells)
        affordable = max(QUICK_REPLAYS, int(LOCKSTEP_CYCLES / self._cycles_per_order))
        self.orders = self.affordable = min(self.orders, affordable)

    def check(
        self,
        new_nodes: Sequence[AddNode],
        tolerance: float,
        *,
        sample: int = 0,
        is_doubtful: bool = True,
    ) -> Replays:
        """Replay the orders of a sample, until more than this share of them has failed."""
        numbers, replays = self.sample(sample), Replays(wanted=self._wanted)
        # Most checks that fail do so in the first orders, so those come alone where that saves much.
        is_costly = self._pods > _FEW_PODS or self.orders > 2 * self.orders_per_run
        is_split = self._problem and is_doubtful and is_costly and self.orders > 2 * QUICK_REPLAYS
        parts = (numbers[:QUICK_REPLAYS], numbers[QUICK_REPLAYS:]) if is_split else (numbers,)
        for batch in (b for part in parts for b in self.together([(new_nodes, part)])[0]):
            if batch is None:
                return replace(replays, worst=Prediction(is_complete=False))
            replays = replays.plus(batch)
            if replays.failed > tolerance * self.orders:
                break
        return replays

    def sample(self, number: int) -> list[int]:
        """Return the orders of a check. Those of two samples have no draws in common."""
        fixed = list(range(FIXED_ORDERS))
        if self._problem is None:
            # The cycles last for few orders, so none is spent on a near repeat.
            timings = range(JoinTiming.MEANWHILE if self._columns else 1)
            fixed = [*timings, *(len(JoinTiming) + timing for timing in timings)]
            fixed = fixed[: len(timings) * len(self._workloads)]
        positions = [*fixed, *range(FIXED_ORDERS, FIXED_ORDERS + self.orders)][: self.orders]
        return [number * SAMPLE_ORDERS + position for position in positions]

    def together(
        self, requests: Sequence[tuple[Sequence[AddNode], Sequence[int]]]
    ) -> list[Iterable[Batch | None]]:
        """Replay the orders with these numbers for each set of nodes.

        A None means that the cycles ran out. What is not iterated over may not be replayed.
        """
        if (problem := self._problem) is None:
            return [self._one_by_one(*request) for request in requests]
        counts = [len(numbers) for _, numbers in requests]
        if not sum(counts):
            return [() for _ in requests]
        planned = np.zeros((len(requests), problem.new_nodes), np.bool_)
        for row, (new_nodes, _) in zip(planned, requests, strict=True):
            row[[self._columns[add_node] for add_node in new_nodes]] = True
        numbers = np.array([number for _, own in requests for number in own])
        if (
            replayed := self._in_lockstep(problem, numbers, planned.repeat(counts, axis=0))
        ) is None:
            return [(None,) for _ in requests]
        parts = (
            np.split(array, np.cumsum(counts[:-1], dtype=int)) for array in (numbers, *replayed)
        )
        return [(_batch(problem, *own),) for own in zip(*parts, strict=True)]

    def _compile(self, new_nodes: Sequence[AddNode]) -> Problem | None:
        predictor, overlay = self._predictor, self._predictor.overlay
        existing, mask = overlay.ledger.count, _row_mask(overlay, self._allowed, len(new_nodes))
        with overlay.trial():
            _join([new_nodes])
            try:
                problem = Problem(
                    self._workloads,
                    predictor.tables,
                    predictor.scorer,
                    allowed=mask,
                    existing=existing,
                )
            except NotModelledError:
                return None
        predictor.cycles_left -= 4 * len(self._workloads) + len(new_nodes)
        return problem

    def _in_lockstep(
        self, problem: Problem, numbers: Rows, planned: Bool
    ) -> tuple[Rows, Rows] | None:
        """Return the node of each pod in each order, and when it got there."""
        predictor, position = self._predictor, {w: at for at, w in enumerate(self._small_first)}
        sizes = np.array([position[workload] for workload in self._workloads])
        ranks = np.array(list(_queue_ranks(self._workloads).values()))
        nodes, placed_at = [], []
        for first in range(0, len(numbers), problem.orders_max):
            some = slice(first, first + problem.orders_max)
            predictor.cycles_left -= int(len(numbers[some]) * self._cycles_per_order)
            if predictor.cycles_left < self._pods:
                predictor.cycles_left = 0
                return None
            orders = draw_orders(problem, numbers[some], planned[some], sizes=sizes, ranks=ranks)
            try:
                outcomes = replay_orders(problem, orders)
            except NotModelledError:
                predictor.cycles_left = 0
                return None
            predictor.cycles_left -= outcomes.steps
            nodes.append(outcomes.nodes)
            placed_at.append(outcomes.placed_at)
        return np.concatenate(nodes), np.concatenate(placed_at)

    def _one_by_one(
        self, new_nodes: Sequence[AddNode], numbers: Sequence[int]
    ) -> Iterator[Batch | None]:
        replay = _Replay(self._predictor, self._workloads, self._allowed, new_nodes)
        rng, cycles_min = np.random.RandomState(0), self._predictor.cycles_left - CHECK_CYCLES
        for number in numbers:
            timing = JoinTiming(number % len(JoinTiming) if new_nodes else 0)
            rng.seed(abs(number))
            if number == LIKELY:
                outcome = replay.likely()
            elif (position := number % SAMPLE_ORDERS) < FIXED_ORDERS:
                order = self._small_first[:: 1 if position < len(JoinTiming) else -1]
                outcome = replay.run(_batches(order, self._pods), timing, rng)
            elif self._predictor.cycles_left < cycles_min:
                continue
            else:
                batches = _random_order(self._small_first, self._pods, number, rng)
                outcome = replay.run(batches, timing, rng)
            if not outcome.is_complete:
                yield None
                return
            yield Batch([number], [len(outcome.pending)], (outcome,).__getitem__, outcome.pending)


class _Replay:
    """Schedules one set of pods, any number of times."""

    def __init__(
        self,
        predictor: SchedulerPredictor,
        workloads: Sequence[Workload],
        allowed: Bool | None,
        new_nodes: Sequence[AddNode],
    ) -> None:
        self._predictor = predictor
        self._tables, self._overlay = predictor.tables, predictor.overlay
        self._workloads = workloads
        self._ranks = _queue_ranks(workloads)
        self._new_nodes = new_nodes
        self._allowed = _row_mask(self._overlay, allowed, len(new_nodes))
        self._index: PodLabelIndex | None = None
        self._placed: list[tuple[Workload, Pod, int]] = []
        self._indexed = 0
        self._choices: DeviceChoices | None = None
        classes = [workload.pod_class for workload in workloads]
        # With many classes, few states would repeat, and their scores would take much memory.
        may_repeat = not new_nodes and len(classes) <= CLASSES_MAX
        if may_repeat and all(depends_only_on_its_node(item, self._tables) for item in classes):
            self._choices = DeviceChoices(classes, self._tables, self._overlay, self._allowed)

    def likely(self) -> Prediction:
        total = sum(len(workload.pods) for workload in self._workloads)
        return self.run(_batches(self._workloads, total), JoinTiming.AFTER, None)

    def run(
        self, batches: Sequence[_Batch], timing: JoinTiming, rng: np.random.RandomState | None
    ) -> Prediction:
        """Schedule the batches, and retry the pods that do not fit until nothing changes."""
        joins = self._joins(timing, rng)
        queue = self._sorted(batches)
        with self._overlay.trial():
            if joins and timing in {JoinTiming.BEFORE, JoinTiming.MEANWHILE}:
                # A node takes minutes to join, so the pods that already exist are tried first.
                queue = [
                    retry
                    for batch in queue
                    for retry in (
                        self._run_pass([batch], [], rng) if batch[1][0].created else [batch]
                    )
                ]
            if timing is JoinTiming.BEFORE:
                _join(joins)
            while queue and self._predictor.cycles_left > 0:
                state = (len(self._placed), len(joins))
                queue = self._run_pass(queue, joins if timing is JoinTiming.MEANWHILE else [], rng)
                if state == (len(self._placed), len(joins)) and not _join(joins):
                    break
                if rng is not None and timing is JoinTiming.MEANWHILE:
                    # Backoff changes the order of the retries.
                    queue = self._sorted(queue[index] for index in rng.permutation(len(queue)))
            names = self._overlay.ledger.names
            placed = tuple((pod, names[row]) for _, pod, row in self._placed)
        self._reset()
        if queue and self._predictor.cycles_left <= 0:
            return Prediction(is_complete=False)
        return Prediction(placed=placed, pending=tuple(pod for _, pods in queue for pod in pods))

    def _sorted(self, batches: Iterable[_Batch]) -> list[_Batch]:
        return sorted(batches, key=lambda batch: -self._ranks[batch[0]])

    def _joins(
        self, timing: JoinTiming, rng: np.random.RandomState | None
    ) -> list[Sequence[AddNode]]:
        nodes = self._new_nodes
        if rng is not None:
            nodes = [nodes[index] for index in rng.permutation(len(nodes))]
        is_at_once = timing in {JoinTiming.BEFORE, JoinTiming.AFTER}
        size = max(1, len(nodes) if is_at_once else -(-len(nodes) // JOINS_MAX))
        return [nodes[start : start + size] for start in range(0, len(nodes), size)]

    def _run_pass(
        self,
        queue: Sequence[_Batch],
        joins: list[Sequence[AddNode]],
        rng: np.random.RandomState | None,
    ) -> list[_Batch]:
        """Try every batch once while `joins` arrive, and return the pods that do not fit."""
        unplaced: list[_Batch] = []
        blocked: set[Workload] = set()
        holder = self._choices or self._overlay
        for position, (workload, pods) in enumerate(queue):
            if joins and rng is not None and rng.randint(len(queue) - position) < len(joins):
                _join(joins)
                blocked.clear()
            done = 0
            while done < len(pods) and workload not in blocked and self._predictor.cycles_left > 0:
                placements = self._choose(workload, len(pods) - done, rng)
                for pod, placement in zip(pods[done:], placements, strict=False):
                    uid = f"predicted/{pod.uid}"
                    holder.hold(holding_of(uid, workload.pod_class, placement))
                    self._placed.append((workload, pod, placement.row))
                done += len(placements)
                if not placements:
                    blocked.add(workload)
            if done < len(pods):
                unplaced.append((workload, pods[done:]))
        return unplaced

    def _choose(
        self, workload: Workload, count: int, rng: np.random.RandomState | None
    ) -> list[Placement]:
        """Run one scheduling cycle: return the placements of up to `count` pods."""
        tables, pod_class = self._tables, workload.pod_class
        if self._choices is not None:
            return self._choose_remembered(self._choices, pod_class)
        rows = tables.candidates(pod_class)
        rows = rows[self._allowed[rows]]
        if not len(rows):
            return []
        self._predictor.cycles_left -= 1
        scores: Float32 | Int64
        if pod_class.device_requests:
            scores = tables.table(pod_class).score[rows]
        elif len(rows) == 1:
            scores = np.zeros(1, np.float32)
        else:
            rows = rows if rng is None else self._sample(workload, rows, rng)
            scores = self._predictor.scorer.scores(workload, rows, self._current_index())
        if is_resource_only(pod_class, tables):
            # Under LeastAllocated a node loses its lead with a pod, so the tied nodes come next.
            count = count if workload.config.strategy.type == LEAST_ALLOCATED else 1
            return [Placement(row=row) for row in rows[scores == scores.max()][:count].tolist()]
        placement = tables.first_fit(pod_class, by_score(rows, scores))
        return [] if placement is None else [placement]

    def _choose_remembered(self, choices: DeviceChoices, pod_class: PodClass) -> list[Placement]:
        rows, scores = choices.candidates(pod_class)
        if not len(rows):
            return []
        self._predictor.cycles_left -= 1
        placement = choices.take_first_fit(pod_class, by_score(rows, scores))
        return [] if placement is None else [placement]

    def _sample(self, workload: Workload, rows: Rows, rng: np.random.RandomState) -> Rows:
        """Return the rows in random order; in a large cluster, only those that one search finds."""
        sample_size = nodes_to_find(
            self._overlay.ledger.count, percentage=workload.config.percentage
        )
        if sample_size < len(rows):
            rows = np.roll(rows, -rng.randint(len(rows)))[:sample_size]
        return rng.permutation(rows)

    def _current_index(self) -> PodLabelIndex:
        if self._index is None:
            self._index = self._predictor.scorer.index(self._workloads, len(self._allowed))
        for workload, _, row in self._placed[self._indexed :]:
            self._index.count(row, workload.indexed_pod)
        self._indexed = len(self._placed)
        return self._index

    def _reset(self) -> None:
        if self._choices is not None:
            self._choices.reset()
        if self._index is not None:
            for workload, _, row in self._placed[: self._indexed]:
                self._index.count(row, workload.indexed_pod, sign=-1)
        self._placed, self._indexed = [], 0


def _random_orders(workloads: Sequence[Workload]) -> int:
    count = REPLAYS_PER_POD * (sum(len(workload.pods) for workload in workloads) - 1)
    # The pods of a single workload differ only in ties, and in when the nodes join.
    return count if len(workloads) > 1 else min(count, QUICK_REPLAYS)


def _batch(problem: Problem, numbers: Rows, nodes: Rows, placed_at: Rows) -> Batch:
    is_pending = nodes == PENDING
    return Batch(
        numbers.tolist(),
        is_pending.sum(axis=1).tolist(),
        lambda order: _prediction(problem, nodes[order].tolist(), placed_at[order]),
        list(compress(problem.pods, is_pending.any(axis=0))),
    )


def _prediction(problem: Problem, nodes: Sequence[int], placed_at: Rows) -> Prediction:
    pods, in_turn = problem.pods, np.argsort(placed_at, kind="stable").tolist()
    return Prediction(
        placed=tuple(
            (pods[at], problem.names[nodes[at]]) for at in in_turn if nodes[at] != PENDING
        ),
        pending=tuple(pods[at] for at in in_turn if nodes[at] == PENDING),
    )


def _queue_ranks(workloads: Sequence[Workload]) -> dict[Workload, int]:
    """Return the priorities that decide the order. A pod that is not queued yet may come last."""
    lowest = min((workload.pods[0].spec.priority for workload in workloads), default=0)
    return {
        workload: workload.pods[0].spec.priority
        if all(pod.scheduled_reason for pod in workload.pods)
        else lowest
        for workload in workloads
    }


def _join(joins: list[Sequence[AddNode]]) -> bool:
    """Add the next new nodes, and return whether there were any."""
    if not joins:
        return False
    for add_node in joins.pop():
        add_node()
    return True


def _row_mask(overlay: Overlay, allowed: Bool | None, new_nodes: int) -> Bool:
    """Extend the mask by the rows of the new nodes."""
    count = overlay.ledger.count
    mask: Bool = np.ones(count + new_nodes, np.bool_)
    if allowed is not None:
        mask[:count] = allowed[:count]
    return mask


def _batches(workloads: Sequence[Workload], total: int) -> list[_Batch]:
    size = max(1, -(-total // BATCHES_MAX))
    return [
        (workload, workload.pods[start : start + size])
        for workload in workloads
        for start in range(0, len(workload.pods), size)
    ]


def _small_first(workloads: Sequence[Workload]) -> list[Workload]:
    """Sort by the sum of the requests, each relative to the largest one of its resource."""
    requests = {workload: +Counter(class_amounts(workload.pod_class)) for workload in workloads}
    largest: Counter[str] = Counter()
    for amounts in requests.values():
        largest |= amounts
    return sorted(
        workloads,
        key=lambda workload: sum(n / largest[name] for name, n in requests[workload].items()),
    )


def _random_order(
    small_first: Sequence[Workload], total: int, number: int, rng: np.random.RandomState
) -> list[_Batch]:
    """Alternate: workloads in any order, pods in any order, one workload after all others."""
    shuffled = [small_first[index] for index in rng.permutation(len(small_first))]
    match number % 3:
        case 0:
            return _batches(shuffled, total)
        case 1:
            batches = _batches(shuffled, total)
            return [batches[index] for index in rng.permutation(len(batches))]
        case _:
            return _batches(
                sorted(small_first, key=lambda workload: workload is shuffled[0]), total
            )
