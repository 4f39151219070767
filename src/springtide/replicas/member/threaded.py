"""Runs a controller in a background thread, for programs without an event loop.

Callbacks run on the controller's thread; register blocking ones with `is_blocking=True`.
"""

import asyncio
import threading
from collections.abc import Callable, Coroutine
from concurrent.futures import Future
from contextlib import AbstractAsyncContextManager
from types import TracebackType
from typing import Any, Final, Self, TypeAlias

from springtide.replicas.member.controller import ReplicaController
from springtide.replicas.member.shutdown import drain
from springtide.replicas.member.snapshot import Snapshot

CALL_S_MAX: Final = 30.0
START_S_MAX: Final = 60.0


ControllerFactory: TypeAlias = Callable[[], AbstractAsyncContextManager[ReplicaController]]
"""Opens the controller and its store inside the background event loop."""


class ThreadedController:
    """A context manager that runs a controller. Call `drain` before leaving the block."""

    def __init__(self, open_controller: ControllerFactory) -> None:
        self._open = open_controller
        self._thread = threading.Thread(
            target=self._thread_main, name="springtide-replicas", daemon=True
        )
        self._ready: Future[tuple[asyncio.AbstractEventLoop, ReplicaController]] = Future()
        self._stop: asyncio.Event | None = None

    def __enter__(self) -> Self:
        self._thread.start()
        self._ready.result(START_S_MAX)
        return self

    def __exit__(
        self,
        kind: type[BaseException] | None,
        fault: BaseException | None,
        trace: TracebackType | None,
    ) -> None:
        self.close()

    @property
    def controller(self) -> ReplicaController:
        """The controller. Its getters are thread-safe; use `call` for everything else."""
        return self._ready.result(0)[1]

    def snapshot(self) -> Snapshot:
        """Return the controller's latest snapshot."""
        return self.controller.snapshot()

    def call[T](self, work: Coroutine[Any, Any, T], *, timeout_s: float = CALL_S_MAX) -> T:
        """Run a coroutine on the controller's loop; return its result or raise TimeoutError."""
        loop, _ = self._ready.result(0)
        return asyncio.run_coroutine_threadsafe(work, loop).result(timeout_s)

    def stop(self, *, prestop: bool = False) -> int:
        """Start draining; return 1 while the drain is in progress and 0 when it is done."""
        return self.call(self.controller.stop(prestop=prestop))

    def drain(self, *, timeout_s: float) -> bool:
        """Drain the member; return whether it finished within the timeout."""
        draining = drain(self.controller, timeout_s=timeout_s)
        return self.call(draining, timeout_s=timeout_s + CALL_S_MAX)

    def close(self) -> None:
        """Close without draining, and join the thread."""
        if not self._ready.done() or self._ready.exception() is not None:
            return
        loop, _ = self._ready.result(0)
        if self._thread.is_alive() and self._stop is not None:
            loop.call_soon_threadsafe(self._stop.set)
        self._thread.join(START_S_MAX)

    def _thread_main(self) -> None:
        try:
            asyncio.run(self._run())
        except BaseException as error:
            if not self._ready.done():
                self._ready.set_exception(error)
            else:
                raise

    async def _run(self) -> None:
        self._stop = asyncio.Event()
        async with self._open() as controller:
            await controller.start()
            self._ready.set_result((asyncio.get_running_loop(), controller))
            await self._stop.wait()
            await controller.close()
