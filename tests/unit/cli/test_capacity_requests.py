"""`plan`, `why`, `headroom` and `consolidate` read ProvisioningRequests and CapacityBuffers."""

import json

import pytest
from click.testing import CliRunner

from springtide.cli.main import run, springtide
from tests.support.builders import kueue
from tests.support.builders.capacity import (
    CONSUME,
    buffer,
    class_of_pool,
    pod_template,
    request,
    stateful_set,
    template_of,
)
from tests.support.builders.gpu_clusters import (
    GPU,
    GPU_MEMORY,
    hami_node,
    manifest,
    node_groups,
    plain_node,
    stored,
)
from tests.support.builders.manifests import api_object
from tests.support.builders.scale_down import invoke, report_of, running_pod

WHOLE = pod_template({GPU: 8})
BOOKED = ("Accepted", "Provisioned")
STORED = {"uid": "stored", "creationTimestamp": "2026-03-01T10:00:00Z"}
WEB = {"apiGroup": "apps", "kind": "Deployment", "name": "web"}


def cluster(nodes, size_max=50):
    names = [f"a-{number}" for number in range(1, nodes + 1)]
    return [
        node_groups(a={"maxSize": size_max}),
        *(plain_node(name, {GPU: 8}, {"zone": f"zone-{name}"}) for name in names),
        {"apiVersion": "v1", "kind": "PodList", "items": []},
    ]


def plan(objects, *flags):
    """Return the exit code, and the size that the group would have."""
    result = invoke("plan", objects, "-o", "json", *flags)
    return result.exit_code, json.loads(result.stdout)["groups"][0]["sizeAfter"]


def explain(objects, *names):
    arguments = ["why", "-f", "-", "-o", "json", *names]
    return json.loads(CliRunner().invoke(springtide, arguments, json.dumps(objects)).stdout)


def why(objects, *names):
    [job] = explain(objects, *names)["jobs"]
    return job["verdict"], job["answer"]


def room(objects):
    return report_of("headroom", objects, "--requests", f"{GPU}=8")["asks"][0]["more"]


def kept(objects):
    return {node["name"]: node["message"] for node in report_of("consolidate", objects)["kept"]}


def consumer(name, **spec):
    pod = stored(name, {GPU: 8}, **spec)
    pod["metadata"]["annotations"] = {CONSUME: "train"}
    return pod


def test_request_gets_all_its_nodes_or_none():
    assert plan([*cluster(1), WHOLE, request(4)]) == (0, 4)
    assert plan([*cluster(1, size_max=3), WHOLE, request(4)]) == (1, 1)


@pytest.mark.parametrize("ending", ["Failed", "BookingExpired", "CapacityRevoked"])
def test_ended_request_needs_and_holds_nothing(ending):
    objects = [*cluster(1), WHOLE, request(4, met=(*BOOKED, ending))]

    assert (plan(objects), room(objects), kept(objects)) == ((0, 1), 1, {})
    verdict, answer = why(objects, "provreq/train")
    assert (verdict, ending in answer) == ("Never", True)


def test_booked_capacity_is_neither_promised_again_nor_removed():
    objects = [*cluster(3), WHOLE, request(2, met=BOOKED, **STORED)]
    others = [manifest(name, {GPU: 8}) for name in ("one", "two")]

    assert (room(objects), plan([*objects, *others])) == (1, (0, 4))
    assert not explain([*objects, *others])["fits"]
    assert ["ProvisioningRequest/default/train" in why for why in kept(objects).values()] == [
        True
    ] * 2
    assert why(objects, "provreq/train") == (
        "StartsNow",
        "It is booked. It has room for its 2 pods.",
    )


def test_booking_holds_against_another_namespace():
    other = manifest("other", {GPU: 8})
    other["metadata"]["namespace"] = "team"

    assert plan([*cluster(1), WHOLE, request(1, met=BOOKED), other], "-n", "team") == (0, 2)


def test_booking_whose_nodes_have_not_all_joined_takes_what_there_is():
    objects = [*cluster(2), WHOLE, request(3, met=BOOKED)]

    assert (room(objects), len(kept(objects)), plan(objects)) == (0, 2, (0, 3))


