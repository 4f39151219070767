"""Runs `springtide extender`: loads the configuration, connects and serves."""

import asyncio
import os
import socket
import sys
from collections.abc import Mapping
from functools import partial
from typing import Any, Final, NamedTuple

import msgspec
import uvloop

from springtide.apps.extender import ExtenderClocks, ExtenderServer, ExtenderSettings, setup
from springtide.apps.extender.setup import startup_warnings
from springtide.apps.extender_access import RestrictedAccess
from springtide.apps.simulation.access import SimulationClocks
from springtide.cli.exit_codes import USAGE, CommandError
from springtide.cli.extender import simulation_process
from springtide.cli.extender.device_flags import flag_sections
from springtide.cli.serving import ServerLogger, load_certificates, read_config_document, run_server
from springtide.edge import files, kube
from springtide.edge.json_log import Log
from springtide.edge.kube.authorization import Authorizer
from springtide.edge.kube.service_proxy import WHY_ACCOUNT
from springtide.edge.machine import (
    MachineClock,
    MachineWallClock,
    random_bytes,
    utc_offset_s,
)
from springtide.edge.serving import ServerCertificates
from springtide.engine.extender import DeviceScheduler
from springtide.runtime.leader_election import LeaderElectionConfig
from springtide.runtime.service import freeze_heap_after, open_listeners, shutdown_event
from springtide.state.registry import default_device_config
from springtide.wire.config.extender import (
    ExtenderDocument,
    TlsEntry,
    check_access,
    parse_timeouts,
    read_extender,
)
from springtide.wire.errors import InvalidDocumentError
from springtide.wire.origin import Origin

COMMAND_LINE: Final = "the command line"
_FIELDS: Final = {
    "address": "bind_address",
    "extender_bind": "extender_bind_address",
    "metrics_address": "metrics_bind_address",
    "scheduler_name": "scheduler_name",
    "node_policy": "node_scheduler_policy",
    "device_policy": "gpu_scheduler_policy",
    "force_overwrite_default_scheduler": "force_overwrite_default_scheduler",
    "enable_ascend": "enable_ascend",
    "enable_iluvatar": "enable_iluvatar",
    "legacy_metrics": "legacy_metrics",
    "device_config_file": "device_config_file",
}
"""Options that map directly to a configuration field."""


class ExtenderSetup(NamedTuple):
    scheduler: DeviceScheduler
    settings: ExtenderSettings
    election: LeaderElectionConfig | None
    connection_options: kube.ConnectionOptions


def serve(path: str, options: Mapping[str, Any]) -> None:
    """Serve until SIGTERM or SIGINT. Raises `CommandError`."""
    origin, document = _document(path, options)
    if document.simulation is not None:
        # Imported late: otherwise the extender has no use for the memory that it takes.
        from springtide.cli.extender import simulation as simulation_server  # noqa: PLC0415

        if not options.get("simulation_only"):
            _check_ports(document.extender_bind_address, document.simulation.bind_address)
        # Validate the section here even if a subprocess serves it.
        config = _device_config(document, origin, options)
        simulation_setup = simulation_server.prepare(
            document, origin=origin, config=config, options=options
        )
        if options.get("simulation_only"):
            simulation_server.serve(simulation_setup, parent=options.get("simulation_parent"))
            return
    run_server(
        partial(_serve, document, _prepare(document, origin, options), options),
        loop_factory=uvloop.new_event_loop,
    )


def _check_ports(extender_address: str, simulation_address: str) -> None:
    """Fail now, because the simulation subprocess would only be restarted again and again."""
    port = simulation_address.rpartition(":")[2]
    if port != "0" and extender_address.endswith(f":{port}"):
        raise CommandError(
            f"--extender-bind and the simulation service both use port {port}. "
            "Set --simulation-address to another one.",
            USAGE,
        )


async def _serve(
    document: ExtenderDocument, prepared: ExtenderSetup, options: Mapping[str, Any], log: Log
) -> None:
    wall_clock = MachineWallClock()
    clock = MachineClock()
    timing = kube.machine_timing()
    with open_listeners(
        document.bind_address,
        document.metrics_bind_address,
        _certificates(document.tls),
        private_address=document.extender_bind_address,
    ) as listeners:
        async with (
            await kube.connect(prepared.connection_options) as connection,
            simulation_process.run_subprocess(document, options, log),
        ):
            for field, message in startup_warnings(
                document, prepared.settings, host=listeners.calls.host
            ):
                log("configuration", level="warning", field=field, message=message)
            guard = None
            if document.access.mode == "restricted":
                review = kube.TokenReviews(connection, audiences=(WHY_ACCOUNT,)).user
                guard = RestrictedAccess(
                    document.access, SimulationClocks(clock, wall_clock), review=review
                )
            server = ExtenderServer(
                kube.KubeCluster(connection, timing=timing),
                prepared.scheduler,
                settings=prepared.settings,
                clocks=ExtenderClocks(clock, wall_clock),
                log=log,
                candidacy=prepared.election,
                guard=guard,
                authorize=Authorizer(connection, clock=clock).authorize,
                watchdog=kube.LeaseWatchdog(connection, timing=timing, log=log),
            )
            freeze_task = asyncio.create_task(freeze_heap_after(server.driver.ready))
            await server.run(listeners, shutdown_event())
            freeze_task.cancel()


