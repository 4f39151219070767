"""Runs the API requests that precede a bind concurrently, and retries transient failures.

A step is all that is done for one ResourceClaim or volume. A step reads before it writes, so it can
be repeated even if a write whose response was lost has taken effect.
"""

import asyncio
from collections.abc import Awaitable, Callable, Iterable
from contextlib import suppress
from itertools import count
from typing import Final

from springtide.apps.gang_scheduler.claim_writer import PreBindError
from springtide.apps.gang_scheduler.context import GangContext
from springtide.base.backoff import backoff_delay
from springtide.edge.cluster import (
    ApiServerError,
    ClusterError,
    ClusterUnreachableError,
    ForbiddenError,
    InvalidObjectError,
    NotServedError,
    ThrottledError,
)

STEPS_MAX: Final = 64
"""The steps that run at once, for all gangs together. Each has one request in flight."""
TRIES_MAX: Final = 5
WAIT_FIRST_S: Final = 0.25
WAIT_S_MAX: Final = 8.0
RETRY_AFTER_S_MAX: Final = 120.0
UNDO_S_MAX: Final = 60.0
"""How long a roll-back may block a gang's nodes. `AbandonedClaims` finds what is left then."""
# After `NotServedError`, the next request uses the API version that an upgraded server has.
_TRANSIENT: Final = (ThrottledError, ApiServerError, ClusterUnreachableError, NotServedError)

Step = Callable[[], Awaitable[object]]


class ClaimRequests:
    def __init__(self, context: GangContext) -> None:
        self._context = context
        self._slots = asyncio.Semaphore(STEPS_MAX)

    async def run(self, steps: Iterable[Step]) -> None:
        """Run all steps, or raise the error of the first that fails for good.

        The steps that are running then finish first, so that none can overtake a roll-back.
        """
        failures: list[PreBindError | ClusterError] = []
        # A large gang queues for the shared slots in portions, so a single pod soon gets its turn.
        portion = asyncio.Semaphore(STEPS_MAX)

        async def run_step(step: Step) -> None:
            for tries in range(TRIES_MAX):
                try:
                    async with portion, self._slots:
                        if not failures:
                            await step()
                        return
                except (PreBindError, ClusterError) as error:
                    if not isinstance(error, _TRANSIENT) or tries + 1 == TRIES_MAX:
                        failures.append(error)
                        return
                    self._context.report_error("pre_bind", error)
                    await _back_off(tries, error)

        async with asyncio.TaskGroup() as group:
            for step in steps:
                group.create_task(run_step(step))
        if failures:
            raise failures[0]

    async def undo(self, steps: Iterable[Step]) -> None:
        """Repeat each step until it succeeds or is denied, for at most `UNDO_S_MAX`."""
        portion = asyncio.Semaphore(STEPS_MAX)

        async def run_step(step: Step) -> None:
            for tries in count():
                try:
                    async with portion, self._slots:
                        await step()
                        return
                except (PreBindError, ClusterError) as error:
                    self._context.report_error("release", error)
                    if isinstance(error, ForbiddenError | InvalidObjectError):
                        return
                    await _back_off(tries, error)

        with suppress(TimeoutError):
            async with asyncio.timeout(UNDO_S_MAX), asyncio.TaskGroup() as group:
                for step in steps:
                    group.create_task(run_step(step))


async def _back_off(tries: int, error: Exception) -> None:
    delay_s = backoff_delay(tries, WAIT_FIRST_S, WAIT_S_MAX)
    # The transport has given up on this `Retry-After`, but the delay still applies.
    if isinstance(error, ThrottledError | ApiServerError) and error.retry_after_s is not None:
        delay_s = max(delay_s, min(error.retry_after_s, RETRY_AFTER_S_MAX))
    await asyncio.sleep(delay_s)
