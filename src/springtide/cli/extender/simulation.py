"""Starts the simulation service, alone or as a subprocess of the extender."""

import asyncio
import os
import sys
from collections.abc import Mapping
from contextlib import AsyncExitStack
from functools import partial
from typing import Any, Final, NamedTuple

from springtide.apps.extender import setup
from springtide.apps.simulation.access import ReviewToken, SimulationClocks
from springtide.apps.simulation.dispatch import ContextFactory, context_factory
from springtide.apps.simulation.live_nodes import LiveNodeCache
from springtide.apps.simulation.server import SimulationServer
from springtide.apps.simulation.settings import SimulationSettings, build_settings
from springtide.cli.exit_codes import USAGE, CommandError
from springtide.cli.serving import ServerLogger, load_certificates, run_server
from springtide.edge import files, kube
from springtide.edge.json_log import Log
from springtide.edge.machine import (
    MachineClock,
    MachineWallClock,
    random_bytes,
    utc_offset_s,
)
from springtide.edge.serving import ServerCertificates
from springtide.engine.devices.config import DeviceConfigError
from springtide.engine.extender import DeviceScheduler
from springtide.model.device_profile import DeviceProfile
from springtide.runtime.service import open_listeners, shutdown_event
from springtide.state.devices.config_keys import ignored_keys
from springtide.wire import documents
from springtide.wire.config.extender import ExtenderDocument, parse_timeouts
from springtide.wire.config.simulation import SimulationEntry, check_simulation
from springtide.wire.errors import DocumentError, InvalidDocumentError
from springtide.wire.origin import Origin

SESSION_ID_BYTES: Final = 16
PARENT_CHECK_S: Final = 1.0
NICENESS: Final = 10

DeviceConfig = Mapping[str, object] | None


class SimulationSetup(NamedTuple):
    """The validated configuration of a simulation server."""

    entry: SimulationEntry
    settings: SimulationSettings
    new_context: ContextFactory
    profiles: tuple[DeviceProfile, ...]
    certificates: ServerCertificates
    connection_options: kube.ConnectionOptions | None
    scheduler: DeviceScheduler | None = None
    warnings: tuple[str, ...] = ()


def prepare(
    document: ExtenderDocument,
    *,
    origin: Origin,
    config: tuple[DeviceConfig, str],
    options: Mapping[str, Any],
) -> SimulationSetup:
    """Validate the configuration and load its files. Raises `CommandError`."""
    entry = document.simulation
    assert entry is not None
    try:
        check_simulation(entry, origin=origin)
        timeouts = parse_timeouts(document, origin=origin)
        # The parent has already waited out the shutdown delay for both processes.
        shutdown_delay_s = 0.0 if "simulation_parent" in options else timeouts.shutdown_delay_s
        settings = build_settings(entry, origin=origin, leave_s=shutdown_delay_s)
        policies = setup.parse_policies(document, origin=origin)
    except InvalidDocumentError as error:
        raise CommandError(str(error), USAGE) from error
    profiles = _profiles(entry)
    new_context = context_factory(
        config[0], policies, node_selector=document.node_selector, bounds=settings.bounds
    )
    _validate_profiles(new_context, profiles, config[1])
    connection_options = None
    if _watches_profiles(entry) or entry.token_review.enabled or entry.live_nodes:
        connection_options = kube.ConnectionOptions(
            kubeconfig=options.get("kubeconfig", ""),
            context=options.get("context", ""),
            timeout_s=timeouts.request_s,
            log=ServerLogger(options["verbosity"]),
        )
    scheduler = None
    if entry.live_nodes:
        environment = setup.HostEnvironment(utc_offset_s=utc_offset_s())
        scheduler = setup.build_scheduler(
            document, config[0], origin=origin, config_source=config[1], environment=environment
        )
    tls = entry.tls
    certificates = load_certificates(tls.cert_file, tls.key_file, tls.client_ca_file)
    warnings = tuple(key.warning for key in ignored_keys(config[0]))
    return SimulationSetup(
        entry,
        settings,
        new_context,
        profiles,
        certificates,
        connection_options,
        scheduler,
        warnings,
    )


