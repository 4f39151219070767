"""When a request is repeated because its response has `Retry-After`."""

import asyncio

import pytest

from springtide.edge.cluster.leadership import repeat_writes_while
from springtide.edge.kube.retry_after import LONG_WAIT_S, RETRIES_MAX, send_honouring_retry_after
from springtide.edge.kube.transport import ApiRequest, ApiResponse
from tests.support.fakes.kube_api import status
from tests.support.fakes.object_store import ApiStatusError

pytestmark = pytest.mark.virtual_time
WRITE_S = 30


def reply(code, retry_after="", body=b""):
    return ApiResponse(status=code, body=body, retry_after=retry_after)


async def send(method, *replies):
    """Return the status that the caller sees, and when each try was sent."""
    now_s, left, sent_s = asyncio.get_running_loop().time, list(replies), []
    started_s = now_s()

    async def send_once(_request):
        sent_s.append(round(now_s() - started_s))
        return left.pop(0) if left else reply(200)

    request = ApiRequest(method=method, path="/")
    response = await send_honouring_retry_after(send_once, request, write_s_max=WRITE_S)
    return response.status, sent_s


@pytest.mark.parametrize("method", ["GET", "POST", "PUT", "PATCH", "DELETE"])
@pytest.mark.parametrize("code", [429, 500, 503])
async def test_a_request_is_repeated_after_the_time_that_the_server_names(method, code):
    assert await send(method, reply(code, "2"), reply(code, "1")) == (200, [0, 2, 3])


async def test_the_time_may_be_in_the_body():
    body = b'{"details":{"retryAfterSeconds":3}}'

    assert await send("POST", reply(429, body=body)) == (200, [0, 3])


@pytest.mark.parametrize(
    "response", [reply(429), reply(500), reply(409, "1"), reply(429, f"{LONG_WAIT_S:.0f}")]
)
async def test_other_responses_are_returned_at_once(response):
    assert await send("GET", response) == (response.status, [0])


async def test_an_eviction_that_a_budget_refuses_is_not_repeated():
    refusal = status(ApiStatusError(429, "TooManyRequests", "no", cause="DisruptionBudget"))

    assert await send("POST", reply(429, "10", refusal.body)) == (429, [0])


async def test_the_retries_are_bounded():
    assert await send("GET", *[reply(429, "1")] * 20) == (429, list(range(RETRIES_MAX + 1)))


@pytest.mark.parametrize(
    ("method", "outcome"), [("PATCH", (429, [0, 20])), ("GET", (200, [0, 20, 40]))]
)
async def test_only_a_read_is_repeated_after_the_request_timeout(method, outcome):
    assert await send(method, *[reply(429, "20")] * 2) == outcome


@pytest.mark.parametrize(("last", "seen"), [(409, 504), (429, 504), (201, 201)])
async def test_a_write_that_may_have_taken_effect_is_not_reported_as_refused(last, seen):
    assert await send("POST", reply(504, "1"), reply(last)) == (seen, [0, 1])


@pytest.mark.parametrize(
    ("method", "outcome"), [("POST", (429, [0, 1])), ("GET", (200, [0, 1, 6]))]
)
async def test_a_write_is_not_repeated_once_leadership_is_lost_during_the_wait(method, outcome):
    now_s = asyncio.get_running_loop().time
    lost_s = now_s() + 3

    with repeat_writes_while(lambda: now_s() < lost_s):
        task = asyncio.create_task(send(method, reply(429, "1"), reply(429, "5")))

    assert await task == outcome
