"""One workload of a full-stack test: its members, load and operator actions."""

import json
import urllib.request
from collections.abc import Sequence
from pathlib import Path
from typing import Any, Final

from tests.e2e.support.commands import Object
from tests.e2e.support.replicas.admin_token import AUTHORIZATION, TOKEN_FILE
from tests.e2e.support.replicas.pod_application import PodApplication
from tests.e2e.support.replicas.process_kubelet import PodHooks, RunningPod
from tests.e2e.support.replicas.stack_base import StackBase, springtide
from tests.e2e.support.replicas.stack_manifests import (
    ADMIN_PORT,
    DOWN,
    UP,
    StackIdentity,
    configuration,
    pod_configuration,
    scrape_configs,
    targets,
    workload,
)
from tests.support.harness.polling import consistently, eventually

APPS: Final = "/apis/apps/v1/namespaces/default"
PLURALS: Final = {"StatefulSet": "statefulsets", "Deployment": "deployments"}
SLOTS: Final = 10
STABLE_S: Final = 4.0
"""Spans several metric polls, stabilization windows and HPA syncs."""
MONITORING_KINDS: Final = ("PodMonitor", "PrometheusRule")
"""prometheus-operator is not installed."""
NON_MONITOR_KINDS: Final = (
    "ServiceAccount",
    "Role",
    "RoleBinding",
    "PodDisruptionBudget",
    "PrometheusRule",
    "HorizontalPodAutoscaler",
)


