"""The chart's components run from our image on a real kubelet."""

import pytest

from tests.e2e.support.helm_cluster import CORE, NAMESPACE, create_namespace, doctor
from tests.e2e.support.kubelet.gpu_node import GpuNode
from tests.e2e.support.kubelet.image_cluster import ImageCluster
from tests.e2e.support.kubelet.node import REPOSITORY
from tests.e2e.support.kubelet.outcomes import without_own_devices
from tests.e2e.support.objects import PODS, a_pod
from tests.e2e.support.replicas.autoscaling import stateful_set
from tests.support.harness.polling import eventually

EXTENDER = "app.kubernetes.io/name=springtide-extender"

pytestmark = [pytest.mark.linux, pytest.mark.soak, pytest.mark.timeout(900)]


def install(cluster: ImageCluster, *options: str) -> None:
    """Install into a restricted namespace, which the webhook does not exempt."""
    create_namespace(cluster.plane)
    cluster.namespace = NAMESPACE
    cluster.helm("install", "springtide", *cluster.load().arguments, *options)
    cluster.wait_for_rollout()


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
    cluster: ImageCluster,
) -> None:
    plane, node = cluster.plane, cluster.node
    install(cluster)

    run_shared_pod(node, "before")
    assert doctor(plane) == []

    (leader,) = cluster.pods(f"{EXTENDER},hami.io/scheduler-role=leader")
    name = leader["metadata"]["name"]
    plane.request("DELETE", f"{CORE}/pods/{name}")
    eventually(
        lambda: [pod["metadata"]["name"] for pod in cluster.pods(EXTENDER)],
        lambda names: name not in names,
    )
    run_shared_pod(node, "after")

    statuses = (pod["status"].get("containerStatuses", ()) for pod in cluster.pods(EXTENDER))
    assert {container["restartCount"] for status in statuses for container in status} == {0}


def test_every_component_becomes_ready_without_a_restart(cluster: ImageCluster) -> None:
    others = (
        "simulation",
        "autoscaler",
        "gang",
        "replicasAdapter",
        "replicasGuard",
        "replicasExecutor",
    )
    cluster.plane.create("/apis/apps/v1/namespaces/default/statefulsets", stateful_set("chat", 1))

    install(
        cluster,
        *(f"--set={name}.enabled=true" for name in others),
        "--set=common.replicas=1,autoscaler.cloudProvider=kwok",
        '--set-json=replicasExecutor.workloads.chat={"namespace": "default", "bounds": {"max": 2}}',
        "--set=replicasExecutor.config.source.prometheus.url=http://127.0.0.1:9090",
        f"--set-file=autoscaler.groups={REPOSITORY}/examples/sandbox/autoscaler.yaml",
    )

    pods = cluster.pods()
    names = {pod["metadata"]["labels"]["app.kubernetes.io/name"] for pod in pods}
    states = {
        (container["ready"], container["restartCount"])
        for pod in pods
        for container in pod["status"]["containerStatuses"]
    }
    assert len(names) == len(others) + 1
    assert states == {(True, 0)}
    run_shared_pod(cluster.node, "shared")
