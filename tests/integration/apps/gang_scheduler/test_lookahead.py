"""Deletion costs and pulls in advance, which both modes carry out alike."""

from asyncio import sleep

import pytest

from springtide.apps.gang_scheduler import pre_pulls
from springtide.edge.cluster import ForbiddenError
from springtide.model.deletion_costs import COST_ANNOTATION, MANAGED_COST_ANNOTATION
from springtide.model.gang_config import GangConfig
from springtide.wire.k8s.pull_pods import PULL_LABEL
from tests.support.harness.gang_cluster import GangCluster
from tests.support.harness.gang_service import RESOURCES, LiveGangs

pytestmark = pytest.mark.virtual_time
both_modes = pytest.mark.parametrize("behind_volcano", [False, True])
STEERS, PULLS = GangConfig(steers_scale_in=True), GangConfig(pre_pulls_max=2)
SECRETS = [{"name": "registry"}]
TOLERATIONS = [{"key": "gpu", "operator": "Exists"}]


def blocked_gang(disk="1Ti"):
    """Return a cluster whose four GPU nodes run replicas, while a gang of three waits."""
    objects = GangCluster(*"abcd", resource="nvidia.com/gpu")
    objects.add_node("cpu", 0, images=["train:1", "tune:1"])
    for node in "abcd":
        objects.nodes[node]["status"]["capacity"]["ephemeral-storage"] = disk
        replica = objects.add_replica("chat", node, spec={"nodeName": node, "priority": 9})
        replica["status"]["phase"] = "Running"
    objects.add_job("train", 3, spec={"imagePullSecrets": SECRETS, "tolerations": TOLERATIONS})
    return LiveGangs(objects)


def costs(live):
    annotations = (live.get(f"chat-{node}")["metadata"].get("annotations", {}) for node in "abcd")
    return [(a.get(COST_ANNOTATION), a.get(MANAGED_COST_ANNOTATION)) for a in annotations]


def pull_pods(live):
    pods = live.store.list_objects(RESOURCES["Pod"])
    return {p["spec"]["nodeName"]: p for p in pods if PULL_LABEL in p["metadata"].get("labels", {})}


def update(live, name, patch, kind="Pod"):
    live.store.merge(RESOURCES[kind], "default" * (kind == "Pod"), name, patch)


def events(live, reason):
    return [fields["message"] for _, fields in live.logged if fields.get("reason") == reason]


@pytest.mark.exhaustive
@both_modes
async def test_the_replicas_in_a_gangs_way_go_first_only_while_it_waits(behind_volcano):
    live = blocked_gang()
    async with live.running(behind_volcano=behind_volcano, config=STEERS):
        *blockers, other = (int(cost) for cost, _ in costs(live))
        for rank in range(3):
            live.remove(f"train-{rank}")
        await sleep(45)

    assert -1000 < min(blockers) <= max(blockers) < other < 0
    assert len(set(costs(live))) == 1


