"""While the webhook is down, only device pods are refused. Renewing a certificate does not take it down."""

import base64
import json
import re
import shutil
import subprocess
import urllib.error

import pytest

from tests.e2e.support.helm_cluster import CORE, doctor, helm_cluster
from tests.e2e.support.node_fleet import running_fleet
from tests.e2e.support.objects import PODS, a_pod, phases
from tests.e2e.support.replicas.autoscaling import APISERVICES
from tests.support.fakes.kubernetes.live_fleet import gpu_node
from tests.support.harness.polling import eventually
from tools.chart import CHART
from tools.kubectl import find_kubectl

pytestmark = [pytest.mark.e2e, pytest.mark.timeout(600)]

EXTENDER = "springtide-extender"
ADMISSION = "/apis/admissionregistration.k8s.io/v1"
WEBHOOK = f"{ADMISSION}/mutatingwebhookconfigurations/{EXTENDER}"
VENDORS = json.loads((CHART / "files/vendors.json").read_text("utf-8"))
GPU, MEMORY, PRIORITY = "nvidia.com/gpu", "nvidia.com/gpumem", "nvidia.com/priority"
SHARE = {MEMORY: "1000"}


@pytest.fixture(scope="module")
def empty_cluster(planes):
    with helm_cluster(planes, "privileged") as cluster:
        yield cluster


@pytest.fixture
def cluster(empty_cluster):
    yield empty_cluster
    if empty_cluster.get(f"{CORE}/pods")["items"]:
        empty_cluster.stop(EXTENDER)
    empty_cluster.helm("uninstall", "springtide", "--no-hooks")
    eventually(lambda: is_refused(empty_cluster, pod(SHARE)), lambda refused: not refused)


def apply(cluster, *arguments, chart=CHART):
    values = "--set=image.repository=springtide,extender.enabled=true"
    cluster.helm("upgrade", "--install", "springtide", chart, "--no-hooks", values, *arguments)


def pod(limits, **fields):
    return a_pod("probe", limits=({}, limits), **fields)


def submit(cluster, body, namespace="default"):
    """Return the admitted pod's spec, or the error's message."""
    try:
        return cluster.plane.create(f"/api/v1/namespaces/{namespace}/pods?dryRun=All", body)["spec"]
    except urllib.error.HTTPError as error:
        return json.load(error)["message"]


def is_refused(cluster, body, namespace="default"):
    result = submit(cluster, body, namespace)
    assert isinstance(result, dict) or "failed calling webhook" in result, result
    return isinstance(result, str)


def is_claimed_or_denied(cluster, body):
    result = submit(cluster, body)
    if isinstance(result, str):
        assert "denied the request" in result
        return True
    return result["schedulerName"] == "hami-scheduler"


def example_pods():
    init = [{"name": "init", "image": "x", "resources": {"limits": SHARE}}]
    pods = {
        "plain": pod({}),
        "foreign device": pod({"example.com/fpga": "1"}),
        "priority": pod({PRIORITY: "1"}),
        "init": pod({}, initContainers=init),
        "our scheduler": pod(SHARE, schedulerName="hami-scheduler"),
        "other scheduler": pod(SHARE, schedulerName="springtide-gang"),
        "gated": pod(SHARE, schedulingGates=[{"name": "example.com/queue"}]),
        "bound": pod(SHARE, nodeName="a"),
        "mirror": pod({}, nodeName="a", annotations={"kubernetes.io/config.mirror": "x"}),
        "privileged": pod(SHARE),
        "opted out": pod(SHARE),
    }
    pods["privileged"]["spec"]["containers"][0]["securityContext"] = {"privileged": True}
    pods["opted out"]["metadata"]["labels"] = {"hami.io/webhook": "ignore"}
    counts = re.findall(r'"resource(?:V?CountName|Name\w*)": "([^"]+)"', json.dumps(VENDORS))
    shares = (MEMORY, f"{MEMORY}-percentage", "nvidia.com/gpucores", "amd.com/gpumem")
    for name in (GPU, "aws.amazon.com/neuroncore", *shares, *counts):
        pods[name] = pod({name: "1"})
    return pods


def webhook_calls(cluster):
    text = kubectl(cluster, "get", "--raw=/metrics")
    return sum(
        map(int, re.findall(r"(?m)^apiserver_admission_webhook_request_total.* (\d+)$", text))
    )


def kubectl(cluster, *arguments):
    access = ("--kubeconfig", cluster.plane.kubeconfig("admin"))
    return subprocess.check_output([find_kubectl(), *access, *arguments], text=True)


def test_an_outage_refuses_the_pods_that_the_webhook_claims_and_none_is_sent_twice(cluster):
    pods, no_card = example_pods(), pod({GPU: "0"})
    apply(cluster, f"--set-json=vendors={json.dumps(list(VENDORS))}")
    eventually(lambda: is_refused(cluster, pod(SHARE)), bool)

    refused = {name for name, body in pods.items() if is_refused(cluster, body)}
    assert not is_refused(cluster, no_card)
    assert not is_refused(cluster, pod({}, schedulerName="hami-scheduler"))
    assert not is_refused(cluster, pod({}), "kube-system")
    assert is_refused(cluster, pod(SHARE), "kube-system")

    cluster.start(EXTENDER)
    calls = webhook_calls(cluster)
    assert refused == {name for name, body in pods.items() if is_claimed_or_denied(cluster, body)}
    assert webhook_calls(cluster) == calls + len(pods.keys() - {"opted out"})
    # The webhook gives this pod a limit on cores, so it becomes a device pod on the way.
    calls = webhook_calls(cluster)
    submit(cluster, no_card)
    assert webhook_calls(cluster) == calls + 1