def _document(config: str, options: Mapping[str, Any]) -> tuple[Origin, ExtenderDocument]:
    """Return the configuration file with the command-line overrides applied."""
    origin, document = (
        _file(config) if config else (Origin(source=COMMAND_LINE), ExtenderDocument())
    )
    overrides = {field: options[name] for name, field in _FIELDS.items() if name in options}
    if "node_label_selector" in options:
        overrides["node_selector"] = _labels(options["node_label_selector"])
    for name in ("node_lock_timeout", "node_lock_retry_timeout", "request_timeout"):
        # A request timeout of 0 is HAMi's default, and keeps ours.
        if name in options and (options[name] or name != "request_timeout"):
            overrides[name] = f"{options[name]:.9f}s"
    if "device_config_file" in overrides:
        overrides["device_config"] = None
    # Validate the flags separately, so that errors are not attributed to the file.
    parse_timeouts(
        msgspec.structs.replace(ExtenderDocument(), **overrides), origin=Origin(source=COMMAND_LINE)
    )
    merged = msgspec.structs.replace(
        document,
        **overrides,
        tls=_tls(document.tls, options),
        access=_override(document.access, options, {"access_mode": "mode"}),
        simulation=simulation_process.merge_options(
            document.simulation, options, is_standalone=bool(options.get("simulation_only"))
        ),
        leader_election=_override(
            document.leader_election,
            options,
            {
                "leader_elect": "enabled",
                "leader_elect_resource_name": "name",
                "leader_elect_resource_namespace": "namespace",
            },
        ),
    )
    check_access(merged, origin=origin)
    return origin, merged


def _file(config: str) -> tuple[Origin, ExtenderDocument]:
    origin, value = read_config_document(config)
    return origin, read_extender(value, origin=origin)


def _tls(tls: TlsEntry, options: Mapping[str, Any]) -> TlsEntry:
    names = {"cert_file": "cert_file", "key_file": "key_file", "client_ca_file": "client_ca_file"}
    return _override(tls, options, names)


def _override[PartT: msgspec.Struct](
    part: PartT, options: Mapping[str, Any], names: Mapping[str, str]
) -> PartT:
    overrides = {field: options[name] for name, field in names.items() if name in options}
    return msgspec.structs.replace(part, **overrides)


def _labels(text: str) -> dict[str, str]:
    labels = {}
    for pair in filter(None, (item.strip() for item in text.split(","))):
        key, equals, value = pair.partition("=")
        if not equals or not key:
            raise CommandError(f'--node-label-selector: expected key=value, got "{pair}".', USAGE)
        labels[key] = value
    return labels


def _prepare(
    document: ExtenderDocument, origin: Origin, options: Mapping[str, Any]
) -> ExtenderSetup:
    environment = setup.HostEnvironment(
        pod_name=os.environ.get("POD_NAME", ""),
        pod_namespace=os.environ.get("POD_NAMESPACE", ""),
        host=socket.gethostname(),
        run=random_bytes(8).hex(),
        utc_offset_s=utc_offset_s(),
    )
    config, config_source = _device_config(document, origin, options)
    try:
        settings = setup.build_settings(document, config, origin=origin, environment=environment)
        scheduler = setup.build_scheduler(
            document,
            config,
            origin=origin,
            config_source=config_source,
            environment=environment,
        )
        election = setup.leader_election_config(document, origin=origin, environment=environment)
    except (InvalidDocumentError, setup.InvalidSetupError) as error:
        raise CommandError(str(error), USAGE) from error
    connection_options = kube.ConnectionOptions(
        kubeconfig=options.get("kubeconfig", ""),
        context=options.get("context", ""),
        timeout_s=settings.deadlines.request_s,
        log=ServerLogger(options["verbosity"]),
    )
    return ExtenderSetup(scheduler, settings, election, connection_options)


def _device_config(
    document: ExtenderDocument, origin: Origin, options: Mapping[str, Any]
) -> tuple[Mapping[str, object] | None, str]:
    config: Mapping[str, object] | None = document.device_config
    name = f"{origin.label}: deviceConfig"
    if document.device_config_file:
        source = files.read((document.device_config_file,), sys.stdin.buffer)[0]
        config, name = setup.parse_device_config(source.data, source.name), source.name
    switches = {"vnpus": document.enable_ascend, "iluvatars": document.enable_iluvatar}
    changes: dict[str, object] = {key: [] for key, is_on in switches.items() if is_on is False}
    base = config or default_device_config()
    for key, flags in flag_sections(options).items():
        if isinstance(section := base.get(key) or {}, dict):
            # As in HAMi, a device configuration overrides the flags.
            changes[key] = flags | section if config else section | flags
    return {**base, **changes} if changes else config, name


def _certificates(tls: TlsEntry) -> ServerCertificates | None:
    if tls.cert_file and tls.key_file:
        return load_certificates(tls.cert_file, tls.key_file, tls.client_ca_file)
    if tls.client_ca_file:
        raise CommandError(
            "clientCAFile requires TLS; set --cert-file and --key-file, or remove it.",
            USAGE,
        )
    return None
