"""Implementation of `springtide replicas adapter`."""

from contextlib import AsyncExitStack
from functools import partial

from springtide.cli.exit_codes import USAGE, CommandError
from springtide.cli.serving import ServerLogger, load_certificates, read_config_document, run_server
from springtide.edge import kube
from springtide.edge.http.tls_config import client_tls
from springtide.edge.json_log import Log
from springtide.edge.machine import MachineClock, MachineWallClock
from springtide.replicas.apps.adapter import AdapterClocks, AdapterServer, AdapterSettings
from springtide.replicas.apps.adapter.settings import adapter_settings
from springtide.replicas.apps.adapter.upstream import UpstreamClient, UpstreamConfig
from springtide.replicas.prometheus import PrometheusClient, PrometheusConfig
from springtide.replicas.prometheus.client import prometheus_config
from springtide.replicas.wire.config.adapter import AdapterDocument, UpstreamEntry, read_adapter
from springtide.runtime.service import open_listeners, shutdown_event
from springtide.wire.config.sections import seconds
from springtide.wire.errors import InvalidDocumentError
from springtide.wire.origin import Origin


def serve(config: str, *, kubeconfig: str, context: str, verbosity: int = 0) -> None:
    origin, document = _document(config)
    try:
        settings = adapter_settings(document, origin=origin)
        prometheus = prometheus_config(document.prometheus, origin=origin)
        upstream_config = (
            None if document.upstream is None else _upstream_config(document.upstream, origin)
        )
    except InvalidDocumentError as error:
        raise CommandError(str(error), USAGE) from error
    cluster = kube.ConnectionOptions(
        kubeconfig=kubeconfig,
        context=context,
        timeout_s=settings.deadlines.request_s,
        log=ServerLogger(verbosity),
    )
    run_server(
        partial(
            _serve,
            document,
            settings,
            cluster=cluster,
            prometheus=prometheus,
            upstream_config=upstream_config,
        )
    )


async def _serve(
    document: AdapterDocument,
    settings: AdapterSettings,
    log: Log,
    *,
    cluster: kube.ConnectionOptions,
    prometheus: PrometheusConfig,
    upstream_config: UpstreamConfig | None,
) -> None:
    certificates = load_certificates(document.tls.cert_file, document.tls.key_file)
    async with AsyncExitStack() as stack:
        listeners = stack.enter_context(
            open_listeners(document.bind_address, document.metrics_bind_address, certificates)
        )
        connection = await stack.enter_async_context(await kube.connect(cluster))
        upstream = None
        if upstream_config is not None:
            upstream = await stack.enter_async_context(UpstreamClient(upstream_config))
        server = AdapterServer(
            connection,
            await stack.enter_async_context(PrometheusClient(prometheus)),
            settings=settings,
            clocks=AdapterClocks(MachineClock(), MachineWallClock()),
            log=log,
            upstream=upstream,
        )
        await server.run(listeners, shutdown_event())


def _document(config: str) -> tuple[Origin, AdapterDocument]:
    origin, value = read_config_document(config)
    return origin, read_adapter(value, origin=origin)


def _upstream_config(entry: UpstreamEntry, origin: Origin) -> UpstreamConfig:
    return UpstreamConfig(
        url=entry.url,
        timeout_s=seconds(entry.timeout, ("upstream", "timeout"), origin=origin),
        token_file=entry.token_file,
        server_name=entry.tls.server_name,
        tls=client_tls(entry.url, entry.tls, ("upstream", "tls"), origin=origin),
    )
