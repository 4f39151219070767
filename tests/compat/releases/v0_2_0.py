"""The stored data of 0.2.0.

Its snapshots are of the examples with their names, and of `inputs/lossy.yaml`.
`stored/groups.yaml` is the output of `groups` for `eks-gpu` with `stored/aws.json`.
"""

import json

from tests.compat.checks.library import library_reads_etcd, library_reads_kubernetes
from tests.compat.checks.reports import (
    live_fields,
    opens_whole,
    report_fields,
)
from tests.compat.harness.autoscaler import (
    QUICK_SCALE_DOWN,
    REQUESTS_AND_BUFFERS,
    no_schedule_taints,
    pool_sizes,
    run_autoscaler,
    settle,
)
from tests.compat.harness.clock import until
from tests.compat.harness.fake_cluster import fake_cluster
from tests.compat.harness.files import fixtures_of, read_json
from tests.compat.harness.metrics import metrics_of, sample
from tests.compat.harness.objects import (
    claim_pod,
    name_of,
    owner_reference,
    pod_for_pool,
    provisioning_request,
    rank_pod,
)
from tests.compat.harness.release import Release, job
from tests.compat.harness.servers import run_gang, run_server
from tests.compat.harness.stored_clusters import stored_objects
from tests.compat.harness.workspace import copy_writable

FIXTURES = fixtures_of("0.2.0")
# Each with the fields whose values are held too.
REPORTS = {
    "usage stored/eks-gpu.anonymised.json.gz": ["devices", "allocated", "idle", "unavailable"],
    "usage inputs/eks-gpu.json.gz --prices stored/prices.csv --discount 10 --spot-discount 60": [
        "price",
        "idlePrice",
    ],
    "why -f stored/job-check.anonymised.json.gz": ["verdict"],
    "plan stored/job-check.anonymised.json.gz": [],
    "plan inputs/gke-gpu.json.gz --groups stored/gcloud.json": [],
    "plan inputs/aks-gpu.json.gz --groups stored/az.json": [],
    "groups inputs/eks-gpu.json.gz stored/aws.json": ["minSize", "maxSize"],
    "plan inputs/eks-gpu.json.gz --groups stored/groups.yaml": [],
    "plan stored/lossy.anonymised.json.gz": [],
    "consolidate inputs/eks-gpu.json.gz --prices stored/prices.csv --allow-incomplete": [],
}
DELETION_COST = "controller.kubernetes.io/pod-deletion-cost"


def planned_growth(workspace, cluster):
    """What `plan` adds to each group. The groups are known only from the status ConfigMap."""
    done = workspace.springtide("plan", "--kubeconfig", cluster.kubeconfig, "-o", "json")
    growth = {}
    for group in json.loads(done.stdout or "{}").get("groups", ()):
        if group["sizeAfter"] > group["sizeBefore"]:
            growth[group["name"]] = group["sizeAfter"] - group["sizeBefore"]
    return growth


def conditions_of(item):
    conditions = {each["type"]: each["status"] for each in item["status"]["conditions"]}
    conditions.pop("LimitedByQuotas", None)
    return conditions


def provisioned_since(request):
    conditions = request["status"]["conditions"]
    return [each["lastTransitionTime"] for each in conditions if each["type"] == "Provisioned"]


def answered_requests(cluster):
    requests = cluster.all("ProvisioningRequest")
    return sorted(name_of(request) for request in requests if request.get("status"))


