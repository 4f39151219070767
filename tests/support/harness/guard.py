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
    authority: FakeAuthApi,
    name: str,
    *,
    replicas: int,
    marks: dict[str, Any] | None = None,
    resource: str = "statefulsets",
) -> None:
    """Add a workload with running pods; it is guarded by default."""
    path = f"/apis/apps/v1/namespaces/game/{resource}/{name}"
    given = {"annotations": {MARK: "true"}} if marks is None else marks
    authority.scales[path] = {"metadata": given, "spec": {"replicas": replicas}}
    status = {"replicas": replicas, "selector": f"app={name}"}
    authority.scales[f"{path}/scale"] = {"spec": {"replicas": replicas}, "status": status}


class RunningGuard:
    def __init__(self, endpoints: Listeners, log: CapturedLog, pki: Pki) -> None:
        assert endpoints.pages is not None
        self.calls = endpoints.calls
        self.pages = endpoints.pages
        self.log = log
        self.pki = pki

    async def review(self, data: bytes) -> tuple[bool, str]:
        """Return whether the change is allowed, and the message."""
        answer = await call(self.calls, "POST", "/validate", data, tls=self.pki.stranger())
        assert answer.status == 200
        response = json.loads(answer.body)["response"]
        return response["allowed"], response.get("status", {}).get("message", "")

    async def reason(self, data: bytes) -> str:
        """Return the denial reason, or an empty string."""
        is_allowed, message = await self.review(data)
        assert is_allowed == (not message)
        return message.partition(":")[0]

    async def page(self, path: str) -> tuple[int, str]:
        """GET a probe or metrics endpoint."""
        answer = await call(self.pages, "GET", path)
        return answer.status, answer.body.decode()


@asynccontextmanager
async def running_guard(
    folder: Path,
    authority: FakeAuthApi,
    prometheus: FakePrometheus,
    *,
    settings: GuardSettings = GUARDED,
) -> AsyncIterator[RunningGuard]:
    """Run a guard and assert that it logs no unexpected exception."""
    log, pki, stop = CapturedLog(), Pki(folder, authority), asyncio.Event()
    calls, pages = open_listener("127.0.0.1:0"), open_listener("127.0.0.1:0")
    async with PrometheusClient(PrometheusConfig(url=prometheus.url)) as client:
        process = GuardServer(
            authority,
            client,
            settings=settings,
            times=AdapterClocks(MachineClock(), MachineWallClock()),
            log=log,
            renewal_s=0.01,
        )
        endpoints = Listeners(calls=calls, certificates=ServerCertificates(pki.files), pages=pages)
        task = asyncio.create_task(process.run(endpoints, stop))
        try:
            await until(lambda: bool(log.of("serving")) or task.done())
            yield RunningGuard(endpoints, log, pki)
        finally:
            stop.set()
            try:
                await task
            finally:
                calls.socket.close()
                pages.socket.close()
    assert not log.of("bug"), log.of("bug")
