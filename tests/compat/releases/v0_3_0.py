"""The checks of 0.3.0.

In the stored cluster `marks`, Kueue's requests have booked the nodes of the pools `booked`, `used`
and `ended`, and a buffer holds that of `spare`. The buffer `typo` has an invalid reference, a pod
without a controller pins a node, and the two nodes of `local` have a pod with an emptyDir each.
"""

import re
from urllib.parse import unquote

from tests.compat.checks.reports import check_name, run_case
from tests.compat.checks.routes import call_routes
from tests.compat.harness.autoscaler import REQUESTS_AND_BUFFERS, run_autoscaler, settle
from tests.compat.harness.clock import until
from tests.compat.harness.fake_cluster import fake_cluster
from tests.compat.harness.files import fixtures_of
from tests.compat.harness.loopback import Endpoint, serving
from tests.compat.harness.metrics import metrics_of, sample
from tests.compat.harness.objects import owner_reference, provisioning_request, shared_gpu_pod
from tests.compat.harness.release import Release, job
from tests.compat.harness.servers import endpoint_for, run_server, server_entry
from tests.compat.harness.shapes import shape
from tests.compat.harness.stored_clusters import stored_objects
from tests.compat.harness.stub import query_result
from tests.compat.harness.workspace import SPRINGTIDE
from tests.compat.releases import v0_2_0_post1

FIXTURES = fixtures_of("0.3.0")
BOOKING = "springtide.io/booking"
HELD = "springtide.io/held"


def kueue_request(workload):
    """As Kueue makes it, for the AdmissionCheck `prov`, whose config passes the label on."""
    name = f"{workload}-prov-1"
    request = provisioning_request(name, "atomic-scale-up", template=workload, count=1)
    owner = owner_reference("kueue.x-k8s.io/v1beta2", "Workload", workload)
    request["metadata"]["ownerReferences"] = [owner]
    return request


def booking_detail(cluster, workload):
    status = cluster.get("ProvisioningRequest", f"{workload}-prov-1").get("status", {})
    return status.get("provisioningClassDetails", {}).get(BOOKING)


def marks(cluster, pool):
    node = next(each for each in cluster.all("Node") if each["metadata"]["labels"]["pool"] == pool)
    taints = [taint["key"] for taint in node["spec"].get("taints") or ()]
    return {"label": node["metadata"]["labels"].get(BOOKING), "isHeld": HELD in taints}


def published_status(workspace):
    """The autoscaler lets pods with local volumes move, unlike Cluster Autoscaler's defaults."""
    with fake_cluster(workspace, stored_objects(FIXTURES, "marks")) as cluster:
        _, status = workspace.report("autoscaler", "status", "--kubeconfig", cluster.kubeconfig)
        _, report = workspace.report("consolidate", "--kubeconfig", cluster.kubeconfig)
    problems = {}
    for problem in status["problems"]:
        problems[problem["name"]] = {"scope": problem["scope"], "errorClass": problem["errorClass"]}
    pinned = {node["name"]: node["pod"] for node in status["idleNodes"] if node.get("pod")}
    removable = sum(node["group"] == "local" for node in report["removable"])
    return {
        "stored: problems and idle nodes in the status": {
            "problems": problems,
            "idleNodes": pinned,
            "fields": shape({"problems": status["problems"], "idleNodes": status["idleNodes"]}),
        },
        "stored: consolidate follows the published scale-down settings": removable,
    }


def bookings(workspace):
    """`booked` is still booked.

    The requests `used` and `ended` went while no autoscaler ran, but a pod selects the label of
    `used`.
    """
    metric = "springtide_autoscaler_problems"
    items = [*stored_objects(FIXTURES, "marks"), kueue_request("fresh")]
    flags = (*REQUESTS_AND_BUFFERS, "--skip-nodes-with-local-storage=false")
    with (
        fake_cluster(workspace, items) as cluster,
        run_autoscaler(workspace, FIXTURES, cluster, "kwok", *flags) as autoscaler,
    ):

        def has_acted():
            return (
                not any(marks(cluster, "ended").values())
                and not marks(cluster, "used")["isHeld"]
                and booking_detail(cluster, "fresh")
                and sample(autoscaler, metric, "CapacityBuffer")
            )

        settle(autoscaler, has_acted)
        booked = marks(cluster, "booked") | {"detail": booking_detail(cluster, "booked")}
        detail = booking_detail(cluster, "fresh")
        is_passed_on = bool(detail) and detail == marks(cluster, "fresh")["label"]
        return {
            "stored: a booking keeps its label and its taint": booked,
            "stored: the marks of an ended booking are removed": marks(cluster, "ended"),
            "stored: a booking's label stays while a pod selects it": marks(cluster, "used"),
            "stored: a buffer keeps its taint": marks(cluster, "spare")["isHeld"],
            "config: podSetUpdates get the label of a new booking's node": is_passed_on,
            "metrics: a lasting problem": {
                metric: metrics_of(autoscaler).get(metric),
                "value": sample(autoscaler, metric, "CapacityBuffer", "t/typo"),
            },
        }


