"""Paginated lists: continuation, restarts, API versions and retries."""

import asyncio
from collections.abc import Callable, Sequence

import msgspec
import pytest

from springtide.edge.cluster.errors import (
    ApiServerError,
    ClusterError,
    ConnectionLostError,
    ForbiddenError,
    MalformedApiResponseError,
    NotServedError,
    ThrottledError,
)
from springtide.edge.kube.pagination import PAGE_BYTES, PAGE_OBJECTS_MAX, RESTARTS_MAX, list_pages
from springtide.edge.kube.retry import TRIES_MAX, ApiBackoff
from springtide.edge.kube.transport import ApiResponse, Query
from springtide.wire.k8s.api_resources import RESOURCES, ApiResource
from springtide.wire.k8s.kinds import CLAIM_VERSIONS
from tests.support.fakes.clock import FirstRng
from tests.support.fakes.list_server import (
    PATHS,
    ApiServer,
    ListReply,
    ListRequest,
    Object,
    api_server,
    status,
)

PODS = PATHS["Pod"]
GONE = status(410, "The provided continue parameter is too old")


def pods(count: int) -> list[Object]:
    return [{"kind": "Pod", "metadata": {"name": f"pod-{number}"}} for number in range(count)]


def resource(kind: str) -> ApiResource:
    return next(candidate for candidate in RESOURCES if candidate.kind == kind)


class RecordedSleep:
    """Records the delays instead of sleeping."""

    def __init__(self) -> None:
        self.delays: list[float] = []

    async def __call__(self, seconds: float) -> None:
        self.delays.append(seconds)


def fetch_pages(
    server: ApiServer, kind: str = "Pod", sleep: RecordedSleep | None = None
) -> list[bytes]:
    """List a kind by calling the server's handler directly, without a connection."""

    async def get(path: str, query: Query) -> ApiResponse:
        reply = server.reply(ListRequest(path=path, query=dict(query), headers={}))
        if reply.aborts:
            raise ConnectionLostError("cut")
        retry_after = dict(reply.headers).get("Retry-After", "")
        return ApiResponse(status=reply.status, body=reply.body, retry_after=retry_after)

    backoff = ApiBackoff(rng=FirstRng(), pause=sleep or RecordedSleep())
    return asyncio.run(list_pages(get, resource(kind), backoff=backoff))


def names(pages: Sequence[bytes]) -> list[str]:
    return [
        item["metadata"]["name"] for page in pages for item in msgspec.json.decode(page)["items"]
    ]


def test_long_list_is_paginated() -> None:
    with api_server(pods(7), page_size=3) as server:
        pages = fetch_pages(server)

    assert names(pages) == [f"pod-{number}" for number in range(7)]
    assert [request.query.get("continue") for request in server.requests] == [None, "3", "6"]


