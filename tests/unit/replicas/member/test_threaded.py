"""The threaded controller, in real time with an in-memory store."""

import threading
import time
from collections.abc import AsyncIterator, Callable
from contextlib import asynccontextmanager
from typing import Final

import pytest
from msgspec.structs import replace

from springtide.edge.machine import MachineClock, MachineWallClock
from springtide.replicas import Identity, ReplicaController, ThreadedController
from springtide.replicas.model.limits import RoundSchedule
from springtide.replicas.model.settings import LabelSettings, PullSettings
from springtide.replicas.store import MemoryBackend, MemoryStore
from tests.support.harness.members import SETTINGS, MemberLog

QUICK: Final = replace(
    SETTINGS,
    schedule=RoundSchedule(),
    pull=PullSettings(interval_ms=1000, export_interval_ms=10, scrape_interval_ms=10),
    labels=LabelSettings(init_wait_ms=0),
)


@asynccontextmanager
async def opened(
    holds_state: Callable[[], bool], listener: Callable[[object], None]
) -> AsyncIterator[ReplicaController]:
    """A controller whose checks and listeners block."""
    controller = ReplicaController(
        QUICK,
        Identity(name="chat-0", index=1, service="chat"),
        store=MemoryStore(MemoryBackend(MachineClock())),
        clock=MachineClock(),
        calendar=MachineWallClock(),
        log=MemberLog(),
    )
    controller.set_ready_check(lambda: True)
    controller.set_stateful_check(holds_state, is_blocking=True)
    controller.subscribe("ready_changed", listener, is_blocking=True)
    yield controller


@pytest.mark.exhaustive
def test_threaded_controller_snapshots_stops_and_drains_without_a_loop() -> None:
    holding, notified, threads = threading.Event(), threading.Event(), []
    holding.set()

    def listener(event: object) -> None:
        time.sleep(0.05)
        threads.append(threading.current_thread())
        notified.set()

    with ThreadedController(lambda: opened(holding.is_set, listener)) as threaded:
        assert notified.wait(10)
        assert threaded.snapshot().is_ready
        assert threaded.stop() == 1
        assert not threaded.drain(timeout_s=0.5)
        holding.clear()

        assert threaded.drain(timeout_s=10)
        assert threaded.stop() == 0
    assert threading.current_thread() not in threads
    assert not [thread for thread in threading.enumerate() if thread.name == "springtide-replicas"]


def test_startup_error_is_raised_in_the_calling_thread() -> None:
    @asynccontextmanager
    async def broken() -> AsyncIterator[ReplicaController]:
        raise OSError("no store")
        yield

    with pytest.raises(OSError, match="no store"), ThreadedController(broken):
        pass
