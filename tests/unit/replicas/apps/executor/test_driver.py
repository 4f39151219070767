"""The executor driver in virtual time: slow operations, shutdown and status."""

import asyncio
from math import isnan
from pathlib import Path

import pytest
from prometheus_client import CollectorRegistry

from springtide.replicas.apps.executor.driver import ActionRunner, DriverIntervals, ExecutorDriver
from springtide.replicas.apps.executor.generation_file import GenerationFile, GenerationFileError
from springtide.replicas.apps.executor.metrics import ExecutorMetrics
from springtide.replicas.engine.executor import DesiredState, ExecutionRules, ExecutorPhase
from springtide.replicas.executors import (
    ActionFailedError,
    Executor,
    IndexExecutor,
    ObservationError,
)
from springtide.replicas.model.execution import MemberInstance, MemberObservation, ScaleRequest
from tests.support.fakes.virtual_time import LoopClock, run
from tests.support.harness.loopback import CapturedLog

FOREVER_S = 10_000.0


class Shelf:
    """Members in memory, by index; every call may take its time or fail."""

    def __init__(self) -> None:
        self.members: set[int] = set()
        self.starts: list[int] = []
        self.start_s = 0.0
        self.fault: Exception | None = None

    async def observe(self) -> MemberObservation:
        if self.fault is not None:
            raise self.fault
        nodes = tuple(MemberInstance(id=str(index), index=index) for index in sorted(self.members))
        return MemberObservation(replicas=len(nodes), nodes=nodes)

    async def start(self, index: int) -> None:
        """Start one, and answer when it is time."""
        self.starts.append(index)
        self.members.add(index)
        await asyncio.sleep(self.start_s)

    async def stop(self, index: int) -> None:
        """End one."""
        self.members.discard(index)

    async def kill(self, index: int) -> None:
        """End one."""
        raise ActionFailedError(f"Member {index} is immortal.")


class Counter:
    """A number in memory."""

    def __init__(self) -> None:
        self.orders: list[ScaleRequest] = []

    async def observe(self) -> MemberObservation:
        """Return how many there are."""
        return MemberObservation(replicas=self.orders[-1].desired if self.orders else 1)

    async def scale(self, order: ScaleRequest) -> None:
        self.orders.append(order)


class Steady:
    """Always the same wish."""

    def __init__(self, expect: int, *, generation: int = 8) -> None:
        self.told = DesiredState(
            generation=generation, expect=expect, floor=0, ready=frozenset(), spoken=None
        )

    async def wish(self) -> DesiredState:
        """Return it."""
        return self.told


class World:
    """A driver with what it writes and shows."""

    def __init__(self, folder: Path, executor: Executor, wishes: Steady) -> None:
        self.log = CapturedLog()
        self.registry = CollectorRegistry()
        self.driver = ExecutorDriver(
            ExecutionRules(most=9, by_number=not isinstance(executor, IndexExecutor)),
            ActionRunner(executor, clock=LoopClock(), timeout_s=1.0),
            wishes,
            applied=GenerationFile(folder),
            pace=DriverIntervals(interval_s=5.0, look_s=1.0),
            figures=ExecutorMetrics(self.registry, "chat"),
            log=self.log,
        )

    def figure(self, name: str) -> float | None:
        """Return one of its metrics."""
        return self.registry.get_sample_value(name, {"hpa_target_name": "chat"})


async def drive(driver: ExecutorDriver, seconds: float) -> None:
    task = asyncio.create_task(driver.run())
    await asyncio.sleep(seconds)
    driver.stop()
    await task


def test_it_starts_what_is_missing_and_comes_to_rest(tmp_path: Path) -> None:
    shelf = Shelf()

    async def work() -> World:
        world = World(tmp_path, shelf, Steady(3))
        await drive(world.driver, 30)
        return world

    world = run(work())

    assert shelf.starts == [1, 2, 3]
    assert world.driver.state.phase is ExecutorPhase.STEADY
    assert [each.number for each in world.driver.orders] == [1, 2, 3]
    assert (world.figure("hpa_executor_desired"), world.figure("hpa_executor_observed")) == (3, 3)
    assert GenerationFile(tmp_path).read() == 8
    assert len(world.log.of("start")) == 3


def test_a_number_is_ordered_from_who_takes_numbers(tmp_path: Path) -> None:
    counter = Counter()

    async def work() -> None:
        await drive(World(tmp_path, counter, Steady(3)).driver, 30)

    run(work())

    assert [(each.generation, each.desired, each.current) for each in counter.orders] == [(8, 3, 1)]


def test_f_23_an_order_whose_time_is_up_has_an_unknown_outcome(tmp_path: Path) -> None:
    shelf = Shelf()
    shelf.start_s = FOREVER_S

    async def work() -> World:
        world = World(tmp_path, shelf, Steady(1))
        await drive(world.driver, 60)
        return world

    world = run(work())

    assert shelf.starts == [1]
    assert world.figure("hpa_executor_unknown_outcome_total") == 1
    assert world.log.of("outcome_unknown")[0]["number"] == 1


def test_told_to_stop_it_gives_no_more_orders_and_ends_nobody(tmp_path: Path) -> None:
    shelf = Shelf()
    shelf.start_s = 0.5

    async def work() -> None:
        await drive(World(tmp_path, shelf, Steady(3)).driver, 0.7)

    run(work())

    assert shelf.members == {1, 2}


def test_who_cannot_see_does_nothing_and_says_so(tmp_path: Path) -> None:
    shelf = Shelf()
    shelf.fault = ObservationError("It is dark.")

    async def work() -> World:
        world = World(tmp_path, shelf, Steady(3))
        await drive(world.driver, 30)
        return world

    world = run(work())

    observed = world.figure("hpa_executor_observed")
    assert shelf.starts == []
    assert world.driver.blind == "It is dark."
    assert observed is not None
    assert isnan(observed)


def test_x_5_what_was_applied_is_read_at_the_start(tmp_path: Path) -> None:
    GenerationFile(tmp_path).write(9)
    shelf = Shelf()

    async def work() -> World:
        world = World(tmp_path, shelf, Steady(3, generation=8))
        await drive(world.driver, 30)
        return world

    world = run(work())

    assert shelf.starts == []
    assert world.figure("hpa_executor_observed") == 0
    assert len(world.log.of("refused")) == 1
    assert (world.figure("hpa_executor_refused_total") or 0) > 1


def test_a_generation_that_cannot_be_kept_is_told(tmp_path: Path) -> None:
    async def work() -> World:
        world = World(tmp_path / "nowhere", Shelf(), Steady(1))
        await drive(world.driver, 10)
        return world

    assert run(work()).log.of("unremembered")


@pytest.mark.parametrize("text", ["", "8", '{"generation": "x"}'])
def test_a_damaged_file_does_not_count_as_nothing(tmp_path: Path, text: str) -> None:
    (tmp_path / "applied.json").write_text(text)

    with pytest.raises(GenerationFileError, match="Remove it"):
        GenerationFile(tmp_path).read()
