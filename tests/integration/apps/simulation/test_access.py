"""Simulation authentication, authorization and rate limits."""

import asyncio
import ssl
from pathlib import Path

import msgspec
import pytest
import trustme

from springtide.apps.simulation.access import (
    INVALID_TTL_S,
    REVIEWS_BURST,
    VALID_TTL_S,
    AccessControl,
    AccessDenial,
    SimulationClocks,
    TokenCache,
)
from springtide.apps.simulation.endpoints import ENDPOINTS, FILTER, GET
from springtide.apps.simulation.settings import AccessPolicy
from springtide.edge.cluster import ClusterError, ClusterUnreachableError
from springtide.edge.serving import HttpRequest, HttpResponse, Route
from springtide.runtime.virtual_time import LoopClock
from springtide.runtime.virtual_time import run as run_virtually
from springtide.wire.openapi import Endpoint
from tests.support.harness.simulation_server import CLIENT, SimulationPki, settings_with, simulator
from tests.support.harness.simulation_service import A10, body, fitting_nodes, node, pod

CALL = body(pod(), node("t", A10))
USER = "system:serviceaccount:kube-system:autoscaler"
BEARER = "Authorization: Bearer {}\r\n"


@pytest.mark.real_time
async def test_accepts_a_listed_common_name(tmp_path: Path) -> None:
    async with simulator(tmp_path) as server:
        response = await server.call_json("POST", "/filter-simulation", CALL)

        assert fitting_nodes(response) == ["t"]


@pytest.mark.real_time
async def test_accepts_a_listed_san_and_logs_it_as_the_client(tmp_path: Path) -> None:
    access = AccessPolicy(identities=frozenset({"a.example"}))
    async with simulator(tmp_path, settings=settings_with(access=access)) as server:
        tls = server.pki.client_context("somebody", "b.example", "a.example")
        response = await server.request("POST", "/filter-simulation", CALL, tls=tls)

        assert response.status == 200
        assert server.log.of("simulated")[0]["client"] == "a.example"


@pytest.mark.parametrize(
    "endpoint", [endpoint for endpoint in ENDPOINTS if endpoint.path != "/healthz"]
)
@pytest.mark.real_time
@pytest.mark.exhaustive
async def test_every_endpoint_but_healthz_requires_a_certificate(
    endpoint: Endpoint, tmp_path: Path
) -> None:
    async with simulator(tmp_path) as server:
        anonymous = server.pki.anonymous()
        assert (await server.request("GET", "/healthz", tls=anonymous)).status == 200
        path = endpoint.path.replace("{id}", "x")
        sent = b"{}" if endpoint.body else None
        response = await server.request(endpoint.method, path, sent, tls=anonymous)

        assert response.status == 401
        assert response.headers["www-authenticate"] == "Bearer"
        problem = msgspec.json.decode(response.body)
        message = problem["Error"] if endpoint is FILTER else problem["detail"]
        assert "Present a client certificate" in message


@pytest.mark.real_time
async def test_rejects_an_unlisted_identity_before_reading_the_body(tmp_path: Path) -> None:
    async with simulator(tmp_path) as server:
        unlisted = server.pki.client_context("stranger")
        response = await server.request("POST", "/v1/estimate", CALL, tls=unlisted)
        filtered = await server.request("POST", "/filter-simulation", CALL, tls=unlisted)

        assert response.status == filtered.status == 403
        assert response.headers["content-type"] == "application/problem+json"
        assert msgspec.json.decode(response.body)["detail"].startswith("stranger, stranger.example")
        assert msgspec.json.decode(filtered.body)["Error"].startswith("Denied: stranger")
        assert not server.log.of("simulated")


@pytest.mark.exhaustive
@pytest.mark.parametrize("kind", ["expired", "wrong authority"])
@pytest.mark.real_time
async def test_expired_or_untrusted_certificate_fails_the_handshake(
    kind: str, tmp_path: Path
) -> None:
    async with simulator(tmp_path) as server:
        other = trustme.CA() if kind == "wrong authority" else None
        tls = server.pki.client_context(CLIENT, authority=other, expired=other is None)

        with pytest.raises((ssl.SSLError, ConnectionError, asyncio.IncompleteReadError)):
            await server.request("GET", "/version", tls=tls)
        assert (await server.request("GET", "/version")).status == 200


@pytest.mark.real_time
async def test_renewed_client_ca_applies_to_the_next_handshake(tmp_path: Path) -> None:
    pki = SimulationPki(tmp_path)
    async with simulator(tmp_path, pki=pki) as server:
        renewed = trustme.CA()
        tls = pki.client_context(CLIENT, authority=renewed)
        renewed.cert_pem.write_to_path(pki.files.client_authorities)
        assert server.listeners.certificates.renew()

        assert (await server.request("GET", "/version", tls=tls)).status == 200
        with pytest.raises((ssl.SSLError, ConnectionError, asyncio.IncompleteReadError)):
            await server.request("GET", "/version")


