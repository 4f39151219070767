"""Queues, evictions and returns for GPUs that come from DRA."""

import pytest

from bench.dra_forms import DRIVER, GPU, Form
from springtide.model.gang_job import NO_RANK, WaitReason
from springtide.state.gang_policies.backed_jobs import behind_volcano
from tests.support.builders import dra_manifests as dra
from tests.support.builders.gang_objects import add_objects
from tests.support.harness.dra_gangs import DRA_FORMS, DraGangCluster
from tests.support.harness.gang_commands import read
from tests.unit.engine.gang_scheduler.test_fair_share import HIGH, evicted, running, terminate

each_form = pytest.mark.parametrize("form", DRA_FORMS)
TRAIN = ["train-0", "train-1"]


def peak(form, nodes="ab", **config):
    """`chat` has evicted `train`, whose pods are terminating."""
    cluster = DraGangCluster(form, nodes, **config)
    cluster.now_s = 1_800_000_000
    cluster.add_job("train", 2)
    cluster.add_job("spare", len(nodes) - 2, spec={"priority": 50})
    cluster.cycle()
    cluster.add_job("chat", spec=HIGH)
    result = cluster.decide()
    assert evicted(result) == TRAIN
    terminate(cluster, result)
    return cluster


def claim(name, count=1, *, node="", users=(), **request):
    """Return a claim that pods name. On a node, it has the first devices."""
    obj = dra.claim_template(name, count, **request)
    obj |= {"kind": "ResourceClaim", "spec": obj["spec"]["spec"]}
    if node:
        pod = {"metadata": {"name": name}, "spec": {"nodeName": node}}
        obj["status"] = dra.allocated_claim(pod, [f"gpu-{i}" for i in range(count)])["status"]
        obj["status"]["reservedFor"] = [
            {"resource": "pods", "uid": user["metadata"]["uid"]} for user in users
        ]
    return obj


def names(claim_name, field="resourceClaimName"):
    return {"resourceClaims": [{"name": "gpu", field: claim_name}]}


def uses_template(cluster, job, size, count, *, queue="default", **request):
    add_objects(cluster, dra.claim_template(job, count, **request))
    cluster.add_job(job, size, {}, spec=names(job, "resourceClaimTemplateName"), queue=queue)


def tasks(cluster, job):
    return next(item for item in cluster.snapshot()[0].jobs if item.key == f"default/{job}").tasks


@each_form
def test_freed_devices_stay_reserved_until_the_claims_are_deallocated(form):
    cluster = peak(form, "abc")
    cluster.leave_claim("train-0")
    del cluster.pods["train-1"]
    cluster.add_job("filler", 1, spec={"priority": 70})
    cluster.cycle()  # `chat` takes whichever node is free first.
    assert cluster.nodes_of("chat") == ["c"]
    cluster.now_s += 100

    result = cluster.cycle()

    assert not evicted(result)
    assert "yet to deallocate the claims default/train-0-gpu" in str(result.waiting)
    del cluster.pods["train-0"]
    cluster.cycle()
    assert cluster.nodes_of("filler") == ["b"]


@each_form
def test_a_new_leader_evicts_nothing_more_while_only_the_claims_remain(form):
    cluster = peak(form, "abc")
    for name in TRAIN:
        cluster.leave_claim(name)
    cluster.restart()

    result = cluster.cycle()

    assert not evicted(result)
    assert result.waiting["default/chat"].reason is WaitReason.PREEMPTION


@each_form
@pytest.mark.parametrize("restarts", [False, True])
def test_the_wait_for_claims_that_are_never_deallocated_ends(form, restarts):
    cluster = peak(form, "abc")
    for name in TRAIN:
        cluster.leave_claim(name)
    cluster.decide()
    cluster.now_s += cluster.config.reservation_s
    if restarts:
        cluster.restart()

    assert evicted(cluster.decide()) == ["spare-0"]


@each_form
@pytest.mark.parametrize("config", [{}, {"return_wait_s": 60}])
def test_a_gang_waits_for_the_claim_of_a_replica_on_its_previous_node(form, config):
    cluster = DraGangCluster(form, "abc", **config)
    for node in "ab":
        cluster.nodes[node]["status"]["images"] = [{"names": ["train:1"], "sizeBytes": 30 << 30}]
    cluster.add_job("train", 2)
    cluster.cycle()
    cluster.delete_pods("train")
    cluster.add_replica("chat", 0, spec={"nodeName": "a"})
    cluster.leave_claim("chat-0")
    cluster.add_job("train", 2)

    assert cluster.cycle().waiting["default/train"].reason is WaitReason.RETURN_WAIT
    del cluster.pods["chat-0"]
    cluster.cycle()
    assert cluster.nodes_of("train") == ["a", "b"]


