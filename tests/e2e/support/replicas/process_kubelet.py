"""A fake kubelet that runs each pod as `springtide replicas run` plus an application.

Each pod has its own loopback address, and the environment and ServiceAccount of its spec. Deletion
runs the preStop hook, sends SIGTERM and waits for the exit.
"""

import signal
import sys
import threading
import time
import urllib.request
from collections.abc import Callable, Mapping
from pathlib import Path
from typing import Final
from urllib.error import HTTPError

from tests.e2e.support.commands import Object
from tests.e2e.support.controlplane import ControlPlane
from tests.e2e.support.objects import NODES, PODS
from tests.e2e.support.replicas.pod_application import PodApplication
from tests.e2e.support.replicas.pod_specs import container_of, environment, port_of, status_of
from tests.e2e.support.replicas.scale_targets import MERGE
from tests.support.fakes.kubernetes import api_objects
from tests.support.fakes.kubernetes.api_objects import FakeNode
from tests.support.fakes.kubernetes.live_fleet import now
from tests.support.fakes.list_server import kubeconfig

NODE: Final = "hall"
READY_S: Final = 60.0
PROBE_S: Final = 0.2

Configure = Callable[[str, str, str], Path]
"""Maps a pod's name, address and kubeconfig to its configuration file."""


class PodHooks:
    """Per-workload callbacks for pod configuration and addresses."""

    def __init__(self, configure: Configure, address: Callable[[str], str]) -> None:
        self.configure = configure
        self.address = address


class ProcessKubelet:
    """One node, and all pods on it."""

    def __init__(
        self,
        plane: ControlPlane,
        api_url: str,
        houses: Mapping[str, PodHooks],
        metrics: Callable[[str], str],
    ) -> None:
        self.plane = plane
        self.api_url = api_url
        self.houses = houses
        self.metrics = metrics
        self.pods: dict[str, RunningPod] = {}
        self.hooks: dict[str, list[int]] = {}
        """Responses to preStop hooks."""
        self.codes: dict[str, list[int]] = {}
        """Exit codes by pod."""
        self._of: dict[str, RunningPod] = {}
        self._threads: list[threading.Thread] = []

    def register(self) -> None:
        self.plane.create(NODES, api_objects.node_object(FakeNode(name=NODE), when=now()))

    def hear(self, kind: str, pod: Object) -> None:
        """Handle a pod watch event."""
        metadata = pod["metadata"]
        uid, app = metadata["uid"], metadata.get("labels", {}).get("app")
        if app not in self.houses or not pod["spec"].get("nodeName"):
            return
        running = self._of.get(uid)
        if running is None and kind != "DELETED":
            running = self._of[uid] = self.pods[metadata["name"]] = RunningPod(self, pod)
            thread = threading.Thread(target=running.run)
            self._threads.append(thread)
            thread.start()
        if running is not None and (kind == "DELETED" or "deletionTimestamp" in metadata):
            running.deleted.set()

    def close(self) -> None:
        """Kill all pods without a graceful shutdown."""
        for each in self._of.values():
            each.is_over = True
            each.deleted.set()
        for thread in self._threads:
            thread.join()


