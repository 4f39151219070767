"""A server whose metrics page is late or wrong keeps serving, and never counts as idle."""

import asyncio
import math
from contextlib import asynccontextmanager
from unittest.mock import AsyncMock, Mock

import pytest

from springtide.edge.http import HttpUnreachableError
from springtide.edge.http.errors import HttpStatusError
from springtide.replicas.apps.sidecar.application import ApplicationClient
from springtide.replicas.member.callbacks import Callback
from springtide.replicas.wire.config.member import ApplicationEntry, RequestsEntry

pytestmark = pytest.mark.virtual_time

PAGE, OTHER_PAGE, HEALTH = "http://server/metrics", "http://other/metrics", "http://server/health"
REFUSED = None
WITH_AND_WITHOUT_HEALTH = pytest.mark.parametrize("health", [HEALTH, ""], ids=["health", "none"])


class Server:
    """Stands in for the HTTP client. A reply is a body, a status or REFUSED."""

    timeout_s = 5

    def __init__(self, page="running 0", delay_s=0):
        self.replies = {PAGE: page, OTHER_PAGE: "running 2", HEALTH: ""}
        self.delay_s = delay_s
        self.page_requests = 0

    async def get(self, url, *, timeout_s=timeout_s, **_):
        if url == PAGE:
            self.page_requests += 1
            delay_s = self.delay_s
            await asyncio.sleep(min(delay_s, timeout_s))
            if delay_s > timeout_s:
                raise HttpUnreachableError(url, "timed out")
        reply = self.replies[url]
        if reply is REFUSED:
            raise HttpUnreachableError(url, "refused") from ConnectionRefusedError()
        if isinstance(reply, int):
            raise HttpStatusError(url, reply)
        return reply.encode()


class Sidecar:
    def __init__(self, server, health, url):
        entry = RequestsEntry(url=url, gauges=("running",), health=health)
        self.application = ApplicationClient(ApplicationEntry(requests=entry), server, log=Mock())
        self.requests = self.application.requests
        self.controller = Mock(report=AsyncMock())
        self.controller.snapshot().is_stopping = False
        self.application.register(self.controller, timeout_s=server.timeout_s)

    async def check(self, name):
        (check,), options = getattr(self.controller, f"set_{name}_check").call_args
        return await Callback(check, **options).call()

    async def results(self, name):
        """Repeat a check as the label loop does."""
        results = []
        for _ in range(20):
            results.append(await self.check(name))
            await asyncio.sleep(1)
        return results

    def was_withdrawn(self):
        calls = self.controller.set_available.call_args_list
        return any(not call.kwargs["is_available"] for call in calls)

    def problems(self):
        return [call.args[0] for call in self.controller.report.call_args_list]


@asynccontextmanager
async def beside(server, health=HEALTH, url=PAGE):
    sidecar = Sidecar(server, health, url)
    loops = (sidecar.application.probe, sidecar.application.count_requests)
    tasks = [asyncio.create_task(run(sidecar.controller)) for run in loops]
    try:
        await asyncio.sleep(0.5)
        yield sidecar
        assert not any(task.done() for task in tasks)
    finally:
        for task in tasks:
            task.cancel()
        await asyncio.wait(tasks)


@WITH_AND_WITHOUT_HEALTH
@pytest.mark.parametrize("delay_s", [5.1, 40, math.inf])
async def test_pod_with_a_late_page_serves_and_is_never_idle(health, delay_s):
    async with beside(Server(delay_s=delay_s), health) as sidecar:
        assert True in await sidecar.results("ready")
        assert False not in await sidecar.results("stateful")
        with pytest.raises(TimeoutError):
            await asyncio.wait_for(sidecar.requests.wait_until_idle(), 320)

        assert not sidecar.was_withdrawn()
        assert sidecar.requests.load is None
        (problem,) = sidecar.problems()
        assert f'"{PAGE}": no response within 5 s, so the page is late' in problem


@WITH_AND_WITHOUT_HEALTH
@pytest.mark.parametrize("delay_s", [0, 1.2, 4.9])
async def test_pod_with_a_timely_page_serves_and_drains_without_a_problem(health, delay_s):
    async with beside(Server(delay_s=delay_s), health) as sidecar:
        assert True in await sidecar.results("ready")
        assert False in await sidecar.results("stateful")
        assert (sidecar.requests.load, sidecar.problems()) == (0, [])
        assert not sidecar.was_withdrawn()


