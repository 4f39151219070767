"""Helpers for migrating state, without I/O.

Object versions prevent lost or duplicated transfers. Counters keep a member from exiting with work
in flight.
"""

from collections.abc import Callable, Mapping
from types import TracebackType
from typing import Final, Self

import msgspec

from springtide.base.errors import SpringtideError

UNKNOWN: Final = 0
"""The version of an object that this member has never seen."""


class OutdatedVersionError(SpringtideError):
    """The object was changed or moved concurrently; reread it and retry."""

    def __init__(self, key: str, *, known: int, offered: int) -> None:
        super().__init__(f"{key} is at version {known}, but got version {offered}; read it again.")
        self.known = known
        self.offered = offered


class Versions:
    """The last known version of each object that this member holds or held.

    Keep the version after transferring an object, to recognize delayed duplicates. Increment it on
    every transfer, so that an object that returns unchanged is still newer.
    """

    def __init__(self, known: Mapping[str, int] | None = None) -> None:
        self._versions = dict(known or {})

    def of(self, key: str) -> int:
        """Return the last known version, or 0 if there is none."""
        return self._versions.get(key, UNKNOWN)

    def accepts(self, key: str, version: int) -> bool:
        """Return whether `version` is newer than the known one."""
        return version > self.of(key)

    def record(self, key: str, version: int) -> None:
        """Record an incoming version; raise OutdatedVersionError unless it is newer."""
        if not self.accepts(key, version):
            raise OutdatedVersionError(key, known=self.of(key), offered=version)
        self._versions[key] = version

    def write(self, key: str, seen: int) -> int:
        """Increment and return the version; raise OutdatedVersionError if `seen` is stale."""
        if seen != self.of(key):
            raise OutdatedVersionError(key, known=self.of(key), offered=seen)
        self._versions[key] = seen + 1
        return seen + 1

    def forget(self, key: str) -> None:
        """Drop an object's version. Safe only when no transfer of it can be in flight."""
        self._versions.pop(key, None)


class InFlight:
    """A context manager that counts active requests or sessions in `count`."""

    def __init__(self) -> None:
        self.count = 0

    def __enter__(self) -> Self:
        self.count += 1
        return self

    def __exit__(
        self,
        kind: type[BaseException] | None,
        fault: BaseException | None,
        trace: TracebackType | None,
    ) -> None:
        self.count -= 1
        assert self.count >= 0

    async def __aenter__(self) -> Self:
        return self.__enter__()

    async def __aexit__(
        self,
        kind: type[BaseException] | None,
        fault: BaseException | None,
        trace: TracebackType | None,
    ) -> None:
        self.__exit__(kind, fault, trace)


class RemainingState(msgspec.Struct, frozen=True, kw_only=True, gc=False):
    owned: int
    in_flight: int
    sessions: int

    @property
    def is_any(self) -> bool:
        return self.owned + self.in_flight + self.sessions > 0

    def __str__(self) -> str:
        return (
            f"{self.owned} objects, {self.in_flight} requests in flight, {self.sessions} sessions"
        )


class Draining:
    """Implements the stateful check from owned objects, requests and sessions.

    `owned` must include objects that this member has promised to accept.
    """

    def __init__(
        self,
        *,
        owned: Callable[[], int],
        in_flight: InFlight | None = None,
        sessions: InFlight | None = None,
    ) -> None:
        self._owned = owned
        self._in_flight = in_flight or InFlight()
        self._sessions = sessions or InFlight()

    def remaining(self) -> RemainingState:
        """Return the counts that remain: `owned`, `in_flight` and `sessions`."""
        return RemainingState(
            owned=self._owned(), in_flight=self._in_flight.count, sessions=self._sessions.count
        )

    def holds_state(self) -> bool:
        """Return whether anything remains. Pass this to `set_stateful_check`."""
        return self.remaining().is_any
