"""Anonymising keeps the causes that reports name, without private text and without a marker."""

import json

import pytest

from springtide.cli.main import run
from springtide.wire.snapshot_marker import time_object

KUEUE = "kueue.x-k8s.io/v1beta2"
POOL = {"karpenter.sh/nodepool": "acme-pool"}
RESOURCES = {"cpu": "8", "memory": "8Gi", "pods": "9"}


def api_object(version, kind, name, **fields):
    metadata = {"name": name, "uid": f"uid-{name}", **fields.pop("metadata", {})}
    return {"apiVersion": version, "kind": kind, "metadata": metadata, **fields}


def node(name):
    labels = {"kubernetes.io/hostname": name, **POOL}
    status = {"allocatable": RESOURCES, "conditions": [{"type": "Ready", "status": "True"}]}
    return api_object("v1", "Node", name, metadata={"labels": labels}, status=status)


def pod(*, cpu="1", metadata=None, status=None, **spec):
    resources = {"requests": {"cpu": cpu}}
    ports = [{"name": "acme", "containerPort": 80}]
    containers = [{"name": "acme", "image": "acme", "resources": resources, "ports": ports}]
    spec = {"containers": containers, **spec}
    return api_object(
        "v1", "Pod", "acme-0", metadata=metadata or {}, spec=spec, status=status or {}
    )


def node_pool(*, budgets=(), conditions=(), **policy):
    spec = {
        "disruption": {"budgets": list(budgets), **policy},
        "template": {"spec": {"requirements": []}},
    }
    status = {"conditions": list(conditions)}
    return api_object("karpenter.sh/v1", "NodePool", "acme-pool", spec=spec, status=status)


def rejected(message):
    condition = {"type": "PodScheduled", "status": "False", "reason": "Unschedulable"}
    return pod(status={"phase": "Pending", "conditions": [{**condition, "message": message}]})


def namespace(level):
    labels = {"pod-security.kubernetes.io/enforce": level}
    return api_object("v1", "Namespace", "default", metadata={"labels": labels})


NEW = {"uid": ""}
NOT_READY = {"type": "Ready", "status": "False", "reason": "acme", "message": "acme"}
GROUPS = {
    "apiVersion": "springtide.io/v1alpha1",
    "kind": "NodeGroups",
    "groups": [{"name": "acme", "nodeSelector": {"matchLabels": POOL}, "maxSize": 9}],
}
QUOTA = {
    "coveredResources": ["cpu"],
    "flavors": [{"name": "acme", "resources": [{"name": "cpu", "nominalQuota": "2"}]}],
}
WAITING = {"name": "acme", "state": {"waiting": {"reason": "ImagePullBackOff", "message": "acme"}}}
BUSY = api_object("v1", "Pod", "acme-busy", spec=pod(cpu="8", nodeName="acme-1")["spec"])

CASES = {
    "pod security": ("plan", [namespace("baseline"), pod(metadata=NEW, hostPID=True)], 1, "hostPID"),
    "valid manifest": ("plan", [namespace("baseline"), pod(metadata=NEW)], 0, "already fits"),
    "limit range": (
        "plan",
        [api_object("v1", "LimitRange", "acme",
                    spec={"limits": [{"type": "Container", "min": {"cpu": "2"}}]}),
         pod(metadata=NEW)],
        1, "LimitRange",
    ),
    "empty list": (
        "plan",
        [{"apiVersion": "node.k8s.io/v1", "kind": "RuntimeClassList", "items": []},
         pod(metadata=NEW, runtimeClassName="acme")],
        1, "does not exist",
    ),
    "kueue quota": (
        "plan",
        [api_object(KUEUE, "ClusterQueue", "acme-all", spec={"namespaceSelector": {}, "resourceGroups": [QUOTA]}),
         api_object(KUEUE, "LocalQueue", "acme", spec={"clusterQueue": "acme-all"}),
         pod(cpu="4", metadata={"labels": {"kueue.x-k8s.io/queue-name": "acme"}},
             schedulingGates=[{"name": "kueue.x-k8s.io/admission"}])],
        1, "has at most 2 cpu",
    ),
    "gpu fraction": ("plan", [pod(metadata={"annotations": {"gpu-fraction": "0.5"}})], 1, "gpu-fraction"),
    "rejection": ("plan", [rejected("0/1 nodes are available: acme")], 1, "its scheduler reports"),
    "outdated rejection": ("plan", [node("acme-2"), rejected("0/1 nodes are available: acme")], 0, "already fits"),
    "waiting container": (
        "why default/acme-0",
        [pod(nodeName="acme-1", status={"phase": "Pending", "containerStatuses": [WAITING]})],
        1, "ImagePullBackOff",
    ),
    "unknown manifest": (
        "plan", [api_object("acme.com/v1", "Acme", "acme", metadata=NEW, spec={"acme": 1})], 1, "Incomplete",
    ),
    "provisioning request": (
        "plan", [api_object("autoscaling.x-k8s.io/v1", "ProvisioningRequest", "acme")], 1, "ProvisioningRequest",
    ),
    "failing pool": ("plan", [BUSY, pod(), node_pool(conditions=[NOT_READY])], 1, "is pending"),
    "failing pool of a group": ("plan", [BUSY, pod(), GROUPS, node_pool(conditions=[NOT_READY])], 1, "is pending"),
    "zero budget": ("consolidate", [BUSY, node("acme-2"), node_pool(budgets=[{"nodes": "0"}])], 0, "budget"),
    "scheduled budget": (
        "consolidate",
        [BUSY, node("acme-2"), time_object(1_800_000_000),
         node_pool(budgets=[{"nodes": "0", "schedule": "0 7 * * mon-fri", "duration": "8h"}])],
        0, "2027-01-15T15:00:00Z",
    ),
    "never consolidated": ("consolidate", [BUSY, node("acme-2"), node_pool(consolidateAfter="Never")], 0, "Never"),
}  # fmt: skip


@pytest.mark.sampled
@pytest.mark.parametrize("case", CASES)
def test_the_result_and_its_cause_survive(case, tmp_path, capsys):
    command, objects, code, cause = CASES[case]
    original, saved = tmp_path / "input.json", tmp_path / "saved.json"
    original.write_text(json.dumps([node("acme-1"), *objects]))
    assert run(["snapshot", str(original), "--anonymize", "--output-file", str(saved)]) == 0
    items = json.loads(saved.read_text())["items"]
    pod_name = next((obj["metadata"]["name"] for obj in items if obj["kind"] == "Pod"), "")

    for path, name in ((original, "acme-0"), (saved, pod_name)):
        assert run([*command.replace("acme-0", name).split(), "-f", str(path)]) == code
        assert cause in capsys.readouterr().out
    assert "acme" not in saved.read_text().lower()
    assert "SnapshotLosses" not in saved.read_text()
