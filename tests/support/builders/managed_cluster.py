"""A managed cluster of 300 nodes with long names, on which four jobs wait for different reasons."""

from tests.support.builders.queued_jobs import GPU, api_object, pod_spec

POOL = "eks.amazonaws.com/nodegroup"
CREATED = "2027-01-15T06:00:00Z"
_POOLS = {
    "h100-reserved": (48, "p5.48xlarge", 8, "NVIDIA-H100-80GB-HBM3"),
    "a100": (36, "p4d.24xlarge", 8, "NVIDIA-A100-SXM4-40GB"),
    "inference-l40s": (72, "g6e.12xlarge", 4, "NVIDIA-L40S"),
    "cpu-batch": (144, "m6i.8xlarge", 0, ""),
}


def _node(name, pool):
    _, instance_type, gpus, product = _POOLS[pool]
    labels = {POOL: pool, "node.kubernetes.io/instance-type": instance_type}
    amounts = {"cpu": "32", "memory": "128Gi", "pods": "110"}
    if gpus:
        labels[f"{GPU}.product"], amounts[GPU] = product, str(gpus)
    ready = [{"type": "Ready", "status": "True"}]
    status = {"capacity": amounts, "allocatable": dict(amounts), "conditions": ready}
    return api_object("v1", "Node", name, status=status, labels=labels)


def _pod(workload, index, gpus, pool, node=""):
    kind, namespace, name = workload.split("/")
    owner = {"kind": kind, "name": name, "uid": f"uid-{name}", "controller": True}
    return api_object(
        "v1",
        "Pod",
        f"{name}-{index}",
        pod_spec(gpus, nodeName=node, nodeSelector={POOL: pool}),
        {"phase": "Running" if node else "Pending"},
        namespace=namespace,
        uid=f"uid-{name}-{index}",
        creationTimestamp=CREATED,
        ownerReferences=[owner],
    )


def managed_cluster():
    nodes, pods = [], []
    for subnet, (pool, (count, _, gpus, _)) in enumerate(_POOLS.items(), start=100):
        for host in range(count):
            name = f"ip-10-40-{subnet}-{100 + host}.eu-west-1.compute.internal"
            nodes.append(_node(name, pool))
            if gpus and len(nodes) > 2:
                owner = f"StatefulSet/research-sandbox/sweep-{pool}"
                pods.append(_pod(owner, host, 2 + host % (gpus - 1), pool, name))
    nodes[0]["spec"]["unschedulable"] = True
    nodes[1]["status"]["allocatable"][GPU] = "7"
    for workload, count, gpus, pool in (
        ("Job/foundation-models/mixtral-finetune-0413", 8, 8, "h100-reserved"),
        ("Job/vision/segment-anything-eval", 2, 16, "a100"),
        ("StatefulSet/recsys/two-tower-retrieval", 3, 1, "inference-l4"),
        ("StatefulSet/serving-prod/vllm-qwen-72b", 12, 4, "inference-l40s"),
    ):
        pods += (_pod(workload, index, gpus, pool) for index in range(count))
    return [*nodes, *pods]
