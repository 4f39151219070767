"""A cluster for one server: a real kubelet, the HPA controller, Prometheus and our adapter or KEDA."""

import asyncio
import shutil
import socket
from collections.abc import Awaitable, Callable, Iterator
from contextlib import ExitStack, contextmanager, suppress
from pathlib import Path
from typing import Final

import msgspec

from tests.e2e.support.commands import Object, PlaneOptions
from tests.e2e.support.controlplane import MISSING, ControlPlane, all_programs, control_plane
from tests.e2e.support.kubelet.configuration import NODE_IP
from tests.e2e.support.kubelet.node import KUBELET_USER, RealNode, real_node
from tests.e2e.support.kubelet.sandbox import unavailable
from tests.e2e.support.node_fleet import BackgroundLoop
from tests.e2e.support.rbac import grant
from tests.e2e.support.replicas import autoscaling
from tests.e2e.support.replicas.pod_watch import PodWatch, watching
from tests.e2e.support.service_proxy import relay
from tests.e2e.support.serving import keda, prometheus
from tests.e2e.support.serving.prometheus import NodePrometheus
from tests.e2e.support.serving.servers import (
    ECHO_PORT,
    INPUT_FILE,
    PROGRAM_FOLDER,
    PROXY_FOLDER,
    Server,
    echo,
)
from tools import kubectl, kubelet, servers

_OPTIONS: Final = PlaneOptions(
    has_controllers=True,
    mounts_tokens=True,
    users=autoscaling.ACCOUNT | KUBELET_USER,
    controller_flags=autoscaling.FAST_HPA_FLAGS,
)


class ServingCluster(msgspec.Struct, frozen=True, kw_only=True):
    """Runs one workload at a time. Sockets that `node_loop` opens are in the node's network."""

    server: Server
    node: RealNode
    prometheus: NodePrometheus
    pod_watch: PodWatch
    host_loop: BackgroundLoop
    node_loop: BackgroundLoop
    has_keda: bool
    has_prometheus: bool


def skip_reason(server: Server, *, has_keda: bool = False, has_prometheus: bool = True) -> str:
    """Return why this machine cannot run the cluster, or an empty string."""
    if reason := unavailable():
        return reason
    for program, reason in (
        (all_programs(), MISSING),
        (kubelet.find_programs(), kubelet.MISSING),
        (kubectl.find_kubectl(), kubectl.MISSING),
        (servers.find_server(server.name), servers.missing(server.name)),
    ):
        if program is None:
            return reason
    if has_prometheus and shutil.which(prometheus.NAME) is None:
        return "There is no prometheus: install it."
    if has_keda and not keda.is_built():
        return keda.MISSING
    return ""


@contextmanager
def serving_cluster(
    server: Server, folder: Path, *, has_keda: bool = False, has_prometheus: bool = True
) -> Iterator[ServingCluster]:
    """Run the cluster, with KEDA in place of our adapter if asked.

    Without Prometheus there is no adapter either. The caller checks `skip_reason` first.
    """
    programs = all_programs()
    assert programs is not None
    shared = {PROGRAM_FOLDER: servers.cache_dir(server.name)}
    if has_prometheus:
        prometheus_program = shutil.which(prometheus.NAME)
        assert prometheus_program is not None
        shared[prometheus.PROGRAM] = Path(prometheus_program)
    if haproxy := servers.find_server("haproxy"):
        shared[PROXY_FOLDER] = haproxy
    if has_keda:
        shared |= keda.shared_files()
    with ExitStack() as stack:
        plane = stack.enter_context(control_plane(programs, folder, _OPTIONS))
        node = stack.enter_context(real_node(plane, shared))
        node.sandbox.write(INPUT_FILE, server.input_file())
        cluster = ServingCluster(
            server=server,
            node=node,
            prometheus=NodePrometheus(node.sandbox),
            pod_watch=stack.enter_context(watching(plane)),
            host_loop=stack.enter_context(BackgroundLoop()),
            node_loop=stack.enter_context(BackgroundLoop()),
            has_keda=has_keda,
            has_prometheus=has_prometheus,
        )
        if has_prometheus:
            cluster.prometheus.start()
            cluster.pod_watch.listeners.append(cluster.prometheus.on_pod_event)
        backend = cluster.node_loop.run(_enter_node(node))
        stack.enter_context(serving(cluster.node_loop, backend, echo))
        if has_keda:
            port = stack.enter_context(_forwarding(cluster.node_loop, keda.ADAPTER_PORT))
            stack.enter_context(keda.running_keda(node, port))
        elif has_prometheus:
            # Our adapter runs on the host, beside the API server.
            port = stack.enter_context(_forwarding(cluster.node_loop, prometheus.PORT))
            _start_adapter(plane, f"http://127.0.0.1:{port}")
            stack.callback(plane.stop, "adapter")
        yield cluster


async def _enter_node(node: RealNode) -> socket.socket:
    """Move the running loop into the node's network, and return the echo server's socket there."""
    node.sandbox.join_network()
    return socket.create_server((NODE_IP, ECHO_PORT))


@contextmanager
def serving(
    background: BackgroundLoop,
    listener: socket.socket,
    handler: Callable[[asyncio.StreamReader, asyncio.StreamWriter], Awaitable[None]],
) -> Iterator[None]:
    server = background.run(asyncio.start_server(handler, sock=listener))
    try:
        yield
    finally:
        background.loop.call_soon_threadsafe(server.close)


@contextmanager
def _forwarding(node_loop: BackgroundLoop, node_port: int) -> Iterator[int]:
    """Yield a port of the host that leads to a port of the node."""

    async def forward(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        with suppress(OSError, asyncio.CancelledError):
            await relay(reader, writer, node_port, NODE_IP)
        writer.transport.abort()

    listener = socket.create_server(("127.0.0.1", 0))
    with serving(node_loop, listener, forward):
        yield listener.getsockname()[1]


def _start_adapter(plane: ControlPlane, prometheus_url: str) -> None:
    timing = {"refresh": "1s", "hold": "3s", "maxAge": "10s"}
    document: Object = {
        "kind": "ReplicasAdapterConfiguration",
        "prometheus": {"url": prometheus_url},
        "metrics": [
            {"name": autoscaling.EXPECTED, "role": "expected", **timing},
            {"name": autoscaling.STATEFUL, "role": "index", **timing},
        ],
    }
    grant(plane, autoscaling.DEPLOY / "replicas-adapter" / "rbac.yaml")
    autoscaling.register(plane, autoscaling.serve(plane, "adapter", document).port)
