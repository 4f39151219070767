"""Reads request bodies with limits on size, total memory and time."""

from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any, Final

import msgspec
from uvicorn._types import ASGIReceiveCallable, HTTPScope

from springtide.base.errors import SpringtideError
from springtide.edge.timeouts import SharedTimeout

MIB: Final = 1 << 20
_LENGTH: Final = b"content-length"


class BodyError(SpringtideError):
    """A request body could not be read."""


class BodyTooLargeError(BodyError):
    """The body exceeds its size limit."""


class BodyTimeoutError(BodyError):
    """The body did not arrive in time."""


class BodyBudgetError(BodyError):
    """The bodies in flight exceed the memory budget."""


class ClientDisconnectedError(BodyError):
    """The client disconnected."""


class BodyLimits(msgspec.Struct, frozen=True, kw_only=True):
    size_max: int
    time_s_max: float


class BodyBudget:
    """The memory budget for all request bodies in flight."""

    def __init__(self, size_max: int) -> None:
        self._free_bytes = size_max

    @contextmanager
    def reservation(self) -> Iterator[BodyReservation]:
        """Yield a reservation for one request, and release it afterwards."""
        reservation = BodyReservation(self)
        try:
            yield reservation
        finally:
            self._free_bytes += reservation.size

    def reserve(self, size: int) -> None:
        """Reserve bytes. Raises `BodyBudgetError`."""
        if size > self._free_bytes:
            raise BodyBudgetError("Too much request data is in flight. Retry later.")
        self._free_bytes -= size


class BodyReservation:
    """One request's part of the budget."""

    def __init__(self, budget: BodyBudget) -> None:
        self._budget = budget
        self.size = 0

    def grow(self, size: int) -> None:
        """Reserve more bytes. Raises `BodyBudgetError`."""
        self._budget.reserve(size)
        self.size += size


async def read(
    scope: HTTPScope, receive: ASGIReceiveCallable, limits: BodyLimits, *, share: BodyReservation
) -> bytearray:
    """Read the whole body. Raises `BodyError`."""
    if _content_length(scope) > limits.size_max:
        raise _too_large(limits)
    try:
        with SharedTimeout(limits.time_s_max):
            return await _collect(receive, limits=limits, reservation=share)
    except TimeoutError as error:
        raise BodyTimeoutError(
            f"unexpected EOF: the body was not received within {limits.time_s_max:g} s. Check "
            "the connection and retry."
        ) from error


async def _collect(
    receive: ASGIReceiveCallable, *, limits: BodyLimits, reservation: BodyReservation
) -> bytearray:
    # Grow in place: joining a large body at the end would stall the event loop.
    body = bytearray()
    while True:
        message: Any = await receive()
        if message["type"] != "http.request":
            raise ClientDisconnectedError("The client disconnected before sending the whole body.")
        part = message.get("body", b"")
        # The size comes first: a client must not be told to retry a body that can never fit.
        if len(body) + len(part) > limits.size_max:
            raise _too_large(limits)
        reservation.grow(len(part))
        body += part
        if not message.get("more_body"):
            return body


def _content_length(scope: HTTPScope) -> int:
    for name, value in scope["headers"]:
        if name == _LENGTH and value.isdigit():
            return int(value)
    return 0


def _too_large(limits: BodyLimits) -> BodyTooLargeError:
    mib, rest = divmod(limits.size_max, MIB)
    size = f"{limits.size_max} bytes" if rest else f"{mib} MiB"
    return BodyTooLargeError(f"the body is larger than {size}. Send a smaller request.")