def extender(workspace):
    """The chart sends updates of pods to the webhook. This one is by a user who may patch nodes."""
    pod = shared_gpu_pod("bound", 8000, nodeName="n")
    annotations = {"hami.io/vgpu-devices-allocated": "GPU-0,NVIDIA,8000,0:;"}
    changed = pod | {"metadata": pod["metadata"] | {"annotations": annotations}}
    review = {
        "apiVersion": "admission.k8s.io/v1",
        "kind": "AdmissionReview",
        "request": {
            "uid": "1",
            "operation": "UPDATE",
            "kind": {"group": "", "version": "v1", "kind": "Pod"},
            "namespace": "t",
            "name": "bound",
            "resource": {"group": "", "version": "v1", "resource": "pods"},
            "userInfo": {"username": "u"},
            "object": changed,
            "oldObject": pod,
        },
    }
    private = endpoint_for(workspace, server_entry(FIXTURES, "extender"))
    with fake_cluster(workspace, []) as cluster:
        flags = ("--kubeconfig", cluster.kubeconfig)
        with run_server(workspace, FIXTURES, "extender", *flags, PRIVATE=private.address) as server:
            response = server.main.post("/webhook", review).json()["response"]
            return call_routes(FIXTURES, "extender", private, label="extenderBindAddress") | {
                "http: the webhook passes a permitted update unchanged": {
                    "allowed": response["allowed"],
                    "isPatched": bool(response.get("patch")),
                }
            }


def overdue(workspace, case):
    """An autoscaler refuses to scale up, in a Normal event; or no operator acts on a job."""
    code, report = run_case(workspace, FIXTURES, case)
    step = report["jobs"][0].get("overdue") or {}
    return {
        check_name(case): {
            "exit": code,
            "role": step.get("role"),
            "fields": shape(step),
            "quotesEvent": "trigger scale-up" in step.get("message", ""),
        }
    }


def waste(workspace):
    """One pod runs, one crashes, a node is empty, and another is not ready."""
    case = "usage inputs/waste.json.gz --prices inputs/prices.csv"
    code, report = run_case(workspace, FIXTURES, case)
    by_kind = {}
    for entry in report["waste"]:
        by_kind[entry["kind"]] = {key: entry[key] for key in ("owner", "cost", "nodes")}
    return {
        check_name(case): {
            "exit": code,
            "bill": report["bill"],
            "fields": shape(report["waste"]),
            "waste": by_kind,
        }
    }


def prometheus(path, metric):
    """Serve one series to every query for this metric under this path."""
    series = {"metric": {"UUID": "GPU-0", "namespace": "t", "pod": "runs-0"}, "value": [0, "1"]}

    def respond(request):
        asked = unquote(request.path + request.body)
        is_match = asked.startswith(path) and metric in asked
        request.reply(200, query_result([series] if is_match else []))

    return serving(respond)


def measured_usage(workspace, url, flags):
    """Only the fields are held, and that the series is found and given to its pod."""
    case = f"usage inputs/waste.json.gz {flags}"
    code, report = run_case(workspace, FIXTURES, case, KUBECONFIG=str(workspace.kubeconfig(url)))
    measured = report.get("measured", {})
    is_used = {}
    for entry in (*measured.get("namespaces", ()), *measured.get("workloads", ())):
        if entry["allocatedHours"]:
            is_used[entry["name"]] = entry["usedHours"] > 0
    return {"exit": code, "fields": shape(measured), "measured": is_used}


def measured_by_url(workspace):
    with prometheus("/prefix/api/v1/", "busy_ratio") as url:
        flags = f"--prometheus {url}/prefix --prometheus-window 1h --prometheus-query busy_ratio"
        return {"json: usage --prometheus with a URL": measured_usage(workspace, url, flags)}


def measured_by_service(workspace):
    proxy = "/api/v1/namespaces/monitoring/services/prom:9090/proxy/api/v1/"
    with prometheus(proxy, "DCGM_FI_DEV_GPU_UTIL") as url:
        flags = "--prometheus monitoring/prom:9090"
        return {"json: usage --prometheus with a Service": measured_usage(workspace, url, flags)}


def moves(workspace):
    """Two nodes are half used, and a pod waits for a whole one. Which is emptied is not held."""
    case = "plan inputs/half-used.json.gz"
    _, report = run_case(workspace, FIXTURES, case)
    found = report.get("moves", {})
    starting = []
    for node in found.get("nodes", ()):
        starting += node["starting"]
    added = sum(found.get("added", {}).values())
    return {check_name(case): {"fields": shape(found), "added": added, "starting": starting}}


def node_pools(workspace):
    """Four NodePools have two partly used nodes each.

    Three forbid consolidation: by `WhenEmpty`, by `consolidateAfter: Never` and by `replicas`.
    """
    case = "consolidate stored/node-pools.anonymised.json.gz"
    _, report = run_case(workspace, FIXTURES, case)
    return {
        check_name(case): {
            "removable": len(report["removable"]),
            "fields": shape(report["removable"]),
            "keptByPolicy": sum(node["reason"] == "NodePoolPolicy" for node in report["kept"]),
        }
    }


def hygon_cards(workspace):
    case = "usage stored/hcu.anonymised.json.gz"
    _, report = run_case(workspace, FIXTURES, case)
    return {check_name(case): {key: report["total"][key] for key in ("devices", "allocated")}}


def demo_ui(workspace):
    """Only that the packaged cluster is served; what is in it is not held."""
    with workspace.running([SPRINGTIDE, "demo", "ui"], is_up=lambda: True) as output:
        until(lambda: re.search(r"token=|[Ee]rror", output()))
        port, path = re.search(r"127\.0\.0\.1:(\d+)(/\?token=[\w-]+)", output()).groups()
        return {"http: demo ui GET /": Endpoint(port=int(port)).get(path).status}


RELEASE = Release(
    version="0.3.0",
    extends=v0_2_0_post1.RELEASE,
    own_jobs=[
        job(bookings),
        job(extender),
        job(demo_ui),
        job(published_status),
        job(waste),
        job(moves),
        job(node_pools),
        job(hygon_cards),
        job(overdue, "why -f stored/refused.json.gz -n ml job/train --allow-waiting"),
        job(overdue, "why -f inputs/no-operator.json.gz -n ml pytorchjob/simple"),
        job(measured_by_url),
        job(measured_by_service),
    ],
)
