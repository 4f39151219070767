"""The scenarios in which 0.6.0 wrote its stored data."""

import json
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, contextmanager
from functools import partial

from tests.compat.freezing import writers_0_5_0
from tests.compat.freezing.anonymized_0_5_0 import write_anonymized
from tests.compat.freezing.builders import api_object, ready_node
from tests.compat.freezing.writers_0_5_0 import GANG_SCHEDULER, deployment_pod, wait_for_text
from tests.compat.harness.autoscaler import COMPANION_STATUS, run_companion, settle
from tests.compat.harness.clock import timestamp, until
from tests.compat.harness.fake_cluster import fake_cluster
from tests.compat.harness.files import fixtures_of, read_json, write_json
from tests.compat.harness.loopback import serving
from tests.compat.harness.objects import (
    GPU,
    bound_pod,
    name_of,
    owner_reference,
    pending_pod,
    shared_gpu_pod,
    without,
)
from tests.compat.harness.servers import run_gang
from tests.compat.harness.sidecars import round_of, run_light_with, run_member, status_of
from tests.compat.harness.stored_clusters import store_objects, stored_objects, without_fields

FIXTURES = fixtures_of("0.6.0")
EARLIER_CONFIGS = writers_0_5_0.FIXTURES
"""The members and the gang scheduler start from the configurations of 0.5.0."""
ANCHOR = "springtide.io/anchor-of"
AVOIDED_CARDS = "springtide.io/avoided-cards"
AVOIDED_TYPES = "nvidia.com/nouse-gputype"
CHECKPOINT = "springtide.io/last-checkpoint"
DRAINED_AT = "springtide.io/drained-at"
FILLER = "springtide.io/filler-of"
MIG_STATE = "nvidia.com/mig.config.state"
NEVER_COUNTED = "springtide.io/never-counted"
WORK_LEFT = "springtide.io/work-left"
GANG_CACHE = "springtide-gang-cache"
GANG_STATUS = "springtide-gang-status"
HOUR_S = 3600
REQUESTS_LEFT = 421737
"""No other number on a page is this one."""
INJECT = "replicas inject --image sidecar:1"
INJECT_FLAGS = {
    "proxy": "--proxy",
    "observing": "--proxy --config configs/observe.yaml",
    "self-draining": "--server vllm",
    "signalling": "--server nim",
}
"""By the name of the stored output."""


def write_injected(workspace, path, name):
    source = "nim" if name == "signalling" else "chat"
    case = f"{INJECT} -f inputs/{source}.yaml {INJECT_FLAGS[name]}"
    write_json(path, workspace.report(*case.split(), cwd=FIXTURES)[1])


def start_deletion(cluster, name):
    with cluster.changed:
        pod = cluster.get("Pod", name)
        pod["metadata"]["deletionTimestamp"] = timestamp(age_s=-HOUR_S)
        cluster.put(pod)


def respond_with_gauges(request):
    request.reply(200)
    request.wfile.write(f"idle 0\nbusy {REQUESTS_LEFT}\n".encode())


