"""Checks candidate plans for the same pods, which differ only in their new nodes.

A search needs to know which candidates fail, and most of them fail in the same few orders. So
candidates are first screened, several at a time, in the orders that are likeliest to defeat them.
A screen can only reject. A candidate holds only after a whole check in orders that are new.
"""

from collections import defaultdict
from collections.abc import Iterator, Mapping, Sequence
from heapq import nlargest
from itertools import chain
from typing import Final, NamedTuple

from msgspec.structs import replace

from springtide.engine.placement.lockstep.orders import (
    FIXED_ORDERS,
    LIKELY,
    ORDER_KINDS,
    JoinTiming,
)
from springtide.engine.placement.prediction import (
    AddNode,
    Batch,
    Prediction,
    Replayer,
    Replays,
    SchedulerPredictor,
)
from springtide.model.pod import Pod

SCREEN_ORDERS: Final = 96
_SCREEN_ORDERS_MIN: Final = 2 * (FIXED_ORDERS + 1)
_SCREENS_PER_CHECK: Final = 3
_HARD_SHARE: Final = 0.4
"""Of a screen, for orders that have failed."""
_MIXED_ORDERS: Final = range(24)
"""They have every kind of order. A plan that holds in 99% of all seldom fails in two of these."""
_COMMON: Final = 0.25
"""If a larger share of its orders defeats a candidate, a few of those stand for all."""
_SURPLUS_NODES: Final = 24
"""Each compiled node slows every replay. So candidates share at most this many that they do not need."""

MANY_PODS: Final = 500
"""With so many pods, a replay takes so long that a search must make do with few."""

NewNodes = Mapping[str, AddNode]
"""By name. Candidates have a node in common if they have the same function for it."""
_Key = frozenset[tuple[str, AddNode]]


class Candidate(NamedTuple):
    """A long shot gets a glance before its screen: a few orders, of which two reject it.

    So does a candidate whose nodes are among those of one that has failed.
    """

    nodes: NewNodes
    is_long_shot: bool = False


class _Trial:
    """What is known about one set of nodes. `replays` has the orders with these `numbers`."""

    def __init__(self, nodes: NewNodes, *, always_fits: bool) -> None:
        self.nodes = nodes
        self.always_fits = always_fits
        self.is_screened = always_fits
        self.failure: Prediction | None = None
        self.replays = Replays()
        self.numbers: set[int] = set()
        self.telling = set(_MIXED_ORDERS)
        """Two failures in these orders reject it."""
        self.likely: Prediction | None = None

    def add(self, batch: Batch, failures_max: int) -> None:
        self.replays = replays = self.replays.plus(batch)
        self.numbers.update(batch.numbers)
        if LIKELY in batch.numbers:
            self.likely = batch.outcome(batch.numbers.index(LIKELY))
        if (
            replays.failed > failures_max
            or LIKELY in replays.failures
            or len(self.telling.intersection(replays.failures)) > 1
        ):
            self.failure = replays.worst


