"""Probes the application of a sidecar, so that no new state is sent to one that has died."""

import asyncio
from collections.abc import Awaitable, Callable
from typing import Final, Never

from springtide.edge.http import HttpFault, Unreachable
from springtide.replicas import ReplicaController

PERIOD_S: Final = 3.0
FAILURE_THRESHOLD: Final = 3


async def probe_application(
    controller: ReplicaController, is_ready: Callable[[], Awaitable[bool]]
) -> Never:
    """Withdraw Target from a Ready member whose application is unreachable, until it is ready again."""
    failures = 0
    while True:
        await asyncio.sleep(PERIOD_S)
        if not failures and not controller.is_ready():
            continue
        try:
            ready = await is_ready()
        except Unreachable as error:
            failures += 1
            if failures == FAILURE_THRESHOLD:
                controller.set_available(is_available=False)
                await controller.report(
                    f"The application is unreachable ({error}). This member takes no new state "
                    "until it is ready again; its index stays protected."
                )
            continue
        except HttpFault:
            ready = False
        if failures and (ready or failures < FAILURE_THRESHOLD):
            failures = 0
            controller.set_available(is_available=True)
