"""Limits a command's concurrent requests to what the API server's fair queuing lets through.

A priority level queues the requests that exceed its seats, or else rejects them with a 429. If all
rejected requests were repeated at once, most of them would be rejected again.
"""

import asyncio
from contextlib import AbstractAsyncContextManager
from typing import Final

from springtide.edge.kube.connection import KubeConnection
from springtide.edge.kube.retry_after import send_honouring_retry_after
from springtide.edge.kube.transport import ApiRequest, ApiResponse, ApiStream, Query

CONCURRENCY_MAX: Final = 24
"""Enough for the lists that need no discovery to leave at once."""
_THROTTLED: Final = 429


class RequestLimit:
    """Sends `CONCURRENCY_MAX` requests at once, and one fewer for each that was throttled."""

    def __init__(self, connection: KubeConnection) -> None:
        self._connection = connection
        self._limit = CONCURRENCY_MAX
        self._slots = asyncio.Semaphore(CONCURRENCY_MAX)

    async def get(self, path: str, query: Query) -> ApiResponse:
        return await self.send(ApiRequest(method="GET", path=path, query=query))

    async def send(self, request: ApiRequest) -> ApiResponse:
        """Return the response of any status, once `Retry-After` is honoured. Raises `ClusterError`."""
        return await send_honouring_retry_after(self._try, request, write_s_max=0)

    def stream(self, path: str, query: Query) -> AbstractAsyncContextManager[ApiStream]:
        """Open a watch. Like the API server, this does not count it."""
        return self._connection.stream(path, query)

    async def _try(self, request: ApiRequest) -> ApiResponse:
        await self._slots.acquire()
        is_throttled = False
        try:
            response = await self._connection.try_once(request)
            is_throttled = response.status == _THROTTLED
            return response
        finally:
            if is_throttled and self._limit > 1:
                self._limit -= 1
            else:
                self._slots.release()
