"""The reports name what decides for a pod whose devices come from DRA."""

import pytest

from tests.support.builders import dra_manifests as dra
from tests.support.builders.applied import Reports, job
from tests.support.builders.gpu_clusters import GPU, node_groups, plain_node, stored
from tests.support.builders.manifests import api_object

CLASS = dra.device_class(extendedResourceName=GPU)
XID = {"key": "gpu.nvidia.com/xid", "value": "79", "effect": "NoSchedule"}
NEW = "replicaset/new"
NO_PREEMPTION = "kube-scheduler never preempts for DRA devices"


@pytest.fixture
def reports(tmp_path, capsys):
    return Reports(tmp_path, capsys)


def node(name, cards=4, edit=lambda devices: None):
    devices = [dra.gpu(name, index) for index in range(cards)]
    edit(devices)
    return [plain_node(name), dra.resource_slice(name, devices)]


def owned(pod):
    app = pod["metadata"]["name"].partition("-")[0]
    owner = {"kind": "ReplicaSet", "name": app, "uid": app, "controller": True}
    pod["metadata"]["ownerReferences"] = [owner]
    return pod


def waiting(count=4, selector="", *, is_backed=False, **spec):
    if is_backed:
        return [owned(stored("new-0", {"cpu": 1, GPU: count}, **spec))]
    template = dra.claim_template("wanted", count, selector)
    return [template, owned(dra.claiming_pod("new-0", "wanted", **spec))]


def running(name, on, count=1, *, is_backed=False, **spec):
    devices = [f"gpu-{index}" for index in range(count)]
    if is_backed:
        pod = owned(stored(name, {"cpu": 1, GPU: count}, nodeName=on, **spec))
        pod["status"]["extendedResourceClaimStatus"] = {"resourceClaimName": name}
        return [pod, dra.allocated_claim(pod, devices)]
    pod = owned(dra.claiming_pod(name, f"{name}-gpus", nodeName=on, **spec))
    return [pod, dra.allocated_claim(pod, devices), dra.claim_template(f"{name}-gpus", count)]


def explained(reports, *objects):
    (pod,) = reports.run("why", [CLASS, *objects])[1]["pods"]
    return pod


@pytest.mark.parametrize("is_backed", [False, True])
def test_full_nodes_are_told_in_cards_with_their_holders_and_a_move(reports, is_backed):
    holders = [
        *running("old-0", "a", is_backed=is_backed),
        *running("old-1", "b", is_backed=is_backed),
    ]
    cluster = [CLASS, *node("a"), *node("b"), *holders, *waiting(is_backed=is_backed)]

    _, report = reports.run("why", cluster, (), NEW)

    (pod,), (item,) = report["pods"], report["jobs"]
    assert [demand["text"] for demand in item["wants"]] == ["4 L4"]
    assert pod["obstacle"]["text"] == "none of the 2 eligible nodes has 4 free GPUs"
    assert pod["obstacle"]["evidence"] == [
        "The nearest, a, has 3 of 4 GPUs free; in use by default/old."
    ]
    assert "MovePods" in {change["kind"] for change in pod["changes"]}


def test_node_that_is_short_of_cpu_is_still_told_by_its_missing_cards(reports):
    busy = stored("busy", {"cpu": 32}, nodeName="a")

    obstacle = explained(reports, *node("a", 2), busy, *waiting())["obstacle"]

    assert (obstacle["kind"], obstacle["resource"], obstacle["allocatable"]) == ("TooSmall", GPU, 2)


def test_tainted_device_is_named_with_its_taint(reports):
    cards = node("a", edit=lambda devices: devices[3].update(taints=[XID]))

    obstacle = explained(reports, *cards, *waiting())["obstacle"]

    assert obstacle["kind"] == "DeviceFault"
    assert obstacle["text"].endswith("gpu-3 has the taint gpu.nvidia.com/xid=79:NoSchedule")


def test_taint_of_a_rule_names_the_rule(reports):
    rule = api_object("DeviceTaintRule", "repair", version=dra.VERSION)
    rule["spec"] = {"deviceSelector": {"device": "gpu-1"}, "taint": XID}

    obstacle = explained(reports, *node("a"), rule, *waiting())["obstacle"]

    assert obstacle["text"].endswith("xid=79:NoSchedule from DeviceTaintRule repair")


def test_selector_is_quoted_with_the_published_value(reports):
    selector = f"{dra.ATTRIBUTES}.productName == 'NVIDIA-L4'"

    obstacle = explained(reports, *node("a"), *running("old-0", "a", 4), *waiting(1, selector))[
        "obstacle"
    ]

    assert obstacle["kind"] == "WrongDevices"
    assert obstacle["text"].endswith(f'`{selector}`, and gpu-0 has productName "NVIDIA L4"')
    assert not obstacle["evidence"]


