"""Runs a scale-down guard over loopback TLS with a fake API server and Prometheus."""

import asyncio
import json
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from pathlib import Path
from typing import Any, Final

from springtide.edge.machine import MachineClock, MachineWallClock
from springtide.edge.serving import ServerCertificates, open_listener
from springtide.replicas.apps.adapter import AdapterClocks, ServedMetric
from springtide.replicas.apps.guard import GuardServer, GuardSettings, GuardTimeouts
from springtide.replicas.prometheus import PrometheusClient, PrometheusConfig
from springtide.runtime.service import Listeners
from tests.support.fakes.prometheus_api import FakePrometheus
from tests.support.harness.adapter import INDEX, FakeAuthApi, Pki
from tests.support.harness.extender import until
from tests.support.harness.loopback import CapturedLog, call

MARK: Final = "springtide.io/guard-replicas"
GUARDED: Final = GuardSettings(
    index=ServedMetric(metric=INDEX),
    mark=MARK,
    users=frozenset({"operator"}),
    groups=frozenset({"system:masters"}),
    deadlines=GuardTimeouts(drain_s=1.0),
)


def workload(
    auth_api: FakeAuthApi,
    name: str,
    *,
    replicas: int,
    marks: dict[str, Any] | None = None,
    resource: str = "statefulsets",
) -> None:
    """Add a workload with running pods; it is guarded by default."""
    path = f"/apis/apps/v1/namespaces/game/{resource}/{name}"
    metadata = {"annotations": {MARK: "true"}} if marks is None else marks
    auth_api.scales[path] = {"metadata": metadata, "spec": {"replicas": replicas}}
    status = {"replicas": replicas, "selector": f"app={name}"}
    auth_api.scales[f"{path}/scale"] = {"spec": {"replicas": replicas}, "status": status}


class RunningGuard:
    def __init__(self, endpoints: Listeners, log: CapturedLog, pki: Pki) -> None:
        assert endpoints.pages is not None
        self.calls = endpoints.calls
        self.probes = endpoints.pages
        self.log = log
        self.pki = pki

    async def review(self, data: bytes) -> tuple[bool, str]:
        """Return whether the change is allowed, and the message."""
        reply = await call(self.calls, "POST", "/validate", data, tls=self.pki.anonymous())
        assert reply.status == 200
        response = json.loads(reply.body)["response"]
        return response["allowed"], response.get("status", {}).get("message", "")

    async def reason(self, data: bytes) -> str:
        """Return the denial reason, or an empty string."""
        is_allowed, message = await self.review(data)
        assert is_allowed == (not message)
        return message.partition(":")[0]

    async def get(self, path: str) -> tuple[int, str]:
        """GET a probe or metrics endpoint."""
        response = await call(self.probes, "GET", path)
        return response.status, response.body.decode()


@asynccontextmanager
async def running_guard(
    folder: Path,
    auth_api: FakeAuthApi,
    prometheus: FakePrometheus,
    *,
    settings: GuardSettings = GUARDED,
) -> AsyncIterator[RunningGuard]:
    """Run a guard and assert that it logs no unexpected exception."""
    log, pki, stop = CapturedLog(), Pki(folder, auth_api), asyncio.Event()
    calls, probes = open_listener("127.0.0.1:0"), open_listener("127.0.0.1:0")
    async with PrometheusClient(PrometheusConfig(url=prometheus.url)) as client:
        server = GuardServer(
            auth_api,
            client,
            settings=settings,
            clocks=AdapterClocks(MachineClock(), MachineWallClock()),
            log=log,
            renewal_s=0.01,
        )
        endpoints = Listeners(calls=calls, certificates=ServerCertificates(pki.files), pages=probes)
        task = asyncio.create_task(server.run(endpoints, stop))
        try:
            await until(lambda: bool(log.of("serving")) or task.done())
            yield RunningGuard(endpoints, log, pki)
        finally:
            stop.set()
            try:
                await task
            finally:
                calls.socket.close()
                probes.socket.close()
    assert not log.of("bug"), log.of("bug")
