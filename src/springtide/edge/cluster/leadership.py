"""Keeps a deposed leader from repeating a write that the API server has throttled.

A controller checks its lease before a write, but the transport may then wait for `Retry-After`.
The condition belongs to the task, because the lease's own requests use the same connection.
"""

from collections.abc import Callable, Iterator
from contextlib import contextmanager
from contextvars import ContextVar
from typing import Final

_IS_LEADER: Final[ContextVar[Callable[[], bool]]] = ContextVar("is_leader", default=lambda: True)


@contextmanager
def repeat_writes_while(is_leader: Callable[[], bool]) -> Iterator[None]:
    """Set the condition for the writes of this block, and of the tasks that it starts."""
    token = _IS_LEADER.set(is_leader)
    try:
        yield
    finally:
        _IS_LEADER.reset(token)


def may_repeat_write() -> bool:
    """Return whether the current task may still write."""
    return _IS_LEADER.get()()
