"""The executor driver in virtual time: slow operations, shutdown and status."""

import asyncio
import os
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
from springtide.runtime.virtual_time import LoopClock, run
from tests.support.harness.loopback import CapturedLog

FOREVER_S = 10_000.0


class FakeIndexExecutor:
    """Members in memory, by index; every call may take its time or fail."""

    def __init__(self) -> None:
        self.members: set[int] = set()
        self.starts: list[int] = []
        self.start_s = 0.0
        self.error: Exception | None = None

    async def observe(self) -> MemberObservation:
        if self.error is not None:
            raise self.error
        nodes = tuple(MemberInstance(id=str(index), index=index) for index in sorted(self.members))
        return MemberObservation(replicas=len(nodes), nodes=nodes)

    async def start(self, index: int) -> None:
        """Add the member, and return after `start_s`."""
        self.starts.append(index)
        self.members.add(index)
        await asyncio.sleep(self.start_s)

    async def stop(self, index: int) -> None:
        self.members.discard(index)

    async def kill(self, index: int) -> None:
        raise ActionFailedError(f"Member {index} is immortal.")


class FakeCountExecutor:
    """A replica count in memory."""

    def __init__(self) -> None:
        self.requests: list[ScaleRequest] = []

    async def observe(self) -> MemberObservation:
        return MemberObservation(replicas=self.requests[-1].desired if self.requests else 1)

    async def scale(self, order: ScaleRequest) -> None:
        self.requests.append(order)


class FixedSource:
    """A desired state that never changes."""

    def __init__(self, expect: int, *, generation: int = 8) -> None:
        self.desired = DesiredState(
            generation=generation, expect=expect, floor=0, ready=frozenset(), spoken=None
        )

    async def wish(self) -> DesiredState:
        return self.desired


class Harness:
    """A driver with its log and metrics."""

    def __init__(self, directory: Path, executor: Executor, source: FixedSource) -> None:
        self.log = CapturedLog()
        self.registry = CollectorRegistry()
        self.driver = ExecutorDriver(
            ExecutionRules(most=9, by_number=not isinstance(executor, IndexExecutor)),
            ActionRunner(executor, clock=LoopClock(), timeout_s=1.0),
            source,
            generation_file=GenerationFile(directory),
            intervals=DriverIntervals(interval_s=5.0, look_s=1.0),
            metrics=ExecutorMetrics(self.registry, "chat"),
            log=self.log,
        )

    def metric(self, name: str) -> float | None:
        return self.registry.get_sample_value(name, {"hpa_target_name": "chat"})


async def drive(driver: ExecutorDriver, seconds: float) -> None:
    task = asyncio.create_task(driver.run())
    await asyncio.sleep(seconds)
    driver.stop()
    await task


def test_driver_starts_missing_members_and_becomes_steady(tmp_path: Path) -> None:
    executor = FakeIndexExecutor()

    async def work() -> Harness:
        harness = Harness(tmp_path, executor, FixedSource(3))
        await drive(harness.driver, 30)
        return harness

    harness = run(work())

    assert executor.starts == [1, 2, 3]
    assert harness.driver.state.phase is ExecutorPhase.STEADY
    assert [entry.number for entry in harness.driver.history] == [1, 2, 3]
    assert (harness.metric("hpa_executor_desired"), harness.metric("hpa_executor_observed")) == (
        3,
        3,
    )
    assert GenerationFile(tmp_path).read() == 8
    assert len(harness.log.of("start")) == 3


def test_count_executor_gets_a_scale_request(tmp_path: Path) -> None:
    executor = FakeCountExecutor()

    async def work() -> None:
        await drive(Harness(tmp_path, executor, FixedSource(3)).driver, 30)

    run(work())

    assert [
        (request.generation, request.desired, request.current) for request in executor.requests
    ] == [(8, 3, 1)]


def test_action_that_times_out_has_an_unknown_outcome(tmp_path: Path) -> None:
    executor = FakeIndexExecutor()
    executor.start_s = FOREVER_S

    async def work() -> Harness:
        harness = Harness(tmp_path, executor, FixedSource(1))
        await drive(harness.driver, 60)
        return harness

    harness = run(work())

    assert executor.starts == [1]
    assert harness.metric("hpa_executor_unknown_outcome_total") == 1
    assert harness.log.of("outcome_unknown")[0]["number"] == 1


def test_stopped_driver_runs_no_more_actions_and_leaves_members_running(tmp_path: Path) -> None:
    executor = FakeIndexExecutor()
    executor.start_s = 0.5

    async def work() -> None:
        await drive(Harness(tmp_path, executor, FixedSource(3)).driver, 0.7)

    run(work())

    assert executor.members == {1, 2}


def test_observation_error_is_reported_and_nothing_is_started(tmp_path: Path) -> None:
    executor = FakeIndexExecutor()
    executor.error = ObservationError("It is dark.")

    async def work() -> Harness:
        harness = Harness(tmp_path, executor, FixedSource(3))
        await drive(harness.driver, 30)
        return harness

    harness = run(work())

    observed = harness.metric("hpa_executor_observed")
    assert executor.starts == []
    assert harness.driver.observation_error == "It is dark."
    assert observed is not None
    assert isnan(observed)


def test_applied_generation_is_read_at_startup(tmp_path: Path) -> None:
    GenerationFile(tmp_path).write(9)
    executor = FakeIndexExecutor()

    async def work() -> Harness:
        harness = Harness(tmp_path, executor, FixedSource(3, generation=8))
        await drive(harness.driver, 30)
        return harness

    harness = run(work())

    assert executor.starts == [1], "only the minimum"
    assert len(harness.log.of("refused")) == 1
    assert (harness.metric("hpa_executor_refused_total") or 0) > 1


def test_restarted_executor_restores_the_saved_count_without_a_source(tmp_path: Path) -> None:
    source, after_reboot = FixedSource(3), FakeIndexExecutor()

    async def work() -> None:
        await drive(Harness(tmp_path, FakeIndexExecutor(), source).driver, 10)
        source.desired = DesiredState()
        await drive(Harness(tmp_path, after_reboot, source).driver, 10)

    run(work())

    assert after_reboot.starts == [1, 2, 3]


def test_failure_to_save_the_generation_is_logged(tmp_path: Path) -> None:
    async def work() -> Harness:
        harness = Harness(tmp_path / "nowhere", FakeIndexExecutor(), FixedSource(1))
        await drive(harness.driver, 10)
        return harness

    assert run(work()).log.of("unremembered")


@pytest.mark.parametrize("text", ["", "8", '{"generation": "x"}'])
def test_corrupt_generation_file_is_an_error(tmp_path: Path, text: str) -> None:
    (tmp_path / "applied.json").write_text(text)

    with pytest.raises(GenerationFileError, match="Remove it"):
        GenerationFile(tmp_path).read()


def test_generation_is_on_disk_before_it_replaces_the_file(tmp_path: Path, monkeypatch) -> None:
    applied, synced = GenerationFile(tmp_path), []
    monkeypatch.setattr(
        os, "fsync", lambda file: synced.append((os.fstat(file).st_size, applied.read()))
    )

    applied.write(7)

    assert synced == [((tmp_path / "applied.json").stat().st_size, 0)]
