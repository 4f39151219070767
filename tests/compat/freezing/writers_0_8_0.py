"""The scenarios in which 0.8.0 wrote its stored data."""

import json
from contextlib import ExitStack, contextmanager
from functools import partial
from threading import Event

from msgspec.structs import replace

from tests.compat.freezing import writers_0_7_0
from tests.compat.freezing.builders import (
    aged,
    api_object,
    autoscaler_status,
    ready_node,
    write_snapshot,
)
from tests.compat.freezing.writers_0_5_0 import GANG_SCHEDULER, deployment_pod, wait_for_text
from tests.compat.freezing.writers_0_6_0 import (
    GANG_STATUS,
    HOUR_S,
    deployment,
    evict,
    gang_pod,
    indexed_job,
    pool_nodes,
    start_pods,
)
from tests.compat.harness import stub
from tests.compat.harness.clock import timestamp, until
from tests.compat.harness.fake_cluster import fake_cluster
from tests.compat.harness.files import fixtures_of, write_json
from tests.compat.harness.loopback import free_endpoint, serving
from tests.compat.harness.objects import GPU, bound_pod, owner_reference, pending_pod
from tests.compat.harness.servers import run_gang
from tests.compat.harness.stored_clusters import store_objects
from tests.compat.harness.workspace import SPRINGTIDE

FIXTURES = fixtures_of("0.8.0")
NO_SETTINGS = writers_0_7_0.FIXTURES
CLUSTER_API = "cluster.x-k8s.io"
INSTANCE_TYPES = ("g5.xlarge", "g6.xlarge")
MOVE = "springtide.io/move"
SUSPENDED = "springtide.io/suspended"
TRACKING = "batch.kubernetes.io/job-tracking"
UNTRACKED = "springtide.io/untracked"


def tracked_job(name, pool):
    job, *pods = indexed_job(name, pool, 2)
    for pod in pods:
        pod["metadata"]["finalizers"] = [TRACKING]
    return [job, *pods]


def write_evictions(workspace, path):
    """`train` was evicted for `urgent`."""
    with (
        fake_cluster(workspace, pool_nodes("a", 2)) as cluster,
        run_gang(workspace, NO_SETTINGS, cluster, "run"),
    ):
        start_pods(cluster, tracked_job("train", "a"))
        evict(cluster, "train", "urgent", "a")
        wait_for_text(cluster, "ConfigMap", GANG_STATUS, "lostDeviceHours")
        store_objects(path, cluster.all())


def pytorch_job(name, pool):
    pods = []
    for rank in range(2):
        labels = {
            "training.kubeflow.org/job-name": name,
            "training.kubeflow.org/replica-type": "worker",
            "training.kubeflow.org/replica-index": str(rank),
        }
        pod = gang_pod(f"{name}-{rank}", pool, labels=labels, restartPolicy="Never")
        pod["metadata"]["ownerReferences"] = [
            owner_reference("kubeflow.org/v1", "PyTorchJob", name)
        ]
        pods.append(pod)
    workers = {"replicas": 2, "restartPolicy": "Never", "template": {"spec": pods[0]["spec"]}}
    spec = {"pytorchReplicaSpecs": {"Worker": workers}}
    return [api_object("kubeflow.org/v1", "PyTorchJob", name, "t", spec=spec), *pods]


def write_interrupted(workspace, path, job):
    """The scheduler was about to evict `train`, and its preemptor has gone since."""
    owner, *pods = job("train", "a")
    with (
        fake_cluster(workspace, [*pool_nodes("a", 2), owner]) as cluster,
        run_gang(workspace, NO_SETTINGS, cluster, "run"),
    ):
        start_pods(cluster, pods)
        evict(cluster, "train", "urgent", "a")
        kinds = {"Node", owner["kind"]}
        items = [
            item
            for item in cluster.before_first_eviction
            if item["kind"] in kinds or item["metadata"]["name"].startswith("train-")
        ]
    store_objects(path, items)


