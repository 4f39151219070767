"""One controller runs per term, and the lease is released only after it has stopped."""

import asyncio
from contextlib import nullcontext

import pytest

from springtide.edge.cluster.leadership import may_repeat_write
from springtide.runtime.controller import TAKEOVER_S, ControllerRunner


class FakeInformers:
    def __init__(self):
        self.synced = asyncio.Event()
        self.synced.set()

    def sync(self):
        pass


class FakeElector:
    def __init__(self, events):
        self.events, self.on_change = events, None

    def attach(self, on_change):
        self.on_change = on_change
        return self

    async def run(self):
        await asyncio.Event().wait()

    def is_leader(self):
        return True

    async def release(self):
        self.events.append("released")


class FakeController:
    """Needs five seconds to finish after `stop`."""

    def __init__(self, events):
        self.events, self._stopped = events, asyncio.Event()

    async def run(self):
        self.events.append("started")
        try:
            await self._stopped.wait()
            await asyncio.sleep(5)
            self.events.append("finished")
        except asyncio.CancelledError:
            self.events.append("cancelled")
            raise

    def stop(self):
        self._stopped.set()


class Process:
    def __init__(self, stop_controller=None):
        self.events = []
        self._elector = FakeElector(self.events)
        self.runner = ControllerRunner(
            FakeInformers(),
            self._elector.attach,
            lambda: nullcontext(FakeController(self.events)),
            stop_controller=stop_controller,
        )
        self._task = asyncio.create_task(self.runner.run())

    async def set_leading(self, *, is_leading, for_s=10):
        self._elector.on_change(is_leading=is_leading)
        await asyncio.sleep(for_s)


@pytest.mark.parametrize(("stop", "end"), [(None, "cancelled"), (FakeController.stop, "finished")])
@pytest.mark.virtual_time
async def test_leadership_that_is_lost_and_regained_at_once_gets_a_new_controller(stop, end):
    process = Process(stop)
    await process.set_leading(is_leading=True)
    first = process.runner.controller

    await process.set_leading(is_leading=False, for_s=0)
    await process.set_leading(is_leading=True)

    assert process.events == ["started", end, "started"]
    assert process.runner.controller not in {first, None}


@pytest.mark.virtual_time
async def test_no_controller_starts_if_leadership_is_lost_during_the_takeover():
    process = Process()

    await process.set_leading(is_leading=True, for_s=TAKEOVER_S / 2)
    await process.set_leading(is_leading=False)

    assert process.events == []


@pytest.mark.virtual_time
async def test_shutdown_releases_the_lease_after_the_controller_has_finished():
    process = Process(FakeController.stop)
    await process.set_leading(is_leading=True)

    await process.runner.stop()
    await asyncio.sleep(10)

    assert process.events == ["started", "finished", "released"]


@pytest.mark.virtual_time
async def test_a_controller_that_finishes_after_its_term_repeats_no_throttled_write(monkeypatch):
    async def run(self):
        self.events.append(may_repeat_write())
        await self._stopped.wait()
        self.events.append(may_repeat_write())

    monkeypatch.setattr(FakeController, "run", run)
    process = Process(FakeController.stop)

    await process.set_leading(is_leading=True)
    await process.set_leading(is_leading=False)

    assert process.events == [True, False]
