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
from typing import Any, Final
from urllib.error import HTTPError

from tests.e2e.support.commands import Object
from tests.e2e.support.controlplane import ControlPlane
from tests.e2e.support.objects import NODES, PODS
from tests.e2e.support.replicas.permissions import pod_kubeconfig
from tests.e2e.support.replicas.pod_application import PodApplication
from tests.e2e.support.replicas.pod_specs import container_of, environment, port_of, status_of
from tests.e2e.support.replicas.scale_targets import MERGE
from tests.support.fakes.kubernetes import api_objects
from tests.support.fakes.kubernetes.api_objects import FakeNode
from tests.support.fakes.kubernetes.live_fleet import now

NODE: Final = "hall"
READY_S: Final = 60.0
PROBE_S: Final = 0.2

Configure = Callable[[str, str, str], Path]
"""Maps a pod's name, address and kubeconfig to its configuration file."""


class PodHooks:
    """Per-workload callbacks for a pod's configuration, address and application."""

    def __init__(
        self,
        configure: Configure,
        address: Callable[[str], str],
        application: Callable[[str, str], Any],
    ) -> None:
        self.application = application
        self.configure = configure
        self.address = address


class ProcessKubelet:
    """One node, and all pods on it."""

    def __init__(
        self,
        plane: ControlPlane,
        api_url: str,
        hooks_by_app: Mapping[str, PodHooks],
    ) -> None:
        self.plane = plane
        self.api_url = api_url
        self.hooks_by_app = hooks_by_app
        self.pods: dict[str, RunningPod] = {}
        self.prestop_codes: dict[str, list[int]] = {}
        """Responses to preStop hooks."""
        self.exit_codes: dict[str, list[int]] = {}
        """By pod name."""
        self._pods_by_uid: dict[str, RunningPod] = {}
        self._threads: list[threading.Thread] = []

    def register(self) -> None:
        self.plane.create(NODES, api_objects.node_object(FakeNode(name=NODE), when=now()))

    def on_event(self, kind: str, pod: Object) -> None:
        """Handle a pod watch event."""
        metadata = pod["metadata"]
        uid, app = metadata["uid"], metadata.get("labels", {}).get("app")
        if app not in self.hooks_by_app or not pod["spec"].get("nodeName"):
            return
        running = self._pods_by_uid.get(uid)
        if running is None and kind != "DELETED":
            running = self._pods_by_uid[uid] = self.pods[metadata["name"]] = RunningPod(self, pod)
            thread = threading.Thread(target=running.run)
            self._threads.append(thread)
            thread.start()
        if running is not None and (kind == "DELETED" or "deletionTimestamp" in metadata):
            running.deleted.set()

    def close(self) -> None:
        """Kill all pods without a graceful shutdown."""
        for pod in self._pods_by_uid.values():
            pod.is_aborted = True
            pod.deleted.set()
        for thread in self._threads:
            thread.join()


class RunningPod:
    def __init__(self, kubelet: ProcessKubelet, pod: Object) -> None:
        self.name: str = pod["metadata"]["name"]
        self.deleted = threading.Event()
        self.is_aborted = False
        self._kubelet = kubelet
        self._pod = pod
        self._hooks = kubelet.hooks_by_app[pod["metadata"]["labels"]["app"]]
        self.address = self._hooks.address(self.name)
        self._restarts = 0
        self._lock = threading.Lock()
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
        if self.is_running and not self.is_aborted:
            self._run_prestop_hook()
        self._stop(signal.SIGKILL if self.is_aborted else signal.SIGTERM)
        if not self.is_aborted:
            self._remove()

    def start(self) -> None:
        """Start the process and report Running, then Ready."""
        with self._lock:
            self._application = self._application or self._hooks.application(
                self.name, self.address
            )
            self._report(is_running=True, is_ready=False)
            self._kubelet.plane.processes.start(
                self.name, self._command(), environ=environment(self._pod, self.address)
            )
        url = self.url("metrics")
        end_s = time.monotonic() + READY_S
        while not _is_ready(f"{url}/readyz") and not self.deleted.is_set():
            assert time.monotonic() < end_s, f"{self.name} is never ready"
            self.deleted.wait(PROBE_S)
        if not self.deleted.is_set():
            self._report(is_running=True, is_ready=True)

    def kill(self) -> None:
        """Simulate an OOM kill, without an automatic restart."""
        self._stop(signal.SIGKILL)
        self._report(is_running=False, is_ready=False)

    def restart_sidecar(self) -> None:
        """Kill the member and start it again, while the application keeps running."""
        self._kubelet.plane.processes.stop(self.name, sig=signal.SIGKILL)
        self.restart()

    def restart(self) -> None:
        """Start the process again in the same pod."""
        self._restarts += 1
        self.start()

    def _command(self) -> list[str]:
        path = self._hooks.configure(self.name, self.address, self._kubeconfig())
        return [sys.executable, "-m", "springtide", "replicas", "run", f"--config={path}"]

    def _kubeconfig(self) -> str:
        """Return a kubeconfig with the pod's ServiceAccount token."""
        return pod_kubeconfig(self._kubelet.plane, self._pod, self._kubelet.api_url)

    def _run_prestop_hook(self) -> None:
        # The application's hook decides when its streams are cut.
        hook = self._pod["spec"]["containers"][-1]["lifecycle"]["preStop"]["httpGet"]
        grace_s = self._pod["spec"]["terminationGracePeriodSeconds"]
        code = 0
        try:
            with urllib.request.urlopen(
                f"{self.url(hook['port'])}{hook['path']}", timeout=grace_s
            ) as response:
                code = response.status
        except HTTPError as error:
            code = error.code
            error.close()
        except OSError:
            pass
        self._kubelet.prestop_codes.setdefault(self.name, []).append(code)

    def _stop(self, sig: signal.Signals) -> None:
        with self._lock:
            application, self._application = self._application, None
            if application is None:
                return
            code = self._kubelet.plane.processes.stop(self.name, sig=sig)
            self._kubelet.exit_codes.setdefault(self.name, []).append(code)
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
        _ignore_deleted(
            lambda: self._kubelet.plane.request(
                "PATCH", f"{PODS}/{self.name}/status", body, content_type=MERGE
            )
        )

    def _remove(self) -> None:
        options = {
            "gracePeriodSeconds": 0,
            "preconditions": {"uid": self._pod["metadata"]["uid"]},
        }
        _ignore_deleted(
            lambda: self._kubelet.plane.request("DELETE", f"{PODS}/{self.name}", options)
        )


def _is_ready(url: str) -> bool:
    try:
        with urllib.request.urlopen(url, timeout=5) as response:
            return bool(response.status == 200)
    except OSError:
        return False


def _ignore_deleted(call: Callable[[], object]) -> None:
    """Ignore errors for a pod that was deleted or replaced."""
    try:
        call()
    except HTTPError as error:
        error.close()
        if error.code not in {404, 409}:
            raise
