"""What each part makes of a field of a pod or workload that Springtide does not know."""

import json

import pytest

from springtide.apps import snapshot
from springtide.cli.main import run
from springtide.wire.k8s.controllers.fields import merge, nest
from springtide.wire.source import InputSource
from tests.support.builders.applied import (
    Reports,
    job,
    manifest,
    node,
    running,
    service,
    stored,
    template,
)
from tests.support.builders.workloads import MANIFESTS, RUNTIMES, as_list, gpus_by_pod, read

NOVELTY = {"novelty": {"rack": "same"}}
NODES = [node("a", 16, pool="gpu"), node("b", 16, pool="gpu")]
CLUSTER = [*NODES, *(stored(runtime, namespace="ml") for runtime in RUNTIMES)]
and_its_twin = pytest.mark.parametrize("more", [NOVELTY, {}], ids=["unknown", "twin"])


@pytest.fixture
def reports(tmp_path, capsys):
    return Reports(tmp_path, capsys)


def blocking(report):
    return " ".join(f"{p['field']} {p['message']}" for p in report["problems"] if p["isBlocking"])


def edit(kind, path, value):
    return merge(MANIFESTS[kind], nest(path, value))


def pod(name, gpus, on="", **spec):
    value = manifest("v1", "Pod", template(gpus, nodeName=on, **spec)["spec"], name)
    owners = [{"kind": "Job", "name": name, "uid": f"uid-{name}", "controller": True}]
    return stored(value, {"phase": "Running" if on else "Pending"}, ownerReferences=owners)


CANARY = [{"trafficPercent": 10, "predictor": {"name": "next"}}]
EXCLUSIVE = {"type": "ExclusiveTopology", "topology": "rack"}
TOPOLOGY = {"topology": [{"key": "rack"}]}


@pytest.mark.parametrize(
    ("kind", "path", "value", "harmless"),
    [
        ("InferenceService", "spec.canary", CANARY, []),
        ("LeaderWorkerSet", "spec.placementPolicy", EXCLUSIVE, {"type": "None"}),
        ("LeaderWorkerSet", "spec.placementPolicy", {"subGroup": EXCLUSIVE}, {}),
        ("JobSet", "spec.scheduling", {"schedulingConstraints": TOPOLOGY}, {"disruptionMode": {}}),
        (
            "RayCluster",
            "spec.gcsFaultToleranceOptions",
            {"backend": "rocksdb"},
            {"backend": "redis"},
        ),
        ("ModelServing", "spec.plugins", [{"name": "tweaks"}], [{"name": "headless-service"}]),
        (
            "ModelServing",
            "spec.template.networkTopology",
            {"groupPolicy": {"highestTierAllowed": 1}},
            {"groupPolicy": {"mode": "soft"}},
        ),
    ],
)
def test_setting_that_is_not_modelled_is_named(reports, kind, path, value, harmless):
    code, report = reports.run("why", CLUSTER, [edit(kind, path, value)])

    assert (code, report["jobs"][0]["verdict"]) == (1, "Unknown")
    assert path in blocking(report)
    assert reports.verdict(CLUSTER, [edit(kind, path, harmless)])["verdict"] == "StartsNow"


@pytest.mark.parametrize(
    ("kind", "patch", "code"),
    [
        ("LeaderWorkerSet", NOVELTY, 1),
        ("LeaderWorkerSet", {"placementPolicy": EXCLUSIVE}, 1),
        ("LeaderWorkerSet", {}, 0),
        ("InferenceService", {"canary": CANARY}, 1),
        ("InferenceService", {}, 0),
    ],
)
def test_update_that_lacks_no_known_pod_is_incomplete_too(reports, kind, patch, code):
    old = stored(MANIFESTS[kind], namespace="ml")
    owners = [{"kind": kind, "name": "w", "uid": old["metadata"]["uid"], "controller": True}]
    decoded, pods = read(*CLUSTER, old), []
    for planned in decoded.manifests:
        value = pod(planned.name, gpus_by_pod(decoded)[planned.name], "a")
        value["spec"]["containers"][0]["resources"]["requests"] = {
            name: str(amount.value()) for name, amount in planned.spec.containers[0].requests
        }
        value["metadata"] |= {
            "namespace": "ml",
            "labels": planned.labels,
            "ownerReferences": owners,
        }
        pods.append(value)

    actual, report = reports.run("plan", [*CLUSTER, old, *pods], [edit(kind, "spec", patch)])

    assert (actual != 0, all(key in blocking(report) for key in patch)) == (code, True)


