"""What `springtide replicas run` does: reads its configuration, joins the store, and serves until it is drained."""

import asyncio
from contextlib import AsyncExitStack
from functools import partial
from typing import Final

from prometheus_client import CollectorRegistry

from springtide.cli.exit_codes import DENIED, UNREACHABLE, USAGE, CommandError
from springtide.cli.serving import run_server
from springtide.edge import http
from springtide.edge.http import CallbackClient
from springtide.edge.json_log import Log
from springtide.edge.machine import MachineClock, MachineWallClock, SeededRng, random_seed
from springtide.edge.serving import ListenError
from springtide.replicas import ReplicaController, store
from springtide.replicas.apps.sidecar import ApplicationClient, SidecarHandlers, SidecarServer
from springtide.replicas.member.collector import build_registry
from springtide.replicas.member.configuration import (
    MemberConfiguration,
    read_configuration,
    watch_configuration,
)
from springtide.replicas.member.factory import PodEnvironment, SystemServices, open_controller
from springtide.replicas.model.settings import ReplicaSettings
from springtide.replicas.wire.config.durations import parse_ms
from springtide.runtime.service import open_listeners
from springtide.wire.errors import InvalidDocumentError

NOT_DRAINED: Final = 1
"""The exit code of a member that ended while it still held something."""

Configured = MemberConfiguration
configured = read_configuration


def run(config: str, here: PodEnvironment) -> None:
    """Run one member until it is told to stop and drained, or end the command."""
    try:
        found = configured(config)
    except InvalidDocumentError as fault:
        raise CommandError(str(fault), USAGE) from fault
    try:
        was_drained = run_server(partial(_run, config, found, here))
    except (InvalidDocumentError, ListenError, http.HttpConfigError) as fault:
        raise CommandError(str(fault), USAGE) from fault
    except store.StoreDeniedError as fault:
        raise CommandError(str(fault), DENIED) from fault
    except store.StoreError as fault:
        raise CommandError(str(fault), UNREACHABLE) from fault
    if not was_drained:
        raise CommandError("This member ended while it still held something.", NOT_DRAINED)


async def _run(config: str, found: Configured, here: PodEnvironment, log: Log) -> bool:
    machine = SystemServices(
        clock=MachineClock(), calendar=MachineWallClock(), rng=SeededRng(random_seed()), log=log
    )
    found.log_warnings(log)
    document, origin = found.document, found.origin
    entry = document.application
    timeout_s = parse_ms(entry.timeout, origin, ("application", "timeout")) / 1000
    with open_listeners(
        document.process.bind_address, document.process.metrics_bind_address
    ) as listeners:
        async with AsyncExitStack() as stack:
            calling = CallbackClient(timeout_s=timeout_s, token_file=entry.token_file)
            application = ApplicationClient(
                entry, await stack.enter_async_context(calling), log=log
            )
            controller = await stack.enter_async_context(
                open_controller(document, found.settings, here, machine=machine, origin=origin)
            )
            application.join(controller, timeout_s=timeout_s)
            surface = _handlers(controller, found, machine)
            process = SidecarServer(
                controller, application, surface, grace_s=found.grace_s, log=log
            )

            def show(running: Configured) -> None:
                surface.configuration = running.value
                surface.registry = _registry(controller, running.settings)

            reloading = asyncio.create_task(
                watch_configuration(config, found, controller, on_reload=show, log=log)
            )
            try:
                return await process.run(listeners)
            finally:
                reloading.cancel()


def _handlers(
    controller: ReplicaController, found: Configured, machine: SystemServices
) -> SidecarHandlers:
    entry = found.document.process
    return SidecarHandlers(
        controller,
        found.value,
        registry=_registry(controller, found.settings),
        token_file=entry.token_file,
        prestop_on_metrics=entry.prestop_on_metrics,
        log=machine.log,
    )


def _registry(controller: ReplicaController, settings: ReplicaSettings) -> CollectorRegistry:
    """Return what this member knows; of the application's load a process beside it knows nothing."""
    return build_registry(
        settings,
        controller.identity,
        snapshot=controller.snapshot,
        observers=None,
        calendar=MachineWallClock(),
    )
