"""A sidecar with `scaler: leader` as a process, under its Role and policy, with stand-ins for its peers.

The sidecar takes its port on 127.0.0.2, so that one server on 127.0.0.1 can answer for all the peers.
"""

import json
import os
import subprocess
import sys
import threading
from contextlib import contextmanager, suppress
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import Final

from springtide.replicas.apps.manifests.options import ManifestOptions
from springtide.replicas.wire.config.replicas import read_replicas
from springtide.wire.origin import Origin
from tests.e2e.support.replicas.permissions import await_policy, grant_printed, pod_kubeconfig
from tests.support.harness.polling import eventually
from tests.support.harness.ports import free_port

NAMESPACE: Final = "leader"
CORE: Final = f"/api/v1/namespaces/{NAMESPACE}"
WORKLOADS: Final = f"/apis/apps/v1/namespaces/{NAMESPACE}/statefulsets"
TARGET_LOAD: Final = 10


class Peers(ThreadingHTTPServer):
    """Every pod has the same `load`. It also serves the leader's own application."""

    request_queue_size = 512
    load = TARGET_LOAD
    is_silent = False
    calls = 0


class _Handler(BaseHTTPRequestHandler):
    def do_GET(self):
        peers = self.server
        body = f"rooms {peers.load}\n"
        if self.path == "/v1/load":
            peers.calls += 1
            body = json.dumps({"boot": "peer", "load": peers.load, "isEmpty": False})
            if peers.is_silent:
                self.rfile.read()
                return
        with suppress(ConnectionError):
            self.send_response(200)
            self.send_header("Content-Length", str(len(body)))
            self.end_headers()
            self.wfile.write(body.encode())

    def log_message(self, *_):
        pass


def workload_object(name, replicas):
    template = {
        "metadata": {"labels": {"app": name}},
        "spec": {"containers": [{"name": "chat", "image": "chat"}]},
    }
    spec = {"replicas": replicas, "selector": {"matchLabels": {"app": name}}, "template": template}
    return {"metadata": {"name": name}, "spec": spec}


@contextmanager
def leader_process(plane, folder, *, peer_count):
    """Yield the process, once it has written the first status, and its peers."""
    port, log, path = free_port(), folder / "leader.log", folder / "leader.json"
    document = _configuration(port)
    path.write_text(json.dumps(document))
    _create_workload(plane, document, peer_count + 1)
    pod = plane.request("GET", f"{CORE}/pods/chat-0")
    await_policy(plane, pod)
    env = {
        "KUBECONFIG": pod_kubeconfig(plane, pod),
        "POD_NAME": "chat-0",
        "POD_NAMESPACE": NAMESPACE,
    }
    env = os.environ | env
    # The tests may themselves run in a pod.
    env.pop("KUBERNETES_SERVICE_HOST", None)
    command = [sys.executable, "-m", "springtide", "replicas", "run", f"--config={path}"]
    with Peers(("127.0.0.1", port), _Handler) as peers, log.open("wb") as output:
        threading.Thread(target=peers.serve_forever, daemon=True).start()
        with subprocess.Popen(command, env=env, stderr=output) as process:
            try:
                eventually(log.read_text, lambda text: '"status_written"' in text)
                yield process, peers
            finally:
                process.kill()
                peers.shutdown()


def _configuration(port):
    thresholds = {"up": TARGET_LOAD, "down": TARGET_LOAD}
    return {
        "kind": "ReplicasConfiguration",
        "scaler": "leader",
        "workload": {"name": "chat"},
        "controller": {"enabled": True},
        "metrics": {"enabled": True},
        "replicas": {"min": 1, "max": 200},
        "policies": {"custom": [{"metric": "hpa_inflight_requests", "thresholds": thresholds}]},
        "store": {"kubernetes": {"selector": "app=chat"}},
        "application": {
            "requests": {"url": f"http://127.0.0.1:{port}/metrics", "gauges": ["rooms"]}
        },
        "process": {
            "bindAddress": f"127.0.0.1:{free_port()}",
            "metricsBindAddress": f"127.0.0.2:{port}",
        },
    }


def _create_workload(plane, document, replicas):
    plane.create("/api/v1/namespaces", {"metadata": {"name": NAMESPACE}})
    settings = read_replicas(document, origin=Origin(source="leader.json"))
    grant_printed(plane, settings, ManifestOptions(namespace=NAMESPACE, service_account="chat"))
    config = {"metadata": {"name": "chat"}, "data": {"leader.json": json.dumps(document)}}
    plane.create(f"{CORE}/configmaps", config)
    uid = plane.create(WORKLOADS, workload_object("chat", replicas))["metadata"]["uid"]
    for ordinal in range(replicas):
        _create_pod(plane, ordinal, uid)


def _create_pod(plane, ordinal, owner_uid):
    owner = {"apiVersion": "apps/v1", "kind": "StatefulSet", "name": "chat", "uid": owner_uid}
    member = {"restarts": 0, "boot": "peer", "startedMs": 1, "target": "chat", "hasOrdinal": True}
    metadata = {
        "name": f"chat-{ordinal}",
        "labels": {"app": "chat", "hpa_scaling_target": "1", "hpa_scaling_ready": "1"},
        "annotations": {"springtide.io/replica": json.dumps(member | {"index": ordinal + 1})},
        "ownerReferences": [owner | {"controller": True}],
    }
    spec = {
        "nodeName": "node",
        "serviceAccountName": "chat",
        "containers": [{"name": "chat", "image": "chat"}],
        "volumes": [{"name": "config", "configMap": {"name": "chat"}}],
    }
    plane.create(f"{CORE}/pods", {"metadata": metadata, "spec": spec})
    ready = {"type": "Ready", "status": "True"}
    status = {"phase": "Running", "podIP": "127.0.0.1", "conditions": [ready]}
    plane.patch(f"{CORE}/pods/chat-{ordinal}/status", {"status": status})
