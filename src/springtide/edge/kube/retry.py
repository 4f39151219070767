"""GET requests with retries."""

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
RETRY_AFTER_TRIES_MAX: Final = 11
"""The tries while the server answers with `Retry-After`, as in client-go."""
LONG_RETRY_AFTER_S: Final = 60.0
"""From here on, the caller gets the error instead of a silent wait."""
WAIT_FIRST_S: Final = 0.5
WAIT_MAX_S: Final = 30.0
_OK: Final = 200

Sleep = Callable[[float], Awaitable[None]]


class ApiBackoff(msgspec.Struct, frozen=True, kw_only=True):
    """Exponential backoff with jitter."""

    rng: Rng
    pause: Sleep = asyncio.sleep
    wait_s_max: float = WAIT_MAX_S

    async def wait(self, tries: int, at_least_s: float | None) -> None:
        """Sleep after `tries` failures, for at least the server's `Retry-After`."""
        delay_s = backoff_delay(tries, WAIT_FIRST_S, self.wait_s_max, jitter=self.rng)
        await self.pause(max(delay_s, at_least_s or 0.0))


async def get_with_retry(get: ApiGet, path: str, query: Query, *, backoff: ApiBackoff) -> bytes:
    """Return the body of a 200 response, retrying transient errors. Raises `ClusterError`."""
    for tries in range(RETRY_AFTER_TRIES_MAX):
        try:
            return _body(await get(path, query), path)
        except (ThrottledError, ApiServerError, ConnectionLostError) as error:
            retry_after_s = None if isinstance(error, ConnectionLostError) else error.retry_after_s
            tries_max = TRIES_MAX if retry_after_s is None else RETRY_AFTER_TRIES_MAX
            if tries + 1 >= tries_max or (retry_after_s or 0.0) >= LONG_RETRY_AFTER_S:
                raise
            await backoff.wait(tries, retry_after_s)
    raise AssertionError("the last attempt returns or raises")


def _body(response: ApiResponse, path: str) -> bytes:
    if response.status == _OK:
        return response.body
    raise list_error(response, path)
