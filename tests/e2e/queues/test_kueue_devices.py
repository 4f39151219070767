"""The real Kueue and the API server's quotas judge `why` on jobs whose GPUs a DRA driver supplies."""

import json

import pytest

from springtide.cli.main import run
from tests.e2e.support.bulk import NODE_GRACE_S
from tests.e2e.support.commands import PlaneOptions
from tests.e2e.support.controlplane import control_plane
from tests.e2e.support.kueue import API, collection, start_kueue
from tests.support.builders import dra_manifests as dra
from tests.support.builders.gpu_clusters import GPU, plain_node
from tests.support.builders.kueue import flavor, job, queue, resource_groups, with_requests
from tests.support.harness.polling import consistently, eventually

pytestmark = pytest.mark.timeout(600)

DRA = f"/apis/{dra.VERSION}"
JOBS = "/apis/batch/v1/namespaces/ml/jobs"
PODS = "/api/v1/namespaces/ml/pods"
QUOTAS = "/api/v1/namespaces/ml/resourcequotas"
SETTINGS = {
    "resources": {"deviceClassMappings": [{"name": "gpus", "deviceClassNames": [dra.DRIVER]}]},
}
CONTROLLERS = (
    "--controllers=job-controller,node-lifecycle-controller,resourceclaim-controller,"
    "resourcequota-controller"
)
WAIT_S = 60
QUIET_S = 3
"""Longer than the second for which Kueue batches its requeues."""


@pytest.fixture
def plane(programs, tmp_path):
    """Return a cluster with 16 cards. The template `two` claims two of them."""
    options = PlaneOptions(
        has_controllers=True, grace_s=NODE_GRACE_S, controller_flags=[CONTROLLERS]
    )
    with control_plane(programs, tmp_path, options) as running:
        running.create("/api/v1/namespaces", {"metadata": {"name": "ml"}})
        running.create("/api/v1/nodes", plain_node("a"))
        cards = [dra.gpu("a", index) for index in range(16)]
        running.create(f"{DRA}/resourceslices", dra.resource_slice("a", cards))
        running.create(f"{DRA}/deviceclasses", dra.device_class(extendedResourceName=GPU))
        template = dra.claim_template("two", 2) | {"metadata": {"name": "two"}}
        running.create(f"{DRA}/namespaces/ml/resourceclaimtemplates", template)
        eventually(
            lambda: running.request("GET", "/api/v1/nodes/a")["spec"],
            lambda spec: not spec.get("taints"),
            timeout_s=WAIT_S,
        )
        yield running


def backed(name, queue_name, gpus=2):
    value = with_requests(job(name, queue_name, 1, gpus))
    value["spec"]["suspend"] = bool(queue_name)
    return value


def claiming(name, queue_name, template="two"):
    value = backed(name, queue_name)
    spec = value["spec"]["template"]["spec"]
    spec["resourceClaims"] = [{"name": "gpu", "resourceClaimTemplateName": template}]
    spec["containers"][0]["resources"] = {"claims": [{"name": "gpu"}]}
    return value


def judged(plane, manifest, capsys):
    """Return the verdict of `why` on a Job, having seen that its pod is bound only on a yes."""
    name, path = manifest["metadata"]["name"], plane.layout.file("job.json")
    path.write_text(json.dumps(manifest))
    run(["why", "-f", str(path), f"--kubeconfig={plane.kubeconfig('admin')}", "-o", "json"])
    (item,) = json.loads(capsys.readouterr().out)["jobs"]
    plane.create(JOBS, manifest)

    def is_bound():
        pods = plane.request("GET", f"{PODS}?labelSelector=job-name={name}")["items"]
        return any("nodeName" in pod["spec"] for pod in pods)

    if item["verdict"] == "StartsNow":
        eventually(is_bound, bool, timeout_s=WAIT_S)
    else:
        consistently(is_bound, lambda bound: not bound, for_s=QUIET_S)
    return item["verdict"]


