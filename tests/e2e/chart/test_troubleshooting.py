"""Causes each failure of the troubleshooting page, and finds the page's message in the real output.

A test has the name of its symptom's heading. Most tests then apply the remedy.
An error that names its own remedy has no entry, and its test checks only that.
"""

import base64
import json
import re
import signal
import ssl
import subprocess

import httpx2
import pytest

from springtide.replicas.apps.manifests.compose import build_api_service
from tests.e2e.support.extender_process import shared_gpu_pod
from tests.e2e.support.helm_cluster import EXECUTABLE, helm_cluster
from tests.e2e.support.node_fleet import running_fleet
from tests.e2e.support.objects import NODES, PODS, a_pod
from tests.e2e.support.replicas import autoscaling
from tests.e2e.support.replicas.autoscaling import APISERVICES, EXPECTED, HPAS, SERVICES, SETS
from tests.e2e.support.replicas.member_process import document
from tests.support.fakes.aws import fake_aws
from tests.support.fakes.kubernetes.api_objects import CAPACITY, FakeNode
from tests.support.fakes.kubernetes.live_fleet import gpu_node
from tests.support.fakes.list_server import kubeconfig
from tests.support.fakes.prometheus_api import prometheus
from tests.support.fakes.scripted_server import ScriptedReply, scripted_server
from tests.support.harness.polling import eventually
from tests.support.harness.ports import free_port
from tests.support.harness.tutorials import ROOT
from tools.chart import CHART
from tools.kubectl import find_kubectl

pytestmark = [pytest.mark.e2e, pytest.mark.timeout(300)]

PAGE = (ROOT / "docs/guides/troubleshooting.md").read_text("utf-8")
TEXT = re.compile(r"^```text\n(.*?)^```$", re.MULTILINE | re.DOTALL)
BLOCKS = {
    "test_" + "_".join(re.findall(r"\w+", heading.lower())): TEXT.findall(body)
    for heading, body in re.findall(r"^### (.*)\n((?:(?!##).*\n)*)", PAGE, re.MULTILINE)
}
IMAGE = "registry.invalid/springtide"
LEASES = "/apis/coordination.k8s.io/v1/namespaces/kube-system/leases"
AWS = "autoscaler.cloudProvider=aws,autoscaler.flags.nodes={0:4:gpu}"
AUTOSCALER = "autoscaler.enabled=true,autoscaler.flags.scan-interval=1s"
CHAT = "replicasExecutor.workloads.chat"
EXECUTOR = f"replicasExecutor.enabled=true,{CHAT}.namespace=default,{CHAT}.bounds.max=8"


def words(text):
    return " ".join(text.split())


@pytest.fixture
def shows(request):
    """Return a function that waits until `poll` returns the symptom's next block."""
    blocks = list(BLOCKS[request.node.name])

    def wait(poll):
        parts = (re.escape(words(part)) for part in blocks.pop(0).split("…"))
        pattern = re.compile(".*".join(parts))
        eventually(lambda: words(poll()), pattern.search)

    yield wait
    assert not blocks


@pytest.fixture(scope="module")
def shared(planes):
    with (
        helm_cluster(planes, namespace="kube-system", has_controllers=True) as cluster,
        running_fleet(cluster.plane, [FakeNode(name="system")]),
    ):
        yield cluster


@pytest.fixture(scope="module")
def server_metrics(shared):
    """Yield the metrics of a server that lack its sidecar's gauge.

    The sidecar annotates its pod only after a minute, so it runs while the other tests do.
    """
    lines = ["other_gauge 0\n"]
    pod = a_pod("chat-0", nodeName="system")
    pod["spec"]["containers"][0]["readinessProbe"] = {"tcpSocket": {"port": 8000}}
    kubectl(shared, "create namespace inference")
    shared.plane.create("/api/v1/namespaces/inference/pods", pod)
    environ = {"POD_NAME": "chat-0", "POD_NAMESPACE": "inference"}
    environ["KUBECONFIG"] = shared.plane.kubeconfig("admin")
    with scripted_server(lambda *_: ScriptedReply(body="".join(lines).encode())) as server:
        command = [EXECUTABLE, "replicas", "run", "--gauge=vllm:num_requests_running"]
        command += [f"--metrics-url={server.url}/metrics"]
        command += [f"--metrics-bind-address=127.0.0.1:{free_port()}"]
        shared.plane.processes.start("sidecar", command, environ=environ)
        yield lines
        shared.plane.processes.stop("sidecar")


