"""A sandbox with a system node, in which each node with `gpu=on` has shared cards: usually one T4."""

import itertools
import json
import subprocess
import time
from contextlib import contextmanager
from typing import NamedTuple

from springtide.base.annotations import PROTECTED_WITH
from springtide.edge import cluster as api
from springtide.model.node_labels import INSTANCE_TYPE
from tests.e2e.support.autoscaler.addons import by_name, merge
from tests.e2e.support.autoscaler.cluster_autoscaler import register_nodes_like_a_kubelet
from tests.e2e.support.autoscaler.sandbox import WAIT_S, simulated_plugins
from tests.e2e.support.extender_process import EXECUTABLE
from tests.e2e.support.objects import NODES, PODS, a_pod, phases
from tests.support.harness.polling import consistently, eventually

GPU_ON = {"gpu": "on"}
LINUX = {"kubernetes.io/os": "linux", "kubernetes.io/arch": "amd64"}
T4 = {"type": "NVIDIA-Tesla T4", "memoryMiB": 15_360}
CARDS = {
    "Standard_NC4as_T4_v3": T4,
    "Standard_NC16as_T4_v3": T4,
    "Standard_NC64as_T4_v3": T4 | {"count": 4},
    "Standard_NV36ads_A10_v5": {"type": "NVIDIA-NVIDIA A10-24Q", "memoryMiB": 24_512},
    "Standard_NC24ads_A100_v4": {"type": "NVIDIA-NVIDIA A100 80GB PCIe", "memoryMiB": 81_920},
    "g4dn.xlarge": T4,
    "g4dn.2xlarge": T4,
    "g4dn.12xlarge": T4 | {"count": 4},
}
TOTALS_OF_FOUR = {
    "nvidia.com/gpu": "40",
    "nvidia.com/gpumem": "61440",
    "nvidia.com/gpucores": "400",
}
HALF_A_CARD_MIB = 7000
OVER_HALF_A_CARD_MIB = 9216
"""Four T4s hold four such pods, but their total memory is enough for six."""
REPLICA_SETS = "/apis/apps/v1/namespaces/default/replicasets"
DISRUPTION_BUDGETS = "/apis/policy/v1/namespaces/default/poddisruptionbudgets"
SETTLE_S = 3
"""Several scans of both autoscalers."""
# A cloud's template has the GPU, but a node advertises none until its device plugin runs.
# The capacity is replaced because Karpenter's kwok provider puts the claim's requests there.
WITHOUT_GPU = """'gpu' in object.metadata.labels &&
'nvidia.com/gpu' in object.status.?allocatable.orValue({}) ? [
  JSONPatch{op: 'remove', path: '/status/allocatable/nvidia.com~1gpu'},
  JSONPatch{op: 'copy', from: '/status/allocatable', path: '/status/capacity'}
] : []"""


class Case(NamedTuple):
    """`pods` arrive at a pool with `full_nodes`, and need `new_nodes`."""

    full_nodes: int
    pods: int
    new_nodes: int

    def __str__(self):
        return f"{'warm' if self.full_nodes else 'zero'}+{self.pods}"


WARM = (Case(1, 1, 1), Case(1, 10, 5))
ZERO = (Case(0, 1, 1), Case(0, 8, 4))
FOUR_CARDS = (Case(1, 2, 1), Case(1, 6, 2))


class Outcome(NamedTuple):
    bought: int
    pending: int
    elapsed_s: float

    def __str__(self):
        return f"nodes bought {self.bought}, pods pending {self.pending}, {self.elapsed_s:.0f} s"


