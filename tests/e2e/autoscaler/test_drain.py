"""Drains with the real Eviction API, controllers and kube-scheduler. Nodes have eight plain GPUs."""

import re

import pytest

from springtide.base.annotations import SAFE_TO_EVICT
from tests.e2e.support.autoscaler.addons import addon, by_name, merge
from tests.e2e.support.autoscaler.sandbox import WAIT_S, running_sandbox
from tests.e2e.support.objects import NODES, PODS, a_pod
from tests.support.builders.node_groups import node_group, node_groups
from tests.support.harness.polling import eventually
from tests.support.harness.victim_owners import IGNORE

pytestmark = pytest.mark.timeout(600)

GPU = "gpu.intel.com/i915"  # The sandbox's extender leaves it to kube-scheduler.
REPLICA_SETS = "/apis/apps/v1/namespaces/default/replicasets"
STATEFUL_SETS = "/apis/apps/v1/namespaces/default/statefulsets"
JOBS = "/apis/batch/v1/namespaces/default/jobs"
BUDGETS = "/apis/policy/v1/namespaces/default/poddisruptionbudgets"
POLICIES = "/apis/admissionregistration.k8s.io/v1/validatingadmissionpolicies"
BINDINGS = "/apis/admissionregistration.k8s.io/v1/validatingadmissionpolicybindings"


@pytest.fixture(scope="module")
def shared_sandbox(tmp_path_factory):
    # The pods of Jobs must keep running.
    stages = [path for path in addon("kwok")[1] if path.stem != "pod-complete"]
    with running_sandbox(tmp_path_factory.mktemp("sandbox"), stages=stages) as sandbox:
        yield sandbox


@pytest.fixture
def sandbox(sandbox):
    yield sandbox
    for collection in (REPLICA_SETS, STATEFUL_SETS, JOBS, BUDGETS, BINDINGS, POLICIES):
        sandbox.plane.request("DELETE", collection, {"propagationPolicy": "Background"})


def start_autoscaler(sandbox, *flags, min_size=0):
    group = node_group("gpu", {"pool": "gpu"}, minSize=min_size)
    group["template"]["capacity"][GPU] = "8"
    groups = sandbox.write("groups.yaml", node_groups(group))
    sandbox.start_autoscaler("--cloud-provider=kwok", f"--filename={groups}", *flags)


def gpu_pod(name, gpus, **spec):
    return a_pod(name, limits=({GPU: str(gpus)},), **spec)


def service(collection, app, replicas, gpus, **pod):
    spec = (
        gpu_pod(app, gpus, **pod)["spec"]
        if gpus
        else a_pod(app, limits=({"cpu": "1"},), **pod)["spec"]
    )
    template = {"metadata": {"labels": {"app": app}}, "spec": spec}
    spec = {"replicas": replicas, "selector": {"matchLabels": {"app": app}}, "template": template}
    return collection, {"metadata": {"name": app}, "spec": spec}


def job(annotations, **spec):
    pod = gpu_pod("train", 1, restartPolicy="Never")["spec"]
    spec |= {"parallelism": 2, "template": {"metadata": {"annotations": annotations}, "spec": pod}}
    return JOBS, {"metadata": {"name": "train"}, "spec": spec}


def half_empty(sandbox, gaps, *workloads):
    """Put the workloads on one node, next to nodes with these gaps. Return the pods' UIDs."""
    plane = sandbox.plane
    start_autoscaler(sandbox, "--enforce-node-group-min-size", min_size=1 + len(gaps))
    eventually(
        lambda: sum(
            GPU in node["status"].get("allocatable", {}) for node in sandbox.nodes().values()
        ),
        lambda count: count == 1 + len(gaps),
        timeout_s=WAIT_S,
    )
    sandbox.kill_autoscaler()
    others = sorted(sandbox.nodes())[1:]
    for node, gap in zip(others, gaps, strict=True):
        plane.request("POST", PODS, gpu_pod(f"fixed-{gap}", 8 - gap, nodeName=node))
        merge(plane, f"{NODES}/{node}", {"spec": {"unschedulable": True}})
    for collection, item in workloads:
        plane.request("POST", collection, item)
    specs = [item["spec"] for _, item in workloads]
    sandbox.wait_for_pods(
        len(gaps) + sum(spec.get("replicas") or spec["parallelism"] for spec in specs)
    )
    for node in others:
        merge(plane, f"{NODES}/{node}", {"spec": {"unschedulable": None}})
    return pod_uids(sandbox)


def pod_uids(sandbox):
    return {pod["metadata"]["uid"] for pod in by_name(sandbox.plane, PODS).values()}


def wait_for_reason(sandbox, pattern):
    eventually(
        lambda: str(by_name(sandbox.plane, "/api/v1/namespaces/kube-system/configmaps")),
        re.compile(pattern).search,
        timeout_s=WAIT_S,
    )


def add_budget(sandbox, name, app):
    spec = {"maxUnavailable": 1, "selector": {"matchLabels": {"app": app}}}
    sandbox.plane.request("POST", BUDGETS, {"metadata": {"name": name}, "spec": spec})
    eventually(
        lambda: by_name(sandbox.plane, BUDGETS)[name]["status"]["disruptionsAllowed"],
        bool,
        timeout_s=WAIT_S,
    )


