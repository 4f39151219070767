"""Repeats a request whose response has `Retry-After`, as `withRetry` in client-go does.

Every request of a `KubeConnection` but a watch passes through here. A caller's own deadline cancels
the wait.
"""

import asyncio
from collections.abc import Awaitable, Callable
from typing import Final

from springtide.edge.cluster.leadership import may_repeat_write
from springtide.edge.kube.status_errors import requested_wait_s
from springtide.edge.kube.transport import ApiRequest, ApiResponse

RETRIES_MAX: Final = 10
"""As in client-go."""
LONG_WAIT_S: Final = 60.0
"""From here on, the caller gets the error instead of a silent wait."""
_REFUSED: Final = range(400, 500)
_FAILED: Final = range(500, 600)


async def send_honouring_retry_after(
    send: Callable[[ApiRequest], Awaitable[ApiResponse]], request: ApiRequest, *, write_s_max: float
) -> ApiResponse:
    """Return the last response. A write is repeated only within `write_s_max` of its first try."""
    now_s = asyncio.get_running_loop().time
    is_write = request.method != "GET"
    last_write_s = now_s() + write_s_max
    failed_write = None
    response = await send(request)
    for _ in range(RETRIES_MAX):
        wait_s = requested_wait_s(response)
        if wait_s is None or wait_s >= LONG_WAIT_S:
            break
        if is_write and now_s() + wait_s > last_write_s:
            break
        await asyncio.sleep(wait_s)
        if is_write and not may_repeat_write():
            break
        if is_write and response.status in _FAILED:
            failed_write = response
        response = await send(request)
    # A write that ended in a 5xx may have taken effect, and so have caused a later conflict.
    if failed_write is not None and response.status in _REFUSED:
        return failed_write
    return response
