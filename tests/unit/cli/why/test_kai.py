"""The hard limits of KAI Scheduler's queues, and its fractions of a GPU."""

import json

import pytest

from springtide.cli.main import run
from tests.support.builders import lives as life
from tests.support.builders.queued_jobs import GPU, api_object, batch_job, pod_spec
from tests.support.builders.statuses import NOON
from tests.support.fakes.list_server import ListReply, api_server, kubeconfig, status
from tests.support.harness.reports import Reports

KAI = {"schedulerName": "kai-scheduler"}
LABEL = "kai.scheduler/queue"
OPEN = {"quota": -1, "limit": -1}
NOT_PREEMPTIBLE = {"kai.scheduler/preemptibility": "non-preemptible"}
NODES = life.nodes(2)
for item in NODES:
    item["metadata"]["labels"]["nvidia.com/gpu.memory"] = "40960"


def queue(limit=-1, quota=-1, *, name="acme", parent="", is_stored=True, **others):
    resources = {"gpu": {"limit": limit, "quota": quota}, "cpu": OPEN, "memory": OPEN} | others
    spec, uid = {"parentQueue": parent, "resources": resources}, name if is_stored else ""
    return api_object("scheduling.run.ai/v2", "Queue", name, spec, uid=uid)


def group(name="acme-pg", **spec):
    spec = {"queue": "acme", "minMember": 1} | spec
    return api_object("scheduling.run.ai/v2alpha2", "PodGroup", name, spec, namespace="ml")


def priority_class(name, value):
    return api_object("scheduling.k8s.io/v1", "PriorityClass", name, uid=name) | {"value": value}


def job(pods, gpus, *, labels=None, annotations=None, on_pods=None, requests=None):
    result = batch_job("acme-new", pods, gpus, **KAI)
    labels = {LABEL: "acme"} if labels is None else labels
    result["metadata"] |= {"namespace": "ml", "labels": labels, "annotations": annotations or {}}
    template = result["spec"]["template"]
    template["metadata"] = on_pods or {}
    if requests is not None:
        template["spec"]["containers"][0]["resources"] = {"requests": requests, "limits": requests}
    return result


def share(pods=1, **annotations):
    annotations = {f"gpu-{key}".replace("_", "-"): text for key, text in annotations.items()}
    return job(pods, 0, on_pods={"annotations": annotations}, requests={})


def deployment():
    template = {"metadata": {"labels": {"app": "acme"}}, "spec": pod_spec(1, **KAI)}
    template["spec"]["restartPolicy"] = "Always"
    spec = {"selector": {"matchLabels": {"app": "acme"}}, "template": template}
    metadata = {"namespace": "ml", "labels": {LABEL: "acme"}}
    return api_object("apps/v1", "Deployment", "acme-new", spec, **metadata)


def training(workers):
    spec = pod_spec(2, **KAI)
    spec["containers"][0]["name"] = "pytorch"
    roles = {"pytorchReplicaSpecs": {"Worker": {"replicas": workers, "template": {"spec": spec}}}}
    metadata = {"namespace": "ml", "labels": {LABEL: "acme"}}
    return api_object("kubeflow.org/v1", "PyTorchJob", "acme-new", roles, **metadata)


def holder(gpus, *, node="n0", labels=None, **metadata):
    spec = pod_spec(gpus, nodeName=node, **KAI)
    metadata["labels"] = {LABEL: "acme"} if labels is None else labels
    name = f"acme-old-{node}"
    return life.stored("v1", "Pod", name, spec, status=life.running(NOON), **metadata)