LITTLE, WIDE = service(REPLICA_SETS, "little", 1, 1), service(REPLICA_SETS, "wide", 1, 3)
SAFE = {SAFE_TO_EVICT: "true"}


@pytest.mark.parametrize(("gaps", "wide"), [((3, 1), REPLICA_SETS), ((1, 3), STATEFUL_SETS)])
def test_small_pod_leaves_the_large_gap_to_the_large_one(sandbox, gaps, wide):
    half_empty(sandbox, gaps, LITTLE, service(wide, "wide", 1, 3))

    start_autoscaler(sandbox)

    sandbox.wait_for_nodes(2)
    sandbox.wait_for_pods(4)
    assert (len(sandbox.created), sandbox.events("ScaleDownFailed")) == (3, [])


def test_replicas_take_turns_under_a_budget_of_one(sandbox):
    half_empty(sandbox, (3,), service(REPLICA_SETS, "little", 2, 1))
    add_budget(sandbox, "app", "little")

    start_autoscaler(sandbox)

    sandbox.wait_for_nodes(1)
    sandbox.wait_for_pods(3)
    assert not sandbox.events("ScaleDownFailed")


@pytest.mark.parametrize("obstacle", ["admission", "two budgets"])
def test_no_pod_is_evicted_if_one_cannot_be(sandbox, obstacle):
    uids = half_empty(sandbox, (3, 1), LITTLE, WIDE)
    if obstacle == "admission":
        rule = {
            "apiGroups": [""],
            "apiVersions": ["v1"],
            "operations": ["CREATE"],
            "resources": ["pods/eviction"],
        }
        policy = {
            "matchConstraints": {"resourceRules": [rule]},
            "validations": [{"expression": "!request.name.startsWith('little')"}],
        }
        binding = {"policyName": "keep", "validationActions": ["Deny"]}
        for collection, spec in ((POLICIES, policy), (BINDINGS, binding)):
            sandbox.plane.request("POST", collection, {"metadata": {"name": "keep"}, "spec": spec})
    else:
        add_budget(sandbox, "app", "little")
        add_budget(sandbox, "team", "little")
    reason = "DrainBackoff" if obstacle == "admission" else "(BlockedByPod|RecentlyUnremovable)"

    start_autoscaler(sandbox, "--node-delete-delay-after-taint=3s")

    wait_for_reason(sandbox, reason)
    failures = " ".join(sandbox.events("ScaleDownFailed"))
    assert "a dry run could not evict" in failures if obstacle == "admission" else not failures
    assert (pod_uids(sandbox), len(sandbox.nodes())) == (uids, 3)


@pytest.mark.parametrize(
    ("workload", "reason"),
    [
        (job({}, completions=2, podFailurePolicy={"rules": [IGNORE]}), "JobCountsEviction"),
        (job(SAFE), "EvictionEndsJob"),
        (job(SAFE, completions=2), ""),
    ],
    ids=["ignores-disruptions", "work-queue", "safe"],
)
def test_a_jobs_last_pod_moves_only_if_it_is_safe_and_replaced(sandbox, workload, reason):
    uids, plane = half_empty(sandbox, (3,), workload), sandbox.plane
    first = next(name for name in by_name(plane, PODS) if name.startswith("train"))
    merge(plane, f"{PODS}/{first}/status", {"status": {"phase": "Succeeded"}})
    eventually(lambda: by_name(plane, JOBS)["train"]["status"].get("succeeded"), bool)

    start_autoscaler(sandbox)

    if reason:
        wait_for_reason(sandbox, reason)
        assert (pod_uids(sandbox), len(sandbox.nodes())) == (uids, 2)
    else:
        sandbox.wait_for_nodes(1)
    eventually(lambda: by_name(plane, JOBS)["train"]["status"].get("ready"), (1).__eq__)
    assert "conditions" not in by_name(plane, JOBS)["train"]["status"]


@pytest.mark.parametrize("tolerations", [[], [{"operator": "Exists"}]])
def test_a_pod_is_evicted_before_its_node_goes_whatever_it_tolerates(sandbox, tolerations):
    half_empty(sandbox, (3,))
    # The preference also brings the replacement back, if that tolerates the taint.
    idle = {
        "matchFields": [
            {"key": "metadata.name", "operator": "In", "values": [min(sandbox.nodes())]}
        ]
    }
    preferred = {
        "preferredDuringSchedulingIgnoredDuringExecution": [{"weight": 100, "preference": idle}]
    }
    pod = {"tolerations": tolerations, "affinity": {"nodeAffinity": preferred}}
    sandbox.plane.request("POST", *service(REPLICA_SETS, "agent", 1, 0, **pod))
    sandbox.wait_for_pods(2)

    start_autoscaler(sandbox)

    sandbox.wait_for_nodes(1)
    assert sandbox.events("ScaleDown").count("deleting pod for node scale down") == 1
    assert not sandbox.events("ScaleDownFailed")
