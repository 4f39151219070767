"""What the proxy counts, and that it passes requests on as they are."""

import asyncio
import signal
import socket
import struct
from contextlib import closing, suppress
from functools import partial
from http.client import HTTPConnection

import aiohttp
import pytest

from springtide.replicas.apps.sidecar.proxy_socket import ProxyError, ProxySocket
from springtide.replicas.apps.sidecar.requests import UnhealthyServerError
from tests.e2e.support.local_proxy import has_ipv6_loopback, local_proxy
from tests.e2e.support.proxied_servers import (
    WAIT_S,
    counter_of,
    grpc_server,
    http_server,
    open_call,
    polling,
    until,
)

pytestmark = [pytest.mark.linux, pytest.mark.real_time]

HTTP2_PREFACE = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n" + bytes.fromhex("000000 04 00 00000000")
"""It ends with an empty SETTINGS frame."""
INITIAL_WINDOW_SIZE = 4
INGRESS = """\
global
  maxconn 100
listen ingress
  mode http
  bind 127.0.0.1:{port}
  option forwardfor
  http-request set-header x-forwarded-proto https
  server pod 127.0.0.1:{server_port}
"""


async def test_configuration_loads_without_a_warning(proxy):
    assert await counter_of(proxy).count() == (0, "")
    assert "WARNING" not in proxy.log.read_text()


async def test_requests_streams_and_websockets_count_but_idle_connections_do_not(proxy):
    async with http_server(proxy) as (server, pool), polling(proxy) as counter:
        waiting = asyncio.ensure_future(pool.post("/?hold"))
        stream, websocket = await pool.get("/?stream"), await pool.ws_connect("/")
        await until(lambda: counter.load == 3)

        server.release.set()
        await asyncio.gather((await waiting).read(), stream.read(), websocket.close())

        await until(lambda: counter.load == 0)
        assert (await ProxySocket(proxy.socket).workers())[0].connections == 2


@pytest.mark.parametrize(
    ("method", "path", "headers", "load"),
    [
        ("GET", "/metrics", {}, 0),
        ("GET", "/v2/health/ready", {}, 0),
        ("GET", "/", {"User-Agent": "kube-probe/1.34"}, 0),
        ("GET", "/own", {"X-Prometheus-Scrape-Timeout-Seconds": "10"}, 0),
        ("POST", "/v1/metrics", {}, 1),
        ("GET", "/patients/health", {}, 1),
    ],
)
async def test_probes_and_scrapes_do_not_count(proxy, method, path, headers, load):
    async with (
        http_server(proxy) as (_, pool),
        pool.request(method, f"{path}?stream", headers=headers),
    ):
        assert await counter_of(proxy).count() == (load, "")


async def test_300_calls_of_one_channel_run_at_once_and_a_health_watch_does_not_count(proxy):
    async with grpc_server(proxy) as (_, channel), asyncio.timeout(WAIT_S):
        calls = await asyncio.gather(*(open_call(channel) for _ in range(300)))
        calls.append(await open_call(channel, "/grpc.health.v1.Health/Watch"))

        assert await counter_of(proxy).count() == (300, "")


async def test_requests_of_workers_from_before_two_reloads_count(proxy):
    control, streams = ProxySocket(proxy.socket), []
    async with http_server(proxy) as (server, pool), polling(proxy) as counter:
        for count in (1, 2):
            streams.append(await pool.post("/?stream"))
            await control.reload()
            assert len(await control.workers()) == count + 1
        streams.append(await pool.post("/?stream"))
        assert await counter_of(proxy).count() == (3, "")

        server.release.set()

        assert [await stream.read() for stream in streams] == [b"first\nlast\n"] * 3
        await until(lambda: counter.load == 0)


async def test_server_with_short_requests_between_the_readings_is_not_idle(proxy):
    counter = counter_of(proxy)
    async with http_server(proxy) as (_, pool):
        assert await counter.is_idle_now()
        await (await pool.post("/")).read()
        assert not await counter.is_idle_now()


@pytest.mark.parametrize("path", ["/?hold", "/?stream"])
async def test_clients_abort_reaches_a_silent_server(proxy, path):
    async with http_server(proxy) as (server, _), polling(proxy) as counter:
        reader, writer = await asyncio.open_connection("127.0.0.1", proxy.port)
        writer.write(f"POST {path} HTTP/1.1\r\nHost: a\r\nContent-Length: 1\r\n\r\na".encode())
        await until(lambda: server.open == counter.load == 1)
        if "stream" in path:
            await reader.readuntil(b"first\n")

        writer.close()

        await until(lambda: server.open == counter.load == 0)


async def test_cancelled_grpc_call_ends_and_its_channel_serves_on(proxy):
    async with grpc_server(proxy) as (_, channel), polling(proxy) as counter:
        cancelled, other = await open_call(channel), await open_call(channel)
        await until(lambda: counter.load == 2)

        cancelled.cancel()

        await until(lambda: counter.load == 1)
        await other.write(b"a" * (3 << 20))
        assert len(await other.read()) == 3 << 20