def start_queue(plane, gpus):
    start_kueue(plane, is_lean=True, **SETTINGS)
    for obj in (flavor("a"), *queue("q", {}, resourceGroups=resource_groups({"a": gpus}, "gpus"))):
        plane.create(collection(obj), obj)
    eventually(
        lambda: plane.request("GET", f"{API}/clusterqueues/q").get("status", {}),
        lambda status: any(item["status"] == "True" for item in status.get("conditions", ())),
        timeout_s=WAIT_S,
    )


@pytest.mark.kueue
def test_why_agrees_with_kueue_on_a_claim_and_on_a_backed_job(plane, capsys):
    start_queue(plane, 5)
    expected = [
        (claiming("claim", "q"), "StartsNow"),
        (backed("backed", "q"), "StartsNow"),
        (claiming("second-claim", "q"), "WaitsForQuota"),
        (backed("second-backed", "q"), "WaitsForQuota"),
        (backed("too-large", "q", 6), "Never"),
        (backed("last-card", "q", 1), "StartsNow"),
    ]

    for manifest, verdict in expected:
        assert judged(plane, manifest, capsys) == verdict, manifest["metadata"]["name"]


def with_helper(name, **fields):
    """Return a Job of two GPUs, whose init container has only a limit of one."""
    value = job(name, "q", 1, 2)
    helper = {"name": "helper", "image": "app", "resources": {"limits": {GPU: 1}}, **fields}
    value["spec"]["template"]["spec"]["initContainers"] = [helper]
    return value


@pytest.mark.kueue
def test_why_agrees_with_kueue_on_alternatives_admin_access_and_sidecars(plane, capsys):
    start_queue(plane, 4)
    labels = {"resource.kubernetes.io/admin-access": "true"}
    plane.patch("/api/v1/namespaces/ml", {"metadata": {"labels": labels}})
    one, two = ({"deviceClassName": dra.DRIVER, "count": count} for count in (1, 2))
    requests = {
        "equal": {"firstAvailable": [{"name": "x", **two}, {"name": "y", **two}]},
        "unequal": {"firstAvailable": [{"name": "x", **two}, {"name": "y", **one}]},
        "admin": {"exactly": {**two, "adminAccess": True}},
    }
    for name, request in requests.items():
        template = dra.claim_template(name, 2) | {"metadata": {"name": name}}
        template["spec"]["spec"]["devices"]["requests"] = [{"name": "gpu", **request}]
        plane.create(f"{DRA}/namespaces/ml/resourceclaimtemplates", template)
    expected = [
        (claiming("unequal", "q", "unequal"), "Never"),
        (claiming("equal", "q", "equal"), "StartsNow"),
        (with_helper("sidecar", restartPolicy="Always"), "WaitsForQuota"),
        (with_helper("init"), "StartsNow"),
        (claiming("second-equal", "q", "equal"), "WaitsForQuota"),
        (claiming("admin", "q", "admin"), "StartsNow"),
    ]

    for manifest, verdict in expected:
        assert judged(plane, manifest, capsys) == verdict, manifest["metadata"]["name"]


@pytest.mark.parametrize(
    "limit", [f"{dra.DRIVER}.deviceclass.resource.k8s.io/devices", f"requests.{GPU}"]
)
def test_why_agrees_with_a_resource_quota_on_a_claim_and_on_a_backed_job(plane, limit, capsys):
    plane.create(QUOTAS, {"metadata": {"name": "gpus"}, "spec": {"hard": {limit: "5"}}})
    eventually(
        lambda: plane.request("GET", f"{QUOTAS}/gpus").get("status", {}).get("used", {}),
        lambda used: limit in used,
        timeout_s=WAIT_S,
    )
    expected = [
        (claiming("claim", ""), "StartsNow"),
        (backed("backed", ""), "StartsNow"),
        (claiming("second-claim", ""), "WaitsForQuota"),
        (backed("second-backed", ""), "WaitsForQuota"),
        (backed("last-card", "", 1), "StartsNow"),
    ]

    for manifest, verdict in expected:
        assert judged(plane, manifest, capsys) == verdict, manifest["metadata"]["name"]
