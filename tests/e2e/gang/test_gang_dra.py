"""The first guide's peak with GPUs from DRA, under `gang run` with the chart's permissions."""

import signal

import pytest

from springtide.model.deletion_costs import COST_ANNOTATION
from springtide.model.gang import GANG_SCHEDULER
from tests.e2e.support.bulk import NODE_GRACE_S
from tests.e2e.support.commands import PlaneOptions
from tests.e2e.support.guide_peak import CLAIMS, GuidePeak, Supply, nodes_of
from tests.e2e.support.intercepting_proxy import RequestMatcher, Throttling, intercepting_proxy
from tests.e2e.support.npu_cluster import PODS, NpuCluster
from tests.e2e.support.rbac import grant
from tests.e2e.support.volcano_cluster import GPU, chart_permissions
from tests.support.harness.gang_cluster import GangCluster
from tests.support.harness.polling import consistently, eventually

pytestmark = [pytest.mark.e2e, pytest.mark.timeout(600)]
NODES = ("gpu-1", "gpu-2", "gpu-3")
KUBE_SCHEDULER = "default-scheduler"
ROLE = "/apis/rbac.authorization.k8s.io/v1/clusterroles/springtide-gang"
# The body of a real eviction ends with its preconditions, and that of a dry run does not.
LAST_EVICTION = ("POST", f"{PODS}/train-1-", '"}}}')
BIND = ("POST", "/binding", "")
WRITES = {
    Supply.CLAIMS: [("PUT", CLAIMS, ""), ("PATCH", CLAIMS, "allocation"), BIND],
    Supply.BACKED: [
        ("POST", CLAIMS, ""),
        ("DELETE", CLAIMS, ""),
        ("PATCH", CLAIMS, "allocationTimestamp"),
        ("PATCH", PODS, "extendedResourceClaimStatus"),
        BIND,
    ],
}


class GpuCluster(NpuCluster):
    def __init__(self, plane):
        super().__init__(plane, nodes=0)
        # Volcano's kinds are installed, but its controller does not run.
        self.config.write_text(
            "configurations: [{name: init-params, arguments: {pod-group-timeout: 0s}}]"
        )
        self.objects = GangCluster(*NODES, resource=GPU)
        for node in self.objects.nodes.values():
            node["status"]["conditions"] = [{"type": "Ready", "status": "True"}]
            node["metadata"]["labels"]["leaf"] = "gpu"
            plane.create("/api/v1/nodes", node)
        self.cordon([])

    def restart(self):
        self.plane.processes.restart("gang")

    def _remove_pod(self, path, uid):
        self.patch(f"{path}/status", {"metadata": {"uid": uid}, "status": {"phase": "Failed"}})
        super()._remove_pod(path, uid)


@pytest.fixture(scope="module")
def plane(planes):
    users = {"extender": "extender-token,system:serviceaccount:kube-system:springtide-gang,6"}
    return planes(PlaneOptions(has_controllers=True, grace_s=NODE_GRACE_S, users=users))


@pytest.fixture(scope="module")
def proxy(plane):
    with intercepting_proxy(plane) as running_proxy:
        yield running_proxy


@pytest.fixture(scope="module")
def shared_cluster(plane, proxy, tmp_path_factory):
    plane.create("/api/v1/namespaces", {"metadata": {"name": "volcano-system"}})
    grant(plane, chart_permissions(tmp_path_factory.mktemp("chart")))
    with GpuCluster(plane).kubelets() as cluster:
        cluster.start("gang", "run", "--leader-elect=false", kubeconfig=proxy.kubeconfig)
        yield cluster


@pytest.fixture
def cluster(shared_cluster, plane):
    yield shared_cluster
    log = plane.processes.log("gang").read_text()
    assert "Traceback" not in log
    assert "orbidden" not in log


def start(peak):
    """Start training on the last two nodes, which no scheduler would choose again by itself."""
    peak.cluster.cordon(NODES[:1])
    peak.train()
    before = peak.wait_for_ranks()
    peak.cluster.cordon([])
    peak.serve()
    peak.cluster.wait("chat", 1)
    return before


