"""Runs a fleet of fake nodes on a background thread."""

import asyncio
import threading
from collections.abc import Coroutine, Iterator, Sequence
from concurrent.futures import Future
from contextlib import contextmanager
from types import TracebackType
from typing import Any, Final, Self

import msgspec

from springtide.edge.kube import ConnectionOptions, connect
from tests.e2e.support.controlplane import ControlPlane
from tests.support.fakes.kubernetes.api_objects import FakeNode
from tests.support.fakes.kubernetes.behavior import NodeBehavior
from tests.support.fakes.kubernetes.device_plugin import Grants
from tests.support.fakes.kubernetes.fleet import NodeFleet
from tests.support.fakes.kubernetes.live_fleet import live_fleet
from tests.support.harness.polling import eventually

TIMEOUT_S: Final = 30.0
BEAT_S: Final = 1.0


class BackgroundLoop:
    """A context manager that runs an event loop in a thread."""

    def __init__(self) -> None:
        self.loop = asyncio.new_event_loop()
        self._thread = threading.Thread(target=self.loop.run_forever, name="aside")

    def __enter__(self) -> Self:
        self._thread.start()
        return self

    def __exit__(
        self,
        kind: type[BaseException] | None,
        error: BaseException | None,
        trace: TracebackType | None,
    ) -> None:
        try:
            self.run(_cancel_other_tasks())
        finally:
            # A thread that is left running would keep the process from exiting.
            self.loop.call_soon_threadsafe(self.loop.stop)
        self._thread.join()
        self.loop.close()

    def start[T](self, coroutine: Coroutine[Any, Any, T]) -> Future[T]:
        """Schedule a coroutine without waiting."""
        return asyncio.run_coroutine_threadsafe(coroutine, self.loop)

    def run[T](self, coroutine: Coroutine[Any, Any, T]) -> T:
        """Run a coroutine and return its result."""
        return self.start(coroutine).result(TIMEOUT_S)


class RunningFleet(msgspec.Struct, frozen=True):
    """A synchronous handle to a fleet."""

    fleet: NodeFleet
    background: BackgroundLoop

    def set_behavior(self, name: str, behavior: NodeBehavior) -> None:
        self.background.run(self.fleet.set_behavior(name, behavior))

    def received(self, name: str) -> dict[str, dict[str, Grants]]:
        return self.fleet.received(name)

    def admitted_s(self) -> dict[str, float]:
        return self.fleet.admitted_s()

    def join(self, name: str) -> None:
        """Register a deleted node again."""
        self.background.run(self.fleet.join(name))


@contextmanager
def running_fleet(
    plane: ControlPlane, nodes: Sequence[FakeNode], *, beat_s: float = BEAT_S
) -> Iterator[RunningFleet]:
    """Yield once the nodes have registered their devices. Keep them alive, and propagate exceptions."""
    with BackgroundLoop() as background:
        connection = background.run(
            connect(ConnectionOptions(kubeconfig=plane.kubeconfig("admin")))
        )
        try:
            fleet = live_fleet(connection, nodes, beat_s=beat_s)
            running = background.start(fleet.run())
            eventually(lambda: fleet.has_started() or running.done(), bool)
            if not running.done():
                yield RunningFleet(fleet, background)
            if running.done():
                running.result()
            running.cancel()
        finally:
            background.run(_cancel_other_tasks())
            background.run(connection.__aexit__(None, None, None))


async def _cancel_other_tasks() -> None:
    others = asyncio.all_tasks() - {asyncio.current_task()}
    for task in others:
        task.cancel()
    await asyncio.gather(*others, return_exceptions=True)
