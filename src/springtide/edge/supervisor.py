"""Supervises a subprocess: restarts it with backoff, and terminates it on cancellation.

Its configuration goes to its standard input. It runs in a new session, so terminal signals reach
only the parent.
"""

import asyncio
from collections.abc import Callable, Sequence
from contextlib import suppress
from typing import Final, Never

from springtide.base.backoff import backoff_delay

WAIT_FIRST_S: Final = 1.0
WAIT_MAX_S: Final = 60.0
STABLE_UPTIME_S: Final = 60.0
"""Uptime after which the backoff resets."""
GRACE_S: Final = 15.0
"""Time between SIGTERM and SIGKILL."""

ExitCallback = Callable[[int, float], None]
"""Receives the exit code and the restart delay."""


async def supervise(command: Sequence[str], data: bytes, *, on_exit: ExitCallback) -> Never:
    """Keep the command running until cancelled."""
    crash_count = 0
    while True:
        started_s = asyncio.get_running_loop().time()
        code = await _run(command, data)
        uptime_s = asyncio.get_running_loop().time() - started_s
        crash_count = 0 if uptime_s >= STABLE_UPTIME_S else crash_count + 1
        wait_s = backoff_delay(crash_count, WAIT_FIRST_S, WAIT_MAX_S)
        on_exit(code, wait_s)
        await asyncio.sleep(wait_s)


async def _run(command: Sequence[str], data: bytes) -> int:
    process = await asyncio.create_subprocess_exec(
        *command, stdin=asyncio.subprocess.PIPE, start_new_session=True
    )
    try:
        # The process may exit without reading; its exit code reports that.
        with suppress(ConnectionError):
            await process.communicate(data)
        return await process.wait()
    finally:
        if process.returncode is None:
            await _terminate(process)


async def _terminate(process: asyncio.subprocess.Process) -> None:
    with suppress(ProcessLookupError):
        process.terminate()
    with suppress(TimeoutError):
        async with asyncio.timeout(GRACE_S):
            await process.wait()
            return
    with suppress(ProcessLookupError):
        process.kill()
    await process.wait()
