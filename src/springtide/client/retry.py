"""How often a call is made, and how long is waited in between: the same for programs that wait and others.

Every call may be made again: most change nothing, and those that do carry an id by which the service knows
them. A session that is ended twice is as much ended. The service is told how much time is left.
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
    """Make the call, for so long at most."""

    timeout_s: float


class WaitStep(msgspec.Struct, frozen=True):
    """Wait for so long."""

    seconds: float


RetryStep: TypeAlias = SendStep | WaitStep
AttemptResult: TypeAlias = RawResponse | ServiceUnreachableError
"""What came of a call."""


def retry_steps(
    call: ApiCall[T], *, timeout_s: float, tries_max: int
) -> Generator[RetryStep, tuple[AttemptResult, float], T]:
    """Say what is to be done next, until there is an answer; each step is told how long it took."""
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
        except OverloadedError as fault:
            pause_s = max(pause_s, fault.retry_after_s or 0.0)
            if tries == tries_max or pause_s >= left_s:
                raise
        except ServiceUnreachableError:
            if tries == tries_max or pause_s >= left_s:
                raise
        yield WaitStep(pause_s)
        left_s -= pause_s
    raise AssertionError("the last try returns or raises")
