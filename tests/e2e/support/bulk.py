"""Concurrent creation of many nodes and pods for load tests."""

import asyncio
import json
import re
import threading
import urllib.request
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from http.client import HTTPSConnection
from typing import Final
from urllib.parse import urlsplit

from springtide.edge.kube import ConnectionOptions, InformerTiming, KubeCluster, connect
from springtide.edge.machine import MachineClock, SeededRng
from tests.e2e.support.commands import Object
from tests.e2e.support.controlplane import ControlPlane
from tests.e2e.support.node_fleet import BackgroundLoop, RunningFleet, running_fleet
from tests.e2e.support.objects import NODES
from tests.support.fakes.kubernetes.api_objects import node_object
from tests.support.fakes.kubernetes.device_plugin import pending_annotations
from tests.support.fakes.kubernetes.live_fleet import gpu_node, now
from tests.support.harness.polling import eventually

NODE_GRACE_S: Final = 3_600
"""These nodes send no heartbeats."""
THREADS: Final = 4
_NODE_LEASES: Final = "/apis/coordination.k8s.io/v1/namespaces/kube-node-lease/leases"
_SUCCESS: Final = (200, 201)
_SAMPLE: Final = re.compile(r"^(\w+)(?:\{(.*)\})? (\S+)$", re.MULTILINE)


def create_nodes(plane: ControlPlane, count: int) -> None:
    """Create nodes with eight registered cards, and wait until they are schedulable."""
    create_all(plane, NODES, [_node(name) for name in node_names(count)])
    eventually(lambda: _tainted_count(plane), lambda tainted: tainted == 0)


@contextmanager
def running_nodes(plane: ControlPlane, count: int) -> Iterator[RunningFleet]:
    """Create the nodes of `create_nodes`, and run their kubelets and device plugins."""
    create_nodes(plane, count)
    nodes = [gpu_node(name) for name in node_names(count)]
    with running_fleet(plane, nodes, beat_s=NODE_GRACE_S) as fleet:
        eventually(lambda: len(plane.request("GET", _NODE_LEASES)["items"]), lambda n: n == count)
        yield fleet


def node_names(count: int) -> list[str]:
    return [f"node-{number:04}" for number in range(count)]


def create_all(plane: ControlPlane, path: str, bodies: Sequence[Object]) -> None:
    """Create objects in one collection."""
    send_all(plane, "POST", [(path, body) for body in bodies])


def send_all(plane: ControlPlane, method: str, requests: Sequence[tuple[str, Object]]) -> None:
    """Send each body to its path from several threads, each with a connection of its own."""
    remaining = iter([(path, json.dumps(body).encode()) for path, body in requests])
    errors: list[bytes] = []
    lock = threading.Lock()

    def work() -> None:
        address = urlsplit(plane.url)
        assert address.hostname is not None
        connection = HTTPSConnection(address.hostname, address.port, context=plane.trust)
        headers = {"Authorization": "Bearer admin-token", "Content-Type": "application/json"}
        while True:
            with lock:
                request = next(remaining, None)
            if request is None:
                break
            connection.request(method, *request, headers)
            response = connection.getresponse()
            text = response.read()
            if response.status not in _SUCCESS:
                errors.append(text)
        connection.close()

    threads = [threading.Thread(target=work) for _ in range(THREADS)]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join()
    assert not errors, errors[0]


@contextmanager
def admin_cluster(plane: ControlPlane) -> Iterator[tuple[KubeCluster, BackgroundLoop]]:
    """Connect as the administrator on a background event loop."""
    with BackgroundLoop() as background:
        connection = background.run(
            connect(ConnectionOptions(kubeconfig=plane.kubeconfig("admin")))
        )
        timing = InformerTiming(clock=MachineClock(), rng=SeededRng(1), pause=asyncio.sleep)
        try:
            yield KubeCluster(connection, timing=timing), background
        finally:
            background.run(connection.__aexit__(None, None, None))


def metrics(port: int) -> dict[str, float]:
    """Scrape the extender's metrics."""
    with urllib.request.urlopen(f"http://127.0.0.1:{port}/metrics", timeout=30) as response:
        return samples(response.read().decode())


def samples(text: str) -> dict[str, float]:
    """Parse exposition text into values by series."""
    return {
        f"{name}{{{labels}}}" if labels else name: float(value)
        for name, labels, value in _SAMPLE.findall(text)
    }


def _node(name: str) -> Object:
    fake = gpu_node(name)
    node = node_object(fake, when=now())
    node["metadata"]["annotations"] = pending_annotations(fake.devices, {}, when="")
    return node


def _tainted_count(plane: ControlPlane) -> int:
    """Return the number of tainted nodes."""
    nodes = plane.request("GET", NODES)["items"]
    return sum(bool(node["spec"].get("taints")) for node in nodes)