class T4Cluster:
    """`requests` is the collection through which Springtide asks the other autoscaler for nodes."""

    def __init__(self, sandbox, provider, requests):
        self.sandbox, self.plane = sandbox, sandbox.plane
        self._provider, self._requests = provider, requests
        self._numbers = itertools.count()

    @property
    def bought(self):
        """Every GPU node that was created since the pool was filled, also if it is gone."""
        return [name for name in self.sandbox.created if "system" not in name]

    def start_springtide(self, *flags, **options):
        self.sandbox.start_autoscaler(f"--cloud-provider={self._provider}", *flags, **options)

    def remove_springtide(self):
        """Kill it and lift its protection. `cleanup` would first wait 90 s for a sign of life."""
        self.sandbox.kill_autoscaler()
        for name, node in self.gpu_nodes().items():
            if key := node["metadata"].get("annotations", {}).get(PROTECTED_WITH):
                annotations = {key: None, PROTECTED_WITH: None}
                merge(self.plane, f"{NODES}/{name}", {"metadata": {"annotations": annotations}})

    def springtide(self, *arguments):
        """Run a command on the live cluster."""
        command = [EXECUTABLE, *arguments, f"--kubeconfig={self.plane.kubeconfig('admin')}"]
        return subprocess.run(
            command, stdin=subprocess.DEVNULL, capture_output=True, text=True, check=False
        )

    def write_groups(self, *paths):
        """Return a file with the unedited output of `springtide groups`."""
        result = self.springtide("groups", *paths)
        assert result.returncode == 0, result.stderr
        path = self.plane.layout.file("groups.yaml")
        path.write_text(result.stdout)
        return path

    def gpu_nodes(self):
        return by_name(self.plane, f"{NODES}?labelSelector=gpu")

    def node_labels(self, key):
        """Return the sorted values of a label on the GPU nodes."""
        return sorted(node["metadata"]["labels"][key] for node in self.gpu_nodes().values())

    def protected_nodes(self):
        nodes = self.sandbox.nodes().items()
        return {
            name
            for name, node in nodes
            if PROTECTED_WITH in node["metadata"].get("annotations", ())
        }

    def requests(self):
        return list(by_name(self.plane, self._requests))

    def pending_pods(self):
        return [name for name, phase in phases(self.plane).items() if phase == "Pending"]

    def events(self, reason, source):
        """Return a component's last message with this reason, by the name of its object."""
        path = f"/api/v1/events?fieldSelector=reason={reason},source={source}"
        events = self.plane.request("GET", path)["items"]
        return {event["involvedObject"]["name"]: event["message"] for event in events}

    def add_pods(self, count, *, cpu="10m", mib=HALF_A_CARD_MIB):
        """Create pods that the other autoscaler is allowed to evict, and return how many there are now."""
        return self.add_replica_set(f"app-{next(self._numbers)}", count, pod_spec(cpu, mib))

    def add_replica_set(self, name, count, pod):
        """Create pods with the spec `pod`, and return how many pods there are now."""
        total = len(phases(self.plane)) + count
        template = {"metadata": {"labels": {"app": name}}, "spec": pod}
        spec = {"replicas": count, "selector": {"matchLabels": {"app": name}}, "template": template}
        self.plane.create(REPLICA_SETS, {"metadata": {"name": name}, "spec": spec})
        eventually(lambda: phases(self.plane), lambda pods: len(pods) == total)
        return total

    def run_pods(self, count):
        """Add pods, and wait until all run."""
        start_s = time.monotonic()
        self.sandbox.wait_for_pods(self.add_pods(count))
        return self._settled_outcome(time.monotonic() - start_s)

    def fill_nodes(self, count, mib=HALF_A_CARD_MIB):
        """Run pods on the existing nodes, which then do not count as bought."""
        total = self.add_pods(count, mib=mib)
        eventually(self.retry_pending_pods, lambda names: not names)
        self.sandbox.wait_for_pods(total)
        self.sandbox.created.clear()

    def retry_pending_pods(self):
        """Return them. If HAMi reads a card after the last event, their next try takes 5 minutes."""
        annotations = {"example.com/second": str(int(time.monotonic()))}
        merge(self.plane, f"{NODES}/system-0", {"metadata": {"annotations": annotations}})
        return self.pending_pods()

    def hold_pending(self, count, poll, *, for_s):
        """Wait until `poll` returns this many pending pods, and check that they stay the same."""
        start_s = time.monotonic()
        pending = eventually(poll, lambda names: len(names) == count, timeout_s=WAIT_S)
        elapsed_s = time.monotonic() - start_s
        consistently(poll, lambda names: names == pending, for_s=for_s)
        return self._settled_outcome(elapsed_s)

    def add_refused_pods(self, count, reason, source):
        """Add pods, and wait until the other autoscaler has refused each for its GPU memory."""
        start_s = time.monotonic()
        self.add_pods(count)
        pods = self.pending_pods()
        eventually(
            lambda: self.events(reason, source),
            lambda events: all("nvidia.com/gpumem" in events.get(pod, "") for pod in pods),
            timeout_s=WAIT_S,
        )
        return self._settled_outcome(time.monotonic() - start_s)

    def limit_evictions(self, unavailable):
        """Create a PodDisruptionBudget for all pods, and wait until it has a status."""
        spec = {"selector": {}, "maxUnavailable": unavailable}
        self.plane.create(DISRUPTION_BUDGETS, {"metadata": {"name": "all"}, "spec": spec})
        eventually(
            lambda: self.plane.request("GET", f"{DISRUPTION_BUDGETS}/all")["status"],
            lambda status: "observedGeneration" in status,
        )

    def allow_evictions(self):
        self.plane.request("DELETE", DISRUPTION_BUDGETS)

    def end_pods(self):
        self.plane.request("DELETE", REPLICA_SETS)
        self.sandbox.wait_for_pods(0)

    def scale_to_zero(self):
        """End the pods, and wait until no GPU node and no request for one is left."""

        def remains():
            return [*self.gpu_nodes(), *self.requests()]

        self.end_pods()
        eventually(remains, lambda names: not names, timeout_s=WAIT_S)
        consistently(remains, lambda names: not names, for_s=SETTLE_S)

    def reset(self):
        self.allow_evictions()
        self.plane.request("DELETE", f"{PODS}?labelSelector=!app")
        self.end_pods()
        self.sandbox.reset(node_selector="gpu")

    def _settled_outcome(self, elapsed_s):
        bought = self.bought
        consistently(lambda: self.bought, lambda names: names == bought, for_s=SETTLE_S)
        return Outcome(len(bought), len(self.pending_pods()), elapsed_s)


