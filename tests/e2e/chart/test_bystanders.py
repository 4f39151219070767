"""Pods with a stock plugin's GPUs fare beside each component as they do without Springtide."""

import urllib.error
from contextlib import ExitStack, contextmanager

import pytest
import yaml

from springtide.engine.devices.standard import StandardFamily
from springtide.engine.devices.stock_plugins import stock_resources
from springtide.state.registry import PlacementPolicies, build_families, default_device_config
from tests.e2e.support.helm_cluster import CORE, DEPLOYMENTS, doctor, helm, helm_cluster
from tests.e2e.support.node_fleet import running_fleet
from tests.e2e.support.objects import PODS, a_pod
from tests.support.fakes.kubernetes.api_objects import CAPACITY, FakeNode
from tests.support.fakes.kubernetes.live_fleet import gpu_node
from tests.support.fakes.prometheus_api import prometheus
from tests.support.harness.polling import eventually
from tools.chart import CHART, DEPLOY

pytestmark = [pytest.mark.e2e, pytest.mark.timeout(600)]

GPU = "nvidia.com/gpu"
WHOLE = {GPU: "1"}
STOCK_NODES = ("full", "rdma", "named")
IMAGE = "--set=image.repository=springtide"
COMPONENTS = {
    "extender": (),
    "simulation": (),
    "autoscaler": (
        "--set=autoscaler.cloudProvider=kwok",
        f"--set-file=autoscaler.groups={DEPLOY.parent}/examples/sandbox/autoscaler.yaml",
    ),
    "gang": (),
    "replicasAdapter": ("--set=replicasAdapter.config.prometheus.url={prometheus}",),
    "replicasExecutor": (
        "--set=replicasExecutor.workloads.chat.namespace=chat",
        "--set=replicasExecutor.workloads.chat.bounds.max=2",
        "--set=replicasExecutor.config.source.prometheus.url={prometheus}",
    ),
    "replicasGuard": ("--set=replicasGuard.config.prometheus.url={prometheus}",),
}
BYSTANDERS = {
    "preemptor": ("Running", "full", WHOLE),
    "privileged": ("Running", "rdma", WHOLE),
    "named": ("Running", "named", WHOLE),
}
"""The phase, node and limits of each pod. The victim is gone."""


@pytest.fixture(scope="module")
def stock_cluster(planes):
    nodes = [FakeNode(name=name, capacity={**CAPACITY, **WHOLE}) for name in STOCK_NODES]
    with (
        helm_cluster(planes, has_controllers=True) as cluster,
        running_fleet(cluster.plane, nodes),
    ):
        high = {"metadata": {"name": "high"}, "value": 1000}
        cluster.plane.create("/apis/scheduling.k8s.io/v1/priorityclasses", high)
        create_scaled_workload(cluster.plane)
        yield cluster


@pytest.fixture
def cluster(stock_cluster):
    yield stock_cluster
    stock_cluster.plane.request("DELETE", f"{PODS}?gracePeriodSeconds=0")


def create_scaled_workload(plane):
    """Create the StatefulSet without which the executor is not ready."""
    labels = {"app": "chat"}
    template = {"metadata": {"labels": labels}, "spec": a_pod("chat")["spec"]}
    spec = {"replicas": 1, "selector": {"matchLabels": labels}, "template": template}
    workload = {"metadata": {"name": "chat"}, "spec": spec}
    plane.create("/api/v1/namespaces", {"metadata": {"name": "chat"}})
    plane.create("/apis/apps/v1/namespaces/chat/statefulsets", workload)


@contextmanager
def installed(cluster, component, *values):
    """Install one component, and run one of its pods."""
    # No node has this label, so the component's pods stay pending while one of them runs here.
    alone = (f"--set={component}.enabled=true", "--set=common.nodeSelector.local=only", IMAGE)
    with ExitStack() as undo:
        cluster.helm("install", "springtide", CHART, *alone, *values)
        undo.callback(eventually, lambda: component_pods(cluster), lambda pods: not pods)
        undo.callback(cluster.helm, "uninstall", "springtide", "--no-hooks")
        assert len(cluster.get(DEPLOYMENTS)["items"]) == 1
        pod = eventually(lambda: component_pods(cluster), bool)[0]
        cluster.run_pod(pod, prefix="chart-")
        for container in pod["spec"]["containers"]:
            undo.callback(cluster.plane.stop, f"chart-{container['name']}")
        yield


def component_pods(cluster):
    return cluster.get(f"{CORE}/pods")["items"]


def gpu_pod(name, node=None, *, limits=WHOLE, is_privileged=False, **spec):
    selector = {"kubernetes.io/hostname": node} if node else {}
    pod = a_pod(name, limits=(limits,), nodeSelector=selector, **spec)
    pod["spec"]["containers"][0]["securityContext"] = {"privileged": is_privileged}
    return pod


