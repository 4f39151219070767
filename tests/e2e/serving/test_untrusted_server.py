"""The server's container has no credential, so its requests neither drain the pod nor set the count."""

import inspect
import json
import select
import sys

import pytest

from springtide.replicas.wire.sidecar_api import ADMIN_SOCKET
from tests.e2e.support.replicas.stack_manifests import ADMIN_PORT, METRICS_PORT
from tests.e2e.support.serving import manifests, worker
from tests.e2e.support.serving.cluster import serving_cluster, skip_reason
from tests.e2e.support.serving.injected import install, plain, server_options
from tests.e2e.support.serving.manifests import SERVER, SPRINGTIDE
from tests.e2e.support.serving.servers import HAPROXY, STATS_PORT
from tests.e2e.support.serving.workload import WAIT_S
from tests.support.harness.polling import consistently, eventually

pytestmark = [pytest.mark.linux, pytest.mark.timeout(600)]

SIDECAR = "springtide"
FULL_MODE = ("--target-load=4", "--min=1", "--max=4")
HOLD_S = 12
"""Longer than the fixed waits of a hook."""
HOOKS = [f"/hpa/prestop?timeout=6{query}" for query in ("", "&exit=true", "&own=true")]
ORDERS = {
    "/v1/replicas": {"replicas": 4, "force": True},
    "/v1/shutdown": {},
    "/v1/schedule": {"startSeconds": 3600},
    "/v1/release-protection": {"index": 1, "operator": "server"},
    "/v1/thaw": {"operator": "server"},
    "/v1/recovered": {"holdsState": False},
}
FETCH = """
import http.client, json, sys
for port, path, body in json.loads(sys.argv[1]):
    connection = http.client.HTTPConnection("127.0.0.1", port)
    connection.request("GET" if body is None else "POST", path, body)
    print(connection.getresponse().status)
"""


@pytest.fixture(scope="module")
def cluster(tmp_path_factory):
    if reason := skip_reason(HAPROXY, has_prometheus=False):
        pytest.skip(reason)
    folder = tmp_path_factory.mktemp("untrusted")
    with serving_cluster(HAPROXY, folder, has_prometheus=False) as running:
        yield running


def start(workload, options, **server):
    body = plain(workload, 1)
    del body["spec"]["replicas"]
    body["spec"]["template"]["spec"]["containers"][0] |= server
    install(workload, [manifests.service(workload.name), body], *options)
    (pod,) = workload.wait_for_pods(1)
    return pod


def fetch(workload, pod, port, bodies):
    """Send a request for each path from the server's container, and return the statuses."""
    requests = [
        (port, path, None if body is None else json.dumps(body)) for path, body in bodies.items()
    ]
    output = workload.execute(pod, SERVER, sys.executable, "-c", FETCH, json.dumps(requests))
    return set(map(int, output.split()))


def command(workload, pod, *arguments):
    return workload.execute(pod, SIDECAR, *SPRINGTIDE, "replicas", *arguments)


def test_only_the_sidecars_container_sets_the_count_and_only_a_deletion_drains(workload):
    pod = start(workload, [*server_options(workload), *FULL_MODE])
    workload.select_members()
    workload.wait_for_pods(1)
    eventually(lambda: json.loads(command(workload, pod, "status", "-ojson"))["isLeader"], bool)

    assert fetch(workload, pod, METRICS_PORT, dict.fromkeys(HOOKS)) == {200}
    assert fetch(workload, pod, METRICS_PORT, ORDERS) == {404}
    assert fetch(workload, pod, ADMIN_PORT, dict.fromkeys(HOOKS)) == {200}
    assert fetch(workload, pod, ADMIN_PORT, ORDERS) == {401}
    assert fetch(workload, pod, ADMIN_PORT, {"/v1/status": None}) == {200}
    workload.execute(pod, SERVER, "sh", "-c", f"test ! -e {ADMIN_SOCKET}")
    script = f"PYTHONPATH={manifests.PYTHON_PATH} {' '.join(SPRINGTIDE)} replicas prestop"
    with pytest.raises(AssertionError, match="nothing was drained"):
        workload.execute(pod, SERVER, "sh", "-c", script)
    consistently(
        lambda: (set(workload.pods()), workload.endpoints.ready()),
        lambda now: now == ({pod}, {pod}),
        for_s=HOLD_S,
    )

    assert "resumed" in command(workload, pod, "resume", "--operator=ada")
    command(workload, pod, "override", "2", "--force")
    workload.wait_for_pods(2)

    with workload.clients.counting() as tally:
        with workload.clients.holding(pod, 1):
            workload.kubectl("delete", "pod", pod, "--wait=false")
            consistently(workload.pods, lambda pods: pod in pods, for_s=HOLD_S)
        eventually(workload.pods, lambda pods: pod not in pods, timeout_s=WAIT_S)
    assert tally.cut == []


@pytest.mark.parametrize("mode", [(), FULL_MODE], ids=["light", "full"])
def test_unreadable_pod_is_drained_by_its_deletion_and_by_no_request(workload, queue, mode):
    root = f"http://127.0.0.1:{STATS_PORT}"
    options = [
        f"--metrics-url={root}/metrics",
        "--gauge=tasks_running",
        f"--drain-url={root}/drain",
    ]
    arguments = map(str, (STATS_PORT, *queue.getsockname()))
    program = [sys.executable, "-c", inspect.getsource(worker), *arguments]
    pod = start(workload, [*options, *mode], command=program)
    workload.kubectl("delete", "rolebinding", f"{workload.name}-replicas")

    with queue.accept()[0] as task:
        # The hook that waits for the task times out, which shows that the pod cannot be read.
        assert fetch(workload, pod, METRICS_PORT, dict.fromkeys(HOOKS)) == {200, 504}
        task.sendall(b".")
        assert task.recv(1) == b"."

    # The worker takes the next task, so nothing has called its drain URL.
    with queue.accept()[0] as task:
        if mode == FULL_MODE:
            assert json.loads(command(workload, pod, "status", "-ojson"))["isTarget"]
        workload.kubectl("scale", "deployment", workload.name, "--replicas=0")
        consistently(workload.pods, bool, for_s=HOLD_S)
        task.sendall(b".")
        assert task.recv(1) == b"."

    workload.wait_for_pods(0)
    assert select.select([queue], [], [], 0)[0] == []


def test_failed_liveness_probe_restarts_the_server_of_an_unreadable_pod(workload):
    def restarts():
        statuses = workload.pods()[pod]["status"]["containerStatuses"]
        return {status["name"]: status["restartCount"] for status in statuses}

    probe = {"tcpSocket": {"port": 1}, "initialDelaySeconds": 15, "periodSeconds": 1}
    pod = start(workload, [*server_options(workload), "--no-deletion-cost"], livenessProbe=probe)

    assert eventually(restarts, lambda now: now[SERVER], timeout_s=45) == {SERVER: 1, SIDECAR: 0}
