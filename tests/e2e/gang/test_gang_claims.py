"""`gang run` binds volumes and allocates resource claims, with only the chart's permissions."""

import signal

import pytest

from tests.e2e.support.bulk import NODE_GRACE_S
from tests.e2e.support.commands import PlaneOptions
from tests.e2e.support.intercepting_proxy import RequestMatcher, intercepting_proxy
from tests.e2e.support.npu_cluster import PODS, SETS, NpuCluster
from tests.e2e.support.rbac import grant
from tests.e2e.support.volcano_cluster import chart_permissions
from tests.support.builders import gang_objects as objects
from tests.support.harness.gang_cluster import GangCluster
from tests.support.harness.polling import eventually

pytestmark = [pytest.mark.e2e, pytest.mark.timeout(600)]
DRA = "/apis/resource.k8s.io/v1"
CLAIMS, JOBS = f"{DRA}/namespaces/default/resourceclaims", "/apis/batch/v1/namespaces/default/jobs"
VOLUMES, PVCS = "/api/v1/persistentvolumes", "/api/v1/namespaces/default/persistentvolumeclaims"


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
    cluster = NpuCluster(plane, nodes=4)
    for name in ("local", "disk"):
        provisioner = ["disk.example.com"] if name == "disk" else []
        plane.create(
            "/apis/storage.k8s.io/v1/storageclasses", objects.storage_class(name, *provisioner)
        )
    plane.create(f"{DRA}/deviceclasses", objects.device_class(config=[opaque("class")]))
    for node in ("n2", "n3"):
        plane.create(f"{DRA}/resourceslices", objects.resource_slice(node))
    spec = objects.resource_claim("", config=[opaque("claim")])["spec"]
    spec["devices"]["requests"][0]["exactly"]["tolerations"] = [{"key": "a", "operator": "Exists"}]
    template = {"metadata": {"name": "channel"}, "spec": {"spec": spec}}
    plane.create(f"{DRA}/namespaces/default/resourceclaimtemplates", template)
    with cluster.kubelets():
        cluster.start("gang", "run", "--leader-elect=false", kubeconfig=proxy.kubeconfig)
        wait_for_leader(cluster)
        yield cluster


@pytest.fixture
def cluster(shared_cluster):
    yield shared_cluster
    shared_cluster.plane.request("DELETE", JOBS, {"propagationPolicy": "Background"})
    shared_cluster.reset()
    eventually(lambda: items(shared_cluster, CLAIMS), lambda claims: not claims)
    assert "orbidden" not in shared_cluster.plane.processes.log("gang").read_text()


def wait_for_leader(cluster):
    eventually(lambda: cluster.metric("gang", "leader"), bool, timeout_s=180)


def restart(cluster):
    cluster.plane.processes.restart("gang")
    wait_for_leader(cluster)


def opaque(source):
    """Return parameters that are stored with white space, which no JSON patch preserves."""
    return {"opaque": {"driver": objects.DRIVER, "parameters": {"from": source}}}


def items(cluster, path):
    return cluster.plane.request("GET", path)["items"]


def template(name, scheduler="springtide-gang", chips=0, **spec):
    pod = GangCluster().add_pod(name, chips or {}, spec={"schedulerName": scheduler, **spec})
    return {"metadata": {"labels": {"app": name}}, "spec": pod["spec"]}


def submit_with_volumes(cluster, name, class_name):
    pods = template(name, chips=8)
    pods["metadata"]["annotations"] = {
        "springtide.io/gang": name,
        "springtide.io/gang-min-size": "2",
    }
    spec = {
        "replicas": 2,
        "podManagementPolicy": "Parallel",
        "selector": {"matchLabels": {"app": name}},
        "template": pods,
        "volumeClaimTemplates": [objects.volume_claim("data", class_name)],
    }
    cluster.plane.create(SETS, {"metadata": {"name": name}, "spec": spec})


def submit_with_devices(cluster, name, scheduler="springtide-gang"):
    """Create an Indexed Job, which needs no PodGroup to be a gang."""
    claims = [{"name": "channel", "resourceClaimTemplateName": "channel"}]
    pods = template(name, scheduler, restartPolicy="Never", resourceClaims=claims)
    spec = {"completionMode": "Indexed", "completions": 2, "parallelism": 2, "template": pods}
    cluster.plane.create(JOBS, {"metadata": {"name": name}, "spec": spec})