def write_sidecar_marks(workspace, path):
    """The pages of `probed` and `unprobed` lack the gauge. `drained` and `draining` are deleted."""
    gauges = {"probed": "absent", "unprobed": "absent", "drained": "idle", "draining": "busy"}
    pods = {name: deployment_pod(name) for name in gauges}
    for name, pod in pods.items():
        pod["metadata"]["ownerReferences"] = [
            owner_reference("apps/v1", "ReplicaSet", f"{name}-abc")
        ]
        if name != "unprobed":
            pod["spec"]["containers"][0]["readinessProbe"] = {"tcpSocket": {"port": 8000}}
        sidecar = {"name": "springtide", "image": "sidecar:1", "args": ["replicas", "run"]}
        pod["spec"]["containers"].append(sidecar)
        status = pod["status"]["containerStatuses"]
        status.append(status[0] | {"name": "springtide"})
    with ExitStack() as stack:
        cluster = stack.enter_context(
            fake_cluster(workspace, [ready_node("n", {}), *pods.values()])
        )
        url = stack.enter_context(serving(respond_with_gauges))
        hooks = stack.enter_context(ThreadPoolExecutor())
        sidecars = {}
        for name, gauge in gauges.items():
            flags = ["--metrics-url", f"{url}/metrics", "--gauge", gauge]
            sidecars[name] = stack.enter_context(run_light_with(workspace, cluster, name, *flags))
        # The mark takes a minute, and so may take longer than one wait.
        until(lambda: NEVER_COUNTED in json.dumps(cluster.get("Pod", "probed")))
        wait_for_text(cluster, "Pod", "probed", "v1/ready/")
        wait_for_text(cluster, "Pod", "unprobed", "v1/unprobed/")
        for name, mark in (("drained", DRAINED_AT), ("draining", WORK_LEFT)):
            start_deletion(cluster, name)
            hooks.submit(sidecars[name].get, "/hpa/prestop?timeout=900")
            wait_for_text(cluster, "Pod", name, mark)
        store_objects(path, cluster.all())


def deployment(replicas):
    return api_object("apps/v1", "Deployment", "chat", "game", spec={"replicas": replicas})


def replica_status(cluster):
    return json.loads(cluster.get("ConfigMap", "chat-hpa-status")["data"]["status"])


def write_deployment(workspace, path):
    """A Deployment has one of its three pods, and is ordered to one. Its HPA has yet to follow."""
    with (
        fake_cluster(workspace, [deployment_pod("chat-0"), deployment(3)]) as cluster,
        run_member(workspace, EARLIER_CONFIGS, cluster, 0) as leader,
    ):
        assert until(lambda: status_of(leader)["leader"] and round_of(leader))
        order = {"replicas": 1, "force": True}
        assert until(lambda: leader.post("/v1/replicas", order).status == 200)
        assert until(lambda: round_of(leader).get("current") == 1), round_of(leader)
        assert replica_status(cluster)["workload_replicas"] == 3
        store_objects(path, without(cluster.all(), "chat"))


def gang_pod(name, pool, **options):
    selector = {"pool": pool}
    pod = pending_pod(
        name, {GPU: "2"}, schedulerName=GANG_SCHEDULER, nodeSelector=selector, **options
    )
    pod["status"]["conditions"] = []
    return pod


def indexed_job(name, pool, size):
    """Return the Job and then its pods, each of which needs a whole node."""
    pods = []
    for rank in range(size):
        index = {"batch.kubernetes.io/job-completion-index": str(rank)}
        pod = gang_pod(f"{name}-{rank}", pool, labels=index, annotations=dict(index))
        pod["metadata"]["ownerReferences"] = [owner_reference("batch/v1", "Job", name)]
        pod["metadata"]["creationTimestamp"] = timestamp()
        pods.append(pod)
    template = {"spec": pods[0]["spec"] | {"restartPolicy": "Never"}}
    spec = {"completionMode": "Indexed", "completions": size, "parallelism": size}
    return [api_object("batch/v1", "Job", name, "t", spec=spec | {"template": template}), *pods]


def pool_nodes(pool, count):
    return [ready_node(f"{pool}{number}", {GPU: "2"}, {"pool": pool}) for number in range(count)]


def start_pods(cluster, items):
    with cluster.changed:
        for item in items:
            cluster.put(item)
    for item in items:
        if item["kind"] == "Pod":
            wait_for_text(cluster, "Pod", name_of(item), "Running")


def evict(cluster, victim, preemptor, pool):
    start_pods(cluster, [gang_pod(preemptor, pool, priority=1000)])
    assert until(lambda: not any(cluster.get("Pod", f"{victim}-{rank}") for rank in range(2)))


