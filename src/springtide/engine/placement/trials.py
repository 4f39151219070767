"""Checks candidate plans for the same pods, which differ only in their new nodes.

A search needs to know which candidates fail, and most of them fail in the same few orders. So
candidates are first screened, several at a time, in the orders that are likeliest to defeat them.
A screen can only reject. A candidate holds only after a whole check in orders that are new.
"""

from collections import Counter
from collections.abc import Iterator, Mapping, Sequence
from itertools import chain
from typing import Final, NamedTuple

from springtide.engine.placement.lockstep.orders import FIXED_ORDERS, LIKELY, JoinTiming
from springtide.engine.placement.prediction import (
    AddNode,
    Prediction,
    Replayer,
    Replays,
    SchedulerPredictor,
)
from springtide.model.pod import Pod

SCREEN_ORDERS: Final = 64
_SCREEN_ORDERS_MIN: Final = 2 * (FIXED_ORDERS + 1)
_SCREENS_PER_CHECK: Final = 5
_COMMON: Final = 0.25
"""If a larger share of its orders defeats a candidate, it says nothing about which ones are hard."""
_SURPLUS_NODES: Final = 24
"""Each compiled node slows every replay. So candidates share at most this many that they do not need."""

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
    """What is known about one set of nodes."""

    def __init__(self, nodes: NewNodes, *, always_fits: bool) -> None:
        self.nodes = nodes
        self.always_fits = always_fits
        self.is_screened = always_fits
        self.failure: Prediction | None = None
        self.replays = Replays()
        self.numbers: set[int] = set()
        self.likely: Prediction | None = None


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
        self._hard: Counter[int] = Counter()
        """How many candidates each order has defeated."""
        self._samples = 0
        self.run_cycles = 0
        """What the last screen cost."""

    def failure(self, nodes: NewNodes) -> Prediction | None:
        """Screen one candidate. Return its worst outcome if it is rejected, or none is known."""
        if self.first_to_pass([Candidate(nodes)]) is not None:
            return None
        return self._trial(nodes).failure or Prediction(is_complete=False)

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
                if self._predictor.cycles_left <= cycles_min:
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
            # Its neighbours passed their screens without these orders, and would be checked next.
            self._replay([
                (other, [n for n in replays.failures[:FIXED_ORDERS] if n not in other.numbers])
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
        room, glanced = replayer.orders_per_run, []
        for nodes, is_long_shot in candidates:
            if room <= 0 or not self._is_compiled(nodes):
                break
            trial = self._trial(nodes)
            if trial.failure or trial in requests:
                continue
            if trial.is_screened:
                break
            numbers = [number for number in screen if number not in trial.numbers]
            defeats = [*self._defeats_of_larger(nodes)]
            if not trial.numbers and (is_long_shot or defeats):
                numbers = [*dict.fromkeys(chain(defeats, range(FIXED_ORDERS)))][:FIXED_ORDERS]
                glanced.append(trial)
            requests[trial], room = numbers, room - len(numbers)
        if self._replay([*requests.items()]):
            for trial in requests:
                if trial not in glanced:
                    trial.is_screened = True
                elif trial.replays.failed > 1:
                    trial.failure = trial.replays.worst
        self.run_cycles = cycles - self._predictor.cycles_left

    def _screen_orders(self, replayer: Replayer) -> list[int]:
        """Return orders that have failed, the fixed ones, and those whose nodes join gradually."""
        size = min(
            max(replayer.affordable // _SCREENS_PER_CHECK, _SCREEN_ORDERS_MIN), SCREEN_ORDERS
        )
        hard = (number for number, _ in self._hard.most_common(size // 2))
        gradual = range(JoinTiming.GRADUALLY, replayer.orders, len(JoinTiming))
        return [*dict.fromkeys(chain(hard, (LIKELY, *range(FIXED_ORDERS)), gradual))][:size]

    def _defeats_of_larger(self, nodes: NewNodes) -> Iterator[int]:
        """Yield the orders that have defeated these nodes and more, the latest candidate first."""
        for trial in reversed(self._trials.values()):
            if trial.failure and nodes.items() <= trial.nodes.items():
                yield from trial.replays.failures

    def _replay(self, requests: Sequence[tuple[_Trial, Sequence[int]]]) -> bool:
        """Replay some orders of each candidate, and return whether the cycles lasted."""
        assert self._replayer is not None
        allowed = int(self._tolerance * self._replayer.orders)
        batches = self._replayer.together(
            [([*trial.nodes.values()], numbers) for trial, numbers in requests]
        )
        for (trial, numbers), own in zip(requests, batches, strict=True):
            for batch in own:
                if batch is None:
                    return False
                trial.replays = trial.replays.plus(batch)
                if LIKELY in batch.numbers:
                    trial.likely = batch.outcome(batch.numbers.index(LIKELY))
                fails_likely = trial.likely is not None and not trial.likely.fits
                if fails_likely or trial.replays.failed > (allowed if trial.nodes else 0):
                    trial.failure = trial.replays.worst
                    break
            trial.numbers.update(numbers)
            self._learn(trial.replays)
        return True

    def _learn(self, replays: Replays) -> None:
        if replays.failed <= max(_COMMON * replays.orders, 1):
            self._hard.update(replays.failures)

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
