"""A node that can be emptied goes to the pods that wait, in every report."""

import json

import pytest

from springtide.base.annotations import SAFE_TO_EVICT
from springtide.cli.main import run
from springtide.model.node_protection import DO_NOT_DISRUPT, SCALE_DOWN_DISABLED
from tests.support.builders import dra_manifests, queued_jobs
from tests.support.builders.gpu_clusters import (
    GPU,
    GPU_MEMORY,
    dra_node,
    hami_node,
    node_groups,
    plain_node,
    stored,
)
from tests.support.builders.scale_down import budget, invoke, pod_on_card, report_of, running_pod

WAITING = stored("llm", {GPU: 4})
REUSED = [{"name": "a-0", "evicted": ["default/web-0"], "starting": ["default/llm"]}]


def fragmented(count=3, labels=None, group=None, gpus=1, **fields):
    """Return nodes of four GPUs, each with one small pod."""
    nodes = [plain_node(f"a-{index}", {GPU: 4}, labels) for index in range(count)]
    pods = [running_pod(f"web-{i}", f"a-{i}", {GPU: gpus}, **fields) for i in range(count)]
    return [node_groups(a={"price": 10, **(group or {})}), *nodes, *pods]


def removable(objects):
    return [node["name"] for node in report_of("consolidate", objects)["removable"]]


def test_plan_recommends_the_move_and_still_has_the_nodes_that_an_autoscaler_buys():
    plan = report_of("plan", [*fragmented(), WAITING])

    assert (plan["moves"]["nodes"], plan["moves"]["added"]) == (REUSED, {})
    assert (plan["groups"][0]["sizeAfter"], plan["price"], plan["fitting"]) == (4, 10, [])


def test_a_reused_node_is_no_saving_and_is_not_named_for_removal():
    objects = [*fragmented(), WAITING]

    report = report_of("consolidate", objects)

    assert (report["reused"], report["saving"]) == (REUSED, 10)
    assert report["kept"][0]["reason"] == "ReusedForPendingPods"
    assert invoke("consolidate", objects, "-o", "name").stdout == "node/a-1\n"


def test_a_node_that_stays_removable_has_every_released_field():
    (node,) = report_of("consolidate", [*fragmented(), WAITING])["removable"]

    released = {
        "name": "a-1",
        "group": "a",
        "price": 10,
        "utilization": 0.25,
        "resource": GPU,
        "moves": [{"pod": "default/web-1", "node": "a-2"}],
        "reason": "",
        "blockingPod": "",
        "message": "",
        "needsOrder": False,
    }
    assert {field: node[field] for field in released} == released


def test_a_pod_that_fits_only_a_reused_node_is_told_so():
    kept = report_of("consolidate", [*fragmented(2), WAITING])["kept"]

    assert kept[1]["message"].endswith("fits on no other node (1 needed for pending pods)")


@pytest.mark.exhaustive
@pytest.mark.parametrize("is_initialized", [True, False])
def test_pods_move_to_a_node_only_once_karpenter_has_initialized_it(is_initialized):
    labels = {"karpenter.sh/registered": "true"}
    if is_initialized:
        labels["karpenter.sh/initialized"] = "true"
    objects = [*fragmented(1), plain_node("b-0", {GPU: 2}, labels), WAITING]

    (job,) = report_of("why", objects)["waiting"]["jobs"]
    (pod,) = report_of("why", objects, "default/llm")["pods"]

    assert bool(report_of("plan", objects).get("moves")) is is_initialized
    assert any(advice["kind"] == "MovePods" for advice in job["advice"]) is is_initialized
    assert any(change["kind"] == "MovePods" for change in pod["changes"]) is is_initialized


def test_why_advises_the_same_move_first_for_a_job_and_for_a_pod():
    objects = [*fragmented(), WAITING]

    (job,) = report_of("why", objects)["waiting"]["jobs"]
    (pod,) = report_of("why", objects, "default/llm")["pods"]

    assert (job["verdict"], job["reused"]) == ("StartsAfterScaleUp", REUSED)
    assert [advice["kind"] for advice in job["advice"]] == ["MovePods", "AddNode"]
    assert (pod["changes"][0]["node"], pod["changes"][0]["pods"]) == ("a-0", ["default/web-0"])