def bookings(workspace):
    """All nodes are empty, and only `idle` has no reason to stay.

    The request `job` has booked two nodes of `booked`, and a buffer holds one of `spare`. A pod
    arrived on `backoff` while it was drained, which left a drain backoff of three hours.
    """
    items = [*stored_objects(FIXTURES, "bookings"), pod_for_pool("short")]
    with fake_cluster(workspace, items) as cluster:
        growth = planned_growth(workspace, cluster)
        status = live_fields(workspace, cluster, "autoscaler", "status")
        cluster.delete(cluster.get("Pod", "needs-short"))
        booked_since = provisioned_since(cluster.get("ProvisioningRequest", "job"))
        # These ask for more than the group can have, so no node is added.
        for name in ("atomic-scale-up", "check-capacity"):
            cluster.put(provisioning_request(name, name, template="booked", count=9))

        def has_acted():
            return "idle" not in pool_sizes(cluster) and len(answered_requests(cluster)) == 3

        flags = (*QUICK_SCALE_DOWN, *REQUESTS_AND_BUFFERS)
        with run_autoscaler(workspace, FIXTURES, cluster, "kwok", *flags) as autoscaler:
            settle(autoscaler, has_acted)
            sizes = pool_sizes(cluster)
            request = cluster.get("ProvisioningRequest", "job")
            return {
                "stored: published groups, version 1": growth,
                "stored: status of requests and buffers": status,
                "stored: a booking keeps its nodes and its start": {
                    "nodes": sizes.get("booked"),
                    "idle": sizes.get("idle"),
                    "conditions": conditions_of(request),
                    "details": request["status"]["provisioningClassDetails"],
                    "isSameBooking": provisioned_since(request) == booked_since,
                },
                "config: requests of our classes are answered": answered_requests(cluster),
                "stored: a buffer keeps its node": {
                    "nodes": sizes.get("spare"),
                    "conditions": conditions_of(cluster.get("CapacityBuffer", "spare")),
                },
                "stored: a drain backoff keeps its node": {
                    "nodes": sizes.get("backoff"),
                    "idle": sizes.get("idle"),
                },
                "metrics: autoscaler with requests and buffers": metrics_of(autoscaler),
            }


def failed_gang(workspace):
    """`short` sold out after two of a gang's three nodes.

    They go without the usual ten minutes, for which `idle` waits.
    """
    with (
        fake_cluster(workspace, stored_objects(FIXTURES, "failed-gang")) as cluster,
        run_autoscaler(workspace, FIXTURES, cluster, "kwok", "--node-delete-delay-after-taint=1s"),
    ):
        until(lambda: "short" not in pool_sizes(cluster))
        sizes = pool_sizes(cluster)
    return {
        "stored: the nodes of a failed gang are released": {
            "short": sizes.get("short"),
            "idle": sizes.get("idle"),
        }
    }


def learned(workspace):
    """The groups are empty.

    The last node of `dra` had devices that no file describes; that of `wrong` lacked its label
    `disk`.
    """
    with fake_cluster(workspace, [*stored_objects(FIXTURES, "learned"), claim_pod()]) as cluster:
        growth = planned_growth(workspace, cluster)
        cluster.put(pod_for_pool("wrong", disk="ssd"))
        cluster.put(pod_for_pool("idle"))
        with run_autoscaler(workspace, FIXTURES, cluster, "kwok") as autoscaler:
            settle(autoscaler, lambda: {"idle", "dra"} <= set(pool_sizes(cluster)))
            sizes = pool_sizes(cluster)
    return {
        "stored: published groups, version 2": growth,
        "stored: a learned template serves a claim": sizes.get("dra"),
        "stored: a template mismatch prevents a second purchase": {
            "wrong": sizes.get("wrong"),
            "idle": sizes.get("idle"),
        },
    }


def many_groups(workspace):
    """The autoscaler had 301 groups, so it compressed them."""
    items = [*stored_objects(FIXTURES, "many-groups"), pod_for_pool("g299")]
    with fake_cluster(workspace, items) as cluster:
        return {"stored: published groups, compressed": planned_growth(workspace, cluster)}


def handover(workspace):
    """One of two nodes with a small pod each was drained for the other autoscaler.

    This one no longer drains, so it gives the node back.
    """
    with (
        fake_cluster(workspace, stored_objects(FIXTURES, "handover")) as cluster,
        run_autoscaler(workspace, fixtures_of("0.1.0.post1"), cluster, "placeholder"),
    ):
        until(lambda: not no_schedule_taints(cluster))
        return {"stored: the taint of a companion's drain is removed": no_schedule_taints(cluster)}


def job_with_retries(name):
    labels = {"fault-scheduling": "force", "fault-retry-times": "3"}
    owners = [owner_reference("mindxdl.gitee.com/v1", "AscendJob", name)]
    pod = rank_pod(name, 0, 8)
    pod["metadata"]["ownerReferences"] = owners
    pod["metadata"]["labels"] |= labels
    group = {
        "apiVersion": "scheduling.volcano.sh/v1beta1",
        "kind": "PodGroup",
        "metadata": {"name": name, "namespace": "t", "labels": labels, "ownerReferences": owners},
        "spec": {"minMember": 1},
    }
    return [group, pod]