@pytest.mark.real_time
async def test_rate_limit_is_per_client_and_sets_retry_after(tmp_path: Path) -> None:
    access = AccessPolicy(identities=frozenset({CLIENT, "other"}), calls_per_s=0.01, burst=2)
    async with simulator(tmp_path, settings=settings_with(access=access)) as server:
        first = [await server.request("GET", "/version") for _ in range(2)]
        throttled = await server.request("GET", "/version")
        filtered = await server.request("POST", "/filter-simulation", CALL)
        other = await server.request("GET", "/version", tls=server.pki.client_context("other"))

        assert [response.status for response in first] == [200, 200]
        assert throttled.status == 429
        assert 0 < int(throttled.headers["retry-after"]) <= 100
        assert filtered.status == 200
        assert msgspec.json.decode(filtered.body)["Error"].startswith("Overloaded: autoscaler")
        assert "retry-after" in filtered.headers
        assert other.status == 200


class FakeTokenReviews:
    """A TokenReview API that knows one token and counts requests."""

    def __init__(self) -> None:
        self.reviewed: list[str] = []
        self.error: ClusterError | None = None

    async def review(self, token: str) -> str:
        """Return the user."""
        self.reviewed.append(token)
        await asyncio.sleep(0)
        if self.error is not None:
            raise self.error
        return USER if token == "good" else ""


@pytest.mark.exhaustive
@pytest.mark.real_time
async def test_accepts_the_token_of_a_listed_user_and_reviews_it_once(tmp_path: Path) -> None:
    api = FakeTokenReviews()
    settings = settings_with(access=AccessPolicy(identities=frozenset({USER})))
    async with simulator(tmp_path, settings=settings, review=api.review) as server:
        anonymous = server.pki.anonymous()
        good = [
            await server.request("GET", "/version", tls=anonymous, extra=BEARER.format("good"))
            for _ in range(3)
        ]
        bad = await server.request("GET", "/version", tls=anonymous, extra=BEARER.format("bad"))
        none = await server.request("GET", "/version", tls=anonymous)

        assert [response.status for response in good] == [200] * 3
        assert api.reviewed == ["good", "bad"]
        assert bad.status == none.status == 401
        assert b"or send a bearer token" in none.body
        assert not any("good" in str(fields) for _, fields in server.log.events)


@pytest.mark.real_time
async def test_rejects_tokens_when_token_review_is_disabled(tmp_path: Path) -> None:
    async with simulator(tmp_path) as server:
        response = await server.request(
            "GET", "/version", tls=server.pki.anonymous(), extra=BEARER.format("good")
        )

        assert response.status == 401


@pytest.mark.real_time
async def test_token_review_with_an_unreachable_api_server_returns_503(tmp_path: Path) -> None:
    api = FakeTokenReviews()
    api.error = ClusterUnreachableError("The API server is away. Try again.")
    settings = settings_with(access=AccessPolicy(identities=frozenset({USER})))
    async with simulator(tmp_path, settings=settings, review=api.review) as server:
        response = await server.request(
            "GET", "/version", tls=server.pki.anonymous(), extra=BEARER.format("good")
        )

        assert response.status == 503
        assert response.headers["retry-after"] == "1"


@pytest.mark.virtual_time
async def test_cached_token_reviews_expire() -> None:
    api = FakeTokenReviews()
    tokens = TokenCache(api.review, LoopClock())

    assert await tokens.user("good") == await tokens.user("good") == USER
    assert await tokens.user("bad") == await tokens.user("bad") == ""
    assert api.reviewed == ["good", "bad"]
    await asyncio.sleep(INVALID_TTL_S)
    assert await tokens.user("good") == USER
    assert await tokens.user("bad") == ""
    assert api.reviewed == ["good", "bad", "bad"]
    await asyncio.sleep(VALID_TTL_S)
    assert await tokens.user("good") == USER
    assert api.reviewed[3:] == ["good"]


@pytest.mark.virtual_time
async def test_concurrent_requests_with_one_token_share_one_review() -> None:
    api = FakeTokenReviews()
    tokens = TokenCache(api.review, LoopClock())

    users = await asyncio.gather(*(tokens.user("good") for _ in range(16)))

    assert users == [USER] * 16
    assert api.reviewed == ["good"]


@pytest.mark.virtual_time
async def test_reviews_of_unknown_tokens_are_rate_limited() -> None:
    api = FakeTokenReviews()
    tokens = TokenCache(api.review, LoopClock())

    results = [await tokens.user(f"bad-{number}") for number in range(2 * REVIEWS_BURST)]

    assert len(api.reviewed) == REVIEWS_BURST
    assert all(isinstance(result, AccessDenial) for result in results[REVIEWS_BURST:])


class FixedWallClock:
    def __init__(self, unix_s: float) -> None:
        self._unix_s = unix_s

    def unix_s(self) -> float:
        """Return the time."""
        return self._unix_s


@pytest.mark.parametrize(("later_s", "is_allowed"), [(-1.0, True), (0.0, False), (1.0, False)])
def test_rejects_a_certificate_that_expires_on_an_open_connection(
    later_s: float, *, is_allowed: bool
) -> None:
    peer = {"subject": ((("commonName", CLIENT),),), "notAfter": "Jan  1 00:00:00 2030 GMT"}
    clocks = SimulationClocks(LoopClock(), FixedWallClock(1_893_456_000 + later_s))
    guard = AccessControl(AccessPolicy(identities=frozenset({CLIENT})), clocks)
    route = Route(endpoint=GET, answer=unreachable_handler)

    client = run_virtually(guard(route, HttpRequest(path=GET.path, peer=peer)))

    assert (client == CLIENT) is is_allowed
    assert isinstance(client, HttpResponse) is not is_allowed


async def unreachable_handler(_request: HttpRequest) -> HttpResponse:
    raise AssertionError("the guard alone is asked")
