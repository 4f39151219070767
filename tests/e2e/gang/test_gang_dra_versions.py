"""`gang run` with claims, in the version of the DRA API that the control plane serves.

`make e2e-matrix` runs this file once for each Kubernetes version. Before 1.32, the API is an alpha
that Springtide does not use, and a pod with a claim must then wait without evicting.
"""

import os

import pytest

from springtide.model.gang import GANG_SCHEDULER
from tests.e2e.support.bulk import NODE_GRACE_S
from tests.e2e.support.commands import PlaneOptions
from tests.e2e.support.npu_cluster import PODS, NpuCluster
from tests.e2e.support.rbac import grant
from tests.e2e.support.volcano_cluster import USERS, chart_permissions
from tests.support.builders import gang_objects as objects
from tests.support.harness.gang_cluster import GangCluster
from tests.support.harness.polling import consistently, eventually

pytestmark = [pytest.mark.e2e, pytest.mark.timeout(600)]
RELEASE = os.environ.get("SPRINGTIDE_KUBERNETES", "")
# The versions to turn on, the newest first. The controllers of 1.33 need v1beta1.
OLD_VERSIONS = {
    "1.30": ["v1alpha2"],
    "1.31": ["v1alpha3"],
    "1.32": ["v1beta1"],
    "1.33": ["v1beta2", "v1beta1"],
}
VERSION = OLD_VERSIONS.get(RELEASE, ["v1"])[0]
DRA = f"/apis/resource.k8s.io/{VERSION}"
CLAIMS = f"{DRA}/namespaces/default/resourceclaims"


def opaque(source):
    return {"opaque": {"driver": objects.DRIVER, "parameters": {"from": source}}}


def create(plane, path, obj):
    """Create an object that is written for v1."""
    spec = obj["spec"]
    if VERSION == "v1beta1" and obj["kind"] == "ResourceSlice":
        spec["devices"] = [device | {"basic": {}} for device in spec["devices"]]
    if VERSION == "v1beta1" and obj["kind"] == "ResourceClaim":
        for request in spec["devices"]["requests"]:
            request.update(request.pop("exactly"))
    plane.create(path, obj | {"apiVersion": f"resource.k8s.io/{VERSION}"})


@pytest.fixture(scope="module")
def plane(planes):
    gates, api_flags = [], []
    if RELEASE in OLD_VERSIONS:
        gates = ["--feature-gates=DynamicResourceAllocation=true"]
        served = ",".join(f"resource.k8s.io/{version}=true" for version in OLD_VERSIONS[RELEASE])
        api_flags = [*gates, f"--runtime-config={served}"]
    options = PlaneOptions(
        has_controllers=True,
        grace_s=NODE_GRACE_S,
        users=USERS,
        api_flags=api_flags,
        controller_flags=gates,
        scheduler_flags=gates,
    )
    plane = planes(options)
    assert plane.request("GET", "/version")["gitVersion"].startswith(f"v{RELEASE}")
    return plane


@pytest.fixture(scope="module")
def shared_cluster(plane, tmp_path_factory):
    plane.create("/api/v1/namespaces", {"metadata": {"name": "volcano-system"}})
    grant(plane, chart_permissions(tmp_path_factory.mktemp("chart")))
    cluster = NpuCluster(plane, nodes=1)
    cluster.configure({"pod-group-timeout": "0s"})
    if "alpha" not in VERSION:
        create(plane, f"{DRA}/deviceclasses", objects.device_class(config=[opaque("class")]))
        create(plane, f"{DRA}/resourceslices", objects.resource_slice("n0"))
    with cluster.kubelets():
        cluster.start("gang", "run", "--leader-elect=false", kubeconfig=plane.kubeconfig("run"))
        yield cluster


@pytest.fixture
def cluster(shared_cluster, plane):
    yield shared_cluster
    shared_cluster.reset()
    eventually(lambda: plane.request("DELETE", CLAIMS)["items"], lambda claims: not claims)
    assert "orbidden" not in plane.processes.log("gang").read_text()


def add_pod(plane, name, chips=0, scheduler=GANG_SCHEDULER, **spec):
    pod = GangCluster().add_pod(name, chips or {}, spec={"schedulerName": scheduler, **spec})
    plane.create(PODS, {"metadata": {"name": name, "labels": {"app": name}}, "spec": pod["spec"]})


