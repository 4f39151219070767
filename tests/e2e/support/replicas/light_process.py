"""A sidecar in light mode as a process, beside a scripted worker."""

import os
import subprocess
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any, Final

import httpx2

from tests.e2e.support.controlplane import ControlPlane
from tests.e2e.support.rbac import ROOT
from tests.support.fakes.scripted_server import Body, ScriptedReply, scripted_server
from tests.support.harness.polling import eventually
from tests.support.harness.ports import free_port

USER: Final = "light"
USERS: Final = {USER: f"{USER}-token,{USER},9"}
PODS: Final = "/api/v1/namespaces/default/pods"


class LightProcess:
    process: subprocess.Popen[bytes]

    def __init__(self, log: Path) -> None:
        self.log = log
        self.address = f"127.0.0.1:{free_port()}"
        self.load = 0
        self.drains = 0

    def reply(self, path: str, _body: Body) -> ScriptedReply:
        if path == "/drain":
            self.drains += 1
        return ScriptedReply(body=f"running {self.load}\n".encode())

    def get(self, path: str) -> str:
        return httpx2.get(f"http://{self.address}{path}", timeout=90, trust_env=False).text.strip()


@contextmanager
def light_process(name: str, kubeconfig: str, folder: Path) -> Iterator[LightProcess]:
    sidecar = LightProcess(folder / f"{name}.log")
    env = os.environ | {"KUBECONFIG": kubeconfig, "POD_NAME": name, "POD_NAMESPACE": "default"}
    # The tests may themselves run in a pod.
    env.pop("KUBERNETES_SERVICE_HOST", None)
    with scripted_server(sidecar.reply) as worker, sidecar.log.open("wb") as log:
        command = [sys.executable, "-m", "springtide", "replicas", "run", "--gauge=running"]
        command += [f"--metrics-url={worker.url}/metrics", f"--drain-url={worker.url}/drain"]
        command += [f"--metrics-bind-address={sidecar.address}"]
        with subprocess.Popen(command, env=env, stderr=log) as sidecar.process:
            try:
                eventually(sidecar.log.read_text, lambda text: '"serving"' in text)
                yield sidecar
            finally:
                sidecar.process.kill()


def create_pod(plane: ControlPlane, name: str) -> None:
    """Create a ReplicaSet's pod and its account. It has a node, so a deletion leaves it terminating."""
    eventually(
        lambda: plane.request("GET", "/api/v1/namespaces")["items"],
        lambda items: any(item["metadata"]["name"] == "default" for item in items),
    )
    owner = {"apiVersion": "apps/v1", "kind": "ReplicaSet", "name": "chat", "uid": "1"}
    metadata = {"name": name, "ownerReferences": [{**owner, "controller": True}]}
    containers = [{"name": "worker", "image": "worker"}]
    spec = {"nodeName": "node", "serviceAccountName": name, "containers": containers}
    plane.create("/api/v1/namespaces/default/serviceaccounts", {"metadata": {"name": name}})
    plane.create(PODS, {"metadata": metadata, "spec": spec})


def grant_pods(plane: ControlPlane) -> None:
    named: dict[str, Any] = {"metadata": {"name": USER}}
    rule = {"apiGroups": [""], "resources": ["pods"], "verbs": ["get", "patch"]}
    plane.create(f"{ROOT}/namespaces/default/roles", named | {"rules": [rule]})
    binding = {
        "roleRef": {"kind": "Role", "name": USER},
        "subjects": [{"kind": "User", "name": USER}],
    }
    plane.create(f"{ROOT}/namespaces/default/rolebindings", named | binding)
