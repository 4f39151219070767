"""One release from `helm install` to `helm uninstall`, in which every component does its main job."""

import base64
import re
import ssl
import subprocess
from collections import defaultdict

import httpx2
import pytest

from springtide.replicas.apps.manifests.compose import build_api_service
from tests.e2e.support.allocations import cards
from tests.e2e.support.extender_process import shared_gpu_pod
from tests.e2e.support.gpu_cluster import node_of
from tests.e2e.support.helm_cluster import CORE, DEPLOYMENTS, NAMESPACE, doctor, helm_cluster
from tests.e2e.support.node_fleet import running_fleet
from tests.e2e.support.objects import NODES, PODS, a_pod, phases
from tests.e2e.support.replicas.autoscaling import APISERVICES, HPAS, hpa
from tests.e2e.support.replicas.monitoring_crds import (
    DEFINITIONS,
    definition,
    install_monitoring_crds,
)
from tests.support.fakes.kubernetes.live_fleet import gpu_node
from tests.support.fakes.prometheus_api import prometheus
from tests.support.harness.polling import eventually
from tools.chart import CHART, DEPLOY
from tools.kubectl import find_kubectl

pytestmark = [pytest.mark.e2e, pytest.mark.timeout(900)]

EXTENDER = "springtide-extender"
OTHERS = [
    f"springtide-{name}"
    for name in ("simulation", "autoscaler", "gang", "replicas-adapter", "replicas-guard")
]
WEBHOOKS = "/apis/admissionregistration.k8s.io/v1/mutatingwebhookconfigurations"
KEDA = "keda.sh/v1alpha1"
SCALED_OBJECTS = f"/apis/{KEDA}/namespaces/default/scaledobjects"
SYSTEM_SERVICES = "/api/v1/namespaces/kube-system/services"
RBAC = "/apis/rbac.authorization.k8s.io/v1"


@pytest.fixture(scope="module")
def cluster(planes):
    with helm_cluster(planes) as cluster, running_fleet(cluster.plane, [gpu_node("gpu-a")]):
        install_monitoring_crds(cluster.plane)
        cluster.plane.create(DEFINITIONS, definition("ServiceMonitor", "servicemonitors"))
        yield cluster


@pytest.mark.smoke
def test_install_upgrade_rollback_and_uninstall(cluster):
    assert doctor(cluster.plane) == []
    with prometheus() as metrics:
        install(cluster, metrics.url)
        schedule_device_pod(cluster, "first", "hami-scheduler")
        simulate(cluster)
        scale_up(cluster)
        schedule_gang(cluster)
        serve_external_metric(cluster, metrics)
        guard_scale_down(cluster, metrics)
        # No event wakes this pod once its node has devices, so kube-scheduler must try it unasked.
        eventually(lambda: node_of(cluster.plane, "needs-l4"), bool)
        eventually(lambda: doctor(cluster.plane), lambda findings: not findings)
    assert set(cluster.stop(*OTHERS).values()) == {0}
    for name in set(cluster.plane.processes.names) - {"kube-apiserver"}:
        assert not re.findall(".*is forbidden.*", cluster.plane.processes.log(name).read_text())

    upgrade_and_roll_back(cluster)
    diagnose_broken_installation(cluster)
    cluster.helm_with_cleanup("uninstall", "springtide")

    for path in (
        DEPLOYMENTS,
        WEBHOOKS,
        f"{CORE}/secrets",
        f"{CORE}/configmaps",
        f"{RBAC}/clusterroles",
    ):
        assert "springtide" not in str(cluster.get(path)["items"])
    assert phases(cluster.plane)["first"] == "Running"


def test_the_api_server_accepts_the_plain_manifests(cluster):
    folders = [f"--filename={path.parent}" for path in DEPLOY.glob("*/deployment.yaml")]

    result = kubectl(cluster, "admin", "apply", "--dry-run=server", *folders)

    assert result.returncode == 0, result.stderr


@pytest.mark.parametrize(
    ("group", "values"),
    [("external", "externalMetrics=true"), ("custom", "config.servesCustomMetrics=true")],
)
def test_the_chart_refuses_the_metrics_api_of_another_server(cluster, group, values):
    registration = build_api_service(b"")
    registration["metadata"]["name"] = name = f"v1beta1.{group}.metrics.k8s.io"
    registration["spec"] |= {"group": f"{group}.metrics.k8s.io", "insecureSkipTLSVerify": True}
    registration["spec"]["service"]["name"] = "other"
    cluster.plane.create(APISERVICES, registration)
    values = f"--set=replicasAdapter.enabled=true,replicasAdapter.{values}"

    def state():
        return str(cluster.get(f"{APISERVICES}/{name}")["status"])

    eventually(state, lambda status: "ServiceNotFound" in status)
    without_service = refusal(cluster, values)
    service = {"metadata": {"name": "other"}, "spec": {"ports": [{"port": 443}]}}
    cluster.plane.create(SYSTEM_SERVICES, service)
    eventually(state, lambda status: "ServiceNotFound" not in status)
    error = refusal(cluster, values)
    cluster.plane.request("DELETE", f"{APISERVICES}/{name}")
    cluster.plane.request("DELETE", f"{SYSTEM_SERVICES}/other")

    assert "the Service kube-system/other, which does not exist" in without_service
    assert f"take {group}.metrics.k8s.io from the Service kube-system/other" in error
    assert "use replicasExecutor" in error


