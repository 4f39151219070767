"""Chooses cards by the node's pairwise link scores.

A single card is the least connected one, which preserves good pairs. Several cards are the
combination with the highest total. Ties go to the first in candidate order.
"""

from collections.abc import Sequence

Scores = Sequence[Sequence[int]]
"""`scores[a][b]` is the link score from candidate a to candidate b."""


def select_cards(scores: Scores, count: int, *, is_repeat: Sequence[bool] = ()) -> list[int]:
    """Return the indices of `count` candidates, ascending.

    `is_repeat` marks candidates on the same card as their predecessor, to skip equivalent combinations.
    """
    if len(scores) == count:
        return list(range(count))
    if count == 1:
        return [_least_connected(scores)]
    return _CombinationSearch(scores, count, is_repeat or [False] * len(scores)).best()


def _least_connected(scores: Scores) -> int:
    sums = [sum(row) - row[position] for position, row in enumerate(scores)]
    return sums.index(min(sums))


class _CombinationSearch:
    """Branch-and-bound search for the lexicographically first best combination.

    A branch is pruned if the highest score for every remaining pair could not beat the best total.
    """

    def __init__(self, scores: Scores, count: int, is_repeat: Sequence[bool]) -> None:
        self._scores = scores
        self._is_repeat = is_repeat
        self._count = count
        self._pairs = count * (count - 1) // 2
        self._highest = max(
            max((value for other, value in enumerate(row) if other != position), default=0)
            for position, row in enumerate(scores)
        )
        self._best: list[int] = []
        self._best_total: int | None = None

    def best(self) -> list[int]:
        """Return the best combination."""
        self._extend([], total=0)
        return self._best

    def _extend(self, picked: list[int], *, total: int) -> None:
        if len(picked) == self._count:
            # Pruning guarantees that this beats the best so far.
            self._best, self._best_total = list(picked), total
            return
        missing = self._count - len(picked)
        start = picked[-1] + 1 if picked else 0
        for candidate in range(start, len(self._scores) - missing + 1):
            if self._is_repeat[candidate] and candidate > start:
                # The previous, identical candidate has covered this branch.
                continue
            new_total = total + sum(self._scores[other][candidate] for other in picked)
            if self._can_beat(new_total, size=len(picked) + 1):
                picked.append(candidate)
                self._extend(picked, total=new_total)
                picked.pop()

    def _can_beat(self, total: int, *, size: int) -> bool:
        missing_pairs = self._pairs - size * (size - 1) // 2
        return self._best_total is None or total + missing_pairs * self._highest > self._best_total
