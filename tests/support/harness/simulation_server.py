"""Runs a simulation server on loopback with mTLS."""

import asyncio
import ssl
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from datetime import UTC, datetime
from itertools import count
from pathlib import Path
from typing import Any

import msgspec
import trustme

from springtide.apps.simulation.access import ReviewToken, SimulationClocks
from springtide.apps.simulation.dispatch import context_factory
from springtide.apps.simulation.live_nodes import LiveNodeCache, Watcher
from springtide.apps.simulation.profile_informer import WatchProfiles
from springtide.apps.simulation.server import SimulationServer
from springtide.apps.simulation.settings import (
    AccessPolicy,
    SimulationServerLimits,
    SimulationSettings,
)
from springtide.edge.machine import MachineClock, MachineWallClock
from springtide.edge.serving import CertificateFiles, Listener, ServerCertificates, open_listener
from springtide.engine.simulation.bounds import SimulationBounds
from springtide.model.device_profile import DeviceProfile
from springtide.runtime.service import Listeners
from springtide.state.registry import PlacementPolicies
from tests.support.harness.extender import new_scheduler
from tests.support.harness.loopback import CapturedLog, RawResponse, call

Json = dict[str, Any]

CLIENT = "autoscaler"
OTHER = "planner"
SETTINGS = SimulationSettings(access=AccessPolicy(identities=frozenset({CLIENT, OTHER})))


class SimulationPki:
    """A CA with server and client certificates."""

    def __init__(self, folder: Path) -> None:
        self.folder = folder
        self.authority = trustme.CA()
        self.files = CertificateFiles(
            certificate=str(folder / "tls.crt"),
            key=str(folder / "tls.key"),
            client_authorities=str(folder / "clients.crt"),
        )
        cert = self.authority.issue_cert("localhost", "127.0.0.1")
        cert.private_key_pem.write_to_path(self.files.key)
        cert.cert_chain_pems[0].write_to_path(self.files.certificate)
        self.authority.cert_pem.write_to_path(self.files.client_authorities)

    def anonymous(self) -> ssl.SSLContext:
        """Return a TLS context without a client certificate."""
        context = ssl.create_default_context()
        self.authority.configure_trust(context)
        return context

    def client_context(
        self,
        name: str,
        *sans: str,
        authority: trustme.CA | None = None,
        expired: bool = False,
    ) -> ssl.SSLContext:
        """Return a TLS context for this common name."""
        context = self.anonymous()
        issuer = authority or self.authority
        not_after = datetime(2001, 1, 1, tzinfo=UTC) if expired else None
        issuer.issue_cert(
            *(sans or (f"{name}.example",)), common_name=name, not_after=not_after
        ).configure_cert(context)
        return context

    def write_client_cert(self, name: str) -> tuple[str, str, str]:
        """Write a client certificate and return the certificate, key and CA paths."""
        cert = self.authority.issue_cert(f"{name}.example", common_name=name)
        paths = tuple(str(self.folder / f"{name}.{suffix}") for suffix in ("crt", "key"))
        cert.cert_chain_pems[0].write_to_path(paths[0])
        cert.private_key_pem.write_to_path(paths[1])
        return paths[0], paths[1], self.files.client_authorities


class RunningSimulator:
    def __init__(
        self,
        server: SimulationServer,
        listeners: Listeners,
        pki: SimulationPki,
        log: CapturedLog,
    ) -> None:
        self.server = server
        self.listeners = listeners
        self.pki = pki
        self.log = log
        self.client = pki.client_context(CLIENT)
        self._operations = count()

    @property
    def listener(self) -> Listener:
        return self.listeners.calls

    @property
    def url(self) -> str:
        return f"https://localhost:{self.listener.port}"

    async def request(
        self,
        method: str,
        path: str,
        body: object = None,
        *,
        tls: ssl.SSLContext | None = None,
        extra: str = "",
    ) -> RawResponse:
        """Send a request, by default as `CLIENT`."""
        data = body if isinstance(body, bytes | None) else msgspec.json.encode(body)
        return await call(self.listener, method, path, data, extra=extra, tls=tls or self.client)

    async def call_json(self, method: str, path: str, body: object = None, **options: Any) -> Json:
        """Send a request, assert success and return the decoded body."""
        response = await self.request(method, path, body, **options)
        assert response.status < 300, response
        document: Json = msgspec.json.decode(response.body)
        return document

    async def open_session(self, *nodes: Json, **options: Any) -> str:
        """Open a session on nodes and return its id."""
        response = await self.call_json(
            "POST", "/v1/sessions", {"operationId": self.operation_id(), "nodes": nodes}, **options
        )
        name: str = response["id"]
        return name

    def operation_id(self) -> str:
        """Return a new operation ID."""
        return f"operation-{next(self._operations)}"

    async def metrics(self) -> str:
        return (await self.request("GET", "/metrics")).body.decode()


@asynccontextmanager
async def simulator(
    folder: Path,
    *,
    settings: SimulationSettings = SETTINGS,
    profiles: tuple[DeviceProfile, ...] = (),
    follow: WatchProfiles | None = None,
    review: ReviewToken | None = None,
    pki: SimulationPki | None = None,
    pages: bool = False,
    cluster: Watcher | None = None,
) -> AsyncIterator[RunningSimulator]:
    pki = pki or SimulationPki(folder)
    log, stop, numbers = CapturedLog(), asyncio.Event(), count()
    listeners = Listeners(
        calls=open_listener("127.0.0.1:0"),
        certificates=ServerCertificates(pki.files),
        pages=open_listener("127.0.0.1:0") if pages else None,
    )
    live_nodes = None
    if cluster is not None:
        live_nodes = LiveNodeCache(new_scheduler(), cluster, wall_clock=MachineWallClock(), log=log)
    server = SimulationServer(
        context_factory(None, PlacementPolicies(), node_selector={}, bounds=settings.bounds),
        settings=settings,
        clocks=SimulationClocks(MachineClock(), MachineWallClock()),
        make_name=lambda: f"session-{next(numbers)}",
        log=log,
        review=review,
        live_nodes=live_nodes,
    )
    running = asyncio.create_task(server.run(listeners, stop, profiles=profiles, follow=follow))
    try:
        if follow is None and cluster is None:
            await server.ready.wait()
        yield RunningSimulator(server, listeners, pki, log)
    finally:
        stop.set()
        await running


def settings_with(
    *, bounds: SimulationBounds | None = None, access: AccessPolicy | None = None, **limits: Any
) -> SimulationSettings:
    """Return settings with other limits."""
    return SimulationSettings(
        access=access or SETTINGS.access,
        limits=SimulationServerLimits(**limits),
        bounds=bounds or SimulationBounds(),
    )