def test_booking_is_held_in_the_domain_of_its_details():
    booked = request(1, met=BOOKED)
    booked["status"]["provisioningClassDetails"] = {"zone": "zone-a-2", "requestId": "7"}

    assert list(kept([*cluster(3), WHOLE, booked])) == ["a-2"]


def test_request_and_the_pods_that_consume_it_count_once():
    pods = [consumer("runs", nodeName="a-1"), consumer("waits")]
    objects = [*cluster(4), WHOLE, request(3, met=BOOKED), *pods]

    assert (room(objects), len(kept(objects))) == (1, 3)
    assert plan([*cluster(1), WHOLE, request(3), *pods]) == (0, 3)


def queued_job(*met, with_job=True, with_workload=True):
    """Return a job of four nodes that has quota, and waits for its request."""
    check = {"controllerName": "kueue.x-k8s.io/provisioning-request"}
    status = {
        "conditions": [{"type": "QuotaReserved", "status": "True"}],
        "admissionChecks": [{"name": "nodes", "state": "Pending"}],
    }
    workload = kueue.running("train", "main", "a", pods=4, gpus=8, status=status)
    workload["metadata"]["name"] = "job-train-0a1b2"
    owner = {"kind": "Workload", "name": "job-train-0a1b2", "uid": "w", "controller": True}
    job = kueue.job("train", "main", pods=4, gpus=8, metadata={"uid": "uid-train"})
    return [
        kueue.flavor("a"),
        kueue.kueue_object("AdmissionCheck", "nodes", check),
        *kueue.queue("main", {"a": 64}),
        WHOLE | {"metadata": {"name": "shape", "namespace": "ml"}},
        request(4, met=met, namespace="ml", ownerReferences=[owner], **STORED),
        *([workload] if with_workload else ()),
        *([job] if with_job else ()),
    ]


@pytest.mark.parametrize("with_job", [True, False])
def test_job_that_waits_for_an_accepted_request_counts_once_and_is_complete(with_job):
    job = queued_job("Accepted", with_job=with_job)

    assert plan([*cluster(1), *job]) == (0, 4)
    assert plan([*cluster(1, size_max=3), *job]) == (1, 1)
    for name in ("job/ml/train", "provreq/ml/train"):
        assert why([*cluster(1), *job], name)[0] == "StartsAfterScaleUp"


def test_job_needs_the_one_domain_that_its_request_asks_for():
    job = queued_job("Accepted")
    asked = next(item for item in job if item["kind"] == "ProvisioningRequest")
    asked["spec"]["parameters"] = {"topologyKey": "zone"}

    assert plan([*cluster(4, size_max=4), *job]) == (1, 4)
    assert plan([*cluster(4, size_max=4), *queued_job("Accepted")]) == (0, 4)


def test_request_counts_once_without_its_workload():
    report = report_of("plan", [*cluster(1), *queued_job("Accepted", with_workload=False)])

    assert report["pending"] + len(report["apart"]) == 4


def test_job_whose_request_nothing_has_accepted_is_incomplete():
    objects = [*cluster(1), *queued_job()]

    assert plan(objects) == (1, 4)
    assert why(objects, "job/ml/train")[0] == "Unknown"


def test_job_whose_request_has_failed_gets_no_node():
    objects = [*cluster(1), *queued_job("Accepted", "Failed")]

    assert plan(objects) == (1, 1)
    assert "its ProvisioningRequest train has ended" in why(objects, "job/ml/train")[1]


def test_booking_of_a_job_that_kueue_has_yet_to_admit_counts_once():
    objects = [*cluster(5), *queued_job(*BOOKED)]

    assert (plan(objects), room(objects), len(kept(objects))) == ((0, 5), 1, 4)


def test_virtual_pods_join_no_default_queue():
    queue = [kueue.flavor("a"), *kueue.queue("default", {"a": 0})]
    queue[-1]["metadata"]["namespace"] = "default"

    assert plan([*cluster(1), *queue, WHOLE, request(1), buffer(replicas=1)]) == (0, 2)