@pytest.fixture
def cluster(shared, server_metrics, monkeypatch):
    """Yield the shared cluster as the current one, and empty it afterwards."""
    monkeypatch.setenv("KUBECONFIG", shared.plane.kubeconfig("admin"))
    processes = shared.plane.processes
    yield shared
    for name in processes.names:
        if name in processes and name.startswith("pod-"):
            processes.stop(name, sig=signal.SIGKILL)
            processes.log(name).unlink()
    shared.helm("uninstall", "springtide", "--no-hooks", "--ignore-not-found")
    kinds = "deployments,daemonsets,statefulsets,replicasets,jobs,hpa,pods,leases,configmaps,nodes"
    kept = "metadata.name!=system,metadata.name!=extension-apiserver-authentication"
    for namespace in ("default", "kube-system"):
        kubectl(shared, f"delete {kinds} -n {namespace} --field-selector={kept} --force")


@pytest.fixture
def metrics():
    with prometheus() as server:
        yield server


def run(*command):
    result = subprocess.run(command, cwd=ROOT, capture_output=True, text=True, check=False)
    return result.stdout + result.stderr


def springtide(arguments):
    return run(EXECUTABLE, *arguments.split())


def kubectl(cluster, arguments, user="admin"):
    return run(find_kubectl(), "--kubeconfig", cluster.plane.kubeconfig(user), *arguments.split())


def install(cluster, *values, flags=(), check=True):
    """Install or upgrade the chart, and return Helm's error."""
    values = (f"image.repository={IMAGE},common.replicas=1", *values)
    command = ("upgrade", "--install", "springtide", CHART, f"--set={','.join(values)}")
    return cluster.helm(*command, *flags, "--no-hooks", check=check).stderr


def start(cluster, component, *, waits=True):
    """Run the component's pod, and return a function that reads its first container's log."""
    path = f"{cluster.core}/pods?labelSelector=app.kubernetes.io/name=springtide-{component}"
    (pod,) = eventually(lambda: cluster.get(path)["items"], bool)
    container = pod["spec"]["containers"][0]
    if not waits:
        del container["readinessProbe"]
    cluster.run_pod(pod, prefix="pod-")
    return cluster.plane.processes.log(f"pod-{container['name']}").read_text


def add_node(cluster, name, labels):
    """Add a ready node without a kubelet."""
    ready = [{"type": "Ready", "status": "True"}]
    status = {"capacity": dict(CAPACITY), "allocatable": dict(CAPACITY), "conditions": ready}
    cluster.plane.create(NODES, {"metadata": {"name": name, "labels": labels}, "status": status})


def add_workload(cluster, name, labels, kind="deployments", **spec):
    template = {"metadata": {"labels": labels}, "spec": a_pod(name, **spec)["spec"]}
    spec = {"selector": {"matchLabels": labels}, "template": template}
    body = {"metadata": {"name": name, "labels": labels}, "spec": spec}
    cluster.plane.create(f"/apis/apps/v1/namespaces/kube-system/{kind}", body)


def add_hami_plugin(cluster):
    labels = {"app.kubernetes.io/component": "hami-device-plugin"}
    add_workload(cluster, "hami-device-plugin", labels, "daemonsets", nodeSelector={"gpu": "on"})


def add_rejected_pod(cluster, name, memory_mib):
    """Create a pod for which HAMi's scheduler has found no node."""
    pod = shared_gpu_pod(name, memory_mib=memory_mib, cores=10)
    pod["spec"]["schedulerName"] = "hami-scheduler"
    cluster.plane.create(PODS, pod)
    rejection = {"type": "PodScheduled", "status": "False", "reason": "Unschedulable"}
    cluster.patch(f"{PODS}/{name}/status", {"status": {"conditions": [rejection]}})