@pytest.mark.parametrize(
    ("other", "expected"),
    [("victim", ["low-0", "other-0"]), ("survivor", []), ("pod group", []), ("unseen pod", [])],
)
def test_a_shared_claim_is_a_reason_to_evict_only_if_all_its_users_go(other, expected):
    cluster = DraGangCluster(Form.CLAIMS, "a")
    cluster.add_job("low", 1, {}, spec=names("shared") | {"nodeName": "a"})
    if other in {"victim", "survivor"}:
        priority = {"priority": 0 if other == "victim" else 1000}
        cluster.add_job("other", 1, {}, spec=names("shared") | priority | {"nodeName": "a"})
    shared = claim("shared", 8, node="a", users=cluster.pods.values())
    if resource := {"pod group": "podgroups", "unseen pod": "pods"}.get(other):
        shared["status"]["reservedFor"].append({"resource": resource, "uid": "other"})
    add_objects(cluster, shared)
    cluster.add_job("chat", spec=HIGH)

    assert evicted(cluster.decide()) == expected


@each_form
@pytest.mark.parametrize(
    ("a", "expected"),
    [
        ({"weight": 3}, (6, 2)),
        ({"capability": {GPU: 1}}, (1, 7)),
        ({"guarantee": {"resource": {GPU: 6}}}, (7, 1)),
        ({"deserved": {f"deviceclass/{DRIVER}": 6}}, (7, 1)),
    ],
)
def test_queues_divide_the_devices(form, a, expected):
    cluster = DraGangCluster(form, "n")
    for queue, spec in {"a": a, "b": {}}.items():
        cluster.add_queue(queue, **spec)
    for index in range(8):
        for queue in "ab":
            cluster.add_job(f"{queue}{index}", chips=1, queue=queue)

    started = [item.job.removeprefix("default/")[0] for item in cluster.decide().assignments]

    assert (started.count("a"), started.count("b")) == expected


@pytest.mark.parametrize("limit", [GPU, "deviceclass/h100"])
@pytest.mark.parametrize(("capability", "starts"), [(3, 0), (4, 2)])
def test_an_own_class_of_whole_cards_counts_against_the_queue(limit, capability, starts):
    cluster = DraGangCluster(Form.CLAIMS, "a")
    add_objects(cluster, dra.device_class("h100"))
    cluster.add_queue("team", capability={limit: capability})
    uses_template(cluster, "train", 2, 2, queue="team", deviceClassName="h100")

    assert len(cluster.decide().assignments) == starts


@pytest.mark.parametrize("minimum", [1, 3])
@pytest.mark.parametrize(("capability", "starts"), [(1, 0), (2, 3)])
def test_a_queue_pays_once_for_a_shared_claim(minimum, capability, starts):
    cluster = DraGangCluster(Form.CLAIMS, "a")
    cluster.add_queue("team", capability={GPU: capability})
    add_objects(cluster, claim("shared", 2))
    cluster.add_job("g", 3, {}, spec=names("shared"), queue="team", minMember=minimum)

    assert len(cluster.decide().assignments) == starts
    assert [task.rank for task in tasks(cluster, "g")] == [0, 1, 2]


@pytest.mark.parametrize(
    ("device_class", "request_fields", "count", "resource"),
    [
        (dra.channel_class(), {}, 0, ""),
        (dra.device_class("nic", "nic", driver="dra.net"), {}, 0, ""),
        (dra.device_class("fpga", "fpga", driver="fpga.example.com"), {}, 0, ""),
        (dra.device_class("monitor"), {"adminAccess": True}, 0, ""),
        (dra.device_class("all"), {"allocationMode": "All"}, 8, GPU),
        (
            dra.device_class("mig.nvidia.com", "mig"),
            {},
            1,
            "deviceclass.resource.kubernetes.io/mig.nvidia.com",
        ),
    ],
)
def test_only_accelerators_give_a_pod_a_rank(device_class, request_fields, count, resource):
    cluster = DraGangCluster(Form.CLAIMS, "a")
    add_objects(cluster, device_class)
    name = device_class["metadata"]["name"]
    uses_template(cluster, "g", 1, 1, deviceClassName=name, **request_fields)
    if "allocationMode" in request_fields:
        template = cluster.others["ResourceClaimTemplate", "g"]
        del template["spec"]["spec"]["devices"]["requests"][0]["exactly"]["count"]

    (job,) = cluster.snapshot()[0].jobs

    assert (job.resource, job.tasks[0].count) == (resource, count)
    assert job.tasks[0].rank == (0 if count else NO_RANK)


