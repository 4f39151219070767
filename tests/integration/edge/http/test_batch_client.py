"""HTTP client responses, errors and timeouts."""

import gzip

import pytest

from springtide.edge.http import (
    HttpError,
    HttpStatusError,
    HttpTimeoutError,
    HttpUnreachableError,
    ResponseTooLargeError,
)
from springtide.edge.http.batch_client import CONCURRENCY_MAX, BatchClient, HttpTarget
from tests.support.fakes.scripted_server import Body, ScriptedReply, ScriptedServer, scripted_server

LONG_S = 20.0
SHORT_S = 0.05
OK = ScriptedReply(body=b"{}")


def post(
    extender: ScriptedServer, *bodies: bytes, timeout_s: float = LONG_S, size_max: int = 1 << 20
) -> list[bytes | HttpError]:
    server = HttpTarget(url=f"{extender.url}/filter", response_bytes_max=size_max)
    with BatchClient(server) as client:
        return client.post_all(bodies or (b"{}",), timeout_s=timeout_s)


def test_bodies_are_posted_as_json_and_responses_keep_their_order() -> None:
    with scripted_server(lambda _path, request: {"got": request["n"]}) as extender:
        responses = post(extender, *(b'{"n": %d}' % n for n in range(9)))

    assert responses == [b'{"got": %d}' % n for n in range(9)]
    assert {path for path, _ in extender.requests} == {"/filter"}
    assert extender.headers[0]["Content-Type"] == "application/json"
    assert extender.headers[0]["Accept-Encoding"] == "gzip"


@pytest.mark.exhaustive
def test_connections_are_reused_and_bounded() -> None:
    with scripted_server(lambda *_: OK) as extender:
        server = HttpTarget(url=extender.url)
        with BatchClient(server) as client:
            for _ in range(3):
                client.post_all([b"{}"] * 10, timeout_s=LONG_S)

    assert len(extender.requests) == 30
    assert extender.connections <= CONCURRENCY_MAX


def test_gzip_response_is_decompressed() -> None:
    compressed = ScriptedReply(
        body=gzip.compress(b'{"a": 1}'), headers=(("Content-Encoding", "gzip"),)
    )

    with scripted_server(lambda *_: compressed) as extender:
        responses = post(extender)

    assert responses == [b'{"a": 1}']


@pytest.mark.sampled
@pytest.mark.parametrize("status", [201, 204, 301, 307, 400, 404, 500, 503])
def test_status_other_than_200_is_an_error_and_redirects_are_not_followed(status: int) -> None:
    def respond(path: str, _request: Body) -> ScriptedReply:
        if path == "/elsewhere":
            return OK
        return ScriptedReply(status=status, headers=(("Location", "/elsewhere"),))

    with scripted_server(respond) as extender:
        (error,) = post(extender)

    assert isinstance(error, HttpStatusError)
    assert error.status == status
    assert [path for path, _ in extender.requests] == ["/filter"]


@pytest.mark.exhaustive
@pytest.mark.parametrize(
    "reply", [ScriptedReply(hangs=True), ScriptedReply(body=b"x" * 1000, trickles=True)]
)
def test_hanging_or_trickling_response_times_out(reply: ScriptedReply) -> None:
    with scripted_server(lambda *_: reply) as extender:
        (error,) = post(extender, timeout_s=SHORT_S)

    assert isinstance(error, HttpTimeoutError)
    assert str(error) == f'Post "{extender.url}/filter": no response within 0.05 s'


def test_failed_call_does_not_affect_the_others() -> None:
    def respond(_path: str, request: Body) -> ScriptedReply:
        return ScriptedReply(status=500) if request["bad"] else OK

    with scripted_server(respond) as extender:
        responses = post(extender, b'{"bad": true}', b'{"bad": false}')

    assert isinstance(responses[0], HttpStatusError)
    assert responses[1] == b"{}"


def test_truncated_response_is_retried_once() -> None:
    replies = iter([ScriptedReply(body=b'{"a"', is_truncated=True), OK])

    with scripted_server(lambda *_: next(replies)) as extender:
        responses = post(extender)

    assert responses == [b"{}"]


def test_twice_truncated_response_is_an_error() -> None:
    with scripted_server(lambda *_: ScriptedReply(body=b'{"a"', is_truncated=True)) as extender:
        (error,) = post(extender)

    assert isinstance(error, HttpUnreachableError)
    assert len(extender.requests) == 2


@pytest.mark.exhaustive
@pytest.mark.parametrize("is_compressed", [True, False])
def test_oversized_response_is_an_error(*, is_compressed: bool) -> None:
    data = b" " * (3 << 20)
    compressed = ScriptedReply(body=gzip.compress(data), headers=(("Content-Encoding", "gzip"),))

    with scripted_server(
        lambda *_: compressed if is_compressed else ScriptedReply(body=data)
    ) as extender:
        (error,) = post(extender)

    assert isinstance(error, ResponseTooLargeError)
    assert "larger than 1 MiB" in str(error)


def test_invalid_gzip_response_is_an_error() -> None:
    reply = ScriptedReply(body=b"{}", headers=(("Content-Encoding", "gzip"),))

    with scripted_server(lambda *_: reply) as extender:
        (error,) = post(extender)

    assert isinstance(error, HttpUnreachableError)


def test_closed_port_is_reported_with_the_os_message() -> None:
    with scripted_server(lambda *_: OK) as extender:
        pass

    (error,) = post(extender)

    assert isinstance(error, HttpUnreachableError)
    assert str(error) == f'Post "{extender.url}/filter": Connection refused'


@pytest.mark.parametrize("url", ["", "extender/filter", "ftp://h/filter", "http://", "http://[::1"])
def test_invalid_url_is_an_error(url: str) -> None:
    with BatchClient(HttpTarget(url=url)) as client:
        (error,) = client.post_all([b"{}"], timeout_s=LONG_S)

    assert isinstance(error, HttpUnreachableError)