def test_the_chart_refuses_an_executor_beside_an_hpa(cluster):
    cluster.plane.create(HPAS, hpa("chat", "queue"))

    error = refusal(cluster, f"--values={CHART}/ci/executor-values.yaml")
    cluster.plane.request("DELETE", f"{HPAS}/chat")

    assert "default/chat already scales the StatefulSet chat" in error


def test_the_chart_refuses_an_executor_beside_a_scaled_object_without_an_hpa(cluster):
    cluster.plane.create(DEFINITIONS, definition("ScaledObject", "scaledobjects", KEDA))
    eventually(lambda: str(cluster.get("/apis")), lambda groups: KEDA in groups)
    spec = {"scaleTargetRef": {"kind": "StatefulSet", "name": "chat"}}
    paused = {"apiVersion": KEDA, "kind": "ScaledObject", "metadata": {"name": "q"}, "spec": spec}
    cluster.plane.create(SCALED_OBJECTS, paused)

    error = refusal(cluster, f"--values={CHART}/ci/executor-values.yaml")
    cluster.plane.request("DELETE", f"{SCALED_OBJECTS}/q")

    assert "ScaledObject default/q already scales the StatefulSet chat" in error


def refusal(cluster, values):
    arguments = ("install", "refused", CHART, "--set=image.repository=x", values)
    result = cluster.helm(*arguments, check=False)
    assert result.returncode
    return result.stderr


def kubectl(cluster, user, *arguments):
    command = [find_kubectl(), "--kubeconfig", cluster.plane.kubeconfig(user), *arguments]
    return subprocess.run(command, capture_output=True, text=True, check=False)


def install(cluster, prometheus_url):
    cluster.helm(
        *("install", "springtide", CHART, f"--values={CHART}/ci/all-values.yaml"),
        f"--set-file=autoscaler.groups={DEPLOY.parent}/examples/sandbox/autoscaler.yaml",
        f"--set=simulation.config.identities={{system:serviceaccount:{NAMESPACE}:springtide-why}}",
        f"--set=replicasAdapter.config.prometheus.url={prometheus_url}",
        f"--set=replicasGuard.config.prometheus.url={prometheus_url}",
    )
    # The webhook fails closed and has no backend yet, so this also shows that it spares these pods.
    cluster.start(*OTHERS, EXTENDER)


def schedule_device_pod(cluster, name, scheduler):
    service = cluster.get(f"{CORE}/services/{EXTENDER}-leader")
    eventually(lambda: cluster.backend(service, 443), bool)
    pod = shared_gpu_pod(name, memory_mib=60_000, cores=30)
    assert cluster.plane.create(PODS, pod)["spec"]["schedulerName"] == scheduler
    eventually(lambda: phases(cluster.plane)[name], lambda phase: phase == "Running")
    assert len(cards(cluster.plane, f"{PODS}/{name}")) == 1


def simulate(cluster):
    name = "springtide-simulation"
    authority = base64.b64decode(cluster.get(f"{CORE}/secrets/{name}-tls")["data"]["ca.crt"])
    port = cluster.backend(cluster.get(f"{CORE}/services/{name}"), 9444)
    pod = shared_gpu_pod("what-if", memory_mib=1000, cores=10)
    trust = ssl.create_default_context(cadata=authority.decode())
    with httpx2.Client(verify=trust, trust_env=False, timeout=60) as client:
        response = client.post(
            f"https://127.0.0.1:{port}/filter-simulation",
            json={"Pod": pod, "Nodes": cluster.get(NODES)},
            headers={"Authorization": f"Bearer {cluster.token('springtide-why', name)}"},
            extensions={"sni_hostname": f"{name}.{NAMESPACE}.svc"},
        )
    assert [node["metadata"]["name"] for node in response.json()["Nodes"]["items"]] == ["gpu-a"]


def scale_up(cluster):
    pod = shared_gpu_pod("needs-l4", memory_mib=10_000, cores=40)
    pod["spec"]["nodeSelector"] = {"pool": "l4"}
    cluster.plane.create(PODS, pod)
    eventually(lambda: cluster.get(f"{NODES}?labelSelector=pool=l4")["items"], bool)


def schedule_gang(cluster):
    names = ("rank-0", "rank-1")
    group = {"scheduling.k8s.io/group-name": "train", "scheduling.volcano.sh/group-min-member": "2"}
    for name in names:
        cluster.plane.create(PODS, a_pod(name, annotations=group, schedulerName="springtide-gang"))
    eventually(lambda: [node_of(cluster.plane, name) for name in names], all)


