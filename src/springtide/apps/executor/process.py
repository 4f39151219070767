"""The process: the driver and its pages, until told to stop. It ends without ending any member."""

import asyncio

import msgspec
from prometheus_client import CollectorRegistry

from springtide.apps.executor.applied import Applied
from springtide.apps.executor.driver import Driver, Pace
from springtide.apps.executor.figures import Figures
from springtide.apps.executor.performing import Performing
from springtide.apps.executor.surface import Surface
from springtide.apps.executor.wishes import Wishes
from springtide.base.clock import Clock
from springtide.edge.executors import Executor
from springtide.edge.lines import Log
from springtide.edge.serving import Listener
from springtide.engine.replicas.executing import ExecutionRules
from springtide.runtime.service import Listeners, Service, serve


class Settings(msgspec.Struct, frozen=True, kw_only=True):
    """The settings of one process; `kind` is what its configuration calls the executor."""

    workload: str
    kind: str
    rules: ExecutionRules
    pace: Pace = Pace()
    timeout_s: float = 10.0


class Process:
    """One executor of one workload."""

    def __init__(
        self,
        executor: Executor,
        wishes: Wishes,
        *,
        settings: Settings,
        applied: Applied,
        clock: Clock,
        log: Log,
    ) -> None:
        self._log = log
        registry = CollectorRegistry()
        self.driver = Driver(
            settings.rules,
            Performing(executor, clock=clock, timeout_s=settings.timeout_s),
            wishes,
            applied=applied,
            pace=settings.pace,
            figures=Figures(registry, settings.workload),
            log=log,
        )
        self.surface = Surface(
            self.driver, workload=settings.workload, executor=settings.kind, registry=registry
        )

    async def run(self, pages: Listener, stop: asyncio.Event) -> None:
        """Execute and show it until told to stop."""
        finished = asyncio.Event()

        async def run_driver() -> None:
            await self.driver.run()
            finished.set()

        async def stop_driver() -> None:
            self.driver.stop()
            await finished.wait()

        service = Service(
            routes=self.surface.routes(),
            tasks=[run_driver],
            readiness=self.surface.readiness,
            before_drain=stop_driver,
            start_log_event="executing",
        )
        await serve(service, Listeners(calls=pages), stop, log=self._log)
