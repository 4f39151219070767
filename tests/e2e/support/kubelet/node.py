"""Runs a real kubelet with containerd and runc in a sandbox, as a node of a test control plane.

The node has no route to the host. It reaches only the API server, through a relay.
"""

import asyncio
import json
import socket
import sys
from collections.abc import Iterator, Mapping
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, contextmanager, suppress
from pathlib import Path
from typing import Final

import msgspec
import pytest

from tests.e2e.support.commands import API_SERVICE_IP, Object
from tests.e2e.support.controlplane import ControlPlane
from tests.e2e.support.kubelet import configuration
from tests.e2e.support.kubelet.configuration import NODE, NODE_IP
from tests.e2e.support.kubelet.sandbox import PROGRAMS, Sandbox, sandbox, unavailable
from tests.e2e.support.node_fleet import BackgroundLoop
from tests.e2e.support.objects import readiness
from tests.e2e.support.service_proxy import relay
from tools.kubelet import MISSING, find_programs

KUBELET_USER: Final = {"kubelet": f'kubelet-token,system:node:{NODE},7,"system:nodes"'}
"""Pass as `PlaneOptions.users`."""
CA_FILE: Final = "/etc/kubernetes/ca.pem"
REPOSITORY: Final = Path(__file__).parents[4]
PYTHON_FOLDERS: Final = (sys.base_prefix, sys.prefix, f"{REPOSITORY}/src", f"{REPOSITORY}/tests")
"""The node has them at the same paths, so that it and its pods can run `sys.executable`."""


class RealNode(msgspec.Struct, frozen=True, kw_only=True):
    """A running node, whose name is `NODE`."""

    plane: ControlPlane
    sandbox: Sandbox

    def kubeconfig(self, user: str) -> str:
        """Write a kubeconfig in the node and return its path there."""
        path = f"/etc/kubernetes/{user}.json"
        self.sandbox.write(path, configuration.kubeconfig(user, CA_FILE))
        return path

    def import_image(self, archive: bytes) -> None:
        command = ("ctr", "--namespace=k8s.io", "images", "import", "--snapshotter=native", "-")
        self.sandbox.run(*command, stdin=archive)

    def start_kubelet(self) -> None:
        self.sandbox.start(
            "kubelet",
            "kubelet",
            f"--config={configuration.KUBELET_FILE}",
            f"--kubeconfig={self.kubeconfig('kubelet')}",
            f"--node-ip={NODE_IP}",
        )
        self.sandbox.wait_until("kubelet", lambda: readiness(self.plane).get(NODE) == "True")

    def output(self, pod: Object, container: str) -> list[str]:
        """Return the lines that a container has printed, in all its runs."""
        folder = "{namespace}_{name}_{uid}".format_map(pod["metadata"])
        logs = sorted(self.sandbox.path(f"/var/log/pods/{folder}/{container}").glob("*.log"))
        # Each line starts with a time, a stream and a flag.
        lines = (line for log in logs for line in log.read_text().splitlines())
        return ["".join(line.split(" ", 3)[3:]) for line in lines]


def node_programs() -> Path:
    """Return the directory with the kubelet and the runtime, or skip the test."""
    if reason := unavailable():
        pytest.skip(reason)
    return find_programs() or pytest.skip(MISSING)


@contextmanager
def real_node(
    plane: ControlPlane, shared: Mapping[str, Path] | None = None, *, disk_bytes: int = 0
) -> Iterator[RealNode]:
    """Run a node until it is Ready. `shared` maps paths in it to read-only files of the host.

    With `disk_bytes`, the kubelet reports a disk of that size, and evicts pods when it is full.
    """
    programs = node_programs()
    mounts = {PROGRAMS: programs, **{path: Path(path) for path in PYTHON_FOLDERS}, **(shared or {})}
    with sandbox(plane.processes, plane.layout.file("node"), mounts) as box:
        for path, content in {**configuration.FILES, CA_FILE: plane.ca_pem}.items():
            box.write(path, content)
        if disk_bytes:
            box.run("busybox", "mkdir", "/var/lib")
            box.run(
                "busybox", "mount", "-t", "tmpfs", "-o", f"size={disk_bytes}", "disk", "/var/lib"
            )
            box.write(configuration.KUBELET_FILE, json.dumps(configuration.KUBELET_WITH_DISK))
        box.run("busybox", "hostname", NODE)
        box.run("busybox", "ip", "link", "set", "lo", "up")
        for address in (NODE_IP, API_SERVICE_IP):
            box.run("busybox", "ip", "address", "add", f"{address}/32", "dev", "lo")
        with relay_to_host(box, (API_SERVICE_IP, 443), plane.layout.ports.api):
            node = RealNode(plane=plane, sandbox=box)
            box.start("containerd", "containerd")
            box.wait_until("containerd", box.path(configuration.RUNTIME_SOCKET).exists)
            node.import_image(configuration.work_image(programs / "busybox"))
            node.start_kubelet()
            yield node


@contextmanager
def relay_to_host(box: Sandbox, address: tuple[str, int], port: int) -> Iterator[None]:
    """Let an address in the node lead to a port on the host's loopback."""

    async def forward(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        with suppress(OSError, asyncio.CancelledError):
            await relay(reader, writer, port)
        writer.transport.abort()

    with ThreadPoolExecutor(1, initializer=box.join_network) as thread:
        listener = thread.submit(socket.create_server, address).result()
    with closing(listener), BackgroundLoop() as background:
        server = background.run(asyncio.start_server(forward, sock=listener))
        try:
            yield
        finally:
            background.loop.call_soon_threadsafe(server.close)
