"""Aborted, slow, flooding and malformed requests affect no other client and leak nothing."""

import asyncio
import gzip
from collections.abc import AsyncIterator
from contextlib import AsyncExitStack, asynccontextmanager
from typing import Any

import msgspec
import pytest

from springtide.apps.extender import ExtenderDeadlines, ExtenderLimits, ExtenderSettings
from tests.support.harness.extender import (
    FailingCluster,
    FakeCluster,
    RunningExtender,
    pod_object,
    running_extender,
)
from tests.support.harness.loopback import RawResponse, call, connected, head, read_response

pytestmark = pytest.mark.real_time

PATHS = ("/filter", "/bind", "/webhook")
SETTINGS = ExtenderSettings(
    deadlines=ExtenderDeadlines(body_s=0.1, drain_s=1.0),
    sizes=ExtenderLimits(body_bytes=1 << 18, review_bytes=1 << 18),
)
JSON_BODY = "Content-Type: application/json\r\n"
CHUNKED = "Transfer-Encoding: chunked\r\n"
POD = {**pod_object("evil", gpu=1), "metadata": {"name": "evil", "namespace": "team", "uid": "e"}}
DEEP = b'{"a":' * 20_000


def valid_body(path: str, *, version: str = "v1") -> bytes:
    bodies: dict[str, Any] = {
        "/filter": {"Pod": POD, "Nodes": None, "NodeNames": ["a"]},
        "/bind": {"PodName": "evil", "PodNamespace": "team", "PodUID": "e", "Node": "a"},
        "/webhook": {
            "apiVersion": f"admission.k8s.io/{version}",
            "kind": "AdmissionReview",
            "request": {"uid": "r", "namespace": "team", "operation": "CREATE", "object": POD},
        },
    }
    return msgspec.json.encode(bodies[path])


def error_text(path: str, response: RawResponse) -> str:
    """Return the error text of a 200 response."""
    assert response.status == 200, response
    body = msgspec.json.decode(response.body)
    if path != "/webhook":
        return str(body["Error"])
    assert not body["response"]["allowed"]
    return str(body["response"]["status"]["message"])


@pytest.fixture(autouse=True)
def _unbatched_events(monkeypatch):
    """Each test's shutdown waits for the last batch of events."""
    monkeypatch.setattr("springtide.apps.extender.api_writer.EVENT_BATCH_S", 0.001)


@asynccontextmanager
async def attacked() -> AsyncIterator[RunningExtender]:
    """Run a one-node extender; on exit, check that it leaked nothing and still serves."""
    cluster = FakeCluster()
    cluster.add_node("a")
    async with running_extender(FailingCluster(cluster.store), settings=SETTINGS) as extender:
        yield extender
        assert not extender.scheduler.pods.reservations
        extender.scheduler.ledger.check()
        assert (await extender.filter(cluster.add_pod("good", gpu=1), "a"))["NodeNames"] == ["a"]


@pytest.mark.exhaustive
@pytest.mark.parametrize("path", PATHS)
async def test_truncated_body_closes_the_connection(path: str) -> None:
    body = valid_body(path)

    async with attacked() as extender:
        for length in (1, len(body) - 1):
            async with connected(extender.calls) as (_, writer):
                writer.write(head("POST", path, length=len(body)) + body[:length])
                await writer.drain()
        async with connected(extender.calls) as (reader, writer):
            writer.write(head("POST", path, length=len(body)) + body[:-1])
            writer.write_eof()
            assert await reader.read() == b""


@pytest.mark.exhaustive
@pytest.mark.parametrize("path", PATHS)
async def test_trickled_body_times_out(path: str) -> None:
    body = valid_body(path)

    async def trickle(writer: asyncio.StreamWriter) -> None:
        for byte in body:
            writer.write(bytes([byte]))
            await asyncio.sleep(0.01)

    async with attacked() as extender, connected(extender.calls) as (reader, writer):
        writer.write(head("POST", path, length=len(body)))
        trickling = asyncio.create_task(trickle(writer))
        error = error_text(path, await read_response(reader))
        trickling.cancel()
        assert "was not received within 0.1 s" in error


