"""Parts for the writers of a new release's stored data. The pods are in `harness/objects.py`."""

import json
import re

from tests.compat.harness.clock import timestamp
from tests.compat.harness.files import ROOT
from tests.compat.harness.objects import GPU


def api_object(api_version, kind, name, namespace=None, **fields):
    metadata = {"name": name, "uid": f"uid-{name}"}
    if namespace:
        metadata["namespace"] = namespace
    return {"apiVersion": api_version, "kind": kind, "metadata": metadata, **fields}


def ready_condition() -> dict:
    return {"type": "Ready", "status": "True", "lastTransitionTime": timestamp()}


def ready_node(name, allocatable, labels=None, annotations=None) -> dict:
    size = {"cpu": "24", "memory": "96Gi", "pods": "110"} | allocatable
    return {
        "apiVersion": "v1",
        "kind": "Node",
        "metadata": {
            "name": name,
            "labels": {"kubernetes.io/hostname": name} | (labels or {}),
            "annotations": annotations or {},
            "creationTimestamp": timestamp(age_s=3600),
        },
        "spec": {"providerID": f"fake://{name}"},
        "status": {"capacity": size, "allocatable": size, "conditions": [ready_condition()]},
    }


def kwok_node(pool, gpus=2) -> dict:
    labels = {"pool": pool, "springtide.io/kwok-group": pool}
    node = ready_node(f"{pool}-0", {GPU: str(gpus)} if gpus else {}, labels)
    node["spec"]["providerID"] = f"kwok:{pool}-0"
    return node


def start_new_nodes(cluster, missing_label=None) -> None:
    """Make them ready, as kwok does. A new node may also turn out to lack a label."""
    with cluster.changed:
        for node in cluster.all("Node"):
            if not node["status"].get("conditions"):
                node["status"]["conditions"] = [ready_condition()]
                node["metadata"]["labels"].pop(missing_label, None)
                cluster.put(node)


def autoscaler_status(cluster, key) -> str:
    config_map = cluster.get("ConfigMap", "cluster-autoscaler-status")
    return config_map["data"].get(key, "") if config_map else ""


def aged(items, age_s):
    """Return a copy in which every timestamp has this age."""
    return json.loads(re.sub(r"\d{4}-\d\d-\d\dT[\d:]{8}Z", timestamp(age_s), json.dumps(items)))


def write_snapshot(workspace, path, *arguments) -> None:
    """Run `snapshot` in the root of the repository."""
    done = workspace.springtide("snapshot", *arguments, "--output-file", path, cwd=ROOT)
    assert done.returncode == 0, done.stderr