def serve_external_metric(cluster, metrics):
    # The aggregator only checks that an endpoint exists; it connects to the Service.
    name = "springtide-replicas-adapter"
    endpoints = {
        "metadata": {"name": name, "labels": {"kubernetes.io/service-name": name}},
        "addressType": "IPv4",
        "endpoints": [{"addresses": ["192.0.2.1"], "conditions": {"ready": True}}],
        "ports": [{"name": "https", "port": 6443}],
    }
    slices = f"/apis/discovery.k8s.io/v1/namespaces/{NAMESPACE}/endpointslices"
    cluster.plane.create(slices, endpoints)
    path = "/apis/apiregistration.k8s.io/v1/apiservices/v1beta1.external.metrics.k8s.io"
    eventually(
        lambda: cluster.get(path)["status"]["conditions"], lambda c: c[0]["status"] == "True"
    )
    metrics.put_member("hpa_expect_replicas", 4, member="chat-0", namespace="default")
    path = "/apis/external.metrics.k8s.io/v1beta1/namespaces/default/hpa_expect_replicas"
    request = f"--raw={path}?labelSelector=hpa_target_name=chat"
    user = "--as=system:serviceaccount:kube-system:horizontal-pod-autoscaler"
    eventually(lambda: kubectl(cluster, "admin", "get", request, user), lambda r: '"4"' in r.stdout)


def guard_scale_down(cluster, metrics):
    labels = {"springtide.io/guard-replicas": "true"}
    template = {"metadata": {"labels": labels}, "spec": a_pod("chat")["spec"]}
    spec = {"replicas": 3, "selector": {"matchLabels": labels}, "template": template}
    workload = {"metadata": {"name": "chat", "labels": labels}, "spec": spec}
    cluster.plane.create("/apis/apps/v1/namespaces/default/statefulsets", workload)
    for index in range(3):
        metrics.put_member("hpa_stateful_index", 2, member=f"chat-{index}", namespace="default")
    binding = ("rolebinding", "editor", "--clusterrole=cluster-admin", "--user=reader")
    kubectl(cluster, "admin", "create", *binding)

    assert "denied" in kubectl(cluster, "reader", "scale", "sts/chat", "--replicas=1").stderr
    assert kubectl(cluster, "reader", "scale", "sts/chat", "--replicas=2").stderr == ""
    # No controller creates its pods, which doctor would report.
    kubectl(cluster, "admin", "delete", "sts/chat", "--wait=false")


def upgrade_and_roll_back(cluster):
    def state():
        template = cluster.get(f"{DEPLOYMENTS}/{EXTENDER}")["spec"]["template"]
        return cluster.get(f"{CORE}/secrets/{EXTENDER}-tls")["data"], template

    certificate, template = state()
    change = "--set=extender.config.schedulerName=renamed,extender.config.preemption.evict=true"
    for scheduler, command in (
        ("renamed", ("upgrade", "springtide", CHART, "--reuse-values", change)),
        ("hami-scheduler", ("rollback", "springtide")),
    ):
        cluster.helm(*command)
        assert state()[0] == certificate
        assert (state()[1] == template) == (command[0] == "rollback")
        assert cluster.stop(EXTENDER)["extender"] == 0
        cluster.start(EXTENDER)
        schedule_device_pod(cluster, f"after-{command[0]}", scheduler)


def diagnose_broken_installation(cluster):
    cluster.plane.request("DELETE", f"{RBAC}/clusterrolebindings/springtide-gang")
    cluster.plane.request("DELETE", f"{RBAC}/namespaces/{NAMESPACE}/rolebindings/{EXTENDER}-lease")
    (hook,) = cluster.get(f"{WEBHOOKS}/{EXTENDER}")["webhooks"]
    hook["clientConfig"]["caBundle"] = base64.b64encode(cluster.plane.ca_pem).decode()
    cluster.patch(f"{WEBHOOKS}/{EXTENDER}", {"webhooks": [{**hook, "failurePolicy": "Ignore"}]})

    cluster.plane.create(PODS, shared_gpu_pod("missed", memory_mib=1000, cores=10))
    rejection = {"type": "PodScheduled", "status": "False", "reason": "Unschedulable"}
    cluster.patch(f"{PODS}/missed/status", {"status": {"conditions": [rejection]}})

    messages = defaultdict(str)
    for finding in doctor(cluster.plane):
        messages[finding["check"]] += f"{finding['message']} {finding['remedy']}"

    assert "recreate the pod" in messages["pending-pods"]
    assert "no replica can lead" in messages["permissions"]
    assert "create pods/binding" in messages["permissions"]
    assert "kept default-scheduler" in messages["webhook"]
    binding = ("clusterrolebinding", "reader", "--clusterrole=system:node", "--user=nobody")
    kubectl(cluster, "admin", "create", *binding)
    assert "incomplete" in {finding["check"] for finding in doctor(cluster.plane, "nobody")}
    binding = ("clusterrolebinding", "reports", "--clusterrole=springtide-reader", "--user=nobody")
    kubectl(cluster, "admin", "create", *binding)
    # The first role allows the access reviews and the dry run.
    assert "incomplete" not in {finding["check"] for finding in doctor(cluster.plane, "nobody")}
