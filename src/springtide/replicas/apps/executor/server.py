"""The executor server. Shutting it down stops no members."""

import asyncio
from typing import Final

import msgspec
from prometheus_client import CollectorRegistry

from springtide.base.clock import Clock
from springtide.edge.json_log import Log
from springtide.edge.serving import HealthCheck, HttpRequest, HttpResponse, Listener, Route
from springtide.replicas.apps.executor.driver import (
    ActionRecord,
    ActionRunner,
    DesiredStateSource,
    DriverIntervals,
    ExecutorDriver,
)
from springtide.replicas.apps.executor.generation_file import GenerationFile
from springtide.replicas.apps.executor.metrics import ExecutorMetrics
from springtide.replicas.engine.executor import ExecutionRules
from springtide.replicas.executors import Executor
from springtide.replicas.model.execution import MemberInstance
from springtide.runtime.health import (
    HEALTHZ,
    READYZ,
    ReadinessChecks,
    metrics_route,
    probe_routes,
    public_endpoint,
)
from springtide.runtime.service import Listeners, Service, serve
from springtide.wire.openapi import Content


class DesiredStateResponse(msgspec.Struct, frozen=True, kw_only=True):
    """The desired state. Unknown fields are null, and `why` gives the reason."""

    generation: int | None
    expect: int | None
    floor: int | None
    ready: list[int] | None
    spoken: int | None
    why: str


class ExecutorStatusResponse(msgspec.Struct, frozen=True, kw_only=True, rename="camel"):
    """The executor's state and the explanation of its last decision."""

    workload: str
    executor: str
    phase: str
    why: str
    desired: int | None
    observed: int | None
    generation: int
    wish: DesiredStateResponse
    members: list[MemberInstance]
    orders: list[ActionRecord]


STATUS: Final = public_endpoint(
    "/v1/status", "Explain the last decision", Content(body_type=ExecutorStatusResponse)
)


class ExecutorHandlers:
    def __init__(
        self, driver: ExecutorDriver, *, workload: str, executor: str, registry: CollectorRegistry
    ) -> None:
        self._driver = driver
        self._workload = workload
        self._executor = executor
        self._registry = registry
        self.readiness = ReadinessChecks(
            lambda: [HealthCheck(name="members", why=driver.observation_error)]
        )

    def routes(self) -> tuple[Route, ...]:
        return (
            *probe_routes(self.readiness, (HEALTHZ, READYZ)),
            metrics_route(self._registry),
            Route(endpoint=STATUS, answer=self._get_status),
        )

    def status(self) -> ExecutorStatusResponse:
        """Return the body of `/v1/status`."""
        state = self._driver.state
        desired = state.wish
        nodes = None if self._driver.observation_error else state.nodes
        return ExecutorStatusResponse(
            workload=self._workload,
            executor=self._executor,
            phase=state.phase,
            why=state.why,
            desired=state.desired,
            observed=None if nodes is None else len(nodes),
            generation=state.generation,
            wish=DesiredStateResponse(
                generation=desired.generation,
                expect=desired.expect,
                floor=desired.floor,
                ready=None if desired.ready is None else sorted(desired.ready),
                spoken=desired.spoken,
                why=desired.why,
            ),
            members=list(nodes or ()),
            orders=list(self._driver.history),
        )

    async def _get_status(self, _request: HttpRequest) -> HttpResponse:
        return HttpResponse(body=msgspec.json.encode(self.status()))


class ExecutorSettings(msgspec.Struct, frozen=True, kw_only=True):
    """`kind` is the executor's key in the configuration file."""

    workload: str
    kind: str
    rules: ExecutionRules
    intervals: DriverIntervals = DriverIntervals()
    timeout_s: float = 10.0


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
            generation_file=applied,
            intervals=settings.intervals,
            metrics=ExecutorMetrics(registry, settings.workload),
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
