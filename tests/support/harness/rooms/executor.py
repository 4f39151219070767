"""The real executor in virtual time, scaling the members of a `VirtualDeployment`."""

import asyncio
from typing import TYPE_CHECKING, Final, Literal, TypeAlias

from prometheus_client import CollectorRegistry

from examples.rooms.settings import settings
from springtide.replicas.apps.executor.driver import (
    ActionRunner,
    DesiredStateSource,
    DriverIntervals,
    ExecutorDriver,
)
from springtide.replicas.apps.executor.generation_file import AppliedState, GenerationFile
from springtide.replicas.apps.executor.metrics import ExecutorMetrics
from springtide.replicas.apps.executor.store_source import StoreSource
from springtide.replicas.engine.executor import DesiredState, ExecutionRules
from springtide.replicas.model.execution import InstanceState, MemberInstance, MemberObservation
from springtide.replicas.store import MemoryStore
from springtide.runtime.virtual_time import LoopClock
from tests.support.harness.members import LoopWallClock, MemberLog

if TYPE_CHECKING:
    from tests.support.harness.rooms.deployment import VirtualDeployment

SourceKind: TypeAlias = Literal["store", "metrics"]
RULES: Final = ExecutionRules(least=settings().limits.minimum, most=settings().limits.maximum)


class MemoryFile(GenerationFile):
    """The state file, which survives a host restart."""

    def __init__(self) -> None:
        self._saved = AppliedState(0)

    def load(self) -> AppliedState:
        return self._saved

    def write(self, generation: int, replicas: int = 0) -> None:
        self._saved = AppliedState(generation, replicas)


class MetricsSource:
    """What Prometheus has scraped from the running members."""

    def __init__(self, deployment: VirtualDeployment) -> None:
        self._deployment = deployment

    async def wish(self) -> DesiredState:
        if self._deployment.prometheus.is_down:
            return DesiredState(why="Prometheus is down")
        runs = [run for run in self._deployment.runs.values() if run.is_scraped]
        snapshots = [run.member.controller.snapshot() for run in runs]
        floors = [item.stateful_index for item in snapshots if item.stateful_index is not None]
        return DesiredState(
            generation=max(
                (item.status.generation for item in snapshots if item.status), default=None
            ),
            expect=max((item.expected for item in snapshots if item.expected), default=None),
            floor=max(floors, default=None),
            ready=frozenset(floors) - {0},
            spoken=len(floors),
            alive=frozenset(run.index for run in runs),
        )


class VirtualExecutor:
    """An executor process and its back end. Nothing else starts or restarts a member."""

    def __init__(self, deployment: VirtualDeployment, source: SourceKind) -> None:
        self._deployment = deployment
        self._source = source
        self._file = MemoryFile()
        self._stops: dict[int, asyncio.Task[None]] = {}
        self.log = MemberLog()

    async def run(self) -> None:
        """Run one executor process until cancelled."""
        clock = LoopClock()
        async with asyncio.TaskGroup() as group:
            source: DesiredStateSource = MetricsSource(self._deployment)
            if self._source == "store":
                store = MemoryStore(self._deployment.backend)
                source = StoreSource(
                    store, "rooms", clock=clock, wall_clock=LoopWallClock(), age_s_max=60
                )
                group.create_task(source.watch())
            driver = ExecutorDriver(
                RULES,
                ActionRunner(self, clock=clock, timeout_s=10),
                source,
                generation_file=self._file,
                intervals=DriverIntervals(),
                metrics=ExecutorMetrics(CollectorRegistry(), "rooms"),
                log=self.log,
            )
            await driver.run()

    async def observe(self) -> MemberObservation:
        stopping = {index for index, task in self._stops.items() if not task.done()}
        nodes = tuple(
            MemberInstance(
                id=run.owner,
                index=index,
                state=InstanceState.STOPPING if index in stopping else InstanceState.RUNNING,
            )
            for index, run in self._deployment.runs.items()
        )
        return MemberObservation(replicas=len(nodes), nodes=nodes)

    async def start(self, index: int) -> None:
        await self._deployment.start(index)

    async def stop(self, index: int) -> None:
        self._stops[index] = asyncio.create_task(self._deployment.stop(index))

    async def kill(self, index: int) -> None:
        raise AssertionError(f"member {index} was killed without forceAfter")
