"""The restricted access mode, over TLS. A client on 127.0.0.2 counts as remote."""

from pathlib import Path
from typing import Any

import pytest

from springtide.apps.extender.endpoints import ENDPOINTS
from springtide.apps.extender_access import RestrictedAccess
from springtide.apps.simulation.access import SimulationClocks
from springtide.edge.machine import MachineClock, MachineWallClock
from springtide.edge.serving import ServerCertificates
from springtide.wire.config.extender import AccessEntry
from tests.support.fakes.memory_cluster import MemoryCluster
from tests.support.harness.extender import FakeCluster, run, running_extender
from tests.support.harness.loopback import call
from tests.support.harness.simulation_server import SimulationPki

pytestmark = pytest.mark.linux

OPEN = {"/healthz", "/livez", "/readyz", "/version", "/openapi.json", "/webhook"}
ALL = {endpoint.path for endpoint in ENDPOINTS}
WHY = {"/v1/why"}


async def review(token: str) -> str:
    return {"good": "reader", "other": "stranger"}.get(token, "")


@pytest.mark.sampled
@pytest.mark.parametrize(
    ("client", "header", "config", "allowed"),
    [
        ("local", "", {}, ALL),
        ("local", "X-Forwarded-For: 192.0.2.1", {}, ALL),
        ("certified", "", {}, ALL),
        ("remote", "", {}, OPEN),
        ("remote", "X-Forwarded-For: 127.0.0.1", {}, OPEN),
        ("remote", "Authorization: Bearer good", {}, OPEN | WHY),
        ("remote", "X-Springtide-Authorization: Bearer good", {}, OPEN | WHY),
        ("remote", "Authorization: Bearer other", {}, OPEN),
        ("remote", "Authorization: Bearer invalid", {}, OPEN),
        ("local", "", {"trust_loopback": False}, OPEN),
        ("certified", "", {"trust_loopback": False}, ALL),
        ("local", "", {"why_enabled": False}, ALL - WHY),
        ("local", "", {"webhook_client_certificate": True}, ALL - {"/webhook"}),
        ("certified", "", {"webhook_client_certificate": True}, ALL),
    ],
)
def test_allowed_endpoints(
    tmp_path: Path, client: str, header: str, config: dict[str, Any], allowed: set[str]
) -> None:
    pki = SimulationPki(tmp_path)
    entry = AccessEntry(mode="restricted", why_identities=("reader",), **config)
    guard = RestrictedAccess(
        entry, SimulationClocks(MachineClock(), MachineWallClock()), review=review
    )
    options: dict[str, Any] = {
        "tls": pki.client_context("scheduler") if client == "certified" else pki.anonymous(),
        "source": "127.0.0.1" if client == "local" else "127.0.0.2",
        "extra": header and f"{header}\r\n",
    }

    async def work() -> dict[str, int]:
        cluster, certificates = MemoryCluster(FakeCluster().store), ServerCertificates(pki.files)
        async with running_extender(cluster, certificates=certificates, guard=guard) as extender:
            return {
                endpoint.path: (
                    await call(extender.calls, endpoint.method, endpoint.path, **options)
                ).status
                for endpoint in ENDPOINTS
            }

    assert {path for path, status in run(work()).items() if status not in (401, 403)} == allowed
