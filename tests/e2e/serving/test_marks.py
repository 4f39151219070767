"""What the sidecars of both modes tell `doctor`, on a real kubelet and under the printed policy."""

import json
import sys

import pytest

from springtide.apps.doctor.sidecar_checks import EXIT_S_MAX
from springtide.replicas.wire.pod_marks import (
    DRAINED_AT,
    UNCOUNTED,
    WORK_LEFT,
    decode_drained_at,
    encode_drained_at,
)
from tests.e2e.support.helm_cluster import doctor
from tests.e2e.support.replicas.permissions import await_policy
from tests.e2e.support.replicas.stack_manifests import METRICS_PORT, StackIdentity
from tests.e2e.support.serving import manifests
from tests.e2e.support.serving.cluster import serving_cluster, skip_reason
from tests.e2e.support.serving.injected import inject, plain
from tests.e2e.support.serving.servers import HAPROXY, STATS_PORT
from tests.e2e.support.serving.workload import WAIT_S, serving_workload
from tests.support.harness.polling import consistently, eventually

pytestmark = [pytest.mark.linux, pytest.mark.timeout(600)]


@pytest.fixture(scope="module")
def cluster(tmp_path_factory):
    if reason := skip_reason(HAPROXY):
        pytest.skip(reason)
    with serving_cluster(HAPROXY, tmp_path_factory.mktemp("marks")) as running:
        yield running


@pytest.fixture
def workload(cluster):
    with serving_workload(cluster, "Deployment") as created:
        yield created


def start(workload, mode, folder):
    """Serve a folder of the node. As process 1 without a handler, Python ignores SIGTERM."""
    body = plain(workload, 1)
    spec = body["spec"]["template"]["spec"]
    spec["volumes"].append(
        {"name": "pages", "hostPath": {"path": folder, "type": "DirectoryOrCreate"}}
    )
    (server,) = spec["containers"]
    server["volumeMounts"].append({"name": "pages", "mountPath": "/pages"})
    server["command"] = [sys.executable, "-m", "http.server", "-d", "/pages", str(STATS_PORT)]
    server["readinessProbe"]["httpGet"]["path"] = "/"
    options = [f"--metrics-url=http://127.0.0.1:{STATS_PORT}/metrics", "--gauge=running"]
    if mode == "full":
        identity = StackIdentity(name=workload.name, kind=workload.kind)
        document = manifests.configuration(identity, HAPROXY)
        del document["application"]
        file = workload.plane.layout.file(f"{workload.name}-config.json")
        file.write_text(json.dumps(document))
        options.append(f"--config={file}")
    objects = inject(workload, [manifests.service(workload.name), body], *options)
    # The cluster has no Prometheus Operator.
    workload.apply(*(item for item in objects.values() if "coreos" not in item["apiVersion"]))


@pytest.mark.parametrize("mode", ["light", "full"])
def test_doctor_names_a_missing_page_and_then_a_server_that_ignores_sigterm(workload, mode):
    def mark(key):
        return workload.pods()[pod]["metadata"].get("annotations", {}).get(key)

    def findings():
        return [
            item["message"] for item in doctor(workload.plane) if workload.name in item["object"]
        ]

    def states():
        statuses = workload.pods()[pod]["status"]["containerStatuses"]
        return {state for status in statuses for state in status["state"]}

    def ask_sidecar():
        url = f"http://{workload.pods()[pod]['status']['podIP']}:{METRICS_PORT}/healthz"
        return box.run("sh", "-c", f"busybox wget -qO- {url} 2>&1 || true")

    box, folder = workload.cluster.node.sandbox, f"/run/{workload.name}"
    start(workload, mode, folder)
    (pod,) = eventually(workload.pods, bool)
    await_policy(workload.plane, workload.pods()[pod])
    assert eventually(lambda: mark(UNCOUNTED), bool, timeout_s=WAIT_S) == "v1/ready/status-404"
    assert "never read a count" in findings()[0]

    box.write(f"{folder}/metrics", "running 1\n")
    eventually(lambda: mark(UNCOUNTED), lambda text: text is None)
    workload.wait_for_pods(1)
    workload.kubectl("scale", "deployment", workload.name, "--replicas=0")
    consistently(lambda: mark(DRAINED_AT), lambda text: text is None, for_s=8)
    assert eventually(lambda: mark(WORK_LEFT), bool).startswith("v1/1/")

    box.write(f"{folder}/metrics", "running 0\n")
    eventually(lambda: mark(DRAINED_AT), bool)
    assert findings() == []
    earlier = encode_drained_at(decode_drained_at({DRAINED_AT: mark(DRAINED_AT)}) - EXIT_S_MAX)
    workload.kubectl("annotate", "pod", pod, "--overwrite", f"{DRAINED_AT}={earlier}")
    assert "ignores SIGTERM" in findings()[0]
    # This is why the mark is needed: the sidecar has exited, and the kubelet does not say so.
    eventually(ask_sidecar, lambda text: "refused" in text)
    consistently(states, lambda now: now == {"running"}, for_s=5)