async def test_every_replica_of_a_large_service_soon_has_a_cost_although_no_pod_waits():
    objects = GangCluster(*map(str, range(15)), resource="nvidia.com/gpu")
    for index in range(120):
        replica = objects.add_replica("chat", index, 1, spec={"nodeName": str(index // 8)})
        replica["status"]["phase"] = "Running"
    live = LiveGangs(objects)
    async with live.running(config=STEERS):
        await sleep(15)

    pods = live.store.list_objects(RESOURCES["Pod"])
    assert sum(COST_ANNOTATION in pod["metadata"]["annotations"] for pod in pods) == 120


async def test_a_process_with_steering_off_removes_earlier_costs():
    live = blocked_gang()
    async with live.running(config=STEERS):
        assert costs(live)[0][0]
    async with live.running(config=GangConfig(steers_scale_in=False)):
        assert costs(live) == [(None, None)] * 4


@pytest.mark.exhaustive
async def test_a_cost_of_the_user_withdraws_those_of_the_whole_service():
    live = blocked_gang()
    async with live.running(config=STEERS):
        update(live, "chat-a", {"metadata": {"annotations": {COST_ANNOTATION: "7"}}})
        await sleep(15)

    assert costs(live) == [("7", None)] + [(None, None)] * 3


@pytest.mark.exhaustive
async def test_a_cost_that_the_user_sets_during_the_write_survives():
    live = blocked_gang()
    patch = live.patch

    async def race(target, change):
        update(live, target.name, {"metadata": {"annotations": {COST_ANNOTATION: "7"}}})
        return await patch(target, change)

    live.patch = race
    async with live.running(config=STEERS):
        await sleep(15)

    assert costs(live) == [("7", None)] * 4


@pytest.mark.exhaustive
@both_modes
async def test_pulls_are_limited_and_go_on_when_one_ends(behind_volcano):
    live = blocked_gang()
    async with live.running(behind_volcano=behind_volcano, config=PULLS) as context:
        first = pull_pods(live)
        update(live, first["a"]["metadata"]["name"], {"status": {"phase": "Failed"}})
        await sleep(10)

    assert (sorted(first), sorted(pull_pods(live))) == (["a", "b"], ["b", "c"])
    spec = first["a"]["spec"]
    assert (spec["imagePullSecrets"], spec["tolerations"]) == (SECRETS, TOLERATIONS)
    assert [container["image"] for container in spec["containers"]] == ["train:1"]
    sample = context.metrics.registry.get_sample_value
    assert sample("springtide_gang_pre_pulls_total", {"result": "pulled"}) == 1


@pytest.mark.parametrize(("disk", "pulls", "skipped"), [("1Ti", 2, 0), ("150Gi", 0, 1)])
async def test_a_pull_that_a_disk_forbids_is_reported_once(disk, pulls, skipped):
    live = blocked_gang(disk)
    async with live.running(config=PULLS):
        await sleep(60)

    assert len(pull_pods(live)) == pulls
    message = "a: the disk could become 80% full, and the limit is 70%"
    assert events(live, "PrePullSkipped") == [message] * skipped


@pytest.mark.exhaustive
@pytest.mark.parametrize(("is_finished", "wait_s"), [(True, 60), (False, 120)])
async def test_a_node_pulls_again_only_once_it_can_have_listed_the_last_image(
    is_finished, wait_s, monkeypatch
):
    monkeypatch.setattr(pre_pulls, "PULL_S_MAX", 120)
    objects = GangCluster("a", resource="nvidia.com/gpu")
    objects.add_node("cpu", 0, images=["train:1", "tune:1"])
    objects.add_job("train", 3, chips=4)
    objects.add_job("tune", 3, chips=4)
    live = LiveGangs(objects)
    async with live.running(config=PULLS):
        name = pull_pods(live)["a"]["metadata"]["name"]
        if is_finished:
            update(live, name, {"status": {"phase": "Failed"}})
        else:
            live.remove(name)
        for rank in range(3):
            live.remove(f"train-{rank}")
        await sleep(wait_s - 10)
        assert not pull_pods(live)
        await sleep(20)

    assert pull_pods(live)["a"]["spec"]["containers"][0]["image"] == "tune:1"


async def test_a_node_that_lists_the_image_pulls_nothing():
    live = blocked_gang()
    update(live, "d", {"status": {"images": [{"names": ["train:1"], "sizeBytes": 1}]}}, "Node")
    async with live.running(config=GangConfig(pre_pulls_max=9)):
        assert sorted(pull_pods(live)) == ["a", "b"]


@pytest.mark.exhaustive
async def test_a_failed_pull_of_an_earlier_process_is_reported_and_not_repeated_at_once():
    live = blocked_gang()
    async with live.running(config=PULLS):
        name = pull_pods(live)["a"]["metadata"]["name"]
    waiting = {"waiting": {"reason": "ErrImagePull", "message": "not found"}}
    update(live, name, {"status": {"containerStatuses": [{"name": "image-0", "state": waiting}]}})

    async with live.running(config=PULLS):
        await sleep(20)
        assert sorted(pull_pods(live)) == ["b", "c"]
    async with live.running():
        assert not pull_pods(live)

    assert events(live, "FailedPrePull") == ["a: ErrImagePull: not found"]


@pytest.mark.exhaustive
async def test_a_rejected_pull_pod_is_reported_once_for_each_node():
    live = blocked_gang()

    async def reject(*_, **__):
        raise ForbiddenError("exceeded quota")

    live.create_pod = reject
    async with live.running(config=PULLS):
        await sleep(200)

    assert events(live, "FailedPrePull") == [f"{node}: exceeded quota" for node in "abc"]


async def test_starts_are_counted_by_workload_and_image():
    objects = GangCluster("a", resource="nvidia.com/gpu")
    objects.add_node("b", images=["train:1"])
    objects.add_job("train", spec={"priority": 9})
    objects.add_replica("chat", "0")

    async with LiveGangs(objects).running(config=GangConfig(pod_group_s=0)) as context:
        samples = [
            context.metrics.registry.get_sample_value(
                "springtide_gang_starts_total", {"workload": kind, "node": "first", "images": state}
            )
            for kind in ("training", "inference")
            for state in ("present", "missing")
        ]

    assert samples == [1, 0, 0, 1]


async def test_a_new_replica_gets_its_cost_before_the_next_scale_in():
    live, objects = blocked_gang(), GangCluster("e", resource="nvidia.com/gpu")
    objects.add_replica("chat", "e", spec={"nodeName": "e", "priority": 9})
    async with live.running(config=STEERS):
        live.create(objects)
        await sleep(2)

    assert COST_ANNOTATION in live.get("chat-e")["metadata"]["annotations"]
