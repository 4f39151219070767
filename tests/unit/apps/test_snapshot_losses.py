"""A snapshot marks the pods whose results it may have changed, and no others."""

import json

import pytest

from springtide.apps.snapshot import SnapshotOptions, run
from springtide.cli import main
from springtide.state.checks.snapshot_losses import snapshot_problems
from springtide.wire.documents import decode
from springtide.wire.snapshot import fields
from springtide.wire.source import InputSource

API = "resource.k8s.io/v1"
NODE = {
    "kind": "Node",
    "metadata": {"name": "n"},
    "spec": {"taints": [{"key": "acme", "effect": "NoSchedule"}]},
    "status": {"allocatable": {"cpu": "8", "pods": "99"}},
}


def pod(name, **spec):
    spec = {"containers": [{"name": "main"}], **spec}
    return {"kind": "Pod", "metadata": {"name": name, "uid": name}, "spec": spec}


def claiming_cluster(expression):
    request = {"name": "gpu", "exactly": {"deviceClassName": "gpu"}}
    return [
        NODE,
        {"apiVersion": API, "kind": "DeviceClass", "metadata": {"name": "gpu"},
         "spec": {"selectors": [{"cel": {"expression": expression}}]}},
        {"apiVersion": API, "kind": "ResourceClaimTemplate", "metadata": {"name": "gpu"},
         "spec": {"spec": {"devices": {"requests": [request]}}}},
        pod("claims", resourceClaims=[{"name": "gpu", "resourceClaimTemplateName": "gpu"}]),
        pod("plain"),
    ]  # fmt: skip


def snapshot(objects, key=b"key"):
    source = InputSource("input", json.dumps(objects).encode())
    return json.loads(run([source], SnapshotOptions(key=key)).data)["items"]


def incomplete_pods(objects):
    decoded = decode([InputSource("snapshot", json.dumps(objects).encode())])
    return [
        any(problem.is_blocking for problem in snapshot_problems(decoded, [decoded_pod]))
        for decoded_pod in decoded.pods
    ]


@pytest.mark.parametrize("test", ['!device.driver.startsWith("acme")', 'device.driver < "acme"'])
def test_a_selector_that_reads_spelling_marks_only_its_pods(test):
    assert incomplete_pods(snapshot(claiming_cluster(test))) == [True, False]


def test_a_snapshot_without_losses_has_no_marker():
    objects = claiming_cluster('device.driver == "acme"')

    assert [obj["kind"] for obj in snapshot(objects)] == [obj["kind"] for obj in objects]


def test_a_field_that_the_allowlist_misses_marks_the_pods_that_depend_on_it(monkeypatch):
    monkeypatch.setattr(fields, "ALLOWED", fields.ALLOWED - {"taints"})
    objects = [NODE, pod("rejected"), pod("tolerant", tolerations=[{"operator": "Exists"}])]

    assert incomplete_pods(snapshot(objects)) == [True, False]


@pytest.mark.parametrize("key", [None, b"other"])
def test_a_snapshot_of_a_snapshot_keeps_the_marks(key, monkeypatch):
    monkeypatch.setattr(fields, "ALLOWED", fields.ALLOWED - {"taints"})
    objects = [NODE, pod("rejected"), pod("tolerant", tolerations=[{"operator": "Exists"}])]

    assert incomplete_pods(snapshot(snapshot(objects), key)) == [True, False]


def test_a_dropped_malformed_field_marks_every_pod():
    objects = [NODE, pod("valid"), pod("invalid") | {"status": {"message": 5}}]

    assert incomplete_pods(snapshot(objects))[0]


def test_a_marker_of_a_later_version_marks_every_pod():
    *objects, marker = snapshot(claiming_cluster('device.driver.contains("acme")'))
    marker["status"]["version"] = 2

    assert incomplete_pods([*objects, marker]) == [True, True]


@pytest.mark.parametrize("key", [None, b"key"])
def test_a_redacted_field_that_admission_rejects_makes_the_plan_incomplete(key, tmp_path, capsys):
    container = {"name": "main", "image": "app", "env": [{"name": "PORT", "value": 80}]}
    manifest = pod("new", containers=[container], tolerations=[{"operator": "Exists"}])
    del manifest["metadata"]["uid"]
    path = tmp_path / "saved.json"
    path.write_text(json.dumps(snapshot([NODE, manifest], key)))

    assert main.run(["plan", str(path)]) == 1
    first_line, _, rest = capsys.readouterr().out.partition("\n")
    assert "This is incomplete" in first_line
    assert "snapshot" in rest.partition("Incomplete: ")[2]


def test_sources_that_could_not_be_listed_in_full_mark_every_pod():
    source = InputSource("input", json.dumps([NODE, pod("p")]).encode())

    data = run([source], SnapshotOptions(is_partial=True)).data

    assert incomplete_pods(json.loads(data)["items"]) == [True]


def test_a_stateful_set_keeps_the_names_of_its_claims():
    spec = {"replicas": 0, "volumeClaimTemplates": [{"metadata": {"name": "data"}}]}
    objects = [
        {"apiVersion": "apps/v1", "kind": "StatefulSet", "metadata": {"name": "db"}, "spec": spec},
        {"kind": "PersistentVolumeClaim", "metadata": {"name": "data-db-1"}},
    ]

    workload, claim = snapshot(objects)

    (template,) = workload["spec"]["volumeClaimTemplates"]
    names = template["metadata"]["name"], workload["metadata"]["name"], "1"
    assert claim["metadata"]["name"] == "-".join(names) != "data-db-1"
