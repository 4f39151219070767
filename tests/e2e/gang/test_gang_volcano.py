"""The tidal cycle behind a real Volcano scheduler, whose binary `VOLCANO_SCHEDULER` names."""

import os

import pytest

from tests.e2e.support.bulk import NODE_GRACE_S
from tests.e2e.support.commands import PlaneOptions
from tests.e2e.support.npu_cluster import CONFIG, POLICIES, QUEUES, NpuCluster, install_crd
from tests.e2e.support.rbac import grant
from tests.support.harness.polling import eventually
from tests.support.harness.ports import free_port

VOLCANO = os.environ.get("VOLCANO_SCHEDULER")
pytestmark = [
    pytest.mark.e2e,
    pytest.mark.timeout(400),
    pytest.mark.skipif(not VOLCANO, reason="not applicable: VOLCANO_SCHEDULER is not set"),
]


@pytest.fixture(scope="module")
def plane(planes):
    users = {"sidecar": "sidecar-token,system:serviceaccount:volcano-system:volcano-scheduler,6"}
    plane = planes(PlaneOptions(has_controllers=True, grace_s=NODE_GRACE_S, users=users))
    plane.create("/api/v1/namespaces", {"metadata": {"name": "volcano-system"}})
    grant(plane, CONFIG.with_name("volcano-rbac.yaml"))
    return plane


@pytest.fixture(scope="module")
def shared_cluster(plane, tmp_path_factory):
    for group, kind in (
        ("nodeinfo", "Numatopology"),
        ("topology", "HyperNode"),
        ("shard", "NodeShard"),
    ):
        install_crd(plane, f"{group}.volcano.sh/v1alpha1", kind, scope="Cluster")
    with NpuCluster(plane, scheduler_name="volcano").kubelets() as cluster:
        cluster.start("sidecar", "volcano", kubeconfig=plane.kubeconfig("sidecar"))
        folder = tmp_path_factory.mktemp("volcano")
        config = folder / CONFIG.name
        config.write_text(CONFIG.read_text().replace("8087", str(cluster.ports["sidecar"])))
        command = [
            VOLCANO,
            f"--kubeconfig={plane.kubeconfig('admin')}",
            f"--scheduler-conf={config}",
            f"--listen-address=127.0.0.1:{free_port()}",
            "--leader-elect=false",
            "--cache-dumper=false",
            "--percentage-nodes-to-find=100",
            "-v=3",
        ]
        plane.processes.start("volcano", command, environ={"DEBUG_SOCKET_DIR": str(folder)})
        eventually(lambda: cluster.metric("sidecar", "leader"), bool, timeout_s=120)
        for queue in plane.request("GET", QUEUES)["items"]:  # Volcano's controller would open them.
            cluster.patch(
                f"{QUEUES}/{queue['metadata']['name']}/status", {"status": {"state": "Open"}}
            )
        yield cluster
        assert "forbidden" not in plane.processes.log("sidecar").read_text()


@pytest.fixture
def cluster(shared_cluster):
    yield shared_cluster
    shared_cluster.reset()


@pytest.mark.parametrize("action", ["preempt", "reclaim"])
@pytest.mark.parametrize("policy", POLICIES)
def test_every_rank_returns_in_three_tides(cluster, policy, action):
    home = cluster.start_tidal_jobs(policy, action)

    tides = [(cluster.scale_out_inference(), cluster.scale_in_inference()) for _ in range(3)]

    assert tides == [(tides[0][0], home)] * 3


def test_pods_that_share_nodes_get_distinct_chips(cluster):
    for name in ("one", "two", "three"):
        cluster.submit(name, 8, chips=2)

    nodes = {node for name in ("one", "two", "three") for node in cluster.wait(name, 8)}

    assert len(nodes) == 6