@pytest.mark.parametrize("supply", Supply)
def test_inference_evicts_training_and_every_rank_returns(cluster, supply):
    with GuidePeak(cluster, NODES, supply, GANG_SCHEDULER) as peak:
        before = start(peak)
        eventually(lambda: cluster.report("gang", "status"), lambda text: f"{GPU} 24 24 24" in text)

        peak.scale(2)

        cluster.wait("chat", 2)
        assert peak.ranks() == {}
        eventually(
            lambda: cluster.report("gang", "status"),
            lambda text: "NotEnoughResources: evicted for Deployment/default/chat; 1 of 2" in text,
            timeout_s=90,
        )
        assert "It was evicted for Deployment default/chat." in cluster.report("why", "job/train")

        peak.scale(1)

        assert nodes_of(peak.wait_for_ranks()) == nodes_of(before)


@pytest.mark.parametrize("supply", Supply)
def test_kube_scheduler_splits_the_job_or_leaves_inference_waiting(cluster, supply):
    with GuidePeak(cluster, NODES, supply, KUBE_SCHEDULER) as peak:
        before = start(peak)

        peak.scale(2)

        if supply is Supply.PLUGIN:
            cluster.wait("chat", 2)
            (kept,) = peak.ranks().items() & before.items()
            peak.scale(1)
            # The ReplicaSet may remove either replica, so the other rank gets either node.
            assert kept in peak.wait_for_ranks().items()
        else:
            eventually(lambda: str(cluster.pods("chat")), lambda text: "Unschedulable" in text)
            consistently(peak.ranks, before.__eq__, for_s=15)
            assert sorted(map(bool, cluster.nodes_of("chat"))) == [False, True]


@pytest.mark.parametrize("supply", WRITES)
def test_a_gang_starts_at_its_first_attempt_although_every_third_request_is_throttled(
    cluster, plane, proxy, supply
):
    log = plane.processes.log("gang")
    failures = log.read_text().count("FailedBinding")

    with GuidePeak(cluster, NODES, supply, GANG_SCHEDULER) as peak:
        proxy.throttling = Throttling(period=3)
        try:
            peak.train()
            peak.wait_for_ranks()
        finally:
            proxy.throttling = None

    assert log.read_text().count("FailedBinding") == failures


def kill_at_each(cluster, proxy, writes, begin):
    """Kill the scheduler after the API server has applied each write, one after the other."""
    for method, path, body in writes:
        held = proxy.hold(RequestMatcher(method=method, path=path, body=body, holds_response=True))
        begin()
        held.wait()
        cluster.plane.stop("gang", sig=signal.SIGKILL)
        held.drop()
        begin = cluster.restart
    cluster.restart()


def first_to_leave(cluster):
    """Return the node of the replica with the lowest deletion cost, once all have a cost."""
    costs = {}
    for pod in cluster.pods("chat"):
        if COST_ANNOTATION not in pod["metadata"]["annotations"]:
            return None
        costs[pod["spec"]["nodeName"]] = int(pod["metadata"]["annotations"][COST_ANNOTATION])
    return min(costs, key=costs.get)


@pytest.mark.parametrize("supply", WRITES)
def test_a_peak_survives_kill_9_after_every_write(cluster, proxy, supply):
    with GuidePeak(cluster, NODES, supply, GANG_SCHEDULER) as peak:
        cluster.cordon(NODES[:1])
        kill_at_each(cluster, proxy, WRITES[supply], peak.train)
        before = peak.wait_for_ranks()
        cluster.cordon([])
        peak.serve()
        cluster.wait("chat", 1)

        kill_at_each(cluster, proxy, [LAST_EVICTION, *WRITES[supply]], lambda: peak.scale(2))

        cluster.wait("chat", 2)
        eventually(
            lambda: cluster.report("gang", "status"), lambda text: "2 pending" in text, timeout_s=90
        )
        eventually(lambda: first_to_leave(cluster), lambda node: node in nodes_of(before).values())

        kill_at_each(cluster, proxy, WRITES[supply], lambda: peak.scale(1))

        assert nodes_of(peak.wait_for_ranks()) == nodes_of(before)
        eventually(peak.claims, lambda claims: len(claims) == 3)


