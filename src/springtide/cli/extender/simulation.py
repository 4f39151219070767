"""Starts the simulation service, alone or as a subprocess of the extender.

A separate process keeps large simulations from delaying scheduling. It reads its configuration from
standard input, runs at low priority and exits with its parent.
"""

import asyncio
import os
import sys
from collections.abc import AsyncIterator, Mapping
from contextlib import AsyncExitStack, asynccontextmanager, suppress
from functools import partial
from typing import Any, Final, NamedTuple

import msgspec
from msgspec.structs import replace

from springtide.apps import simulation
from springtide.apps.extender import setup
from springtide.apps.simulation.dispatch import ContextFactory
from springtide.cli.exit_codes import USAGE, CommandError
from springtide.cli.serving import load_certificates, run_server
from springtide.edge import files, kube, supervisor
from springtide.edge.json_log import Log
from springtide.edge.machine import (
    MachineClock,
    MachineWallClock,
    SeededRng,
    random_bytes,
    random_seed,
    utc_offset_s,
)
from springtide.edge.serving import ServerCertificates
from springtide.engine.devices.config import DeviceConfigError
from springtide.engine.extender import DeviceScheduler
from springtide.model.device_profile import DeviceProfile
from springtide.runtime.service import open_listeners, shutdown_event
from springtide.wire import documents
from springtide.wire.config.extender import ExtenderDocument, parse_timeouts
from springtide.wire.config.simulation import SimulationEntry, check_simulation
from springtide.wire.errors import DocumentError, InvalidDocumentError
from springtide.wire.origin import Origin

NAME_BYTES: Final = 16
PARENT_CHECK_S: Final = 1.0
NICENESS: Final = 10

_TLS: Final = {
    "simulation_cert_file": "cert_file",
    "simulation_key_file": "key_file",
    "simulation_client_ca_file": "client_ca_file",
}
_FIELDS: Final = {
    "simulation_bind_address": "bind_address",
    "simulation_identity": "identities",
    "simulation_live_nodes": "live_nodes",
    "profile_file": "profile_files",
}
DeviceConfig = Mapping[str, object] | None


class SimulationSetup(NamedTuple):
    """The validated configuration of a simulation server."""

    entry: SimulationEntry
    settings: simulation.SimulationSettings
    make: ContextFactory
    profiles: tuple[DeviceProfile, ...]
    certificates: ServerCertificates
    access: kube.ConnectionOptions | None
    live: DeviceScheduler | None = None


def merge_options(
    entry: SimulationEntry | None, options: Mapping[str, Any], *, is_alone: bool
) -> SimulationEntry | None:
    """Apply command-line overrides to the section; return None if simulation is off."""
    tls = {field: options[name] for name, field in _TLS.items() if name in options}
    overrides = {field: options[name] for name, field in _FIELDS.items() if name in options}
    if entry is None and not (tls or overrides or is_alone):
        return None
    entry = entry or SimulationEntry()
    return replace(entry, **overrides, tls=replace(entry.tls, **tls))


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
        times = parse_timeouts(document, origin=origin)
        # The parent has already waited out the shutdown delay for both processes.
        leave_s = 0.0 if "simulation_parent" in options else times.leave_s
        settings = simulation.build_settings(entry, origin=origin, leave_s=leave_s)
        policies = setup.parse_policies(document, origin=origin)
    except InvalidDocumentError as error:
        raise CommandError(str(error), USAGE) from error
    profiles = _profiles(entry)
    make = simulation.context_factory(
        config[0], policies, node_selector=document.node_selector, bounds=settings.bounds
    )
    _validate_profiles(make, profiles, config[1])
    access = None
    if _watches(entry) or entry.token_review.enabled or entry.live_nodes:
        access = kube.ConnectionOptions(
            kubeconfig=options.get("kubeconfig", ""),
            context=options.get("context", ""),
            timeout_s=times.request_s,
        )
    live = None
    if entry.live_nodes:
        here = setup.HostEnvironment(utc_offset_s=utc_offset_s())
        live = setup.build_scheduler(
            document, config[0], origin=origin, config_source=config[1], whereabouts=here
        )
    tls = entry.tls
    certificates = load_certificates(tls.cert_file, tls.key_file, tls.client_ca_file)
    return SimulationSetup(entry, settings, make, profiles, certificates, access, live)