def _validate_profiles(
    new_context: ContextFactory, profiles: tuple[DeviceProfile, ...], config_source: str
) -> None:
    """Fail on an invalid device configuration or a profile with an unknown vendor."""
    try:
        context = new_context(profiles)
    except DeviceConfigError as error:
        raise CommandError(f"{config_source}: {error}", USAGE) from error
    if context.left_out:
        names = ", ".join(profile.name for profile in context.left_out)
        raise CommandError(
            f"The device profiles {names} use a vendor that is not in the device configuration. "
            "Correct spec.devices[].vendor, or configure the vendor.",
            USAGE,
        )


def serve(prepared: SimulationSetup, *, parent: int | None) -> None:
    """Serve until SIGTERM or SIGINT, or until the `parent` process exits."""
    if parent is not None:
        os.nice(NICENESS)
    run_server(partial(_serve, prepared, parent))


async def _serve(prepared: SimulationSetup, parent: int | None, log: Log) -> None:
    # A parent has the same configuration, and logs these itself.
    if parent is None:
        for message in prepared.warnings:
            log("configuration", level="warning", field="deviceConfig", message=message)
    stop = shutdown_event()
    clock, wall_clock = MachineClock(), MachineWallClock()
    async with AsyncExitStack() as stack:
        listeners = stack.enter_context(
            open_listeners(
                prepared.entry.bind_address,
                prepared.entry.metrics_bind_address,
                prepared.certificates,
            )
        )
        connection = watch = live_nodes = None
        if prepared.connection_options is not None:
            connection = await stack.enter_async_context(
                await kube.connect(prepared.connection_options)
            )
            watcher = kube.ReadOnlyWatcher(connection, timing=kube.machine_timing())
            watch = watcher.follow if _watches_profiles(prepared.entry) else None
            if prepared.scheduler is not None:
                live_nodes = LiveNodeCache(
                    prepared.scheduler, watcher, wall_clock=wall_clock, log=log
                )
        server = SimulationServer(
            prepared.new_context,
            settings=prepared.settings,
            clocks=SimulationClocks(clock, wall_clock),
            make_name=lambda: random_bytes(SESSION_ID_BYTES).hex(),
            log=log,
            review=_review(prepared.entry, connection),
            live_nodes=live_nodes,
        )
        parent_watch = asyncio.create_task(_watch_parent(parent, stop))
        await server.run(listeners, stop, profiles=prepared.profiles, follow=watch)
        parent_watch.cancel()


async def _watch_parent(parent: int | None, stop: asyncio.Event) -> None:
    if parent is None:
        return
    while os.getppid() == parent:  # noqa: ASYNC110 - there is no event for it
        await asyncio.sleep(PARENT_CHECK_S)
    stop.set()


def _review(entry: SimulationEntry, connection: kube.KubeConnection | None) -> ReviewToken | None:
    if connection is None or not entry.token_review.enabled:
        return None
    return kube.TokenReviews(connection, audiences=entry.token_review.audiences).user


def _watches_profiles(entry: SimulationEntry) -> bool:
    return entry.watch_profiles and not entry.profile_files


def _profiles(entry: SimulationEntry) -> tuple[DeviceProfile, ...]:
    """Load the profile files. Raises `CommandError`."""
    try:
        decoded = documents.decode(files.read(entry.profile_files, sys.stdin.buffer))
    except DocumentError as error:
        raise CommandError(str(error), USAGE) from error
    if entry.profile_files and not decoded.profiles:
        raise CommandError(
            f"{', '.join(entry.profile_files)}: no DeviceProfile was found; add one, or remove "
            "profileFiles.",
            USAGE,
        )
    return decoded.profiles
