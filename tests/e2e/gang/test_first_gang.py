"""The guide "Run a first gang", as written, with the chart's arguments and permissions."""

import pytest

from tests.e2e.support.helm_cluster import helm_cluster
from tests.e2e.support.node_fleet import running_fleet
from tests.e2e.support.objects import NODES, phases
from tests.e2e.support.recipes import run_recipe
from tests.support.fakes.kubernetes.api_objects import FakeNode
from tests.support.harness.polling import eventually
from tests.support.harness.tutorials import ROOT

pytestmark = [pytest.mark.e2e, pytest.mark.timeout(600)]

GUIDE = ROOT / "docs/guides/first-gang.md"
CAPACITY = {"cpu": "96", "memory": "1Ti", "pods": "110", "nvidia.com/gpu": "8"}


class ChartPods:
    """Runs the pods of the scheduler and of the cleanup Job as local processes."""

    def __init__(self, cluster):
        self._cluster = cluster
        self._schedulers = set()

    def scheduler_logs(self):
        processes = self._cluster.plane.processes
        return [processes.log(f"{name}-gang").read_text() for name in self._schedulers]

    def sync(self):
        cluster, processes = self._cluster, self._cluster.plane.processes
        path = f"{cluster.core}/pods"
        running = cluster.get(f"{path}?fieldSelector=status.phase=Running")["items"]
        pods = {pod["metadata"]["name"]: pod for pod in running}
        for name in self._schedulers - pods.keys():
            self._schedulers.remove(name)
            assert processes.stop(f"{name}-gang") == 0
        for name, pod in pods.items():
            if name.startswith("springtide-gang") and name not in self._schedulers:
                self._schedulers.add(name)
                cluster.run_pod(pod, prefix=f"{name}-")
            elif name.startswith("springtide-cleanup") and not self._schedulers:
                cluster.run_command(name, pod["spec"])
                cluster.patch(f"{path}/{name}/status", {"status": {"phase": "Succeeded"}})


def test_guide_evicts_training_returns_it_and_leaves_nothing(planes, tmp_path_factory):
    steps, undo = GUIDE.read_text("utf-8").split("## Undo the steps")
    nodes = [
        FakeNode(name=f"gpu-{number}", labels={"pool": "gpu"}, capacity=CAPACITY)
        for number in (1, 2, 3)
    ]
    with (
        helm_cluster(planes, namespace="kube-system", has_controllers=True) as cluster,
        running_fleet(cluster.plane, [FakeNode(name="system"), *nodes]),
    ):
        pods, folder = ChartPods(cluster), tmp_path_factory.mktemp("steps")
        run_recipe(cluster, steps, folder, pods.sync, repeat_s=90, POOL="pool=gpu")
        # Read them now: Helm removes the scheduler's permissions before its pods have stopped.
        logs = pods.scheduler_logs()
        run_recipe(cluster, undo, tmp_path_factory.mktemp("undo"), pods.sync, POOL="pool=gpu")

        eventually(lambda: phases(cluster.plane), lambda left: not left)
        assert "springtide.io" not in str(cluster.get(NODES))
        assert "springtide-gang" not in str(cluster.get(f"{cluster.core}/configmaps"))
        assert len(logs) == 2
        for log in logs:
            assert "Traceback" not in log
            assert "is forbidden" not in log