class StackWorkload:
    def __init__(self, stack: StackBase, identity: StackIdentity, *, subnet: int) -> None:
        self.stack = stack
        self.identity = identity
        self.name = identity.name
        self.load = 0
        self.path = f"{APPS}/{PLURALS[identity.kind]}/{identity.name}"
        self.hooks = PodHooks(self._configure, self._address, self._application)
        self._subnet = subnet
        self._addresses: dict[str, str] = {}
        self._document = self._configuration()
        self._config = self._file("configuration", self._document)
        self._targets = stack.folder / f"{self.name}-targets.json"
        if identity.kind == "StatefulSet":
            for ordinal in range(identity.start, identity.start + SLOTS):
                self._address(f"{self.name}-{ordinal}")

    # -- the members

    @property
    def running(self) -> dict[str, RunningPod]:
        """Return the pods whose process runs."""
        pods = dict(self.stack.kubelet.pods)
        return {
            name: pod
            for name, pod in sorted(pods.items())
            if name.startswith(f"{self.name}-") and pod.is_running
        }

    def application(self, pod: str) -> PodApplication:
        return self.stack.kubelet.pods[pod].application

    def status(self, pod: str) -> Any:
        """Return a member's status, or an empty dict if it is unavailable."""
        running = self.running.get(pod)
        if running is None:
            return {}
        try:
            url = f"http://{running.address}:{ADMIN_PORT}/v1/status"
            request = urllib.request.Request(url, headers=AUTHORIZATION)
            with urllib.request.urlopen(request, timeout=5) as response:
                return json.load(response)
        except OSError:
            return {}

    def leader(self) -> tuple[str, Any]:
        """Return the leader's name and status."""
        for pod in self.running:
            status = self.status(pod)
            if status.get("isLeader"):
                return pod, status
        return "", {}

    def command(self, *arguments: str) -> str:
        """Run a replicas subcommand against the leader and return its output."""
        pod, _ = eventually(self.leader, lambda leader: bool(leader[0]))
        url = f"http://{self.running[pod].address}:{ADMIN_PORT}"
        return springtide("replicas", *arguments, f"--url={url}", f"--token-file={TOKEN_FILE}")

    def load_metrics(self, pod: str) -> str:
        """Return the load metrics of a pod's application."""
        first = next(iter(self.running), "")
        labels = f'service_instance_id="{pod}",hpa_target_api_version="apps/v1"'
        return f"rooms{{{labels}}} {self.load if pod == first else 0}\n"

    # -- the workload

    def replicas(self) -> tuple[int, int, int]:
        """Return desired, current and ready replicas."""
        stored = self.stack.plane.request("GET", self.path)
        status = stored["status"]
        return (
            stored["spec"]["replicas"],
            status.get("replicas", 0),
            status.get("readyReplicas", 0),
        )

    def wait_for_replicas(self, count: int, *, limit_s: float = 90.0) -> None:
        """Wait until desired, current and ready replicas equal `count`."""
        eventually(self.replicas, lambda counts: set(counts) == {count}, timeout_s=limit_s)

    def scale_by_load(self, count: int) -> None:
        """Set a load that needs `count` members, and wait for them."""
        desired, _, _ = self.replicas()
        self.load = UP * count - UP // 10 * count if count >= desired else DOWN * count - 20
        self.wait_for_replicas(count)
        eventually(self.pod_labels, lambda labels: list(labels.values()) == ["T1R1"] * count)

    def pod_labels(self) -> dict[str, str]:
        """Return the Target and Ready labels of running pods."""
        last = {change.pod: change.short for change in self.stack.watch.changes(f"{self.name}-")}
        return {pod: last[pod] for pod in self.running}

    def deploy(self, replicas: int, *options: str) -> None:
        """Apply the manifests and the patched workload, and wait until it is ready."""
        self.apply(*options)
        plain = self._file("workload", self._workload(replicas))
        patch = self._file("patch", self.manifest("--patch", f"--workload={plain}", "-o", "json"))
        kubectl = self.stack.kubectl
        patched = kubectl("patch", "--local", "-f", plain, "--patch-file", patch, "-o", "json")
        kubectl("apply", "-f", "-", text=patched)
        self.wait_for_replicas(replicas)
        eventually(
            self.pod_labels,
            lambda labels: list(labels.values()) == ["T1R1"] * replicas,
            timeout_s=60,
        )

    def apply(self, *options: str) -> None:
        """Apply the generated manifests."""
        scope = ("--namespace=default", f"--selector=app={self.name}")
        without = (f"--without={kind}" for kind in MONITORING_KINDS)
        start = (f"--ordinals-start={self.identity.start}",) if self.identity.start else ()
        text = self.manifest(*scope, *without, *start, "--scale-down-window=2",
                           "--scale-down-period=1", *options)  # fmt: skip
        self.stack.kubectl("apply", "--server-side", "--force-conflicts", "-f", "-", text=text)

    def delete(self) -> None:
        """Delete the workload and its HPA, and wait for the pods to go."""
        kubectl = self.stack.kubectl
        for pod in self.running.values():
            pod.application.auto_drain, pod.application.holds_state = True, False
        kubectl("delete", f"hpa/{self.name}", "--ignore-not-found")
        kubectl(
            "delete",
            f"{self.identity.kind.lower()}/{self.name}",
            "--wait=false",
            "--ignore-not-found",
        )
        eventually(lambda: list(self.running), lambda names: not names)

    def manifest(self, *options: str) -> str:
        """Return the output of `replicas manifest`."""
        return springtide("replicas", "manifest", f"--config={self._config}", *options)

    def _configuration(self) -> Object:
        return configuration(self.identity, self.stack.prometheus)

    def _workload(self, replicas: int) -> Object:
        return workload(self.identity, replicas)

    # -- pod hooks

    def _application(self, pod: str, address: str) -> PodApplication:
        return PodApplication(pod, address, self.load_metrics)

    def _configure(self, pod: str, address: str, kubeconfig: str) -> Path:
        """Write the configuration of one pod."""
        path = self.stack.folder / f"{pod}.json"
        path.write_text(json.dumps(pod_configuration(self._document, address, kubeconfig)))
        return path

    def _address(self, pod: str) -> str:
        """Assign a pod's address and add it to the scrape targets."""
        if pod not in self._addresses:
            self._addresses[pod] = f"127.{self._subnet}.0.{len(self._addresses) + 1}"
            self._targets.write_text(json.dumps(targets(self._addresses)))
        return self._addresses[pod]

    def scrape_configs(self) -> Sequence[Object]:
        """Return the scrape configurations."""
        scope = ("--namespace=default", f"--selector=app={self.name}", "-o", "json")
        without = (f"--without={kind}" for kind in NON_MONITOR_KINDS)
        output = json.loads(self.manifest(*scope, *without))
        (monitor,) = output.get("items", (output,))
        return scrape_configs(self.identity, monitor, self._targets)

    def _file(self, name: str, document: object) -> str:
        path = self.stack.folder / f"{self.name}-{name}.json"
        path.write_text(document if isinstance(document, str) else json.dumps(document))
        return str(path)


def assert_stable(workload: StackWorkload, count: int, *, for_s: float = STABLE_S) -> None:
    """Assert that the desired replica count stays at `count`."""
    consistently(lambda: workload.replicas()[0], lambda desired: desired == count, for_s=for_s)