def scattered_service():
    """Each of two nodes has one replica of `chat`, which takes half of the node."""
    labels = {"app": "chat", "pod-template-hash": "abc"}
    pods = []
    for number in range(2):
        options = {"labels": dict(labels), "schedulerName": GANG_SCHEDULER, "priority": 1000}
        pod = bound_pod(f"chat-{number}", {GPU: "1"}, f"a{number}", **options)
        pod["metadata"]["ownerReferences"] = [owner_reference("apps/v1", "ReplicaSet", "chat-abc")]
        pods.append(pod)
    pod_spec = {key: value for key, value in pods[0]["spec"].items() if key != "nodeName"}
    spec = {
        "replicas": 2,
        "selector": {"matchLabels": {"app": "chat"}},
        "template": {"metadata": {"labels": labels}, "spec": pod_spec},
    }
    counts = ("replicas", "updatedReplicas", "readyReplicas", "availableReplicas")
    status = dict.fromkeys(counts, 2) | {"observedGeneration": 1}
    owner = api_object("apps/v1", "Deployment", "chat", "t", spec=spec, status=status)
    owner["metadata"]["generation"] = 1
    replica_set = api_object("apps/v1", "ReplicaSet", "chat-abc", "t", spec=spec, status=status)
    replica_set["metadata"]["ownerReferences"] = [owner_reference("apps/v1", "Deployment", "chat")]
    return [owner, replica_set, *pods]


def write_move(workspace, path):
    """A successor of `chat` loads, so that `train` gets its second node."""
    items = aged([*pool_nodes("a", 3), *scattered_service(), *indexed_job("train", "a", 2)], HOUR_S)
    with (
        fake_cluster(workspace, items) as cluster,
        run_gang(workspace, NO_SETTINGS, cluster, "run", "--move-replicas"),
    ):
        wait_for_text(cluster, "ConfigMap", GANG_STATUS, "Loading")
        store_objects(path, cluster.all())


@contextmanager
def run_cluster_api(workspace, cluster, *flags):
    endpoint = free_endpoint()
    command = [
        SPRINGTIDE,
        "autoscaler",
        "--cloud-provider=clusterapi",
        "--scan-interval=1s",
        *flags,
    ]
    command += ["--kubeconfig", cluster.kubeconfig, "--address", endpoint.address]
    with workspace.running(command, lambda: endpoint.get("/readyz").status == 200):
        yield endpoint


def machine_count(cluster):
    return cluster.get("MachineDeployment", "gpu")["spec"]["replicas"]


def write_own_instance(workspace, path):
    """The autoscaler has launched the first Machine of a group, which is no node yet."""
    api, capacity = f"{CLUSTER_API}/v1beta2", "capacity.cluster-autoscaler.kubernetes.io"
    reference = {"apiGroup": "infrastructure.example.com", "kind": "Template", "name": "gpu"}
    template = {"spec": {"clusterName": "c", "infrastructureRef": reference}}
    spec = {"clusterName": "c", "replicas": 0, "template": template}
    group = api_object(api, "MachineDeployment", "gpu", "t", spec=spec)
    group["metadata"]["annotations"] = {
        f"{CLUSTER_API}/cluster-api-autoscaler-node-group-min-size": "0",
        f"{CLUSTER_API}/cluster-api-autoscaler-node-group-max-size": "2",
        f"{capacity}/cpu": "8",
        f"{capacity}/memory": "32Gi",
    }
    machine = api_object(api, "Machine", "gpu-1", "t", spec={"providerID": "fake://gpu-1"})
    machine["metadata"]["labels"] = {
        f"{CLUSTER_API}/cluster-name": "c",
        f"{CLUSTER_API}/deployment-name": "gpu",
    }
    pod = pending_pod("waits", {"cpu": "4"})
    with fake_cluster(workspace, [group, pod]) as cluster, run_cluster_api(workspace, cluster):
        assert until(lambda: machine_count(cluster) == 1)
        cluster.put(machine)
        assert until(lambda: "fake://gpu-1" in autoscaler_status(cluster, "ownInstances"))
        cluster.delete(pod)
        store_objects(path, cluster.all())


