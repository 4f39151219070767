"""The sidecar in light mode: a deletion cost and a preStop hook, for any autoscaler.

No failure of the page or the API server ends it, because its pod would then be unready.
"""

import asyncio
from collections.abc import Iterator
from typing import Final, Never

from prometheus_client import CollectorRegistry
from prometheus_client.core import GaugeMetricFamily
from prometheus_client.registry import Collector

from springtide.base.clock import WallClock
from springtide.edge.http import HttpError, HttpStatusError, HttpUnreachableError
from springtide.edge.http.callback_client import CallbackClient
from springtide.edge.json_log import Log
from springtide.edge.serving import HttpRequest, HttpResponse, Route, text_response
from springtide.replicas.apps.sidecar.cost_writer import CostWriter
from springtide.replicas.apps.sidecar.drain import ApplicationDrain
from springtide.replicas.apps.sidecar.endpoints import PRESTOP
from springtide.replicas.apps.sidecar.light_counter import LightCounter
from springtide.replicas.apps.sidecar.pod_marker import PodMarker
from springtide.replicas.apps.sidecar.proxy_counter import ProxyCounter
from springtide.replicas.apps.sidecar.proxy_socket import ProxySocket
from springtide.replicas.apps.sidecar.requests import POLL_S
from springtide.replicas.member.pod_client import PodClient
from springtide.replicas.member.prestop import PRESTOP_S, TIMED_OUT, PreStopHook
from springtide.replicas.member.problems import ProblemLog
from springtide.replicas.model.policy import LOAD_METRIC
from springtide.replicas.wire.config.member import ApplicationEntry
from springtide.replicas.wire.sidecar_pod import SidecarPod
from springtide.runtime.health import VERSION_ROUTE, ReadinessChecks, metrics_route, probe_routes
from springtide.runtime.service import Service

LOAD_POLL_S: Final = 4.0
"""Polls take most of the CPU time. Work that starts between two of them still has the hook."""
HOOK_WAIT_S: Final = 10.0
"""How long a sidecar that starts in a deleted pod waits for hooks."""


class LightSidecar(Collector):
    """Without a `pod`, it never contacts the API server."""

    def __init__(
        self,
        entry: ApplicationEntry,
        client: CallbackClient,
        pod: PodClient | None,
        *,
        stop: asyncio.Event,
        wall_clock: WallClock,
        log: Log,
        drain_timeout_s: float | None = None,
        proxy: ProxySocket | None = None,
    ) -> None:
        self._requests: LightCounter | ProxyCounter
        if proxy is None:
            assert entry.requests is not None
            self._requests = LightCounter(entry.requests, client, log=log)
        else:
            self._requests = ProxyCounter(proxy, None, client, log=log)
            self._requests.is_draining = lambda: self._hook.is_draining
        # The proxy's readings are cheap, and its clients start to leave only at one of them.
        self._poll_s = LOAD_POLL_S if proxy is None else POLL_S
        self._pod = pod
        self._stop = stop
        self._log = log
        self._problems = ProblemLog(log, "load_unreadable")
        self._drain = ApplicationDrain(
            entry.drain,
            client,
            self._requests,
            setting="--drain-url",
            log=log,
        )
        self._marker = None
        if pod is not None:
            self._marker = PodMarker(pod, self._requests, wall_clock=wall_clock, log=log)
        self._hook: PreStopHook = PreStopHook(
            None,
            self._read_pod,
            log=log,
            drain=self._drain,
            wait_until_idle=self._requests.wait_until_idle,
            timeout_s=drain_timeout_s or PRESTOP_S,
            marker=self._marker,
        )

    def service(self) -> Service:
        registry = CollectorRegistry()
        registry.register(self)
        readiness = ReadinessChecks()
        return Service(
            routes=(
                *probe_routes(readiness),
                VERSION_ROUTE,
                metrics_route(registry),
                Route(endpoint=PRESTOP, answer=self.prestop),
            ),
            error_response=_no_route,
            tasks=[self.follow_load, self.mark_until_counted, self.mark_work_left],
            readiness=readiness,
            before_drain=self.finish_hooks,
        )

    async def finish_hooks(self) -> None:
        """SIGTERM has come."""
        await self._hook.drain_on_sigterm()
        await self._hook.wait_for_calls()

    def collect(self) -> Iterator[GaugeMetricFamily]:
        """The gauge has no sample while the load is unknown."""
        yield GaugeMetricFamily(LOAD_METRIC, "Running and queued requests.", self._requests.load)

    async def follow_load(self) -> Never:
        """Keep the load and the deletion cost current until cancelled."""
        costs = None if self._pod is None else CostWriter(self._pod, log=self._log)
        loop = asyncio.get_running_loop()
        started_s = loop.time()
        try:
            while True:
                self._requests.load = await self._read_load()
                if costs is not None:
                    await costs.update(self._requests.load)
                # As PID 1 without a handler yet, this process may never have received its SIGTERM.
                started_deleted = self._pod is not None and self._pod.was_terminating_at_start
                if started_deleted and loop.time() >= started_s + HOOK_WAIT_S:
                    self._stop.set()
                await asyncio.sleep(self._poll_s)
        finally:
            self._requests.close()

    async def mark_until_counted(self) -> None:
        if self._marker is not None:
            await self._marker.mark_until_counted()

    async def mark_work_left(self) -> None:
        if self._marker is not None:
            await self._marker.mark_work_left(lambda: self._hook.is_draining)

    async def _read_load(self) -> float | None:
        load = None
        try:
            load, problem = await self._requests.count()
        except (HttpUnreachableError, HttpStatusError) as error:
            problem = f"{error}; unless the server is starting, correct --metrics-url"
        except HttpError as error:
            problem = str(error)
        # Many servers exit at the end of their drain.
        is_expected = load is not None and self._drain.is_running
        if not problem:
            self._problems.clear()
        elif not is_expected:
            self._problems.report(f"The server's requests cannot be read: {problem}.")
        return load

    async def prestop(self, request: HttpRequest) -> HttpResponse:
        response = await self._hook.answer(request)
        if response is TIMED_OUT:
            message = self._explain_timeout()
            self._log("drain_timed_out", is_fault=True, message=message, load=self._requests.load)
        return response

    def _explain_timeout(self) -> str:
        if self._requests.keep_arriving:
            return (
                "The drain timed out because new requests kept arriving; see the earlier message."
            )
        if self._requests.load:
            return (
                "The drain timed out with work left; raise the hook's timeout and the grace period."
            )
        return "The drain timed out; see the earlier messages on the page and the drain URL."

    async def _read_pod(self) -> SidecarPod | None:
        if self._pod is None:
            return None
        pod = await self._pod.read_for_hook()
        # Only the status from before the drain counts: a draining server may fail its probe.
        if isinstance(self._requests, LightCounter) and not self._drain.is_running:
            self._requests.is_pod_unready = pod is not None and not pod.are_containers_ready
        return pod


def _no_route(text: str, status: int) -> HttpResponse:
    return text_response(
        f"{text} This sidecar is in light mode, which has no admin API; see its log and /metrics.",
        status,
    )
