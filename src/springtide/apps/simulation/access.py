"""Authentication, authorization and rate limiting, by client certificate or token.

A certificate takes precedence. The client's first allowlisted name is its identity for sessions and
rate limits. TokenReview results are cached briefly, keyed by the token's digest.
"""

import asyncio
import hashlib
import math
import ssl
from collections import OrderedDict
from collections.abc import Awaitable, Callable, Iterator, Mapping
from http import HTTPStatus
from typing import Any, Final

import msgspec
from msgspec.structs import replace

from springtide.apps.simulation.rate_limit import RateLimiter
from springtide.apps.simulation.settings import AccessPolicy
from springtide.base.clock import Clock, WallClock
from springtide.edge.cluster import ClusterError
from springtide.edge.serving import HttpRequest, HttpResponse, Route

VALID_TTL_S: Final = 60.0
"""Cache lifetime of a valid token."""
INVALID_TTL_S: Final = 10.0
"""Cache lifetime of an invalid token."""
TOKENS_MAX: Final = 1024
"""Cache size."""
TOKEN_BYTES_MAX: Final = 16 << 10
REVIEWS_PER_S: Final = 20.0
REVIEWS_BURST: Final = 40
"""TokenReviews are the only API requests that unauthenticated clients can trigger."""
BEARER: Final = "bearer "

NO_CERTIFICATE: Final = (
    "Authentication is required. Present a client certificate signed by a trusted CA"
)
EXPIRED: Final = "The client certificate has expired. Reconnect with a valid one."
ALTERNATIVE: Final = ", or send a bearer token"


ReviewToken = Callable[[str], Awaitable[str]]
"""Returns a token's user, or an empty string if it is invalid. Raises `ClusterError`."""


class SimulationClocks(msgspec.Struct, frozen=True):
    clock: Clock
    wall_clock: WallClock


class AccessDenial(msgspec.Struct, frozen=True, kw_only=True):
    """The message and HTTP status of a rejected request."""

    message: str
    status: int
    retry_s: float | None = None


class TokenCache:
    """A TTL cache of TokenReview results."""

    def __init__(self, review: ReviewToken, clock: Clock) -> None:
        self._review = review
        self._clock = clock
        self._limiter = RateLimiter(per_s=REVIEWS_PER_S, burst=REVIEWS_BURST)
        self._cache: OrderedDict[bytes, tuple[str, float]] = OrderedDict()
        self._pending_reviews: dict[bytes, asyncio.Future[str]] = {}

    async def user(self, token: str) -> str | AccessDenial:
        """Return the token's user, or an empty string if it is invalid."""
        key = hashlib.sha256(token.encode()).digest()
        cached = self._cache.get(key)
        if cached is not None and cached[1] > self._clock.monotonic_s():
            return cached[0]
        if key not in self._pending_reviews:
            wait_s = self._limiter.wait_s("", self._clock.monotonic_s())
            if wait_s:
                message = "Too many unknown tokens are being reviewed. Retry later."
                return AccessDenial(
                    message=message, status=HTTPStatus.SERVICE_UNAVAILABLE, retry_s=wait_s
                )
        try:
            return await self._review_token(key, token)
        except ClusterError as error:
            return AccessDenial(
                message=str(error), status=HTTPStatus.SERVICE_UNAVAILABLE, retry_s=1.0
            )

    async def _review_token(self, key: bytes, token: str) -> str:
        """Review a token; concurrent lookups share one request."""
        pending = self._pending_reviews.get(key)
        if pending is None:
            pending = asyncio.ensure_future(self._review(token))
            self._pending_reviews[key] = pending
            pending.add_done_callback(lambda done: self._store(key, done))
        return await asyncio.shield(pending)

    def _store(self, key: bytes, done: asyncio.Future[str]) -> None:
        del self._pending_reviews[key]
        if done.cancelled() or done.exception() is not None:
            return
        user = done.result()
        ttl_s = VALID_TTL_S if user else INVALID_TTL_S
        self._cache[key] = user, self._clock.monotonic_s() + ttl_s
        self._cache.move_to_end(key)
        if len(self._cache) > TOKENS_MAX:
            self._cache.popitem(last=False)


