"""Runs extender replicas configured as in `deploy/`.

A replica is managed and logged like a control plane component, and keeps its ports across restarts.
"""

import json
import os
import signal
import sys
import urllib.request
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from typing import Any, Final

from prometheus_client.parser import text_string_to_metric_families

from tests.e2e.support.commands import Object
from tests.e2e.support.controlplane import ControlPlane
from tests.e2e.support.rbac import EXTENDER
from tests.support.harness.polling import eventually
from tests.support.harness.ports import free_port

READY_S: Final = 120.0
REQUEST_TIMEOUT_S: Final = 15.0
METRIC_PREFIX: Final = "springtide_extender_"

Labels = Mapping[str, str]


class ExtenderReplica:
    def __init__(
        self,
        plane: ControlPlane,
        name: str,
        document: Object,
        *,
        port: int,
        kubeconfig: str,
        pod: str,
    ) -> None:
        self.name = name
        self.port = port
        self.metrics_port = free_port()
        self._plane = plane
        self._kubeconfig = kubeconfig
        self._environ = {"POD_NAME": pod, "POD_NAMESPACE": "kube-system"} if pod else {}
        self.configure(document)

    def configure(self, document: Object) -> None:
        """Write the configuration for the next start; `document` overrides the defaults."""
        config = {
            "apiVersion": "springtide.io/v1alpha1",
            "kind": "ExtenderConfiguration",
            "bindAddress": f"127.0.0.1:{self.port}",
            "metricsBindAddress": f"127.0.0.1:{self.metrics_port}",
            "schedulerName": "default-scheduler",
            "shutdownDelay": "0s",
            **document,
        }
        self._file.write_text(json.dumps(config), encoding="utf-8")

    @property
    def _file(self) -> Any:
        return self._plane.layout.file(f"{self.name}-configuration.json")

    def start(self) -> None:
        """Start the replica and wait until it has synced."""
        files = (f"--config={self._file}", f"--kubeconfig={self._kubeconfig}")
        command = [sys.executable, "-m", "springtide", "extender", *files]
        processes = self._plane.processes
        processes.start(self.name, command, environ=self._environ)
        processes.wait_until(self.is_ready, "ready", name=self.name, timeout_s=READY_S)

    def kill(self) -> None:
        self._plane.processes.stop(self.name, sig=signal.SIGKILL)

    def stop(self) -> int:
        """Stop gracefully and return the exit code."""
        return self._plane.processes.stop(self.name)

    def freeze(self) -> None:
        os.kill(self._plane.processes.process_id(self.name), signal.SIGSTOP)

    def is_ready(self) -> bool:
        try:
            return self.get("/readyz") == "ok"
        except OSError:
            return False

    def get(self, path: str) -> str:
        """GET a probe or metrics endpoint."""
        url = f"http://127.0.0.1:{self.metrics_port}{path}"
        with urllib.request.urlopen(url, timeout=REQUEST_TIMEOUT_S) as response:
            return str(response.read().decode())

    def post(self, path: str, body: Mapping[str, Any]) -> Any:
        """Call an extender verb."""
        request = urllib.request.Request(
            f"http://127.0.0.1:{self.port}{path}", data=json.dumps(body).encode()
        )
        with urllib.request.urlopen(request, timeout=REQUEST_TIMEOUT_S) as response:
            return json.loads(response.read())

    def samples(self, name: str) -> list[tuple[Labels, float]]:
        """Return all values of a metric with their labels."""
        families = text_string_to_metric_families(self.get("/metrics"))
        samples = (sample for family in families for sample in family.samples)
        return [(sample.labels, sample.value) for sample in samples if sample.name == name]

    def metric(self, name: str) -> float:
        """Return an unlabelled extender metric."""
        ((_, value),) = self.samples(METRIC_PREFIX + name)
        return value

    def log_entries(self, event: str) -> list[Object]:
        """Return the log entries of an event, across restarts."""
        with self._plane.processes.log(self.name).open(encoding="utf-8") as lines:
            entries = [json.loads(line) for line in lines if line.startswith("{")]
        return [entry for entry in entries if entry["event"] == event]


@contextmanager
def replica(
    plane: ControlPlane,
    name: str = "extender",
    document: Object | None = None,
    *,
    port: int | None = None,
    kubeconfig: str = "",
    pod: str = "",
) -> Iterator[ExtenderReplica]:
    """Run a replica and assert that it logs no unexpected exception."""
    extender = ExtenderReplica(
        plane,
        name,
        document or {},
        port=port or free_port(),
        kubeconfig=kubeconfig or plane.kubeconfig(EXTENDER),
        pod=pod,
    )
    extender.start()
    try:
        yield extender
    finally:
        if name in plane.processes:
            extender.kill()
    assert extender.log_entries("bug") == []


def wait_for_metrics(extender: ExtenderReplica, **expected: float) -> None:
    eventually(
        lambda: {name: extender.metric(name) for name in expected},
        lambda actual: actual == expected,
    )