IN_GROUP = {"annotations": {"pod-group-name": "acme-pg"}}
GANG = {"kai.scheduler/batch-min-member": "3"}
HIGH = {LABEL: "acme", "priorityClassName": "acme-high"}
HALF = holder(0, annotations={"gpu-fraction": "0.5"})
TEN_GB = holder(0, annotations={"gpu-memory": "10000"})
CHILD = queue(parent="acme-top")
SIBLING = queue(name="acme-other", parent="acme-top")
RACK = {"topologyConstraint": {"requiredTopologyLevel": "acme-rack"}}
NOW, WAITS, NEVER, UNKNOWN = "StartsNow", "WaitsForQuota", "Never", "Unknown"
# fmt: off
CASES = {
    "pod above the limit": ([queue(4), job(2, 8)], NEVER, "gpu.limit of queue acme to 16"),
    "job at the limit": ([queue(16), job(2, 8)], NOW, "admitted by KAI's queue acme"),
    "pods in turn": ([queue(4), job(3, 2)], WAITS, "2 of its 3 pods start now"),
    "gang by annotation": ([queue(4), job(3, 2, annotations=GANG)], NEVER, "needs 6 at once"),
    "gang by kind": ([queue(4), training(3)], NEVER, "needs 6 at once"),
    "gang that fits": ([queue(4), training(2)], NOW, ""),
    "beside running pods": ([queue(4), holder(3), job(1, 2)], WAITS, "used by ml/acme-old-n0 (3)"),
    "room beside running pods": ([queue(5), holder(3), job(1, 2)], NOW, ""),
    "pod of another queue": ([queue(4), holder(3, labels={}), job(1, 2)], NOW, ""),
    "limit of the parent": (
        [queue(4, name="acme-top"), CHILD, SIBLING, holder(3, labels={LABEL: "acme-other"}), job(1, 2)],
        WAITS, "the gpu limit of queue acme-top"),
    "room in the parent": ([queue(4, name="acme-top"), CHILD, job(1, 2)], NOW, ""),
    "absent limit": ([queue(gpu={"quota": 8}), job(1, 1)], NEVER, "is 0,"),
    "millicores": ([queue(cpu={"limit": 999}), job(1, 0, requests={"cpu": "1"})], NEVER, "999m"),
    "enough millicores": ([queue(cpu={"limit": 1000}), job(1, 0, requests={"cpu": "1"})], NOW, ""),
    "megabytes": ([queue(memory={"limit": 1024}), job(1, 0, requests={"memory": "1Gi"})], NEVER, "1024M"),
    "enough megabytes": ([queue(memory={"limit": 1074}), job(1, 0, requests={"memory": "1Gi"})], NOW, ""),
    "slices": ([queue(2), job(1, 0, requests={"nvidia.com/mig-3g.20gb": 1})], NEVER, "needs 3 at once"),
    "preemptible above quota": ([queue(8, 0), job(1, 1)], NOW, ""),
    "labelled above quota": (
        [queue(8, 0), job(1, 1, labels={LABEL: "acme"} | NOT_PREEMPTIBLE)], NEVER, "gpu.quota"),
    "service above quota": ([queue(8, 0), deployment()], NEVER, "not preemptible"),
    "service beside preemptible pods": ([queue(8, 1), holder(3), deployment()], NOW, ""),
    "priority of 100": ([queue(8, 0), priority_class("acme-high", 100), job(1, 1, labels=HIGH)], NEVER, ""),
    "priority of 99": ([queue(8, 0), priority_class("acme-high", 99), job(1, 1, labels=HIGH)], NOW, ""),
    "unread priority": ([queue(8, 0), job(1, 1, labels=HIGH)], UNKNOWN, "get priorityclasses"),
    "owner's label wins": ([queue(0), job(1, 1, on_pods={"labels": {LABEL: "acme-x"}})], NEVER, "is 0,"),
    "pod's label": ([queue(), job(1, 1, labels={}, on_pods={"labels": {LABEL: "acme"}})], NOW, ""),
    "project": ([queue(), job(1, 1, labels={"project": "acme"})], NOW, ""),
    "default queue": ([queue(name="default-queue"), job(1, 1, labels={})], NOW, ""),
    "queue of the PodGroup": ([queue(0), group(), job(1, 1, labels={}, on_pods=IN_GROUP)], NEVER, "is 0,"),
    "too few pods": ([queue(), group(minMember=2), job(1, 1, on_pods=IN_GROUP)], UNKNOWN, "has 2 pods"),
    "topology": ([queue(), group(subGroups=[RACK]), job(1, 1, on_pods=IN_GROUP)], UNKNOWN, "topology"),
    "unread PodGroup of a running pod": (
        [queue(4), holder(3, labels={}, **IN_GROUP), job(1, 2)], UNKNOWN, "podgroups.scheduling.run.ai"),
    "PodGroup of a running pod": (
        [queue(4), group(), holder(3, labels={}, **IN_GROUP), job(1, 2)], WAITS, ""),
    "no queues": ([job(1, 1)], UNKNOWN, "kubectl get queues.scheduling.run.ai"),
    "only a manifest of another": ([queue(name="acme-x", is_stored=False), job(1, 1)], UNKNOWN, ""),
    "missing queue": ([queue(name="acme-x"), job(1, 1)], NEVER, "queue acme does not exist"),
    "missing parent": ([CHILD, job(1, 1)], NEVER, "queue acme-top does not exist"),
    "no leaf": ([queue(), queue(name="acme-x", parent="acme"), job(1, 1)], NEVER, "child queues"),
    "cycle": ([queue(parent="acme"), job(1, 1)], UNKNOWN, "cycle"),
    "malformed": ([queue("many"), job(1, 1)], UNKNOWN, "limit"),
    "raised by a manifest": ([queue(8, is_stored=False), queue(4), job(1, 8)], NOW, ""),
    "fraction above the limit": ([queue(0.4), share(fraction="0.5")], NEVER, "needs 0.5 at once"),
    "several fractions": ([queue(1), share(fraction="0.6", fraction_num_devices="2")], NEVER, "1.2 at once"),
    "memory above the limit": ([queue(0.2), share(memory="10000")], NEVER, "needs 0.25 at once"),
    "beside a fraction": ([queue(1), HALF, job(1, 1)], WAITS, "to 1.5"),
    "beside memory": ([queue(1), TEN_GB, job(1, 1)], WAITS, "to 1.25"),
    "room beside a fraction": ([queue(1.5), HALF, job(1, 1)], NOW, ""),
    "invalid fraction": ([queue(), share(fraction="1.5")], UNKNOWN, "gpu-fraction"),
    "fraction on a free GPU": ([queue(1), HALF, share(fraction="0.5")], NOW, ""),
    "memory on a free GPU": ([queue(1), share(memory="40900")], NOW, ""),
    "memory above any card": ([queue(), share(memory="40901")], UNKNOWN, "gpu-memory"),
    "fraction without a free GPU": (
        [queue(), holder(8), holder(8, node="n1"), share(fraction="0.5")], UNKNOWN, "gpu-fraction"),
}
# fmt: on
BYSTANDER = life.stored("v1", "Pod", "kai-scheduler", pod_spec(0, nodeName="n1", **KAI))


