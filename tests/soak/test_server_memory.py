"""Servers started through the installed executable do not grow.

SOAK_CONNECTIONS and SOAK_PODS change the sizes; `-s` shows the measurements.
"""

import json
import os
import socket
from contextlib import ExitStack, suppress

import pytest

from tests.e2e.support.controlplane import MISSING, all_programs, control_plane
from tests.e2e.support.extender_process import EXECUTABLE
from tests.support.fakes.prometheus_api import prometheus
from tests.support.harness.ports import free_port
from tests.support.harness.simulation_server import CLIENT, SimulationPki
from tools.soak import resident_mib, soak

CONNECTIONS = int(os.environ.get("SOAK_CONNECTIONS", "50000"))
PODS = int(os.environ.get("SOAK_PODS", "20000"))
WARM_UP = 3000
GROWTH_MIB_MAX = 4
"""A leak of 100 bytes a connection, or 450 bytes a pod, exceeds this at full size."""
BATCH = 50
"""Connections opened at once. One of them uses TLS, if the server does."""

pytestmark = [pytest.mark.linux, pytest.mark.timeout(3600)]


@pytest.fixture(scope="module")
def programs():
    return all_programs() or pytest.skip(MISSING)


@pytest.fixture(scope="module")
def plane(programs, tmp_path_factory):
    with control_plane(programs, tmp_path_factory.mktemp("control-plane")) as running:
        yield running


def servers(plane, pki, metrics_url, plain_port, tls_port):
    """Return the arguments and the configuration of each server."""
    cluster = f"--kubeconfig={plane.kubeconfig('admin')}"
    plain = {"bindAddress": f"127.0.0.1:{plain_port}"}
    tls = {"certFile": pki.files.certificate, "keyFile": pki.files.key}
    both = {
        "bindAddress": f"127.0.0.1:{tls_port}",
        "metricsBindAddress": plain["bindAddress"],
        "tls": tls,
    }
    source = {"prometheus": {"url": metrics_url}}
    simulation = {
        **both,
        "identities": [CLIENT],
        "tokenReview": {"enabled": True},
        "liveNodes": True,
    }
    executor = {
        "kind": "ReplicasExecutorConfiguration",
        "workload": "chat",
        "bounds": {"min": 1, "max": 2},
        "stateDirectory": str(pki.folder / "state"),
        "executor": {"process": {"command": ["true", "{index}"]}},
        "source": source,
    }
    member = {
        "kind": "ReplicasConfiguration",
        "workload": {
            "name": "chat",
            "kind": "StatefulSet",
            "service": "chat",
            "environment": "prod",
        },
        "controller": {"enabled": True},
        "replicas": {"min": 1, "max": 2},
        "store": {"etcd": {"endpoints": [plane.layout.etcd_url]}},
        "process": {**plain, "metricsBindAddress": ""},
    }
    return {
        "extender": (["extender", cluster], {"kind": "ExtenderConfiguration", **both}),
        "simulation": (
            ["extender", "--simulation-only", cluster],
            {"kind": "ExtenderConfiguration", "simulation": simulation},
        ),
        "adapter": (
            ["replicas", "adapter", cluster],
            {"kind": "ReplicasAdapterConfiguration", **both, **source},
        ),
        "guard": (
            ["replicas", "guard", cluster],
            {"kind": "ReplicasGuardConfiguration", **both, **source},
        ),
        "executor": (["replicas", "execute"], executor | plain),
        "member": (["replicas", "run", "--name=chat-0"], member | source),
    }


def probe(port, count=1, tls=None):
    """Send probes, each on a new connection as the kubelet does, and then read the responses."""
    with suppress(ConnectionRefusedError), ExitStack() as stack:
        responses = []
        for _ in range(count):
            connection = stack.enter_context(socket.create_connection(("127.0.0.1", port), 60))
            connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            if tls:
                connection = stack.enter_context(
                    tls.wrap_socket(connection, server_hostname="localhost")
                )
            connection.sendall(b"GET /healthz HTTP/1.1\r\nHost: x\r\nConnection: close\r\n\r\n")
            responses.append(stack.enter_context(connection.makefile("rb")))
        return all(response.read().startswith(b"HTTP/1.1 200") for response in responses)
    return False


@pytest.mark.parametrize(
    "name", ["extender", "simulation", "adapter", "guard", "executor", "member"]
)
def test_memory_is_flat_over_many_connections(name, plane, tmp_path):
    pki, plain_port, tls_port = SimulationPki(tmp_path), free_port(), free_port()
    tls = None if name in {"executor", "member"} else pki.anonymous()

    def memory_after(connections):
        for _ in range(connections // BATCH):
            assert probe(plain_port, BATCH - 1)
            assert probe(tls_port if tls else plain_port, tls=tls)
        return resident_mib(plane.processes.process_id(name))

    with prometheus() as metrics:
        arguments, config = servers(plane, pki, metrics.url, plain_port, tls_port)[name]
        path = tmp_path / "config.json"
        path.write_text(json.dumps({"apiVersion": "springtide.io/v1alpha1", **config}))
        plane.processes.start(name, [EXECUTABLE, *arguments, f"--config={path}"])
        try:
            plane.processes.wait_until(lambda: probe(plain_port), "up", name=name, timeout_s=90)
            before, after = memory_after(WARM_UP), memory_after(CONNECTIONS)
        finally:
            plane.processes.stop(name)

    print(f"{name}: {before:.1f} to {after:.1f} MiB over {CONNECTIONS:,} connections")  # noqa: T201
    assert after - before < GROWTH_MIB_MAX


def test_the_extender_is_flat_over_the_second_half_of_many_pods(programs, tmp_path):
    result = soak(programs, tmp_path, pods=PODS, log=print)

    halfway, *later = result.memory_mib[len(result.memory_mib) // 2 - 1 :]
    assert max(later) - halfway < GROWTH_MIB_MAX
