"""What the counters of ended requests add to a server's gauges, and arrivals during a drain."""

import asyncio
import math
from unittest.mock import AsyncMock, Mock

import pytest

from springtide.edge.http import HttpError
from springtide.edge.machine import MachineWallClock
from springtide.edge.serving import HttpRequest
from springtide.replicas.apps.inject.servers import SERVERS
from springtide.replicas.apps.sidecar.light import LightSidecar
from springtide.replicas.apps.sidecar.page_samples import EndedRequests, read_ended
from springtide.replicas.apps.sidecar.requests import RequestCounter
from springtide.replicas.wire.config.member import RequestsEntry, application_from_flags
from tests.support.harness.members import MemberLog

pytestmark = pytest.mark.virtual_time
URL = "http://server/metrics"
RUNNING, LATENCY = "vllm:num_requests_running", "vllm:e2e_request_latency_seconds"


def page(shown, count, total_s):
    gauge = f"# TYPE {RUNNING} gauge\n{RUNNING} {shown}\n"
    return f"{gauge}{LATENCY}_count {count}\n{LATENCY}_sum {total_s}\n"


def embeddings(clients, latency_s, *, shown=0, until_s=math.inf):
    """Clients that never pause, of a server that has served before."""

    def page_at(seconds):
        count = 1000 + clients * (min(seconds, until_s) // latency_s)
        return page(shown if seconds else 0, count, count * latency_s)

    return page_at


def streams(*spans_s):
    def page_at(seconds):
        ended = [end_s - start_s for start_s, end_s in spans_s if end_s <= seconds]
        return page(running(spans_s, seconds), len(ended), sum(ended))

    return page_at


def running(spans_s, seconds):
    return sum(start_s <= seconds < end_s for start_s, end_s in spans_s)


def gauges_only(page_at):
    return lambda seconds: page_at(seconds).partition(LATENCY)[0]


def now_s():
    return asyncio.get_running_loop().time()


def client(page_at):
    start_s = now_s()

    async def get(_url, **_):
        return page_at(round(now_s() - start_s, 3)).encode()

    return Mock(get=get, timeout_s=5)


def counter(page_at, gauge=RUNNING):
    return RequestCounter(RequestsEntry(url=URL, gauges=(gauge,)), client(page_at))


async def loads(requests, seconds, poll_s=4):
    seen = []
    for _ in range(0, seconds, poll_s):
        seen.append((await requests.count())[0])
        await asyncio.sleep(poll_s)
    return seen


@pytest.mark.parametrize(
    ("latency_s", "shown", "poll_s"), [(0.02, 0, 1), (0.02, 0, 4), (3, 0, 1), (1, 6, 4), (1, 40, 4)]
)
async def test_load_of_an_embedding_server_is_its_clients(latency_s, shown, poll_s):
    seen = await loads(counter(embeddings(60, latency_s, shown=shown)), 24, poll_s)

    assert seen[-1] == pytest.approx(60, abs=1)
    assert max(seen) < 61


async def test_server_that_is_saturated_from_its_first_page_has_its_load():
    def page_at(seconds):
        if not seconds:
            raise HttpError("refused") from ConnectionRefusedError()
        return embeddings(60, 1, shown=6)(seconds)

    assert (await loads(counter(page_at), 28))[-1] == pytest.approx(60)


@pytest.mark.parametrize(
    "spans_s",
    [[(1, 59)], [(-600, 9)] * 40 + [(9, 30)] * 40, [(s, s + 9 + s % 7) for s in range(1, 40)]],
    ids=["one", "older than the sidecar", "overlapping"],
)
async def test_load_of_a_streaming_server_is_its_gauges(spans_s):
    seen = await loads(counter(streams(*spans_s)), 68)

    assert seen == [running(spans_s, seconds) for seconds in range(0, 68, 4)]


@pytest.mark.parametrize(
    ("pages", "load_max"),
    [
        ([page(0, 0, 0), page(0, 1, 600)], 1),
        ([page(0, 900, 900), page(0, 0, 0)], 0),
        ([page(0, 900, 900), f"{RUNNING} 0", page(0, 900, 900)], 0),
        ([page(0, 0, 0), page(0, 1, "NaN")], 0),
        ([page(0, 0, 0), page(0, 1, "many")], 0),
    ],
    ids=["long missed request", "reset", "missing once", "not a number", "malformed"],
)
async def test_jump_of_the_counters_is_no_peak_of_load(pages, load_max):
    requests = counter(lambda seconds: pages[min(int(seconds) // 4, len(pages) - 1)])

    seen = await loads(requests, 24)

    assert (min(seen), max(seen), seen[-1]) == (0, load_max, 0)
    assert await requests.is_idle_now()


@pytest.mark.parametrize(
    ("page_at", "idle_s"),
    [
        (streams(), 4),
        (streams((-9, -1)), 4),
        (streams((-590, 10)), 12),
        (embeddings(60, 0.25, until_s=10), 12),
        (embeddings(60, 3, until_s=12), 17),
    ],
    ids=["unused", "used before", "long stream", "quick steps", "slow steps"],
)
async def test_concurrent_hooks_wait_until_the_counters_stand_still(page_at, idle_s):
    requests, start_s = counter(page_at), now_s()
    await loads(requests, 4, poll_s=1)

    async def hook(delay_s):
        await asyncio.sleep(delay_s)
        await requests.wait_until_idle()
        return round(now_s() - start_s)

    assert await asyncio.gather(hook(0), hook(0.005)) == [idle_s, idle_s]


async def test_first_reading_cannot_show_that_the_counters_stand_still():
    assert await counter(embeddings(60, 1)).has_requests()
    assert not await counter(streams()).has_requests()


@pytest.mark.parametrize(
    ("selectors", "count"),
    [([""], 3), (['{engine="2"}'], 2), (['{rank="0"}', '{rank="1"}'], 3)],
)
async def test_counters_follow_the_labels_that_they_share_with_the_gauge(selectors, count):
    lines = [f'{LATENCY}_{part}{{engine="{n}"}} {n}' for part in ("sum", "count") for n in (1, 2)]

    assert read_ended(lines, [RUNNING + s for s in selectors]) == EndedRequests(count, count)


@pytest.mark.parametrize(
    ("server", "name"),
    [("sglang", "sglang:e2e_request_latency_seconds"), ("tgi", "tgi_request_duration")],
)
async def test_gauges_that_inject_sets_have_counters(server, name):
    lines = [f"{name}_count 2", f"{name}_sum 3"]

    assert read_ended(lines, [*SERVERS[server].gauges]) == EndedRequests(2, 3)


@pytest.mark.parametrize("prefix", ["", "vllm:"])
async def test_nim_is_read_with_or_without_the_prefix_of_vllm(prefix):
    page_at = embeddings(60, 1, shown=6)
    requests = counter(lambda s: page_at(s).replace("vllm:", prefix), "num_requests_running")

    assert (await loads(requests, 20))[-1] == pytest.approx(60)


LONG = (-9, 99)
DRAINS = {
    "embeddings": (embeddings(60, 1), True),
    "steady gauges": (streams(*((s, s + 6) for s in range(0, 36, 6))), True),
    "rising gauges": (gauges_only(streams(LONG, (9, 12), (16, 20))), True),
    "streams end": (streams(LONG, (-9, 9), (-9, 16), (-9, 23)), False),
    "slow proxies": (streams(LONG, (1, 9), (4, 20)), False),
    "one late burst": (streams(LONG, (8, 14), (9, 20)), False),
    "gauges dip": (lambda seconds: page(5 - seconds % 3 // 2, 0, 0), False),
    "gauges lag": (lambda seconds: page(999 - (seconds - 1) ** 2, seconds**2, 0), False),
}
each_drain = pytest.mark.parametrize(("page_at", "keep_arriving"), DRAINS.values(), ids=DRAINS)


@each_drain
async def test_light_mode_says_once_that_requests_keep_arriving(page_at, keep_arriving):
    entry, log = application_from_flags([URL], [RUNNING], ""), MemberLog()
    sidecar = LightSidecar(
        entry, client(page_at), None, stop=asyncio.Event(), wall_clock=MachineWallClock(), log=log
    )
    polling = asyncio.create_task(sidecar.follow_load())

    await sidecar.prestop(HttpRequest(path="", address="127.0.0.1", query={"timeout": ["25"]}))
    polling.cancel()

    *earlier, timed_out = [entry["message"] for entry in log.entries if entry["is_fault"]]
    assert str(earlier).count("--proxy") == int(keep_arriving)
    assert ("raise the hook's timeout" in timed_out) != keep_arriving


async def complaints(page_at, *, stays):
    controller = Mock(report=AsyncMock(), is_target=lambda: True)
    polling = asyncio.create_task(counter(page_at).run(controller))
    await asyncio.sleep(0.5)
    controller.is_target = lambda: stays
    await asyncio.sleep(28)
    assert polling.cancel()
    return controller.report.call_count


@each_drain
async def test_victim_says_once_that_requests_keep_arriving(page_at, keep_arriving):
    assert await complaints(page_at, stays=False) == int(keep_arriving)


async def test_member_that_stays_does_not_complain_of_requests():
    assert await complaints(embeddings(60, 1), stays=True) == 0
