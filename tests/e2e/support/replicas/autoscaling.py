"""Helpers for HPAs and the metrics adapter on a real control plane.

The API server reaches the adapter through an ExternalName Service. Samples come from a fake
Prometheus and never go stale.
"""

import base64
import json
import signal
import sys
import urllib.request
from collections.abc import Sequence
from pathlib import Path
from typing import Any, Final
from urllib.error import HTTPError

import msgspec
import trustme

from tests.e2e.support.commands import Object
from tests.e2e.support.controlplane import ControlPlane
from tests.support.fakes.prometheus_api import FakePrometheus
from tests.support.harness.polling import eventually
from tests.support.harness.ports import free_port

EXPECTED: Final = "hpa_expect_replicas"
STATEFUL: Final = "hpa_stateful_index"
RECORDED: Final = "hpa_recorded_index"
"""The stateful index, including protection records."""
PLAIN: Final = "rooms_waiting"
"""A metric that is not rounded."""
NAME: Final = "springtide-replicas-adapter"
ACCOUNT: Final = {"adapter": f"adapter-token,system:serviceaccount:kube-system:{NAME},7"}
DEPLOY: Final = Path(__file__).parents[4] / "deploy"
SERVICES: Final = "/api/v1/namespaces/kube-system/services"
APISERVICES: Final = "/apis/apiregistration.k8s.io/v1/apiservices"
SETS: Final = "/apis/apps/v1/namespaces/default/statefulsets"
HPAS: Final = "/apis/autoscaling/v2/namespaces/default/horizontalpodautoscalers"
ROOT: Final = "/apis/external.metrics.k8s.io/v1beta1"
FAST_HPA_FLAGS: Final = (
    "--horizontal-pod-autoscaler-sync-period=1s",
    "--horizontal-pod-autoscaler-downscale-stabilization=1s",
)


class ServerProcess(msgspec.Struct, frozen=True, kw_only=True):
    """A Springtide server process and its ports."""

    plane: ControlPlane
    name: str
    port: int
    metrics_port: int

    def kill(self) -> None:
        self.plane.processes.stop(self.name, sig=signal.SIGKILL)

    def restart(self) -> None:
        self.plane.processes.restart(self.name)
        self.wait()

    def log_count(self, event: str) -> int:
        """Return how often it has logged an event."""
        return self.plane.processes.log(self.name).read_text().count(f'"event":"{event}"')

    def wait(self) -> None:
        """Wait until it serves."""
        self.plane.processes.wait_until(
            lambda: (
                self.log_count("serving") > self.log_count("stopped")
                and _is_ready(self.metrics_port)
            ),
            "serving",
            name=self.name,
            timeout_s=60.0,
        )


def _is_ready(port: int) -> bool:
    try:
        with urllib.request.urlopen(f"http://127.0.0.1:{port}/readyz", timeout=5) as response:
            return bool(response.status == 200)
    except OSError:
        return False


def serve(
    plane: ControlPlane, name: str, document: Object, *, subcommand: str = ""
) -> ServerProcess:
    """Start `springtide replicas NAME` with a certificate for its Service, and wait until it serves."""
    server = ServerProcess(plane=plane, name=name, port=free_port(), metrics_port=free_port())
    write_certificate(plane, name, plane.authority)
    config = {
        "apiVersion": "springtide.io/v1alpha1",
        "bindAddress": f"127.0.0.1:{server.port}",
        "metricsBindAddress": f"127.0.0.1:{server.metrics_port}",
        "shutdownDelay": "0s",
        "tls": {
            "certFile": str(plane.layout.file(f"{name}.pem")),
            "keyFile": str(plane.layout.file(f"{name}.key")),
        },
        **document,
    }
    file = plane.layout.file(f"{name}-configuration.json")
    file.write_text(json.dumps(config), encoding="utf-8")
    options = [f"--config={file}", f"--kubeconfig={plane.kubeconfig(name)}"]
    command = [sys.executable, "-m", "springtide", "replicas", subcommand or name, *options]
    plane.processes.start(name, command)
    server.wait()
    return server


def write_certificate(plane: ControlPlane, name: str, authority: trustme.CA) -> None:
    """Write a serving certificate signed by `authority`."""
    pair = authority.issue_cert("127.0.0.1", f"springtide-replicas-{name}.kube-system.svc")
    pair.private_key_pem.write_to_path(str(plane.layout.file(f"{name}.key")))
    pair.cert_chain_pems[0].write_to_path(str(plane.layout.file(f"{name}.pem")))


