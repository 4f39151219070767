"""HTTP handlers of the executor."""

import msgspec
from prometheus_client import CollectorRegistry

from springtide.edge.serving import HealthCheck, HttpRequest, HttpResponse, Route
from springtide.replicas.apps.executor import endpoints
from springtide.replicas.apps.executor.driver import ExecutorDriver
from springtide.replicas.apps.executor.endpoints import DesiredStateResponse, ExecutorStatusResponse
from springtide.runtime.health import ReadinessChecks, metrics_route, probe_routes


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
            *probe_routes(self.readiness, (endpoints.HEALTHZ, endpoints.READYZ)),
            metrics_route(self._registry, endpoints.METRICS),
            Route(endpoint=endpoints.STATUS, answer=self._get_status),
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
