"""Taking over from the real Cluster Autoscaler, and the offline commands on the published groups."""

import json
import subprocess
import urllib.request
from contextlib import contextmanager

import pytest

from tests.e2e.support.autoscaler.cluster_autoscaler import running_cluster_autoscaler
from tests.e2e.support.autoscaler.sandbox import WAIT_S
from tests.e2e.support.extender_process import EXECUTABLE
from tests.e2e.support.objects import PODS, a_pod
from tests.support.builders.node_groups import device_profile, node_group, node_groups
from tests.support.harness.polling import consistently, eventually

pytestmark = pytest.mark.timeout(900)

CHART_FLAGS = ("--namespace=kube-system", "--logtostderr=true", "--stderrthreshold=info", "--v=4")
L4 = {"pool": "l4"}


def start(sandbox, *flags):
    path = sandbox.write("groups.yaml", node_groups(node_group("l4", L4)), device_profile("l4"))
    sandbox.start_autoscaler("--cloud-provider=kwok", f"--filename={path}", *flags)


def springtide(sandbox, *args):
    command = [EXECUTABLE, *args, f"--kubeconfig={sandbox.plane.kubeconfig('admin')}"]
    return subprocess.run(command, capture_output=True, text=True, timeout=WAIT_S, check=False)


@contextmanager
def page_events(sandbox):
    """Yield the event stream of the live page."""
    command = [EXECUTABLE, "ui", "--port=0", f"--kubeconfig={sandbox.plane.kubeconfig('admin')}"]
    with subprocess.Popen(command, stdout=subprocess.PIPE, text=True) as process:
        try:
            url = process.stdout.readline().strip().replace("/?", "/events?")
            with urllib.request.urlopen(url, timeout=WAIT_S) as events:
                yield events
        finally:
            process.terminate()


@pytest.mark.cluster_autoscaler
def test_the_autoscaler_acts_only_after_cluster_autoscaler_has_stopped(sandbox):
    with running_cluster_autoscaler(sandbox.plane, {"pool": "cpu"}, "--leader-elect=true"):
        start(sandbox, *CHART_FLAGS)
        eventually(lambda: sandbox.events("OtherAutoscalerActive"), bool, timeout_s=WAIT_S)
        sandbox.plane.create(PODS, a_pod("web", nodeSelector=L4))
        consistently(sandbox.nodes, lambda nodes: not nodes, for_s=20)
        status = springtide(sandbox, "autoscaler", "status")
        assert status.returncode == 1
        assert "holds Lease kube-system/cluster-autoscaler" in " ".join(status.stdout.split())
    sandbox.wait_for_pods(1)
    assert springtide(sandbox, "autoscaler", "status").returncode == 0


def test_the_offline_commands_know_the_groups_of_the_running_autoscaler(sandbox):
    start(sandbox, "--scale-down-enabled=false")
    limits = {"nvidia.com/gpu": "1", "nvidia.com/gpumem": "8000"}
    manifest = sandbox.write("pod.yaml", a_pod("train", limits=(limits,)))
    eventually(
        lambda: json.loads(springtide(sandbox, "plan", str(manifest), "-ojson").stdout)["groups"],
        lambda groups: [(group["name"], group["sizeAfter"]) for group in groups] == [("l4", 1)],
        timeout_s=WAIT_S,
    )
    sandbox.plane.create(PODS, a_pod("web", nodeSelector=L4))
    sandbox.wait_for_pods(1)
    eventually(
        lambda: json.loads(springtide(sandbox, "consolidate", "-ojson").stdout)["kept"],
        lambda kept: [node["group"] for node in kept] == ["l4"],
        timeout_s=WAIT_S,
    )
    with page_events(sandbox) as events:
        eventually(events.readline, lambda line: b"of the running autoscaler" in line, timeout_s=60)
