"""One workload of a full-stack test: its members, load and operator actions."""

import json
import urllib.request
from collections.abc import Sequence
from pathlib import Path
from typing import Any, Final

from tests.e2e.support.commands import Object
from tests.e2e.support.replicas.pod_application import PodApplication
from tests.e2e.support.replicas.process_kubelet import PodHooks, RunningPod
from tests.e2e.support.replicas.stack_base import StackBase, springtide
from tests.e2e.support.replicas.stack_manifests import (
    CALLS,
    DOWN,
    UP,
    StackIdentity,
    configuration,
    pod_configuration,
    scrapes,
    targets,
    workload,
)
from tests.support.harness.polling import consistently, eventually

APPS: Final = "/apis/apps/v1/namespaces/default"
PLURALS: Final = {"StatefulSet": "statefulsets", "Deployment": "deployments"}
SLOTS: Final = 10
STABLE_S: Final = 4.0
"""Spans several metric polls, stabilization windows and HPA syncs."""
WITHOUT: Final = ("PodMonitor", "PrometheusRule")
"""prometheus-operator is not installed."""
OTHERS: Final = (
    "ServiceAccount",
    "Role",
    "RoleBinding",
    "PodDisruptionBudget",
    "PrometheusRule",
    "HorizontalPodAutoscaler",
)