def test_claim_that_outlives_its_pod_is_named_as_the_holder(reports):
    _, claim, _ = running("gone-0", "a", 4)
    claim["metadata"]["deletionTimestamp"] = "2026-01-01T00:00:00Z"

    obstacle = explained(reports, *node("a"), claim, *waiting())["obstacle"]

    assert (
        "in use by ResourceClaim default/gone-0, which is being deleted" in obstacle["evidence"][0]
    )


@pytest.mark.parametrize("is_backed", [False, True])
@pytest.mark.parametrize("priority", [0, 1000])
def test_priority_frees_no_claim_and_the_answer_says_so(reports, priority, is_backed):
    holder = running("old-0", "a", 4, is_backed=is_backed)
    cluster = [CLASS, *node("a"), *holder, *waiting(is_backed=is_backed, priority=priority)]

    _, report = reports.run("why", cluster, (), NEW)

    assert report["jobs"][0]["verdict"] != "StartsAfterPreemption"
    assert (NO_PREEMPTION in str(report["pods"][0]["obstacle"]["evidence"])) == bool(priority)


def test_pods_that_are_preempted_for_cpu_free_no_claim(reports):
    holder = running("old-0", "a", 4)
    holder[0]["spec"]["containers"][0]["resources"] = {"requests": {"cpu": "32"}}

    item = reports.verdict([CLASS, *node("a"), *holder, *waiting(priority=1000)], (), NEW)

    assert item["verdict"] != "StartsAfterPreemption"


@pytest.mark.parametrize("users", [1, 2])
def test_shared_claim_is_freed_only_with_its_last_pod(reports, users):
    claims = [{"name": "gpu", "resourceClaimName": "shared"}]
    pods = [
        stored(f"user{n}", {"cpu": 1}, nodeName="a", resourceClaims=claims) for n in range(users)
    ]
    claim = dra.allocated_claim(stored("shared", {}, nodeName="a"), ["gpu-0"])
    del claim["metadata"]["ownerReferences"]
    names = [pod["metadata"]["name"] for pod in pods]
    claim["status"]["reservedFor"] = [{"resource": "pods", "name": n, "uid": n} for n in names]

    changes = explained(reports, *node("a"), *pods, claim, *waiting())["changes"]

    (release,) = [change for change in changes if change["kind"] == "ReleaseDevices"]
    assert release["pods"] == [f"default/{name}" for name in names]


@pytest.mark.parametrize(
    ("has_type", "scheduler", "starts"),
    [
        (True, "default-scheduler", True),
        (False, "default-scheduler", False),
        (False, "volcano", True),
    ],
)
def test_selector_error_on_one_node_keeps_kube_scheduler_from_the_others(
    reports, has_type, scheduler, starts
):
    other = node("b", edit=lambda devices: has_type or devices[0]["attributes"].pop("type"))

    pod = explained(reports, *node("a"), *other, *waiting(1, schedulerName=scheduler))

    assert any(verdict["fits"] for verdict in pod["verdicts"]) == starts


@pytest.mark.parametrize("has_type", [True, False])
def test_selector_error_that_only_a_later_pod_may_meet_gets_no_yes(reports, has_type):
    other = node("b", 2, edit=lambda devices: has_type or devices[1]["attributes"].pop("type"))

    code, _ = reports.run("why", [CLASS, *node("a"), *other], [job(1, parallelism=2)])

    assert (code == 0) == has_type


@pytest.mark.parametrize(("has_type", "expected"), [(True, (8, False)), (False, (2, True))])
def test_headroom_counts_only_the_pods_before_a_selector_error(reports, has_type, expected):
    other = node("b", edit=lambda devices: has_type or devices[2]["attributes"].pop("type"))

    _, report = reports.run("headroom", [CLASS, *node("a"), *other], [job(1)])

    ask = report["asks"][0]
    assert (ask["more"], ask["isAtLeast"]) == expected
    assert ("no such key: type" in ask["limits"][0]["reason"]) != has_type


@pytest.mark.parametrize("has_name", [True, False])
def test_node_stays_if_one_of_its_pods_may_lead_another_to_a_selector_error(reports, has_name):
    selector = f"{dra.ATTRIBUTES}.productName == 'NVIDIA L4'"
    other = node("b", 2, lambda devices: has_name or devices[1]["attributes"].pop("productName"))
    pod, claim, _ = running("picky-0", "a")
    claim["status"]["allocation"]["devices"]["results"][0]["device"] = "gpu-1"
    picky = [pod, claim, dra.claim_template("picky-0-gpus", 1, selector)]
    cluster = [CLASS, *node("a", 8), *other, *node("c", 1), *running("any-0", "a"), *picky]
    groups = node_groups(a={})
    groups["groups"][0]["nodeSelector"] = {"matchLabels": {"kubernetes.io/hostname": "a"}}

    _, report = reports.run("consolidate", cluster, [groups])

    assert [item["name"] for item in report["removable"]] == (["a"] if has_name else [])


