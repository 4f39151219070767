"""One connection for all the steps of a synchronous command.

Each connection runs the kubeconfig's credential plugin, which can take longer than the command.
"""

import asyncio
import signal
import threading
from collections.abc import Awaitable, Callable, Iterator
from contextlib import AsyncExitStack, closing, contextmanager
from types import FrameType
from typing import TypeVar

from springtide.edge.kube.connection import ConnectionOptions, KubeConnection, connect
from springtide.edge.machine import MachineWallClock

T = TypeVar("T")


class ClusterSession:
    """Connects on first use. The owner must `close` it."""

    def __init__(self, options: ConnectionOptions) -> None:
        self._options = options
        self._runner = asyncio.Runner()
        self._resources = AsyncExitStack()
        self._connection: KubeConnection | None = None

    def run(self, work: Callable[[KubeConnection], Awaitable[T]]) -> T:
        """Return the result of `work`. Raises `ClusterError`."""
        results: list[T] = []

        async def main() -> None:
            with _second_interrupt_kills():
                if self._connection is None:
                    connection = await connect(self._options)
                    self._connection = await self._resources.enter_async_context(connection)
                # Not returned: before Python 3.11.8 and 3.12.2, the runner takes the result's repr.
                results.append(await work(self._connection))

        self._runner.run(main())
        return results.pop()

    def now_s(self) -> float:
        """Return the API server's time, or this machine's before the first response."""
        return (self._connection.clock if self._connection else MachineWallClock()).unix_s()

    def close(self) -> None:
        with self._runner:
            self._runner.run(self._resources.aclose())


@contextmanager
def _second_interrupt_kills() -> Iterator[None]:
    """Leave a second Ctrl-C to the system. asyncio would raise it in the middle of its clean-up."""
    cancel = signal.getsignal(signal.SIGINT)
    if not callable(cancel) or threading.current_thread() is not threading.main_thread():
        yield
        return

    def on_interrupt(number: int, frame: FrameType | None) -> None:
        signal.signal(number, signal.SIG_DFL)
        cancel(number, frame)

    signal.signal(signal.SIGINT, on_interrupt)
    try:
        yield
    finally:
        if signal.getsignal(signal.SIGINT) is on_interrupt:
            signal.signal(signal.SIGINT, cancel)


def run_connected(
    access: ConnectionOptions | ClusterSession, work: Callable[[KubeConnection], Awaitable[T]]
) -> T:
    """Run `work` in this session, or in one of its own with these options."""
    if isinstance(access, ClusterSession):
        return access.run(work)
    with closing(ClusterSession(access)) as session:
        return session.run(work)