def add_gang(cluster, gpus):
    """Create an Indexed Job of two pods."""
    limits = ({"nvidia.com/gpu": str(gpus)},)
    pod = a_pod("train", limits=limits, schedulerName="springtide-gang", restartPolicy="Never")
    spec = {"completionMode": "Indexed", "completions": 2, "parallelism": 2}
    job = {"metadata": {"name": "train"}, "spec": spec | {"template": {"spec": pod["spec"]}}}
    cluster.plane.create("/apis/batch/v1/namespaces/default/jobs", job)


def stock_node(name):
    return FakeNode(name=name, capacity={**CAPACITY, "nvidia.com/gpu": "4"})


def wait_until_bound(cluster):
    eventually(lambda: [pod["spec"].get("nodeName") for pod in cluster.get(PODS)["items"]], all)


def test_every_text_block_is_covered():
    assert {name for name in globals() if name.startswith("test_")} >= BLOCKS.keys()
    assert sum(map(len, BLOCKS.values())) == len(TEXT.findall(PAGE))


def test_the_command_finds_no_cluster(tmp_path):
    closed = kubeconfig(tmp_path / "kubeconfig", f"https://127.0.0.1:{free_port()}")

    assert "specify a kubeconfig with --kubeconfig" in words(springtide("why -A"))
    assert "Check that it is running" in words(springtide(f"why -A --kubeconfig {closed}"))


def test_the_cluster_denies_access(cluster, shows):
    usage = f"usage --kubeconfig {cluster.plane.kubeconfig('nobody')}"
    shows(lambda: springtide(usage))

    kubectl(cluster, "apply -f deploy/reader")
    kubectl(cluster, "create clusterrolebinding me --clusterrole=springtide-reader --user=nobody")
    eventually(lambda: springtide(usage), lambda text: "Error" not in text)
    kubectl(cluster, "delete -f deploy/reader")


def test_a_report_says_incomplete(cluster, shows):
    add_node(cluster, "cpu", {"eks.amazonaws.com/nodegroup": "cpu"})
    cluster.plane.create(PODS, a_pod("train", limits=({"nvidia.com/gpu": "1"},)))
    shows(lambda: springtide("why train"))

    answer = springtide("why train --groups examples/sandbox/autoscaler.yaml")
    assert "needs a new node" in answer
    assert "Incomplete" not in answer


def test_usage_cannot_read_prometheus(shows):
    url = f"http://127.0.0.1:{free_port()}"
    shows(lambda: springtide(f"usage examples/half-empty --prometheus {url}"))


def test_helm_asks_for_an_image(cluster):
    result = cluster.helm("install", "springtide", CHART, "--set=gang.enabled=true", check=False)

    assert "image.repository is required: build an image with `make image`" in result.stderr


def test_helm_asks_for_a_cloud_provider(cluster):
    error = install(cluster, "autoscaler.enabled=true", check=False)

    assert "autoscaler.cloudProvider is required: set aws" in error


def test_the_pods_of_the_chart_do_not_start(cluster, shows):
    add_node(cluster, "worker", {"kubernetes.io/os": "linux", "pool": "worker"})
    install(cluster, "extender.enabled=true,common.nodeSelector.pool=worker")
    path = f"{cluster.core}/pods?fieldSelector=spec.nodeName=worker"
    (pod,) = eventually(lambda: cluster.get(path)["items"], bool)
    # The test stands in for the kubelet.
    waiting = {"reason": "ImagePullBackOff", "message": f'Back-off pulling image "{IMAGE}"'}
    status = {"containerStatuses": [{"name": "extender", "state": {"waiting": waiting}}]}
    cluster.patch(f"{cluster.core}/pods/{pod['metadata']['name']}/status", {"status": status})

    shows(lambda: springtide("doctor"))


def test_new_gpu_pods_are_refused(cluster, shows, tmp_path):
    (tmp_path / "pod").write_text(json.dumps(shared_gpu_pod("small", memory_mib=3000, cores=10)))
    create = f"create -f {tmp_path}/pod --dry-run=server"
    install(cluster, "extender.enabled=true")
    shows(lambda: kubectl(cluster, create))

    start(cluster, "extender")
    assert "created" in kubectl(cluster, create)