@pytest.mark.sampled
@pytest.mark.parametrize("path", PATHS)
@pytest.mark.parametrize(
    "extra", ["Content-Length: 3000000\r\n", CHUNKED], ids=["content-length", "chunked"]
)
async def test_oversized_body_gets_an_error_response_after_the_upload(
    path: str, extra: str
) -> None:
    async def send(writer: asyncio.StreamWriter) -> None:
        part = b" " * 30_000
        for _ in range(100):
            writer.write(b"7530\r\n" + part + b"\r\n" if extra == CHUNKED else part)
            await writer.drain()

    async with attacked() as extender, connected(extender.calls) as (reader, writer):
        writer.write(head("POST", path, extra=extra))
        # A client that reads only after sending the whole body must still get the response.
        await send(writer)
        assert "larger than" in error_text(path, await read_response(reader))


@pytest.mark.exhaustive
@pytest.mark.parametrize("path", PATHS)
@pytest.mark.parametrize(
    "body",
    [
        DEEP,
        b"[" * 50_000,
        b'{"Pod":' + DEEP + b"1" + b"}" * 20_001,
        b'{"apiVersion":"admission.k8s.io/v1","kind":"AdmissionReview","request":{"uid":"r","object":'
        b'{"spec":{"affinity":' + DEEP + b"1" + b"}" * 20_003,
        b'{"Pod":{"spec":{"affinity":' + DEEP + b"1" + b"}" * 20_002 + b',"NodeNames":["a"]}',
        b'{"Pod":{"metadata":{"name":"\xff\xfe","annotations":{"\x00":"\xed\xa0\x80"}}}}',
        b'\xef\xbb\xbf{"Pod":{}}',
        b'{"Pod":1e999999,"PodName":1e999999,"kind":-1e-999999}',
    ],
    ids=["deep", "lists", "deep-pod", "deep-review", "deep-affinity", "utf-8", "mark", "numbers"],
)
async def test_undecodable_body_gets_an_error_message(path: str, body: bytes) -> None:
    async with attacked() as extender:
        response = await call(extender.calls, "POST", path, body, extra=JSON_BODY)
        assert error_text(path, response)


@pytest.mark.parametrize("version", ["v1", "v1beta1"])
async def test_pod_with_a_deeply_nested_unknown_field_gets_an_admission_response(
    version: str,
) -> None:
    deep = b'{"metadata":{"name":"evil"},"spec":{"containers":[{"name":"c"}],"x":' + DEEP + b"1"
    body = valid_body("/webhook", version=version).replace(
        msgspec.json.encode(POD), deep + b"}" * 20_002
    )

    async with attacked() as extender:
        response = await call(extender.calls, "POST", "/webhook", body, extra=JSON_BODY)
        assert msgspec.json.decode(response.body)["apiVersion"].startswith("admission.k8s.io/")


@pytest.mark.parametrize("path", PATHS)
async def test_rejects_a_compressed_body(path: str) -> None:
    body = gzip.compress(valid_body(path))

    async with attacked() as extender:
        extra = f"{JSON_BODY}Content-Encoding: gzip\r\n"
        response = await call(extender.calls, "POST", path, body, extra=extra)
        assert error_text(path, response) == "send the body uncompressed, not as gzip"


@pytest.mark.sampled
@pytest.mark.parametrize("kind", ["text/plain", "application/x-www-form-urlencoded", "\x80;;=", ""])
async def test_filter_accepts_any_content_type(kind: str) -> None:
    body = valid_body("/filter").replace(b"nvidia.com/gpu", b"cpu")

    async with attacked() as extender:
        response = await call(
            extender.calls, "POST", "/filter", body, extra=f"Content-Type: {kind}\r\n"
        )
        assert msgspec.json.decode(response.body)["NodeNames"] == ["a"]


