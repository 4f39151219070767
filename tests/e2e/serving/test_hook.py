"""The hook and the probe cost no endpoint that Kubernetes would keep, with the guides' long rounds."""

import sys
import time
from collections.abc import Iterator

import pytest

from tests.e2e.support.objects import PODS
from tests.e2e.support.replicas.stack_manifests import METRICS_PORT
from tests.e2e.support.serving.cluster import ServingCluster, serving_cluster, skip_reason
from tests.e2e.support.serving.manifests import GRACE_S, SERVER, SIDECAR, service
from tests.e2e.support.serving.servers import HAPROXY, STATS_PORT
from tests.e2e.support.serving.workload import ServingWorkload, serving_workload
from tests.support.harness.polling import consistently, eventually

pytestmark = [pytest.mark.linux, pytest.mark.timeout(600)]

PERIOD_S = 65
"""Whatever takes less has not waited for a round."""


@pytest.fixture(scope="module")
def cluster(tmp_path_factory: pytest.TempPathFactory) -> Iterator[ServingCluster]:
    if reason := skip_reason(HAPROXY):
        pytest.skip(reason)
    with serving_cluster(HAPROXY, tmp_path_factory.mktemp("hook")) as running:
        yield running


@pytest.fixture
def workload(cluster: ServingCluster) -> Iterator[ServingWorkload]:
    with serving_workload(cluster, "StatefulSet") as created:
        created.settings = {"schedule": {"startDelay": "2s", "period": f"{PERIOD_S}s"}}
        yield created


def start_idle(workload: ServingWorkload, replicas: int) -> set[str]:
    workload.settings["replicas"] = {"min": replicas, "max": replicas}
    workload.apply(service(workload.name))
    workload.select_members()
    workload.install_springtide(replicas)
    workload.wait_for_rollout()
    return workload.wait_for_pods(replicas)


def restarts(workload: ServingWorkload, pod: str) -> dict[str, int]:
    statuses = workload.pods()[pod]["status"]["containerStatuses"]
    return {status["name"]: status["restartCount"] for status in statuses}


def report(what: str, since_s: float) -> None:
    sys.stdout.write(f"{what} after {time.monotonic() - since_s:.1f} s\n")


def test_request_from_outside_the_pod_leaves_it_in_service(workload) -> None:
    (pod,) = start_idle(workload, 1)
    url = f"http://{workload.endpoints.routes()[pod]}:{METRICS_PORT}/hpa/prestop?timeout=10"

    for query in ("", "&exit=true"):
        answer = workload.cluster.node.sandbox.run("busybox", "wget", "-qO-", url + query)
        assert "not being deleted" in answer

    consistently(workload.endpoints.ready, lambda ready: ready == {pod}, for_s=10)


def test_update_waits_for_the_labels_of_a_member_that_reads_no_requests(workload) -> None:
    # Without a ready check, the member is Ready only after initWait, long after its server.
    workload.settings = {
        "application": {"events": f"http://127.0.0.1:{STATS_PORT}/health"},
        "controller": {"enabled": True, "initWait": "15s", "stopGrace": f"{GRACE_S}s"},
    }
    start_idle(workload, 2)
    start_s = time.monotonic()

    with workload.clients.counting() as tally:
        workload.update()
        workload.wait_for_pods(2)

    report("updated", start_s)
    assert tally.endpoints_min == 1


def test_liveness_restart_of_the_server_drains_nothing(workload) -> None:
    box, folder = workload.cluster.node.sandbox, f"/run/{workload.name}"
    server = {
        "name": SERVER,
        # It fails once for each time that the file is written.
        "livenessProbe": {
            "exec": {"command": ["sh", "-c", "! rm /faults/hung"]},
            "periodSeconds": 1,
            "timeoutSeconds": 10,
            "failureThreshold": 1,
        },
        "volumeMounts": [{"name": "faults", "mountPath": "/faults"}],
    }
    volume = {"name": "faults", "hostPath": {"path": folder, "type": "DirectoryOrCreate"}}
    spec = {"containers": [server], "volumes": [volume]}
    workload.extra_patch = {"spec": {"template": {"spec": spec}}}
    (pod,) = start_idle(workload, 1)
    start_s = time.monotonic()

    box.write(f"{folder}/hung", "")

    eventually(workload.endpoints.ready, lambda ready: not ready)
    eventually(workload.endpoints.ready, bool, timeout_s=PERIOD_S - 5)
    report("serving again", start_s)
    consistently(workload.endpoints.ready, bool, for_s=5)
    assert restarts(workload, pod) == {SERVER: 1, SIDECAR: 0}


def test_evicted_idle_pod_goes_without_waiting_for_a_round(workload) -> None:
    (pod,) = start_idle(workload, 1)
    uid = workload.pods()[pod]["metadata"]["uid"]
    budget = f"pdb/{workload.name}"
    workload.kubectl("wait", budget, "--for=jsonpath={.status.disruptionsAllowed}=1")
    start_s = time.monotonic()

    eviction = {"apiVersion": "policy/v1", "kind": "Eviction", "metadata": {"name": pod}}
    workload.plane.create(f"{PODS}/{pod}/eviction", eviction)

    eventually(
        lambda: [found["metadata"]["uid"] for found in workload.pods().values()],
        lambda uids: uid not in uids,
        timeout_s=PERIOD_S - 5,
    )
    report("gone", start_s)
    workload.wait_for_pods(1)
    report("replaced", start_s)