def write_gangs(workspace, path):
    """In the pool `a`, `small` runs again beside `large`, after four evictions in a row.

    In the pool `b`, `absent` was evicted for `urgent`, and has no pods yet. One node is free.
    """
    with (
        fake_cluster(workspace, [*pool_nodes("a", 5), *pool_nodes("b", 2)]) as cluster,
        run_gang(workspace, EARLIER_CONFIGS, cluster, "run"),
    ):
        start_pods(cluster, [*indexed_job("small", "a", 2), *indexed_job("large", "a", 3)])
        for streak in range(1, 5):
            evict(cluster, "small", f"peak-{streak}", "a")
            wait_for_text(cluster, "ConfigMap", GANG_CACHE, f'streak\\":{streak}')
            cluster.delete(cluster.get("Pod", f"peak-{streak}"))
            start_pods(cluster, indexed_job("small", "a", 2)[1:])
            assert until(lambda: "evictedFor" not in str(cluster.get("ConfigMap", GANG_CACHE)))
        start_pods(cluster, indexed_job("absent", "b", 2))
        evict(cluster, "absent", "urgent", "b")
        for name in (GANG_CACHE, GANG_STATUS):
            wait_for_text(cluster, "ConfigMap", name, 'isStopped\\":true')
        store_objects(path, cluster.all())


def checkpointed_jobs():
    """`old` has two pods, which have just saved ten hours of work. `young` has one of two hours."""
    items = [*pool_nodes("a", 3), gang_pod("peak", "a", priority=1000)]
    nodes = iter(("a0", "a1", "a2"))
    for name, size, hours in (("old", 2, 10), ("young", 1, 2)):
        job, *pods = indexed_job(name, "a", size)
        for pod in pods:
            started = timestamp(hours * HOUR_S)
            pod["metadata"]["creationTimestamp"] = started
            pod["spec"]["nodeName"] = next(nodes)
            pod["status"] = bound_pod("any", {}, "any")["status"] | {"startTime": started}
        if name == "old":
            pods[0]["metadata"]["annotations"][CHECKPOINT] = timestamp(60)
        items += [job, *pods]
    return items


def write_checkpoint(workspace, path):
    """`gang plan` takes the time from the machine, so the snapshot's times must be movable."""
    snapshot = workspace.new_path("snapshot.json.gz")
    write_anonymized(workspace, snapshot, checkpointed_jobs())
    store_objects(path, read_json(snapshot)["items"])


def write_failed_mig(workspace, path):
    """A pod waits for the instances into which a node's GPU could not be divided."""
    labels = {"nvidia.com/mig.config": "all-1g.10gb", MIG_STATE: "failed"}
    labels |= {"nvidia.com/mig.strategy": "mixed", "nvidia.com/gpu.present": "true"}
    pod = pending_pod("waits", {"nvidia.com/mig-1g.10gb": "1"})
    write_anonymized(workspace, path, [ready_node("n", {GPU: "1"}, labels), pod])


@contextmanager
def run_placeholder(workspace, cluster, *flags):
    defaults = (FIXTURES / "configs/placeholder-defaults.json").read_text()
    flags += ("--cloud-config", FIXTURES / "configs/placeholder.yaml")
    flags += ("-f", FIXTURES / "configs/companion-groups.yaml")
    variables = [f"SPRINGTIDE_PLACEHOLDER_DEFAULTS={defaults}"]
    with run_companion(workspace, cluster, "placeholder", *flags, variables=variables) as endpoint:
        yield endpoint


def whole_card_pod(name, group):
    return shared_gpu_pod(name, 20000, nodeSelector={"pool": group})


def node_without_cards(group, age_s):
    labels = {"pool": group, "eks.amazonaws.com/nodegroup": group.partition("-")[0], "card": "l4"}
    node = ready_node(f"{group}-0", {}, labels)
    node["metadata"]["creationTimestamp"] = timestamp(age_s)
    return node


