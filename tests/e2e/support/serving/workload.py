"""A server's workload with its Service and clients, and what an operator does to it."""

import itertools
import json
import re
from collections.abc import Iterator
from contextlib import closing, contextmanager
from typing import Final

import yaml

from springtide.replicas.model.member import READY_LABEL, TARGET_LABEL
from tests.e2e.support.commands import Object
from tests.e2e.support.objects import PODS
from tests.e2e.support.replicas.stack_base import StackBase, springtide
from tests.e2e.support.replicas.stack_manifests import StackIdentity
from tests.e2e.support.serving import manifests
from tests.e2e.support.serving.clients import Clients
from tests.e2e.support.serving.cluster import ServingCluster
from tests.e2e.support.serving.endpoints import EndpointWatch
from tests.e2e.support.serving.manifests import CLIENTS_FOR_PODS, SERVER, SIDECAR, Protection
from tests.support.harness.polling import eventually

WAIT_S: Final = 120
ROLLOUT_S: Final = 240
CTR: Final = ("ctr", "--namespace=k8s.io")
_SERIALS: Final = itertools.count(1)


class ServingWorkload:
    def __init__(self, cluster: ServingCluster, kind: str) -> None:
        # A name of its own keeps it apart from the samples and the status of earlier workloads.
        self.name = f"app{next(_SERIALS)}"
        self.kind = kind
        self.cluster = cluster
        self.plane = cluster.node.plane
        self.endpoints = EndpointWatch(self.plane, self.name)
        self.clients = Clients(cluster.node_loop, self.endpoints, cluster.server.session)
        self.kubectl = StackBase(self.plane, self.plane.layout.folder).kubectl
        self._identity = StackIdentity(name=self.name, kind=kind)
        self.extra_patch: Object = {}
        """Is applied after the generated patch, when Springtide is installed."""
        self.settings: Object = {}
        """Replaces sections of the members' configuration."""
        self._releases = itertools.count(1)

    def start(self, replicas: int, protection: Protection = Protection.SPRINGTIDE) -> set[str]:
        """Run this many pods under a load that needs them all, and return their names."""
        self.apply(manifests.service(self.name))
        if protection is Protection.SPRINGTIDE:
            self.select_members()
            self.install_springtide(replicas)
        else:
            server = self.cluster.server
            self.apply(manifests.workload(self._identity, server, protection, replicas))
        # Clients that came earlier would all reach the first pod.
        eventually(self.endpoints.ready, lambda pods: len(pods) == replicas, timeout_s=WAIT_S)
        self.clients.keep(CLIENTS_FOR_PODS[replicas])
        # An update may delete all pods at once that its controller does not count as available yet.
        self.wait_for_rollout()
        return self.wait_for_pods(replicas)

    def install_springtide(self, replicas: int) -> None:
        """Apply the workload with the patch and the objects of `replicas manifest`."""
        server = self.cluster.server
        config = self.plane.layout.file(f"{self.name}-config.json")
        document = manifests.configuration(self._identity, server) | self.settings
        config.write_text(json.dumps(document))
        file = self.plane.layout.file(f"{self.name}-workload.json")
        body = manifests.workload(self._identity, server, Protection.SPRINGTIDE, replicas)
        file.write_text(json.dumps(body))

        inputs = (f"--config={config}", f"--workload={file}", f"--container={SIDECAR}")
        patch = springtide("replicas", "manifest", *inputs, "--patch")
        patched = self.kubectl("patch", "--local", "-f", str(file), "--patch", patch, "-o", "json")
        file.write_text(patched)
        options = [
            "--allow-scale-down",
            "--without=PrometheusRule",
            f"--service-account={self.name}",
        ]
        if self.cluster.has_keda:
            options.append("--metrics-api=keda")
        output = springtide("replicas", "manifest", *inputs, *options)
        objects = {item["kind"]: item for item in yaml.safe_load_all(output)}

        # The generated HPA waits a minute, and then half a minute for each pod.
        if self.cluster.has_keda:
            hpa = objects["ScaledObject"]["spec"]["advanced"]["horizontalPodAutoscalerConfig"]
        else:
            hpa = objects["HorizontalPodAutoscaler"]["spec"]
        scale_down = hpa["behavior"]["scaleDown"]
        scale_down["stabilizationWindowSeconds"] = 2
        scale_down["policies"][0]["periodSeconds"] = 2
        self.cluster.prometheus.scrape(objects.pop("PodMonitor"))
        config_map = manifests.config_map(self._identity, document)
        patch = json.dumps(self.extra_patch)
        patched = self.kubectl("patch", "--local", "-f", str(file), "--patch", patch, "-o", "json")
        self.apply(config_map, *objects.values(), json.loads(patched))

    def select_members(self) -> None:
        """Make the Service follow Springtide's labels."""
        patch = {"spec": {"selector": {TARGET_LABEL: "1", READY_LABEL: "1"}}}
        self.kubectl("patch", "service", self.name, "--patch", json.dumps(patch))

    def update(self) -> None:
        """Roll out a sound release. The last old pod may still be draining afterwards."""
        self._release({"name": SERVER})
        self.wait_for_rollout()

    def release_crash(self, *container_patches: Object) -> str:
        """Start to roll out a server that exits at once, and return its first pod."""
        server = {"name": SERVER, "command": ["sh", "-c", "exit 1"]}
        release = self._release(server, *container_patches)
        (pod,) = eventually(lambda: self.pods(f"release={release}"), bool, timeout_s=WAIT_S)
        return pod

    def roll_back(self) -> None:
        self.kubectl("rollout", "undo", self.kind, self.name)
        self.wait_for_rollout()

    def wait_for_rollout(self) -> None:
        self.kubectl("rollout", "status", self.kind, self.name, f"--timeout={ROLLOUT_S}s")

    def wait_for_pods(self, count: int) -> set[str]:
        """Wait until there are just this many pods, all ready endpoints, and return their names."""
        return eventually(
            lambda: {"pods": set(self.pods()), "endpoints": self.endpoints.ready()},
            lambda now: len(now["pods"]) == count and now["pods"] == now["endpoints"],
            timeout_s=WAIT_S,
        )["pods"]

    def pods(self, *selectors: str) -> dict[str, Object]:
        selector = ",".join((f"app={self.name}", *selectors))
        items = self.plane.request("GET", f"{PODS}?labelSelector={selector}")["items"]
        return {pod["metadata"]["name"]: pod for pod in items}

    def execute(self, pod: str, container: str, *command: str) -> str:
        """This kubelet serves no `kubectl exec`, but its runtime does."""
        task = ("tasks", "exec", "--exec-id=test", self.container_id(pod, container))
        return self.cluster.node.sandbox.run(*CTR, *task, *command)

    def container_id(self, pod: str, container: str) -> str:
        statuses = self.pods()[pod]["status"]["containerStatuses"]
        (status,) = [status for status in statuses if status["name"] == container]
        return str(status["containerID"]).removeprefix("containerd://")

    def counts_set_by_leader(self) -> list[int]:
        """Return the counts that the workload's events report, in order."""
        events = self.kubectl("events", f"--for={self.kind}/{self.name}")
        return [int(count) for count in re.findall(r"Changed the count from \d+ to (\d+)", events)]

    def delete(self) -> None:
        if self.cluster.has_keda:
            self.kubectl("delete", "scaledobject", self.name, "--ignore-not-found")
        self.kubectl("delete", f"hpa,{self.kind}", self.name, "--ignore-not-found")
        # The next workload has another name, so it need not wait for these pods to drain.
        self.kubectl("delete", "pods", f"--selector=app={self.name}", "--now", "--wait=false")

    def _release(self, *container_patches: Object) -> str:
        release = str(next(self._releases))
        template = {
            "metadata": {"labels": {"release": release}},
            "spec": {"containers": container_patches},
        }
        patch = json.dumps({"spec": {"template": template}})
        self.kubectl("patch", self.kind, self.name, "--patch", patch)
        return release

    def apply(self, *objects: Object) -> None:
        document = {"apiVersion": "v1", "kind": "List", "items": objects}
        self.kubectl("apply", "-f", "-", text=json.dumps(document))


@contextmanager
def serving_workload(cluster: ServingCluster, kind: str) -> Iterator[ServingWorkload]:
    """Yield a workload that is not started yet, and delete it afterwards."""
    workload = ServingWorkload(cluster, kind)
    watch = cluster.host_loop.start(workload.endpoints.run())
    try:
        with closing(workload.clients):
            yield workload
        assert not watch.done(), f"the watch of the endpoints ended early: {watch.exception()!r}"
    finally:
        watch.cancel()
        workload.delete()