def test_freed_devices_stay_reserved_while_the_claim_controller_is_down(cluster, plane):
    with GuidePeak(cluster, NODES, Supply.BACKED, GANG_SCHEDULER) as peak:
        freed = nodes_of(start(peak)).values()
        plane.stop("kube-controller-manager")
        spec = {"schedulerName": GANG_SCHEDULER, "priorityClassName": "inference"}
        plane.create(PODS, GangCluster(resource=GPU).add_pod("urgent", spec=spec, uid=None))
        eventually(lambda: cluster.pods("train"), lambda pods: not pods)
        plane.stop("gang", sig=signal.SIGKILL)
        cluster.restart()

        eventually(
            lambda: cluster.report("gang", "status"), lambda text: "yet to deallocate" in text
        )
        status = plane.request("GET", f"{PODS}/urgent")["status"]
        assert status["conditions"][0]["reason"] == "WaitingForPreemption"
        assert status["nominatedNodeName"] in freed

        plane.start("kube-controller-manager")

        pod = eventually(
            lambda: plane.request("GET", f"{PODS}/urgent"), lambda p: "nodeName" in p["spec"]
        )
        assert pod["spec"]["nodeName"] in freed


def written_for(peak, plane, scheduler):
    """Return the claim and status of a pod with several containers, without names and nodes."""

    def container(name, gpus, **fields):
        resources = {"limits": {"cpu": 1, GPU: gpus, "memory": "1Gi"}}
        return {"name": name, "image": "app:1", "resources": resources, **fields}

    spec = {
        "schedulerName": scheduler,
        "nodeSelector": {"kubernetes.io/hostname": NODES[0]},
        "initContainers": [
            container("first", 6),
            container("sidecar", 1, restartPolicy="Always"),
            container("second", 6),
            container("small", 1),
        ],
        "containers": [container("main", 2), container("idle", 0), container("helper", 1)],
    }
    plane.create(PODS, {"metadata": {"name": "many"}, "spec": spec})
    pod = eventually(
        lambda: plane.request("GET", f"{PODS}/many"), lambda p: "nodeName" in p["spec"]
    )
    (claim,) = peak.claims()
    plane.request("DELETE", f"{PODS}/many")
    eventually(lambda: peak.claims() + peak.cluster.pods(), lambda left: not left)

    metadata, status = claim["metadata"], pod["status"]["extendedResourceClaimStatus"]
    assert status.pop("resourceClaimName") == metadata["name"]
    assert metadata["name"].startswith("many-extended-resources-")
    for reference in (*metadata["ownerReferences"], *claim["status"]["reservedFor"]):
        assert reference.pop("uid") == pod["metadata"]["uid"]
    del claim["status"]["allocation"]["allocationTimestamp"]
    kept = {key: metadata[key] for key in ("annotations", "finalizers", "ownerReferences")}
    return kept, claim["spec"], claim["status"], status


def test_the_claim_and_status_of_a_backed_pod_are_those_of_kube_scheduler(cluster, plane):
    with GuidePeak(cluster, NODES, Supply.BACKED, GANG_SCHEDULER) as peak:
        assert written_for(peak, plane, GANG_SCHEDULER) == written_for(peak, plane, KUBE_SCHEDULER)


def test_without_the_permission_to_create_claims_the_job_says_why_it_waits(cluster, plane):
    rules = plane.request("GET", ROLE)["rules"]
    claims = [rule for rule in rules if rule["resources"] == ["resourceclaims"]]
    fewer = [rule | {"verbs": ["get", "update"]} if rule in claims else rule for rule in rules]
    plane.patch(ROLE, {"rules": fewer})
    plane.stop("gang")
    cluster.restart()

    with GuidePeak(cluster, NODES, Supply.BACKED, GANG_SCHEDULER) as peak:
        peak.train()
        remedy = "grant the scheduler create and delete on resourceclaims.resource.k8s.io"
        eventually(lambda: cluster.report("gang", "status"), lambda text: remedy in text)
        assert remedy in cluster.report("why", "job/train")

        plane.patch(ROLE, {"rules": rules})

        peak.wait_for_ranks()