class StackWorkload:
    def __init__(self, grounds: StackBase, identity: StackIdentity, *, net: int) -> None:
        self.grounds = grounds
        self.identity = identity
        self.name = identity.name
        self.load = 0
        self.path = f"{APPS}/{PLURALS[identity.kind]}/{identity.name}"
        self.house = PodHooks(self._configure, self._address)
        self._net = net
        self._addresses: dict[str, str] = {}
        self._document = configuration(identity, grounds.prometheus)
        self._config = self._file("configuration", self._document)
        self._targets = grounds.folder / f"{self.name}-targets.json"
        if identity.kind == "StatefulSet":
            for ordinal in range(identity.start, identity.start + SLOTS):
                self._address(f"{self.name}-{ordinal}")

    # -- the members

    @property
    def running(self) -> dict[str, RunningPod]:
        """Return the pods whose process runs."""
        found = dict(self.grounds.kubelet.pods)
        return {
            name: each
            for name, each in sorted(found.items())
            if name.startswith(f"{self.name}-") and each.is_running
        }

    def application(self, pod: str) -> PodApplication:
        return self.grounds.kubelet.pods[pod].application

    def status(self, pod: str) -> Any:
        """Return a member's status, or an empty dict if it is unavailable."""
        running = self.running.get(pod)
        if running is None:
            return {}
        try:
            url = f"http://{running.address}:{CALLS}/v1/status"
            with urllib.request.urlopen(url, timeout=5) as answer:
                return json.load(answer)
        except OSError:
            return {}

    def leader(self) -> tuple[str, Any]:
        """Return the leader's name and status."""
        for pod in self.running:
            said = self.status(pod)
            if said.get("isLeader"):
                return pod, said
        return "", {}

    def command(self, *words: str) -> str:
        """Run a replicas subcommand against the leader and return its output."""
        pod, _ = eventually(self.leader, lambda found: bool(found[0]))
        url = f"http://{self.running[pod].address}:{CALLS}"
        return springtide("replicas", *words, f"--url={url}")

    def says(self, pod: str) -> str:
        """Return the load metrics of a pod's application."""
        first = next(iter(self.running), "")
        labels = f'service_instance_id="{pod}",hpa_target_api_version="apps/v1"'
        return f"rooms{{{labels}}} {self.load if pod == first else 0}\n"

    # -- the workload

    def replicas(self) -> tuple[int, int, int]:
        """Return desired, current and ready replicas."""
        found = self.grounds.plane.ask("GET", self.path)
        status = found["status"]
        return (
            found["spec"]["replicas"],
            status.get("replicas", 0),
            status.get("readyReplicas", 0),
        )

    def settles(self, number: int, *, limit_s: float = 90.0) -> None:
        """Wait until desired, current and ready replicas equal `number`."""
        eventually(self.replicas, lambda found: set(found) == {number}, limit_s=limit_s)

    def carries(self, number: int) -> None:
        """Set a load that needs `number` members, and wait for them."""
        wanted, _, _ = self.replicas()
        self.load = UP * number - UP // 10 * number if number >= wanted else DOWN * number - 20
        self.settles(number)
        eventually(self.labelled, lambda found: list(found.values()) == ["T1R1"] * number)

    def labelled(self) -> dict[str, str]:
        """Return the Target and Ready labels of running pods."""
        last = {each.pod: each.short for each in self.grounds.watch.told(f"{self.name}-")}
        return {pod: last[pod] for pod in self.running}

    def begins(self, replicas: int, *options: str) -> None:
        """Apply the manifests and the patched workload, and wait until it is ready."""
        self.apply(*options)
        plain = self._file("workload", workload(self.identity, replicas))
        patch = self._file("patch", self.prints("--patch", f"--workload={plain}", "-o", "json"))
        kubectl = self.grounds.kubectl
        whole = kubectl("patch", "--local", "-f", plain, "--patch-file", patch, "-o", "json")
        kubectl("apply", "-f", "-", text=whole)
        self.settles(replicas)
        eventually(
            self.labelled,
            lambda found: list(found.values()) == ["T1R1"] * replicas,
            limit_s=60,
        )

    def apply(self, *options: str) -> None:
        """Apply the generated manifests."""
        where = ("--namespace=default", f"--selector=app={self.name}")
        without = (f"--without={each}" for each in WITHOUT)
        start = (f"--ordinals-start={self.identity.start}",) if self.identity.start else ()
        text = self.prints(*where, *without, *start, "--scale-down-window=2",
                           "--scale-down-period=1", *options)  # fmt: skip
        self.grounds.kubectl("apply", "--server-side", "--force-conflicts", "-f", "-", text=text)

    def ends(self) -> None:
        """Delete the workload and its HPA, and wait for the pods to go."""
        kubectl = self.grounds.kubectl
        for each in self.running.values():
            each.application.lets_go, each.application.holds = True, False
        kubectl("delete", f"hpa/{self.name}", "--ignore-not-found")
        kubectl("delete", f"{self.identity.kind.lower()}/{self.name}", "--wait=false")
        eventually(lambda: list(self.running), lambda found: not found)

    def prints(self, *options: str) -> str:
        """Return the output of `replicas manifest`."""
        return springtide("replicas", "manifest", f"--config={self._config}", *options)

    # -- pod hooks

    def _configure(self, pod: str, address: str, kubeconfig: str) -> Path:
        """Write the configuration of one pod."""
        path = self.grounds.folder / f"{pod}.json"
        path.write_text(json.dumps(pod_configuration(self._document, address, kubeconfig)))
        return path

    def _address(self, pod: str) -> str:
        """Assign a pod's address and add it to the scrape targets."""
        if pod not in self._addresses:
            self._addresses[pod] = f"127.{self._net}.0.{len(self._addresses) + 1}"
            self._targets.write_text(json.dumps(targets(self._addresses)))
        return self._addresses[pod]

    def scrapes(self) -> Sequence[Object]:
        """Return the scrape configurations."""
        where = ("--namespace=default", f"--selector=app={self.name}", "-o", "json")
        without = (f"--without={each}" for each in OTHERS)
        printed = json.loads(self.prints(*where, *without))
        (found,) = printed.get("items", (printed,))
        return scrapes(self.identity, found, self._targets)

    def _file(self, name: str, document: object) -> str:
        path = self.grounds.folder / f"{self.name}-{name}.json"
        path.write_text(document if isinstance(document, str) else json.dumps(document))
        return str(path)


def assert_stable(company: StackWorkload, number: int, *, for_s: float = STABLE_S) -> None:
    """Assert that the desired replica count stays at `number`."""
    consistently(lambda: company.replicas()[0], lambda found: found == number, for_s=for_s)
