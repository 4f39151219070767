"""List and map functions that the CEL library lacks."""

from collections.abc import Mapping, Sequence
from itertools import pairwise
from typing import Any, Final

from springtide.base.quantity import INT64_MAX, INT64_MIN

# Numbers, strings, bytes, booleans, durations or timestamps.
Elements = Sequence[Any]

_NOT_FOUND: Final = -1


def is_sorted(elements: Elements) -> bool:
    _check_comparable(elements)
    return all(first <= second for first, second in pairwise(elements))


def total(elements: Elements) -> int | float:
    _check_comparable(elements)
    result: int | float = sum(elements)
    if isinstance(result, int) and not INT64_MIN <= result <= INT64_MAX:
        raise ValueError("integer overflow")
    return result


def smallest(elements: Elements) -> Any:
    return min(_require_elements(elements, "min"))


def largest(elements: Elements) -> Any:
    return max(_require_elements(elements, "max"))


def index_of(elements: Elements, element: object) -> int:
    """Return the first position of an element, or -1."""
    positions = (i for i, other in enumerate(elements) if _is_same(other, element))
    return next(positions, _NOT_FOUND)


def last_index_of(elements: Elements, element: object) -> int:
    """Return the last position of an element, or -1."""
    index = index_of(elements[::-1], element)
    return index if index == _NOT_FOUND else len(elements) - 1 - index


def limited(elements: Elements, count: int) -> Elements:
    """Return the first `count` elements, or all if it is negative."""
    return elements if count < 0 else elements[:count]


def with_entry(entries: Mapping[object, object], key: object, value: object) -> object:
    return with_entries(entries, {key: value})


def with_entries(entries: Mapping[object, object], added: Mapping[object, object]) -> object:
    """Merge two maps, failing on a duplicate key."""
    for key in added:
        if key in entries:
            raise ValueError(f"insert failed: key {key} already exists")
    return {**entries, **added}


def _require_elements(elements: Elements, function: str) -> Elements:
    if not elements:
        raise ValueError(f"{function} called on empty list")
    _check_comparable(elements)
    return elements


def _check_comparable(elements: Elements) -> None:
    if len({_kind(element) for element in elements}) > 1:
        raise TypeError("no such overload: the elements of the list are of different types")


def _is_same(left: object, right: object) -> bool:
    return _kind(left) == _kind(right) and left == right


def _kind(value: object) -> type:
    # Booleans are not numbers in CEL.
    return float if isinstance(value, int | float) and not isinstance(value, bool) else type(value)
