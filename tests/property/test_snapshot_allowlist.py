"""The allowlist removes private text and keeps everything that a plan depends on."""

import json
import re
from pathlib import Path

import pytest

from springtide.cli.main import run
from springtide.engine.scaledown.backoff import BACKOFF_ANNOTATION, DrainBackoff
from springtide.wire.snapshot import Pseudonyms, anonymize_objects
from springtide.wire.snapshot.annotation_rules import anonymize_annotations
from springtide.wire.snapshot.redaction import LAST_APPLIED
from springtide.wire.snapshot.words import is_key_known, is_value
from tests.support.builders.gang_objects import operator_workload
from tests.support.harness.gang_commands import gpu_cluster

ROOT = Path(__file__).resolve().parents[2]
CASES = ROOT / "tests" / "cases"
NODE = {
    "kind": "Node",
    "metadata": {"name": "acme-1"},
    "status": {"allocatable": {"cpu": "8", "pods": "99"}},
}


def pod(name, cpu, **metadata):
    spec = {"containers": [{"name": "main", "resources": {"requests": {"cpu": str(cpu)}}}]}
    return {"kind": "Pod", "metadata": {"name": name, "uid": name, **metadata}, "spec": spec}


@pytest.fixture
def compare(tmp_path, capsys):
    """Return a function that checks that anonymising keeps the plan, and returns its numbers."""

    def numbers(path, options):
        code = run(["plan", str(path), "-o", "json", *options])
        report = json.loads(capsys.readouterr().out)
        sizes = [(group["sizeBefore"], group["sizeAfter"]) for group in report["groups"]]
        return code, len(report["fitting"]), sizes

    def check(source, *options):
        path, saved = tmp_path / "input.json", tmp_path / "saved.json"
        if isinstance(source, Path):
            path = source
        else:
            path.write_text(json.dumps(source))
        assert run(["snapshot", str(path), "--anonymize", "--output-file", str(saved)]) == 0
        assert not re.search(r"\bacme|111122223333|Madeup2024|password", saved.read_text())
        expected = numbers(path, options)
        assert numbers(saved, options) == expected
        return expected

    return check


@pytest.mark.exhaustive
@pytest.mark.parametrize(
    "case",
    [
        "anonymise-leaks",
        "groups-from-eksctl",
        "groups-from-labels",
        "text-registration",
        "npu-spread-splits-networks",
    ],
)
def test_cases_plan_alike_without_private_text(case, compare):
    compare(CASES / case)


def test_pseudonyms_sort_like_the_names():
    namespaces = ["ai", "default", "dev", "kube-system", "ml", "team"]
    pods = [pod(f"worker-{n}", 1, namespace=namespaces[n // 2]) for n in range(12)]

    changed = [
        obj["metadata"] for obj in anonymize_objects(pods, Pseudonyms(b"key", keeps_order=True))
    ]

    for field in ("name", "namespace"):
        assert sorted(changed, key=lambda metadata, field=field: metadata[field]) == changed


def test_a_deployment_still_owns_the_pods_of_its_missing_replica_set(compare):
    owner = {"kind": "ReplicaSet", "name": "acme-7d4f", "uid": "rs", "controller": True}
    replica = pod("acme-7d4f-x", 1, labels={"pod-template-hash": "7d4f"}, ownerReferences=[owner])
    spec = {"replicas": 1, "template": {"spec": replica["spec"]}}
    deployment = {
        "apiVersion": "apps/v1",
        "kind": "Deployment",
        "metadata": {"name": "acme"},
        "spec": spec,
    }

    assert compare([NODE, replica, deployment]) == (0, 1, [])


def test_priority_patterns_match_the_same_discovered_groups(compare):
    nodes = [
        {**NODE, "metadata": {"name": name, "labels": {"agentpool": f"acme-{name}"}}}
        for name in ("a", "b", "c")
    ]
    priorities = {
        "kind": "ConfigMap",
        "metadata": {"name": "cluster-autoscaler-priority-expander"},
        "data": {"priorities": "1: ['.*']\n9: ['acme-[bx]']"},
    }
    pods = [pod(f"p{n}", 8) for n in range(4)]

    _, _, sizes = compare([*nodes, *pods, priorities], "--expander", "priority")

    assert sizes == [(1, 1), (1, 2), (1, 1)]


def test_private_attributes_are_renamed_in_devices_and_expressions():
    text = '"acme" in device.attributes && device.acme == """acme\'s""" && 0x1f > 1e3'
    spec = {
        "devices": [{"attributes": {"acme": {"string": "acme's"}}}],
        "cel": {"expression": text},
    }

    (changed,) = anonymize_objects([{"spec": spec}], Pseudonyms(b"key"))

    ((name, value),) = changed["spec"]["devices"][0]["attributes"].items()
    assert "acme" not in json.dumps(changed)
    assert changed["spec"]["cel"]["expression"] == text.replace("acme's", value["string"]).replace(
        "acme", name
    )


def test_annotations_keep_what_the_device_families_read():
    annotations = {
        "hami.io/node-handshake": "Requesting_2026-01-02 03:04:05",
        "hami.io/node-register-Ascend910B3": '[{"type":"Ascend910B3","custominfo":{"NetworkID":1}}]',
        "nvidia.com/use-gputype": "NVIDIA A100-SXM4-80GB,Tesla V100S,RTX 4090D,H100 80GB HBM3",
        "hami-vnpu-core": "true",
    }

    assert anonymize_annotations(annotations, Pseudonyms(b"key")) == annotations


def test_every_key_that_planning_refers_to_is_allowed():
    """Fails when planning starts to read a label whose words are missing from the allowlist."""
    packages = (
        "model",
        "vendors",
        "engine/scheduler/framework",
        "engine/templates",
        "engine/simulation",
        "apps/groups",
        "wire/hami",
        "engine/gang_scheduler",
        "engine/scaledown",
        "engine/scaleup",
        "policies",
        "state",
    )
    keys = {
        key
        for package in packages
        for path in (ROOT / "src" / "springtide" / package).rglob("*.py")
        for key in re.findall(r'"([\w.-]+\.(?:io|com|sh|aws|ai)/[\w.-]*)"', path.read_text())
    }

    unknown = {key for key in keys if not (is_key_known(key) or is_value(key))}

    # Only the list of marks names the second.
    assert unknown == {LAST_APPLIED, "springtide.io/kwok-group"}


def test_a_drain_backoff_survives_anonymizing():
    annotations = {BACKOFF_ANNOTATION: DrainBackoff(seconds=180.0, until=1.8e9).encode()}

    assert anonymize_annotations(annotations, Pseudonyms(b"key")) == annotations


@pytest.mark.sampled
@pytest.mark.parametrize("kind", ["Job", "JobSet", "LeaderWorkerSet", "PyTorchJob"])
def test_stored_pods_keep_the_gang_of_their_workload(kind, compare):
    workload, pods = operator_workload(kind, 2, 8)
    nodes = gpu_cluster("ab", 8).nodes

    code, fitting, _ = compare(
        {"kind": "List", "items": [*nodes.values(), workload, *pods.values()]}
    )

    assert (code, fitting) == (1, 0)


def test_a_hook_keeps_only_its_known_phases():
    key = "argocd.argoproj.io/hook"

    kept = anonymize_annotations({key: "PreSync, acme"}, Pseudonyms(b"key"))[key]

    assert (kept.startswith("PreSync,"), "acme" in kept) == (True, False)
