"""A command's lists overlap, and stay within what the API server lets through."""

import asyncio
import gzip
import json

import pytest

from springtide.edge.cluster.errors import GoneError
from springtide.edge.kube import ApiBackoff, ConnectionOptions, connect
from springtide.edge.kube.pagination import iter_bodies, list_pages
from springtide.edge.kube.read_ahead import reading_ahead
from springtide.edge.kube.request_limit import CONCURRENCY_MAX, RequestLimit
from springtide.edge.kube.transport import START_BYTES, ApiRequest, ApiResponse
from springtide.wire.k8s.api_resources import PODS
from tests.support.fakes.clock import FirstRng
from tests.support.fakes.list_server import ListReply, api_server, kubeconfig

BACKOFF = ApiBackoff(rng=FirstRng())
PAGES = 6


class SlowPages:
    """Sends the start of each page after a second, and the rest after another."""

    def __init__(self, *, expires_at=None, has_token_first=True):
        self.requested, self.in_flight = [], 0
        self._expires_at, self._has_token_first = expires_at, has_token_first

    async def send(self, request):
        number = int(dict(request.query).get("continue", 0))
        self.requested.append(number)
        self.in_flight += 1
        try:
            await asyncio.sleep(1)
            if number == self._expires_at:
                self._expires_at = None
                return ApiResponse(status=410, body=b"")
            body = self._page(number)
            if request.start:
                request.start.set_result(body)
            await asyncio.sleep(1)
            return ApiResponse(status=200, body=body)
        finally:
            self.in_flight -= 1

    def _page(self, number):
        metadata = {"continue": str(number + 1)} if number + 1 < PAGES else {}
        item = {"metadata": {"continue": "99"}, "number": number}
        page = {"kind": "PodList", "metadata": metadata, "items": [item]}
        text = json.dumps(page, separators=(",", ":"), sort_keys=not self._has_token_first)
        return text.encode()


async def numbers(server):
    async with reading_ahead(server.send) as get:
        pages = await list_pages(get, PODS, backoff=BACKOFF)
    return [json.loads(page)["items"][0]["number"] for page in pages]


@pytest.mark.virtual_time
@pytest.mark.parametrize(("has_token_first", "seconds"), [(True, 2 + PAGES), (False, 2 * PAGES)])
async def test_the_next_page_is_requested_once_its_token_has_arrived(has_token_first, seconds):
    server, now_s = SlowPages(has_token_first=has_token_first), asyncio.get_running_loop().time
    started_s = now_s()

    assert await numbers(server) == server.requested == list(range(PAGES))
    assert now_s() - started_s == pytest.approx(seconds)


@pytest.mark.virtual_time
async def test_an_expired_page_that_was_read_ahead_restarts_the_list():
    assert await numbers(SlowPages(expires_at=3)) == list(range(PAGES))


@pytest.mark.virtual_time
async def test_an_expired_page_fails_only_after_those_before_it():
    pages = []
    with pytest.raises(GoneError):  # noqa: PT012
        async with reading_ahead(SlowPages(expires_at=3).send) as get:
            async for page in iter_bodies(get, PODS, "v1", backoff=BACKOFF):
                pages.append(page)

    assert len(pages) == 3


@pytest.mark.virtual_time
async def test_a_cancelled_list_leaves_no_request_behind():
    server = SlowPages()

    with pytest.raises(TimeoutError):
        await asyncio.wait_for(numbers(server), 3.5)

    assert (server.requested, server.in_flight) == ([0, 1, 2], 0)


@pytest.mark.real_time
@pytest.mark.parametrize("is_compressed", [False, True])
async def test_a_request_gets_the_start_of_its_response(tmp_path, is_compressed):
    body = bytes(range(256)) * 10
    compressed = ListReply(body=gzip.compress(body), headers=(("Content-Encoding", "gzip"),))
    start = asyncio.get_running_loop().create_future()
    with api_server() as server:
        server.scripted["/page"] = [compressed if is_compressed else ListReply(body=body)]
        options = ConnectionOptions(kubeconfig=kubeconfig(tmp_path / "config", server.url))
        async with await connect(options) as connection:
            response = await connection.send(ApiRequest(method="GET", path="/page", start=start))

    assert (start.result(), response.body) == (body[:START_BYTES], body)


class PriorityLevel:
    """Rejects the requests that exceed its seats."""

    def __init__(self, seats):
        self.rejected, self.tries_s, self.peak = 0, {}, 0
        self._seats, self._taken = seats, 0

    async def try_once(self, request):
        self.tries_s.setdefault(request.path, []).append(asyncio.get_running_loop().time())
        if self._taken == self._seats:
            self.rejected += 1
            await asyncio.sleep(0.01)
            return ApiResponse(status=429, body=b"", retry_after="2")
        self._taken += 1
        self.peak = max(self.peak, self._taken)
        await asyncio.sleep(0.1)
        self._taken -= 1
        return ApiResponse(status=200, body=b"")


@pytest.mark.virtual_time
@pytest.mark.parametrize("seats", [1, 3, 100])
async def test_requests_shrink_to_the_seats_and_wait_as_they_are_told(seats):
    level = PriorityLevel(seats)
    limit = RequestLimit(level)

    responses = await asyncio.gather(*(limit.get(f"/{number}", ()) for number in range(80)))

    assert {response.status for response in responses} == {200}
    assert level.peak == min(seats, CONCURRENCY_MAX)
    assert level.rejected == CONCURRENCY_MAX - level.peak
    assert all(times[1] - times[0] >= 2 for times in level.tries_s.values() if times[1:])
