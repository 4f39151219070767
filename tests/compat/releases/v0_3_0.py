"""The stored data of 0.3.0.

In the stored cluster `marks`, Kueue's requests have booked the nodes of the pools `booked`, `used`
and `ended`, and a buffer holds that of `spare`. The buffer `typo` has an invalid reference, a pod
without a controller pins a node, and the two nodes of `local` have a pod with an emptyDir each.
"""

from tests.compat.checks.reports import check_name, overdue, run_case
from tests.compat.harness.autoscaler import REQUESTS_AND_BUFFERS, run_autoscaler, settle
from tests.compat.harness.fake_cluster import fake_cluster
from tests.compat.harness.files import fixtures_of
from tests.compat.harness.metrics import metrics_of, sample
from tests.compat.harness.objects import owner_reference, provisioning_request, shared_gpu_pod
from tests.compat.harness.release import Release, job
from tests.compat.harness.routes import call_routes
from tests.compat.harness.servers import endpoint_for, run_server, server_entry
from tests.compat.harness.shapes import shape
from tests.compat.harness.stored_clusters import stored_objects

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
    private = endpoint_for(workspace, server_entry("extenderBindAddress"))
    with fake_cluster(workspace, []) as cluster:
        flags = ("--kubeconfig", cluster.kubeconfig)
        with run_server(workspace, FIXTURES, "extender", *flags, PRIVATE=private.address) as server:
            response = server.main.post("/webhook", review).json()["response"]
            return call_routes("extenderBindAddress", private) | {
                "http: the webhook passes a permitted update unchanged": {
                    "allowed": response["allowed"],
                    "isPatched": bool(response.get("patch")),
                }
            }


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


RELEASE = Release(
    version="0.3.0",
    jobs=[
        job(bookings),
        job(extender),
        job(published_status),
        job(node_pools),
        job(hygon_cards),
        job(overdue, FIXTURES, "why -f stored/refused.json.gz -n ml job/train --allow-waiting"),
    ],
)
