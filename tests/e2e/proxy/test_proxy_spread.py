"""Clients that keep their connections reach a new pod, without an error."""

import asyncio
import re
from contextlib import closing

import grpc
import pytest

from springtide.replicas.apps.sidecar import proxy_spread
from springtide.replicas.apps.sidecar.proxy_socket import ProxySocket
from tests.e2e.support.proxied_servers import (
    WAIT_S,
    grpc_server,
    http_server,
    open_call,
    polling,
    until,
)
from tests.e2e.support.proxy_scale_up import (
    grpc_stream,
    grpc_unary,
    http_plain,
    http_stream,
    own_channel,
    scale_up,
)

pytestmark = [pytest.mark.linux, pytest.mark.real_time, pytest.mark.usefixtures("proxy")]


@pytest.mark.parametrize(
    ("ask", "longest_s"), [(http_stream, 4), (http_plain, 3), (grpc_stream, 7)]
)
async def test_each_pod_has_30_percent_after_two_of_the_longest_requests(ask, longest_s):
    result = await scale_up(ask, clients=200, longest_s=longest_s, watch_s=2 * longest_s)

    assert result.smaller_share >= 0.3, result


@pytest.mark.parametrize("ask", [http_plain, grpc_unary])
async def test_short_requests_spread_and_share_their_connections(ask):
    result = await scale_up(ask, clients=120, longest_s=0.6, watch_s=13)

    assert result.smaller_share >= 0.3, result
    assert result.connections < result.requests / 5


async def test_short_stream_ends_only_a_connection_that_is_a_second_old(proxy):
    async def is_closed(path):
        async with pool.post(path) as response:
            await response.read()
            return response.headers.get("Connection") == "close"

    async with http_server(proxy) as (_, pool):
        assert not await is_closed("/?stream&seconds=0")
        assert not await is_closed("/?stream&seconds=1.1")
        assert not await is_closed("/")
        assert await is_closed("/?stream&seconds=0")


async def test_endless_calls_keep_three_old_workers_and_the_pod_still_drains(proxy, monkeypatch):
    monkeypatch.setattr(proxy_spread, "ROUND_S", 0.5)

    def has_goaway():
        return channel.get_state() is grpc.ChannelConnectivity.IDLE

    async with grpc_server(proxy) as (_, channel), polling(proxy) as counter:
        calls = [await open_call(channel)]
        for _ in range(3):
            await until(has_goaway)
            calls.append(await open_call(channel))
        await asyncio.sleep(2)
        assert len(await ProxySocket(proxy.socket).workers()) == counter.in_flight == 4

        counter.is_draining = lambda: True
        await until(has_goaway)

        for call in calls:
            await call.write(b"last")
            assert await call.read() == b"last"
            await call.done_writing()
            assert await call.code() is grpc.StatusCode.OK
        await asyncio.wait_for(counter.wait_until_idle(), WAIT_S)


async def test_connection_during_a_pause_reaches_the_next_worker_and_a_websocket_runs_on(proxy):
    control = ProxySocket(proxy.socket)
    async with http_server(proxy) as (_, pool), pool.ws_connect("/") as websocket:
        await control.set_paused(is_paused=True)
        waiting = asyncio.ensure_future(pool.post("/?stream"))
        await asyncio.sleep(0.3)
        await control.reload()

        async with await waiting:
            assert [worker.requests for worker in await control.workers()] == [1, 1]
        await websocket.send_str("late")
        assert await websocket.receive_str() == "late"


async def test_connection_whose_first_bytes_are_late_reaches_the_worker_after_a_reload(proxy):
    """The old worker would answer the handshake with GOAWAY, at which a gRPC client can hang."""
    control = ProxySocket(proxy.socket)
    async with http_server(proxy) as (_, pool), pool.ws_connect("/"), asyncio.timeout(WAIT_S):
        reader, writer = await asyncio.open_connection("127.0.0.1", proxy.port)
        with closing(writer):
            assert [worker.connections for worker in await control.workers()] == [1]
            await control.set_paused(is_paused=True)
            await control.reload()
            writer.write(b"POST /?stream HTTP/1.1\r\nHost: pod\r\nContent-Length: 0\r\n\r\n")

            assert await reader.readline() == b"HTTP/1.1 200 OK\r\n"
            assert [worker.requests_total for worker in await control.workers()] == [1, 1]


async def test_restarted_sidecar_ends_a_pause(proxy):
    async with http_server(proxy) as (_, pool), pool.ws_connect("/"), asyncio.timeout(WAIT_S):
        await ProxySocket(proxy.socket).set_paused(is_paused=True)

        async with polling(proxy), pool.post("/") as response:
            assert response.status == 200


async def test_failed_reload_ends_its_pause(proxy):
    async with grpc_server(proxy) as (_, channel), polling(proxy), asyncio.timeout(WAIT_S):
        proxy.configuration.write_text("broken\n")
        call = await open_call(channel)
        await until(lambda: "ALERT" in proxy.log.read_text())

        async with own_channel(f"127.0.0.1:{proxy.port}") as other:
            assert await other.unary_unary("/test/Echo")(b"a") == b"a"
        call.cancel()


async def test_grpclib_makes_goaway_unsafe(proxy):
    control = ProxySocket(proxy.socket)
    options = [
        ("grpc.enable_http_proxy", 0),
        ("grpc.primary_user_agent", "grpc-python-grpclib/0.4"),
    ]
    async with grpc_server(proxy) as (_, channel):
        await grpc_unary(channel, 0)
        assert await control.is_goaway_safe()

        async with grpc.aio.insecure_channel(f"127.0.0.1:{proxy.port}", options) as other:
            await grpc_unary(other, 0)
        assert not await control.is_goaway_safe()


async def test_configuration_that_does_not_watch_its_clients_makes_goaway_unsafe(proxy):
    proxy.kill()
    proxy.configuration.write_text(
        re.sub(r".*goaway_safe.*\n", "", proxy.configuration.read_text())
    )
    proxy.start()

    assert not await ProxySocket(proxy.socket).is_goaway_safe()