class AccessControl:
    """The request guard: admits allowlisted clients within their rate limits."""

    def __init__(
        self, access: AccessPolicy, clocks: SimulationClocks, *, review: ReviewToken | None = None
    ) -> None:
        clock = clocks.clock
        self._access = access
        self._clock = clock
        self._wall_clock = clocks.wall_clock
        self._tokens = None if review is None else TokenCache(review, clock)
        self._limiter = RateLimiter(per_s=access.calls_per_s, burst=access.burst)

    async def __call__(self, route: Route, request: HttpRequest) -> str | HttpResponse:
        """Return the client's name, or the rejection."""
        return "" if route.endpoint.is_public else await self.authorize(route, request)

    async def authorize(self, route: Route, request: HttpRequest) -> str | HttpResponse:
        """Return the client's name, or the rejection, even for a public endpoint."""
        client = await self._client(request)
        if isinstance(client, AccessDenial):
            return _denial_response(route, client)
        wait_s = self._limiter.wait_s(client, self._clock.monotonic_s())
        if wait_s:
            message = (
                f"{client} exceeded its rate limit: retry in {wait_s:.2f} s, or raise "
                "limits.callsPerSecond."
            )
            return _denial_response(
                route,
                AccessDenial(message=message, status=HTTPStatus.TOO_MANY_REQUESTS, retry_s=wait_s),
            )
        return client

    async def _client(self, request: HttpRequest) -> str | AccessDenial:
        names: list[str] = []
        if request.peer:
            # The certificate was verified at the handshake and may have expired since.
            if is_expired(request.peer, self._wall_clock.unix_s()):
                return AccessDenial(message=EXPIRED, status=HTTPStatus.UNAUTHORIZED)
            names = list(certificate_names(request.peer))
        elif self._tokens is not None and (token := _token(request)):
            user = await self._tokens.user(token)
            if isinstance(user, AccessDenial):
                return user
            if not user:
                return AccessDenial(
                    message="The API server rejected the bearer token.",
                    status=HTTPStatus.UNAUTHORIZED,
                )
            names = [user]
        if not names:
            hint = ALTERNATIVE if self._tokens is not None else ""
            return AccessDenial(message=f"{NO_CERTIFICATE}{hint}.", status=HTTPStatus.UNAUTHORIZED)
        identity = next((name for name in names if name in self._access.identities), None)
        if identity is None:
            message = (
                f"{', '.join(names)} is not authorized; add the identity to {self._access.field}."
            )
            return AccessDenial(message=message, status=HTTPStatus.FORBIDDEN)
        return identity


def certificate_names(peer: Mapping[str, Any]) -> Iterator[str]:
    """Yield a verified certificate's common names, then its SANs."""
    for part in peer.get("subject", ()):
        yield from (value for key, value in part if key == "commonName")
    yield from (str(value) for _, value in peer.get("subjectAltName", ()))


def is_expired(peer: Mapping[str, Any], unix_s: float) -> bool:
    return ssl.cert_time_to_seconds(peer["notAfter"]) <= unix_s


def _token(request: HttpRequest) -> str:
    header = request.header("authorization")
    if header[: len(BEARER)].lower() != BEARER or len(header) > TOKEN_BYTES_MAX:
        return ""
    return header[len(BEARER) :].strip()


def _denial_response(route: Route, denial: AccessDenial) -> HttpResponse:
    response = route.refuse(denial.message, denial.status)
    headers = response.headers
    if denial.status == HTTPStatus.UNAUTHORIZED:
        headers = (*headers, (b"www-authenticate", b"Bearer"))
    if denial.retry_s is not None:
        headers = (*headers, retry_after(denial.retry_s))
    return replace(response, headers=headers)


def retry_after(seconds: float) -> tuple[bytes, bytes]:
    """Return a `Retry-After` header, rounded up to whole seconds."""
    return b"retry-after", str(max(1, math.ceil(seconds))).encode()