def test_the_overview_buys_only_what_the_moves_leave(tmp_path):
    path, export = tmp_path / "cluster.json", tmp_path / "page.html"
    path.write_text(json.dumps([*fragmented(), *(stored(f"llm-{i}", {GPU: 4}) for i in range(3))]))

    assert run(["ui", str(path), "--export", str(export)]) == 0

    page = json.loads(export.read_text().split('application/json">')[1].split("</script>")[0])
    prices = {item["title"]: item["price"] for item in page["attention"]}
    assert prices["Scale up by 1 node"] == 7300
    assert "Empty 2 nodes for 2 pending pods" in prices
    assert not any(title.startswith("Remove") for title in prices)


def test_the_overview_saves_at_least_the_known_prices(tmp_path):
    path, export = tmp_path / "cluster.json", tmp_path / "page.html"
    nodes = [plain_node(name, {GPU: 4}) for name in ("a-0", "b-0", "b-1")]
    busy = running_pod("train", "b-1", {GPU: 4})
    path.write_text(json.dumps([node_groups(a={"price": 10}, b={}), *nodes, busy]))

    assert run(["ui", str(path), "--export", str(export)]) == 0

    page = json.loads(export.read_text().split('application/json">')[1].split("</script>")[0])
    assert page["usage"]["summary"].endswith("Removing 2 nodes saves at least 7,300 per month.")
    assert page["attention"] == []


@pytest.mark.parametrize("group", [{"minSize": 3}, {"maxSize": 3}])
def test_the_size_limits_of_a_group_do_not_prevent_moves(group):
    objects = [*fragmented(group=group), WAITING]

    assert report_of("plan", objects)["moves"]["nodes"] == REUSED
    assert removable(objects) == ([] if "minSize" in group else ["a-1"])


@pytest.mark.parametrize(
    "objects",
    [
        fragmented(owner=""),
        fragmented(meta={"annotations": {DO_NOT_DISRUPT: "true"}}),
        [*fragmented(), budget(0)],
        fragmented(owner="Job"),
        fragmented(count=1),
    ],
    ids=["bare", "protected", "budget", "unknown-job", "no-room"],
)
def test_no_pod_moves_that_consolidate_would_leave(objects):
    assert "moves" not in report_of("plan", [*objects, WAITING])


@pytest.mark.parametrize("command", ["plan", "why", "consolidate"])
@pytest.mark.parametrize("safety", ["false", "on-completion"])
def test_no_report_moves_a_protected_pod_off_a_karpenter_node(command, safety):
    meta = {"annotations": {SAFE_TO_EVICT: safety}}
    objects = [*fragmented(labels={"karpenter.sh/nodepool": "a"}, meta=meta), WAITING]

    output = invoke(command, objects, "-o", "json").stdout

    assert '"evicted"' not in output
    assert "MovePods" not in output


@pytest.mark.parametrize("labels", [{}, {"karpenter.sh/nodepool": "a"}])
@pytest.mark.parametrize("key", [SCALE_DOWN_DISABLED, DO_NOT_DISRUPT])
def test_plan_empties_no_protected_node(labels, key):
    objects = fragmented(labels=labels)
    for node in objects[1:4]:
        node["metadata"]["annotations"] = {key: "true"}

    assert "moves" not in report_of("plan", [*objects, WAITING])


def test_moves_follow_the_rules_of_the_nodes_manager():
    volumes = [{"name": "cache", "emptyDir": {}}]
    karpenter = fragmented(labels={"karpenter.sh/nodepool": "a"}, volumes=volumes)

    assert "moves" not in report_of("plan", [*fragmented(volumes=volumes), WAITING])
    assert report_of("plan", [*karpenter, WAITING])["moves"]["nodes"] == REUSED


def test_a_node_is_removed_if_a_cheaper_new_one_does_for_the_pod():
    cpu = [plain_node("c-0"), running_pod("busy", "c-0", {"cpu": 30}), stored("etl", {"cpu": 30})]
    gpu = [plain_node(f"a-{index}", {GPU: 4}) for index in range(2)]
    gpu += [running_pod(f"web-{i}", f"a-{i}", {GPU: 1, "cpu": 4}) for i in range(2)]
    objects = [node_groups(a={"price": 10}, c={"price": 1}), *cpu, *gpu]

    assert "moves" not in report_of("plan", objects)
    assert removable(objects) == ["a-0"]


