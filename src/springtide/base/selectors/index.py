"""Indexes that spare testing each of thousands of selectors against thousands of label sets.

The indexes return candidates, in order of insertion, which the caller must still test.
"""

from collections.abc import Iterable, Iterator, Mapping

from springtide.base.selectors.requirement import NEEDS_VALUE, Selector

_Label = tuple[str, str]
_Buckets = dict[_Label, list[int]]


class SelectorIndex:
    """Finds the selectors that may match some labels. They are numbered from 0."""

    def __init__(self, selectors: Iterable[Selector] = ()) -> None:
        self._by_label: _Buckets = {}
        self._others: list[int] = []
        self._count = 0
        for selector in selectors:
            self.add(selector)

    def add(self, selector: Selector) -> None:
        labels = _rarest_labels(selector, self._by_label)
        if labels is None:
            self._others.append(self._count)
        for label in labels or ():
            self._by_label.setdefault(label, []).append(self._count)
        self._count += 1

    def candidates(self, labels: Iterable[_Label]) -> list[int]:
        return sorted([*self._others, *_members(labels, self._by_label)])


class SelectorSet:
    """Tells whether some labels make a difference to any of many selectors."""

    def __init__(self, selectors: Iterable[Selector]) -> None:
        self._selectors = list(dict.fromkeys(selectors))
        self._index = SelectorIndex(self._selectors)
        self._selects_unlabelled = self._selects({})

    def ignores(self, labels: Mapping[str, str]) -> bool:
        """Return whether no selector matches these labels, and none would without them."""
        return not (self._selects_unlabelled or self._selects(labels))

    def _selects(self, labels: Mapping[str, str]) -> bool:
        candidates = self._index.candidates(labels.items())
        return any(self._selectors[number].matches(labels) for number in candidates)


class LabelSetIndex:
    """Finds the label sets that a selector may match. They are numbered from 0."""

    def __init__(self, label_sets: Iterable[Iterable[_Label]] = ()) -> None:
        self._by_label: _Buckets = {}
        self._count = 0
        for labels in label_sets:
            self.add(labels)

    def add(self, labels: Iterable[_Label]) -> None:
        for label in labels:
            self._by_label.setdefault(label, []).append(self._count)
        self._count += 1

    def candidates(self, selector: Selector) -> Iterable[int]:
        labels = _rarest_labels(selector, self._by_label)
        return range(self._count) if labels is None else sorted(_members(labels, self._by_label))


def _rarest_labels(selector: Selector, buckets: Mapping[_Label, list[int]]) -> set[_Label] | None:
    """Return labels of which every match has exactly one, or None if the selector needs none."""
    choices = (
        {(requirement.key, value) for value in requirement.values}
        for requirement in selector.requirements
        if requirement.operator in NEEDS_VALUE
    )
    return min(
        choices,
        key=lambda labels: sum(len(buckets.get(label, ())) for label in labels),
        default=None,
    )


def _members(labels: Iterable[_Label], buckets: Mapping[_Label, list[int]]) -> Iterator[int]:
    for label in labels:
        yield from buckets.get(label, ())
