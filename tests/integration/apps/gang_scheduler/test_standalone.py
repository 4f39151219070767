"""`gang run` under API failures and restarts."""

import json
from asyncio import sleep

import pytest

from springtide.apps.why.request import WhyRequest
from springtide.apps.why.run import run as why
from springtide.edge.cluster import ClusterTimeoutError
from springtide.model.gang_config import GangConfig
from springtide.model.npu import ASCEND_910
from springtide.wire.documents import decode
from springtide.wire.gang_records import decode_published
from springtide.wire.k8s.gang_links import GANG_ANNOTATION, GANG_SIZE_ANNOTATION
from springtide.wire.source import InputSource
from tests.support.fakes.cloud import Pool
from tests.support.fakes.kubernetes.device_plugin import pending_annotations
from tests.support.fakes.kubernetes.live_fleet import gpu_node
from tests.support.harness.autoscaler import AutoscaledCluster
from tests.support.harness.gang_cluster import GangCluster
from tests.support.harness.gang_service import RESOURCES, LiveGangs

GPU = "nvidia.com/gpu"


@pytest.mark.exhaustive
@pytest.mark.parametrize("is_applied", [True, False])
@pytest.mark.virtual_time
async def test_chips_stay_taken_while_the_outcome_of_a_bind_is_unknown(is_applied):
    live, late = LiveGangs(GangCluster("a")), []

    async def time_out(name, bind):
        if name == "job-0":
            late.append(bind)
            raise ClusterTimeoutError("no response")
        await bind()

    live.on_bind = time_out
    live.submit("job", chips=4)
    async with live.running():
        live.submit("other", chips=4, spec={"priority": 9})
        await sleep(5)
        if is_applied:
            await late[0]()
        live.on_bind = lambda _, bind: bind()
        await sleep(5)

    chips = [live.get(name)["metadata"]["annotations"][ASCEND_910] for name in live.placement()]
    assert len(set(",".join(chips).split(","))) == 8


@pytest.mark.exhaustive
@pytest.mark.virtual_time
async def test_a_blocked_eviction_is_retried_and_explained():
    live = LiveGangs(GangCluster("a"))
    live.submit("low")
    live.store.protected.add("low-0")

    async with live.running() as context:
        live.submit("high", spec={"priority": 9})
        await sleep(5)
        (condition,) = live.get("high-0")["status"]["conditions"]
        live.store.protected.clear()
        await sleep(5)

    assert condition["reason"] == "WaitingForPreemption"
    assert "default/low" in condition["message"]
    assert (live.placement(), context.metrics.evictions) == ({"high-0": "a"}, {"Preempt": 1})


@pytest.mark.exhaustive
@pytest.mark.parametrize(
    ("damage", "node"), [({}, "b"), ({"cache": "[{"}, "a"), ({"cache": None}, "a")]
)
@pytest.mark.virtual_time
async def test_the_cache_survives_a_restart_and_its_loss_costs_only_the_preference(damage, node):
    live = LiveGangs(GangCluster("b"))
    live.submit("job")
    async with live.running():
        await sleep(5)
    live.remove("job-0")
    live.create(GangCluster("a"))
    live.submit("job")
    live.store.merge(RESOURCES["ConfigMap"], "default", "volcano-cache", {"data": damage})

    async with live.running():
        await sleep(5)

    status = json.loads(live.get("volcano-status", "ConfigMap")["data"]["status"])
    assert (live.placement(), status["hitRate"]) == ({"job-0": node}, None if damage else 1)


@pytest.mark.virtual_time
async def test_the_devices_of_hami_are_never_allocated():
    objects = GangCluster("hami", "plain", resource=GPU)
    objects.others.clear()
    registration = pending_annotations(gpu_node("hami").devices, {}, when="")
    objects.nodes["hami"]["metadata"]["annotations"] = registration
    live = LiveGangs(objects)
    live.submit("whole", 2, {GPU: 8}, minMember=1)
    live.submit("share", 1, {GPU: 1, "nvidia.com/gpumem": 1000})

    async with live.running():
        assert live.placement() == {"share-0": None, "whole-0": "plain", "whole-1": None}

    assert "HAMi manages the node" in str(live.get("whole-1")["status"])
    assert "allocated by HAMi" in str(live.get("share-0")["status"])


@pytest.mark.exhaustive
@pytest.mark.virtual_time
async def test_only_a_node_shortage_triggers_scale_up_and_pending_jobs_cause_no_writes():
    objects = GangCluster("a")
    objects.add_queue("small", capability={ASCEND_910: 4})
    objects.add_job("limited", queue="small")
    objects.add_job("large", 2)
    objects.add_job("foreign", spec={"schedulerName": "default-scheduler"})
    live = LiveGangs(objects)

    async with live.running(enqueues=True):
        await sleep(5)
        version = live.store.version
        await sleep(40)

    reasons = {
        name: [condition["reason"] for condition in live.get(name)["status"].get("conditions", ())]
        for name in live.placement()
    }
    assert reasons == {
        "foreign-0": [],
        "large-0": ["Unschedulable"],
        "large-1": ["Unschedulable"],
        "limited-0": ["Queue"],
    }
    assert live.store.version == version


