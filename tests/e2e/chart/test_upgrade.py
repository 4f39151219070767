"""An upgrade never drops the extender by accident, and no pod is left behind by it or by a rollback."""

import pytest

from tests.e2e.support.extender_process import EXECUTABLE, shared_gpu_pod
from tests.e2e.support.helm_cluster import helm_cluster
from tests.e2e.support.node_fleet import running_fleet
from tests.e2e.support.objects import PODS, a_pod, phases
from tests.support.fakes.kubernetes.live_fleet import gpu_node
from tests.support.harness.polling import eventually
from tests.support.releases import previous_release
from tools.chart import CHART

pytestmark = [pytest.mark.e2e, pytest.mark.timeout(900)]

GANG = "--set=image.repository=springtide,gang.enabled=true"
REFUSAL = "Set extender.enabled=true to keep it, or extender.enabled=false to remove it"
SERVERS = ("springtide-extender", "springtide-gang")


def upgrade(cluster, *values):
    """Return Helm's error, if any."""
    return cluster.helm("upgrade", "springtide", CHART, "--no-hooks", *values, check=False).stderr


def deployments(cluster):
    return {item["metadata"]["name"] for item in cluster.get(cluster.deployments)["items"]}


def test_only_an_explicit_false_removes_the_extender(planes):
    with helm_cluster(planes) as cluster:
        cluster.helm("install", "springtide", CHART, GANG, "--set=extender.enabled=true")

        assert REFUSAL in upgrade(cluster, GANG)
        assert REFUSAL in upgrade(cluster, "--set=image.repository=springtide")
        assert deployments(cluster) == set(SERVERS)
        assert upgrade(cluster, GANG, "--set=extender.enabled=false") == ""
        assert deployments(cluster) == {"springtide-gang"}
        assert upgrade(cluster, GANG) == ""


@pytest.mark.soak
def test_the_last_release_upgrades_and_rolls_back_with_every_pod_scheduled(planes, tmp_path):
    previous = previous_release(tmp_path)
    with helm_cluster(planes) as cluster, running_fleet(cluster.plane, [gpu_node("hami")]):
        cluster.helm("install", "springtide", previous.chart, GANG)
        serve(cluster, previous.executable, "installed")

        # That release has turned the extender on by default.
        assert REFUSAL in upgrade(cluster, "--reset-then-reuse-values")
        assert upgrade(cluster, "--reset-then-reuse-values", "--set=extender.enabled=true") == ""
        # The old pods go on for a while, under the new admission policy.
        submit(cluster, "during-the-rollout")
        hand_over(cluster, EXECUTABLE, "upgraded")

        cluster.helm("rollback", "springtide")
        hand_over(cluster, previous.executable, "rolled-back")

        assert "springtide" not in str(
            cluster.get("/apis/admissionregistration.k8s.io/v1/validatingadmissionpolicies")
        )
        assert upgrade(cluster, "--reuse-values") == ""
        assert deployments(cluster) == set(SERVERS)


def hand_over(cluster, executable, stage):
    """Replace the servers, while a gang and a pod that shares a card wait."""
    gate = [{"name": "example.com/later"}]
    waiting = shared_gpu_pod(f"waiting-{stage}", memory_mib=1000, cores=5)
    waiting["spec"]["schedulingGates"] = gate
    cluster.plane.create(PODS, waiting)
    cluster.stop(*SERVERS)
    cluster.patch(f"{PODS}/waiting-{stage}", {"spec": {"schedulingGates": None}})
    create_gang(cluster, f"waiting-{stage}")
    serve(cluster, executable, stage)


def serve(cluster, executable, stage):
    cluster.start(*SERVERS, executable=executable)
    submit(cluster, stage)


def submit(cluster, stage):
    cluster.plane.create(PODS, shared_gpu_pod(f"share-{stage}", memory_mib=1000, cores=5))
    create_gang(cluster, stage)
    eventually(lambda: phases(cluster.plane), lambda by_name: set(by_name.values()) == {"Running"})


def create_gang(cluster, name):
    group = {"scheduling.k8s.io/group-name": name, "scheduling.volcano.sh/group-min-member": "2"}
    for rank in range(2):
        pod = a_pod(f"{name}-{rank}", annotations=group, schedulerName="springtide-gang")
        cluster.plane.create(PODS, pod)