def test_invalid_object_affects_no_other():
    broken = request(0, name="broken", **STORED)
    objects = [*cluster(1), WHOLE, broken, request(2, met=("Accepted",), **STORED)]

    [problem] = report_of("plan", objects)["problems"]

    assert (problem["object"], problem["field"]) == (
        "ProvisioningRequest/default/broken",
        "spec.podSets[0].count",
    )
    assert plan(objects) == (1, 2)
    assert why(objects, "provreq/train")[0] == "StartsAfterScaleUp"
    assert why(objects, "provreq/broken")[0] == "Unknown"


def test_pods_of_all_objects_are_limited_before_any_is_made(monkeypatch):
    monkeypatch.setattr("springtide.state.capacity.demand.PODS_MAX", 3)

    report = report_of("plan", [*cluster(1), WHOLE, request(2), buffer(replicas=2)])

    assert (report["pending"], "exceed the limit of 3" in report["problems"][0]["message"]) == (
        2,
        True,
    )


def test_buffer_gets_nodes_only_after_real_pods():
    small = manifest("small", {GPU: 1, "cpu": 1})
    large = pod_template({GPU: 8, "cpu": 30})
    busy = running_pod("busy", "a-1", {GPU: 8})

    report = report_of("plan", [*cluster(1, size_max=2), busy, small, large, buffer(replicas=1)])

    assert [item["pods"] for item in report["stuck"]] == [["default/spare:buffer-0"]]


def test_room_of_a_buffer_is_free_for_real_pods():
    spare = buffer(replicas=1)
    spare["metadata"] |= STORED
    objects = [*cluster(1), WHOLE, spare]

    assert room(objects) == 1
    assert explain([*objects, manifest("new", {GPU: 8})])["fits"]
    assert why(objects, "cb/spare") == ("StartsNow", "It has room for its 1 pod.")


@pytest.mark.parametrize(
    ("condition", "verdict", "answer"),
    [
        ("ReadyForProvisioning", "Never", "It reserves no capacity."),
        ("Provisioning", "StartsNow", "It has room for its 1 pod."),
    ],
)
def test_false_condition_of_a_buffer_is_quoted(condition, verdict, answer):
    spare = buffer(replicas=1)
    spare["status"] = {"conditions": [{"type": condition, "status": "False", "reason": "Full"}]}

    assert why([*cluster(1), WHOLE, spare], "cb/spare") == (
        verdict,
        f'{answer} Its status is {condition}=False ("Full").',
    )


def test_request_that_is_being_deleted_never_starts():
    deleted = request(1, deletionTimestamp="2026-03-01T11:00:00Z", **STORED)

    assert why([*cluster(1), WHOLE, deleted], "provreq/train") == ("Never", "It is being deleted.")


def test_consolidate_packs_a_buffer_onto_the_nodes_that_stay():
    busy = running_pod("busy", "a-3", {GPU: 6})

    nodes = kept([*cluster(4), busy, pod_template({GPU: 2}), buffer(replicas=5)])

    assert list(nodes) == ["a-1", "a-3"]
    assert "CapacityBuffer/default/spare" in nodes["a-1"]


@pytest.mark.exhaustive
def test_claim_templates_of_a_stateful_set_keep_its_buffer_off_other_nodes():
    spare = buffer(scalableRef=WEB | {"kind": "StatefulSet"}, replicas=1)
    objects = [*cluster(1), stateful_set({GPU: 8}), spare]

    assert why([*objects, class_of_pool("a")], "cb/spare")[0] == "StartsNow"
    assert why([*objects, class_of_pool("b")], "cb/spare")[0] == "Never"


@pytest.mark.parametrize(("metadata", "nodes"), [(STORED, 2), ({}, 1)])
def test_template_that_has_passed_the_webhooks_counts_unless_a_manifest_is_newer(metadata, nodes):
    own, spare = pod_template({"cpu": 16}), buffer(replicas=2)
    own["metadata"] |= metadata
    spare["metadata"] |= STORED
    ready = {"type": "ReadyForProvisioning", "status": "True"}
    spare["status"] = {"replicas": 2, "podTemplateRef": {"name": "managed"}, "conditions": [ready]}

    assert len(kept([*cluster(2), own, pod_template({"cpu": 17}, "managed"), spare])) == nodes


def test_buffer_of_shares_counts_by_card():
    share = pod_template({GPU: 1, GPU_MEMORY: 13_000})

    assert plan([node_groups(a={}), hami_node("a-1", 2), share, buffer(replicas=3)]) == (0, 2)