@pytest.mark.parametrize(
    ("page_bytes", "limit"),
    [(1 << 10, PAGE_OBJECTS_MAX), (PAGE_BYTES // 4, 2000), (2 * PAGE_BYTES, 500)],
)
def test_later_pages_grow_as_far_as_their_objects_are_small(page_bytes, limit) -> None:
    page = b'{"kind": "PodList", "metadata": {"continue": "0"}}'.ljust(page_bytes)
    with api_server() as server:
        server.scripted[PODS] = [ListReply(body=page)]
        fetch_pages(server)

    assert [request.query["limit"] for request in server.requests] == ["500", str(limit)]


def test_expired_continue_token_restarts_the_list() -> None:
    with api_server(pods(7), page_size=3) as server:
        first = server.reply(ListRequest(path=PODS, query={"limit": "500"}, headers={}))
        server.requests.clear()
        server.scripted[PODS] = [first, GONE]

        pages = fetch_pages(server)

    assert names(pages) == [f"pod-{number}" for number in range(7)]
    assert [request.query.get("continue") for request in server.requests] == [
        None,
        "3",
        None,
        "3",
        "6",
    ]


def test_repeatedly_expired_list_falls_back_to_one_request() -> None:
    with api_server(pods(7), page_size=3) as server:
        server.scripted[PODS] = [GONE] * (1 + RESTARTS_MAX)

        pages = fetch_pages(server)

    assert names(pages) == [f"pod-{number}" for number in range(7)]
    assert "limit" not in server.requests[-1].query
    assert len(pages) == 1


def test_uses_the_first_served_api_version() -> None:
    claims = resource("ResourceClaim")
    with api_server() as server:
        kind, objects = server.lists.pop(claims.path("v1"))
        server.lists[claims.path("v1beta1")] = (kind, objects)

        pages = fetch_pages(server, "ResourceClaim")

    assert len(pages) == 1
    assert [item.path for item in server.requests] == [claims.path(item) for item in CLAIM_VERSIONS]


def test_config_maps_are_listed_with_the_hami_label_selector() -> None:
    with api_server() as server:
        fetch_pages(server, "ConfigMap")

    assert server.requests[0].query["labelSelector"] == "app.kubernetes.io/component=hami-scheduler"


@pytest.mark.parametrize(
    ("reply", "delay_s"),
    [
        (status(429), 0.25),
        (status(500, "etcdserver: request timed out"), 0.25),
        (msgspec.structs.replace(GONE, aborts=True), 0.25),
    ],
)
def test_transient_errors_are_retried_after_a_delay(reply: object, delay_s: float) -> None:
    sleep = RecordedSleep()
    with api_server(pods(1)) as server:
        server.scripted[PODS] = [reply]  # type: ignore[list-item]  # parametrised

        pages = fetch_pages(server, sleep=sleep)

    assert names(pages) == ["pod-0"]
    assert sleep.delays == [delay_s]


def test_backoff_doubles_until_the_retry_limit() -> None:
    sleep = RecordedSleep()
    with api_server(pods(1)) as server:
        server.scripted[PODS] = [status(500, "no leader")] * TRIES_MAX

        with pytest.raises(ApiServerError, match="code 500: no leader"):
            fetch_pages(server, sleep=sleep)

    assert server.count(PODS) == TRIES_MAX
    assert sleep.delays == [0.25, 0.5, 1.0, 2.0]


def test_a_retry_after_that_the_transport_gave_up_on_is_not_waited_for_again() -> None:
    sleep = RecordedSleep()
    with api_server(pods(1)) as server:
        server.scripted[PODS] = [status(429, retry_after="1")]

        with pytest.raises(ThrottledError):
            fetch_pages(server, sleep=sleep)

    assert sleep.delays == []


@pytest.mark.parametrize(
    ("code", "error"),
    [
        (401, ForbiddenError),
        (403, ForbiddenError),
        (404, NotServedError),
        (302, MalformedApiResponseError),
    ],
)
def test_permanent_errors_are_not_retried(code: int, error: type[ClusterError]) -> None:
    with api_server() as server:
        server.scripted[PODS] = [status(code, "because")]

        with pytest.raises(error):
            fetch_pages(server)

    assert server.count(PODS) == 1


BODIES: list[Callable[[], bytes]] = [
    lambda: b"<html>",
    lambda: b"[]",
    lambda: b'{"kind":"Status","items":[]}',
    lambda: b'{"kind":"PodList","items":[',
]


@pytest.mark.parametrize("body", BODIES)
def test_rejects_a_response_that_is_not_a_list(body: Callable[[], bytes]) -> None:
    with api_server() as server:
        server.scripted[PODS] = [msgspec.structs.replace(status(200), body=body())]

        with pytest.raises(
            MalformedApiResponseError, match="Check that the kubeconfig points to an API server"
        ):
            fetch_pages(server)


def test_rejects_a_repeated_continue_token() -> None:
    page = b'{"kind":"PodList","metadata":{"continue":"3"},"items":[]}'
    with api_server() as server:
        server.scripted[PODS] = [msgspec.structs.replace(status(200), body=page)] * 3

        with pytest.raises(MalformedApiResponseError, match="repeated continue token"):
            fetch_pages(server)
