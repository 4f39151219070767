"""Graceful shutdown of a member.

SIGTERM starts a drain, or makes that of the preStop hook final. Closing before it
completes counts as a forced exit.
"""

import asyncio
import signal

from springtide.replicas.member.controller import ReplicaController
from springtide.replicas.member.prestop import PreStopHook
from springtide.replicas.model.limits import DRAIN_S_MAX


async def drain(
    controller: ReplicaController, *, timeout_s: float | None = None, prestop: bool = True
) -> bool:
    """Drain the member; return whether it finished within the timeout."""
    await controller.stop(prestop=prestop)
    try:
        async with asyncio.timeout(DRAIN_S_MAX if timeout_s is None else timeout_s):
            await controller.drained()
    except TimeoutError:
        return False
    return True


async def run_until_stopped(
    controller: ReplicaController,
    *,
    grace_s: float | None = None,
    stop: asyncio.Event | None = None,
) -> bool:
    """Wait for SIGTERM or SIGINT, then drain and close; return whether it drained.

    A second signal closes immediately. Pass `stop` to handle signals yourself.
    """
    return await run_with_hook(controller, None, grace_s=grace_s, stop=stop)


async def run_with_hook(
    controller: ReplicaController,
    hook: PreStopHook | None,
    *,
    grace_s: float | None = None,
    stop: asyncio.Event | None = None,
) -> bool:
    """As `run_until_stopped`, for a member whose hook may leave its drain to the signal."""

    async def drain_in_time() -> bool:
        try:
            async with asyncio.timeout(grace_s):
                if hook is not None:
                    await hook.drain_on_sigterm()
                return await drain(controller)
        except TimeoutError:
            return False

    first_signal = stop if stop is not None else asyncio.Event()
    second_signal = asyncio.Event()
    if stop is None:
        _install_signal_handlers(first_signal, second_signal)
    await first_signal.wait()
    draining = asyncio.create_task(drain_in_time())
    interrupted = asyncio.create_task(second_signal.wait())
    await asyncio.wait([draining, interrupted], return_when=asyncio.FIRST_COMPLETED)
    was_drained = draining.done() and draining.result()
    for task in (draining, interrupted):
        task.cancel()
    await controller.close()
    return was_drained


def _install_signal_handlers(first_signal: asyncio.Event, second_signal: asyncio.Event) -> None:
    def on_signal() -> None:
        (second_signal if first_signal.is_set() else first_signal).set()

    for number in (signal.SIGTERM, signal.SIGINT):
        asyncio.get_running_loop().add_signal_handler(number, on_signal)
