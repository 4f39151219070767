"""Volume claims in plans are evaluated, or reported as not evaluated."""

import json
from typing import Any

import pytest

from springtide.apps.plan.report import PlanReport
from springtide.apps.plan.run import PlanRequest, run
from springtide.wire.documents import decode
from springtide.wire.source import InputSource
from tests.support.fakes.clock import FirstRng, FixedClock

GROUPS = {
    "apiVersion": "springtide.io/v1alpha1",
    "kind": "NodeGroups",
    "groups": [{"name": "a", "maxSize": 5, "nodeSelector": {"matchLabels": {"zone": "a"}}}],
}
CLASS = {
    "apiVersion": "storage.k8s.io/v1",
    "kind": "StorageClass",
    "metadata": {"name": "fast"},
    "provisioner": "csi.example.com",
    "volumeBindingMode": "WaitForFirstConsumer",
}


def node(name: str, zone: str, pods: str = "10") -> dict[str, Any]:
    status = {"allocatable": {"cpu": "4", "memory": "8Gi", "pods": pods}}
    metadata = {"name": name, "labels": {"zone": zone, "kubernetes.io/hostname": name}}
    return {"apiVersion": "v1", "kind": "Node", "metadata": metadata, "status": status}


def pod(name: str, claim: str, on: str = "") -> dict[str, Any]:
    metadata = {"name": name, "namespace": "default", "uid": name}
    volume = {"name": "data", "persistentVolumeClaim": {"claimName": claim}}
    spec = {"nodeName": on, "volumes": [volume], "containers": [{"name": "main"}]}
    status = {"phase": "Running" if on else "Pending"}
    return {"apiVersion": "v1", "kind": "Pod", "metadata": metadata, "spec": spec, "status": status}


def claim(name: str, volume: str = "", mode: str = "ReadWriteOnce") -> dict[str, Any]:
    annotations = {"pv.kubernetes.io/bind-completed": "yes"} if volume else {}
    spec = {
        "accessModes": [mode],
        "storageClassName": "fast",
        "volumeName": volume,
        "resources": {"requests": {"storage": "1Gi"}},
    }
    return {
        "apiVersion": "v1",
        "kind": "PersistentVolumeClaim",
        "metadata": {"name": name, "namespace": "default", "annotations": annotations},
        "spec": spec,
    }


def volume(name: str, zone: str) -> dict[str, Any]:
    expression = {"key": "zone", "operator": "In", "values": [zone]}
    required = {"nodeSelectorTerms": [{"matchExpressions": [expression]}]}
    spec = {"storageClassName": "fast", "nodeAffinity": {"required": required}}
    return {
        "apiVersion": "v1",
        "kind": "PersistentVolume",
        "metadata": {"name": name},
        "spec": spec,
    }


def planned(*objects: dict[str, Any]) -> PlanReport:
    cluster = {"kind": "List", "apiVersion": "v1", "items": list(objects)}
    texts = [json.dumps(document).encode() for document in (cluster, GROUPS)]
    decoded = decode([InputSource(f"in-{index}.json", text) for index, text in enumerate(texts)])
    return run(decoded, PlanRequest(), clock=FixedClock(), rng=FirstRng())


def test_claims_are_not_evaluated_when_the_input_has_none() -> None:
    report = planned(node("n", "a"), pod("p", "data"))

    assert [(entry.pod, entry.node) for entry in report.fitting] == [("default/p", "n")]
    (skipped,) = report.not_evaluated
    assert (skipped.field, skipped.pods) == ("volumes.persistentVolumeClaim", 1)


@pytest.mark.parametrize(
    ("objects", "missing"),
    [
        ([claim("data", "pv"), CLASS], "no PersistentVolume object"),
        ([claim("data", "pv"), volume("pv", "a")], "no StorageClass object"),
        ([claim("data", "pv")], "no PersistentVolume and no StorageClass object"),
    ],
)
def test_claims_are_not_evaluated_without_their_volumes_or_classes(
    objects: list[dict[str, Any]], missing: str
) -> None:
    report = planned(node("n", "a"), pod("p", "data"), *objects)

    assert len(report.fitting) == 1
    assert [entry.field for entry in report.not_evaluated] == ["volumes.persistentVolumeClaim"]
    problem, incomplete = report.problems
    assert incomplete.is_blocking
    assert missing in problem.message


def test_a_bound_volume_keeps_the_pod_in_its_zone() -> None:
    report = planned(
        node("n", "a"), pod("p", "data"), claim("data", "pv"), volume("pv", "b"), CLASS
    )

    (stuck,) = report.stuck
    reason = "node(s) didn't match PersistentVolume's node affinity"
    assert stuck.message == (
        f"0/1 nodes are available: 1 {reason}. "
        "preemption: 0/1 nodes are available: 1 Preemption is not helpful for scheduling."
    )
    assert [entry.reason for entry in stuck.groups] == [reason]
    assert report.not_evaluated == ()


def test_wait_for_first_consumer_claim_allows_a_scale_up() -> None:
    full = [node("n", "a", pods="1"), pod("old", "old", on="n"), claim("old", "pv")]

    report = planned(*full, volume("pv", "a"), pod("p", "data"), claim("data"), CLASS)

    assert report.is_satisfied
    assert [len(entry.nodes) for entry in report.groups] == [1]


def test_only_one_of_two_pods_gets_a_read_write_once_pod_claim() -> None:
    objects = [pod("first", "data"), pod("second", "data"), CLASS]

    report = planned(node("n", "a"), *objects, claim("data", mode="ReadWriteOncePod"))

    assert [entry.pod for entry in report.fitting] == ["default/first"]
    assert [entry.pods for entry in report.stuck] == [("default/second",)]
    assert "already in-use by another pod" in report.stuck[0].message


def test_read_write_once_pod_claim_is_not_used_twice_on_new_nodes() -> None:
    full = [node("n", "a", pods="1"), pod("old", "old", on="n"), claim("old")]
    objects = [pod("first", "data"), pod("second", "data"), CLASS]

    report = planned(*full, *objects, claim("data", mode="ReadWriteOncePod"))

    assert [entry.pods for entry in report.stuck] == [("default/second",)]
    assert [len(entry.nodes) for entry in report.groups] == [1]


def test_pods_that_write_to_one_disk_get_a_new_node_each() -> None:
    disk = {"name": "data", "iscsi": {"iqn": "iqn.2001-04.com.example:a"}}
    pending = [pod(name, "unused") for name in ("first", "second")]
    for manifest in pending:
        manifest["spec"]["volumes"] = [disk]
        manifest["spec"]["containers"] = [{"name": "main", "resources": {"requests": {"cpu": "1"}}}]
    full = pod("old", "unused", on="n")
    full["spec"]["containers"] = [{"name": "main", "resources": {"requests": {"cpu": "4"}}}]

    report = planned(node("n", "a"), full, *pending)

    assert report.is_satisfied
    assert [len(entry.nodes) for entry in report.groups] == [2]
