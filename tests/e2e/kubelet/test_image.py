"""The chart's components run from our image on a real kubelet."""

import os
from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.e2e.conftest import PlaneFactory
from tests.e2e.support.commands import Object, PlaneOptions
from tests.e2e.support.controlplane import ControlPlane
from tests.e2e.support.helm_cluster import (
    CORE,
    NAMESPACE,
    create_namespace,
    doctor,
    egress_proxy,
    helm,
)
from tests.e2e.support.kubelet.configuration import image_archive
from tests.e2e.support.kubelet.gpu_node import GpuNode, real_gpu_node
from tests.e2e.support.kubelet.node import KUBELET_USER, REPOSITORY
from tests.e2e.support.kubelet.outcomes import without_own_devices
from tests.e2e.support.node_fleet import BackgroundLoop
from tests.e2e.support.objects import PODS, a_pod
from tests.e2e.support.replicas.autoscaling import stateful_set
from tests.support.harness.polling import eventually

ARCHIVE = os.environ.get("SPRINGTIDE_IMAGE_ARCHIVE", "")
VALUES = {
    "image.repository": "localhost/springtide",
    "image.tag": "test",
    "extender.kubeScheduler.image.repository": "localhost/kube-scheduler",
    "extender.kubeScheduler.image.tag": "test",
}

pytestmark = [
    pytest.mark.linux,
    pytest.mark.soak,
    pytest.mark.timeout(900),
    pytest.mark.skipif(not ARCHIVE, reason="not applicable: SPRINGTIDE_IMAGE_ARCHIVE is not set"),
]


@pytest.fixture
def node(planes: PlaneFactory) -> Iterator[GpuNode]:
    with BackgroundLoop() as loop, egress_proxy(loop, lambda *address: address) as egress:
        # There is no kube-proxy, so the API server has to choose a Service's endpoint itself.
        flags = [egress, "--enable-aggregator-routing"]
        plane = planes(
            PlaneOptions(
                has_controllers=True, api_flags=flags, users=KUBELET_USER, mounts_tokens=True
            )
        )
        with real_gpu_node(plane) as running:
            loop.run(join_network(running))
            scheduler = Path(plane.layout.program("kube-scheduler"))
            running.import_image(Path(ARCHIVE).read_bytes())
            running.import_image(
                image_archive("localhost/kube-scheduler:test", scheduler, [scheduler.name])
            )
            yield running


async def join_network(node: GpuNode) -> None:
    node.sandbox.join_network()


def install(plane: ControlPlane, *options: str) -> None:
    create_namespace(plane)
    helm(
        *("install", "springtide", str(REPOSITORY / "deploy/charts/springtide")),
        *("--namespace", NAMESPACE, "--kubeconfig", plane.kubeconfig("admin"), *options),
        *("--wait", "--timeout=8m", *(f"--set={key}={value}" for key, value in VALUES.items())),
    )


def extender_pods(plane: ControlPlane, selector: str = "") -> list[Object]:
    labels = ",".join(filter(None, ("app.kubernetes.io/name=springtide-extender", selector)))
    return plane.request("GET", f"{CORE}/pods?labelSelector={labels}")["items"]


def run_shared_pod(node: GpuNode, name: str) -> None:
    """Run a pod that is served only if the webhook adds its device count and scheduler."""
    pod = a_pod(name, limits=({"nvidia.com/gpumem": "3000"},))
    eventually(
        lambda: node.plane.create(f"{PODS}?dryRun=All", pod)["spec"]["schedulerName"],
        lambda scheduler: scheduler == "hami-scheduler",
    )
    pod = node.plane.create(PODS, pod)

    assert without_own_devices(node, name) == {}
    assert [share.memory_mib for share in node.received(pod, "c0")] == [3000]


def test_installed_extender_serves_pods_before_and_after_its_leader_is_deleted(
    node: GpuNode,
) -> None:
    plane = node.plane
    install(plane)

    run_shared_pod(node, "before")
    assert doctor(plane) == []

    (leader,) = extender_pods(plane, "hami.io/scheduler-role=leader")
    name = leader["metadata"]["name"]
    plane.request("DELETE", f"{CORE}/pods/{name}")
    eventually(
        lambda: [pod["metadata"]["name"] for pod in extender_pods(plane)],
        lambda names: name not in names,
    )
    run_shared_pod(node, "after")

    statuses = (pod["status"].get("containerStatuses", ()) for pod in extender_pods(plane))
    assert {container["restartCount"] for status in statuses for container in status} == {0}


def test_every_component_becomes_ready_without_a_restart(node: GpuNode) -> None:
    others = (
        "simulation",
        "autoscaler",
        "gang",
        "replicasAdapter",
        "replicasGuard",
        "replicasExecutor",
    )
    node.plane.create("/apis/apps/v1/namespaces/default/statefulsets", stateful_set("chat", 1))

    install(
        node.plane,
        *(f"--set={name}.enabled=true" for name in others),
        "--set=common.replicas=1,autoscaler.cloudProvider=kwok",
        '--set-json=replicasExecutor.workloads.chat={"namespace": "default", "bounds": {"max": 2}}',
        "--set=replicasExecutor.config.source.prometheus.url=http://127.0.0.1:9090",
        f"--set-file=autoscaler.groups={REPOSITORY}/examples/sandbox/autoscaler.yaml",
    )

    pods = node.plane.request("GET", f"{CORE}/pods")["items"]
    names = {pod["metadata"]["labels"]["app.kubernetes.io/name"] for pod in pods}
    states = {
        (container["ready"], container["restartCount"])
        for pod in pods
        for container in pod["status"]["containerStatuses"]
    }
    assert len(names) == len(others) + 1
    assert states == {(True, 0)}
    run_shared_pod(node, "shared")
