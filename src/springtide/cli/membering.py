"""What `springtide replicas run` does: reads its configuration, joins the store, and serves until it is drained."""

import asyncio
from contextlib import AsyncExitStack
from functools import partial
from typing import Final

from prometheus_client import CollectorRegistry

from springtide.apps.replicas import Application, Process, Surface
from springtide.cli.endings import DENIED, UNREACHABLE, USAGE, Ended
from springtide.cli.serving import run_server
from springtide.edge import http, store
from springtide.edge.http import Calling
from springtide.edge.lines import Log
from springtide.edge.machine import MachineCalendar, MachineClock, SeededRng, noise
from springtide.edge.serving import CannotListen
from springtide.model.replicas.settings import ReplicaSettings
from springtide.replicas import ReplicaController
from springtide.replicas.configuration import (
    MemberConfiguration,
    read_configuration,
    watch_configuration,
)
from springtide.replicas.opening import Here, Machine, opened
from springtide.replicas.registering import registry
from springtide.runtime.service import open_listeners
from springtide.wire.crd.replica_times import whole_ms
from springtide.wire.errors import InvalidDocument

HELD: Final = 1
"""The exit code of a member that ended while it still held something."""

Configured = MemberConfiguration
configured = read_configuration


def run(config: str, here: Here) -> None:
    """Run one member until it is told to stop and drained, or end the command."""
    try:
        found = configured(config)
    except InvalidDocument as fault:
        raise Ended(str(fault), USAGE) from fault
    try:
        was_drained = run_server(partial(_run, config, found, here))
    except (InvalidDocument, CannotListen, http.Unusable) as fault:
        raise Ended(str(fault), USAGE) from fault
    except store.Denied as fault:
        raise Ended(str(fault), DENIED) from fault
    except store.StoreFault as fault:
        raise Ended(str(fault), UNREACHABLE) from fault
    if not was_drained:
        raise Ended("This member ended while it still held something.", HELD)


async def _run(config: str, found: Configured, here: Here, log: Log) -> bool:
    machine = Machine(
        clock=MachineClock(), calendar=MachineCalendar(), rng=SeededRng(noise()), log=log
    )
    found.log_warnings(log)
    document, origin = found.document, found.origin
    entry = document.application
    timeout_s = whole_ms(entry.timeout, origin, ("application", "timeout")) / 1000
    with open_listeners(
        document.process.bind_address, document.process.metrics_bind_address
    ) as listeners:
        async with AsyncExitStack() as stack:
            calling = Calling(timeout_s=timeout_s, token_file=entry.token_file)
            application = Application(entry, await stack.enter_async_context(calling), log=log)
            controller = await stack.enter_async_context(
                opened(document, found.settings, here, machine=machine, origin=origin)
            )
            application.join(controller, timeout_s=timeout_s)
            surface = _surface(controller, found, machine)
            process = Process(controller, application, surface, grace_s=found.grace_s, log=log)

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


def _surface(controller: ReplicaController, found: Configured, machine: Machine) -> Surface:
    entry = found.document.process
    return Surface(
        controller,
        found.value,
        registry=_registry(controller, found.settings),
        token_file=entry.token_file,
        prestop_on_metrics=entry.prestop_on_metrics,
        log=machine.log,
    )


def _registry(controller: ReplicaController, settings: ReplicaSettings) -> CollectorRegistry:
    """Return what this member knows; of the application's load a process beside it knows nothing."""
    return registry(
        settings,
        controller.identity,
        snapshot=controller.snapshot,
        observers=None,
        calendar=MachineCalendar(),
    )