class Trials:
    """The overlay must be the same in all calls. `tolerance` applies to candidates with nodes."""

    def __init__(
        self, predictor: SchedulerPredictor, pods: Sequence[Pod], tolerance: float
    ) -> None:
        self._predictor = predictor
        self.pods = pods
        self._tolerance = tolerance
        self._trials: dict[_Key, _Trial] = {}
        self._compiled: NewNodes = {}
        self._replayer: Replayer | None = None
        self._hardness: dict[int, float] = defaultdict(float)
        """By order. Those that defeat a candidate share one point."""
        self._telling_kinds: set[int] = set()
        """The kinds of order that have last defeated a plan for many pods which nearly held."""
        self._samples = 0
        self.run_cycles = 0
        """What the last screen cost."""

    def failure(self, nodes: NewNodes) -> Prediction | None:
        """Screen one candidate. Return its worst outcome if it is rejected, or none is known."""
        if self.first_to_pass([Candidate(nodes)]) is not None:
            return None
        return self._trial(nodes).failure or Prediction(is_complete=False)

    def holds_in_screen(self, nodes: NewNodes) -> bool:
        """Screen one candidate, and return whether no order so far has defeated it."""
        return self.failure(nodes) is None and not self._trial(nodes).replays.failed

    def likely(self, nodes: NewNodes) -> Prediction:
        """Return the likely outcome, which a screen has replayed."""
        return self._trial(nodes).likely or self._predictor.place(
            self.pods, new_nodes=[*nodes.values()]
        )

    def first_to_pass(self, candidates: Sequence[Candidate], cycles_min: int = 0) -> int | None:
        """Return the position of the first candidate that its screen does not reject.

        No replay starts with fewer than `cycles_min` cycles left.
        """
        for position, candidate in enumerate(candidates):
            trial = self._trial(candidate.nodes)
            while not (trial.failure or trial.is_screened):
                if self._predictor.cycles_left <= max(cycles_min, 0):
                    break
                self._screen(candidates[position:])
            if trial.is_screened and not trial.failure:
                return position
        return None

    def check(self, nodes: NewNodes) -> Replays:
        """Check a candidate in new orders, until too many have failed."""
        trial = self._trial(nodes)
        if trial.always_fits:
            return Replays()
        tolerance = self._tolerance if nodes else 0
        replays = self._in_new_orders(nodes, tolerance, is_doubtful=not trial.is_screened)
        if not replays.is_complete or replays.failed > tolerance * replays.orders:
            trial.replays, trial.failure = replays, replays.worst
            self._learn(replays)
            # The screens have missed these orders, also those of the candidates that come next.
            missed = replays.failures[-FIXED_ORDERS:]
            for number in missed:
                self._hardness[number] += 1
            self._replay([
                (other, missed)
                for other in self._trials.values()
                if other.numbers and not other.failure
                if len(other.nodes) <= len(nodes) + 1 and self._is_compiled(other.nodes)
            ])  # fmt: skip
        return replays

    def known_failure(self, nodes: NewNodes) -> Prediction | None:
        return self._trial(nodes).failure

    def measure(self, nodes: NewNodes) -> Replays:
        """Replay a whole check in new orders, which decide nothing."""
        return self._in_new_orders(nodes, 1, is_doubtful=False)

    def without_luck(self, nodes: NewNodes, passed: Replays) -> Replays:
        """Return how often the candidate holds on which a search has ended.

        A search goes on until a check passes, so a narrow pass may be luck, and is measured again.
        """
        latest = self.measure(nodes) if passed.failed > 1 else passed
        if not latest.is_complete:
            return passed
        known = passed if passed.failed else self._trial(nodes).replays
        if latest.failed or not known.failed:
            return latest
        # No order that is known to fail goes unreported.
        return replace(known, orders=known.orders + latest.orders, wanted=latest.wanted)

    def _in_new_orders(self, nodes: NewNodes, tolerance: float, *, is_doubtful: bool) -> Replays:
        sample, self._samples = self._samples, self._samples + 1
        return self._compile([nodes]).check(
            [*nodes.values()], tolerance, sample=sample, is_doubtful=is_doubtful
        )

    def _trial(self, nodes: NewNodes) -> _Trial:
        key = frozenset(nodes.items())
        if key not in self._trials:
            always_fits = self._predictor.always_fit(self.pods, new_nodes=[*nodes.values()])
            self._trials[key] = _Trial(nodes, always_fits=always_fits)
        return self._trials[key]

    def _screen(self, candidates: Sequence[Candidate]) -> None:
        """Replay the next orders of the first candidate, and of as many others as one run takes."""
        self._samples = max(self._samples, 1)
        replayer = self._compile([candidate.nodes for candidate in candidates])
        cycles = self._predictor.cycles_left
        screen, requests = self._screen_orders(replayer), dict[_Trial, Sequence[int]]()
        room, screened = replayer.orders_per_run, []
        for nodes, is_long_shot in candidates:
            if room <= 0 or not self._is_compiled(nodes):
                break
            trial = self._trial(nodes)
            if trial.failure or trial in requests:
                continue
            if trial.is_screened:
                break
            defeats = [*self._defeats_of_larger(nodes)]
            if not trial.numbers and (is_long_shot or defeats):
                numbers = [*dict.fromkeys(chain(defeats, _MIXED_ORDERS))][:FIXED_ORDERS]
                trial.telling.update(numbers)
            else:
                numbers = [number for number in screen if number not in trial.numbers]
                screened.append(trial)
            requests[trial], room = numbers, room - len(numbers)
        if self._replay([*requests.items()]):
            for trial in screened:
                trial.is_screened = True
        self.run_cycles = cycles - self._predictor.cycles_left

    def _screen_orders(self, replayer: Replayer) -> list[int]:
        """Return orders that have failed, some of each kind, and then the kinds that fail most."""
        size = replayer.affordable // _SCREENS_PER_CHECK
        size = min(max(size, _SCREEN_ORDERS_MIN), SCREEN_ORDERS)
        hard = nlargest(int(size * _HARD_SHARE), self._hardness, key=self._hardness.__getitem__)
        telling = (n for n in range(replayer.orders) if n % ORDER_KINDS in self._telling_kinds)
        gradual = range(JoinTiming.GRADUALLY, replayer.orders, len(JoinTiming))
        return [*dict.fromkeys(chain(hard, (LIKELY,), _MIXED_ORDERS, telling, gradual))][:size]

    def _defeats_of_larger(self, nodes: NewNodes) -> Iterator[int]:
        """Yield the orders that have defeated these nodes and more, the latest candidate first."""
        for trial in reversed(self._trials.values()):
            if trial.failure and nodes.items() <= trial.nodes.items():
                yield from trial.replays.failures

    def _replay(self, requests: Sequence[tuple[_Trial, Sequence[int]]]) -> bool:
        """Replay some orders of each candidate, and return whether the cycles lasted."""
        assert self._replayer is not None
        allowed = int(self._tolerance * self._replayer.affordable)
        batches = self._replayer.together(
            [([*trial.nodes.values()], numbers) for trial, numbers in requests]
        )
        for (trial, _), own in zip(requests, batches, strict=True):
            for batch in own:
                if batch is None:
                    return False
                trial.add(batch, allowed if trial.nodes else 0)
                if trial.failure:
                    break
            self._learn(trial.replays)
        return True

    def _learn(self, replays: Replays) -> None:
        is_common = replays.failed > _COMMON * replays.orders
        for number in replays.failures[-FIXED_ORDERS if is_common else 0 :]:
            self._hardness[number] += 1 / replays.failed
        # A screen that lacks the orders which fail costs a whole check, and so another search.
        if len(self.pods) >= MANY_PODS and replays.failed > 1 and not is_common:
            self._telling_kinds = {number % ORDER_KINDS for number in replays.failures}

    def _is_compiled(self, nodes: NewNodes) -> bool:
        return nodes.items() <= self._compiled.items()

    def _compile(self, wanted: Sequence[NewNodes]) -> Replayer:
        """Return a replayer for the first set of nodes. A new one also serves others, if it can."""
        first = wanted[0]
        nodes_max = len(first) + _SURPLUS_NODES
        if self._replayer and self._is_compiled(first) and len(self._compiled) <= nodes_max:
            return self._replayer
        nodes = dict(first)
        for other in (*wanted, self._compiled):
            merged = {**other, **nodes}
            if len(merged) <= nodes_max and other.items() <= merged.items():
                nodes = merged
        self._compiled = nodes
        self._replayer = self._predictor.replayer(self.pods, new_nodes=[*nodes.values()])
        return self._replayer
