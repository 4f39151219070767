"""Implementation of `springtide replicas run` in light mode."""

import os
import socket
from collections.abc import Sequence
from functools import partial

from springtide.cli.exit_codes import USAGE, CommandError
from springtide.cli.serving import run_server
from springtide.edge.http.callback_client import CallbackClient
from springtide.edge.json_log import Log
from springtide.edge.kube.connection import ConnectionOptions
from springtide.edge.kube.credentials import context_namespace
from springtide.edge.kube.factory import open_cluster
from springtide.edge.machine import MachineWallClock
from springtide.edge.serving import ListenError
from springtide.replicas.apps.sidecar.light import LightSidecar
from springtide.replicas.apps.sidecar.proxy_socket import ProxySocket
from springtide.replicas.member.pod_client import PodClient
from springtide.replicas.wire.config.durations import parse_ms
from springtide.replicas.wire.config.member import application_from_flags
from springtide.runtime.service import open_listeners, serve, shutdown_event
from springtide.wire.errors import InvalidDocumentError
from springtide.wire.origin import Origin


def run(
    urls: Sequence[str],
    gauges: Sequence[str],
    drain_url: str,
    *,
    address: str,
    name: str,
    namespace: str,
    drain_timeout_s: float | None,
    sets_cost: bool,
    proxy_socket: str,
) -> None:
    async def main(log: Log) -> None:
        stop = shutdown_event()
        entry = application_from_flags(urls, gauges, drain_url)
        timeout_s = parse_ms(entry.timeout, Origin(source="application"), ("timeout",)) / 1000
        pod = None
        if sets_cost:
            pod = PodClient(
                partial(open_cluster, ConnectionOptions()),
                name=name or socket.gethostname(),
                namespace=namespace or context_namespace("", "", os.environ) or "default",
                log=log,
            )
        with open_listeners(address) as listeners:
            async with CallbackClient(timeout_s=timeout_s) as client:
                sidecar = LightSidecar(
                    entry,
                    client,
                    pod,
                    stop=stop,
                    wall_clock=MachineWallClock(),
                    log=log,
                    drain_timeout_s=drain_timeout_s,
                    proxy=ProxySocket(proxy_socket) if proxy_socket else None,
                )
                await serve(sidecar.service(), listeners, stop, log=log)

    try:
        run_server(main)
    except (InvalidDocumentError, ListenError) as error:
        raise CommandError(str(error), USAGE) from error