def test_pods_that_share_a_gpu_stay_pending(cluster, shows):
    install(cluster, "extender.enabled=true")
    start(cluster, "extender")
    add_hami_plugin(cluster)
    cluster.plane.create(PODS, shared_gpu_pod("small", memory_mib=3000, cores=10))
    with running_fleet(cluster.plane, [stock_node("gpu-a")]):
        shows(lambda: springtide("why small"))
        shows(lambda: springtide("doctor"))

    with running_fleet(cluster.plane, [gpu_node("gpu-b")]):
        wait_until_bound(cluster)


def test_hami_s_scheduler_is_installed_too(cluster):
    add_workload(cluster, "hami-scheduler", {"app.kubernetes.io/component": "hami-scheduler"})
    install(cluster, "extender.enabled=true")
    remedy = "Keep one: with HAMi's chart, set extender.enabled=false"
    eventually(lambda: words(springtide("doctor")), lambda text: remedy in text)

    install(cluster, "extender.enabled=false,gang.enabled=true")
    assert "also schedules" not in springtide("doctor")


def test_the_cloud_denies_access(cluster, shows):
    with fake_aws() as aws:
        aws.add_group("gpu", max_size=4)
        aws.fail("DescribeAutoScalingGroups")
        install(cluster, AUTOSCALER, AWS)
        start(cluster, "autoscaler", waits=False)
        shows(lambda: springtide("autoscaler status"))

        aws.faults.clear()
        eventually(lambda: springtide("autoscaler status"), lambda text: "NoActivity" in text)


def test_another_autoscaler_is_active(cluster):
    spec = {"holderIdentity": "cluster-autoscaler-0", "leaseDurationSeconds": 3600}
    cluster.plane.create(LEASES, {"metadata": {"name": "cluster-autoscaler"}, "spec": spec})
    with fake_aws() as aws:
        aws.add_group("gpu", max_size=4)
        install(cluster, AUTOSCALER, AWS)
        start(cluster, "autoscaler")
        remedy = "Stop it or, if it manages other groups, pass --status-config-map-name"
        eventually(lambda: words(springtide("autoscaler status")), lambda text: remedy in text)

        cluster.plane.request("DELETE", f"{LEASES}/cluster-autoscaler")
        eventually(lambda: springtide("autoscaler status"), lambda text: "Paused" not in text)


def test_companion_mode_adds_no_node(cluster, shows, tmp_path):
    values = (AUTOSCALER, "autoscaler.cloudProvider=placeholder")
    add_hami_plugin(cluster)
    add_rejected_pod(cluster, "large", memory_mib=40_000)
    install(cluster, *values)
    start(cluster, "autoscaler")
    shows(lambda: springtide("autoscaler status"))

    group = {
        "nodegroupName": "a10g",
        "instanceTypes": ["g5.12xlarge"],
        "labels": {"gpu": "on"},
        "scalingConfig": {"minSize": 0, "maxSize": 4, "desiredSize": 0},
    }
    (tmp_path / "pools.json").write_text(json.dumps({"nodegroup": group}))
    cluster.plane.processes.stop("pod-autoscaler")
    kubectl(cluster, "delete deployments,replicasets,pods -n kube-system --all --force")
    install(cluster, *values, flags=[f"--set-file=autoscaler.groups={tmp_path}/pools.json"])
    start(cluster, "autoscaler")
    shows(lambda: springtide("autoscaler status"))

    add_rejected_pod(cluster, "small", memory_mib=3000)
    eventually(
        lambda: cluster.get("/api/v1/namespaces/springtide-placeholders/pods")["items"], bool
    )