def outcomes(cluster):
    return {
        pod["metadata"]["name"]: (
            pod["status"]["phase"],
            pod["spec"].get("nodeName"),
            pod["spec"]["containers"][0]["resources"]["limits"],
        )
        for pod in cluster.get(PODS)["items"]
    }


def start(cluster, pod):
    """Create a pod, and return its node once it runs."""
    name = pod["metadata"]["name"]
    cluster.plane.create(PODS, pod)
    return eventually(lambda: outcomes(cluster)[name], lambda found: found[0] == "Running")[1]


def run_bystanders(cluster):
    """Return each pod's scheduler, once the pods are as `BYSTANDERS` describes them."""
    start(cluster, gpu_pod("victim", "full"))
    pods = [
        gpu_pod("preemptor", "full", priorityClassName="high"),
        gpu_pod("privileged", "rdma", is_privileged=True),
        gpu_pod("named", nodeName="named"),
    ]
    schedulers = [cluster.plane.create(PODS, pod)["spec"]["schedulerName"] for pod in pods]
    eventually(lambda: outcomes(cluster), lambda found: found == BYSTANDERS)
    return schedulers


def test_bystanders_start_without_springtide(cluster):
    assert run_bystanders(cluster) == ["default-scheduler"] * 3


@pytest.mark.parametrize("component", COMPONENTS)
def test_bystanders_start_beside_a_component(cluster, component):
    scheduler = "hami-scheduler" if component == "extender" else "default-scheduler"
    with prometheus() as metrics:
        values = [value.replace("{prometheus}", metrics.url) for value in COMPONENTS[component]]
        with installed(cluster, component, *values):
            assert run_bystanders(cluster) == [scheduler, scheduler, "default-scheduler"]


def test_hami_node_takes_no_bystander_and_still_has_evictions(planes):
    nodes = [gpu_node("hami", cards=1), FakeNode(name="stock", capacity={**CAPACITY, **WHOLE})]
    share = {GPU: "1", "nvidia.com/gpumem-percentage": "60"}
    with (
        helm_cluster(planes, has_controllers=True) as cluster,
        running_fleet(cluster.plane, nodes),
        installed(cluster, "extender", "--set=extender.config.preemption.evict=true"),
    ):
        high = {"metadata": {"name": "high"}, "value": 1000}
        cluster.plane.create("/apis/scheduling.k8s.io/v1/priorityclasses", high)
        assert start(cluster, gpu_pod("first", is_privileged=True)) == "stock"

        # HAMi's card is free, but is not for a privileged pod.
        urgent = gpu_pod("second", is_privileged=True, priorityClassName="high")
        assert start(cluster, urgent) == "stock"
        assert start(cluster, gpu_pod("batch", limits=share)) == "hami"
        assert start(cluster, gpu_pod("urgent", limits=share, priorityClassName="high")) == "hami"

        assert outcomes(cluster).keys() == {"second", "urgent"}
        with pytest.raises(urllib.error.HTTPError, match="Forbidden") as refusal:
            cluster.plane.create(PODS, gpu_pod("named", nodeName="hami"))
        with refusal.value as response:
            assert b"pod has node assigned" in response.read()
        checks = {finding["check"] for finding in doctor(cluster.plane)}
        assert not checks & {"managed-resources", "vendors", "allocations", "registration"}


@pytest.mark.parametrize(
    "values",
    [
        [f"--set=vendors={{{','.join(default_device_config())}}}"],
        [
            "--set=deviceConfig.nvidia.resourceCountName=example.com/card",
            "--set=deviceConfig.vnpus.configs[0].commonWord=Ascend310P",
            "--set=deviceConfig.vnpus.configs[0].resourceName=example.com/chip",
            "--set=deviceConfig.vnpus.configs[0].resourceMemoryName=example.com/chip-memory",
        ],
    ],
    ids=["all vendors", "renamed"],
)
def test_kube_scheduler_counts_exactly_what_a_stock_plugin_serves(values):
    only = "--show-only=templates/extender/configuration.yaml"
    enabled = "--set=extender.enabled=true,certificates.mode=certManager"
    files = yaml.safe_load(helm("template", CHART, IMAGE, enabled, only, *values).stdout)["data"]

    (extender,) = yaml.safe_load(files["scheduler.yaml"])["extenders"]
    families = build_families(yaml.safe_load(files["device-config.yaml"]), PlacementPolicies())

    expected = set()
    for family in families.values():
        expected |= stock_resources(family)
        # HAMi derives these families' devices from what the stock plugin advertises.
        if isinstance(family, StandardFamily) and family.has_stock_plugin:
            expected.update(*(kind.capacity for kind in family.registrations()))
    managed = extender["managedResources"]
    assert {item["name"] for item in managed if not item["ignoredByScheduler"]} == expected
    assert len(expected) > 1
