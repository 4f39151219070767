"""The deletion cost and the preStop hook in light mode."""

import asyncio
from contextlib import asynccontextmanager
from typing import Any

import pytest

from springtide.edge.cluster.errors import ClusterUnreachableError, ForbiddenError, KubeconfigError
from springtide.edge.machine import MachineWallClock
from springtide.edge.serving import HttpRequest
from springtide.model.deletion_costs import COST_ANNOTATION, cost_patch
from springtide.replicas.apps.sidecar.light import LightSidecar
from springtide.replicas.member.pod_client import PodClient
from springtide.replicas.wire.config.member import application_from_flags
from springtide.replicas.wire.pod_marks import DRAINED_AT, UNCOUNTED, WORK_LEFT
from tests.support.fakes.sidecar_pod import DRAIN, PAGE, REFUSED, FakePod, FakeWorker, set_later
from tests.support.harness.members import MemberLog

pytestmark = pytest.mark.virtual_time
IDLE = "-1000"
TIMEOUT = (504, 100)


class Rig:
    def __init__(self):
        self.worker: Any = FakeWorker()
        self.pod = FakePod()
        self.log = MemberLog()
        self.stop = asyncio.Event()

    @asynccontextmanager
    async def running(self, *, url=PAGE, gauge="running", drain=DRAIN, sets_cost=True, **options):
        entry = application_from_flags([url], [gauge], drain)
        client = PodClient(self.pod.connect, name="chat", namespace="ml", log=self.log)
        self.sidecar = LightSidecar(
            entry,
            self.worker,
            client if sets_cost else None,
            stop=self.stop,
            wall_clock=MachineWallClock(),
            log=self.log,
            **options,
        )
        task = asyncio.create_task(self.sidecar.follow_load())
        marks = asyncio.create_task(self.sidecar.mark_until_counted())
        work = asyncio.create_task(self.sidecar.mark_work_left())
        await asyncio.sleep(0.25)
        yield
        assert work.cancel() or work.exception() is None
        assert task.cancel()
        assert marks.cancel() or marks.exception() is None

    async def hook(self, seconds="100", address="10.0.0.1", **query):
        """Return the status and the seconds that it took."""
        loop = asyncio.get_running_loop()
        start_s = loop.time()
        query["timeout"] = seconds
        response = await self.sidecar.prestop(
            HttpRequest(path="", address=address, query={key: [query[key]] for key in query})
        )
        return response.status, round(loop.time() - start_s)

    async def delete(self):
        self.pod.is_deleted = True
        return await self.hook()

    async def cost_after(self, seconds, page):
        self.worker.page = page
        await asyncio.sleep(seconds)
        return self.pod.annotations.get(COST_ANNOTATION)

    async def mark_after(self, seconds, key=UNCOUNTED):
        await asyncio.sleep(seconds)
        return self.pod.annotations.get(key)

    def faults(self):
        return [entry["message"] for entry in self.log.entries if entry["is_fault"]]


@pytest.fixture
def rig():
    return Rig()


@pytest.mark.parametrize(
    ("load", "cost"), [(0, IDLE), (0.5, "1"), (3, "1"), (4, "4"), (63, "16"), (900, "64")]
)
async def test_idle_pod_gets_the_cost_of_its_load_at_the_next_reading(rig, load, cost):
    async with rig.running():
        assert await rig.cost_after(4, f"running {load}") == cost


async def test_cost_falls_only_after_a_lasting_and_known_decrease(rig):
    async with rig.running():
        assert await rig.cost_after(4, "running 20") == "16"
        assert await rig.cost_after(60, 500) == "16"
        assert await rig.cost_after(12, "running 0") == "16"
        assert await rig.cost_after(4, "running 0") == IDLE