@contextmanager
def run_members(workspace, cluster, **placeholders):
    """Run a member in each pod. They poll each other on one port, and refuse 127.0.0.1."""
    port = free_endpoint()
    with ExitStack() as stack:
        for pod in cluster.all("Pod"):
            peer = replace(port, host=pod["status"]["podIP"])
            values = {"KUBECONFIG": cluster.kubeconfig, "PEER": peer.address, **placeholders}
            values["MAIN"] = free_endpoint().address
            command = [SPRINGTIDE, "replicas", "run", "-n", "game", "--pod-ip", peer.host]
            command += ["--config", workspace.configure(FIXTURES, "member", **values)]
            command += ["--name", pod["metadata"]["name"]]
            stack.enter_context(
                workspace.running(command, lambda peer=peer: peer.get("/healthz").status == 200)
            )
        yield


def two_pods():
    pods = [deployment_pod(f"chat-{number}") for number in range(2)]
    for number, pod in enumerate(pods):
        pod["status"]["podIP"] = f"127.0.0.{number + 2}"
    return [*pods, deployment(2)]


def write_low_loads(workspace, path):
    """One of two pods would do, and the scale-down window of 30 minutes has begun."""
    with fake_cluster(workspace, two_pods()) as cluster, run_members(workspace, cluster):
        wait_for_text(cluster, "ConfigMap", "chat-hpa-status", "low_loads")
        store_objects(path, cluster.all())


def write_failing(workspace, path):
    """The servers were ready, and then stopped answering."""
    has_failed = Event()

    def respond(request):
        return request.reply(500) if has_failed.is_set() else stub.respond(request)

    with (
        fake_cluster(workspace, two_pods()) as cluster,
        serving(respond) as url,
        run_members(workspace, cluster, STUB=url),
    ):
        wait_for_text(cluster, "Pod", "chat-1", '"hpa_scaling_ready": "1"')
        has_failed.set()
        wait_for_text(cluster, "Pod", "chat-1", "isFailing")
        store_objects(path, cluster.all())


def mixed_nodes():
    labels = {"eks.amazonaws.com/nodegroup": "gpu"}
    return [
        ready_node(name, {GPU: "1"}, labels | {"node.kubernetes.io/instance-type": name})
        for name in INSTANCE_TYPES
    ]


def write_split_group(workspace, path):
    """The output of `groups` for an EKS group that keeps one node, and has two of two types."""
    group = {
        "nodegroupName": "gpu",
        "clusterName": "c",
        "instanceTypes": INSTANCE_TYPES,
        "scalingConfig": {"minSize": 1, "maxSize": 4, "desiredSize": 2},
    }
    described = workspace.new_path("nodegroup.json")
    described.write_text(json.dumps({"nodegroup": group}))
    nodes = workspace.list_file(mixed_nodes())
    write_json(path, workspace.report("groups", "-f", nodes, "-f", described)[1])


def write_budget(workspace, path):
    """A NodePool forbids disruptions for one hour a year, which is half a year away."""
    month = (int(timestamp()[5:7]) + 5) % 12 + 1
    budget = {"nodes": "0", "schedule": f"0 0 1 {month} *", "duration": "1h"}
    nodes = [*writers_0_7_0.shared_node("empty"), *writers_0_7_0.shared_node("full", 20000)]
    with fake_cluster(workspace, [writers_0_7_0.node_pool(budget), *nodes]) as cluster:
        write_snapshot(workspace, path, "--kubeconfig", cluster.kubeconfig, "--anonymize")


WRITERS = {
    "stored/evictions.cluster.json.gz": write_evictions,
    "stored/untracked.cluster.json.gz": partial(write_interrupted, job=tracked_job),
    "stored/suspended.cluster.json.gz": partial(write_interrupted, job=pytorch_job),
    "stored/move.cluster.json.gz": write_move,
    "stored/own-instance.cluster.json.gz": write_own_instance,
    "stored/drains.cluster.json.gz": writers_0_7_0.write_drains,
    "stored/low-loads.cluster.json.gz": write_low_loads,
    "stored/failing.cluster.json.gz": write_failing,
    "stored/split-group.json": write_split_group,
    "stored/budget.anonymised.json.gz": write_budget,
}
