"""One member as a process beside its application: it follows, is served, and ends when it is drained."""

import asyncio
import signal
from typing import Final

import msgspec
import uvicorn

from springtide.apps.replicas.application import Application as Applied
from springtide.apps.replicas.surface import Surface
from springtide.edge.lines import Log, log_exception
from springtide.edge.serving import (
    Application,
    Budget,
    Guard,
    Listener,
    Route,
    Routes,
    everybody,
    server_for,
)
from springtide.replicas import ReplicaController
from springtide.replicas.stopping import until_told

BODIES_BYTES: Final = 1 << 20
SIGTERM_WAIT_S: Final = 10.0


class Endpoints(msgspec.Struct, frozen=True, kw_only=True):
    """Where operators are served, and where probes and metrics are, if anywhere."""

    calls: Listener
    pages: Listener | None = None


class Process:
    """One member."""

    def __init__(
        self,
        controller: ReplicaController,
        application: Applied,
        surface: Surface,
        *,
        grace_s: float | None,
        log: Log,
    ) -> None:
        self._controller = controller
        self._application = application
        self._surface = surface
        self._grace_s = grace_s
        self._log = log

    async def run(self, endpoints: Endpoints) -> bool:
        """Serve until told to stop and drained; return whether it was drained."""
        servers = [self._server(self._surface.calls(), self._surface.guard)]
        sockets = [endpoints.calls.socket]
        if endpoints.pages is not None:
            servers.append(self._server(self._surface.pages(), everybody))
            sockets.append(endpoints.pages.socket)
        async with asyncio.TaskGroup() as group:
            for server, socket in zip(servers, sockets, strict=True):
                group.create_task(server.serve(sockets=[socket]))
            background = [
                group.create_task(self._application.run()),
                group.create_task(self._application.probe(self._controller)),
                group.create_task(self._exit_after_drain()),
            ]
            await self._controller.start()
            self._log("serving", host=endpoints.calls.host, port=endpoints.calls.port)
            was_drained = await until_told(self._controller, grace_s=self._grace_s)
            for server in servers:
                server.should_exit = True
            for task in background:
                task.cancel()
        self._log("stopped", was_drained=was_drained)
        return was_drained

    async def _exit_after_drain(self) -> None:
        """Exit if the kubelet stopped only the application, as it does after a failed liveness probe.

        A drain is final, so the member needs a restart to serve again.
        """
        await self._surface.exit_requested.wait()
        await self._controller.drained()
        await asyncio.sleep(SIGTERM_WAIT_S)
        signal.raise_signal(signal.SIGTERM)

    def _server(self, routes: tuple[Route, ...], guard: Guard) -> uvicorn.Server:
        application = Application(
            Routes(routes),
            budget=Budget(BODIES_BYTES),
            tell_bug=self._tell_bug,
            guard=guard,
        )
        return server_for(application, drain_s=1.0)

    def _tell_bug(self, path: str, bug: Exception) -> None:
        log_exception(self._log, path, bug)