def test_buffer_is_no_larger_than_the_quota_of_its_namespace():
    quota = api_object("ResourceQuota", "gpus", namespace="default")
    quota["spec"] = {"hard": {f"requests.{GPU}": "16"}}
    objects = [*cluster(1), quota, WHOLE, buffer(replicas=5)]

    assert plan(objects) == (0, 2)
    assert "smaller by 3 pods" in " ".join(report_of("plan", objects)["input"]["notes"])


def replica_set(name, revision, replicas, gpus):
    owner = {"kind": "Deployment", "name": "web", "uid": "web", "controller": True}
    annotations = {"deployment.kubernetes.io/revision": revision}
    metadata = {"uid": name, "ownerReferences": [owner], "annotations": annotations}
    spec = {"replicas": replicas, "template": template_of({GPU: gpus})}
    return api_object("ReplicaSet", name, version="apps/v1", **metadata) | {"spec": spec}


def test_percentage_of_a_deployment_follows_its_newest_replica_set():
    sets = [replica_set("web-new", "10", 4, 8), replica_set("web-old", "9", 0, 1)]

    assert plan([*cluster(1), *sets, buffer(scalableRef=WEB, percentage=30)]) == (0, 6)


def test_percentage_of_a_rollout_follows_its_replica_set():
    owned = replica_set("web-new", "1", 4, 8)
    owned["metadata"]["ownerReferences"][0]["kind"] = "Rollout"
    ref = {"apiGroup": "argoproj.io", "kind": "Rollout", "name": "web"}

    assert plan([*cluster(1), owned, buffer(scalableRef=ref, percentage=30)]) == (0, 6)


def test_percentage_of_a_leader_worker_set_counts_its_pods():
    group = "leaderworkerset.x-k8s.io"
    workers = {"size": 2, "workerTemplate": template_of({GPU: 8})}
    workload = api_object("LeaderWorkerSet", "web", version=f"{group}/v1")
    workload["spec"] = {"replicas": 2, "leaderWorkerTemplate": workers}
    ref = {"apiGroup": group, "kind": "LeaderWorkerSet", "name": "web"}

    assert plan([*cluster(1), workload, buffer(scalableRef=ref, percentage=30)]) == (0, 6)


@pytest.mark.parametrize(("generation", "size"), [(0, 3), (1, 1)])
def test_size_and_template_come_from_a_current_status_if_the_spec_leaves_them_open(
    generation, size
):
    spare = buffer(
        scalableRef={"apiGroup": "x.io", "kind": "Rollout", "name": "web"}, percentage=10
    )
    ready = {"type": "ReadyForProvisioning", "status": "True", "observedGeneration": generation}
    spare["metadata"]["generation"] = 2
    spare["status"] = {"replicas": 3, "podTemplateRef": {"name": "shape"}, "conditions": [ready]}

    assert plan([*cluster(1), WHOLE, spare])[1] == size


@pytest.mark.parametrize("step", [1, -1])
def test_manifest_of_a_buffer_replaces_the_stored_one(step):
    old = buffer(replicas=2)
    old["metadata"] |= STORED

    assert plan([*cluster(1), WHOLE, *[old, buffer(replicas=3)][::step]]) == (0, 3)


@pytest.mark.exhaustive
def test_anonymized_snapshot_gives_the_same_plan(tmp_path):
    booked = request(2, met=BOOKED)
    booked["status"]["provisioningClassDetails"] = {"pool": "a"}
    buffers = [
        buffer(limits={GPU: "16"}, provisioningStrategy="buffer.x-k8s.io/active-capacity"),
        buffer("web", scalableRef=WEB, percentage=50),
    ]
    objects = [*cluster(2), WHOLE, booked, consumer("runs", nodeName="a-1"), *buffers]
    objects += [replica_set("web-1", "1", 2, 8), *queued_job("Accepted")]
    original, saved = tmp_path / "input.json", tmp_path / "saved.json"
    original.write_text(json.dumps(objects))

    assert run(["snapshot", str(original), "--anonymize", "--output-file", str(saved)]) == 0

    assert plan(objects) == plan(json.loads(saved.read_text())) == (0, 11)
