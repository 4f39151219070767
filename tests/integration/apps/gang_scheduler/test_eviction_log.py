"""What the gang scheduler makes known of its evictions, and of inference that waits."""

import json
from asyncio import sleep

import pytest

from springtide.apps.gang_scheduler import namespace_metrics
from springtide.apps.gang_scheduler.eviction_log import OPEN_S_MAX
from springtide.base.kueue_keys import ADMISSION_GATE
from springtide.base.timestamps import format_timestamp
from springtide.edge.cluster import ClusterError, ForbiddenError
from springtide.model.gang_job import CHECKPOINT_ANNOTATION
from springtide.wire.gang_evictions import RECENT_KEY
from tests.support.harness.autoscaler import VirtualWallClock
from tests.support.harness.gang_cluster import GangCluster
from tests.support.harness.gang_service import RESOURCES, LiveGangs
from tests.support.harness.victim_owners import job, own, pytorch_job

pytestmark = pytest.mark.virtual_time
RANKS = ["low-0", "low-1", "low-2"]
DEFAULT = {"namespace": "default"}


def hours_ago(hours):
    return format_timestamp(VirtualWallClock().unix_s() - 3600 * hours)


class Logged(LiveGangs):
    """A gang of three has filled the cluster for five hours. Pods in `refused` are not evicted."""

    def __init__(self, owner=None):
        objects = GangCluster("a", "b", "c")
        objects.add_job("low", 3)
        objects.cycle()
        own(objects, "low", owner or job())
        owner = objects.others.pop("low")
        super().__init__(objects)
        stored = self.store.create(RESOURCES[owner["kind"]], "default", owner)
        self.owner_uid = stored["metadata"]["uid"]
        reference = {"kind": owner["kind"], "name": "low", "uid": self.owner_uid}
        for name in RANKS:
            metadata = {"ownerReferences": [reference | {"controller": True}]}
            self.change(name, {"metadata": metadata, "status": {"startTime": hours_ago(5)}})
        self.store.is_graceful = True
        self.refused = set()

    async def evict(self, pod, *, is_dry_run=False):
        if pod.name in self.refused and not is_dry_run:
            raise ClusterError("too many requests")
        await super().evict(pod, is_dry_run=is_dry_run)

    async def discover(self, resource):
        return resource if (resource.group, resource.plural) in self.store.objects else None

    def change(self, name, patch, kind="Pod"):
        self.store.merge(RESOURCES[kind], "default", name, patch)

    async def peak(self, seconds=5):
        self.submit("high", spec={"priority": 1})
        await sleep(seconds)

    def entries(self):
        return json.loads(self.get("volcano-status", "ConfigMap")["data"][RECENT_KEY])["entries"]

    def events(self, reason="Preempt"):
        events = self.store.list_objects(RESOURCES["Event"])
        return [event for event in events if event["reason"] == reason]


def sample(context, name, labels=DEFAULT):
    return context.metrics.registry.get_sample_value(f"springtide_gang_{name}", labels)


async def test_an_eviction_gives_one_entry_one_event_and_one_count():
    live = Logged()

    async with live.running() as context:
        assert sample(context, "job_evictions_total") == 0
        assert sample(context, "lost_device_hours_total") == 0
        await live.peak(60)

    (entry,), (event,) = live.entries(), live.events()
    assert entry == {
        "time": event["firstTimestamp"],
        "workload": "Job/default/low",
        "evictedFor": "PodGroup/default/high",
        "reason": "Preempt",
        "pods": 3,
        "devices": 24,
        "resource": "huawei.com/Ascend910",
        "lostDeviceHours": 12,
        "isAssumed": True,
    }
    assert event["involvedObject"]["uid"] == live.owner_uid
    assert event["message"] == (
        "Evicted 3 pods (low-0, low-1, low-2) with 24 huawei.com/Ascend910 for "
        "PodGroup/default/high. Lost work: 12.0 device hours, assumed because the job states no "
        "checkpoint."
    )
    assert sample(context, "job_evictions_total") == 1
    assert sample(context, "lost_device_hours_total") == 12
    assert sample(context, "evictions_total", {"reason": "Preempt"}) == 3


@pytest.mark.parametrize(("saved_hours", "lost_hours"), [(2, 48), (9, 120)])
async def test_the_loss_counts_from_a_stated_checkpoint_or_a_later_start(saved_hours, lost_hours):
    live = Logged()
    live.change(
        "low-0", {"metadata": {"annotations": {CHECKPOINT_ANNOTATION: hours_ago(saved_hours)}}}
    )

    async with live.running():
        await live.peak()

    (entry,) = live.entries()
    assert entry["lostDeviceHours"] == pytest.approx(lost_hours, abs=0.1)
    assert not entry["isAssumed"]
    assert "assumed" not in live.events()[0]["message"]


async def test_a_refused_eviction_is_not_made_known():
    live = Logged()
    live.refused = set(RANKS)

    async with live.running() as context:
        await live.peak(2 * OPEN_S_MAX)

    assert (live.entries(), live.events(), sample(context, "job_evictions_total")) == ([], [], 0)


@pytest.mark.parametrize("owner", [job(), pytorch_job("Never")], ids=["Job", "PyTorchJob"])
async def test_a_retried_eviction_counts_once(owner):
    live = Logged(owner)
    live.refused = {"low-1"}

    async with live.running():
        await live.peak(10)
        live.refused.clear()
        await sleep(2 * OPEN_S_MAX)

    assert [entry["pods"] for entry in live.entries()] == [3]
    assert len(live.events()) == 1