def pod_spec(cpu="10m", mib=HALF_A_CARD_MIB):
    share = {"nvidia.com/gpu": "1", "nvidia.com/gpumem": str(mib)}
    spec = a_pod("", limits=(share,))["spec"]
    spec["containers"][0]["resources"]["requests"]["cpu"] = cpu
    return spec


@contextmanager
def t4_nodes(sandbox, system_labels, *patches, card_delay_s=1):
    """Add the system node, and stand in for the kubelets and HAMi's device plugin."""
    register_nodes_like_a_kubelet(sandbox.plane, WITHOUT_GPU, *patches)
    amounts = {"cpu": "4", "memory": "15Gi", "pods": "30"}
    node = {
        "metadata": {"name": "system-0", "labels": LINUX | system_labels},
        "spec": {"providerID": "example:///system-0"},
        "status": {"capacity": amounts, "allocatable": amounts},
    }
    sandbox.plane.create(NODES, node)
    with simulated_plugins(sandbox, INSTANCE_TYPE, CARDS, card_delay_s):
        yield


@contextmanager
def following(sandbox, resource, labels, on_added):
    """Await `on_added` with the metadata of each new object that has these labels."""

    async def on_event(event):
        if isinstance(event, api.Added):
            await on_added(event.record["metadata"])

    typed = api.TypedResource(resource, lambda raw: json.loads(bytes(raw)))
    scope = api.WatchScope(labels=labels)
    watch = sandbox.loop.start(sandbox.cluster.follow(typed, on_event, scope=scope))
    try:
        yield
    finally:
        watch.cancel()
