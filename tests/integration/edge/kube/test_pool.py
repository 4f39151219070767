"""Requests and streams against a server that sends scripted bytes."""

import asyncio
import gzip
import socket
from contextlib import asynccontextmanager, suppress

import pytest
import uvloop

from springtide.edge.cluster import (
    ClusterTimeoutError,
    ClusterUnreachableError,
    ConnectionLostError,
    MalformedApiResponseError,
)
from springtide.edge.kube import ConnectionOptions, connect, connection, http_connection, pool
from springtide.edge.kube.transport import ApiRequest, ApiResponse
from tests.support.fakes.list_server import kubeconfig
from tests.support.harness.ports import free_port

OK = b"HTTP/1.1 201 Created\r\nContent-Length: 2\r\n\r\n{}"
CLOSE = b"<close>"
"""At the end of a reply: close the connection."""
CREATED = ApiResponse(status=201, body=b"{}")
WRITE = ApiRequest(method="POST", path="/api/v1/events", body={"a": "ü"})
READ = ApiRequest(method="GET", path="/api/v1/pods")
CHUNKED = b"HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n"


def encoded(body, encoding=b"gzip"):
    head = b"HTTP/1.1 201 Created\r\nContent-Encoding: %s\r\nContent-Length: %d\r\n\r\n"
    return head % (encoding, len(body)) + body


def redirect(code, location):
    return f"HTTP/1.1 {code} Moved\r\nLocation: {location}\r\nContent-Length: 0\r\n\r\n".encode()


@pytest.fixture(params=[asyncio.run, uvloop.run], ids=["asyncio", "uvloop"])
def run(request):
    return request.param


@asynccontextmanager
async def scripted(tmp_path, *replies, prefix="", timeout_s=10.0, cluster=None):
    """Yield a client, and the requests received with the number of their connection."""
    pending, received, writers = list(replies), [], []

    async def handle(reader, writer):
        writers.append(writer)
        with suppress(asyncio.IncompleteReadError, ConnectionError):
            while not writer.is_closing():
                head = await reader.readuntil(b"\r\n\r\n")
                length = int((head.lower().partition(b"content-length:")[2] or b"0").split()[0])
                received.append((writers.index(writer), head + await reader.readexactly(length)))
                reply = pending.pop(0)
                writer.write(reply.removesuffix(CLOSE))
                if reply.endswith(CLOSE):
                    writer.close()

    async with await asyncio.start_server(handle, "127.0.0.1", 0) as server:
        url = f"http://127.0.0.1:{server.sockets[0].getsockname()[1]}{prefix}"
        path = kubeconfig(tmp_path / "config", url, cluster=cluster)
        try:
            async with await connect(
                ConnectionOptions(kubeconfig=path, timeout_s=timeout_s)
            ) as client:
                yield client, received
        finally:
            for writer in writers:
                writer.close()


@pytest.mark.sampled
@pytest.mark.parametrize(
    ("reply", "response", "next_connection"),
    [
        (OK, CREATED, 0),
        (encoded(gzip.compress(b"{", mtime=0) + gzip.compress(b"}", mtime=0)), CREATED, 0),
        (b"HTTP/1.1 100 Continue\r\n\r\n" + OK, CREATED, 0),
        (
            b"HTTP/1.1 201 Created\r\nTransfer-Encoding: chunked\r\n\r\n1\r\n{\r\n1\r\n}\r\n0\r\n\r\n",
            CREATED,
            0,
        ),
        (
            OK.replace(
                b"\r\n\r\n{}", b"\r\nTransfer-Encoding: chunked\r\n\r\n2\r\n{}\r\n0\r\n\r\n"
            ),
            CREATED,
            0,
        ),
        (CHUNKED.replace(b"200", b"201") + b"2  \r\n{}\r\n0\r\n\r\n", CREATED, 0),
        (OK.replace(b"\r\n", b"\n"), CREATED, 0),
        (OK.replace(b"Content-", b"Via: a,\r\n b\r\nContent-"), CREATED, 0),
        (b"HTTP/1.1 204 No Content\r\n\r\n", ApiResponse(status=204, body=b""), 0),
        (
            b"HTTP/1.1 429 Busy\r\nRETRY-AFTER: 70\r\nContent-Length: 0\r\n\r\n",
            ApiResponse(status=429, body=b"", retry_after="70"),
            0,
        ),
        (b"HTTP/1.1 201 Created\r\nConnection: close\r\nContent-Length: 2\r\n\r\n{}", CREATED, 1),
        (b"HTTP/1.0 201 Created\r\n\r\n{}" + CLOSE, CREATED, 1),
        (OK + b"HTTP/1.1 408 Timeout\r\nContent-Length: 0\r\n\r\n", CREATED, 1),
    ],
)
def test_responses_are_framed_and_connections_reused(
    run, tmp_path, reply, response, next_connection
):
    async def scenario():
        async with scripted(tmp_path, reply, OK) as (client, received):
            assert [await client.send(WRITE) for _ in range(2)] == [response, CREATED]
            assert [number for number, _ in received] == [0, next_connection]

    run(scenario())


