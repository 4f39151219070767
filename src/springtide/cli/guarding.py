"""What `springtide replicas guard` does: reads its configuration, connects, and serves until told to stop."""

from contextlib import AsyncExitStack
from functools import partial

from springtide.apps.adapter import Times
from springtide.apps.guard import Process, Settings, settings
from springtide.cli.endings import USAGE, Ended
from springtide.cli.serving import load_certificates, one_document, run_server
from springtide.edge import kube
from springtide.edge.lines import Log
from springtide.edge.machine import MachineCalendar, MachineClock
from springtide.edge.prometheus import Access, Prometheus
from springtide.edge.prometheus.configured import prometheus_access
from springtide.runtime.service import open_listeners, shutdown_event
from springtide.wire.crd.guard import GuardDocument, read_guard
from springtide.wire.errors import InvalidDocument


def serve(config: str, *, kubeconfig: str, context: str) -> None:
    """Serve until told to stop, or end the command."""
    origin, value = one_document(config)
    try:
        document = read_guard(value, origin=origin)
        chosen = settings(document, origin=origin)
        access = prometheus_access(document.prometheus, origin=origin)
    except InvalidDocument as fault:
        raise Ended(str(fault), USAGE) from fault
    cluster = kube.Access(
        kubeconfig=kubeconfig, context=context, timeout_s=chosen.deadlines.request_s
    )
    run_server(partial(_serve, document, chosen, cluster=cluster, access=access))


async def _serve(
    document: GuardDocument, chosen: Settings, log: Log, *, cluster: kube.Access, access: Access
) -> None:
    certificates = load_certificates(document.tls.cert_file, document.tls.key_file)
    async with AsyncExitStack() as stack:
        listeners = stack.enter_context(
            open_listeners(document.bind_address, document.metrics_bind_address, certificates)
        )
        process = Process(
            await stack.enter_async_context(await kube.connect(cluster)),
            await stack.enter_async_context(Prometheus(access)),
            settings=chosen,
            times=Times(MachineClock(), MachineCalendar()),
            log=log,
        )
        await process.run(listeners, shutdown_event())
