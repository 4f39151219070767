"""One request with its retries, and how long to wait before asking again."""

import asyncio
from collections.abc import Awaitable, Callable
from typing import Final

import msgspec

from springtide.base.backoff import backoff_delay
from springtide.base.clock import Rng
from springtide.edge.cluster.errors import ApiServerError, ConnectionLostError, ThrottledError
from springtide.edge.kube.status_errors import list_error
from springtide.edge.kube.transport import ApiGet, ApiResponse, Query

TRIES_MAX: Final = 5
WAIT_FIRST_S: Final = 0.5
WAIT_MAX_S: Final = 30.0
_OK: Final = 200

Sleep = Callable[[float], Awaitable[None]]


class ApiBackoff(msgspec.Struct, frozen=True, kw_only=True):
    """How to wait: by chance, so that many clients do not come back at once."""

    rng: Rng
    pause: Sleep = asyncio.sleep

    async def wait(self, tries: int, at_least_s: float | None) -> None:
        """Wait after so many failed tries; longer each time, and as long as the server wants."""
        delay_s = backoff_delay(tries, WAIT_FIRST_S, WAIT_MAX_S, jitter=self.rng)
        await self.pause(max(delay_s, at_least_s or 0.0))


async def get_with_retry(get: ApiGet, path: str, query: Query, *, patience: ApiBackoff) -> bytes:
    """Return the body of a good answer, or raise ClusterFault; passing faults are tried again."""
    for tries in range(TRIES_MAX):
        try:
            return _body(await get(path, query), path)
        except (ThrottledError, ApiServerError, ConnectionLostError) as fault:
            asked_s = None if isinstance(fault, ConnectionLostError) else fault.retry_after_s
            if tries + 1 == TRIES_MAX or (asked_s or 0.0) > WAIT_MAX_S:
                raise
            await patience.wait(tries, asked_s)
    raise AssertionError("the last try returns or raises")


def _body(answer: ApiResponse, path: str) -> bytes:
    if answer.status == _OK:
        return answer.body
    raise list_error(answer, path)