def kill_after(cluster, proxy, path, submit, method="PATCH"):
    """Kill the scheduler once the API server has applied its first write of this kind."""
    held = proxy.hold(RequestMatcher(method=method, path=path, holds_response=True))
    submit()
    held.wait()
    cluster.plane.stop("gang", sig=signal.SIGKILL)
    held.drop()


def test_local_volumes_are_bound_across_kill_9(cluster, plane, proxy):
    def volumes():
        return [plane.request("GET", f"{VOLUMES}/{node}") for node in ("n1", "n3")]

    for node in ("n1", "n3"):
        plane.create(VOLUMES, objects.local_volume(node, node))
    eventually(lambda: {volume["status"]["phase"] for volume in volumes()}, {"Available"}.__eq__)

    kill_after(cluster, proxy, VOLUMES, lambda: submit_with_volumes(cluster, "db", "local"))
    assert any("claimRef" in volume["spec"] for volume in volumes())
    assert not any(pod["spec"].get("nodeName") for pod in cluster.pods())
    restart(cluster)

    nodes = cluster.wait("db", 2)
    claims = [plane.request("GET", f"{PVCS}/data-db-{rank}") for rank in range(2)]
    assert [claim["spec"]["volumeName"] for claim in claims] == nodes


def test_no_pod_is_bound_until_every_volume_is_provisioned(cluster, plane):
    def selected(rank):
        claim = plane.request("GET", f"{PVCS}/data-fs-{rank}")
        return claim["metadata"].get("annotations", {}).get(objects.SELECTED_NODE)

    def provision(rank):
        name = f"data-fs-{rank}"
        volume = objects.local_volume(
            name, eventually(lambda: selected(rank), bool), class_name="disk"
        )
        uid = plane.request("GET", f"{PVCS}/{name}")["metadata"]["uid"]
        volume["spec"]["claimRef"] = {"namespace": "default", "name": name, "uid": uid}
        plane.create(VOLUMES, volume)
        eventually(
            lambda: plane.request("GET", f"{PVCS}/{name}")["status"]["phase"], "Bound".__eq__
        )

    submit_with_volumes(cluster, "fs", "disk")
    eventually(lambda: len(cluster.pods("fs")), lambda count: count == 2)
    provision(0)
    refused = eventually(lambda: selected(1), bool)
    cluster.patch(f"{PVCS}/data-fs-1", {"metadata": {"annotations": {objects.SELECTED_NODE: None}}})
    eventually(lambda: selected(1), lambda node: node not in {None, refused})
    assert not any(pod["spec"].get("nodeName") for pod in cluster.pods())
    provision(1)

    assert cluster.wait("fs", 2)[1] == selected(1)


def allocations(cluster):
    """Return what was written to each claim by node, without what differs between runs."""
    nodes = {pod["metadata"]["uid"]: pod["spec"]["nodeName"] for pod in items(cluster, PODS)}
    written = {}
    for claim in items(cluster, CLAIMS):
        (consumer,), allocation = claim["status"]["reservedFor"], claim["status"]["allocation"]
        allocation["allocationTimestamp"] = "allocationTimestamp" in allocation
        written[nodes[consumer["uid"]]] = (
            allocation,
            claim["metadata"]["finalizers"],
            sorted(consumer),
        )
    return written


def test_claims_are_written_as_by_kube_scheduler_across_kill_9(cluster, plane, proxy):
    submit_with_devices(cluster, "peer", "default-scheduler")
    cluster.wait("peer", 2)
    expected = allocations(cluster)
    plane.request("DELETE", JOBS, {"propagationPolicy": "Background"})
    eventually(lambda: items(cluster, CLAIMS) + cluster.pods(), lambda left: not left)

    kill_after(cluster, proxy, CLAIMS, lambda: submit_with_devices(cluster, "train"), "PUT")
    restart(cluster)

    assert sorted(cluster.wait("train", 2)) == ["n2", "n3"]
    assert allocations(cluster) == expected


def test_claims_of_a_killed_leader_are_released_if_the_gang_no_longer_fits(cluster, proxy):
    def allocated():
        return [claim for claim in items(cluster, CLAIMS) if "allocation" in claim["status"]]

    kill_after(cluster, proxy, CLAIMS, lambda: submit_with_devices(cluster, "late"))
    assert allocated()
    cluster.cordon(["n3"])
    restart(cluster)

    eventually(allocated, lambda claims: not claims)
    assert cluster.nodes_of("late") == [None, None]
    cluster.cordon([])
    cluster.wait("late", 2)