def test_an_outage_blocks_no_update_of_a_device_pod(cluster):
    cluster.plane.create(PODS, a_pod("stored", limits=(SHARE,)))
    kubectl(cluster, "create", "role", "editor", "--verb=get,patch", "--resource=pods")
    kubectl(cluster, "create", "rolebinding", "editor", "--role=editor", "--user=ann")
    apply(cluster)
    eventually(lambda: is_refused(cluster, pod(SHARE)), bool)
    calls = webhook_calls(cluster)

    kubectl(cluster, "annotate", "pod/stored", "hami.io/gpu-scheduler-policy=spread", "--as=ann")

    assert webhook_calls(cluster) == calls + 1
    cluster.plane.request("DELETE", f"{PODS}/stored")


@pytest.mark.parametrize(
    ("value", "expected"),
    [
        ("failurePolicy=Ignore", []),
        ("failurePolicy=Fail", ["plain", "share", "named"]),
        ("config.forceOverwriteDefaultScheduler=false", ["named"]),
        ("config.schedulerName=renamed", ["share"]),
        ("namespaceSelector.matchLabels.team=ml", []),
        ("objectSelector.matchLabels.team=ml", []),
    ],
)
def test_values_choose_the_refused_pods_through_upgrade_and_rollback(cluster, value, expected):
    named = pod(SHARE, schedulerName="hami-scheduler")
    pods = {"plain": pod({}), "share": pod(SHARE), "named": named}

    def refused():
        return [name for name, body in pods.items() if is_refused(cluster, body)]

    apply(cluster, f"--set=extender.{value}")
    apply(cluster, "--set=extender.failurePolicy=null")
    eventually(refused, lambda names: names == ["share", "named"])
    assert cluster.get(WEBHOOK)["webhooks"][0]["failurePolicy"] == "Fail"
    cluster.helm("rollback", "springtide", "--no-hooks")
    eventually(refused, lambda names: names == expected)


def test_a_resource_name_is_text_in_the_conditions(cluster):
    name = json.dumps("a\"]||true||name==['\\\n")
    apply(cluster, f"--set-json=deviceConfig.nvidia.resourceCoreName={name}")

    eventually(lambda: is_refused(cluster, pod(SHARE)), bool)
    assert not is_refused(cluster, pod({"cpu": "1"}))


def test_a_renewal_keeps_the_last_two_authorities_until_a_later_upgrade(cluster, tmp_path):
    guard, adapter = "springtide-replicas-guard", "springtide-replicas-adapter"
    names = (EXTENDER, guard, adapter)
    issued = {name: [] for name in names}
    values = "--set=replicasGuard.enabled=true,replicasAdapter.enabled=true"

    def issue():
        for name in names:
            if issued[name]:
                cluster.plane.request("DELETE", f"{CORE}/secrets/{name}-tls")
        apply(cluster, values)
        for name in names:
            secret = cluster.get(f"{CORE}/secrets/{name}-tls")
            issued[name].insert(0, base64.b64decode(secret["data"]["ca.crt"]))

    def assert_trusts_newest(count):
        hooks = cluster.get(WEBHOOK)["webhooks"]
        hooks += cluster.get(f"{ADMISSION}/validatingwebhookconfigurations/{guard}")["webhooks"]
        api = cluster.get(f"{APISERVICES}/v1beta1.external.metrics.k8s.io")
        for client in (api["spec"], *(hook["clientConfig"] for hook in hooks)):
            expected = issued[client["service"]["name"]][:count]
            assert base64.b64decode(client["caBundle"]) == b"".join(expected)

    issue()
    # No kubelet updates its files, so it serves the first certificate throughout.
    cluster.start(EXTENDER)
    issue()
    apply(cluster, values)
    assert_trusts_newest(2)
    issue()
    assert is_claimed_or_denied(cluster, pod(SHARE))
    issue()
    assert_trusts_newest(3)
    eventually(lambda: is_refused(cluster, pod(SHARE)), bool)

    # Neither Helm's clock nor a Secret's age can be set.
    later = shutil.copytree(CHART, tmp_path / "chart")
    template = later / "templates/_certificates.tpl"
    template.write_text(template.read_text().replace("(now |", '(now | dateModify "10m" |'))
    apply(cluster, values, chart=later)
    assert_trusts_newest(1)


def test_a_refused_deployment_is_explained_and_starts_after_the_outage(planes):
    labels = {"app": "chat"}
    template = {"metadata": {"labels": labels}, "spec": pod(SHARE)["spec"]}
    spec = {"selector": {"matchLabels": labels}, "template": template}
    deployments = "/apis/apps/v1/namespaces/default/deployments"
    with (
        helm_cluster(planes, has_controllers=True) as cluster,
        running_fleet(cluster.plane, [gpu_node("hami")]),
    ):
        apply(cluster, "--set=extender.replicas=1")
        eventually(lambda: is_refused(cluster, pod(SHARE)), bool)
        cluster.plane.create(deployments, {"metadata": {"name": "chat"}, "spec": spec})

        def checks_that_name_the_webhook():
            return [item["check"] for item in doctor(cluster.plane) if "vgpu.hami.io" in str(item)]

        eventually(checks_that_name_the_webhook, lambda names: names == ["pending-pods", "webhook"])
        (server,) = cluster.get(f"{CORE}/pods")["items"]
        cluster.run_pod(server, prefix="chart-")

        eventually(
            lambda: phases(cluster.plane), lambda pods: "Running" in pods.values(), timeout_s=120
        )
        assert checks_that_name_the_webhook() == []
