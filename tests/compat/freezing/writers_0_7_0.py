"""The scenarios in which 0.7.0 wrote its stored data."""

import json

from tests.compat.freezing import writers_0_6_0
from tests.compat.freezing.builders import api_object, ready_node
from tests.compat.freezing.writers_0_5_0 import wait_for_text
from tests.compat.freezing.writers_0_6_0 import (
    EARLIER_CONFIGS,
    GANG_CACHE,
    GANG_STATUS,
    INJECT,
    evict,
    indexed_job,
    pool_nodes,
    start_pods,
)
from tests.compat.harness.autoscaler import COMPANION_STATUS, run_companion
from tests.compat.harness.fake_cluster import fake_cluster
from tests.compat.harness.files import fixtures_of, write_json
from tests.compat.harness.objects import GPU, bound_pod, owner_reference
from tests.compat.harness.servers import run_gang
from tests.compat.harness.stored_clusters import store_objects

FIXTURES = fixtures_of("0.7.0")
CHAT = writers_0_6_0.FIXTURES / "inputs/chat.yaml"
TARGET_LOAD = "--server vllm --target-load 2 --min 1 --max 8"
CARD_MIB = 20000
DRAIN_FLAGS = ("--scale-down-in-companion-mode", "--scale-down-gpu-utilization-threshold=0.5")


def write_injected(workspace, path):
    write_json(path, workspace.report(*f"{INJECT} {TARGET_LOAD}".split(), "-f", CHAT)[1])


def wait_for_records(cluster, text):
    for name in (GANG_CACHE, GANG_STATUS):
        wait_for_text(cluster, "ConfigMap", name, text)


def write_gangs(workspace, path):
    """In the pool `a`, `short` has lost a rank. In the pool `b`, `absent` would fit again.

    Neither has its new pods yet. The scheduler has no settings, and so no `return-hold`.
    """
    with (
        fake_cluster(workspace, [*pool_nodes("a", 3), *pool_nodes("b", 2)]) as cluster,
        run_gang(workspace, FIXTURES, cluster, "run"),
    ):
        start_pods(cluster, [*indexed_job("short", "a", 3), *indexed_job("absent", "b", 2)])
        evict(cluster, "absent", "urgent", "b")
        cluster.delete(cluster.get("Pod", "urgent"))
        cluster.delete(cluster.get("Pod", "short-2"))
        wait_for_records(cluster, r"places\":[\"b0\",\"b1\"]")
        wait_for_records(cluster, 'kept\\":')
        store_objects(path, cluster.all())


def write_ended_hold(workspace, path):
    """`absent` was evicted with a hold, and came back with pods that no node takes."""
    with (
        fake_cluster(workspace, pool_nodes("b", 2)) as cluster,
        run_gang(workspace, EARLIER_CONFIGS, cluster, "run"),
    ):
        start_pods(cluster, indexed_job("absent", "b", 2))
        evict(cluster, "absent", "urgent", "b")
        for pod in indexed_job("absent", "no-such-pool", 2)[1:]:
            cluster.put(pod)
        wait_for_records(cluster, 'isReleased\\":true')
        store_objects(path, cluster.all())


def shared_node(name, *shares_mib, is_drifted=False):
    """Return a node of Karpenter with one of HAMi's cards, its NodeClaim and its pods."""
    card = {"id": f"GPU-{name}", "count": 10, "devmem": CARD_MIB, "devcore": 100, "health": True}
    cards = json.dumps([card | {"type": "NVIDIA A10G", "mode": "hami-core"}])
    labels = {"karpenter.sh/nodepool": "gpu", "node.kubernetes.io/instance-type": "g5.xlarge"}
    node = ready_node(name, {GPU: "10"}, labels, {"hami.io/node-nvidia-register": cards})
    status = {"providerID": node["spec"]["providerID"], "nodeName": name}
    status["conditions"] = [{"type": "Drifted", "status": str(is_drifted)}]
    claim = api_object("karpenter.sh/v1", "NodeClaim", f"claim-{name}", status=status)
    claim["metadata"]["labels"] = labels
    items = [node, claim]
    for number, mib in enumerate(shares_mib):
        devices = {"hami.io/vgpu-devices-allocated": f"{card['id']},NVIDIA,{mib},0:;"}
        annotations = devices | {"hami.io/vgpu-node": name}
        limits = {GPU: "1", "nvidia.com/gpumem": str(mib)}
        pod = bound_pod(f"{name}-{number}", limits, name, annotations=annotations)
        pod["metadata"]["ownerReferences"] = [owner_reference("apps/v1", "ReplicaSet", name)]
        items.append(pod)
    return items


def node_pool(budget):
    types = {"key": "node.kubernetes.io/instance-type", "operator": "In", "values": ["g5.xlarge"]}
    reference = {"group": "karpenter.k8s.aws", "kind": "EC2NodeClass", "name": "default"}
    spec = {
        "template": {"spec": {"nodeClassRef": reference, "requirements": [types]}},
        "disruption": {"budgets": [budget]},
    }
    return api_object("karpenter.sh/v1", "NodePool", "gpu", spec=spec)


def write_drains(workspace, path):
    """A companion with drains may disrupt no node.

    The pods of `drifted` fit on the others, but each node is 60% full, which is above the threshold.
    """
    items = [
        node_pool({"nodes": "0"}),
        *shared_node("drifted", 6000, 6000, is_drifted=True),
        *shared_node("first", 12000),
        *shared_node("second", 12000),
    ]
    with (
        fake_cluster(workspace, items) as cluster,
        run_companion(workspace, cluster, "karpenter", *DRAIN_FLAGS),
    ):
        for text in ("driftedNodes", 'scaleDown\\":{'):
            wait_for_text(cluster, "ConfigMap", COMPANION_STATUS, text)
        store_objects(path, cluster.all())


WRITERS = {
    "stored/injected-leader.json.gz": write_injected,
    "stored/gangs.cluster.json.gz": write_gangs,
    "stored/ended-hold.cluster.json.gz": write_ended_hold,
    "stored/drains.cluster.json.gz": write_drains,
}