@pytest.fixture
def reports(tmp_path, capsys, monkeypatch):
    monkeypatch.setenv("COLUMNS", "400")
    return Reports(tmp_path, capsys)


@pytest.mark.parametrize("case", CASES)
def test_verdict_follows_the_queue(reports, case):
    objects, verdict, words = CASES[case]
    objects = [*NODES, BYSTANDER, *objects]

    _, text = reports.text("why", objects)

    assert reports.job(objects)["verdict"] == verdict, text
    assert words in text
    assert ("Incomplete:" in text, "Check the name" in text) == (verdict == UNKNOWN, False)
    assert "not fair share or preemption" in text


@pytest.mark.parametrize("case", CASES)
def test_anonymized_snapshot_has_the_same_verdict(reports, case, tmp_path):
    objects, verdict, _ = CASES[case]
    original, saved = tmp_path / "original.json", tmp_path / "saved.json"
    original.write_text(json.dumps([*NODES, BYSTANDER, *objects]))

    assert run(["snapshot", str(original), "--anonymize", "--output-file", str(saved)]) == 0

    assert reports.job(json.loads(saved.read_text())["items"])["verdict"] == verdict
    assert "acme" not in saved.read_text()


@pytest.mark.parametrize(
    ("annotations", "words"),
    [
        ({"fraction": "0.5"}, "(1 pod of 0.5 of a GPU)"),
        ({"memory": "2048"}, "(1 pod of 2 GiB of a GPU)"),
        ({"fraction": "0.25", "fraction_num_devices": "2"}, "0.25 of each of 2 GPUs"),
    ],
)
def test_share_is_worded_as_gpus(reports, annotations, words):
    assert words in reports.text("why", [*NODES, BYSTANDER, queue(), share(**annotations)])[1]


def test_higher_priority_is_not_predicted_to_preempt(reports):
    new = job(1, 8)
    new["spec"]["template"]["spec"]["priorityClassName"] = "high"
    full = [holder(8), holder(8, node="n1"), priority_class("high", 75)]

    assert not reports.job([*NODES, queue(), *full, new]).get("victims")


def test_headroom_does_not_count_past_the_queue(reports):
    code, text = reports.text("headroom", [*NODES, BYSTANDER, queue(4), job(1, 1)])

    assert (code, "the count ignores its KAI queue" in text) == (1, True)


def test_volcano_queue_of_the_same_name_limits_no_pod_of_kai(reports):
    spec = {"capability": {GPU: 0}}
    other = api_object("scheduling.volcano.sh/v1beta1", "Queue", "acme", spec, uid="other")

    assert reports.job([*NODES, BYSTANDER, other, queue(), job(1, 1)])["verdict"] == NOW


@pytest.mark.parametrize(
    ("limit", "words"),
    [(4, "needs 8 at once"), (8, "starts now"), (None, "queues.scheduling.run.ai")],
    ids=["limited", "enough", "forbidden"],
)
def test_queues_are_read_from_a_cluster(tmp_path, capsys, limit, words):
    manifest, path = tmp_path / "job.json", "/apis/scheduling.run.ai/v2/queues"
    manifest.write_text(json.dumps(job(1, 8)))
    with api_server([*NODES, BYSTANDER]) as server:
        page = {"apiVersion": "scheduling.run.ai/v2", "items": [queue(limit)], "kind": "QueueList"}
        reply = ListReply(body=json.dumps(page).encode()) if limit else status(403)
        server.scripted[path].append(reply)
        config = kubeconfig(tmp_path / "config", server.url)
        code = run(["why", "-A", "--kubeconfig", config, "-f", str(manifest)])

    text = capsys.readouterr().out
    assert (code, words in text) == (int(limit != 8), True), text