def test_a_client_gets_401_or_403(cluster, shows):
    name = "springtide-simulation"
    identity = "system:serviceaccount:kube-system:cluster-autoscaler"
    kubectl(cluster, f"create serviceaccount -n kube-system {identity.rpartition(':')[2]}")
    kubectl(cluster, "create serviceaccount -n kube-system planner")
    install(cluster, "simulation.enabled=true")
    start(cluster, "simulation")
    authority = base64.b64decode(
        cluster.get(f"{cluster.core}/secrets/{name}-tls")["data"]["ca.crt"]
    )
    port = cluster.backend(cluster.get(f"{cluster.core}/services/{name}"), 9444)
    trust = ssl.create_default_context(cadata=authority.decode())

    def call(token):
        with httpx2.Client(verify=trust, trust_env=False) as client:
            return client.post(
                f"https://127.0.0.1:{port}/filter-simulation",
                json={"Pod": a_pod("what-if"), "Nodes": cluster.get(NODES)},
                headers={"Authorization": f"Bearer {token}"},
                extensions={"sni_hostname": f"{name}.kube-system.svc"},
            )

    without_audience = call(cluster.token("cluster-autoscaler"))
    unlisted = call(cluster.token("planner", name))

    shows(lambda: without_audience.text)
    shows(lambda: unlisted.text)
    assert (without_audience.status_code, unlisted.status_code) == (401, 403)
    assert call(cluster.token("cluster-autoscaler", name)).is_success


def test_a_gang_stays_pending(cluster, shows):
    install(cluster, "gang.enabled=true")
    with running_fleet(cluster.plane, [stock_node("gpu-a")]):
        start(cluster, "gang")
        add_gang(cluster, gpus=4)
        shows(lambda: springtide("gang status"))
        shows(lambda: springtide("why train"))

        with running_fleet(cluster.plane, [stock_node("gpu-b")]):
            wait_until_bound(cluster)


def test_pods_stay_pending_without_any_event(cluster, shows):
    with running_fleet(cluster.plane, [stock_node("gpu-a")]):
        add_gang(cluster, gpus=1)
        shows(lambda: springtide("gang status"))
        shows(lambda: springtide("why train"))

        install(cluster, "gang.enabled=true")
        start(cluster, "gang")
        wait_until_bound(cluster)


def test_inject_does_not_know_the_server(shows):
    inject = f"replicas inject -f examples/shared-cluster/inference.yaml --image {IMAGE}"
    shows(lambda: springtide(f"{inject} --server ollama"))

    assert "Added the sidecar" in springtide(f"{inject} --proxy")


def test_inject_cannot_choose_a_workload(tmp_path):
    text = (ROOT / "examples/shared-cluster/inference.yaml").read_text()
    (tmp_path / "draft.yaml").write_text(re.sub(r"\bllm\b", "draft", text))
    options = f"-f examples/shared-cluster/inference.yaml -f {tmp_path}/draft.yaml --image {IMAGE} --server vllm"
    error = words(springtide(f"replicas inject {options}"))
    assert "Name one after `inject`: statefulset/llm statefulset/draft" in error

    assert "Added the sidecar" in springtide(f"replicas inject statefulset/llm {options}")


def test_the_sidecar_cannot_read_the_load(cluster, shows, server_metrics):
    def is_annotated():
        return "never-counted" in str(cluster.get("/api/v1/namespaces/inference/pods/chat-0"))

    shows(cluster.plane.processes.log("sidecar").read_text)
    eventually(is_annotated, bool, timeout_s=120)
    shows(lambda: springtide("doctor"))

    server_metrics.append("vllm:num_requests_running 0\n")
    eventually(is_annotated, lambda found: not found)


def test_in_the_full_mode_the_replica_count_never_changes(cluster, shows, tmp_path):
    address = f"127.0.0.1:{free_port()}"
    with scripted_server(lambda *_: ScriptedReply(body=b"true")) as server:
        settings = {
            "store": {"etcd": {"endpoints": [cluster.plane.layout.etcd_url]}},
            "prometheus": {"url": f"http://127.0.0.1:{free_port()}"},
            "application": {check: f"{server.url}/{check}" for check in ("ready", "stateful")},
            "process": {"bindAddress": address, "metricsBindAddress": f"127.0.0.1:{free_port()}"},
        }
        (tmp_path / "config").write_text(json.dumps(document("chat", settings)))
        command = [EXECUTABLE, "replicas", "run", f"--config={tmp_path}/config", "--name=chat-0"]
        cluster.plane.processes.start("pod-sidecar", command)
        shows(lambda: springtide(f"replicas status --url http://{address}"))


