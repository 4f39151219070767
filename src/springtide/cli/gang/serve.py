"""Turns the flags of `gang run` and `gang volcano` into a service, connects, and serves."""

import socket
from collections.abc import Callable
from functools import partial

import msgspec
from msgspec.structs import replace

from springtide.apps.gang_scheduler.context import GangContext, GangSettings
from springtide.apps.gang_scheduler.server import standalone_service, volcano_service
from springtide.cli.exit_codes import USAGE, CommandError
from springtide.cli.flags import ConnectionFlags, Flags
from springtide.cli.serving import ServerLogger, read_config_document, run_server
from springtide.edge import kube
from springtide.edge.json_log import JsonLogger, Log
from springtide.edge.machine import (
    MachineClock,
    MachineWallClock,
    random_bytes,
)
from springtide.model.gang_job import GangConfig
from springtide.runtime.leader_election import LeaderElectionConfig
from springtide.runtime.service import Service, open_listeners, serve, shutdown_event
from springtide.state.informers import ClusterInformers
from springtide.wire.ascend.init_params import near_misses, read_volcano_config


class ServerFlags(Flags, frozen=True):
    """The flags that `gang run` and `gang volcano` share."""

    scheduler_name: str
    namespace: str
    connection: ConnectionFlags
    config: str | None
    persist_cache: bool
    address: str
    pre_pull_limit: int


class StandaloneFlags(ServerFlags, frozen=True):
    preempt: bool
    reclaim: bool
    enqueue: bool
    move_replicas: bool
    leader_elect: bool


class VolcanoFlags(ServerFlags, frozen=True):
    metrics_address: str


def run_standalone(flags: StandaloneFlags) -> None:
    """Schedule until SIGTERM or SIGINT."""
    settings = replace(
        _settings(flags),
        preempts=flags.preempt,
        reclaims=flags.reclaim,
        enqueues=flags.enqueue,
        moves_replicas=flags.move_replicas,
    )
    election = LeaderElectionConfig(
        namespace=settings.namespace,
        name=settings.scheduler_name,
        identity=f"{socket.gethostname()}_{random_bytes(8).hex()}",
        is_beside=False,
    )
    service = partial(standalone_service, election=election if flags.leader_elect else None)
    run_server(partial(_serve, flags, settings, service, groups_workloads=True))


def run_volcano(flags: VolcanoFlags) -> None:
    """Serve Volcano's requests until SIGTERM or SIGINT."""
    run_server(
        partial(
            _serve, flags, _settings(flags), volcano_service, metrics_address=flags.metrics_address
        )
    )


def _settings(flags: ServerFlags) -> GangSettings:
    config = _read_config(flags.config) if flags.config else GangConfig()
    return GangSettings(
        scheduler_name=flags.scheduler_name,
        namespace=flags.namespace,
        config=replace(config, pre_pulls_max=flags.pre_pull_limit),
        persists_cache=flags.persist_cache,
    )


def _read_config(path: str) -> GangConfig:
    _, value = read_config_document(path)
    if not isinstance(value, dict) or value.keys().isdisjoint(
        {"actions", "tiers", "configurations"}
    ):
        raise CommandError(
            f"{path}: expected the content of volcano-scheduler.conf, with init-params under "
            "`configurations`.",
            USAGE,
        )
    text = msgspec.json.encode(value).decode()
    config, errors = read_volcano_config(text)
    if errors:
        raise CommandError(f"{path}: {errors[0]}", USAGE)
    for miss in near_misses(text):
        JsonLogger(MachineWallClock())("configuration", level="warning", message=f"{path}: {miss}")
    return config


async def _serve(
    flags: ServerFlags,
    settings: GangSettings,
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
                    gang_scheduler=settings.scheduler_name if groups_workloads else "",
                    with_victim_owners=True,
                ),
                settings=settings,
                clock=MachineClock(),
                wall_clock=MachineWallClock(),
                log=log,
            )
            await serve(service(context), listeners, shutdown_event(), log=log)
