"""Retries of the GET requests of lists and discovery, after errors without `Retry-After`."""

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
    for tries in range(TRIES_MAX):
        try:
            return _body(await get(path, query), path)
        except (ThrottledError, ApiServerError, ConnectionLostError) as error:
            # The transport has already waited for as long as a `Retry-After` is worth.
            has_waited = (
                not isinstance(error, ConnectionLostError) and error.retry_after_s is not None
            )
            if has_waited or tries + 1 == TRIES_MAX:
                raise
            await backoff.wait(tries, None)
    raise AssertionError("the last attempt returns or raises")


def _body(response: ApiResponse, path: str) -> bytes:
    if response.status == _OK:
        return response.body
    raise list_error(response, path)
