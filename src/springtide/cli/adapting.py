"""What `springtide replicas adapter` does: reads its configuration, connects, and serves until told to stop."""

from contextlib import AsyncExitStack
from functools import partial

from springtide.apps.adapter import Process, Settings, Times
from springtide.apps.adapter.settings import settings
from springtide.apps.adapter.upstream import Other, Upstream
from springtide.cli.endings import USAGE, Ended
from springtide.cli.serving import load_certificates, one_document, run_server
from springtide.edge import kube
from springtide.edge.http.configured import client_tls
from springtide.edge.lines import Log
from springtide.edge.machine import MachineCalendar, MachineClock
from springtide.edge.prometheus import Access, Prometheus
from springtide.edge.prometheus.configured import prometheus_access
from springtide.runtime.service import open_listeners, shutdown_event
from springtide.wire.crd.adapter import AdapterDocument, UpstreamEntry, read_adapter, seconds
from springtide.wire.errors import InvalidDocument
from springtide.wire.origin import Origin


def serve(config: str, *, kubeconfig: str, context: str) -> None:
    """Serve until told to stop, or end the command."""
    origin, document = _document(config)
    try:
        chosen = settings(document, origin=origin)
        access = prometheus_access(document.prometheus, origin=origin)
        other = None if document.upstream is None else _other(document.upstream, origin)
    except InvalidDocument as fault:
        raise Ended(str(fault), USAGE) from fault
    cluster = kube.Access(
        kubeconfig=kubeconfig, context=context, timeout_s=chosen.deadlines.request_s
    )
    run_server(partial(_serve, document, chosen, cluster=cluster, access=access, other=other))


async def _serve(
    document: AdapterDocument,
    chosen: Settings,
    log: Log,
    *,
    cluster: kube.Access,
    access: Access,
    other: Other | None,
) -> None:
    certificates = load_certificates(document.tls.cert_file, document.tls.key_file)
    async with AsyncExitStack() as stack:
        listeners = stack.enter_context(
            open_listeners(document.bind_address, document.metrics_bind_address, certificates)
        )
        connection = await stack.enter_async_context(await kube.connect(cluster))
        upstream = None
        if other is not None:
            upstream = await stack.enter_async_context(Upstream(other))
        process = Process(
            connection,
            await stack.enter_async_context(Prometheus(access)),
            settings=chosen,
            times=Times(MachineClock(), MachineCalendar()),
            log=log,
            upstream=upstream,
        )
        await process.run(listeners, shutdown_event())


def _document(config: str) -> tuple[Origin, AdapterDocument]:
    origin, value = one_document(config)
    return origin, read_adapter(value, origin=origin)


def _other(entry: UpstreamEntry, origin: Origin) -> Other:
    return Other(
        url=entry.url,
        timeout_s=seconds(entry.timeout, ("upstream", "timeout"), origin=origin),
        token_file=entry.token_file,
        server_name=entry.tls.server_name,
        tls=client_tls(entry.url, entry.tls, ("upstream", "tls"), origin=origin),
    )
