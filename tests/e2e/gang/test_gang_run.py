"""`springtide gang run` on a real control plane."""

import json
import signal
import subprocess
import sys

import pytest

from tests.e2e.support.bulk import NODE_GRACE_S
from tests.e2e.support.commands import PlaneOptions
from tests.e2e.support.intercepting_proxy import RequestMatcher, intercepting_proxy
from tests.e2e.support.npu_cluster import GROUPS, PODS, POLICIES, NpuCluster, install_crd
from tests.e2e.support.rbac import grant
from tests.e2e.support.volcano_cluster import chart_permissions
from tests.support.harness.gang_cluster import GangCluster
from tests.support.harness.polling import eventually

pytestmark = [pytest.mark.e2e, pytest.mark.timeout(300)]
LEASE = "/apis/coordination.k8s.io/v1/namespaces/kube-system/leases/springtide-gang"


@pytest.fixture(scope="module")
def plane(planes):
    flags = ["--feature-gates=GenericWorkload=true", "--runtime-config=api/beta=true"]
    users = {"extender": "extender-token,system:serviceaccount:kube-system:springtide-gang,6"}
    return planes(
        PlaneOptions(has_controllers=True, grace_s=NODE_GRACE_S, api_flags=flags, users=users)
    )


@pytest.fixture(scope="module")
def proxy(plane):
    with intercepting_proxy(plane) as running_proxy:
        yield running_proxy


@pytest.fixture(scope="module")
def shared_cluster(plane, proxy, tmp_path_factory):
    plane.create("/api/v1/namespaces", {"metadata": {"name": "volcano-system"}})
    grant(plane, chart_permissions(tmp_path_factory.mktemp("chart")))
    install_crd(plane, "scheduling.x-k8s.io/v1alpha1", "PodGroup")
    with NpuCluster(plane).kubelets() as cluster:
        for name in "ab":
            cluster.start(name, "run", kubeconfig=proxy.kubeconfig)
        yield cluster
        assert [plane.processes.stop(name) for name in "ab"] == [0, 0]


@pytest.fixture
def cluster(shared_cluster):
    yield shared_cluster
    shared_cluster.reset()


def leader(cluster):
    return eventually(lambda: [name for name in "ab" if cluster.metric(name, "leader")], bool)[0]


def springtide(plane, *arguments):
    command = [
        sys.executable,
        "-m",
        "springtide",
        *arguments,
        "--kubeconfig",
        plane.kubeconfig("admin"),
    ]
    return subprocess.run(command, capture_output=True, text=True, check=False).stdout


@pytest.mark.parametrize("action", [pytest.param("preempt", marks=pytest.mark.smoke), "reclaim"])
@pytest.mark.parametrize("policy", POLICIES)
def test_every_rank_returns_in_three_tides(cluster, policy, action):
    home = cluster.start_tidal_jobs(policy, action)
    counter = leader(cluster), f'evictions_total{{reason="{action.title()}"}}'
    before = cluster.metric(*counter)

    tides = [(cluster.scale_out_inference(), cluster.scale_in_inference()) for _ in range(3)]

    assert tides == [(tides[0][0], home)] * 3
    assert cluster.metric(*counter) == before + 3 * 4


@pytest.mark.parametrize("policy", POLICIES)
def test_a_job_returns_after_scaling_in_and_out(cluster, policy):
    home = cluster.start_tidal_jobs(policy, "preempt")

    cluster.scale("train", 0)
    eventually(cluster.pods, lambda pods: not pods)
    cluster.scale("train", 4)

    assert cluster.wait("train", 4) == home


@pytest.mark.parametrize(
    ("policy", "unmoved"), [("ordinary", 3), ("super-pod", 2), ("multilevel", 2)]
)
def test_a_chip_fault_moves_only_the_rank_or_its_block(cluster, policy, unmoved):
    labels = {"fault-scheduling": "force", "pod-rescheduling": "on"}
    cluster.submit("train", 4, policy=policy, labels=labels)
    home = cluster.wait("train", 4)
    uids = [pod["metadata"]["uid"] for pod in cluster.pods()][:unmoved]

    cluster.set_health(home[3], unhealthy=[5])

    eventually(
        lambda: set(cluster.nodes_of("train")) - {None, home[3]}, lambda nodes: len(nodes) == 4
    )
    assert [pod["metadata"]["uid"] for pod in cluster.pods()][:unmoved] == uids


