"""A control plane and a real GPU node, on which Helm starts the chart's pods from our image."""

import functools
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Final
from urllib.error import HTTPError

import msgspec

from springtide.wire.providers.config import PlaceholderConfig
from tests.e2e.support.commands import Object, PlaneOptions
from tests.e2e.support.controlplane import control_plane
from tests.e2e.support.helm_cluster import egress_proxy, helm
from tests.e2e.support.kubelet.configuration import IMAGE, image_archive
from tests.e2e.support.kubelet.gpu_node import GpuNode, real_gpu_node
from tests.e2e.support.kubelet.node import KUBELET_USER, node_programs
from tests.e2e.support.kubelet.outcomes import without_own_devices
from tests.e2e.support.node_fleet import BackgroundLoop
from tests.e2e.support.objects import PODS, a_pod
from tests.support.harness.polling import eventually
from tools import image

ROLLOUT_S: Final = 400.0
SHARE: Final = {"nvidia.com/gpumem": "3000"}
"""A pod with these limits is served only if the webhook adds its device count and scheduler."""


class Build(msgspec.Struct, frozen=True, kw_only=True):
    """The image and the chart of one source tree."""

    archive: Path
    chart: Path
    tag: str

    @property
    def arguments(self) -> tuple[str, ...]:
        """What `helm install` and `helm upgrade` take after the release's name, for the extender."""
        values = f"image.repository={image.REPOSITORY},image.tag={self.tag},extender.enabled=true"
        return str(self.chart), f"--set={values}"


@functools.cache
def built(commit: str = "") -> Build:
    """Build a commit, or else the working tree."""
    assert image.can_build(), image.MISSING
    source = image.export_commit(commit) if commit else image.ROOT
    tag = f"commit-{commit}" if commit else image.TAG
    chart = source / "deploy/charts/springtide"
    return Build(archive=image.build(source, tag), chart=chart, tag=tag)


class ImageCluster:
    def __init__(self, node: GpuNode) -> None:
        self.node = node
        self.plane = node.plane
        self.namespace = "kube-system"
        """Of the release."""

    def load(self, commit: str = "") -> Build:
        """Put the image of a commit, or else of the working tree, on the node."""
        build = built(commit)
        self.node.import_image(build.archive.read_bytes())
        return build

    def tag(self, name: str, alias: str) -> None:
        self.node.sandbox.run("ctr", "--namespace=k8s.io", "images", "tag", name, alias)

    def helm(self, *arguments: str, check: bool = True) -> subprocess.CompletedProcess[str]:
        access = ("--kubeconfig", self.plane.kubeconfig("admin"))
        return helm(*arguments, "-n", self.namespace, *access, check=check)

    def pods(self, selector: str = "") -> list[Object]:
        path = f"/api/v1/namespaces/{self.namespace}/pods?labelSelector={selector}"
        return self.plane.request("GET", path)["items"]

    def deployments(self) -> list[Object]:
        path = f"/apis/apps/v1/namespaces/{self.namespace}/deployments"
        return self.plane.request("GET", path)["items"]

    def wait_for_rollout(self) -> None:
        def unfinished() -> list[str]:
            return [one["metadata"]["name"] for one in self.deployments() if not is_rolled_out(one)]

        eventually(unfinished, lambda names: not names, timeout_s=ROLLOUT_S)

    def restarts(self) -> int:
        statuses = (pod["status"].get("containerStatuses", ()) for pod in self.pods())
        return sum(container["restartCount"] for status in statuses for container in status)

    def is_webhook_serving(self) -> bool:
        try:
            pod = self.plane.create(f"{PODS}?dryRun=All", a_pod("probe", limits=(SHARE,)))
        except HTTPError as error:
            error.close()
            return False
        return pod["spec"]["schedulerName"] == "hami-scheduler"

    def run_shared_pod(self, name: str) -> None:
        """Create a pod, and assert that its container gets its share of a card."""
        eventually(self.is_webhook_serving, bool)
        pod = self.plane.create(PODS, a_pod(name, limits=(SHARE,)))

        assert without_own_devices(self.node, name) == {}
        assert [share.memory_mib for share in self.node.received(pod, "c0")] == [3000]

    def print_logs(self) -> None:
        for log in sorted(self.node.sandbox.path("/var/log/pods").glob("*springtide*/*/*.log")):
            print("/".join(log.parts[-3:]), *log.read_text().splitlines()[-15:], sep="\n  ")  # noqa: T201


def is_rolled_out(deployment: Object) -> bool:
    status = deployment["status"]
    if status.get("observedGeneration") != deployment["metadata"]["generation"]:
        return False
    counts = {status.get(key, 0) for key in ("replicas", "updatedReplicas", "readyReplicas")}
    return counts == {deployment["spec"]["replicas"]}


@contextmanager
def image_cluster(programs: Path, folder: Path) -> Iterator[ImageCluster]:
    """The node has kube-scheduler's image and a stand-in for pause, under their public names."""
    node_programs()
    with BackgroundLoop() as loop, egress_proxy(loop, lambda *address: address) as egress:
        options = PlaneOptions(
            has_controllers=True,
            # There is no kube-proxy, so the API server has to choose a Service's endpoint itself.
            api_flags=[egress, "--enable-aggregator-routing"],
            users=KUBELET_USER,
            mounts_tokens=True,
        )
        with control_plane(programs, folder, options) as plane, real_gpu_node(plane) as node:
            loop.run(_join_network(node))
            version = plane.request("GET", "/version")["gitVersion"]
            scheduler = programs / "kube-scheduler"
            name = f"registry.k8s.io/kube-scheduler:{version}"
            node.import_image(image_archive(name, scheduler, [scheduler.name]))
            cluster = ImageCluster(node)
            cluster.tag(IMAGE, PlaceholderConfig().image)
            yield cluster


async def _join_network(node: GpuNode) -> None:
    node.sandbox.join_network()
