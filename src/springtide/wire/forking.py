"""Copies a collector, so that more can be read into the copy while the original stays as it is."""

import copy
from types import MethodType
from typing import Any, Final

import msgspec

_CONTAINERS: Final = (dict, list, set)


def fork[T](collector: T) -> T:
    """Return a copy with its own containers, and its own copies of the collectors that it uses.

    The records in the containers are immutable, and are shared. `deepcopy` would copy those too,
    which takes longer than decoding them again.
    """
    forked: T = _fork(collector, {})
    return forked


def _fork(value: Any, copies: dict[int, Any]) -> Any:
    # Collectors share some containers, and call each other's methods. So must their copies.
    if id(value) in copies:
        return copies[id(value)]
    if isinstance(value, MethodType):
        return MethodType(value.__func__, _fork(value.__self__, copies))
    is_collector = hasattr(value, "__dict__") and not callable(value)
    if not (is_collector or isinstance(value, (*_CONTAINERS, msgspec.Struct))):
        return value
    other = copies[id(value)] = copy.copy(value)
    if isinstance(value, dict):
        # Most have thousands of records and nothing else, which this finds out without a loop.
        types = set(map(type, value.values()))
        if any(issubclass(each, (*_CONTAINERS, MethodType)) for each in types):
            for key, item in value.items():
                other[key] = _fork(item, copies)
    elif is_collector:
        for name, item in vars(value).items():
            setattr(other, name, _fork(item, copies))
    return other
