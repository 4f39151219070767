"""A real kubelet pulls a waiting job's image if its disk has room, while deletion costs come and go."""

import gzip
import hashlib
import io
import json
import random
import sys
import tarfile
import threading
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

import pytest

from springtide.model.deletion_costs import COST_ANNOTATION
from springtide.wire.k8s.pull_pods import PULL_LABEL
from tests.e2e.support.commands import PlaneOptions
from tests.e2e.support.kubelet.configuration import NODE, work_image
from tests.e2e.support.kubelet.node import KUBELET_USER, node_programs, real_node
from tests.e2e.support.objects import PODS, a_pod
from tests.e2e.support.rbac import grant
from tests.e2e.support.volcano_cluster import USERS, chart_permissions
from tests.support.harness.polling import consistently, eventually
from tests.support.harness.ports import free_port

pytestmark = [pytest.mark.linux, pytest.mark.timeout(400)]

GPU = "nvidia.com/gpu"
MERGE = "application/merge-patch+json"
REGISTRY = "127.0.0.1:5000"
MANIFEST = "application/vnd.oci.image.manifest.v1+json"
SETS = "/apis/apps/v1/namespaces/default/replicasets"
NODES = "/api/v1/nodes"
EVENTS = "/api/v1/namespaces/default/events"
DISK_BYTES = 100 << 20


def image_blobs(program):
    """Return the blobs of an image with one compressed layer by digest, and its manifest as `1`."""
    with tarfile.open(fileobj=io.BytesIO(work_image(program))) as archive:
        config, layer = (archive.extractfile(name).read() for name in ("config.json", "layer.tar"))
    blobs = {}

    def store(data, media_type):
        digest = f"sha256:{hashlib.sha256(data).hexdigest()}"
        blobs[digest] = data
        return {"mediaType": media_type, "digest": digest, "size": len(data)}

    manifest = {
        "schemaVersion": 2,
        "mediaType": MANIFEST,
        "config": store(config, "application/vnd.oci.image.config.v1+json"),
        "layers": [store(gzip.compress(layer), "application/vnd.oci.image.layer.v1.tar+gzip")],
    }
    blobs["1"] = blobs[store(json.dumps(manifest).encode(), MANIFEST)["digest"]]
    return blobs


@contextmanager
def registry(node, images):
    """Serve blobs by repository on the node's own loopback interface. Yield those asked for."""
    requested = set()

    class Handler(BaseHTTPRequestHandler):
        def do_GET(self):
            *_, repository, _, reference = self.path.split("/")
            requested.add(repository)
            data = images.get(repository, {}).get(reference, b"")
            self.send_response(200 if data else 404)
            self.send_header("Content-Type", MANIFEST)
            self.send_header("Content-Length", str(len(data)))
            self.end_headers()
            self.wfile.write(data * (self.command == "GET"))

        do_HEAD = do_GET  # noqa: N815 - the name that the server looks up

        def handle(self):
            if self.rfile.peek(1)[:1] == b"\x16":  # The runtime tries TLS first.
                self.wfile.write(b"HTTP/1.0 400 Bad Request\r\n\r\n")
            else:
                super().handle()

    class Server(ThreadingHTTPServer):
        def server_bind(self):
            self.socket.bind(self.server_address)  # Without a look-up of the host's name.

    with ThreadPoolExecutor(1, initializer=node.sandbox.join_network) as thread:
        server = thread.submit(Server, ("127.0.0.1", 5000), Handler).result()
    with server:
        threading.Thread(target=server.serve_forever).start()
        try:
            yield requested
        finally:
            server.shutdown()


def gpu_pod(name, count, image=None):
    pod = a_pod(name, limits=({GPU: count},), schedulerName="springtide-gang")
    pod["spec"]["containers"][0]["image"] = image or pod["spec"]["containers"][0]["image"]
    return pod


def items(plane, path, selector=""):
    return plane.request("GET", f"{path}?labelSelector={selector}")["items"]


def run_replica(plane):
    """Give the node two GPUs, of which a replica takes one."""
    gpus = {"capacity": {GPU: "2"}, "allocatable": {GPU: "2"}}
    plane.request("PATCH", f"{NODES}/{NODE}/status", {"status": gpus}, content_type=MERGE)
    template = {"metadata": {"labels": {"app": "chat"}}, "spec": gpu_pod("chat", "1")["spec"]}
    template["spec"]["nodeName"] = NODE
    spec = {"replicas": 1, "selector": {"matchLabels": {"app": "chat"}}, "template": template}
    plane.create(SETS, {"metadata": {"name": "chat"}, "spec": spec})
    eventually(lambda: [p["status"]["phase"] for p in items(plane, PODS)], lambda p: "Running" in p)