def add_claim(plane, name):
    if VERSION == "v1alpha2":
        plane.create(CLAIMS, {"metadata": {"name": name}, "spec": {"resourceClassName": "channel"}})
        return {"resourceClaims": [{"name": "channel", "source": {"resourceClaimName": name}}]}
    if VERSION == "v1alpha3":
        spec = {"devices": {"requests": [{"name": "channel", "deviceClassName": "channel"}]}}
        plane.create(CLAIMS, {"metadata": {"name": name}, "spec": spec})
    else:
        create(plane, CLAIMS, objects.resource_claim(name, config=[opaque("claim")]))
    return objects.claims(name)


def test_a_pod_with_a_claim_evicts_only_if_it_then_starts(cluster, plane):
    add_pod(plane, "train", 8, priorityClassName="training")
    cluster.wait("train", 1)

    add_pod(plane, "chat", 8, priorityClassName="inference", **add_claim(plane, "chat"))

    if "alpha" in VERSION:
        reason = "serves none of the versions v1, v1beta2, v1beta1 of resource.k8s.io"
        eventually(lambda: str(cluster.pods("chat")), lambda text: reason in text)
        consistently(lambda: cluster.nodes_of("train"), ["n0"].__eq__, for_s=5)
    else:
        assert cluster.wait("chat", 1) == ["n0"]
        assert cluster.pods("train") == []


if "alpha" not in VERSION:

    def written_by(cluster, scheduler):
        plane = cluster.plane
        add_pod(plane, "one", scheduler=scheduler, **add_claim(plane, "one"))
        cluster.wait("one", 1)
        claim = plane.request("GET", f"{CLAIMS}/one")
        plane.request("DELETE", f"{PODS}/one")
        eventually(lambda: plane.request("DELETE", CLAIMS)["items"], lambda claims: not claims)
        eventually(cluster.pods, lambda pods: not pods)
        claim["status"]["allocation"].pop("allocationTimestamp", None)
        del claim["status"]["reservedFor"][0]["uid"]
        # An entry that applies to all requests names them before 1.35, and means the same.
        for entry in claim["status"]["allocation"]["devices"]["config"]:
            entry.setdefault("requests", ["channel"])
        return claim["metadata"]["finalizers"], claim["status"]

    def test_a_claim_is_written_as_by_kube_scheduler(cluster):
        assert written_by(cluster, GANG_SCHEDULER) == written_by(cluster, "default-scheduler")

    @pytest.mark.parametrize("scheduler", [GANG_SCHEDULER, "default-scheduler"])
    def test_an_unreserved_allocation_on_a_lost_node_is_given_up(cluster, plane, scheduler):
        spec = add_claim(plane, "kept")
        result = {"request": "channel", "driver": objects.DRIVER, "pool": "lost", "device": "a"}
        term = {"matchFields": [{"key": "metadata.name", "operator": "In", "values": ["lost"]}]}
        allocation = {
            "devices": {"results": [result]},
            "nodeSelector": {"nodeSelectorTerms": [term]},
        }
        plane.patch(f"{CLAIMS}/kept/status", {"status": {"allocation": allocation}})

        add_pod(plane, "chat", scheduler=scheduler, **spec)

        assert cluster.wait("chat", 1) == ["n0"]


if not RELEASE:  # Older releases drop these fields.

    @pytest.mark.parametrize("scheduler", [GANG_SCHEDULER, "default-scheduler"])
    def test_lists_match_and_skipped_operations_are_copied(cluster, plane, scheduler):
        numa = "resource.kubernetes.io/numaNode"
        part = objects.resource_slice("n0")
        part["metadata"]["name"] = part["spec"]["pool"]["name"] = "lists"
        values = {"a": {"int": 0}, "b": {"ints": [1, 2]}, "c": {"ints": [0, 1]}}
        devices = [{"name": name, "attributes": {numa: value}} for name, value in values.items()]
        part["spec"] |= {"devices": devices, "skipNodeOperations": ["*"]}
        claim = objects.resource_claim("pair", constraints=[{"matchAttribute": numa}])
        claim["spec"]["devices"]["requests"][0]["exactly"]["count"] = 2
        features = {"declaredFeatures": ["DRAOptionalNodeOperations"]}
        plane.patch("/api/v1/nodes/n0/status", {"status": features})
        create(plane, f"{DRA}/resourceslices", part)
        create(plane, CLAIMS, claim)
        try:
            add_pod(plane, "chat", scheduler=scheduler, **objects.claims("pair"))
            cluster.wait("chat", 1)
        finally:
            plane.request("DELETE", f"{DRA}/resourceslices/lists")

        allocation = plane.request("GET", f"{CLAIMS}/pair")["status"]["allocation"]
        written = [(r["device"], r["skipNodeOperations"]) for r in allocation["devices"]["results"]]
        assert written == [("a", ["*"]), ("c", ["*"])]
