"""A StatefulSet for the real node, whose pod has an application and a replicas sidecar."""

import json
import sys
from typing import Final

from tests.e2e.support.commands import Object
from tests.e2e.support.kubelet.configuration import IMAGE
from tests.e2e.support.kubelet.node import PYTHON_FOLDERS, RealNode
from tests.e2e.support.replicas.pod_application import PORT
from tests.e2e.support.replicas.stack_base import StackBase, springtide
from tests.e2e.support.replicas.stack_manifests import StackIdentity, configuration, workload

STATE: Final = "/var/lib/application"
"""The application serves the files `ready` and `stateful` in this folder of the node."""
_APPLICATION: Final = f"trap 'echo terminated; exit 0' TERM; httpd -f -p {PORT} -h {STATE} & wait"
_UNUSED_KINDS: Final = ("HorizontalPodAutoscaler", "PodMonitor", "PrometheusRule")
_HOST_PATHS: Final = sorted({"/usr", "/lib", "/lib64", STATE, *PYTHON_FOLDERS})


def deploy_member(node: RealNode, name: str, *, is_native_sidecar: bool) -> None:
    """Apply the workload with the RBAC objects and the patch of `replicas manifest`."""
    identity = StackIdentity(name=name)
    # Nothing listens in the pod: a drain must not depend on Prometheus.
    document = configuration(identity, "http://127.0.0.1:9090")
    document["application"] = {
        check: f"http://127.0.0.1:{PORT}/{check}" for check in ("ready", "stateful")
    }
    node.sandbox.write(f"{STATE}/replicas.json", json.dumps(document))
    for check in ("ready", "stateful"):
        node.sandbox.write(f"{STATE}/{check}", "true")
    config, file = (
        node.plane.layout.file(f"{name}-{kind}.json") for kind in ("config", "workload")
    )
    config.write_text(json.dumps(document))
    file.write_text(json.dumps(_workload(identity, is_native_sidecar=is_native_sidecar)))

    kubectl = StackBase(node.plane, node.plane.layout.folder).kubectl
    # With this much time to stop, a pod that ends has not simply run out of its grace period.
    options = [f"--config={config}", f"--workload={file}", "--container=member", "--stop-time=300"]
    patch = springtide("replicas", "manifest", *options, "--patch")
    file.write_text(kubectl("patch", "--local", "-f", str(file), "--patch", patch, "-o", "json"))
    options.append(f"--service-account={name}")
    without = (f"--without={kind}" for kind in _UNUSED_KINDS)
    kubectl("apply", "-f", "-", text=springtide("replicas", "manifest", *options, *without))
    kubectl("apply", "-f", str(file))


def _workload(identity: StackIdentity, *, is_native_sidecar: bool) -> Object:
    body = workload(identity, replicas=1)
    spec = body["spec"]["template"]["spec"]
    paths = {f"host-{index}": path for index, path in enumerate(_HOST_PATHS)}
    mounts = [{"name": name, "mountPath": path, "readOnly": True} for name, path in paths.items()]
    run = ["-m", "springtide", "replicas", "run", f"--config={STATE}/replicas.json"]
    (member,) = spec["containers"]
    member |= {"image": IMAGE, "command": [sys.executable, *run], "volumeMounts": mounts}
    application = {
        "name": "application",
        "image": IMAGE,
        "command": ["sh", "-c", _APPLICATION],
        "volumeMounts": mounts,
    }
    spec["volumes"] = [{"name": name, "hostPath": {"path": path}} for name, path in paths.items()]
    spec["containers"] = [application] if is_native_sidecar else [application, member]
    if is_native_sidecar:
        spec["initContainers"] = [member | {"restartPolicy": "Always"}]
    return body