async def test_grpc_stream_that_is_not_read_blocks_no_other_call_of_its_channel(proxy):
    async with grpc_server(proxy) as (_, channel), asyncio.timeout(WAIT_S):
        unread = await open_call(channel, "/test/Flood")
        await asyncio.sleep(1)

        assert await channel.unary_unary("/test/Echo")(b"a") == b"a"
        assert await unread.read()


async def test_body_of_256_mib_and_500_headers_of_64_kib_arrive_with_the_clients_address(proxy):
    async def body():
        for _ in range(256):
            yield bytes(1 << 20)

    headers = {f"x-{index:03}": "a" * 122 for index in range(500)}
    async with http_server(proxy) as (_, pool):
        seen = await (await pool.post("/", data=body(), headers=headers)).json()

    assert seen["size"] == 256 << 20
    received = {name.lower(): value for name, value in seen["headers"].items()}
    assert received.items() >= (headers | {"x-forwarded-for": "127.0.0.1"}).items()


@pytest.mark.parametrize("earlier", [[], ["203.0.113.7"]], ids=["ingress", "cdn-and-ingress"])
async def test_server_behind_another_proxy_sees_the_same_forwarded_addresses(proxy, earlier):
    sent = [("X-Forwarded-For", address) for address in earlier]
    with local_proxy(partial(INGRESS.format, server_port=proxy.port)) as ingress:
        async with http_server(proxy):
            for client in ("127.0.0.2", "127.0.0.3"):
                connector = aiohttp.TCPConnector(local_addr=(client, 0))
                async with aiohttp.ClientSession(connector=connector) as pool:
                    seen = await (await pool.post(ingress.url, headers=sent)).json()

                received = {name.lower(): value for name, value in seen["headers"].items()}
                assert received["x-forwarded-for"].split(", ") == [*earlier, client]
                assert received["x-forwarded-proto"] == "https"


async def test_http2_client_may_upload_1_mib_in_one_round_trip(proxy):
    reader, writer = await asyncio.open_connection("127.0.0.1", proxy.port)
    with closing(writer):
        writer.write(HTTP2_PREFACE)
        header = await reader.readexactly(9)
        settings = await reader.readexactly(int.from_bytes(header[:3]))

    assert dict(struct.iter_unpack("!HI", settings))[INITIAL_WINDOW_SIZE] == 1 << 20


async def test_upload_that_the_server_refuses_early_does_not_hang(proxy):
    def upload_twice():
        connection = HTTPConnection("127.0.0.1", proxy.port, timeout=WAIT_S)
        # A server may end the connection instead of reading the rest.
        with closing(connection), suppress(ConnectionError):
            for _ in range(2):
                connection.request("POST", "/?refuse", bytes(10 << 20))
                with connection.getresponse() as response:
                    assert response.status == 413

    async with http_server(proxy), polling(proxy) as counter:
        await asyncio.gather(*(asyncio.to_thread(upload_twice) for _ in range(40)))
        await until(lambda: counter.load == 0)


async def test_server_is_called_at_the_address_that_the_client_used(proxy):
    host = "::1" if has_ipv6_loopback() else "127.0.0.1"

    async def answer(reader, writer):
        await reader.readuntil(b"\r\n\r\n")
        writer.write(b"HTTP/1.1 204 No Content\r\n\r\n")
        writer.close()

    async with await asyncio.start_server(answer, host, proxy.server_port):
        reader, writer = await asyncio.open_connection(host, proxy.port)
        writer.write(b"GET / HTTP/1.0\r\n\r\n")
        assert b" 204 " in await reader.read()
        writer.close()


async def test_without_a_server_the_connection_ends_and_the_member_is_not_healthy(proxy):
    counter = counter_of(proxy)
    with pytest.raises(aiohttp.ClientConnectionError):
        async with aiohttp.request("POST", proxy.url):
            pass
    with pytest.raises(UnhealthyServerError, match=str(proxy.server_port)):
        await counter.require_health()

    async with http_server(proxy):
        await counter.require_health()


async def test_killed_proxy_has_no_requests_but_a_wrong_socket_leaves_them_unknown(proxy):
    proxy.kill()
    load, problem = await counter_of(proxy).count()
    assert load == 0
    assert "see its container's log" in problem
    proxy.start()
    assert await counter_of(proxy).count() == (0, "")

    proxy.socket += "-wrong"
    with pytest.raises(ProxyError):
        await counter_of(proxy).count()


@pytest.mark.parametrize("stop", [signal.SIGUSR1, signal.SIGTERM])
async def test_stop_signal_ends_the_proxy_although_a_client_is_silent(proxy, stop):
    with socket.create_connection(("127.0.0.1", proxy.port), timeout=WAIT_S) as silent:
        # The kernel holds a silent connection back for a second.
        async with asyncio.timeout(WAIT_S):
            while not (await ProxySocket(proxy.socket).workers())[0].connections:  # noqa: ASYNC110 - the proxy can only be polled
                await asyncio.sleep(0.02)

        proxy.process.send_signal(stop)

        assert proxy.process.wait(WAIT_S) == 0
        assert silent.recv(1) == b""