@pytest.mark.exhaustive
@pytest.mark.parametrize(
    "data",
    [
        b"POST /filter HTTP/1.1\r\nHost: x\r\nTransfer-Encoding: chunked\r\n\r\nffffffffffffffffff\r\n",
        b"POST /filter HTTP/1.1\r\nHost: x\r\nTransfer-Encoding: chunked\r\n\r\n-1\r\n{}\r\n",
        b"POST /filter HTTP/1.1\r\nHost: x\r\nContent-Length: -5\r\n\r\n",
        b"POST /filter HTTP/1.1\r\nHost: x\r\nContent-Length: 9\r\nContent-Length: 8\r\n\r\n",
        b"POST /filter HTTP/1.1\r\nHost: x\r\nContent-Length: 2\r\nTransfer-Encoding: chunked\r\n\r\n",
        b"POST /filter\xff HTTP/1.1\r\nHost: x\r\n\r\n",
        b"CONNECT filter:80 HTTP/1.1\r\nHost: x\r\n\r\n",
        b"POST /filter HTTP/9.9\r\nHost: x\r\n\r\n",
        b"GET / HTTP/1.1\r\nHost: x\r\n" + b"X: y\r\n" * 12_000 + b"\r\n",
        b"GET /" + b"a" * 70_000 + b" HTTP/1.1\r\nHost: x\r\n\r\n",
        b"\x16\x03\x01\x02\x00\x01\x00\x01\xfc\x03\x03" + b"\x00" * 600,
        b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n",
    ],
    ids=[
        *("chunk-size", "negative-chunk", "negative-length", "two-lengths", "length-and-chunks"),
        *("path", "connect", "version", "many-fields", "long-path", "tls", "http2"),
    ],
)
async def test_malformed_http_closes_only_its_own_connection(data: bytes) -> None:
    async with attacked() as extender, connected(extender.calls) as (reader, writer):
        writer.write(data)
        try:
            response = await reader.read()
        except ConnectionError:
            response = b""
        assert response.partition(b"\r\n")[0] in (b"", b"HTTP/1.1 400 Bad Request")


async def test_http_1_0_request_gets_a_response_and_the_connection_closes() -> None:
    async with attacked() as extender, connected(extender.calls) as (reader, writer):
        writer.write(b"POST /bind HTTP/1.0\r\nContent-Length: 2\r\n\r\n{}")
        assert "missing PodName" in error_text("/bind", await read_response(reader))
        assert await reader.read() == b""


@pytest.mark.exhaustive
async def test_pipelined_requests_get_responses_in_order() -> None:
    async with attacked() as extender, connected(extender.calls) as (reader, writer):
        for path in PATHS * 50:
            writer.write(head("POST", path, length=2) + b"{}")
            writer.write(head("GET", "/livez"))
        for path in PATHS * 50:
            assert error_text(path, await read_response(reader))
            assert (await read_response(reader)).body == b"ok"


@pytest.mark.exhaustive
@pytest.mark.parametrize(("length", "first"), [(2, b"100 Continue"), (3_000_000, b"200 OK")])
async def test_expect_100_continue_gets_continue_or_an_early_error(
    length: int, first: bytes
) -> None:
    async with attacked() as extender, connected(extender.calls) as (reader, writer):
        writer.write(head("POST", "/bind", length=length, extra="Expect: 100-continue\r\n"))
        assert await reader.readline() == b"HTTP/1.1 " + first + b"\r\n"
        if length == 2:
            await reader.readline()
            writer.write(b"{}")
            assert "missing PodName" in error_text("/bind", await read_response(reader))


@pytest.mark.exhaustive
async def test_stalled_clients_do_not_block_others() -> None:
    body = valid_body("/filter")

    async with attacked() as extender, AsyncExitStack() as stack:
        for _ in range(200):
            _, writer = await stack.enter_async_context(connected(extender.calls))
            writer.write(head("POST", "/filter", length=len(body)) + body[:-1])
        assert (await call(extender.calls, "GET", "/readyz")).status == 200


@pytest.mark.exhaustive
@pytest.mark.parametrize("path", ["/nowhere", "/livez", "/metrics"])
async def test_unread_body_does_not_prevent_the_response(path: str) -> None:
    async with attacked() as extender, connected(extender.calls) as (reader, writer):
        writer.write(head("POST", path, length=3_000_000))
        for _ in range(100):
            writer.write(b" " * 30_000)
            await writer.drain()
        assert (await read_response(reader)).status in (404, 405)
