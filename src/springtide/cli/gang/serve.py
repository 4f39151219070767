"""Turns the flags of `gang run` and `gang volcano` into a service, connects, and serves."""

import socket
from collections.abc import Callable
from functools import partial
from pathlib import Path

import msgspec

from springtide.apps.gang_scheduler.context import GangContext
from springtide.apps.gang_scheduler.server import standalone_service, volcano_service
from springtide.cli.exit_codes import USAGE, CommandError
from springtide.cli.flags import ConnectionFlags, Flags
from springtide.cli.serving import ServerLogger, read_config_document, run_server
from springtide.edge import kube
from springtide.edge.json_log import JsonLogger, Log
from springtide.edge.machine import MachineClock, MachineWallClock, random_bytes
from springtide.model.gang_config import SETTING_KEYS, VOLCANO_CONFIG_KEY, GangConfig
from springtide.runtime.leader_election import LeaderElectionConfig
from springtide.runtime.service import Service, open_listeners, serve, shutdown_event
from springtide.state.informers import ClusterInformers
from springtide.wire.gang_config import parse_config, with_flags


class ServerFlags(Flags, frozen=True):
    """The flags that `gang run` and `gang volcano` share."""

    scheduler_name: str
    namespace: str
    connection: ConnectionFlags
    config: str | None
    settings: dict[str, str]
    address: str


class StandaloneFlags(ServerFlags, frozen=True):
    leader_elect: bool


class VolcanoFlags(ServerFlags, frozen=True):
    metrics_address: str


def run_standalone(flags: StandaloneFlags) -> None:
    """Schedule until SIGTERM or SIGINT."""
    election = LeaderElectionConfig(
        namespace=flags.namespace,
        name=flags.scheduler_name,
        identity=f"{socket.gethostname()}_{random_bytes(8).hex()}",
        is_beside=False,
    )
    service = partial(standalone_service, election=election if flags.leader_elect else None)
    run_server(partial(_serve, flags, _config(flags), service, groups_workloads=True))


def run_volcano(flags: VolcanoFlags) -> None:
    """Serve Volcano's requests until SIGTERM or SIGINT."""
    config = _config(flags)
    if config.moves_replicas:
        raise CommandError("move-replicas works only with `gang run`; remove it.", USAGE)
    address = flags.metrics_address
    run_server(partial(_serve, flags, config, volcano_service, metrics_address=address))


def _config(flags: ServerFlags) -> GangConfig:
    """Return the settings in `--config`, as the flags override them."""
    path = flags.config
    config, errors, near_misses = parse_config(_read_data(Path(path)) if path else {})
    if errors:
        raise CommandError(f"{path}: {errors[0]}", USAGE)
    for miss in near_misses:
        JsonLogger(MachineWallClock())("configuration", level="warning", message=f"{path}: {miss}")
    return with_flags(config, flags.settings)


def _read_data(path: Path) -> dict[str, str]:
    """Return the data of a mounted ConfigMap. A single file stands for its Volcano configuration."""
    files = [path / key for key in (VOLCANO_CONFIG_KEY, *SETTING_KEYS)]
    if data := {
        file.name: file.read_text("utf-8-sig", "replace") for file in files if file.is_file()
    }:
        return data
    _, value = read_config_document(str(path))
    return {VOLCANO_CONFIG_KEY: msgspec.json.encode(value).decode()}


async def _serve(
    flags: ServerFlags,
    config: GangConfig,
    service: Callable[[GangContext], Service],
    log: Log,
    metrics_address: str = "",
    *,
    groups_workloads: bool = False,
) -> None:
    options = flags.connection.to_options(ServerLogger)
    with open_listeners(flags.address, metrics_address) as listeners:
        async with kube.open_cluster(options) as cluster:
            context = GangContext(
                cluster=cluster,
                informers=ClusterInformers(
                    cluster,
                    log=log,
                    with_preferences=True,
                    gang_scheduler=flags.scheduler_name if groups_workloads else "",
                    with_victim_owners=True,
                ),
                scheduler_name=flags.scheduler_name,
                namespace=flags.namespace,
                config=config,
                clock=MachineClock(),
                wall_clock=MachineWallClock(),
                log=log,
            )
            await serve(service(context), listeners, shutdown_event(), log=log)
