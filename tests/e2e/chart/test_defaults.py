"""The chart's defaults strand no pod: not on nodes with a stock plugin, and not without a leader."""

import json
import subprocess
from collections import Counter
from datetime import UTC, datetime

import httpx2
import pytest

from tests.e2e.support.helm_cluster import EXECUTABLE, NAMESPACE, doctor, helm_cluster
from tests.e2e.support.node_fleet import running_fleet
from tests.e2e.support.objects import NODES, PODS, a_pod, annotations
from tests.support.fakes.kubernetes.live_fleet import gpu_node
from tests.support.harness.polling import eventually
from tools.chart import CHART

pytestmark = [pytest.mark.e2e, pytest.mark.timeout(600)]

INSTALL = ("install", "springtide", CHART, "--set=image.repository=x,extender.enabled=true")
GPU = "nvidia.com/gpu"
LEASES = f"/apis/coordination.k8s.io/v1/namespaces/{NAMESPACE}/leases"
WHOLE, SHARE = {GPU: "1"}, {GPU: "1", "nvidia.com/gpumem": "1000"}


def test_follower_admits_and_whole_gpu_pods_fill_stock_and_hami_nodes(planes):
    with helm_cluster(planes) as cluster, running_fleet(cluster.plane, [gpu_node("hami", cards=1)]):
        plane = cluster.plane
        add_stock_node(cluster, "stock", gpus=3)
        plane.create(PODS, a_pod("earlier", limits=(WHOLE,), nodeName="stock"))
        cluster.helm(*INSTALL)
        hold_lease(plane)
        cluster.start("springtide-extender")

        for index in range(4):
            pod = plane.create(PODS, a_pod(f"whole-{index}", limits=(WHOLE,)))
            assert pod["spec"]["schedulerName"] == "hami-scheduler"
        fitting = report(plane, "plan", "-A")["fitting"]
        planned = Counter(entry["node"] for entry in fitting if "whole" in entry["pod"])
        plane.request("DELETE", f"{LEASES}/hami-scheduler")

        assert planned == {"stock": 2, "hami": 1}
        eventually(lambda: nodes_of(plane), lambda nodes: nodes == planned + Counter(["", "stock"]))
        plane.create(PODS, a_pod("share", limits=(SHARE,)))
        eventually(lambda: messages(plane), lambda text: f"Insufficient {GPU}" in text)
        assert "has no HAMi registration" in report(plane, "why", "share")["pods"][0]["chain"]
        assert not [key for key in annotations(plane, f"{NODES}/stock") if "hami.io" in key]
        assert doctor(plane) == []

        plane.request("DELETE", f"{PODS}/earlier?gracePeriodSeconds=0")

        eventually(lambda: nodes_of(plane), lambda nodes: nodes == {"stock": 3, "hami": 1, "": 1})


def test_on_the_hosts_network_only_kube_scheduler_may_bind(planes):
    with (
        helm_cluster(planes, "privileged") as cluster,
        running_fleet(cluster.plane, [gpu_node("hami", cards=1)]),
    ):
        cluster.helm(*INSTALL, "--set=extender.hostNetwork=true,extender.port=9443")
        cluster.start("springtide-extender")

        cluster.plane.create(PODS, a_pod("share", limits=(SHARE,)))

        eventually(lambda: nodes_of(cluster.plane), lambda nodes: nodes == {"hami": 1})
        url = f"https://127.0.0.1:{cluster.ports['springtide-extender', 9443]}/bind"
        assert httpx2.post(url, json={}, verify=False, trust_env=False).status_code == 403


def add_stock_node(cluster, name, *, gpus):
    amounts = {"cpu": "8", "memory": "32Gi", "pods": "110", GPU: str(gpus)}
    ready = [{"type": "Ready", "status": "True"}]
    status = {"capacity": amounts, "allocatable": amounts, "conditions": ready}
    cluster.plane.create(NODES, {"metadata": {"name": name}, "status": status})
    cluster.patch(f"{NODES}/{name}", {"spec": {"taints": None}})


def hold_lease(plane):
    """Let a replica that is gone hold the Lease, so that the one under test is a follower."""
    now = datetime.now(UTC).strftime("%Y-%m-%dT%H:%M:%S.%fZ")  # noqa: TID251
    spec = {"holderIdentity": "gone_1", "leaseDurationSeconds": 3600, "renewTime": now}
    plane.create(LEASES, {"metadata": {"name": "hami-scheduler"}, "spec": spec})


def nodes_of(plane):
    return Counter(pod["spec"].get("nodeName", "") for pod in plane.request("GET", PODS)["items"])


def messages(plane):
    return json.dumps([pod["status"] for pod in plane.request("GET", PODS)["items"]])


def report(plane, *arguments):
    command = [EXECUTABLE, *arguments, "-o", "json", "--kubeconfig", plane.kubeconfig("admin")]
    result = subprocess.run(command, capture_output=True, text=True, check=False)
    assert result.stdout, result.stderr
    return json.loads(result.stdout)
