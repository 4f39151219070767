"""The retry policy of both clients, without I/O.

Every call is idempotent: mutations carry an operation ID, and closing a session twice is harmless.
Each attempt gets the remaining time as its timeout.
"""

from collections.abc import Generator
from typing import Final, TypeAlias, TypeVar

import msgspec

from springtide.base.backoff import backoff_delay
from springtide.client.calls import ApiCall, RawResponse, decode_response
from springtide.client.errors import OverloadedError, ServiceUnreachableError, SessionGoneError

T = TypeVar("T")

WAIT_FIRST_S: Final = 0.1


class SendStep(msgspec.Struct, frozen=True):
    """Send the request with this timeout."""

    timeout_s: float


class WaitStep(msgspec.Struct, frozen=True):
    """Sleep before the next attempt."""

    seconds: float


RetryStep: TypeAlias = SendStep | WaitStep
AttemptResult: TypeAlias = RawResponse | ServiceUnreachableError


def retry_steps(
    call: ApiCall[T], *, timeout_s: float, tries_max: int
) -> Generator[RetryStep, tuple[AttemptResult, float], T]:
    """Yield steps until the call ends. The caller sends back each result and duration."""
    left_s = timeout_s
    for tries in range(1, tries_max + 1):
        outcome, took_s = yield SendStep(left_s)
        left_s -= took_s
        pause_s = backoff_delay(tries - 1, WAIT_FIRST_S)
        try:
            if isinstance(outcome, ServiceUnreachableError):
                raise outcome
            return decode_response(call, outcome)
        except SessionGoneError:
            if call.answer is None and tries > 1:
                return None  # type: ignore[return-value]  # such a call is one of None
            raise
        except OverloadedError as error:
            pause_s = max(pause_s, error.retry_after_s or 0.0)
            if tries == tries_max or pause_s >= left_s:
                raise
        except ServiceUnreachableError:
            if tries == tries_max or pause_s >= left_s:
                raise
        yield WaitStep(pause_s)
        left_s -= pause_s
    raise AssertionError("the last attempt returns or raises")
