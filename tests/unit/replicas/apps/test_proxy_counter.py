"""When the sidecar makes its proxy close connections. `tests/e2e/proxy` has the real HAProxy."""

import asyncio
from contextlib import asynccontextmanager
from unittest.mock import Mock

import pytest
from msgspec.structs import replace

from springtide.edge.machine import MachineWallClock
from springtide.edge.serving import HttpRequest
from springtide.model.deletion_costs import COST_ANNOTATION
from springtide.replicas.apps.sidecar.light import LightSidecar
from springtide.replicas.apps.sidecar.proxy_drain import WORKERS_MAX
from springtide.replicas.apps.sidecar.proxy_socket import ProxyError
from springtide.replicas.member.pod_client import PodClient
from springtide.replicas.wire.config.member import ApplicationEntry
from springtide.replicas.wire.haproxy import ProxyWorker, read_pids, read_worker
from tests.support.fakes.sidecar_pod import FakePod
from tests.support.harness.members import MemberLog


class FakeProxy:
    path = "/run/proxy"

    def __init__(self):
        self.all = [ProxyWorker(pid=1)]
        self.is_closing = self.hangs = False

    def set(self, **numbers):
        self.all[0] = replace(self.all[0], **numbers)

    async def workers(self):
        if self.hangs:
            raise ProxyError("no answer")
        return [*self.all]

    async def set_closing(self, *, is_closing):
        self.is_closing = is_closing

    async def set_paused(self, *, is_paused):
        assert not is_paused

    async def reload(self):
        self.all.insert(0, ProxyWorker(pid=len(self.all) + 1))
        self.is_closing = False


class Rig:
    def __init__(self, *, has_token):
        self.proxy, self.pod, self.log = FakeProxy(), FakePod(), MemberLog()
        client = PodClient(self.pod.connect, name="chat", namespace="ml", log=self.log)
        self.sidecar = LightSidecar(
            ApplicationEntry(),
            Mock(timeout_s=5),
            client if has_token else None,
            stop=asyncio.Event(),
            wall_clock=MachineWallClock(),
            log=self.log,
            proxy=self.proxy,
        )

    async def hook(self, *, is_deleted=True):
        """Return the status and the seconds that it took."""
        self.pod.is_deleted = is_deleted
        start_s = asyncio.get_running_loop().time()
        request = HttpRequest(path="", address="10.0.0.1", query={"timeout": ["100"]})
        response = await self.sidecar.prestop(request)
        return response.status, round(asyncio.get_running_loop().time() - start_s)


@asynccontextmanager
async def running(*, has_token=True):
    rig = Rig(has_token=has_token)
    task = asyncio.create_task(rig.sidecar.follow_load())
    await asyncio.sleep(0.25)
    yield rig
    assert task.cancel()


@pytest.mark.virtual_time
@pytest.mark.parametrize(("connections", "seconds", "workers"), [(0, 5, 1), (3, 6, 2)])
async def test_idle_pod_goes_first_and_ends_once_its_connections_are_closed(
    connections, seconds, workers
):
    async with running() as rig:
        rig.proxy.set(connections=connections)
        await asyncio.sleep(60)
        assert rig.pod.annotations[COST_ANNOTATION] == "-1000"

        assert await rig.hook() == (200, seconds)

        await asyncio.sleep(60)
        assert (len(rig.proxy.all), rig.proxy.is_closing) == (workers, True)


@pytest.mark.virtual_time
async def test_hook_of_a_pod_that_stays_closes_no_connection():
    async with running() as rig:
        assert await rig.hook(is_deleted=False) == (200, 0)
        await asyncio.sleep(2)
        assert not rig.proxy.is_closing


@pytest.mark.virtual_time
async def test_pod_that_cannot_be_read_keeps_its_connections_whoever_calls_the_hook():
    async with running(has_token=False) as rig:
        assert await rig.hook(is_deleted=False) == (200, 5)
        assert not rig.proxy.is_closing


@pytest.mark.virtual_time
async def test_last_requests_of_kept_connections_delay_the_reload_and_raise_no_alarm():
    async with running() as rig:
        hook = asyncio.create_task(rig.hook())
        for kept in (4, 3, 2, 1):
            rig.proxy.set(connections=4, requests=4, requests_total=8 - kept, kept=kept)
            await asyncio.sleep(15)
        assert len(rig.proxy.all) == 1

        rig.proxy.set(connections=0, requests=0, kept=0)

        assert await hook == (200, 62)
        assert not [entry for entry in rig.log.entries if entry["is_fault"]]


@pytest.mark.virtual_time
@pytest.mark.parametrize(("http2_total", "workers"), [(0, 1), (1, 2)])
async def test_endless_http1_stream_delays_goaway_by_five_minutes_at_most(http2_total, workers):
    async with running() as rig:
        rig.proxy.set(connections=2, requests=1, kept=1, http2_total=http2_total)
        await rig.hook()
        await asyncio.sleep(205)

        assert len(rig.proxy.all) == workers


@pytest.mark.virtual_time
async def test_returning_grpc_clients_cause_a_bounded_number_of_workers():
    async with running() as rig:
        hook = asyncio.create_task(rig.hook())
        for _ in range(110):
            rig.proxy.set(connections=1, requests=1, requests_total=1, http2_total=1)
            await asyncio.sleep(1)

        assert await hook == (504, 100)
        assert len(rig.proxy.all) == WORKERS_MAX
        assert "still leads here" in str(rig.log.entries)


@pytest.mark.virtual_time
async def test_proxy_that_does_not_answer_is_not_idle():
    async with running() as rig:
        rig.proxy.hangs = True
        assert await rig.hook() == (504, 100)


def test_current_worker_is_the_one_with_the_fewest_reloads():
    answer = "7 master 3 [failed: 1] 0d\n# workers\n# old workers\n9 worker 3 0d\n12 worker 1 0d\n"
    assert read_pids(answer) == [12, 9]


@pytest.mark.parametrize(
    "answer", ["", "Can't find the target PID\n", "# pxname,scur\nspringtide-v1,0\nkept,0\n"]
)
def test_incomplete_statistics_are_no_count(answer):
    with pytest.raises(ValueError, match="lack"):
        read_worker(1, answer)
