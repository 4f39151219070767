"""The chart's components run from our image on a real kubelet."""

import base64
import ssl
from concurrent.futures import ThreadPoolExecutor

import pytest

from tests.e2e.support.helm_cluster import CORE, DEPLOYMENTS, NAMESPACE, create_namespace, doctor
from tests.e2e.support.kubelet.image_cluster import ROLLOUT_S, SHARE, ImageCluster, built
from tests.e2e.support.kubelet.node import REPOSITORY
from tests.e2e.support.kubelet.outcomes import without_own_devices
from tests.e2e.support.objects import PODS, a_pod, phases
from tests.e2e.support.replicas.autoscaling import stateful_set
from tests.support.harness.polling import eventually

EXTENDER = "app.kubernetes.io/name=springtide-extender"
WORKLOADS = "/apis/apps/v1/namespaces/default/deployments"
REPLICAS = 2

pytestmark = [pytest.mark.linux, pytest.mark.soak, pytest.mark.timeout(900)]


def install(cluster: ImageCluster, *options: str) -> None:
    """Install into a restricted namespace, which the webhook does not exempt."""
    create_namespace(cluster.plane)
    cluster.namespace = NAMESPACE
    cluster.helm("install", "springtide", *cluster.load().arguments, *options)
    cluster.wait_for_rollout()


def test_installed_extender_serves_pods_before_and_after_its_leader_is_deleted(
    cluster: ImageCluster,
) -> None:
    plane = cluster.plane
    install(cluster)

    cluster.run_shared_pod("before")
    assert doctor(plane) == []

    (leader,) = cluster.pods(f"{EXTENDER},hami.io/scheduler-role=leader")
    name = leader["metadata"]["name"]
    plane.request("DELETE", f"{CORE}/pods/{name}")
    eventually(
        lambda: [pod["metadata"]["name"] for pod in cluster.pods(EXTENDER)],
        lambda names: name not in names,
    )
    cluster.run_shared_pod("after")

    assert cluster.restarts() == 0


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
    cluster.run_shared_pod("shared")


def deploy_device_pods(cluster: ImageCluster) -> None:
    labels = {"app": "shared"}
    template = {"metadata": {"labels": labels}, "spec": a_pod("", limits=(SHARE,))["spec"]}
    spec = {"replicas": REPLICAS, "selector": {"matchLabels": labels}, "template": template}
    cluster.plane.create(WORKLOADS, {"metadata": {"name": "shared"}, "spec": spec})


def device_pods(cluster: ImageCluster) -> dict[str, str]:
    """Return the scheduler of each pod of the Deployment."""
    pods = cluster.plane.request("GET", f"{PODS}?labelSelector=app=shared")["items"]
    return {pod["metadata"]["name"]: pod["spec"]["schedulerName"] for pod in pods}


def wait_until_created_or_refused(cluster: ImageCluster) -> None:
    def is_refused() -> bool:
        status = cluster.plane.request("GET", f"{WORKLOADS}/shared")["status"]
        return any(one["type"] == "ReplicaFailure" for one in status.get("conditions", ()))

    eventually(lambda: device_pods(cluster) or is_refused(), bool)


def assert_device_pods_run(cluster: ImageCluster) -> None:
    # A ReplicaSet doubles its pause after each refusal.
    pods = eventually(
        lambda: device_pods(cluster), lambda pods: len(pods) == REPLICAS, timeout_s=ROLLOUT_S
    )
    assert set(pods.values()) == {"hami-scheduler"}
    assert without_own_devices(cluster.node, *pods) == {}


def test_cold_start_leaves_no_pod_pending(cluster: ImageCluster) -> None:
    install(cluster)
    eventually(cluster.is_webhook_serving, bool)
    deploy_device_pods(cluster)
    assert_device_pods_run(cluster)

    # As when all nodes are replaced: controllers recreate every pod before any can start.
    with cluster.node.paused_kubelet():
        cluster.plane.request("DELETE", f"{CORE}/pods?gracePeriodSeconds=0")
        kill_containers(cluster)
        cluster.plane.request("DELETE", f"{PODS}?gracePeriodSeconds=0")
        wait_until_created_or_refused(cluster)

    assert_device_pods_run(cluster)


def kill_containers(cluster: ImageCluster) -> None:
    tasks = ("ctr", "--namespace=k8s.io", "tasks")
    for task in cluster.node.sandbox.run(*tasks, "list", "--quiet").split():
        cluster.node.sandbox.run(*tasks, "kill", "--signal=SIGKILL", task)


def test_outage_admits_plain_pods_and_leaves_no_pod_pending(cluster: ImageCluster) -> None:
    plane, scale = cluster.plane, f"{DEPLOYMENTS}/springtide-extender/scale"
    install(cluster, "--set=common.replicas=1")
    plane.patch(scale, {"spec": {"replicas": 0}})
    eventually(lambda: cluster.pods(EXTENDER), lambda pods: not pods)

    deploy_device_pods(cluster)
    wait_until_created_or_refused(cluster)
    plane.create(PODS, a_pod("plain"))
    eventually(lambda: phases(plane)["plain"], lambda phase: phase == "Running")
    plane.patch(scale, {"spec": {"replicas": 1}})

    assert_device_pods_run(cluster)


def test_certificate_renewal_has_no_gap_and_leaves_no_pod_pending(cluster: ImageCluster) -> None:
    secret = f"{CORE}/secrets/springtide-extender-tls"
    install(cluster)
    eventually(cluster.is_webhook_serving, bool)
    old = served_certificates(cluster)

    cluster.plane.request("DELETE", secret)
    cluster.helm("upgrade", "springtide", *built().arguments)
    deploy_device_pods(cluster)
    new = base64.b64decode(cluster.plane.request("GET", secret)["data"]["tls.crt"]).decode()

    def is_renewed() -> bool:
        served = served_certificates(cluster)
        assert cluster.is_webhook_serving()
        return served == {new}

    assert new not in old
    eventually(is_renewed, bool, timeout_s=ROLLOUT_S)
    assert_device_pods_run(cluster)


def served_certificates(cluster: ImageCluster) -> set[str]:
    addresses = [(pod["status"]["podIP"], 8443) for pod in cluster.pods(EXTENDER)]
    with ThreadPoolExecutor(1, initializer=cluster.node.sandbox.join_network) as thread:
        return set(thread.map(ssl.get_server_certificate, addresses))
