"""The example's room server on the real kubelet, deployed by the guides' own commands."""

import asyncio
import json
import logging
import os
import random
import re
import shutil
import subprocess
import time
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import Final

import yaml

from tests.e2e.support.commands import Object
from tests.e2e.support.kubelet.configuration import IMAGE, image_archive
from tests.e2e.support.kubelet.node import PYTHON_FOLDERS
from tests.e2e.support.replicas.monitoring_crds import install_monitoring_crds
from tests.e2e.support.service_proxy import relay
from tests.e2e.support.serving import manifests, prometheus
from tests.e2e.support.serving.cluster import ServingCluster, serving_cluster, skip_reason
from tests.e2e.support.serving.endpoints import EndpointWatch
from tests.e2e.support.serving.room_clients import Room
from tests.e2e.support.serving.servers import HAPROXY
from tests.e2e.support.serving.workload import CTR, ServingWorkload
from tests.support.harness.polling import eventually
from tests.support.harness.rollout_guide import ROOT, Shell, commands

PORT: Final = 8080
STEP_S: Final = 600
_APPLY: Final = " | kubectl apply -f -"


def rooms_skip_reason(*, has_prometheus: bool = True) -> str:
    if shutil.which("go") is None:
        return "There is no go to build the room server: install it."
    return skip_reason(HAPROXY, has_prometheus=has_prometheus)


@contextmanager
def rooms_cluster(folder: Path, *, has_prometheus: bool = True) -> Iterator[ServingCluster]:
    """Run a cluster whose node has two releases of the room server's image."""
    program = folder / "room-server"
    subprocess.run(
        ["go", "build", "-trimpath", "-buildvcs=false", "-o", program, "."],
        cwd=ROOT / "examples" / "room-server",
        env=os.environ | {"CGO_ENABLED": "0"},
        check=True,
    )
    with serving_cluster(HAPROXY, folder, has_prometheus=has_prometheus) as cluster:
        if has_prometheus:
            install_monitoring_crds(cluster.node.plane)
        for tag in (1, 2):
            archive = image_archive(f"registry.invalid/chat:{tag}", program, [program.name])
            cluster.node.import_image(archive)
        yield cluster


