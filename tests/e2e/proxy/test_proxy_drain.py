"""The clients of a draining proxy leave without an error."""

import asyncio
from unittest.mock import Mock

import grpc
import pytest

from springtide.replicas.apps.sidecar.proxy_socket import ProxySocket
from tests.e2e.support.proxied_servers import (
    WAIT_S,
    grpc_server,
    http_server,
    open_call,
    polling,
    until,
)

pytestmark = [pytest.mark.linux, pytest.mark.real_time]


async def set_draining(counter, *, is_draining):
    counter.is_draining = lambda: is_draining
    await counter.is_idle_now()


async def is_closed(pool, path="/"):
    async with pool.post(path) as response:
        await response.read()
        return response.headers.get("Connection") == "close"


async def test_responses_end_their_connections_until_the_pod_returns(proxy):
    async with http_server(proxy) as (server, pool), polling(proxy) as counter:
        assert not await is_closed(pool)
        earlier = asyncio.create_task(is_closed(pool, "/?hold"))
        await until(lambda: server.open)

        await set_draining(counter, is_draining=True)
        server.release.set()
        assert await earlier
        assert await is_closed(pool)
        async with pool.ws_connect("/") as websocket:
            await websocket.send_str("late")
            assert await websocket.receive_str() == "late"

        await set_draining(counter, is_draining=False)
        assert not await is_closed(pool)


async def test_restarted_sidecar_of_a_serving_pod_keeps_connections_again(proxy):
    await ProxySocket(proxy.socket).set_closing(is_closing=True)

    async with http_server(proxy) as (_, pool), polling(proxy):
        assert not await is_closed(pool)


async def test_idle_connection_is_closed_before_the_drain_ends(proxy):
    async with http_server(proxy) as (_, pool), polling(proxy) as counter:
        reader, writer = await asyncio.open_connection("127.0.0.1", proxy.port)
        writer.write(b"GET / HTTP/1.1\r\nHost: a\r\n\r\n")
        await reader.readuntil(b"}}")

        await set_draining(counter, is_draining=True)
        await asyncio.wait_for(counter.wait_until_idle(), WAIT_S)

        assert reader.at_eof()
        assert await is_closed(pool)
        writer.close()


async def test_connection_of_an_earlier_stream_serves_one_more_request(proxy):
    log = Mock()
    async with http_server(proxy) as (server, _), polling(proxy, log) as counter:
        reader, writer = await asyncio.open_connection("127.0.0.1", proxy.port)
        writer.write(b"GET /?stream HTTP/1.1\r\nHost: a\r\n\r\n")
        await reader.readuntil(b"first")
        await set_draining(counter, is_draining=True)
        await asyncio.sleep(7)

        server.release.set()
        await reader.readuntil(b"0\r\n\r\n")
        writer.write(b"GET / HTTP/1.1\r\nHost: a\r\n\r\n")

        assert b"connection: close" in await reader.read()
        writer.close()
    assert "is_fault" not in str(log.mock_calls)


async def test_grpc_channel_gets_goaway_and_its_call_runs_on(proxy):
    async with grpc_server(proxy) as (_, channel), polling(proxy) as counter:
        call = await open_call(channel)

        await set_draining(counter, is_draining=True)
        await until(lambda: channel.get_state() is grpc.ChannelConnectivity.IDLE)

        assert await counter.count() == (1, "")
        await call.write(b"last")
        assert await call.read() == b"last"
        await call.done_writing()
        assert await call.code() is grpc.StatusCode.OK
        await asyncio.wait_for(counter.wait_until_idle(), WAIT_S)


async def test_grpc_channel_leaves_a_pod_whose_server_has_crashed(proxy):
    async with grpc_server(proxy) as (server, channel), polling(proxy):
        echo = channel.unary_unary("/test/Echo")
        assert await echo(b"a") == b"a"

        await server.stop(None)
        await asyncio.sleep(0.2)

        assert await echo(b"a").code() is grpc.StatusCode.UNAVAILABLE
        await until(lambda: channel.get_state() is grpc.ChannelConnectivity.IDLE)


@pytest.mark.parametrize("protocol", ["http", "grpc"])
async def test_clients_that_keep_coming_back_are_served_and_reported(proxy, protocol):
    log, server = Mock(), http_server if protocol == "http" else grpc_server

    async def repeat(client):
        while "A Service or a router still leads here" not in str(log.mock_calls):
            if protocol == "http":
                await is_closed(client)
            else:
                assert await client.unary_unary("/test/Echo")(b"a") == b"a"
            await asyncio.sleep(0.01)

    async with server(proxy) as (_, client), polling(proxy, log) as counter:
        clients = asyncio.gather(*(repeat(client) for _ in range(8)))
        await asyncio.sleep(0.5)
        await set_draining(counter, is_draining=True)
        await asyncio.wait_for(clients, 2 * WAIT_S)


async def test_failed_reload_is_reported_and_keeps_no_idle_pod(proxy):
    log = Mock()
    async with grpc_server(proxy) as (_, channel), polling(proxy, log) as counter:
        await channel.channel_ready()
        proxy.configuration.write_text("broken\n")

        await set_draining(counter, is_draining=True)

        await asyncio.wait_for(counter.wait_until_idle(), WAIT_S)
        await until(lambda: "The proxy did not reload" in str(log.mock_calls))
