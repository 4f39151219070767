"""Keeps the released names of methods and attributes working after a rename."""

import warnings
from collections.abc import Callable, Mapping
from typing import Any, TypeVar

_Class = TypeVar("_Class", bound=type)


def warn_renamed(old: str, new: str, stacklevel: int) -> None:
    warnings.warn(f"{old} is deprecated; use {new}.", DeprecationWarning, stacklevel=stacklevel + 1)


class _Alias:
    """Forwards reads and writes to the member's new name, with a warning."""

    def __init__(self, owner: type, old: str, new: str) -> None:
        self._old, self._new = old, new
        self._label = f"{owner.__name__}.{old}"

    def __get__(self, instance: object, owner: type) -> object:
        warn_renamed(self._label, self._new, stacklevel=2)
        overriding = [base for base in owner.__mro__ if _overrides(base, self._old)]
        target = owner if instance is None else instance
        # After an override of the old name, only `super()` gets here. It must not lead back to it.
        return getattr(super(overriding[-1], target) if overriding else target, self._new)

    def __set__(self, instance: object, value: object) -> None:
        warn_renamed(self._label, self._new, stacklevel=2)
        setattr(instance, self._new, value)

    def __delete__(self, instance: object) -> None:
        delattr(instance, self._new)


def deprecated_aliases(**renamed: str) -> Callable[[_Class], _Class]:
    """Give a class its old member names, as `old="new"`.

    A subclass that overrides an old name overrides the new one too, so that it is still called.
    """

    def decorate(owner: _Class) -> _Class:
        for old, new in renamed.items():
            setattr(owner, old, _Alias(owner, old, new))
        _forward_overrides(owner, renamed)
        return owner

    return decorate


def _forward_overrides(owner: Any, renamed: Mapping[str, str]) -> None:
    def on_subclass(subclass: type, /, **options: object) -> None:
        super(owner, subclass).__init_subclass__(**options)
        for old, new in renamed.items():
            if _overrides(subclass, old) and new not in vars(subclass):
                setattr(subclass, new, vars(subclass)[old])

    owner.__init_subclass__ = classmethod(on_subclass)


def _overrides(subclass: type, old: str) -> bool:
    return old in vars(subclass) and not isinstance(vars(subclass)[old], _Alias)
