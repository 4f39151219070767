"""The sidecar server. It keeps listening until the member has drained."""

import asyncio
import signal
from contextlib import AsyncExitStack
from functools import partial
from typing import Final

from springtide.edge.json_log import Log
from springtide.edge.serving import Listener
from springtide.replicas import ReplicaController
from springtide.replicas.apps.sidecar.application import ApplicationClient
from springtide.replicas.apps.sidecar.handlers import SidecarHandlers
from springtide.replicas.member.shutdown import run_with_hook
from springtide.runtime.service import Listeners, Service, running_service

BODIES_BYTES: Final = 1 << 20
SIGTERM_WAIT_S: Final = 10.0
MEMBERS_POLL_S: Final = 0.2


class SidecarServer:
    def __init__(
        self,
        controller: ReplicaController,
        application: ApplicationClient,
        handlers: SidecarHandlers,
        *,
        grace_s: float | None,
        log: Log,
    ) -> None:
        self._controller = controller
        self._application = application
        self._handlers = handlers
        self._hook = handlers.hook
        self._grace_s = grace_s
        self._log = log

    async def run(self, endpoints: Listeners, admin_socket: Listener | None = None) -> bool:
        """Serve until SIGTERM or SIGINT, then drain; return whether the drain completed."""
        service = Service(
            routes=self._handlers.routes(),
            metrics_routes=self._handlers.metrics_routes(),
            guard=self._handlers.guard,
            bodies_bytes_max=BODIES_BYTES,
            tasks=[
                self._application.run,
                partial(self._application.probe, self._controller),
                partial(self._application.count_requests, self._controller),
                partial(self._application.release_earlier_record, self._controller),
                self._mark_until_counted,
                self._mark_work_left,
                self._drain_if_deleted,
                self._exit_after_drain,
            ],
        )
        # The member stays ready and reachable until it has drained.
        async with AsyncExitStack() as stack:
            await stack.enter_async_context(running_service(service, endpoints, log=self._log))
            if admin_socket is not None:
                admin = Service(
                    routes=self._handlers.routes(),
                    guard=self._handlers.socket_guard,
                    bodies_bytes_max=BODIES_BYTES,
                )
                listeners = Listeners(calls=admin_socket)
                await stack.enter_async_context(running_service(admin, listeners, log=self._log))
            await self._controller.start()
            self._log("serving", host=endpoints.calls.host, port=endpoints.calls.port)
            was_drained = await run_with_hook(self._controller, self._hook, grace_s=self._grace_s)
            if was_drained:
                await self._hook.wait_for_calls()
        self._log("stopped", was_drained=was_drained)
        return was_drained

    async def _mark_until_counted(self) -> None:
        if self._handlers.marker is not None:
            await self._handlers.marker.mark_until_counted()

    async def _mark_work_left(self) -> None:
        if self._handlers.marker is not None:
            await self._handlers.marker.mark_work_left(lambda: self._hook.is_draining)

    async def _drain_if_deleted(self) -> None:
        """Drain and exit if the pod was deleted while this process started.

        Its hook was refused then, and as PID 1 without a handler it never received the SIGTERM.
        """
        own = None
        while own is None:
            await asyncio.sleep(MEMBERS_POLL_S)
            snapshot = self._controller.snapshot()
            own = next(
                (member for member in snapshot.members if member.boot == snapshot.boot), None
            )
        if self._controller.snapshot().is_stopping:
            return
        # Only the Kubernetes store shows a deletion.
        if own.is_stopping or await self._hook.is_pod_deleted():
            await self._hook.stop_member()
            self._hook.exit_requested.set()

    async def _exit_after_drain(self) -> None:
        """Exit if no SIGTERM follows a drain that was ordered with `exit=true`.

        That drain is final, so the member needs a restart to serve again.
        """
        await self._hook.exit_requested.wait()
        await self._controller.drained()
        await self._hook.wait_for_calls()
        await asyncio.sleep(SIGTERM_WAIT_S)
        signal.raise_signal(signal.SIGTERM)
