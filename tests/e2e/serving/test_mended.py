"""What `replicas inject` mends and grants, judged by a real kubelet and API server."""

import json
import re
import shlex
import time
from concurrent.futures import ThreadPoolExecutor

import pytest

from springtide.replicas.apps.manifests.patch import ACCOUNT_FOLDER
from tests.e2e.support.kubelet.configuration import IMAGE
from tests.e2e.support.serving import manifests
from tests.e2e.support.serving.cluster import serving_cluster, skip_reason
from tests.e2e.support.serving.injected import inject, plain, server_options
from tests.e2e.support.serving.servers import HAPROXY
from tests.e2e.support.serving.workload import serving_workload
from tests.support.builders.charts import obj
from tests.support.harness.polling import consistently, eventually
from tests.support.harness.rollout_guide import Shell

pytestmark = [pytest.mark.linux, pytest.mark.timeout(600)]

SLEEP_S = 15


@pytest.fixture(scope="module")
def cluster(tmp_path_factory):
    if reason := skip_reason(HAPROXY):
        pytest.skip(reason)
    with serving_cluster(HAPROXY, tmp_path_factory.mktemp("mended")) as running:
        yield running


def chart(workload, **server):
    body = plain(workload, 1)
    body["spec"]["template"]["spec"]["containers"][0] |= server
    return [manifests.service(workload.name), body]


def shell_chart(workload):
    """The command of vLLM's Kubernetes guide, under Debian's shell. HAProxy stands in for `vllm`."""
    command, path = (
        ["/usr/bin/dash", "-c", "vllm serve /models/chat"],
        {"name": "PATH", "value": "/s"},
    )
    service, body = chart(workload, command=command, env=[path])
    pod = body["spec"]["template"]["spec"]
    pod["volumes"].append({"name": "s", "configMap": {"name": workload.name, "defaultMode": 0o755}})
    pod["containers"][0]["volumeMounts"].append({"name": "s", "mountPath": "/s"})
    program = obj("ConfigMap", workload.name, data={"vllm": f"#!/usr/bin/dash\n{HAPROXY.script}"})
    return [program, service, body]


def start(workload, objects, *options):
    workload.apply(*inject(workload, objects, *server_options(workload), *options).values())
    workload.wait_for_rollout()
    (name,) = workload.wait_for_pods(1)
    return workload.pods()[name]


def seconds_until_gone(workload):
    start_s = time.monotonic()
    workload.kubectl("scale", "deployment", workload.name, "--replicas=0")
    workload.wait_for_pods(0)
    return time.monotonic() - start_s


def sessions_cut_by_deletion(workload, name):
    with workload.clients.counting() as tally:
        with workload.clients.holding(name, 1):
            workload.kubectl("scale", "deployment", workload.name, "--replicas=0")
            consistently(workload.pods, bool, for_s=SLEEP_S)
        workload.wait_for_pods(0)
    return tally.cut


def wait_for_sidecar(workload):
    eventually(workload.pods, lambda pods: "deletion-cost" in str(pods), timeout_s=60)


def test_idle_pod_under_a_shell_goes_no_later_than_without_us(cluster, workload, record_property):
    with serving_workload(cluster, "Deployment") as control, ThreadPoolExecutor() as threads:
        control.apply(*shell_chart(control))
        start(workload, shell_chart(workload))
        control.wait_for_pods(1)
        wait_for_sidecar(workload)

        injected_s, control_s = threads.map(seconds_until_gone, (workload, control))

    record_property("seconds", f"{injected_s:.0f} with the sidecar, {control_s:.0f} without")
    assert injected_s <= control_s


def test_sleep_of_a_created_workload_is_replaced_and_stays_the_least_wait(workload):
    objects = chart(workload, lifecycle={"preStop": {"sleep": {"seconds": SLEEP_S}}})
    workload.kubectl("create", "-f", "-", text=json.dumps(objects[-1]))
    pod = start(workload, objects)
    wait_for_sidecar(workload)

    assert list(pod["spec"]["containers"][0]["lifecycle"]["preStop"]) == ["httpGet"]
    assert seconds_until_gone(workload) >= SLEEP_S


@pytest.mark.parametrize("has_sleep", [True, False])
def test_replaced_sleep_holds_when_the_kubelet_stops_a_pod_that_is_not_deleted(workload, has_sleep):
    """A failed liveness probe runs the hook as a node's shutdown does."""
    folder = f"/run/{workload.name}"
    probe = {"exec": {"command": ["sh", "-c", "! rm /faults/hung"]}}
    probe |= {"periodSeconds": 1, "timeoutSeconds": 10, "failureThreshold": 1}
    lifecycle = {"preStop": {"sleep": {"seconds": 25}}} if has_sleep else {}
    service, body = chart(workload, livenessProbe=probe, lifecycle=lifecycle)
    pod = body["spec"]["template"]["spec"]
    pod["volumes"].append({"name": "f", "hostPath": {"path": folder, "type": "DirectoryOrCreate"}})
    pod["containers"][0]["volumeMounts"].append({"name": "f", "mountPath": "/faults"})
    start(workload, [service, body])
    wait_for_sidecar(workload)
    start_s = time.monotonic()

    workload.cluster.node.sandbox.write(f"{folder}/hung", "")

    eventually(workload.pods, lambda pods: "'terminated'" in str(pods), timeout_s=90)
    assert (time.monotonic() - start_s >= 25) is has_sleep


