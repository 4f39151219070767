"""The executor server. Shutting it down stops no members."""

import asyncio

import msgspec
from prometheus_client import CollectorRegistry

from springtide._compat.members import deprecated_aliases
from springtide.base.clock import Clock
from springtide.edge.json_log import Log
from springtide.edge.serving import Listener
from springtide.replicas.apps.executor.driver import (
    ActionRunner,
    DesiredStateSource,
    DriverIntervals,
    ExecutorDriver,
)
from springtide.replicas.apps.executor.generation_file import GenerationFile
from springtide.replicas.apps.executor.handlers import ExecutorHandlers
from springtide.replicas.apps.executor.metrics import ExecutorMetrics
from springtide.replicas.engine.executor import ExecutionRules
from springtide.replicas.executors import Executor
from springtide.runtime.service import Listeners, Service, serve


class ExecutorSettings(msgspec.Struct, frozen=True, kw_only=True):
    """`kind` is the executor's key in the configuration file."""

    workload: str
    kind: str
    rules: ExecutionRules
    intervals: DriverIntervals = DriverIntervals()
    timeout_s: float = 10.0


@deprecated_aliases(surface="handlers")
class ExecutorServer:
    def __init__(
        self,
        executor: Executor,
        wishes: DesiredStateSource,
        *,
        settings: ExecutorSettings,
        applied: GenerationFile,
        clock: Clock,
        log: Log,
    ) -> None:
        self._log = log
        registry = CollectorRegistry()
        self.driver = ExecutorDriver(
            settings.rules,
            ActionRunner(executor, clock=clock, timeout_s=settings.timeout_s),
            wishes,
            applied=applied,
            pace=settings.intervals,
            figures=ExecutorMetrics(registry, settings.workload),
            log=log,
        )
        self.handlers = ExecutorHandlers(
            self.driver, workload=settings.workload, executor=settings.kind, registry=registry
        )

    async def run(self, pages: Listener, stop: asyncio.Event) -> None:
        """Run the driver and serve HTTP until `stop` is set."""
        finished = asyncio.Event()

        async def run_driver() -> None:
            await self.driver.run()
            finished.set()

        async def stop_driver() -> None:
            self.driver.stop()
            await finished.wait()

        service = Service(
            routes=self.handlers.routes(),
            tasks=[run_driver],
            readiness=self.handlers.readiness,
            before_drain=stop_driver,
            start_log_event="executing",
        )
        await serve(service, Listeners(calls=pages), stop, log=self._log)
