"""One connection for all the steps of a synchronous command.

Each connection runs the kubeconfig's credential plugin, which can take longer than the command.
"""

import asyncio
import signal
import threading
from collections.abc import Awaitable, Callable
from contextlib import AsyncExitStack, closing, suppress
from types import FrameType

from springtide.edge.kube.connection import ConnectionOptions, KubeConnection, connect
from springtide.edge.machine import MachineWallClock


class ClusterSession:
    """Connects on first use. The owner must `close` it."""

    def __init__(self, options: ConnectionOptions) -> None:
        self._options = options
        self._runner = asyncio.Runner()
        self._resources = AsyncExitStack()
        self._connection: KubeConnection | None = None

    def run[T](self, work: Callable[[KubeConnection], Awaitable[T]]) -> T:
        """Return the result of `work`. Raises `ClusterError`."""

        async def main() -> T:
            if self._connection is None:
                connection = await connect(self._options)
                self._connection = await self._resources.enter_async_context(connection)
            return await work(self._connection)

        return _run_until_interrupt(self._runner.get_loop(), main)

    def now_s(self) -> float:
        """Return the API server's time, or this machine's before the first response."""
        return (self._connection.clock if self._connection else MachineWallClock()).unix_s()

    def close(self) -> None:
        with self._runner:
            _run_until_interrupt(self._runner.get_loop(), self._resources.aclose)


def _run_until_interrupt[T](loop: asyncio.AbstractEventLoop, main: Callable[[], Awaitable[T]]) -> T:
    """Run `main`. The first Ctrl-C cancels it and raises KeyboardInterrupt, and a second one kills.

    `asyncio.Runner.run` handles Ctrl-C only once its task exists, so an early one leaves a coroutine
    that was never awaited. It also raises a second one in the middle of the clean-up.
    """
    is_main_thread = threading.current_thread() is threading.main_thread()
    if not is_main_thread or signal.getsignal(signal.SIGINT) is not signal.default_int_handler:
        return loop.run_until_complete(main())
    interrupts: list[int] = []

    def on_interrupt(number: int, _frame: FrameType | None) -> None:
        signal.signal(number, signal.SIG_DFL)
        interrupts.append(number)
        # The task may not exist yet, but it does once the loop runs.
        loop.call_soon_threadsafe(lambda: task.cancel())  # noqa: PLW0108

    signal.signal(signal.SIGINT, on_interrupt)
    try:
        task = asyncio.ensure_future(main(), loop=loop)
        with suppress(asyncio.CancelledError):
            loop.run_until_complete(task)
    finally:
        if not interrupts:
            signal.signal(signal.SIGINT, signal.default_int_handler)
    if interrupts:
        raise KeyboardInterrupt
    return task.result()


def run_connected[T](
    access: ConnectionOptions | ClusterSession, work: Callable[[KubeConnection], Awaitable[T]]
) -> T:
    """Run `work` in this session, or in one of its own with these options."""
    if isinstance(access, ClusterSession):
        return access.run(work)
    with closing(ClusterSession(access)) as session:
        return session.run(work)
