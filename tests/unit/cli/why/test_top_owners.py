"""A job is named after its top owner, and keeps the verdicts of the workloads below that."""

import json

import pytest

from springtide.cli.main import run
from tests.support.builders.applied import job, manifest, node, running, service, stored, template
from tests.support.harness.reports import Reports

TOP = "ModelGraph/default/chat"
SELECTED = "modelgraph/chat"


@pytest.fixture
def reports(tmp_path, capsys, monkeypatch):
    monkeypatch.setenv("COLUMNS", "400")
    return Reports(tmp_path, capsys)


def custom(kind, name, owner=None):
    value = stored(manifest("acme.example/v1", kind, {"size": 1}, name), {"phase": "Ready"})
    return owned([value], owner)[0] if owner else value


def owned(objects, owner):
    """Give the first of the objects without an owner this one."""
    first = next(item for item in objects if "ownerReferences" not in item["metadata"])
    names = {key: owner["metadata"][key] for key in ("name", "uid")}
    first["metadata"]["ownerReferences"] = [names | {"kind": owner["kind"], "controller": True}]
    return objects


def named(workload, name):
    workload["metadata"]["name"] = name
    return workload


def nodes(count):
    group = {"name": "g", "nodeSelector": {"matchLabels": {"pool": "g"}}, "maxSize": count}
    groups = {"apiVersion": "springtide.io/v1alpha1", "kind": "NodeGroups", "groups": [group]}
    return [*(node(f"n{index}", pool="g") for index in range(count)), groups]


GRAPH = custom("ModelGraph", "chat")


def graph(prefill, decode):
    """Return two components with pods on these nodes, and without their top owner."""
    objects = []
    for name, places in ("prefill", prefill), ("decode", decode):
        component = custom("ModelComponent", name, GRAPH)
        workload = running(named(service(len(places)), name), places)
        objects += [component, *owned(workload, component)]
    return objects


def listed(reports, objects):
    return {item["job"]: item for item in reports.json("why", objects)[1]["waiting"]["jobs"]}


@pytest.mark.parametrize("top", [[], [GRAPH]], ids=["absent", "present"])
def test_components_are_one_job_in_the_list_and_by_name(reports, top):
    objects = [*nodes(3), *top, *graph(["n0", ""], [""])]

    (item,) = listed(reports, objects).values()
    asked = reports.job(objects, SELECTED)

    assert (item["job"], len(item["pending"]), item["scheduled"]) == (TOP, 2, 1)
    assert (asked["job"], set(asked["pending"])) == (TOP, set(item["pending"]))


def test_child_can_still_be_asked_about(reports):
    objects = [*nodes(3), *graph(["n0", ""], [""])]

    assert len(reports.job(objects, "deploy/decode")["pending"]) == 1


def test_usage_and_the_page_name_the_top_owner(reports):
    objects = [*nodes(2), *graph(["n0", ""], ["n1"])]

    usage = json.dumps(reports.json("usage", objects, "--by", "workload")[1])
    page = json.dumps(reports.page(objects)["waiting"])

    for text in usage, page:
        assert (TOP in text, "Deployment/default/" in text) == (True, False)


def test_components_that_fit_only_one_at_a_time_do_not_start(reports):
    assert reports.job([*nodes(1), *graph([""], [""])], SELECTED)["verdict"] == "Never"


@pytest.mark.parametrize(("size", "is_stuck"), [(2, True), (3, False)])
def test_rollout_of_one_component_decides(reports, size, is_stuck):
    _, *before = running(named(service(1), "prefill"), ["n0"])
    after = running(named(service(1, template(image="app:2")), "prefill"), [""], "new")
    for item in after[1:]:
        item["metadata"]["creationTimestamp"] = "2026-03-01T10:01:00Z"
    other = owned(running(named(service(1), "decode"), ["n1"]), GRAPH)
    objects = [*nodes(size), *before, *owned(after, GRAPH), *other]

    for whole in reports.job(objects, SELECTED), listed(reports, objects)[TOP]:
        assert ("maxUnavailable" in json.dumps(whole["advice"])) == is_stuck, whole
        assert ("cannot finish its rollout" in whole["answer"]) == is_stuck


@pytest.mark.parametrize("first", ["n0", ""])
def test_batch_jobs_of_one_owner_may_run_in_turns(reports, first):
    steps = [running(named(job(), name), [place]) for name, place in (("a", first), ("b", ""))]
    objects = [*nodes(1), *owned(steps[0], GRAPH), *owned(steps[1], GRAPH)]

    assert reports.job(objects, SELECTED)["verdict"] == "WaitsForNodes"
    assert listed(reports, objects)[TOP]["verdict"] == "WaitsForNodes"


def cluster_wide():
    value = custom("Platform", "main")
    del value["metadata"]["namespace"]
    return value


@pytest.mark.parametrize(
    "owner",
    [custom("CronWorkflow", "nightly"), custom("ClusterPolicy", "gpus"), cluster_wide()],
    ids=lambda owner: owner["kind"],
)
def test_owner_that_is_no_job_gives_no_name(reports, owner):
    objects = [*nodes(1), owner, *owned(running(named(job(), "run"), [""]), owner)]

    assert list(listed(reports, objects)) == ["Job/default/run"]


def test_cycle_of_owners_ends(reports):
    first = custom("ModelComponent", "a", GRAPH)
    second = custom("ModelGraph", "chat", first)
    objects = [*nodes(1), first, second, *owned(running(job(), [""]), first)]

    assert list(listed(reports, objects)) == [TOP]


def test_outermost_label_names_a_pod_in_a_dump_of_pods(reports):
    labels = {"leaderworkerset.sigs.k8s.io/name": "in", "serving.kserve.io/inferenceservice": "out"}
    pod = running(service(1), [""])[-1]
    pod["metadata"]["labels"] |= labels

    assert list(listed(reports, [*nodes(1), pod])) == ["InferenceService/default/out"]


def test_anonymized_snapshot_keeps_the_chain(reports, tmp_path):
    original, saved = tmp_path / "original.json", tmp_path / "saved.json"
    unrelated = custom("Bucket", "data", GRAPH)
    original.write_text(json.dumps([*nodes(3), unrelated, *graph(["n0", ""], [""])]))

    assert run(["snapshot", str(original), "--anonymize", "--output-file", str(saved)]) == 0

    items = json.loads(saved.read_text())["items"]
    assert [len(item["pending"]) for item in listed(reports, items).values()] == [2]
    assert sum(item.keys() == {"apiVersion", "kind", "metadata"} for item in items) == 2
    assert "acme" not in saved.read_text()