def test_helm_refuses_the_metrics_adapter(cluster, shows):
    registration = build_api_service(b"")
    registration["spec"] |= {"insecureSkipTLSVerify": True}
    registration["spec"]["service"]["name"] = name = "keda-operator-metrics-apiserver"
    cluster.plane.create(SERVICES, {"metadata": {"name": name}, "spec": {"ports": [{"port": 443}]}})
    cluster.plane.create(APISERVICES, registration)

    error = install(cluster, "replicasAdapter.enabled=true", check=False)
    cluster.plane.request("DELETE", f"{APISERVICES}/{registration['metadata']['name']}")

    shows(lambda: error)


def test_the_hpa_has_no_metric(cluster, shows, metrics):
    name = "springtide-replicas-adapter"
    install(
        cluster, f"replicasAdapter.enabled=true,replicasAdapter.config.prometheus.url={metrics.url}"
    )
    start(cluster, "replicas-adapter")
    # The aggregator only checks that an endpoint exists; it connects to the Service.
    endpoints = {
        "metadata": {"name": name, "labels": {"kubernetes.io/service-name": name}},
        "addressType": "IPv4",
        "endpoints": [{"addresses": ["192.0.2.1"], "conditions": {"ready": True}}],
        "ports": [{"name": "https", "port": 6443}],
    }
    cluster.plane.create(
        "/apis/discovery.k8s.io/v1/namespaces/kube-system/endpointslices", endpoints
    )
    eventually(lambda: autoscaling.metric_value(cluster.plane, EXPECTED, "chat"), "404".__eq__)
    cluster.plane.create(SETS, autoscaling.stateful_set("chat", 1))
    cluster.plane.create(HPAS, autoscaling.hpa("chat", EXPECTED))
    shows(lambda: kubectl(cluster, "describe hpa chat"))

    autoscaling.export(metrics, "chat", 2)
    eventually(lambda: autoscaling.metric_value(cluster.plane, EXPECTED, "chat"), "2".__eq__)


def test_helm_refuses_the_executor(cluster, metrics):
    cluster.plane.create(HPAS, autoscaling.hpa("chat", EXPECTED))
    values = (EXECUTOR, f"replicasExecutor.config.source.prometheus.url={metrics.url}")
    assert "would undo the executor's changes. Delete it" in install(cluster, *values, check=False)

    kubectl(cluster, "delete hpa chat")
    install(cluster, *values)


def test_the_executor_is_not_ready(cluster, shows, metrics):
    install(cluster, EXECUTOR, f"replicasExecutor.config.source.prometheus.url={metrics.url}")
    log = start(cluster, "replicas-executor-chat", waits=False)
    shows(log)
    url = f"http://127.0.0.1:{json.loads(log().splitlines()[0])['port']}/readyz"
    assert not httpx2.get(url, trust_env=False).is_success

    cluster.plane.create(SETS, autoscaling.stateful_set("chat", 1))
    eventually(lambda: httpx2.get(url, trust_env=False).is_success, bool)


def test_kubectl_scale_is_denied(cluster, shows, metrics):
    install(
        cluster, f"replicasGuard.enabled=true,replicasGuard.config.prometheus.url={metrics.url}"
    )
    start(cluster, "replicas-guard")
    for name in ("chat", "rooms"):
        cluster.plane.create(SETS, autoscaling.stateful_set(name, 3))
        kubectl(cluster, f"annotate statefulset {name} springtide.io/guard-replicas=true")
    autoscaling.export(metrics, "chat", None, [2, 2, 2])
    kubectl(cluster, "create rolebinding editor --clusterrole=cluster-admin --user=reader")

    def scale(name, count, user="reader"):
        return kubectl(cluster, f"scale sts/{name} --replicas={count} --dry-run=server", user)

    shows(lambda: scale("chat", 1))
    shows(lambda: scale("rooms", 1))
    assert "scaled" in scale("chat", 2)
    assert "scaled" in scale("rooms", 1, "admin")
