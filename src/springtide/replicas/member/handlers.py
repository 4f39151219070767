"""The HTTP handlers that sidecars and embedded members share."""

import asyncio
from collections.abc import Awaitable, Callable
from contextlib import suppress

from springtide.edge.serving import HttpRequest, HttpResponse
from springtide.replicas.member.controller import ReplicaController
from springtide.replicas.member.prestop import DRAINED, TIMED_OUT, prestop_timeout_s
from springtide.replicas.member.shutdown import drain


async def handle_prestop(
    controller: ReplicaController,
    request: HttpRequest,
    *,
    wait_until_idle: Callable[[], Awaitable[None]] | None = None,
) -> HttpResponse:
    """Drain the member, and respond when it holds no state or the request's timeout expires."""
    timeout_s = prestop_timeout_s(request)
    if isinstance(timeout_s, HttpResponse):
        return timeout_s
    deadline_s = asyncio.get_running_loop().time() + timeout_s
    if await drain(controller, timeout_s=timeout_s):
        # A connection that was kept alive can bring requests to a member that is no longer Ready.
        with suppress(TimeoutError):
            if wait_until_idle is not None:
                async with asyncio.timeout_at(deadline_s):
                    await wait_until_idle()
            return DRAINED
    return TIMED_OUT