def _validate_profiles(
    make: ContextFactory, profiles: tuple[DeviceProfile, ...], config_source: str
) -> None:
    """Fail on an invalid device configuration or a profile with an unknown vendor."""
    try:
        context = make(profiles)
    except DeviceConfigError as error:
        raise CommandError(f"{config_source}: {error}", USAGE) from error
    if context.left_out:
        names = ", ".join(each.name for each in context.left_out)
        raise CommandError(
            f"The device profiles {names} use a vendor that is not in the device configuration. "
            "Correct spec.devices[].vendor, or configure the vendor.",
            USAGE,
        )


def serve(plan: SimulationSetup, *, parent: int | None) -> None:
    """Serve until SIGTERM or SIGINT, or until the `parent` process exits."""
    if parent is not None:
        os.nice(NICENESS)
    run_server(partial(_serve, plan, parent))


async def _serve(plan: SimulationSetup, parent: int | None, log: Log) -> None:
    stop = shutdown_event()
    clock, calendar = MachineClock(), MachineWallClock()
    async with AsyncExitStack() as stack:
        listeners = stack.enter_context(
            open_listeners(
                plan.entry.bind_address, plan.entry.metrics_bind_address, plan.certificates
            )
        )
        connection = follow = live_nodes = None
        if plan.access is not None:
            connection = await stack.enter_async_context(await kube.connect(plan.access))
            waiting = kube.InformerTiming(
                clock=clock, rng=SeededRng(random_seed()), pause=asyncio.sleep
            )
            watcher = kube.ReadOnlyWatcher(connection, waiting=waiting)
            follow = watcher.follow if _watches(plan.entry) else None
            if plan.live is not None:
                live_nodes = simulation.LiveNodeCache(
                    plan.live, watcher, calendar=calendar, log=log
                )
        process = simulation.SimulationServer(
            plan.make,
            settings=plan.settings,
            times=simulation.SimulationClocks(clock, calendar),
            make_name=lambda: random_bytes(NAME_BYTES).hex(),
            log=log,
            review=_review(plan.entry, connection),
            live_nodes=live_nodes,
        )
        watching = asyncio.create_task(_watch_parent(parent, stop))
        await process.run(listeners, stop, profiles=plan.profiles, follow=follow)
        watching.cancel()


@asynccontextmanager
async def run_subprocess(
    document: ExtenderDocument, options: Mapping[str, Any], log: Log
) -> AsyncIterator[None]:
    """Supervise a simulation subprocess during the block, if one is configured."""
    if document.simulation is None:
        yield
        return
    named = {"--kubeconfig": "kubeconfig", "--context": "context"}
    cluster = [f"{option}={options[name]}" for option, name in named.items() if name in options]
    command = [
        sys.executable, "-P", "-m", "springtide", "extender", "--simulation-only", "--config=-",
        f"--simulation-parent={os.getpid()}", *cluster,
    ]  # fmt: skip

    def ended(code: int, wait_s: float) -> None:
        log("simulation_ended", is_fault=True, code=code, again_s=wait_s)

    supervision = asyncio.create_task(
        supervisor.supervise(command, msgspec.json.encode(document), ended=ended)
    )
    try:
        yield
    finally:
        supervision.cancel()
        with suppress(asyncio.CancelledError):
            await supervision


async def _watch_parent(parent: int | None, stop: asyncio.Event) -> None:
    if parent is None:
        return
    while os.getppid() == parent:  # noqa: ASYNC110 - there is no event for it
        await asyncio.sleep(PARENT_CHECK_S)
    stop.set()


def _review(
    entry: SimulationEntry, connection: kube.KubeConnection | None
) -> simulation.ReviewToken | None:
    if connection is None or not entry.token_review.enabled:
        return None
    return kube.TokenReviews(connection, audiences=entry.token_review.audiences).user


def _watches(entry: SimulationEntry) -> bool:
    return entry.watch_profiles and not entry.profile_files


def _profiles(entry: SimulationEntry) -> tuple[DeviceProfile, ...]:
    """Load the profile files. Raises `CommandError`."""
    try:
        found = documents.decode(files.read(entry.profile_files, sys.stdin.buffer))
    except DocumentError as error:
        raise CommandError(str(error), USAGE) from error
    if entry.profile_files and not found.profiles:
        raise CommandError(
            f"{', '.join(entry.profile_files)}: no DeviceProfile was found; add one, or remove "
            "profileFiles.",
            USAGE,
        )
    return found.profiles
