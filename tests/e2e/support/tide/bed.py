"""A control plane on which Helm has installed the example's values, and every server runs.

The chart's pods and the inference replicas are local processes. kwok plays the nodes and the other pods.
"""

import json
import os
import shutil
import signal
import subprocess
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, contextmanager
from functools import partial
from pathlib import Path

import pytest
import yaml

from tests.e2e.support.autoscaler.addons import addon, start_kwok
from tests.e2e.support.autoscaler.cluster_autoscaler import register_nodes_like_a_kubelet
from tests.e2e.support.commands import Object, PlaneOptions
from tests.e2e.support.controlplane import MISSING, ControlPlane, all_programs, control_plane
from tests.e2e.support.extender_process import EXECUTABLE
from tests.e2e.support.helm_cluster import HelmCluster, helm_cluster
from tests.e2e.support.page_server import serve_page
from tests.e2e.support.replicas.inference_workload import PORT, SLOTS, InferenceWorkload
from tests.e2e.support.replicas.stack import FullStack
from tests.e2e.support.replicas.stack_manifests import StackIdentity
from tests.e2e.support.tide import example
from tests.e2e.support.tide.history import INFERENCE
from tests.e2e.support.tide.scenario import EXECUTOR, SERVERS, Scenario
from tests.support.fakes.inference_server import InferenceServer
from tests.support.harness.polling import eventually
from tests.support.releases import Checkout, previous_release
from tools.chart import CHART
from tools.kubectl import helm_path

CURRENT = Checkout(EXECUTABLE, CHART)
LOGGED_FAULTS = ("Traceback", "is forbidden: User", '"event":"bug"')


class _Inference(InferenceWorkload):
    def _workload(self, replicas: int) -> Object:
        return example.inference(self.stack.scenario, replicas)

    def _application(self, pod: str, address: str) -> InferenceServer:
        server = InferenceServer(address, PORT, slots=SLOTS)
        server.load()
        return server


class Bed(FullStack):
    """The stack's own node has the chart's pods. The GPU pools start empty."""

    def __init__(self, cluster: HelmCluster, folder: Path, scenario: Scenario) -> None:
        super().__init__(cluster.plane, folder)
        self.cluster = cluster
        self.scenario = scenario
        self._first = CURRENT
        if scenario.is_upgraded or scenario.is_rolled_back:
            (folder / "previous").mkdir()
            self._first = previous_release(folder / "previous")
        self._release = self._first
        # Replicas have fixed ports, so tides that run side by side need addresses of their own.
        subnet = 100 + os.getpid() % 150
        self.llm = _Inference(self, StackIdentity(name=INFERENCE), subnet=subnet)
        self.workloads[INFERENCE] = self.llm

    def start_servers(self) -> None:
        stages = _stages(self.scenario)
        start_kwok(self.plane, [self.write(name, stage) for name, stage in stages.items()])
        register_nodes_like_a_kubelet(self.plane)
        overrides = self.write("overrides", example.overrides(self.scenario, self.prometheus))
        self.cluster.helm(
            "install", "springtide", self._release.chart, "-f", example.VALUES, "-f", overrides
        )
        with ThreadPoolExecutor() as pool:
            list(pool.map(self.start, set(SERVERS) - {EXECUTOR}))

    def deploy_inference(self) -> None:
        """Also start its executor, which is not ready without the StatefulSet."""
        self.llm.deploy(1, "--metrics-api=none")
        self.start(EXECUTOR)

    def start(self, server: str) -> None:
        self.cluster.run_pod(
            self._pod(server), prefix="chart-", executable=self._release.executable
        )
        if server == "extender":
            service = self.cluster.get(f"{self.cluster.core}/services/springtide-extender-leader")
            eventually(lambda: self.cluster.backend(service, 443), bool)

    def serve_page(self) -> str:
        """Start `springtide ui`, and return its URL."""
        access = f"--kubeconfig={self.plane.kubeconfig('admin')}"
        return serve_page(self.plane.processes, "ui", "-A", access)

    def kill(self, server: str, sig: signal.Signals = signal.SIGKILL) -> None:
        for container in self._pod(server)["spec"]["containers"]:
            self.plane.stop(f"chart-{container['name']}", sig=sig)

    def upgrade(self) -> None:
        """Replace all servers at once, with the guide's command."""
        values = ("--reset-then-reuse-values", "--set=image.tag=upgraded")
        self._replace(CURRENT, "upgrade", "springtide", CHART, *values)

    def roll_back(self) -> None:
        self._replace(self._first, "rollback", "springtide", "1")

    def _replace(self, release: Checkout, *helm_arguments: object) -> None:
        self._release = release
        with ThreadPoolExecutor() as pool:
            list(pool.map(partial(self.kill, sig=signal.SIGTERM), SERVERS))
            old = {self._pod(server)["metadata"]["name"] for server in SERVERS}
            self.cluster.helm(*helm_arguments)
            eventually(
                lambda: self.cluster.get(f"{self.cluster.core}/pods")["items"],
                lambda pods: old.isdisjoint(pod["metadata"]["name"] for pod in pods),
            )
            list(pool.map(self.start, SERVERS))

    def write(self, name: str, document: Object) -> str:
        path = self.folder / f"{name}.json"
        path.write_text(json.dumps(document))
        return str(path)

    def why(self, *arguments: str) -> Object:
        """Return what `springtide why` says about one job."""
        access = f"--kubeconfig={self.plane.kubeconfig('admin')}"
        command = [EXECUTABLE, "why", *arguments, "-o", "json", access]
        result = subprocess.run(command, capture_output=True, text=True, check=False)
        assert result.stdout, result.stderr
        (job,) = json.loads(result.stdout)["jobs"]
        return job

    def logged_faults(self) -> Iterator[str]:
        processes = self.plane.processes
        for name in processes.names:
            if name.startswith(("chart-", "ui", INFERENCE)):
                for line in processes.log(name).read_text().splitlines():
                    if any(fault in line for fault in LOGGED_FAULTS):
                        yield f"{name}: {line}"

    def _pod(self, server: str) -> Object:
        path = f"{self.cluster.core}/pods?labelSelector=app.kubernetes.io/name=springtide-{server}"
        (pod,) = eventually(lambda: self.cluster.get(path)["items"], bool)
        return pod


