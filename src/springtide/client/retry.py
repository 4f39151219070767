"""The retry policy of both clients, without I/O.

Every call is idempotent: mutations carry an operation ID, and closing a session twice is harmless.
Each attempt gets the remaining time as its timeout.
"""

from collections.abc import Generator
from typing import Final, TypeAlias

import msgspec

from springtide.base.backoff import backoff_delay
from springtide.client.calls import ApiCall, RawResponse, decode_response
from springtide.client.errors import OverloadedError, ServiceUnreachableError, SessionGoneError

WAIT_FIRST_S: Final = 0.1


class SendStep(msgspec.Struct, frozen=True):
    """Send the request with this timeout."""

    timeout_s: float


class WaitStep(msgspec.Struct, frozen=True):
    """Sleep before the next attempt."""

    seconds: float


RetryStep: TypeAlias = SendStep | WaitStep
AttemptResult: TypeAlias = RawResponse | ServiceUnreachableError


def retry_steps[T](
    call: ApiCall[T], *, timeout_s: float, tries_max: int
) -> Generator[RetryStep, tuple[AttemptResult, float], T]:
    """Yield steps until the call ends. The caller sends back each result and duration."""
    remaining_s = timeout_s
    for attempt in range(1, tries_max + 1):
        outcome, elapsed_s = yield SendStep(remaining_s)
        remaining_s -= elapsed_s
        delay_s = backoff_delay(attempt - 1, WAIT_FIRST_S)
        try:
            if isinstance(outcome, ServiceUnreachableError):
                raise outcome
            return decode_response(call, outcome)
        except SessionGoneError:
            if call.response_type is None and attempt > 1:
                return None  # type: ignore[return-value]  # such a call returns None
            raise
        except OverloadedError as error:
            delay_s = max(delay_s, error.retry_after_s or 0.0)
            if attempt == tries_max or delay_s >= remaining_s:
                raise
        except ServiceUnreachableError:
            if attempt == tries_max or delay_s >= remaining_s:
                raise
        yield WaitStep(delay_s)
        remaining_s -= delay_s
    raise AssertionError("the last attempt returns or raises")