@pytest.mark.parametrize(("gap_s", "patches_max"), [(8, 2), (16, 41)])
async def test_flapping_load_causes_few_writes_and_never_looks_idle(rig, gap_s, patches_max):
    async with rig.running():
        for _ in range(600 // (gap_s + 4)):
            assert await rig.cost_after(4, "running 1") == "1"
            await rig.cost_after(gap_s, "running 0")
    assert rig.pod.patches <= patches_max


async def test_steady_pod_is_written_once_and_rarely_read(rig):
    async with rig.running():
        await asyncio.sleep(590)
    assert (rig.pod.patches, rig.pod.connections, rig.faults()) == (1, 2, [])


async def test_pod_of_a_stateful_set_gets_no_cost(rig):
    rig.pod.owner = "StatefulSet"
    async with rig.running():
        assert await rig.cost_after(60, "running 1") is None
    assert rig.pod.connections == 1


async def test_restarted_sidecar_changes_its_own_cost_but_not_a_users(rig):
    async with rig.running():
        pass
    async with rig.running():
        assert await rig.cost_after(4, "running 1") == "1"
        rig.pod.annotations[COST_ANNOTATION] = "7"
        assert await rig.cost_after(60, "running 0") == "7"
    async with rig.running():
        assert await rig.cost_after(60, "running 1") == "7"
        del rig.pod.annotations[COST_ANNOTATION]
        assert await rig.cost_after(300, "running 1") == "1"


async def test_cost_that_a_user_sets_during_a_write_stays(rig):
    rig.pod.delay_s = 1
    async with rig.running():
        rig.pod.annotations[COST_ANNOTATION] = "7"
        assert await rig.cost_after(60, "running 0") == "7"
    assert not rig.faults()


@pytest.mark.parametrize("steered", [-500, -1000])
async def test_cost_replaces_the_gang_schedulers_which_then_leaves_it(rig, steered):
    rig.pod.annotations = cost_patch({}, steered)
    async with rig.running():
        assert rig.pod.annotations[COST_ANNOTATION] == IDLE
    assert cost_patch(rig.pod.annotations, -5) == cost_patch(rig.pod.annotations, None) == {}


@pytest.mark.parametrize("error", [KubeconfigError, ForbiddenError, ClusterUnreachableError])
async def test_api_failure_is_logged_once_and_retried(rig, error):
    rig.pod.error = error("No.")
    async with rig.running():
        await asyncio.sleep(300)
        rig.pod.error = None
        assert await rig.cost_after(30, "running 1") == "1"
    assert len(rig.faults()) == 1
    assert rig.pod.connections < 20


@pytest.mark.parametrize("page", [REFUSED, 400, 401, 404, 500, 503, "", "{}", "other 1"])
async def test_unreadable_page_is_busy_and_logged_once_with_a_flag(rig, page):
    rig.worker.page = page
    async with rig.running():
        assert await rig.cost_after(20, page) == "1"
        (message,) = rig.faults()
        assert not next(rig.sidecar.collect()).samples
        assert await rig.delete() == TIMEOUT
    assert "--metrics-url" in message or "--gauge" in message
    assert "application." not in message


@pytest.mark.parametrize(("url", "cost"), [(PAGE, IDLE), ("http://worker/health", "1")])
async def test_empty_page_of_tgi_is_idle_only_at_its_metrics_path(rig, url, cost):
    async with rig.running(url=url, gauge="tgi_queue_size"):
        assert await rig.cost_after(60, "") == cost


async def test_idle_pod_without_a_drain_url_waits_only_for_proxies(rig):
    async with rig.running(drain=""):
        assert await rig.delete() == (200, 5)
    assert rig.worker.calls == rig.faults() == []


async def test_hooks_share_one_call_and_keep_their_own_timeouts(rig):
    rig.worker.page = "running 1"
    async with rig.running():
        set_later(19.5, rig.worker, page="running 0")
        results = await asyncio.gather(rig.delete(), rig.hook("3"), rig.hook(), rig.hook("x"))
    assert list(results) == [(200, 20), (504, 3), (200, 20), (400, 0)]
    assert rig.worker.calls == ["POST"]


async def test_zero_from_before_the_proxies_dropped_the_pod_does_not_count(rig):
    async with rig.running():
        set_later(3, rig.worker, page_s=4)
        set_later(4.5, rig.worker, page="running 1")
        assert await rig.delete() == TIMEOUT


@pytest.mark.parametrize("failure", [REFUSED, 404, 503])
async def test_zero_does_not_count_until_the_drain_is_accepted(rig, failure):
    rig.worker.drain = failure
    async with rig.running():
        set_later(19.5, rig.worker, drain="")
        assert await rig.delete() == (200, 20)
    (message,) = rig.faults()
    assert "--drain-url" in message


async def test_drain_is_not_retried_after_the_last_hook(rig):
    rig.worker.drain = 500
    async with rig.running():
        assert await rig.delete() == TIMEOUT
        rig.worker.calls.clear()
        await asyncio.sleep(10)
    assert not rig.worker.calls


async def test_blocking_drain_url_is_awaited_even_if_the_page_has_closed(rig):
    async with rig.running():
        rig.worker.drain_s, rig.worker.page = 40, REFUSED
        assert await rig.delete() == (200, 40)
    assert (rig.worker.calls, rig.faults()) == (["POST"], [])


async def test_drain_url_that_refuses_post_gets_a_get(rig):
    rig.worker.drain = 405
    async with rig.running():
        assert await rig.delete() == (200, 5)
    assert rig.worker.calls == ["POST", "GET"]


@pytest.mark.parametrize(
    ("before", "page", "drain", "is_ready", "result"),
    [
        pytest.param(REFUSED, REFUSED, REFUSED, False, (200, 5), id="never started"),
        pytest.param(REFUSED, REFUSED, "", True, TIMEOUT, id="wrong port"),
        pytest.param(503, 503, 503, False, (200, 5), id="loading"),
        pytest.param("running 9", 503, "", False, TIMEOUT, id="overloaded"),
        pytest.param("running 9", "running 9", "", False, TIMEOUT, id="unready with work"),
        pytest.param("running 9", REFUSED, REFUSED, True, (200, 5), id="exited"),
        pytest.param(
            "running 0", "running 0", REFUSED, False, (200, 5), id="only the exporter runs"
        ),
    ],
)
async def test_hook_waits_only_for_a_server_that_may_have_work(
    *, rig, before, page, drain, is_ready, result
):
    rig.worker.page = before
    async with rig.running():
        rig.worker.page, rig.worker.drain, rig.pod.is_ready = page, drain, is_ready
        assert await rig.delete() == result


async def test_hooks_in_a_pod_that_stays_drain_nothing_and_share_their_reads(rig):
    async with rig.running():
        rig.pod.delay_s = 0.1
        hooks = []
        for _ in range(20):
            hooks.append(asyncio.create_task(rig.hook()))
            await asyncio.sleep(0.001)
        assert set(await asyncio.gather(*hooks)) == {(200, 0)}
        assert (rig.worker.calls, rig.pod.connections) == ([], 3)
        assert await rig.delete() == (200, 5)


@pytest.mark.parametrize(
    ("fault", "took_s"),
    [({"delay_s": 60}, 7), ({"error": ForbiddenError("No.")}, 5)],
)
@pytest.mark.parametrize("address", ["127.0.0.1", "10.0.0.1"])
async def test_no_request_makes_the_drain_call_of_an_unreadable_pod(rig, fault, took_s, address):
    async with rig.running():
        vars(rig.pod).update(fault)
        assert await rig.hook(address=address) == (200, took_s)
        assert await rig.hook(address=address, own="true") == (200, took_s - 5)
        await asyncio.sleep(60)
    assert rig.worker.calls == []


@pytest.mark.parametrize("sets_cost", [True, False])
async def test_sigterm_after_the_own_hook_makes_the_drain_call_and_waits_for_work(rig, sets_cost):
    async with rig.running(sets_cost=sets_cost):
        rig.worker.page, rig.pod.error = "running 1", ForbiddenError("No.")
        set_later(29.5, rig.worker, page="running 0")
        application = asyncio.create_task(rig.hook())
        assert await rig.hook(own="true") == (200, 0)
        await rig.sidecar.finish_hooks()
        assert await application == (200, 30)
    assert rig.worker.calls == ["POST"]


async def test_hook_waits_for_work_and_makes_the_drain_call_once_the_deletion_is_known(rig):
    async with rig.running():
        rig.worker.page, rig.pod.error = "running 1", ForbiddenError("No.")
        set_later(19, rig.pod, error=None)
        set_later(29.5, rig.worker, page="running 0")
        assert await rig.delete() == (200, 30)
    assert rig.worker.calls == ["POST"]


async def test_pod_that_was_replaced_counts_as_deleted(rig):
    async with rig.running():
        rig.pod.uid = "2"
        assert await rig.hook() == (200, 5)
    assert rig.worker.calls == ["POST"]


@pytest.mark.parametrize("was_deleted", [True, False])
async def test_sidecar_stops_by_itself_only_if_it_started_in_a_deleted_pod(rig, was_deleted):
    rig.pod.is_deleted = was_deleted
    async with rig.running():
        await rig.delete()
        assert not rig.stop.is_set()
        await asyncio.sleep(10)
    assert rig.stop.is_set() == was_deleted


@pytest.mark.parametrize("error", [None, ForbiddenError("No.")])
async def test_each_hook_has_its_own_delay_and_waits_for_work_that_arrives_in_it(rig, error):
    async with rig.running():
        rig.pod.is_deleted, rig.pod.error = True, error
        set_later(15, rig.worker, page="running 1")
        set_later(29.5, rig.worker, page="running 0")
        results = await asyncio.gather(rig.hook(delay="20"), rig.hook(delay="1"), rig.hook())
    assert list(results) == [(200, 30), (200, 5), (200, 5)]


@pytest.mark.parametrize(("error", "calls"), [(None, ["POST"]), (ForbiddenError("No."), [])])
async def test_hook_until_proxies_leaves_the_work_to_the_other_hooks(rig, error, calls):
    async with rig.running():
        rig.pod.is_deleted, rig.pod.error, rig.worker.page = True, error, "running 1"
        set_later(29.5, rig.worker, page="running 0")
        results = await asyncio.gather(
            rig.hook(until="proxies"), rig.hook(until="proxies", delay="20"), rig.hook()
        )
    assert (list(results), rig.worker.calls) == ([(200, 5), (200, 20), (200, 30)], calls)


async def test_hook_refuses_an_invalid_delay_or_until(rig):
    async with rig.running():
        for text in ("-1", "nan", "1e9", "5s"):
            assert await rig.hook(delay=text) == await rig.hook(until=text) == (400, 0)


async def test_sidecar_without_a_cost_waits_for_work_within_its_drain_timeout(rig):
    rig.worker.page = "running 1"
    async with rig.running(sets_cost=False, drain_timeout_s=900):
        set_later(69.5, rig.worker, page="running 0")
        assert await rig.hook("") == (200, 70)
    assert not rig.faults()


@pytest.mark.parametrize(
    ("page", "is_probed", "mark"),
    [
        (REFUSED, True, "v1/ready/refused"),
        (401, True, "v1/ready/status-401"),
        ("secret 1", True, "v1/ready/no-gauges"),
        (503, False, "v1/unprobed/status-503"),
    ],
)
async def test_ready_server_is_marked_until_its_first_count(rig, page, is_probed, mark):
    rig.worker.page, rig.pod.is_probed, rig.pod.is_ready = page, is_probed, False
    async with rig.running():
        assert await rig.mark_after(90) is None
        rig.pod.is_ready = True
        assert await rig.mark_after(30) is None
        assert await rig.mark_after(30) == mark
        rig.worker.page = "running 0"
        assert await rig.mark_after(7) is None
        rig.worker.page = page
        assert await rig.mark_after(60) is None


async def test_restarted_sidecar_removes_its_mark_at_the_first_count(rig):
    rig.pod.annotations[UNCOUNTED] = "v1/ready/refused"
    async with rig.running():
        assert await rig.mark_after(3) is None


async def test_role_without_patch_causes_one_log_entry_and_rare_attempts(rig):
    rig.worker.page, rig.pod.owner, rig.pod.may_patch = REFUSED, "StatefulSet", False
    async with rig.running():
        await asyncio.sleep(700)
    assert rig.pod.patches == 2
    assert [entry["is_fault"] for entry in rig.log.entries] == [True, False]


async def test_pod_is_marked_as_drained_only_after_its_last_hook(rig):
    async with rig.running():
        await rig.hook()
        assert await rig.mark_after(1, DRAINED_AT) is None
        rig.pod.is_deleted = True
        hooks = asyncio.gather(rig.hook(), rig.hook(delay="20"))
        assert await rig.mark_after(19, DRAINED_AT) is None
        await hooks
        assert await rig.mark_after(1, DRAINED_AT)


@pytest.mark.parametrize("page", ["running 0", "running 1", REFUSED])
async def test_server_that_drains_itself_is_marked_only_if_its_page_shows_no_work(rig, page):
    rig.worker.page = "running 1"
    async with rig.running():
        rig.pod.is_deleted = True
        set_later(6, rig.worker, page=page)
        await asyncio.gather(rig.hook("20"), rig.hook(until="proxies"))
        assert bool(await rig.mark_after(1, DRAINED_AT)) == (page == "running 0")


async def test_work_left_is_marked_only_during_a_drain_and_while_it_is_known(rig):
    rig.worker.page = "running 7"
    async with rig.running():
        assert await rig.mark_after(20, WORK_LEFT) is None
        hook = asyncio.create_task(rig.delete())
        assert (await rig.mark_after(6, WORK_LEFT)).startswith("v1/7/")
        patches = rig.pod.patches
        await asyncio.sleep(30)
        assert rig.pod.patches == patches
        rig.worker.page = "running 2"
        assert (await rig.mark_after(6, WORK_LEFT)).startswith("v1/2/")
        rig.worker.page = 500
        assert await rig.mark_after(6, WORK_LEFT) is None
        await hook


async def test_refused_mark_of_the_work_left_is_rarely_retried_and_delays_no_drain(rig):
    rig.worker.page = "running 7"
    async with rig.running():
        set_later(1, rig.pod, error=ForbiddenError("No."))
        set_later(59.5, rig.worker, page="running 0")
        assert await rig.delete() == (200, 60)
    assert rig.pod.connections <= 5
