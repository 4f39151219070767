"""Implementation of `springtide replicas guard`."""

from contextlib import AsyncExitStack
from functools import partial

from springtide.cli.exit_codes import USAGE, CommandError
from springtide.cli.serving import ServerLogger, load_certificates, read_config_document, run_server
from springtide.edge import kube
from springtide.edge.json_log import Log
from springtide.edge.machine import MachineClock, MachineWallClock
from springtide.replicas.apps.adapter import AdapterClocks
from springtide.replicas.apps.guard import GuardServer, GuardSettings, guard_settings
from springtide.replicas.prometheus import PrometheusClient, PrometheusConfig
from springtide.replicas.prometheus.client import prometheus_config
from springtide.replicas.wire.config.guard import GuardDocument, read_guard
from springtide.runtime.service import open_listeners, shutdown_event
from springtide.wire.errors import InvalidDocumentError


def serve(config: str, *, kubeconfig: str, context: str, verbosity: int = 0) -> None:
    origin, value = read_config_document(config)
    try:
        document = read_guard(value, origin=origin)
        settings = guard_settings(document, origin=origin)
        prometheus = prometheus_config(document.prometheus, origin=origin)
    except InvalidDocumentError as error:
        raise CommandError(str(error), USAGE) from error
    cluster = kube.ConnectionOptions(
        kubeconfig=kubeconfig,
        context=context,
        timeout_s=settings.deadlines.request_s,
        log=ServerLogger(verbosity),
    )
    run_server(partial(_serve, document, settings, cluster=cluster, prometheus=prometheus))


async def _serve(
    document: GuardDocument,
    settings: GuardSettings,
    log: Log,
    *,
    cluster: kube.ConnectionOptions,
    prometheus: PrometheusConfig,
) -> None:
    certificates = load_certificates(document.tls.cert_file, document.tls.key_file)
    async with AsyncExitStack() as stack:
        listeners = stack.enter_context(
            open_listeners(document.bind_address, document.metrics_bind_address, certificates)
        )
        server = GuardServer(
            await stack.enter_async_context(await kube.connect(cluster)),
            await stack.enter_async_context(PrometheusClient(prometheus)),
            settings=settings,
            clocks=AdapterClocks(MachineClock(), MachineWallClock()),
            log=log,
        )
        await server.run(listeners, shutdown_event())