def _stages(scenario: Scenario) -> dict[str, Object]:
    stages = {path.stem: yaml.safe_load(path.read_text()) for path in addon("kwok")[1]}
    stages["node-initialize"]["spec"]["delay"] = {"durationMilliseconds": 1000 * scenario.boot_s}

    # Training never completes. A deleted pod fails before it goes, or its Job would not replace it.
    is_deleted = {"key": ".metadata.deletionTimestamp", "operator": "Exists"}
    has_failed = {"key": ".status.phase", "operator": "In", "values": ["Failed"]}
    stages["pod-complete"]["spec"] |= {
        "selector": {"matchExpressions": [is_deleted, has_failed | {"operator": "NotIn"}]},
        "delay": {"durationMilliseconds": 1000 * scenario.stop_s},
        "next": {"statusTemplate": "phase: Failed"},
    }
    stages["pod-delete"]["spec"]["selector"]["matchExpressions"].append(has_failed)

    is_simulated = {"key": ".metadata.labels.app", "operator": "NotIn", "values": [INFERENCE]}
    for name in ("pod-ready", "pod-complete", "pod-delete"):
        stages[name]["spec"]["selector"]["matchExpressions"].append(is_simulated)
    return stages


@contextmanager
def running_bed(scenario: Scenario, folder: Path) -> Iterator[Bed]:
    programs = all_programs() or pytest.skip(MISSING)
    if shutil.which("prometheus") is None:
        pytest.skip("There is no prometheus: install it.")
    if not helm_path().exists():
        pytest.skip("There is no helm: run `make kubectl`.")
    with ExitStack() as stack:

        def planes(options: PlaneOptions) -> ControlPlane:
            return stack.enter_context(control_plane(programs, folder, options))

        # The API server stops before the proxy through which it calls the webhooks.
        with helm_cluster(planes, namespace="kube-system", has_controllers=True) as cluster, stack:
            bed = Bed(cluster, folder, scenario)
            with bed.running():
                yield bed
            # Graceful exits would only add their shutdown delays.
            for server in SERVERS:
                bed.kill(server)