def retries_left(cluster):
    config_map = cluster.get("ConfigMap", "vcjob-fault-npu-cm")
    if config_map is None:
        return {}
    entries = json.loads(config_map["data"].get("remain-retry-times", "{}"))
    return {name: entry["Times"] for name, entry in entries.items()}


def deletion_costs(cluster):
    pods = [pod for pod in cluster.all("Pod") if name_of(pod) in ("web-0", "own-0")]
    return {name_of(pod): pod["metadata"]["annotations"].get(DELETION_COST) for pod in pods}


def pre_pull_count(cluster):
    return sum("springtide.io/pre-pull" in pod["metadata"]["labels"] for pod in cluster.all("Pod"))


def gang(workspace):
    """The first bind of `half` reached one pod; `lost` lost a pod later.

    A waiting gang, which has gone, caused a pre-pull pod and the deletion cost of `web`. A user
    set that of `own`. `retried` has used one of three retries.
    """
    items = [*stored_objects(FIXTURES, "gang"), *job_with_retries("new")]
    (web,) = (item for item in items if item["kind"] == "Pod" and name_of(item) == "web-0")
    stored_cost = web["metadata"]["annotations"][DELETION_COST]
    with (
        fake_cluster(workspace, items) as cluster,
        run_gang(workspace, FIXTURES, cluster, "run") as (main, _),
    ):

        def has_acted():
            return (
                not cluster.get("Pod", "half-0")
                and deletion_costs(cluster)["web-0"] != stored_cost
                and not pre_pull_count(cluster)
                and "t/new" in retries_left(cluster)
            )

        until(has_acted)
        is_kept = {name: bool(cluster.get("Pod", f"{name}-0")) for name in ("half", "lost")}
        return {
            "stored: only a gang whose first bind did not complete is released": is_kept,
            "stored: only our deletion costs are removed": deletion_costs(cluster),
            "stored: a pre-pull pod is removed": pre_pull_count(cluster),
            "stored: a used retry stays used": retries_left(cluster),
            "config: gang run starts from its newer init-params": True,
            "metrics: gang with evictions": metrics_of(main),
        }


def executor(workspace):
    """The host has restarted: no member runs, and the source knows nothing."""
    state = copy_writable(FIXTURES / "stored/executor", workspace.new_path("state"))

    def started():
        return sorted(path.name for path in state.glob("started-*"))

    with run_server(workspace, FIXTURES, "executor", STATE=state):
        until(lambda: len(started()) >= 4)
        return {"stored: the executor starts the count in applied.json": started()}


def inference(workspace):
    metric = "hpa_inflight_requests"
    with (
        fake_cluster(workspace, stored_objects(FIXTURES, "replicas")) as cluster,
        run_server(workspace, FIXTURES, "member", KUBECONFIG=cluster.kubeconfig) as (_, pages),
    ):
        until(lambda: sample(pages, metric))
        requests = sample(pages, metric)
        return {
            "config: the inference recipe's member counts the server's requests": requests,
            "metrics: inference": {metric: metrics_of(pages).get(metric)},
        }


def pseudonyms(workspace):
    """The same key gives the same pseudonyms in later snapshots."""
    path = workspace.new_path("keyed.json.gz")
    arguments = ["snapshot", "inputs/eks-gpu.json.gz", "--anonymise", "--output-file", path]
    workspace.springtide(*arguments, cwd=FIXTURES, env={"SPRINGTIDE_ANONYMISE_KEY": "made-up"})
    items = [item for item in read_json(path)["items"] if item["kind"] in ("Node", "Pod")]
    return {"stored: pseudonyms under a key": {name_of(item): item["kind"] for item in items}}


RELEASE = Release(
    version="0.2.0",
    jobs=[
        job(bookings),
        job(learned),
        job(failed_gang),
        job(gang),
        job(handover),
        job(library_reads_kubernetes, FIXTURES),
        job(inference),
        job(executor),
        job(many_groups),
        job(pseudonyms),
        job(library_reads_etcd, FIXTURES),
        job(opens_whole, FIXTURES, "job-check.anonymised.json.gz"),
        job(opens_whole, FIXTURES, "lossy.anonymised.json.gz"),
        *(job(report_fields, FIXTURES, case, *exact) for case, exact in REPORTS.items()),
    ],
)