class RunningPod:
    def __init__(self, kubelet: ProcessKubelet, pod: Object) -> None:
        self.name: str = pod["metadata"]["name"]
        self.deleted = threading.Event()
        self.is_over = False
        self._kubelet = kubelet
        self._pod = pod
        self._house = kubelet.houses[pod["metadata"]["labels"]["app"]]
        self.address = self._house.address(self.name)
        self._restarts = 0
        self._turn = threading.Lock()
        self._application: PodApplication | None = None

    @property
    def application(self) -> PodApplication:
        assert self._application is not None, f"{self.name} does not run"
        return self._application

    @property
    def is_running(self) -> bool:
        return self._application is not None

    def url(self, port: str) -> str:
        """Return the URL of a named port."""
        return f"http://{self.address}:{port_of(container_of(self._pod), port)}"

    def run(self) -> None:
        """Run the pod until it is deleted."""
        self.start()
        self.deleted.wait()
        if self.is_running and not self.is_over:
            self._ask_hook()
        self._end(signal.SIGKILL if self.is_over else signal.SIGTERM)
        if not self.is_over:
            self._remove()

    def start(self) -> None:
        """Start the process and report Running, then Ready."""
        with self._turn:
            self._application = PodApplication(self.name, self.address, self._kubelet.metrics)
            self._report(is_running=True, is_ready=False)
            self._kubelet.plane.processes.start(
                self.name, self._command(), environ=environment(self._pod, self.address)
            )
        url = self.url("metrics")
        end_s = time.monotonic() + READY_S
        while not _answers(f"{url}/readyz") and not self.deleted.is_set():
            assert time.monotonic() < end_s, f"{self.name} is never ready"
            self.deleted.wait(PROBE_S)
        if not self.deleted.is_set():
            self._report(is_running=True, is_ready=True)

    def kill(self) -> None:
        """Simulate an OOM kill, without an automatic restart."""
        self._end(signal.SIGKILL)
        self._report(is_running=False, is_ready=False)

    def restart(self) -> None:
        """Start the process again in the same pod."""
        self._restarts += 1
        self.start()

    def _command(self) -> list[str]:
        path = self._house.configure(self.name, self.address, self._account())
        return [sys.executable, "-m", "springtide", "replicas", "run", f"--config={path}"]

    def _account(self) -> str:
        """Return a kubeconfig with the pod's ServiceAccount token."""
        plane, account = self._kubelet.plane, self._pod["spec"]["serviceAccountName"]
        path = f"/api/v1/namespaces/default/serviceaccounts/{account}/token"
        body = {"apiVersion": "authentication.k8s.io/v1", "kind": "TokenRequest", "spec": {}}
        token = plane.create(path, body)["status"]["token"]
        return kubeconfig(
            plane.site.file(f"{self.name}-kubeconfig.json"),
            self._kubelet.api_url,
            user={"token": token},
            cluster={"certificate-authority": str(plane.site.file("ca.pem"))},
        )

    def _ask_hook(self) -> None:
        hook = container_of(self._pod)["lifecycle"]["preStop"]["httpGet"]
        grace_s = self._pod["spec"]["terminationGracePeriodSeconds"]
        code = 0
        try:
            with urllib.request.urlopen(
                f"{self.url(hook['port'])}{hook['path']}", timeout=grace_s
            ) as answer:
                code = answer.status
        except HTTPError as fault:
            code = fault.code
            fault.close()
        except OSError:
            pass
        self._kubelet.hooks.setdefault(self.name, []).append(code)

    def _end(self, how: signal.Signals) -> None:
        with self._turn:
            application, self._application = self._application, None
            if application is None:
                return
            code = self._kubelet.plane.processes.stop(self.name, how=how)
            self._kubelet.codes.setdefault(self.name, []).append(code)
            application.close()

    def _report(self, *, is_running: bool, is_ready: bool) -> None:
        status = status_of(
            self._pod,
            self.address,
            is_running=is_running,
            is_ready=is_ready,
            restarts=self._restarts,
        )
        body = {"metadata": {"uid": self._pod["metadata"]["uid"]}, "status": status}
        _unless_gone(
            lambda: self._kubelet.plane.ask(
                "PATCH", f"{PODS}/{self.name}/status", body, content_type=MERGE
            )
        )

    def _remove(self) -> None:
        options = {
            "gracePeriodSeconds": 0,
            "preconditions": {"uid": self._pod["metadata"]["uid"]},
        }
        _unless_gone(lambda: self._kubelet.plane.ask("DELETE", f"{PODS}/{self.name}", options))


def _answers(url: str) -> bool:
    try:
        with urllib.request.urlopen(url, timeout=5) as answer:
            return bool(answer.status == 200)
    except OSError:
        return False


def _unless_gone(work: Callable[[], object]) -> None:
    """Ignore errors for a pod that was deleted or replaced."""
    try:
        work()
    except HTTPError as fault:
        fault.close()
        if fault.code not in {404, 409}:
            raise