@pytest.mark.parametrize(
    ("reply", "error", "message"),
    [
        (CLOSE, ConnectionLostError, "the server closed it"),
        (OK[:-1] + CLOSE, ConnectionLostError, "the server closed it"),
        (b"SSH-2.0-OpenSSH\r\n", ConnectionLostError, "not valid HTTP"),
        (b"HTTP/1.1 200 OK\r\n\r\n" + b"x" * 2000, ConnectionLostError, "larger than"),
        (OK[:-1], ClusterTimeoutError, "within 1 s"),
    ],
)
@pytest.mark.sampled
def test_a_failed_write_is_not_repeated_and_its_connection_is_dropped(
    run, tmp_path, monkeypatch, *, reply, error, message
):
    monkeypatch.setattr(connection, "WRITE_RESPONSE_BYTES_MAX", 1000)

    async def scenario():
        async with scripted(tmp_path, reply, OK, timeout_s=1) as (client, received):
            with pytest.raises(error, match=message):
                await client.send(WRITE)
            assert await client.send(WRITE) == CREATED
            assert [number for number, _ in received] == [0, 1]

    run(scenario())


def test_an_idle_connection_expires(run, tmp_path, monkeypatch):
    monkeypatch.setattr(pool, "IDLE_S_MAX", -1)

    async def scenario():
        async with scripted(tmp_path, OK, OK) as (client, received):
            assert [await client.send(WRITE) for _ in range(2)] == [CREATED, CREATED]
            assert [number for number, _ in received] == [0, 1]

    run(scenario())


def test_reconnecting_fails_a_write_in_flight(run, tmp_path):
    async def scenario():
        async with scripted(tmp_path, b"", OK) as (client, received):
            stuck = asyncio.create_task(client.send(WRITE))
            while not received:  # noqa: ASYNC110
                await asyncio.sleep(0.01)
            await client.reconnect()
            with pytest.raises(ConnectionLostError):
                await stuck
            assert await client.send(WRITE) == CREATED

    run(scenario())


@pytest.mark.sampled
@pytest.mark.parametrize("method", ["GET", "POST", "PUT", "DELETE"])
def test_only_a_read_is_repeated_when_a_reused_connection_closes(run, tmp_path, method):
    async def scenario():
        async with scripted(tmp_path, OK, CLOSE, OK) as (client, received):
            await client.send(READ)
            if method == "GET":
                assert await client.send(READ) == CREATED
                assert [number for number, _ in received] == [0, 0, 1]
            else:
                with pytest.raises(ConnectionLostError):
                    await client.send(ApiRequest(method=method, path="/"))
                assert len(received) == 2

    run(scenario())


@pytest.mark.parametrize(
    ("reply", "error", "message"),
    [
        (OK[:-1] + CLOSE, ConnectionLostError, "the server closed it"),
        (CHUNKED + b"2\r\n{}\r\n" + CLOSE, ConnectionLostError, "the server closed it"),
        (encoded(gzip.compress(b"{}")[:-1]), ConnectionLostError, "truncated"),
        (encoded(b"{} and more"), ClusterUnreachableError, "not valid gzip"),
        (encoded(b"{}", b"br"), ClusterUnreachableError, "unrequested encoding br"),
        (encoded(b"x" * 2000, b"identity"), MalformedApiResponseError, "more than"),
        (encoded(gzip.compress(b"x" * 2000)), MalformedApiResponseError, "more than"),
        (b"HTTP/1.1 200 OK\r\nA: " + b"x" * 600, ClusterUnreachableError, "headers are too large"),
        (redirect(302, "ftp://a"), ClusterUnreachableError, "redirects to an invalid URL"),
    ],
    ids=["short", "chunks", "short-gzip", "gzip", "br", "large", "large-gzip", "head", "ftp"],
)
def test_an_incomplete_or_invalid_response_to_a_read_is_an_error(
    tmp_path, monkeypatch, reply, error, message
):
    monkeypatch.setattr(connection, "RESPONSE_BYTES_MAX", 1000)
    monkeypatch.setattr(http_connection, "HEAD_BYTES_MAX", 500)

    async def scenario():
        async with scripted(tmp_path, reply) as (client, _):
            await client.send(READ)

    with pytest.raises(error, match=message):
        asyncio.run(scenario())


@pytest.mark.parametrize("is_disabled", [False, True])
def test_reads_ask_for_gzip_unless_the_kubeconfig_disables_it(tmp_path, is_disabled):
    async def scenario():
        cluster = {"disable-compression": is_disabled}
        async with scripted(tmp_path, OK, cluster=cluster) as (client, received):
            await client.send(READ)
            assert (b"Accept-Encoding: gzip" in received[0][1]) != is_disabled

    asyncio.run(scenario())