def test_selector_error_on_the_template_of_one_group_does_not_stop_another(reports):
    selector = f"{dra.ATTRIBUTES}.productName == 'NVIDIA L4'"
    outdated = node("old-a", 1, edit=lambda devices: devices[0]["attributes"].pop("productName"))
    # The search reads no attribute of a device that is in use.
    busy = [*running("one-0", "old-a"), *running("two-0", "new-a", 4)]
    cluster = [CLASS, *outdated, *node("new-a"), *busy, *waiting(1, selector)]

    _, plan = reports.run("plan", cluster, [node_groups(old={}, new={})])

    assert {item["name"]: item["sizeAfter"] for item in plan["groups"]} == {"old": 1, "new": 2}


@pytest.mark.parametrize("command", ["why", "usage", "plan", "headroom", "consolidate"])
@pytest.mark.parametrize("has_claim", [False, True])
def test_dump_without_the_claims_of_backed_pods_is_incomplete(reports, command, has_claim):
    pod, claim = running("old-0", "a", is_backed=True)
    cluster = [CLASS, *node("a"), pod, *([claim] if has_claim else [])]

    _, report = reports.run(command, cluster, [job(1)] if command in {"why", "plan"} else [])

    blocking = [item for item in report["problems"] if item["isBlocking"]]
    assert any("ResourceClaim" in item["message"] for item in blocking) != has_claim


def test_dump_without_claims_does_not_matter_to_a_job_without_devices(reports):
    cpu_job = job(0)
    del cpu_job["spec"]["template"]["spec"]["containers"][0]["resources"]
    pod, _ = running("old-0", "a", is_backed=True)

    assert reports.run("why", [CLASS, *node("a"), pod], [cpu_job])[0] == 0


def test_snapshot_keeps_the_claim_of_a_backed_pod(reports):
    pod, _ = running("old-0", "a", is_backed=True)
    _, snapshot = reports.run("snapshot", [CLASS, *node("a"), pod])

    _, report = reports.run("usage", snapshot["items"])

    assert any(item["isBlocking"] for item in report["problems"])


@pytest.mark.parametrize("is_backed", [False, True])
@pytest.mark.parametrize("is_driver_ready", [False, True])
def test_waiting_pod_keeps_only_a_node_whose_driver_is_down(reports, is_backed, is_driver_ready):
    driver = stored("nvidia-dra-driver-kubelet-plugin-b", {}, nodeName="b")
    owner = {"kind": "DaemonSet", "name": "driver", "uid": "driver", "controller": True}
    driver["metadata"]["ownerReferences"] = [owner]
    driver["status"]["conditions"] = [{"type": "Ready", "status": str(is_driver_ready)}]
    nodes = [*node("a"), *node("b")[: 1 + is_driver_ready]]
    for item in nodes[::2]:
        item["metadata"]["labels"]["nvidia.com/gpu.present"] = "true"
    groups = {"apiVersion": "springtide.io/v1alpha1", "kind": "NodeGroups"}
    groups["groups"] = [
        {
            "name": "g",
            "maxSize": 2,
            "nodeSelector": {"matchLabels": {"nvidia.com/gpu.present": "true"}},
        }
    ]

    _, report = reports.run(
        "consolidate", [CLASS, *nodes, driver, *waiting(8, is_backed=is_backed)], [groups]
    )

    assert {item["name"] for item in report["removable"]} == (
        {"a", "b"} if is_driver_ready else {"a"}
    )


@pytest.mark.parametrize("is_backed", [False, True])
@pytest.mark.parametrize(
    ("labels", "outlook"), [({}, "Blocked"), ({f"{GPU}.present": "true"}, "Waiting")]
)
def test_only_a_node_that_shows_cards_may_be_waiting_for_its_driver(
    reports, is_backed, labels, outlook
):
    pods = waiting(is_backed=is_backed, nodeSelector={"pool": "other"})
    cluster = [CLASS, *node("a"), plain_node("other", labels=labels), *pods]

    item = reports.verdict(cluster, (), NEW)

    assert item["outlook"] == outlook
    assert f"no selected node offers {GPU if is_backed else 'devices of class'}" in item["answer"]


def test_headroom_calls_no_share_of_a_card_whole(reports):
    def share(devices):
        for device in devices:
            device["allowMultipleAllocations"] = True
            device["capacity"]["memory"]["requestPolicy"] = {"default": "1Gi"}

    _, report = reports.run("headroom", [CLASS, *node("a", edit=share)])

    assert [(ask["device"], ask["portion"]) for ask in report["asks"]] == [("NVIDIA L4 share", "1")]
