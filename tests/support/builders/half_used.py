"""Two priced GPU nodes, either of which could hold the pods of both."""

GPU = "nvidia.com/gpu"
CREATED = "2020-01-01T00:00:00Z"


def node(name, pool_label="eks.amazonaws.com/nodegroup"):
    labels = {pool_label: "gpu", "node.kubernetes.io/instance-type": "g5.12xlarge"}
    amounts = {"cpu": "48", "memory": "180Gi", "pods": "110", GPU: "4"}
    ready = [{"type": "Ready", "status": "True"}]
    return {
        "kind": "Node",
        "metadata": {"name": name, "uid": name, "creationTimestamp": CREATED, "labels": labels},
        "status": {"capacity": amounts, "allocatable": amounts, "conditions": ready},
    }


def pod(name, node_name="", gpus=1, owner="ReplicaSet"):
    reference = {"apiVersion": "apps/v1", "kind": owner, "name": name, "uid": f"of-{name}"}
    metadata = {"name": name, "namespace": "ml", "uid": name, "creationTimestamp": CREATED}
    container = {"name": "main", "resources": {"limits": {GPU: str(gpus)}}}
    return {
        "kind": "Pod",
        "metadata": {**metadata, "ownerReferences": [{**reference, "controller": True}]},
        "spec": {"containers": [container], "nodeName": node_name},
        "status": {"phase": "Running" if node_name else "Pending"},
    }


HALF_USED = [node("a"), node("b"), pod("one", "a"), pod("two", "b")]