async def test_a_pod_that_stays_delays_the_entry_of_the_others_only_briefly():
    live = Logged()
    live.refused = {"low-0"}

    async with live.running():
        await live.peak(OPEN_S_MAX + 5)

    assert [entry["pods"] for entry in live.entries()] == [2]
    assert "(low-1, low-2)" in live.events()[0]["message"]


async def test_pods_count_that_an_operator_deletes_before_their_eviction_arrives():
    live = Logged(pytorch_job("Never"))
    live.store.is_graceful, apply = False, live.apply

    async def suspend(*arguments, **options):
        await apply(*arguments, **options)
        for name in live.placement().keys() & RANKS:
            live.remove(name)

    live.apply = suspend
    async with live.running():
        await live.peak()

    assert [(e["workload"], e["pods"]) for e in live.entries()] == [("PyTorchJob/default/low", 3)]


async def test_a_pod_that_is_evicted_and_then_deleted_by_force_counts_once():
    live = Logged()
    live.change("low", {"metadata": {"labels": {"fault-scheduling": "grace"}}}, "PodGroup")

    async with live.running() as context:
        live.store.delete(RESOURCES["Node"], "", "a", {})
        await sleep(context.config.grace_s + 10)

    assert [(e["reason"], e["evictedFor"], e["pods"]) for e in live.entries()] == [("Fault", "", 3)]
    assert sample(context, "evictions_total", {"reason": "Fault"}) == 6
    assert len(live.events("Fault")) == 1


async def test_a_shutdown_stores_an_eviction_that_is_not_complete():
    live = Logged()
    live.refused = {"low-0"}

    async with live.running():
        await live.peak()
        await live.service.on_drained()

    assert (len(live.entries()), len(live.events())) == (1, 1)


async def test_a_new_leader_keeps_the_list_although_its_first_reads_fail():
    live = Logged()
    async with live.running():
        await live.peak()
    before, read = live.entries(), live.read

    async def fail(*_, **__):
        raise ClusterError("unavailable")

    live.read = fail
    async with live.running():
        await sleep(10)
        assert live.entries() == before
        live.read = read
        await sleep(10)
        assert live.entries() == before

    assert len(before) == 1


@pytest.mark.parametrize("text", [None, "{", '{"version": 2, "entries": []}', "[" * 100_000])
async def test_an_absent_or_damaged_list_is_begun_anew(text):
    live = Logged()
    async with live.running():
        await sleep(3)
    live.change("volcano-status", {"data": {RECENT_KEY: text}}, "ConfigMap")

    async with live.running() as context:
        await live.peak()

    assert len(live.entries()) == 1
    assert sample(context, "errors_total", {"operation": "restore_evictions"}) == (text and 1)


@pytest.mark.parametrize("name", ["forbidden", "gone", ""])
async def test_the_controller_gets_the_event_if_the_workload_cannot_be_read(name):
    live = Logged()
    for rank in RANKS:
        live.change(rank, {"metadata": {"labels": {"jobset.sigs.k8s.io/jobset-name": name}}})
    read = live.read

    async def guarded(kind, wanted, **options):
        assert wanted, "that would list the kind"
        if wanted == "forbidden":
            raise ForbiddenError("forbidden")
        return await read(kind, wanted, **options)

    live.read = guarded
    async with live.running():
        await live.peak()

    assert [event["involvedObject"]["uid"] for event in live.events()] == [live.owner_uid]


async def test_the_series_of_namespaces_are_bounded_and_end(monkeypatch):
    monkeypatch.setattr(namespace_metrics, "NAMESPACES_MAX", 1)
    monkeypatch.setattr(namespace_metrics, "UNUSED_S_MAX", 60)
    live = Logged()
    pod = GangCluster().add_pod("small", {"cpu": 1})
    live.store.create(RESOURCES["Pod"], "a-team", pod)

    async with live.running() as context:
        await live.peak()
        assert sample(context, "job_evictions_total") is None
        assert sample(context, "job_evictions_total", {"namespace": "_other"}) == 1
        live.store.delete(RESOURCES["Pod"], "a-team", "small", {"gracePeriodSeconds": 0})
        await sleep(100)

    assert sample(context, "job_evictions_total", {"namespace": "a-team"}) is None
    assert sample(context, "job_evictions_total") == 0


@pytest.mark.parametrize("behind_volcano", [False, True])
@pytest.mark.parametrize(
    ("chips", "spec", "waits"),
    [
        (8, {}, True),
        (8, {"schedulingGates": [{"name": ADMISSION_GATE}]}, True),
        (8, {"schedulingGates": [{"name": "example.com/later"}]}, False),
        (8, {"priority": -1}, False),
        (8, {"schedulerName": "other"}, False),
        ({"cpu": 9999}, {}, False),
    ],
)
async def test_a_replica_with_devices_waits_unless_that_is_on_purpose(
    chips, spec, waits, behind_volcano
):
    live, objects = Logged(), GangCluster()
    objects.add_replica("chat", 0, chips, spec=spec)
    objects.add_job("training")
    live.create(objects)
    live.change("chat-0", {"metadata": {"creationTimestamp": hours_ago(1)}})

    async with live.running(behind_volcano=behind_volcano) as context:
        await sleep(40)
        pods = sample(context, "waiting_inference_pods")
        wait_s = sample(context, "inference_wait_seconds")

    assert (pods, wait_s) == ((1, pytest.approx(3635, abs=10)) if waits else (None, None))
    assert sample(context, "inference_wait_seconds") is None