def adapter(plane: ControlPlane, api: FakePrometheus, *, upstream: str = "") -> ServerProcess:
    """Start an adapter with a short refresh interval and an optional upstream."""
    index = {"name": STATEFUL, "role": "index", "refresh": "200ms", "hold": "1s"}
    document: Object = {
        "kind": "ReplicasAdapterConfiguration",
        "prometheus": {"url": api.url},
        "metrics": [
            {"name": EXPECTED, "role": "expected", "refresh": "200ms", "hold": "1s"},
            index,
            {**index, "name": RECORDED, "series": [STATEFUL], "coverage": "records"},
            {"name": PLAIN, "role": "plain", "refresh": "200ms", "hold": "1s"},
        ],
    }
    if upstream:
        document["upstream"] = {"url": upstream}
    return serve(plane, "adapter", document)


def register(plane: ControlPlane, port: int) -> None:
    """Create the APIService and wait until it is available."""
    spec = {"type": "ExternalName", "externalName": "localhost"}
    plane.create(SERVICES, {"metadata": {"name": NAME}, "spec": spec})
    reference: Object = {"name": NAME, "namespace": "kube-system", "port": port}
    registration: Object = {
        "group": "external.metrics.k8s.io",
        "version": "v1beta1",
        "groupPriorityMinimum": 100,
        "versionPriority": 100,
        "caBundle": base64.b64encode(plane.ca_pem).decode(),
        "service": reference,
    }
    name = "v1beta1.external.metrics.k8s.io"
    plane.create(APISERVICES, {"metadata": {"name": name}, "spec": registration})
    eventually(
        lambda: (
            plane.request("GET", f"{APISERVICES}/{name}").get("status", {}).get("conditions", [])
        ),
        lambda items: any(
            item["type"] == "Available" and item["status"] == "True" for item in items
        ),
    )


def metric_value(plane: ControlPlane, metric: str, target: str) -> str:
    """Return a metric's value through the API server, or the error code."""
    path = f"{ROOT}/namespaces/default/{metric}?labelSelector=hpa_target_name%3D{target}"
    try:
        (item,) = plane.request("GET", path)["items"]
    except HTTPError as error:
        error.close()
        return str(error.code)
    return str(item["value"])


def export(
    api: FakePrometheus, target: str, expected: int | None, indices: Sequence[int] = ()
) -> None:
    """Publish a workload's expected replica count and stateful indexes."""
    before = [sample for sample in api.samples if sample.labels["hpa_target_name"] != target]
    after = FakePrometheus()
    labels = {"target": target, "namespace": "default"}
    # Future timestamps keep the samples fresh for the whole test.
    if expected is not None:
        after.put_member(EXPECTED, expected, member=f"{target}-0", age_s=-3600, **labels)
    for ordinal, index in enumerate(indices):
        after.put_member(STATEFUL, index, member=f"{target}-{ordinal}", age_s=-3600, **labels)
    # Replace the samples atomically.
    api.samples = [*before, *after.samples]


def stateful_set(name: str, replicas: int) -> Object:
    """Return a StatefulSet with minimal requests."""
    labels = {"app": name}
    container = {"name": "main", "image": "registry.invalid/work:1"}
    return {
        "metadata": {"name": name},
        "spec": {
            "replicas": replicas,
            "serviceName": name,
            "podManagementPolicy": "Parallel",
            "selector": {"matchLabels": labels},
            "template": {
                "metadata": {"labels": labels},
                "spec": {"containers": [container], "terminationGracePeriodSeconds": 0},
            },
        },
    }


def hpa(name: str, *metrics: str) -> Object:
    """Return an HPA that follows absolute counts without tolerance or delay."""
    selector = {"matchLabels": {"hpa_target_name": name}}
    target = {"type": "AverageValue", "averageValue": "1"}
    rule = {
        "tolerance": "0",
        "stabilizationWindowSeconds": 0,
        "policies": [{"type": "Pods", "value": 100, "periodSeconds": 1}],
    }
    return {
        "metadata": {"name": name},
        "spec": {
            "scaleTargetRef": {"apiVersion": "apps/v1", "kind": "StatefulSet", "name": name},
            "minReplicas": 1,
            "maxReplicas": 50,
            "metrics": [
                {
                    "type": "External",
                    "external": {
                        "metric": {"name": metric, "selector": selector},
                        "target": target,
                    },
                }
                for metric in metrics
            ],
            "behavior": {"scaleUp": rule, "scaleDown": rule},
        },
    }


def replicas(plane: ControlPlane, name: str) -> tuple[int, int]:
    """Return a StatefulSet's desired and current replicas."""
    stored = plane.request("GET", f"{SETS}/{name}")
    return stored["spec"]["replicas"], stored["status"].get("replicas", 0)


def wait_for_replicas(plane: ControlPlane, name: str, count: int) -> None:
    eventually(
        lambda: replicas(plane, name), lambda actual: actual == (count, count), timeout_s=120
    )


def condition(plane: ControlPlane, name: str) -> Any:
    """Return an HPA's ScalingActive condition."""
    conditions = plane.request("GET", f"{HPAS}/{name}").get("status", {}).get("conditions", [])
    return next((item for item in conditions if item["type"] == "ScalingActive"), {})