@pytest.mark.parametrize("policy", POLICIES)
def test_the_standby_completes_a_gang_after_kill_9_during_binding(cluster, plane, proxy, policy):
    name = leader(cluster)
    held = proxy.hold(RequestMatcher(method="POST", path="train-1/binding"))
    cluster.submit("train", 4, policy=policy)
    held.wait()
    before = cluster.wait("train", 3)

    plane.stop(name, sig=signal.SIGKILL)
    held.drop()
    cluster.submit("rival", 8, chips=4, queue="inference")
    cluster.patch(LEASE, {"spec": {"leaseDurationSeconds": 1}})  # Saves waiting for the expiry.
    plane.processes.restart(name)

    cluster.wait("rival", 8)
    after = cluster.wait("train", 4)
    assert [after[0], None, *after[2:]] == before
    eventually(lambda: cluster.metric(name, "leader"), lambda value: value is not None)


def test_an_evicted_job_is_explained_and_returns_after_a_leader_change(cluster, plane):
    home = cluster.start_tidal_jobs("super-pod", "reclaim")
    cluster.scale_out_inference()
    eventually(
        lambda: springtide(plane, "gang", "status"),
        lambda text: "default/train (queue training, 4 pending): Topology" in text,
    )
    assert "super pod" in springtide(plane, "why", "train-0", "-n", "default")
    assert {pod["status"]["conditions"][0]["reason"] for pod in cluster.pods("train")} == {
        "Unschedulable"
    }
    name = leader(cluster)

    assert plane.processes.stop(name) == 0
    plane.processes.restart(name)

    assert cluster.scale_in_inference() == home
    eventually(lambda: plane.request("GET", f"{GROUPS}/train")["status"]["phase"], "Running".__eq__)
    assert json.loads(springtide(plane, "gang", "status", "-o", "json"))["queues"]
    events = plane.request("GET", "/api/v1/events?fieldSelector=involvedObject.kind=PodGroup")[
        "items"
    ]
    assert {"Scheduled", "FailedScheduling"} <= {event["reason"] for event in events}
    events = plane.request("GET", "/api/v1/events?fieldSelector=reason=Reclaim")["items"]
    assert {event["involvedObject"]["name"] for event in events} == {"train"}
    eventually(lambda: cluster.metric(name, "leader"), lambda value: value is not None)


@pytest.mark.parametrize(
    ("api", "group", "labels", "spec", "status"),
    [
        (
            "scheduling.x-k8s.io/v1alpha1",
            {"minMember": 2},
            {"scheduling.x-k8s.io/pod-group": "pair"},
            {},
            '"phase": "Running"',
        ),
        (
            "scheduling.k8s.io/v1beta1",
            {"schedulingPolicy": {"gang": {"minCount": 2}}},
            {},
            {"schedulingGroup": {"podGroupName": "pair"}},
            '"status": "True"',
        ),
    ],
    ids=["scheduler-plugins", "kubernetes"],
)
def test_the_pod_groups_of_other_apis(cluster, *, api, group, labels, spec, status):
    plane, path = cluster.plane, f"/apis/{api}/namespaces/default/podgroups"
    plane.create(
        path, {"apiVersion": api, "kind": "PodGroup", "metadata": {"name": "pair"}, "spec": group}
    )
    spec = {"schedulerName": "springtide-gang", **spec}

    plane.create(PODS, GangCluster().add_pod("pair-0", labels=labels, spec=spec))
    eventually(lambda: str(cluster.pods()[0]["status"]), lambda text: "NotEnoughPods" in text)
    plane.create(PODS, GangCluster().add_pod("pair-1", labels=labels, spec=spec))

    cluster.wait("", 2)
    eventually(
        lambda: json.dumps(plane.request("GET", f"{path}/pair")), lambda text: status in text
    )