def test_a_stream_that_is_not_read_buffers_a_bounded_amount(run, tmp_path, monkeypatch):
    monkeypatch.setattr(http_connection, "STREAM_BUFFER_BYTES_MAX", 1000)
    body = bytes(range(256)) * 8192

    async def scenario():
        reply = CHUNKED + b"%x\r\n%s\r\n0\r\n\r\n" % (len(body), body)
        async with scripted(tmp_path, reply) as (client, _), client.stream("/", ()) as stream:
            chunks = []
            while not chunks or chunks[-1]:
                for _ in range(20):
                    await asyncio.sleep(0)
                chunks.append(await stream.chunk())
        assert b"".join(chunks) == body
        assert max(map(len, chunks)) < len(body) / 4

    run(scenario())


def test_reconnecting_fails_a_stream(run, tmp_path):
    async def scenario():
        async with scripted(tmp_path, CHUNKED) as (client, _), client.stream("/", ()) as stream:
            await client.reconnect()
            with pytest.raises(ConnectionLostError):
                await stream.chunk()

    run(scenario())


@pytest.mark.parametrize(("sent", "code"), [(WRITE, 307), (WRITE, 308), (READ, 301), (READ, 302)])
def test_a_redirect_is_followed_with_credentials(tmp_path, sent, code):
    async def scenario():
        async with scripted(tmp_path, redirect(code, "/there?a=b"), OK) as (client, received):
            assert await client.send(sent) == CREATED
            first, second = (text for _, text in received)
            assert second == first.replace(sent.path.encode(), b"/there?a=b")

    asyncio.run(scenario())


def test_a_redirect_does_not_turn_a_write_into_a_read(tmp_path):
    async def scenario():
        async with scripted(tmp_path, redirect(302, "/login")) as (client, _):
            assert (await client.send(WRITE)).status == 302

    asyncio.run(scenario())


def test_a_redirect_to_another_origin_carries_no_credentials(tmp_path):
    request = ApiRequest(method="GET", path="/", headers={"x-token": "t0ken"})

    async def scenario():
        async with (
            scripted(tmp_path, OK) as (other, elsewhere),
            scripted(tmp_path, redirect(302, other.server), OK) as (client, received),
        ):
            assert [await client.send(request) for _ in range(2)] == [CREATED, CREATED]
        assert [text.count(b"t0ken") for _, text in (*received, *elsewhere)] == [2, 2, 0]

    asyncio.run(scenario())


def test_a_redirect_loop_ends(tmp_path):
    async def scenario():
        async with scripted(tmp_path, *[redirect(302, "/")] * 11) as (client, _):
            await client.send(READ)

    with pytest.raises(ClusterUnreachableError, match="redirects more than 10 times"):
        asyncio.run(scenario())


def test_the_target_keeps_the_servers_prefix_and_stays_on_one_line(run, tmp_path):
    async def scenario():
        async with scripted(tmp_path, OK, prefix="/k8s/clusters/c-1/") as (client, received):
            await client.send(ApiRequest(method="POST", path="/a b\r\nX: y", query=[("q", "1 2")]))
            with pytest.raises(ValueError, match="control characters"):
                await client.send(ApiRequest(method="POST", path="/", headers={"A": "b\r\nX: y"}))
            ((_, text),) = received
            assert text.startswith(b"POST /k8s/clusters/c-1/a%20b%0D%0AX:%20y?q=1%202 HTTP/1.1\r\n")

    run(scenario())


def test_a_closed_port_is_unreachable_rather_than_a_lost_write(run, tmp_path):
    async def scenario():
        path = kubeconfig(tmp_path / "config", f"http://127.0.0.1:{free_port()}")
        async with await connect(ConnectionOptions(kubeconfig=path)) as client:
            with pytest.raises(ClusterUnreachableError, match="Cannot connect") as caught:
                await client.send(WRITE)
        assert not isinstance(caught.value, ConnectionLostError)

    run(scenario())


@pytest.mark.exhaustive
def test_write_connects_to_the_next_address_while_the_first_is_silent(
    run, tmp_path, monkeypatch
) -> None:
    async def respond(reader, writer):
        await reader.readuntil(b"\r\n\r\n")
        writer.write(OK)
        writer.close()

    async def work(silent):
        async with await asyncio.start_server(respond, "127.0.0.1", 0) as server:

            async def resolve(host, port, **_options):
                sockets = (silent, server.sockets[0])
                if host != "localhost":  # uvloop also resolves the address that it connects to.
                    sockets = [s for s in sockets if s.getsockname() == (host, port)]
                return [(s.family, socket.SOCK_STREAM, 6, "", s.getsockname()) for s in sockets]

            monkeypatch.setattr(asyncio.get_running_loop(), "getaddrinfo", resolve)
            path = kubeconfig(tmp_path / "config", "http://localhost")
            async with await connect(ConnectionOptions(kubeconfig=path)) as client:
                return await client.send(ApiRequest(method="POST", path="/"))

    # A listener whose backlog is full drops further SYN packets.
    with (
        socket.create_server(("127.0.0.1", 0), backlog=0) as silent,
        socket.create_connection(silent.getsockname()),
    ):
        assert run(work(silent)) == CREATED
