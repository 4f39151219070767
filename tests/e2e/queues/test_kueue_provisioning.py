"""A suspended Job goes from zero nodes to Running and back, through the real Kueue's requests.

Kueue's objects are those of the guide. Every node has one L4, which two pods can share.
"""

import pytest

from tests.e2e.support.autoscaler.addons import addon, by_name
from tests.e2e.support.autoscaler.churn.bookings import guide_objects
from tests.e2e.support.autoscaler.karpenter import CLAIMS, create_node_pool, start_karpenter
from tests.e2e.support.autoscaler.requests import ZONE, zonal_kwok_flags
from tests.e2e.support.autoscaler.sandbox import running_sandbox, simulated_plugins
from tests.e2e.support.kueue import API, collection, start_kueue
from tests.support.builders.kueue import GROUP, flavor, job, kueue_object, queue
from tests.support.builders.node_groups import device_profile, node_group, node_groups
from tests.support.harness.polling import eventually

pytestmark = [pytest.mark.kueue, pytest.mark.timeout(600)]

PODS = "/api/v1/namespaces/ml/pods"
JOBS = "/apis/batch/v1/namespaces/ml/jobs"
REQUESTS = "/apis/autoscaling.x-k8s.io/v1/namespaces/ml/provisioningrequests"
ENABLED = "--enable-provisioning-requests=true"
HALF_A_CARD = {"requests": {"nvidia.com/gpumem": 10_000}}


@pytest.fixture(scope="module")
def shared_sandbox(tmp_path_factory):
    # By default, kwok completes the pods of a Job at once.
    stages = [stage for stage in addon("kwok")[1] if "complete" not in stage.name]
    with running_sandbox(tmp_path_factory.mktemp("sandbox"), stages=stages) as sandbox:
        start_kueue(sandbox.plane, with_provisioning=True, is_lean=True)
        sandbox.plane.create("/api/v1/namespaces", {"metadata": {"name": "ml"}})
        for obj in guide_objects():
            sandbox.plane.create(collection(obj), obj)
        yield sandbox


@pytest.fixture
def sandbox(shared_sandbox):
    yield shared_sandbox
    shared_sandbox.reset()


def run_job(sandbox, manifest):
    """Return the pods of a Job once they run, having removed it and seen its nodes go."""
    plane, count = sandbox.plane, manifest["spec"]["parallelism"]
    plane.create(JOBS, manifest)
    pods = eventually(
        lambda: list(by_name(plane, PODS).values()),
        lambda items: [pod["status"]["phase"] for pod in items] == ["Running"] * count,
        timeout_s=60,
    )
    eventually(
        lambda: [
            condition["reason"]
            for request in by_name(plane, REQUESTS).values()
            for condition in request["status"]["conditions"]
        ],
        lambda reasons: reasons == ["Accepted", "CapacityIsProvisioned", "CapacityIsConsumed"],
    )
    sandbox.wait_for_nodes(len({pod["spec"]["nodeName"] for pod in pods}))
    plane.request("DELETE", JOBS, {"propagationPolicy": "Background"})
    plane.request("DELETE", f"{API}/namespaces/ml/workloads")
    plane.request("DELETE", REQUESTS)
    plane.request("DELETE", PODS, {"gracePeriodSeconds": 0})
    return pods


def groups_of(sandbox):
    return [name.partition("-")[0] for name in sandbox.created]


@pytest.mark.parametrize(("pod", "nodes"), [({}, 4), (HALF_A_CARD, 2)], ids=["whole", "shared"])
def test_a_job_gets_its_nodes_before_it_starts(sandbox, pod, nodes):
    sandbox.start_autoscaler(*zonal_kwok_flags(sandbox), ENABLED)

    pods = run_job(sandbox, job(f"train-{nodes}", "gpu", 4, pod=pod))

    assert {pod["spec"]["nodeSelector"][ZONE] for pod in pods} == {"a"}
    sandbox.wait_for_nodes(0)
    assert groups_of(sandbox) == ["a"] * nodes


@pytest.mark.parametrize("queue_name", ["gpu", "topology"])
def test_a_job_moves_to_the_next_zone_when_the_first_sells_out_midway(sandbox, queue_name):
    pod = {}
    if queue_name == "topology":
        create_topology_queue(sandbox.plane)
        pod = {"metadata": {"annotations": {f"{GROUP}/podset-required-topology": ZONE}}}
    flags = [*zonal_kwok_flags(sandbox, slots=1, a={"stock": 2}), ENABLED]
    sandbox.start_autoscaler(*flags, "--scale-down-unneeded-time=1h")

    pods = run_job(sandbox, job(f"zonal-{queue_name}", queue_name, 3, pod=pod))

    assert {pod["spec"]["nodeSelector"][ZONE] for pod in pods} == {"b"}
    assert groups_of(sandbox) == ["a", "a", "b", "b", "b"]
    sandbox.kill_autoscaler()
    sandbox.start_autoscaler(*flags)
    sandbox.wait_for_nodes(0)


def create_topology_queue(plane):
    """Kueue assigns the nodes itself here. It takes each of HAMi's slots for a card."""
    config = plane.request("GET", f"{API}/provisioningrequestconfigs/one-zone")["spec"]
    check = plane.request("GET", f"{API}/admissionchecks/nodes")["spec"]
    check["parameters"]["name"] = "annotated"
    levels = [{"nodeLabel": label} for label in (ZONE, "kubernetes.io/hostname")]
    strategy = {"admissionChecks": [{"name": "annotated"}]}
    for obj in (
        kueue_object("ProvisioningRequestConfig", "annotated", config | {"parameters": {}}),
        kueue_object("AdmissionCheck", "annotated", check),
        kueue_object("Topology", "zones", {"levels": levels}),
        flavor("zonal", nodeLabels={"pool": "l4"}, topologyName="zones"),
        *queue("topology", {"zonal": 8}, admissionChecksStrategy=strategy),
    ):
        plane.create(collection(obj), obj)


@pytest.mark.linux
def test_a_job_gets_its_nodes_from_karpenter(sandbox):
    start_karpenter(sandbox.plane)
    labels = {"pool": "l4", "simulated-plugin": "l4"}
    selector = create_node_pool(sandbox.plane, "l4", labels) | {"pool": "l4", ZONE: "a"}
    groups = node_groups(node_group("l4", selector))
    path = sandbox.write("karpenter.yaml", groups, device_profile("l4"))
    with simulated_plugins(sandbox):
        sandbox.start_autoscaler("--cloud-provider=karpenter", f"--filename={path}", ENABLED)

        run_job(sandbox, job("beside", "gpu", 4, pod=HALF_A_CARD))

        sandbox.wait_for_nodes(0)
    eventually(lambda: list(by_name(sandbox.plane, CLAIMS)), lambda names: not names)
    assert len(sandbox.created) == 2
    sandbox.plane.stop("karpenter")
