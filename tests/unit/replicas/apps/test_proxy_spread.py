"""When a serving pod reloads its proxy. `tests/e2e/proxy` has the real HAProxy."""

import asyncio
from unittest.mock import AsyncMock, Mock

import pytest

from springtide.replicas.apps.sidecar.proxy_socket import ProxySocket
from springtide.replicas.apps.sidecar.proxy_spread import PAUSE_S, ProxySpread
from springtide.replicas.wire.haproxy import ProxyWorker

pytestmark = pytest.mark.virtual_time

BUSY = [ProxyWorker(pid=9, connections=1, http2=1)]
IDLE = [ProxyWorker(pid=9, connections=1, http2_total=50)]
OLD = [ProxyWorker(pid=1, connections=1, http2=1)]


async def reload_times(readings, *, start_s=0, is_safe=True, closing_s=1000):
    """A reading comes in the middle of each second of the wall clock, from `start_s` on."""
    loop = asyncio.get_running_loop()
    offset_s = start_s + 0.5 - loop.time()
    socket, calendar, times = AsyncMock(), Mock(unix_s=lambda: loop.time() + offset_s), []
    socket.is_goaway_safe.return_value = is_safe
    socket.reload.side_effect = lambda: times.append(round(calendar.unix_s() - PAUSE_S, 2))
    spread = ProxySpread(socket, calendar)
    for workers in readings:
        await spread.update(workers, is_closing=calendar.unix_s() >= closing_s)
        await asyncio.sleep(1)
    spread.close()
    pauses = [call.kwargs["is_paused"] for call in socket.set_paused.mock_calls]
    assert pauses == [False] + [True, False] * len(times)
    return times


@pytest.mark.parametrize("start_s", [101, 103])
async def test_busy_pods_reload_at_the_same_times_whenever_they_started(start_s):
    assert await reload_times([BUSY] * 11, start_s=start_s) == [105, 110]


@pytest.mark.parametrize("readings", [[IDLE], [IDLE, BUSY], [IDLE + OLD]])
async def test_idle_channels_rare_calls_and_old_workers_cause_no_reload(readings):
    assert await reload_times(readings * 20) == []


async def test_three_old_workers_block_reloads_until_one_ends():
    assert await reload_times([BUSY + OLD * 3] * 98 + [BUSY + OLD * 2] * 5) == [100]


@pytest.mark.parametrize(("kept", "reload_s"), [(0, 65), (1, 80)])
async def test_reload_waits_a_minute_after_the_last_http1_request(kept, reload_s):
    first = [ProxyWorker(pid=9, http2=1, kept=kept, kept_total=1)]
    later = [ProxyWorker(pid=9, http2=1, kept_total=1)]

    assert min(await reload_times([first] * 18 + [later] * 70, start_s=1)) == reload_s


async def test_drain_calls_off_a_planned_reload():
    assert await reload_times([BUSY] * 20, closing_s=9) == [5]


async def test_client_that_fails_at_goaway_blocks_reloads():
    assert await reload_times([BUSY] * 20, is_safe=False) == []


async def test_old_worker_that_exits_without_an_answer_fails_no_reading(monkeypatch):
    stats = b"# pxname,scur,stot,econ\nspringtide-v1,0,0,0\nkept,0,0,0\nclosed,0,0,0\nhttp2,0,0,0\n"
    answers = iter([b"9 worker 0 0d\n8 worker 1 0d\n", stats, None, b"9 worker 0 0d\n", stats])

    async def connect(_path):
        reader = asyncio.StreamReader()
        if answer := next(answers):
            reader.feed_data(answer)
            reader.feed_eof()
        return reader, Mock()

    monkeypatch.setattr(asyncio, "open_unix_connection", connect)

    assert await ProxySocket("master.sock").workers() == [ProxyWorker(pid=9)]