def test_replaced_sleep_passes_server_side_apply(workload):
    objects = chart(workload, lifecycle={"preStop": {"exec": {"command": ["sleep", "5"]}}})

    for body in (objects[-1], inject(workload, objects, *server_options(workload))["Deployment"]):
        stored = workload.kubectl("apply", "--server-side", "-ojson", "-f-", text=json.dumps(body))

    server, _ = json.loads(stored)["spec"]["template"]["spec"]["containers"]
    assert list(server["lifecycle"]["preStop"]) == ["httpGet"]


def test_pod_passes_its_limit_range_and_only_the_sidecar_has_a_token(workload):
    bounds = {
        "type": "Container",
        "min": {"cpu": "300m"},
        "default": {"cpu": "400m", "memory": "1Gi"},
    }
    limits = obj("LimitRange", workload.name, spec={"limits": [bounds]})
    try:
        pod = start(workload, [limits, *chart(workload)])
    finally:
        workload.kubectl("delete", "limitrange", workload.name)
    wait_for_sidecar(workload)

    assert pod["status"]["qosClass"] == "Guaranteed"
    assert [ACCOUNT_FOLDER in str(entry) for entry in pod["spec"]["containers"]] == [False, True]


@pytest.mark.parametrize("options", [(), ("--target-load=10", "--max=4")], ids=["light", "full"])
def test_server_with_an_account_of_its_own_has_no_token(workload, options):
    service, body = chart(workload)
    body["spec"]["template"]["spec"]["serviceAccountName"] = workload.name

    pod = start(workload, [obj("ServiceAccount", workload.name), service, body], *options)

    script = f"test -s {ACCOUNT_FOLDER}/token && echo yes || echo no"
    found = {
        name: workload.execute(pod["metadata"]["name"], name, "sh", "-c", script).strip()
        for name in (manifests.SERVER, "springtide")
    }
    assert found == {manifests.SERVER: "no", "springtide": "yes"}


def test_apply_that_drops_the_count_deletes_no_pod(workload, tmp_path):
    """The pods stay as they are, since only the field differs between the two manifests."""
    options = (*server_options(workload), "--target-load=10", "--min=3", "--max=4")
    objects = inject(workload, [manifests.service(workload.name), plain(workload, 3)], *options)
    workload.apply(*objects.values())
    pods = workload.wait_for_pods(3)
    shell = Shell(tmp_path, KUBECONFIG=str(workload.plane.kubeconfig("admin")), HOME=str(tmp_path))
    (shell.folder / "applied.json").write_text(json.dumps(objects["Deployment"]))
    refusal = shell.run(
        f"springtide replicas inject -f applied.json --image=i {shlex.join(options)} 2>&1 || true"
    )
    (step,) = re.findall(r"(?m)^For kubectl apply:\n((?: .*\n)+)", refusal)

    shell.run(step)
    del objects["Deployment"]["spec"]["replicas"]
    workload.apply(*objects.values())

    def living():
        found = workload.pods().items()
        return {name for name, pod in found if "deletionTimestamp" not in pod["metadata"]}

    consistently(living, lambda names: names == pods, for_s=5)


def test_pod_without_a_role_finishes_its_session(workload):
    pod = start(workload, chart(workload), "--no-deletion-cost")
    eventually(lambda: workload.cluster.node.output(pod, "springtide"), bool, timeout_s=60)

    assert sessions_cut_by_deletion(workload, pod["metadata"]["name"]) == []
    assert pod["spec"]["serviceAccountName"] == "default"


@pytest.mark.parametrize("shares_processes", [False, True])
def test_script_that_holds_sigterm_back_ends_after_its_session(workload, shares_processes):
    """As in NIM's entry script, the trap waits for the server in the foreground."""
    script = f"trap exit TERM; ({HAPROXY.script}); exit"
    path = {"name": "PATH", "value": "/usr/bin"}
    before = chart(workload, image="nim/meta/llama", command=["bash", "-c", script], env=[path])
    objects = inject(workload, before, *server_options(workload))
    spec = objects["Deployment"]["spec"]["template"]["spec"]
    spec["containers"][0]["image"], spec["shareProcessNamespace"] = IMAGE, shares_processes
    workload.apply(*objects.values())
    (name,) = workload.wait_for_pods(1)
    wait_for_sidecar(workload)

    assert sessions_cut_by_deletion(workload, name) == []
