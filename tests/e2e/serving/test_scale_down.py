"""A Deployment's scale-down ends without an operator, through a stuck update or a crash."""

import sys
import time
from functools import partial

import pytest
import yaml

from tests.e2e.support.kubelet.configuration import NODE
from tests.e2e.support.kubelet.node import REPOSITORY
from tests.e2e.support.replicas.autoscaling import EXPECTED, HPAS, metric_value
from tests.e2e.support.serving.cluster import serving_cluster, skip_reason
from tests.e2e.support.serving.manifests import CLIENTS_FOR_PODS, SERVER
from tests.e2e.support.serving.servers import HAPROXY
from tests.support.harness.polling import eventually

pytestmark = [pytest.mark.linux, pytest.mark.timeout(1500)]

GPU = "example.com/gpu"
GUIDE = pytest.param("guide", marks=pytest.mark.soak)
WAIT_S = {"short": 240, "guide": 900}


@pytest.fixture(scope="module")
def cluster(tmp_path_factory):
    if reason := skip_reason(HAPROXY):
        pytest.skip(reason)
    with serving_cluster(HAPROXY, tmp_path_factory.mktemp("scale-down")) as running:
        yield running


def start(workload, timers, server, **pod):
    """Run three busy pods. With the guide's timers, only the polls and scrapes stay short."""
    spec = {"containers": [{"name": SERVER, **server}], **pod}
    workload.extra_patch = {"spec": {"template": {"spec": spec}}}
    if timers == "guide":
        guide = yaml.safe_load((REPOSITORY / "examples/inference/replicas.yaml").read_text())
        for section in ("scaleDown", "schedule", "unavailableTimeout"):
            workload.settings[section] = guide[section]
    pods = workload.start(3)
    behavior = {"scaleDown": {"stabilizationWindowSeconds": 60 if timers == "guide" else 15}}
    workload.plane.patch(f"{HPAS}/{workload.name}", {"spec": {"behavior": behavior}})
    wait_for_exported(workload, 3, timers)
    return pods


def wait_for_exported(workload, count, timers):
    read = partial(metric_value, workload.plane, EXPECTED, workload.name)
    eventually(read, lambda value: value == str(count), timeout_s=WAIT_S[timers])


def wait_until_gone(workload, pods, timers):
    start_s = time.monotonic()
    eventually(lambda: set(workload.pods()), pods.isdisjoint, timeout_s=WAIT_S[timers])
    sys.stdout.write(f"gone after {time.monotonic() - start_s:.0f} s\n")


@pytest.mark.parametrize("timers", ["short", GUIDE])
def test_update_without_a_spare_gpu_ends_once_the_load_falls(workload, timers):
    workload.plane.patch(f"/api/v1/nodes/{NODE}/status", {"status": {"capacity": {GPU: "3"}}})
    old = start(workload, timers, {"resources": {"limits": {GPU: "1"}}})

    with workload.clients.counting() as tally:
        workload.kubectl("rollout", "restart", "deployment", workload.name)
        (new,) = eventually(lambda: set(workload.pods()) - old, bool)
        workload.kubectl("wait", f"pod/{new}", "--for=condition=PodScheduled=false")
        workload.clients.keep(CLIENTS_FOR_PODS[1])
        wait_until_gone(workload, old, timers)
        eventually(lambda: len(workload.pods()), lambda count: count == 1, timeout_s=WAIT_S[timers])

    assert (tally.cut, tally.endpoints_min) == ([], 1)
    assert workload.cluster.pod_watch.deletions(f"{workload.name}-")[0].ready == "0"


def test_release_that_crashes_loses_only_drained_pods_to_a_scale_down(workload):
    busy, *idle = start(workload, "short", {})

    with workload.clients.holding(busy, 2), workload.clients.counting() as tally:
        workload.release_crash()
        workload.clients.keep(0)
        wait_until_gone(workload, set(idle), "short")

    assert (tally.cut, workload.endpoints.ready()) == ([], {busy})
    deletions = workload.cluster.pod_watch.deletions(f"{workload.name}-")
    assert [change.ready for change in deletions] == ["0", "0"]


@pytest.mark.parametrize(
    ("timers", "is_lowered_at_once"),
    [("short", False), ("short", True), pytest.param("guide", False, marks=pytest.mark.soak)],
)
def test_server_that_crashes_before_the_hpa_acts_goes_in_place_of_the_victim(
    workload, timers, is_lowered_at_once
):
    # The server exits when its pod's file appears, and then never finishes loading.
    folder, is_broken = f"/run/{workload.name}", "[ -e /faults/$POD ]"
    script = f"""
        trap exit TERM; while {is_broken}; do sleep 1; done
        ({HAPROXY.script}) &
        until {is_broken}; do sleep 0.5; done
    """
    server = {
        "command": ["sh", "-c", script],
        "env": [{"name": "POD", "valueFrom": {"fieldRef": {"fieldPath": "metadata.name"}}}],
        "volumeMounts": [{"name": "faults", "mountPath": "/faults"}],
    }
    volume = {"name": "faults", "hostPath": {"path": folder, "type": "DirectoryOrCreate"}}
    workload.settings["replicas"] = {"min": 1, "max": 3}
    busy, *_ = start(workload, timers, server, volumes=[volume])

    with workload.clients.holding(busy, 5), workload.clients.counting() as tally:
        workload.clients.keep(0)
        wait_for_exported(workload, 2, timers)
        (failed,) = workload.endpoints.ready() - {busy}
        workload.cluster.node.sandbox.write(f"{folder}/{failed}", "")
        eventually(workload.endpoints.ready, lambda ready: failed not in ready)
        if is_lowered_at_once:
            # As an HPA does whose last sample is from before the crash.
            workload.kubectl("scale", "deployment", workload.name, "--replicas=2")
        wait_until_gone(workload, {failed}, timers)
        assert busy in workload.wait_for_pods(2)
    assert tally.cut == []

    # A frozen scale-down would keep two.
    wait_for_exported(workload, 1, timers)