def write_companion(workspace, path):
    """A companion of Cluster Autoscaler has three things under way.

    The pod `small`, whose owner avoids V100, also avoids the card that is planned for `large`.
    A node of `slow` waits for its card, and a placeholder for a second node. The node of `broken-a`
    never got its card, which pauses the pool that it shares with `broken-b`. That node has gone.
    """
    mixed = {"nodeSelector": {"cards": "mixed"}}
    items = [
        api_object("rbac.authorization.k8s.io/v1", "ClusterRole", "placeholders"),
        shared_gpu_pod("small", 14000, annotations={AVOIDED_TYPES: "V100"}, **mixed),
        shared_gpu_pod("large", 70000, **mixed),
        node_without_cards("slow", 0),
        node_without_cards("broken-a", 15 * 60 - 30),
        *(whole_card_pod(f"slow-{number}", "slow") for number in range(2)),
    ]
    flags = ["--initial-node-group-backoff-duration=30m", "--max-node-startup-time=15m"]
    with (
        fake_cluster(workspace, items) as cluster,
        run_placeholder(workspace, cluster, *flags) as autoscaler,
    ):
        wait_for_text(cluster, "Pod", "small", AVOIDED_CARDS)
        assert until(lambda: FILLER in json.dumps(cluster.all("Pod")))
        wait_for_text(cluster, "ConfigMap", COMPANION_STATUS, "poolFailures")
        cluster.delete(cluster.get("Node", "broken-a-0"))
        settle(autoscaler, lambda: True)
        store_objects(path, cluster.all())


def steered_pod():
    """The stored pod `small`, and a node whose only card it has been told to avoid."""
    (pod,) = (item for item in stored_objects(FIXTURES, "companion") if name_of(item) == "small")
    card = {"id": "GPU-0", "count": 10, "devmem": 81920, "devcore": 100, "health": True}
    cards = json.dumps([card | {"type": "NVIDIA A100", "mode": "hami-core"}])
    annotations = {"hami.io/node-nvidia-register": cards}
    return [pod, ready_node("n", {GPU: "10"}, {"cards": "mixed"}, annotations)]


def write_steered_pod(workspace, path):
    write_anonymized(workspace, path, steered_pod())


def write_node_pool(workspace, path):
    """An empty NodePool without limits has one type with one GPU, which its node class divides."""
    types = {"key": "node.kubernetes.io/instance-type", "operator": "In", "values": ["g5.xlarge"]}
    reference = {"group": "karpenter.k8s.aws", "kind": "EC2NodeClass", "name": "sliced"}
    spec = {"template": {"spec": {"nodeClassRef": reference, "requirements": [types]}}}
    settings = '[settings.kubelet-device-plugins.nvidia]\ndevice-sharing-strategy = "time-slicing"'
    node_class = {"amiSelectorTerms": [{"alias": "bottlerocket@latest"}], "userData": settings}
    items = [
        api_object("karpenter.sh/v1", "NodePool", "gpu", spec=spec),
        api_object("karpenter.k8s.aws/v1", "EC2NodeClass", "sliced", spec=node_class),
    ]
    with fake_cluster(workspace, items) as cluster, run_companion(workspace, cluster, "karpenter"):
        wait_for_text(cluster, "ConfigMap", COMPANION_STATUS, "estimated")
        store_objects(path, cluster.all())


def write_groups(workspace, path):
    """The output of `groups` for that NodePool and a companion that has published no groups."""
    items = without_fields(stored_objects(FIXTURES, "node-pool"), "groups")
    with fake_cluster(workspace, items) as cluster:
        write_json(path, workspace.report("groups", "--kubeconfig", cluster.kubeconfig)[1])


WRITERS = {
    **{
        f"stored/injected-{name}.json.gz": partial(write_injected, name=name)
        for name in INJECT_FLAGS
    },
    "stored/sidecar-marks.cluster.json.gz": write_sidecar_marks,
    "stored/deployment.cluster.json.gz": write_deployment,
    "stored/gangs.cluster.json.gz": write_gangs,
    "stored/checkpoint.anonymised.cluster.json.gz": write_checkpoint,
    "stored/failed-mig.anonymised.json.gz": write_failed_mig,
    "stored/companion.cluster.json.gz": write_companion,
    "stored/steered-pod.anonymised.json.gz": write_steered_pod,
    "stored/node-pool.cluster.json.gz": write_node_pool,
    "stored/groups.json": write_groups,
}