def test_the_empty_node_that_the_rest_of_a_gang_needs_is_cordoned_too():
    gang = [queued_jobs.queue("team", 100), queued_jobs.volcano_job("train", 2, 4)]
    objects = [*fragmented(count=2), plain_node("a-9", {GPU: 4}), *gang]

    nodes = report_of("plan", objects)["moves"]["nodes"]

    assert {node["name"]: node["evicted"] for node in nodes} == {
        "a-0": ["default/web-0"],
        "a-9": [],
    }
    assert removable(objects) == []


def test_nothing_moves_for_a_gang_that_would_still_not_start():
    gang = [queued_jobs.queue("team", 100), queued_jobs.volcano_job("train", 3, 4)]
    objects = [*fragmented(group={"maxSize": 3}), *gang]

    assert "moves" not in report_of("plan", objects)
    assert removable(objects) == ["a-0", "a-1"]


def test_a_node_that_goes_only_in_order_stays_while_its_group_grows():
    held = {"a-0": (1, 3), "a-1": (5,), "a-2": (7,)}
    objects = [node_groups(a={"price": 10}), *(plain_node(name, {GPU: 8}) for name in held)]
    objects += [running_pod(f"web-{n}", name, {GPU: n}) for name in held for n in held[name]]

    report = report_of("consolidate", [*objects, stored("llm", {GPU: 8})])

    assert removable(objects) == ["a-0"]
    assert (report["removable"], report["kept"][0]["reason"]) == ([], "PendingPodsNeedSuchNodes")


@pytest.mark.exhaustive
def test_no_node_goes_while_its_group_gets_spare_nodes():
    objects = [*fragmented(), plain_node("a-3", {GPU: 4}), WAITING]
    small = stored("small", {GPU: 1})

    plan, report = (report_of(name, [*objects, small]) for name in ("plan", "consolidate"))

    assert plan["scheduling"]["spareNodes"] == 1
    assert report["removable"] == []
    assert "PendingPodsNeedSuchNodes" in {node["reason"] for node in report["kept"]}
    assert removable(objects) == ["a-0", "a-1"]


UNREACHABLE = {"key": "node.kubernetes.io/unreachable", "effect": "NoSchedule"}
RESERVED = {"key": "team", "effect": "NoSchedule"}


@pytest.mark.sampled
@pytest.mark.parametrize(
    ("spec", "waiting", "state"),
    [
        ({"unschedulable": True}, WAITING, "cordoned"),
        ({"taints": [UNREACHABLE]}, WAITING, "unreachable"),
        ({"taints": [UNREACHABLE, RESERVED]}, WAITING, None),
        ({"unschedulable": True}, stored("llm", {GPU: 8}), None),
        ({"unschedulable": True}, stored("llm", {GPU: 1}), None),
    ],
)
def test_a_closed_node_that_a_waiting_pod_would_fit_is_no_saving(spec, waiting, state):
    groups, closed, other, small, _ = fragmented(2)
    closed["spec"] |= spec
    busy = running_pod("busy", "a-1", {GPU: 1}, owner="")

    report = report_of("consolidate", [groups, closed, other, small, busy, waiting])

    assert report["saving"] == (0 if state else 10)
    if state:
        assert report["kept"][0]["reason"] == "NeededOnceRestored"
        assert report["kept"][0]["message"].endswith(f"were restored (it is {state})")


def test_a_closed_node_goes_if_moves_serve_the_waiting_pod():
    closed = plain_node("a-9", {GPU: 4})
    closed["spec"]["unschedulable"] = True

    assert removable([*fragmented(2), closed, WAITING]) == ["a-9"]


def test_shared_cards_are_emptied():
    objects = [node_groups(a={}), stored("llm", {GPU: 1, GPU_MEMORY: 24000})]
    for index in range(2):
        objects += [hami_node(f"a-{index}", 1), pod_on_card(f"web-{index}", f"a-{index}", 4000)]

    assert report_of("plan", objects)["moves"]["nodes"] == REUSED


def test_claimed_devices_are_emptied():
    objects = [node_groups(a={}), WAITING, dra_node("any", 0)[-1]]
    for index in range(2):
        pod = running_pod(f"web-{index}", f"a-{index}", {GPU: 1})
        objects += [
            *dra_node(f"a-{index}", 4)[:2],
            dra_manifests.allocated_claim(pod, ["gpu-0"]),
            pod,
        ]

    assert report_of("plan", objects)["moves"]["nodes"] == REUSED
