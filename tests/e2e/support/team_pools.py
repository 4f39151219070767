"""The cluster of the guide "Share GPUs between teams", with the real Kueue and JobSet."""

import re
from contextlib import contextmanager

import yaml

from springtide.model.gang import GANG_SCHEDULER
from tests.e2e.support.controlplane import control_plane
from tests.e2e.support.kueue import API, GROUP, collection, start_kueue
from tests.e2e.support.operators import start_operator
from tests.e2e.support.peak_pools import OPTIONS, peak_bed, pool_node
from tests.e2e.support.volcano_cluster import GPU
from tests.support.harness.tutorials import ROOT

GUIDE = ROOT / "docs/guides/teams.md"
EXAMPLE = ROOT / "examples/teams"
TEAMS = ("team-a", "team-b")
NODES = 7
NODE_GPUS = 8
REPLICA_GPUS = 4
JOB_GPUS = 16
STOP_S = 5
"""How much of its grace period a pod needs."""
TAINT = {"key": "springtide.io/scheduler", "value": GANG_SCHEDULER, "effect": "NoSchedule"}
_INSTALLED = {
    "integrations": {"frameworks": ["batch/job", "jobset.x-k8s.io/jobset", "pod", "deployment"]},
    "controller": {"groupKindConcurrency": {"Job.batch": 5, "Pod": 5, f"Workload.{GROUP}": 5}},
}
"""What matters here of the configuration that Kueue's release installs."""
_OWN_NAMES = re.compile(r"(?<= )(gpu|serving|team-a|team-b)\b")


@contextmanager
def team_bed(programs, folder, **options):
    """Yield a `PeakBed` whose scheduler runs, beside a Kueue that has the guide's settings."""
    (settings,) = re.findall(r"```yaml\n(.*?)```", GUIDE.read_text("utf-8"), re.DOTALL)
    with control_plane(programs, folder, OPTIONS) as plane:
        # The garbage collector would take half a minute to discover the new kinds.
        plane.stop("kube-controller-manager")
        start_operator(plane, "jobset")
        start_kueue(plane, is_lean=True, **_INSTALLED, **yaml.safe_load(settings))
        plane.start("kube-controller-manager")
        with peak_bed(plane, folder, stop_s=STOP_S, **options) as bed:
            bed.start()
            yield bed


def jobs_that_fit(replicas):
    """Return for how many jobs the replicas leave enough GPUs."""
    return (NODES * NODE_GPUS - replicas * REPLICA_GPUS) // JOB_GPUS


class TeamPool:
    """The guide's nodes and objects. Pools with different prefixes share nothing."""

    def __init__(self, bed, *, prefix="", scheduler=GANG_SCHEDULER, nodes=NODES):
        self.bed, self.plane = bed, bed.plane
        self._prefix, self._scheduler = prefix, scheduler
        for number in range(nodes):
            node = pool_node(f"{prefix}gpu-{number}", f"{prefix}gpu")
            self.plane.create("/api/v1/nodes", node | {"spec": {"taints": [TAINT]}})

    def read(self, file):
        """Return the objects of one of the guide's files, for this pool."""
        text = _OWN_NAMES.sub(rf"{self._prefix}\1", (EXAMPLE / file).read_text("utf-8"))
        text = text.replace(f"schedulerName: {GANG_SCHEDULER}", f"schedulerName: {self._scheduler}")
        return list(yaml.safe_load_all(text))

    def create(self, objects):
        for item in objects:
            self.plane.create(collection(item), item)

    def create_queues(self, *, is_topology_aware=False):
        flavor, *queues = self.read("queues.yaml")
        if is_topology_aware:
            name = flavor["spec"]["topologyName"] = flavor["metadata"]["name"]
            topology = {
                "apiVersion": flavor["apiVersion"],
                "kind": "Topology",
                "metadata": {"name": name},
                "spec": {"levels": [{"nodeLabel": "kubernetes.io/hostname"}]},
            }
            self.create([topology])
        self.create([flavor, *queues])

    def submit(self, team, count=1):
        self.create(self.read(f"{team}.yaml") * count)

    def scale(self, replicas):
        """Scale inference as an HPA does."""
        path = f"/apis/apps/v1/namespaces/{self._prefix}serving/deployments/chat/scale"
        self.plane.patch(path, {"spec": {"replicas": replicas}})

    def pods(self, namespace):
        pods = list(self.bed.kubelets.pods.values())
        return [pod for pod in pods if pod["metadata"]["namespace"] == self._prefix + namespace]

    def running(self, namespace):
        """Return the pods that run and are not being stopped."""
        return [
            pod
            for pod in self.pods(namespace)
            if pod["status"]["phase"] == "Running" and "deletionTimestamp" not in pod["metadata"]
        ]

    def gpus(self, namespace):
        return sum(map(_gpus_of, self.running(namespace)))

    def held_gpus(self):
        """Return the GPUs of all running pods, also of those that are being stopped."""
        held = 0
        for namespace in ("serving", *TEAMS):
            for pod in self.pods(namespace):
                if pod["status"]["phase"] == "Running":
                    held += _gpus_of(pod)
        return held

    def outcomes(self):
        """Return `Succeeded` or `Failed` for each of the teams' jobs that has ended."""
        reasons = []
        for team in TEAMS:
            path = f"{API}/namespaces/{self._prefix}{team}/workloads"
            for workload in self.plane.request("GET", path)["items"]:
                for condition in workload.get("status", {}).get("conditions", ()):
                    if condition["type"] == "Finished":
                        reasons.append(condition["reason"])
        return reasons


def _gpus_of(pod):
    return int(pod["spec"]["containers"][0]["resources"]["limits"][GPU])