@pytest.mark.parametrize(("minor", "verdict"), [(38, "Never"), (39, "Unknown")])
def test_manifest_is_not_blamed_for_a_field_that_a_newer_cluster_may_have(reports, minor, verdict):
    version = nest("status.nodeInfo.kubeletVersion", f"v1.{minor}.0")

    answer = reports.verdict([merge(node("a"), version)], [job(**NOVELTY)])

    assert answer["verdict"] == verdict
    assert "spec.novelty" in answer["answer"]


@and_its_twin
def test_running_pod_keeps_its_room_and_spoils_no_other_answer(reports, more):
    cluster = [node("a", 2), pod("old", 1, "a", **more)]

    assert reports.verdict(cluster, [job(1)])["verdict"] == "StartsNow"
    assert reports.verdict(cluster, [job(2)])["verdict"] not in {"StartsNow", "Unknown"}


@and_its_twin
def test_consolidation_moves_no_pod_with_an_unknown_field(reports, more):
    nodes = [node(name, 8, **{"eks.amazonaws.com/nodegroup": "gpu"}) for name in "ab"]

    _, report = reports.run("consolidate", [*nodes, *running(service(2, template(**more)), "ab")])

    assert ("novelty" in json.dumps(report), bool(report["removable"])) == (bool(more), not more)


@and_its_twin
def test_gang_scheduler_evicts_nothing_for_a_pod_with_an_unknown_field(tmp_path, capsys, more):
    own = {"schedulerName": "springtide-gang"}
    pods = [pod("low", 1, "a", **own), pod("urgent", 1, priority=1000, **own, **more)]
    (tmp_path / "in.json").write_text(as_list([node("a"), *pods]))

    run(["gang", "plan", "-o", "json", "-f", str(tmp_path / "in.json")])

    text = capsys.readouterr().out
    assert [item["pod"] for item in json.loads(text)["evictions"]] == (
        [] if more else ["default/low"]
    )
    assert ("spec.novelty" in text) == bool(more)


@pytest.mark.parametrize("key", [None, b"key"], ids=["plain", "anonymised"])
@pytest.mark.parametrize(
    "value",
    [pod("p", 1, **NOVELTY), stored(edit("StormService", "spec", NOVELTY), namespace="ml")],
    ids=["pod", "workload"],
)
def test_snapshot_does_not_make_the_answer_complete(reports, value, key):
    source = InputSource("in.json", as_list([*NODES, value]).encode())
    saved = json.loads(snapshot.run([source], snapshot.SnapshotOptions(key=key)).data)

    code, report = reports.run("plan", saved["items"])

    assert code != 0
    assert blocking(report)


def test_ray_cluster_that_is_suspended_for_idleness_lacks_no_pod():
    assert not read(stored(edit("RayCluster", "spec.idleSuspend", value=True))).manifests


def test_collector_of_rays_history_server_runs_in_every_pod():
    value = edit("RayCluster", "spec.historyServerOptions.collectorOptions", {})

    assert {pod.spec.containers[-1].name for pod in read(value).manifests} == {
        "ray-history-collector"
    }


DISKS = stored(manifest("storage.k8s.io/v1", "StorageClass", None, "disks")) | {
    "provisioner": "example.org",
    "volumeBindingMode": "WaitForFirstConsumer",
}


def claim_spec(name):
    size = {"requests": {"storage": "1Gi"}}
    return {"storageClassName": name, "accessModes": ["ReadWriteMany"], "resources": size}


@pytest.mark.parametrize(("name", "verdict"), [("disks", "StartsNow"), ("absent", "Never")])
@pytest.mark.parametrize("kind", ["Sandbox", "CloneSet", "Job"])
def test_claim_that_the_operator_creates_needs_its_class(reports, kind, name, verdict):
    value = edit(
        kind, "spec.volumeClaimTemplates", [{"metadata": {"name": "d"}, "spec": claim_spec(name)}]
    )
    if kind == "Job":
        value = edit(kind, "spec.volumes", [{"mountPath": "/d", "volumeClaim": claim_spec(name)}])

    assert reports.verdict([*NODES, DISKS], [value])["verdict"] == verdict


@pytest.mark.parametrize(("name", "starts"), [("data", True), ("absent", False)])
def test_volcano_job_needs_the_claim_that_it_names(reports, name, starts):
    claim = stored(
        manifest("v1", "PersistentVolumeClaim", claim_spec("disks"), "data"), namespace="ml"
    )
    value = edit("Job", "spec.volumes", [{"mountPath": "/d", "volumeClaimName": name}])

    answer = reports.verdict([*NODES, DISKS, claim], [value])

    assert (answer["verdict"] == "StartsNow", "absent" in answer["answer"]) == (starts, not starts)