def list_elsewhere(plane, images):
    """Make the sizes of images known through a node without GPUs, as containerd would list them."""
    listed = [
        {"names": [f"{REGISTRY}/{name}:1"], "sizeBytes": sum(map(len, set(blobs.values())))}
        for name, blobs in images.items()
    ]
    plane.create(NODES, {"metadata": {"name": "other"}, "status": {"images": listed}})
    return {image["names"][0]: image["sizeBytes"] for image in listed}


def wait_for_image(plane, name):
    """Return the size with which the real node comes to list an image."""

    def sizes():
        images = plane.request("GET", f"{NODES}/{NODE}")["status"]["images"]
        return {name: image["sizeBytes"] for image in images for name in image["names"]}

    return eventually(sizes, lambda found: name in found, timeout_s=240)[name]


def start_scheduler(plane, config):
    config.write_text("configurations: [{name: init-params, arguments: {steer-scale-in: true}}]")
    grant(
        plane,
        chart_permissions(
            plane.layout.folder, "--set=gang.faultRetries=false", "--set=gang.prePullLimit=2"
        ),
    )
    command = [sys.executable, "-m", "springtide", "gang", "run", "--pre-pull-limit=2"]
    command += [f"--config={config}", f"--kubeconfig={plane.kubeconfig('run')}"]
    plane.processes.start("gang", [*command, f"--address=127.0.0.1:{free_port()}"])


def test_a_waiting_job_gets_its_image_and_marks_the_replicas_in_its_way(planes, tmp_path):
    node_programs()
    (tmp_path / "train").write_bytes(bytes(DISK_BYTES // 20))
    images, image = {"train": image_blobs(tmp_path / "train")}, f"{REGISTRY}/train:1"
    plane = planes(PlaneOptions(has_controllers=True, users=KUBELET_USER | USERS))

    def costs():
        pods = items(plane, PODS, "app")
        return [pod["metadata"].get("annotations", {}).get(COST_ANNOTATION) for pod in pods]

    with real_node(plane, disk_bytes=DISK_BYTES) as node, registry(node, images):
        run_replica(plane)
        sizes = list_elsewhere(plane, images)
        labels = {"pod-security.kubernetes.io/enforce": "restricted"}
        plane.create("/api/v1/namespaces", {"metadata": {"name": "team"}})
        team = "/api/v1/namespaces/team"
        eventually(lambda: items(plane, f"{team}/serviceaccounts"), bool)
        # The level is enforced only after the job exists, because its pod would not pass it.
        plane.create(f"{team}/pods", gpu_pod("train", "2", image))
        plane.request("PATCH", team, {"metadata": {"labels": labels}}, content_type=MERGE)
        start_scheduler(plane, tmp_path / "volcano-scheduler.conf")

        assert wait_for_image(plane, image) == sizes[image]
        eventually(lambda: items(plane, f"{team}/pods", PULL_LABEL), lambda pods: not pods)
        (in_the_way,) = eventually(costs, all)
        assert "PrePull" not in str(items(plane, f"{team}/events"))

        plane.request("DELETE", f"{team}/pods/train")
        eventually(costs, lambda values: int(values[0]) > int(in_the_way))
        assert plane.processes.stop("gang") == 0


def test_a_pull_that_would_fill_the_disk_is_not_made(planes, tmp_path):
    node_programs()
    # A node lists this image with less than a third of the disk, since it compresses well.
    data = random.Random(0).randbytes(DISK_BYTES * 3 // 10) + bytes(DISK_BYTES // 2)
    (tmp_path / "large").write_bytes(data)
    images, image = {"large": image_blobs(tmp_path / "large")}, f"{REGISTRY}/large:1"
    plane = planes(PlaneOptions(has_controllers=True, users=KUBELET_USER | USERS))

    def skipped():
        events = items(plane, EVENTS)
        return [event["message"] for event in events if event["reason"] == "PrePullSkipped"]

    with real_node(plane, disk_bytes=DISK_BYTES) as node, registry(node, images) as requested:
        run_replica(plane)
        list_elsewhere(plane, images)
        plane.create(PODS, gpu_pod("train", "2", image))
        start_scheduler(plane, tmp_path / "volcano-scheduler.conf")

        (message,) = eventually(skipped, bool)
        consistently(
            lambda: (requested, items(plane, PODS, PULL_LABEL)), lambda s: not any(s), for_s=5
        )
        assert message.startswith(f"{NODE}: the disk could become")

        # The kubelet agrees that the image does not fit.
        forced = gpu_pod("forced", "0", image)
        forced["spec"]["nodeName"] = NODE
        plane.create(PODS, forced)
        eventually(lambda: str(items(plane, EVENTS)), lambda text: "no space left" in text)
