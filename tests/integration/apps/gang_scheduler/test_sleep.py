"""An unchanged cluster gets no cycle, and yet every wait ends on time."""

from asyncio import sleep

import pytest

from springtide.apps.gang_scheduler import controller
from springtide.apps.gang_scheduler.planner import GangPlanner
from springtide.edge.cluster import ClusterError, ForbiddenError, GoneError, Interrupted
from springtide.model.gang_config import GangConfig
from tests.support.harness.gang_cluster import GangCluster
from tests.support.harness.gang_service import RESOURCES, LiveGangs

pytestmark = pytest.mark.virtual_time


@pytest.fixture
def cycles(monkeypatch):
    """The times of the cycles."""
    times, plan = [], GangPlanner.plan

    def counted(self, seen, unconfirmed, now_s):
        times.append(now_s)
        return plan(self, seen, unconfirmed, now_s)

    monkeypatch.setattr(GangPlanner, "plan", counted)
    return times


@pytest.fixture
def only_timers(monkeypatch):
    """Without the periodic cycles, a wait that sets no timer never ends."""
    monkeypatch.setattr(controller, "RESYNC_S", 10**6)
    monkeypatch.setattr(controller, "RECHECK_S", 10**6)


def full_cluster(**options):
    objects = GangCluster("a", "b", resource="nvidia.com/gpu")
    objects.add_job("first", 2, **options)
    return LiveGangs(objects)


def submit(live, name, size=1, priority=0):
    objects = GangCluster(resource="nvidia.com/gpu")
    objects.add_job(name, size, spec={"priority": priority})
    live.create(objects)


def status(live):
    return live.get("volcano-status", "ConfigMap")["data"]["status"]


def is_evicted(live, name):
    return name not in live.placement() or "deletionTimestamp" in live.get(name)["metadata"]


async def test_a_queue_of_jobs_costs_one_cycle_in_two_minutes(cycles):
    live = full_cluster()
    async with live.running():
        submit(live, "second", 2)
        for beat in range(60):
            if beat == 12:
                cycles.clear()
                before = status(live)
            ready = {
                "type": "Ready",
                "status": "True",
                "lastHeartbeatTime": f"2027-01-01T00:{beat:02}:00Z",
            }
            live.store.merge(RESOURCES["Node"], "", "a", {"status": {"conditions": [ready]}})
            await sleep(10)

    assert len(cycles) == 4
    # Readers take a status without a recent time for that of a scheduler that is down.
    assert status(live) > before
    assert "default/second" in status(live)


async def test_a_sleeping_scheduler_binds_at_once_when_room_frees_up(only_timers):
    live = full_cluster()
    async with live.running():
        submit(live, "second")
        await sleep(100.5)
        live.store.delete(RESOURCES["Pod"], "default", "first-0", {"gracePeriodSeconds": 0})
        live.store.delete(RESOURCES["Pod"], "default", "first-1", {"gracePeriodSeconds": 0})
        await sleep(0.1)

        assert live.placement()["second-0"]


@pytest.mark.parametrize(
    ("config", "wait_s"),
    [(GangConfig(eviction_delay_s=200), 200), (GangConfig(min_run_s=200), 198)],
)
async def test_a_delayed_eviction_comes_on_time(only_timers, config, wait_s):
    live = full_cluster()
    async with live.running(config=config):
        submit(live, "urgent", priority=9)
        await sleep(wait_s - 2)
        assert not is_evicted(live, "first-0")
        await sleep(4)

        assert is_evicted(live, "first-0")


@pytest.mark.parametrize(("seconds", "is_overtaken"), [(190, True), (210, False)])
async def test_a_job_claims_its_nodes_once_it_has_starved(only_timers, seconds, is_overtaken):
    live = full_cluster(minMember=1)
    async with live.running(config=GangConfig(starvation_s=200)):
        submit(live, "large", 2)
        await sleep(100)
        submit(live, "small")
        await sleep(seconds - 100)
        live.store.delete(RESOURCES["Pod"], "default", "first-0", {"gracePeriodSeconds": 0})
        await sleep(3)

    assert bool(live.placement()["small-0"]) == is_overtaken


async def test_a_failed_write_is_repeated(only_timers):
    live, failures = full_cluster(), [ClusterError("The server is restarting.")] * 5
    patch_status = live.patch_status

    async def fail_at_first(target, *arguments, **options):
        if target.name == "second-0" and failures:
            raise failures.pop()
        await patch_status(target, *arguments, **options)

    live.patch_status = fail_at_first
    async with live.running():
        submit(live, "second")
        await sleep(20)

    assert live.get("second-0")["status"]["conditions"][0]["reason"] == "Unschedulable"


@pytest.mark.parametrize("kind", ["Event", "Deployment"])
@pytest.mark.parametrize(
    ("event", "problem"),
    [
        (Interrupted(GoneError("The watch has expired."), 1), ""),
        (Interrupted(ClusterError("The connection was reset."), 1), ""),
        (Interrupted(ClusterError("The list has failed."), 2), "The list has failed."),
        (Interrupted(ForbiddenError("Denied."), 1), "Denied. Grant list and watch on"),
    ],
)
async def test_a_watch_is_reported_only_if_it_is_denied_or_keeps_failing(kind, event, problem):
    live = full_cluster()
    follow = live.follow

    async def interrupt(resource, deliver, **scope):
        if resource.resource.kind != kind:
            await follow(resource, deliver, **scope)
        await sleep(60)
        await deliver(event)

    live.follow = interrupt
    async with live.running():
        await sleep(80)

    warnings = [fields["message"] for _, fields in live.logged if fields.get("level") == "warning"]
    assert [problem in message for message in warnings] == ([True] if problem else [])
    assert ("Grant" in status(live)) == ("Grant" in problem)
