"""Implementation of `springtide replicas run`."""

import asyncio
from contextlib import AsyncExitStack
from functools import partial
from pathlib import Path
from typing import Final

from prometheus_client import CollectorRegistry

from springtide.cli.exit_codes import DENIED, UNREACHABLE, USAGE, CommandError
from springtide.cli.serving import run_server
from springtide.edge import http
from springtide.edge.http.callback_client import CallbackClient
from springtide.edge.http.tls_config import client_tls
from springtide.edge.json_log import Log
from springtide.edge.machine import MachineClock, MachineWallClock, SeededRng, random_seed
from springtide.edge.serving import ListenError, open_unix_listener
from springtide.replicas import Observers, ReplicaController, store
from springtide.replicas.apps.sidecar.application import ApplicationClient
from springtide.replicas.apps.sidecar.handlers import SidecarHandlers
from springtide.replicas.apps.sidecar.pod_marker import PodMarker
from springtide.replicas.apps.sidecar.proxy_counter import ProxyCounter
from springtide.replicas.apps.sidecar.proxy_socket import ProxySocket
from springtide.replicas.apps.sidecar.requests import RequestCounter
from springtide.replicas.apps.sidecar.server import SidecarServer
from springtide.replicas.member.collector import build_registry
from springtide.replicas.member.configuration import (
    MemberConfiguration,
    read_configuration,
    watch_configuration,
)
from springtide.replicas.member.factory import PodEnvironment, SystemServices, open_controller
from springtide.replicas.member.pod_reader import pod_client
from springtide.replicas.model.policy import LOAD_METRIC
from springtide.replicas.model.settings import ReplicaSettings
from springtide.replicas.wire.config.durations import parse_ms
from springtide.replicas.wire.sidecar_api import ADMIN_FOLDER, ADMIN_SOCKET
from springtide.runtime.service import open_listeners
from springtide.wire.errors import InvalidDocumentError

NOT_DRAINED: Final = 1
"""Exit code of a member that stopped before it finished draining."""


def run(config: str, environment: PodEnvironment, proxy_socket: str = "") -> None:
    try:
        loaded = read_configuration(config)
    except InvalidDocumentError as error:
        raise CommandError(str(error), USAGE) from error
    try:
        was_drained = run_server(partial(_run, config, loaded, environment, proxy_socket))
    except (InvalidDocumentError, ListenError, http.HttpConfigError) as error:
        raise CommandError(str(error), USAGE) from error
    except store.StoreDeniedError as error:
        raise CommandError(str(error), DENIED) from error
    except store.StoreFault as error:
        raise CommandError(str(error), UNREACHABLE) from error
    if not was_drained:
        raise CommandError(
            "The member exited before it finished draining; its state may need recovery.",
            NOT_DRAINED,
        )


async def _run(
    config: str,
    loaded: MemberConfiguration,
    environment: PodEnvironment,
    proxy_socket: str,
    log: Log,
) -> bool:
    system = SystemServices(
        clock=MachineClock(), calendar=MachineWallClock(), rng=SeededRng(random_seed()), log=log
    )
    loaded.log_warnings(log)
    document, origin = loaded.document, loaded.origin
    entry = document.application
    if loaded.settings.leader_scales and entry.requests is None and not proxy_socket:
        reason = "with `scaler: leader`, each sidecar must count its load; set its page and gauges."
        raise origin.error(("application", "requests"), reason)
    timeout_s = parse_ms(entry.timeout, origin, ("application", "timeout")) / 1000
    https_url = next((url for url in entry.urls if url.startswith("https")), "")
    tls = client_tls(https_url, entry.tls, ("application", "tls"), origin=origin)
    with open_listeners(
        document.process.bind_address, document.process.metrics_bind_address
    ) as listeners:
        async with AsyncExitStack() as stack:
            admin_socket = None
            if Path(ADMIN_FOLDER).is_dir():  # noqa: ASYNC240 - nothing is served yet
                admin_socket = open_unix_listener(ADMIN_SOCKET)
                stack.enter_context(admin_socket.socket)
            client = CallbackClient(
                timeout_s=timeout_s,
                token_file=entry.token_file,
                tls=tls,
                server_name=entry.tls.server_name,
            )
            await stack.enter_async_context(client)
            proxy = ProxySocket(proxy_socket) if proxy_socket else None
            application = ApplicationClient(entry, client, log=log, proxy=proxy)
            controller = await stack.enter_async_context(
                open_controller(
                    document, loaded.settings, environment, machine=system, origin=origin
                )
            )
            application.register(controller, timeout_s=timeout_s)
            handlers = _handlers(controller, loaded, system, application)
            if isinstance(application.requests, ProxyCounter):
                application.requests.is_draining = lambda: handlers.hook.is_draining
            server = SidecarServer(
                controller, application, handlers, grace_s=loaded.grace_s, log=log
            )

            def on_reload(reloaded: MemberConfiguration) -> None:
                handlers.configuration = reloaded.value
                handlers.registry = _registry(controller, reloaded.settings, application.requests)

            reload_task = asyncio.create_task(
                watch_configuration(config, loaded, controller, on_reload=on_reload, log=log)
            )
            try:
                return await server.run(listeners, admin_socket)
            finally:
                reload_task.cancel()


def _handlers(
    controller: ReplicaController,
    loaded: MemberConfiguration,
    system: SystemServices,
    application: ApplicationClient,
) -> SidecarHandlers:
    requests = application.requests
    entry = loaded.document.process
    read_pod, marker = None, None
    if pod := pod_client(loaded.document, controller.identity, system.log):
        read_pod = pod.read_for_hook
        marker = PodMarker(pod, requests, wall_clock=system.calendar, log=system.log)
    return SidecarHandlers(
        controller,
        loaded.value,
        registry=_registry(controller, loaded.settings, requests),
        token_file=entry.token_file,
        prestop_on_metrics=entry.prestop_on_metrics,
        log=system.log,
        requests=requests,
        drain=application.drain,
        read_pod=read_pod,
        marker=marker,
        grace_s=loaded.grace_s,
    )


def _registry(
    controller: ReplicaController, settings: ReplicaSettings, requests: RequestCounter | None
) -> CollectorRegistry:
    """Build the registry. Of its application's load, a sidecar knows only the requests."""
    observers = Observers(MachineClock())
    if requests is not None:
        observers.add(LOAD_METRIC, lambda: requests.load)
    return build_registry(
        settings,
        controller.identity,
        snapshot=controller.snapshot,
        observers=observers,
        calendar=MachineWallClock(),
    )