def test_a_failed_pod_keeps_its_rank_after_its_claim_is_deleted():
    cluster = DraGangCluster(Form.CLAIMS, "ab")
    cluster.add_job("train", 2)
    cluster.cycle()
    statuses = [{"name": "gpu", "resourceClaimName": "deleted"}]
    cluster.pods["train-1"]["status"] = {"phase": "Failed", "resourceClaimStatuses": statuses}

    (job,) = cluster.snapshot()[0].jobs

    assert [(task.rank, task.count) for task in job.failed] == [(1, 8)]


@each_form
def test_devices_are_kept_for_a_lost_rank(form):
    cluster = DraGangCluster(form, "ab")
    cluster.add_job("train", 2)
    cluster.cycle()
    del cluster.pods["train-1"]
    cluster.add_job("other")

    assert "reserved until" in cluster.cycle().waiting["default/other"].message


@each_form
@pytest.mark.parametrize("leader_gpus", [0, 4])
def test_devices_are_kept_for_min_resources(form, leader_gpus):
    cluster = DraGangCluster(form, "ab")
    cluster.add_job("ray", 1, leader_gpus, minResources={GPU: 12})
    cluster.cycle()
    for index in range(3):
        cluster.add_job(f"small{index}", chips=2)

    cluster.cycle()

    assert running(cluster, "ray") == 1
    assert sum(running(cluster, f"small{index}") for index in range(3)) == 2


@each_form
def test_pods_fill_the_fullest_node(form):
    cluster = DraGangCluster(form, "abc")
    cluster.add_job("first", 1, 5, spec={"nodeName": "b"})
    cluster.add_job("second", 3, 1)

    cluster.cycle()

    assert cluster.nodes_of("second") == ["b", "b", "b"]


@pytest.mark.parametrize(
    ("form", "expected"), [(Form.PLUGIN, ["low-0"]), (Form.CLAIMS, []), (Form.BACKED, [])]
)
def test_behind_volcano_nothing_is_evicted_for_dra_devices(form, expected):
    cluster = DraGangCluster(form, "a")
    cluster.add_job("low", spec={"nodeName": "a"})
    cluster.add_job("chat", spec=HIGH)
    gang_input, *tables = cluster.snapshot()

    result = cluster.decide((behind_volcano(gang_input, read(cluster)), *tables))

    assert evicted(result) == expected


def with_unknown_field(kind, *, nodes="ab"):
    def edit(items):
        for item in items:
            if item["kind"] == kind and item["spec"].get("nodeName", "a") in nodes:
                target = item["spec"]["devices"][0] if kind == "ResourceSlice" else item["spec"]
                item["metadata"].setdefault("uid", kind)
                target["novel"] = True

    return edit


@each_form
@pytest.mark.parametrize("kind", ["ResourceSlice", "DeviceClass"])
def test_nothing_is_evicted_for_devices_with_an_unknown_field(form, kind):
    cluster = DraGangCluster(form, "ab")
    cluster.add_job("train", 2)
    cluster.cycle()
    cluster.add_job("chat", spec=HIGH)
    cluster.edit = with_unknown_field(kind)

    result = cluster.decide()

    assert not evicted(result)
    assert f"Springtide does not know ({kind} spec." in result.waiting["default/chat"].message


@each_form
def test_device_with_an_unknown_field_is_passed_over_for_another(form):
    cluster = DraGangCluster(form, "ab")
    cluster.edit = with_unknown_field("ResourceSlice", nodes="a")
    cluster.add_job("train")
    cluster.add_job("late")

    result = cluster.cycle()

    assert {*cluster.nodes_of("train"), *cluster.nodes_of("late")} - {"", None} == {"b"}
    assert "does not know" in str(result.waiting)


@each_form
def test_victims_still_make_room_on_the_devices_that_are_understood(form):
    cluster = DraGangCluster(form, "a")
    cluster.add_job("train")
    cluster.cycle()
    cluster.add_job("chat", 1, {GPU: 7}, spec=HIGH)
    cluster.edit = with_unknown_field("ResourceSlice")

    assert evicted(cluster.decide()) == ["train-0"]