class RoomsWorkload(ServingWorkload):
    """`service_calls` counts the connections to the Service, which only servers make here."""

    def __init__(self, cluster: ServingCluster, folder: Path, name: str = "chat") -> None:
        super().__init__(cluster, "StatefulSet")
        self.name = name
        self.endpoints = EndpointWatch(self.plane, name)
        self.rooms: list[Room] = []
        self.service_calls = 0
        kubeconfig = str(self.plane.kubeconfig("admin"))
        self.shell = Shell(folder, KUBECONFIG=kubeconfig, HOME=str(folder))
        self.edit("chat.yaml", "http://prometheus.monitoring:9090", prometheus.URL)
        for file in ("statefulset.yaml", "service.yaml"):
            self.edit(file, ": chat", f": {name}")
        self.edit("statefulset.yaml", "CHAT_", f"{name.upper()}_")
        self._watch = cluster.host_loop.start(self.endpoints.run())

    def delete(self) -> None:
        # The watch's TLS connection closes only while its loop still runs.
        self._watch.cancel()
        super().delete()

    def edit(self, file: str, old: str, new: str) -> None:
        path = self.shell.folder / file
        assert old in path.read_text()
        path.write_text(path.read_text().replace(old, new))

    def run(self, command: str) -> str:
        """Run a guide's command, and stand in for what this cluster lacks."""
        match command.split():
            case ["springtide", "replicas", "inject", *_]:
                return self._inject(command)
            case ["kubectl", "exec", pod, "-c", container, "--", "springtide", *arguments]:
                return self.execute(pod, container, *manifests.SPRINGTIDE, *arguments)
            case _:
                return self.shell.run(command, timeout_s=STEP_S)

    def follow(self, guide: Path, heading: str) -> str:
        """Run the commands under a heading, and return their output."""
        lines = commands(guide.read_text("utf-8"), heading)
        assert lines, heading
        return "".join(self.run(re.sub(r"\bchat\b(?!\.)", self.name, line)) for line in lines)

    def kill_server(self, pod: str) -> None:
        task = self.container_id(pod, self.name)
        self.cluster.node.sandbox.run(*CTR, "tasks", "kill", "--signal=SIGKILL", task)

    def route_service(self) -> None:
        """Serve the Service's address inside the node, in place of kube-proxy."""
        address = self.kubectl("get", "service", self.name, "-o=jsonpath={.spec.clusterIP}")
        self.cluster.node.sandbox.run(
            "busybox", "ip", "address", "add", f"{address}/32", "dev", "lo"
        )
        loop = self.cluster.node_loop
        loop.start(loop.run(asyncio.start_server(self._forward, address, PORT)).serve_forever())

    def open_rooms(self, pod: str, count: int) -> list[Room]:
        rooms = [Room() for _ in range(count)]
        for room in rooms:
            self.cluster.node_loop.start(room.run(f"http://{self.endpoints.routes()[pod]}:{PORT}"))
        eventually(
            lambda: [room.loss for room in rooms if not room.heard], lambda silent: not silent
        )
        self.rooms += rooms
        return rooms

    def rooms_on(self, pod: str) -> list[Room]:
        address = self.pods()[pod]["status"]["podIP"]
        return [room for room in self.rooms if f"//{address}:" in room.url and not room.has_ended]

    def losses(self) -> list[str]:
        return [room.loss for room in self.rooms if room.loss]

    def _inject(self, command: str) -> str:
        assert command.endswith(_APPLY)
        output = self.shell.run(command.removesuffix(_APPLY).replace("IMAGE", IMAGE))
        objects = {item["kind"]: item for item in yaml.safe_load_all(output)}
        _mount_springtide(objects[self.kind]["spec"]["template"]["spec"])
        if monitor := objects.get("PodMonitor"):
            self.cluster.prometheus.scrape(monitor)
        return self.kubectl("apply", "-f", "-", text="\n".join(map(json.dumps, objects.values())))

    async def _forward(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        self.service_calls += 1
        with suppress(OSError, asyncio.CancelledError):
            if addresses := list(self.endpoints.routes().values()):
                await relay(reader, writer, PORT, random.choice(addresses))
        writer.close()


@contextmanager
def moving(
    workload: RoomsWorkload,
    stage: str,
    *,
    rooms: list[Room] | None = None,
    pods: int,
    may_use_service: bool = False,
) -> Iterator[None]:
    """Check that these rooms, or else all, move in the block, and that none is lost."""
    moves = {room: room.moves for room in rooms or workload.rooms if not room.has_ended}
    service_calls, start_s = workload.service_calls, time.monotonic()
    yield
    workload.wait_for_pods(pods)
    assert workload.losses() == [], stage
    assert moves, stage
    assert all(room.moves > before for room, before in moves.items()), stage
    # The server's last resort would hide a sidecar that names no peers, or wrong ones.
    assert may_use_service or workload.service_calls == service_calls, stage
    assert all(state.ready for state in workload.endpoints.history if state.at_s > start_s), stage
    logging.getLogger(__name__).info(
        "%s: %d rooms moved in %.0f s", stage, len(moves), time.monotonic() - start_s
    )


def end_rooms(rooms: list[Room]) -> None:
    for room in rooms:
        room.should_end = True
    eventually(lambda: [room.has_ended or room.loss for room in rooms], all)


def mount_from_node(pod: Object, container: Object, *paths: str) -> None:
    for index, path in enumerate(paths):
        name = f"host-{index}"
        pod.setdefault("volumes", []).append({"name": name, "hostPath": {"path": path}})
        mount = {"name": name, "mountPath": path, "readOnly": True}
        container.setdefault("volumeMounts", []).append(mount)


def _mount_springtide(pod: Object) -> None:
    """Give the sidecar what Springtide's image would bring."""
    _, sidecar = pod["containers"]
    sidecar["command"] = manifests.SPRINGTIDE
    sidecar["env"].append({"name": "PYTHONPATH", "value": manifests.PYTHON_PATH})
    sidecar["securityContext"]["runAsUser"] = 65532
    mount_from_node(pod, sidecar, *sorted({"/usr", "/lib", "/lib64", *PYTHON_FOLDERS}))
