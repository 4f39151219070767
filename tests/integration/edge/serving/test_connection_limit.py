"""The connection limiter evicts idle connections and queues new ones."""

import asyncio
import ssl
from contextlib import AsyncExitStack
from pathlib import Path

import pytest
import trustme
from uvicorn._types import ASGIReceiveCallable, ASGISendCallable, Scope

from springtide.edge.serving import (
    CertificateFiles,
    HttpResponse,
    ServerCertificates,
    send_response,
    server_for,
)
from tests.support.harness.extender import run, until
from tests.support.harness.loopback import call, connected, head, read_response, running_server

pytestmark = pytest.mark.real_time

CONNECTIONS_MAX = 4
HEAD = head("GET", "/")


async def ok(_scope: Scope, receive: ASGIReceiveCallable, send: ASGISendCallable) -> None:
    """Answer without reading anything."""
    await send_response(send, HttpResponse(body=b"ok"), receive=receive)


async def test_open_connection_is_served_while_the_limit_is_reached() -> None:
    server = server_for(ok, drain_s=1, connections_max=CONNECTIONS_MAX)
    async with running_server(server) as listener, AsyncExitStack() as stack:
        reader, writer = await stack.enter_async_context(connected(listener))
        for _ in range(CONNECTIONS_MAX * 3):
            _, silent = await stack.enter_async_context(connected(listener))
            silent.write(b"GET / HTTP/1.1\r\n")

        for _ in range(3):
            writer.write(HEAD)
            assert (await read_response(reader)).body == b"ok"

        assert len(server.server_state.connections) == CONNECTIONS_MAX


@pytest.mark.exhaustive
async def test_silent_connections_time_out_and_admit_queued_ones() -> None:
    server = server_for(ok, drain_s=1, connections_max=CONNECTIONS_MAX, head_s_max=0.2)
    async with running_server(server) as listener, AsyncExitStack() as stack:
        for _ in range(CONNECTIONS_MAX):
            await stack.enter_async_context(connected(listener))

        assert (await call(listener, "GET", "/")).body == b"ok"


async def test_longest_idle_connection_is_evicted_at_the_limit() -> None:
    server = server_for(ok, drain_s=1, connections_max=CONNECTIONS_MAX)
    async with running_server(server) as listener, AsyncExitStack() as stack:
        readers = []
        for _ in range(CONNECTIONS_MAX + 1):
            reader, writer = await stack.enter_async_context(connected(listener))
            writer.write(HEAD)
            assert (await read_response(reader)).body == b"ok"
            readers.append(reader)

        assert await readers[0].read() == b""
        assert not readers[-1].at_eof()


async def test_newly_idle_connection_is_evicted_for_a_queued_one() -> None:
    server = server_for(ok, drain_s=1, connections_max=CONNECTIONS_MAX)
    async with running_server(server) as listener, AsyncExitStack() as stack:
        writers = []
        for _ in range(CONNECTIONS_MAX):
            _, writer = await stack.enter_async_context(connected(listener))
            writer.write(HEAD[:-2])
            writers.append(writer)
        queued = asyncio.create_task(call(listener, "GET", "/"))
        await until(lambda: len(server.server_state.connections) == CONNECTIONS_MAX)

        writers[1].write(HEAD[-2:])

        assert (await queued).body == b"ok"


def certificates(folder: Path, authority: trustme.CA) -> ServerCertificates:
    """Return a certificate that this authority has issued."""
    certificate = authority.issue_cert("localhost")
    certificate.private_key_pem.write_to_path(folder / "tls.key")
    certificate.cert_chain_pems[0].write_to_path(folder / "tls.crt")
    return ServerCertificates(
        CertificateFiles(certificate=str(folder / "tls.crt"), key=str(folder / "tls.key"))
    )


@pytest.mark.exhaustive
@pytest.mark.parametrize("data", [b"", b"\x16\x03\x01\x02\x00\x01"], ids=["nothing", "half"])
async def test_unfinished_tls_handshake_times_out(tmp_path: Path, data: bytes) -> None:
    authority = trustme.CA()
    served = certificates(tmp_path, authority)
    client_tls = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    authority.configure_trust(client_tls)

    server = server_for(
        ok, drain_s=1, connections_max=CONNECTIONS_MAX, head_s_max=0.3, tls=served.context
    )
    async with running_server(server) as listener, AsyncExitStack() as stack:
        readers = []
        for _ in range(CONNECTIONS_MAX):
            reader, writer = await stack.enter_async_context(connected(listener))
            writer.write(data)
            readers.append(reader)

        assert (await call(listener, "GET", "/", tls=client_tls)).body == b"ok"
        assert [await reader.read() for reader in readers] == [b""] * CONNECTIONS_MAX


async def read_until_closed(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
    """Read on and send spaces until the connection breaks."""
    while await reader.read(1000):
        writer.write(b" ")
    raise ConnectionError


@pytest.mark.exhaustive
@pytest.mark.parametrize(
    "filler",
    [b"\r\n", b"POST / HTTP/1.1\r\nHost: x\r\nContent-Length: 900\r\n\r\n "],
    ids=["empty-lines", "body-that-is-not-waited-for"],
)
async def test_closes_a_connection_that_sends_filler_after_its_response(filler: bytes) -> None:
    server = server_for(ok, drain_s=1, head_s_max=0.2)
    async with running_server(server) as listener, connected(listener) as (reader, writer):
        writer.write(HEAD)
        assert (await read_response(reader)).body == b"ok"

        writer.write(filler)

        with pytest.raises(ConnectionError):
            await read_until_closed(reader, writer)


def test_shutdown_does_not_wait_for_tls_handshakes(tmp_path: Path) -> None:
    served = certificates(tmp_path, trustme.CA())

    async def work() -> None:
        server = server_for(ok, drain_s=20, tls=served.context)
        async with AsyncExitStack() as stack, running_server(server) as listener:
            await stack.enter_async_context(connected(listener))
            await asyncio.sleep(0)

    run(asyncio.wait_for(work(), 5))