async def test_last_load_is_kept_for_two_minutes_and_then_unknown_until_the_page_returns():
    server = Server("running 3")
    async with beside(server) as sidecar:
        server.delay_s = 200
        await asyncio.sleep(118)
        assert sidecar.requests.load == 3
        await asyncio.sleep(4)
        assert sidecar.requests.load is None

        server.delay_s, server.replies[PAGE] = 0, "running 0"
        await asyncio.sleep(82)
        assert sidecar.requests.load == 0
        assert await sidecar.check("stateful") is False


async def test_late_response_gives_the_load_of_a_pod_that_was_idle():
    server = Server()
    async with beside(server) as sidecar:
        assert sidecar.requests.load == 0
        server.delay_s, server.replies[PAGE] = 90, "running 8"
        await asyncio.sleep(7)
        assert sidecar.requests.load is None

        await asyncio.sleep(90)
        for _ in range(200):
            assert sidecar.requests.load == 8
            await asyncio.sleep(1)


@WITH_AND_WITHOUT_HEALTH
async def test_late_page_is_requested_once_and_holds_up_no_check(health):
    server = Server(delay_s=math.inf)
    async with beside(server, health) as sidecar:
        for name in ("ready", "stateful") * 20:
            await asyncio.wait_for(sidecar.check(name), 0.5)
            await asyncio.sleep(1)
        assert server.page_requests == 1

        server.delay_s = 0
        await asyncio.sleep(270)
        assert sidecar.requests.load == 0


async def test_result_of_an_abandoned_drain_does_not_end_the_next_one():
    server = Server(delay_s=2)
    async with beside(server) as sidecar:
        await sidecar.check("stateful")
        await asyncio.sleep(10)
        server.replies[PAGE] = "running 1"

        assert False not in await sidecar.results("stateful")


@pytest.mark.parametrize("page", ["misspelled 0", "", 404, 500, REFUSED])
async def test_healthy_pod_with_an_unreadable_page_serves_with_an_unknown_load(page):
    async with beside(Server(page)) as sidecar:
        assert await sidecar.check("ready") is True
        assert False not in await sidecar.results("stateful")

        assert not sidecar.was_withdrawn()
        assert sidecar.requests.load is None
        (problem,) = sidecar.problems()
        assert PAGE in problem


@WITH_AND_WITHOUT_HEALTH
@pytest.mark.parametrize("health_reply", [REFUSED, 503])
async def test_server_that_is_down_is_withdrawn_and_idle(health, health_reply):
    server = Server(REFUSED)
    server.replies[HEALTH] = health_reply
    async with beside(server, health) as sidecar:
        assert True not in await sidecar.results("ready")
        assert await sidecar.check("stateful") is False
        assert sidecar.was_withdrawn()
        assert sidecar.requests.load == 0


async def test_late_page_hides_neither_the_load_nor_the_death_of_another_server():
    server = Server("running 3")
    async with beside(server, "", (PAGE, OTHER_PAGE)) as sidecar:
        server.delay_s, server.replies[OTHER_PAGE] = math.inf, "running 7"
        await asyncio.sleep(20)
        assert (sidecar.requests.load, sidecar.was_withdrawn()) == (10, False)

        server.replies[OTHER_PAGE] = REFUSED
        await asyncio.sleep(20)
        assert (sidecar.requests.load, sidecar.was_withdrawn()) == (3, True)


@pytest.mark.parametrize(
    ("page", "delay_s", "is_idle"),
    [
        ("running 0", 3, True),
        ("running 1", 3, False),
        ("running 0", 40, False),
        (503, 0, True),
        (500, 0, False),
    ],
)
async def test_the_leader_gets_a_steady_answer_from_a_pod_that_is_not_ready(page, delay_s, is_idle):
    async with beside(Server(page, delay_s)) as sidecar:
        sidecar.controller.is_ready.return_value = False
        await asyncio.sleep(6)
        for _ in range(20):
            assert sidecar.controller.peers.is_idle() is is_idle
            await asyncio.sleep(0.7)