@pytest.mark.exhaustive
@pytest.mark.parametrize("damage", ["node", "report", "no report"])
@pytest.mark.virtual_time
async def test_unreadable_input_is_not_a_hardware_fault(damage):
    live = LiveGangs(GangCluster("a", "b"))
    live.submit("job", labels={"fault-scheduling": "force"})
    report = RESOURCES["ConfigMap"], "kube-system", "mindx-dl-deviceinfo-a"
    async with live.running():
        if damage == "node":
            live.store.merge(RESOURCES["Node"], "", "a", {"status": {"allocatable": {"cpu": "?"}}})
        elif damage == "report":
            live.store.merge(*report, {"data": {"DeviceInfoCfg": "{"}})
        else:
            live.store.delete(*report, {})

    async with live.running():
        await sleep(120)

    assert live.placement() == {"job-0": "a"}


@pytest.mark.exhaustive
@pytest.mark.virtual_time
async def test_the_autoscaler_adds_the_nodes_that_a_gang_waits_for():
    scaled, objects = AutoscaledCluster(a=Pool()), GangCluster()
    live = LiveGangs(objects)
    live.store = scaled.store
    for rank in range(3):
        annotations = {GANG_ANNOTATION: "job", GANG_SIZE_ANNOTATION: "3"}
        objects.add_pod(f"job-{rank}", {"cpu": 20}, annotations=annotations)
    live.create(objects)
    scaled.start()
    await sleep(60)
    assert scaled.targets == {"a": 0}

    async with live.running():
        for _ in range(4):
            await sleep(40, scaled.cloud.tick())

    assert scaled.targets == {"a": 3}
    assert set(live.placement().values()) == {"a-1", "a-2", "a-3"}


@pytest.mark.virtual_time
async def test_why_names_the_queue_or_the_preemption():
    objects = GangCluster("a", "b")
    objects.add_queue("small", capability={ASCEND_910: 4})
    objects.add_job("low")
    live = LiveGangs(objects)
    live.store.protected.add("low-0")
    async with live.running() as context:
        live.submit("high", 2, spec={"priority": 9})
        live.submit("limited", queue="small")
        await sleep(3)
    dump = json.dumps(
        [
            item
            for kind in ("Node", "Pod", "PodGroup", "Queue")
            for item in live.store.list_objects(RESOURCES[kind])
        ]
    )

    report = why(decode([InputSource("dump", dump.encode())]), WhyRequest(), clock=context.clock)

    high, *_, limited = sorted(report.pods, key=lambda entry: entry.pods)
    assert "waiting for the evicted pods of default/low to leave a, b" in high.answer
    assert f"needs 8 {ASCEND_910} at once, and queue small is limited to 4" in limited.answer


@pytest.mark.parametrize(("resource", "node"), [(ASCEND_910, None), ("memory", "a")])
@pytest.mark.virtual_time
async def test_an_undecodable_pod_with_devices_closes_its_node_until_it_is_gone(resource, node):
    objects = GangCluster("a")
    objects.add_pod("odd", {resource: 8, "cpu": "much"}, spec={"nodeName": "a"})
    live = LiveGangs(objects)
    live.submit("job")

    async with live.running():
        before = live.placement()["job-0"]
        live.store.delete(RESOURCES["Pod"], "default", "odd", {"gracePeriodSeconds": 0})
        await sleep(3)

    assert (before, live.placement()["job-0"]) == (node, "a")


@pytest.mark.virtual_time
async def test_a_new_leader_keeps_a_reservation_whose_victim_is_terminating():
    live = LiveGangs(GangCluster("a", "b"))
    live.submit("low")
    live.store.protected.add("low-0")
    async with live.running():
        live.submit("high", 2, spec={"priority": 9})
        await sleep(2)
    deleted = {"metadata": {"deletionTimestamp": "2030-01-01T00:00:00Z"}}
    live.store.merge(RESOURCES["Pod"], "default", "low-0", deleted)
    live.submit("small")

    async with live.running() as context:
        assert "the evicted pods of default/low" in str(live.get("high-0")["status"])
        live.remove("low-0")
        await sleep(2)

    assert live.placement() == {"high-0": "b", "high-1": "a", "small-0": None}
    assert not context.metrics.evictions


@pytest.mark.virtual_time
async def test_two_groups_of_one_owner_each_keep_their_home():
    live = LiveGangs(GangCluster(*"abcd"))
    for name in ("one", "two"):
        live.submit(name, 2, owner="both")
    async with live.running(config=GangConfig(return_hold_s=3600)):
        homes = live.placement()
        for name in ("chat", "code"):
            live.submit(name, 2, spec={"priority": 9})
            await sleep(2)
        for name in live.placement():
            live.remove(name)
        for name in ("one", "two"):
            live.submit(name, 2, owner="both")
            await sleep(2)

    assert live.placement() == homes


@pytest.mark.virtual_time
@pytest.mark.parametrize("behind_volcano", [False, True])
async def test_the_status_of_an_idle_scheduler_keeps_saying_whether_it_binds(behind_volcano):
    live = LiveGangs(GangCluster("a"))

    async with live.running(behind_volcano=behind_volcano) as context:
        await sleep(1500)
        (records,) = decode_published(live.get("volcano-status", "ConfigMap"))

        assert (records.binds > context.wall_clock.unix_s()) != behind_volcano
