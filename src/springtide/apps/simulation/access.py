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
    calendar: WallClock


class AccessDenial(msgspec.Struct, frozen=True, kw_only=True):
    """The message and HTTP status of a rejected request."""

    why: str
    status: int
    retry_s: float | None = None


class TokenCache:
    """A TTL cache of TokenReview results."""

    def __init__(self, review: ReviewToken, clock: Clock) -> None:
        self._review = review
        self._clock = clock
        self._rates = RateLimiter(per_s=REVIEWS_PER_S, burst=REVIEWS_BURST)
        self._known: OrderedDict[bytes, tuple[str, float]] = OrderedDict()
        self._pending_reviews: dict[bytes, asyncio.Future[str]] = {}

    async def user(self, token: str) -> str | AccessDenial:
        """Return the token's user, or an empty string if it is invalid."""
        key = hashlib.sha256(token.encode()).digest()
        known = self._known.get(key)
        if known is not None and known[1] > self._clock.monotonic_s():
            return known[0]
        if key not in self._pending_reviews:
            wait_s = self._rates.wait_s("", self._clock.monotonic_s())
            if wait_s:
                why = "Too many unknown tokens are being reviewed. Retry later."
                return AccessDenial(why=why, status=HTTPStatus.SERVICE_UNAVAILABLE, retry_s=wait_s)
        try:
            return await self._review_token(key, token)
        except ClusterError as error:
            return AccessDenial(why=str(error), status=HTTPStatus.SERVICE_UNAVAILABLE, retry_s=1.0)

    async def _review_token(self, key: bytes, token: str) -> str:
        """Review a token; concurrent lookups share one request."""
        pending = self._pending_reviews.get(key)
        if pending is None:
            pending = asyncio.ensure_future(self._review(token))
            self._pending_reviews[key] = pending
            pending.add_done_callback(lambda done: self._remember(key, done))
        return await asyncio.shield(pending)

    def _remember(self, key: bytes, done: asyncio.Future[str]) -> None:
        del self._pending_reviews[key]
        if done.cancelled() or done.exception() is not None:
            return
        user = done.result()
        lasts_s = VALID_TTL_S if user else INVALID_TTL_S
        self._known[key] = user, self._clock.monotonic_s() + lasts_s
        self._known.move_to_end(key)
        if len(self._known) > TOKENS_MAX:
            self._known.popitem(last=False)


class AccessControl:
    """The request guard: admits allowlisted clients within their rate limits."""

    def __init__(
        self, access: AccessPolicy, times: SimulationClocks, *, review: ReviewToken | None = None
    ) -> None:
        clock = times.clock
        self._access = access
        self._clock = clock
        self._wall_clock = times.calendar
        self._tokens = None if review is None else TokenCache(review, clock)
        self._rates = RateLimiter(per_s=access.calls_per_s, burst=access.burst)

    async def __call__(self, route: Route, asked: HttpRequest) -> str | HttpResponse:
        """Return the client's name, or the rejection."""
        return "" if route.endpoint.is_public else await self.authorize(route, asked)

    async def authorize(self, route: Route, asked: HttpRequest) -> str | HttpResponse:
        """Return the client's name, or the rejection, even for a public endpoint."""
        client = await self._client(asked)
        if isinstance(client, AccessDenial):
            return _denial_response(route, client)
        wait_s = self._rates.wait_s(client, self._clock.monotonic_s())
        if wait_s:
            why = (
                f"{client} exceeded its rate limit: retry in {wait_s:.2f} s, or raise "
                "limits.callsPerSecond."
            )
            return _denial_response(
                route, AccessDenial(why=why, status=HTTPStatus.TOO_MANY_REQUESTS, retry_s=wait_s)
            )
        return client

    async def _client(self, asked: HttpRequest) -> str | AccessDenial:
        names: list[str] = []
        if asked.peer:
            # The certificate was verified at the handshake and may have expired since.
            if is_expired(asked.peer, self._wall_clock.unix_s()):
                return AccessDenial(why=EXPIRED, status=HTTPStatus.UNAUTHORIZED)
            names = list(certificate_names(asked.peer))
        elif self._tokens is not None and (token := _token(asked)):
            user = await self._tokens.user(token)
            if isinstance(user, AccessDenial):
                return user
            if not user:
                return AccessDenial(
                    why="The API server rejected the bearer token.",
                    status=HTTPStatus.UNAUTHORIZED,
                )
            names = [user]
        if not names:
            how = ALTERNATIVE if self._tokens is not None else ""
            return AccessDenial(why=f"{NO_CERTIFICATE}{how}.", status=HTTPStatus.UNAUTHORIZED)
        listed = next((each for each in names if each in self._access.identities), None)
        if listed is None:
            why = f"{', '.join(names)} is not authorized; add the identity to {self._access.field}."
            return AccessDenial(why=why, status=HTTPStatus.FORBIDDEN)
        return listed


def certificate_names(peer: Mapping[str, Any]) -> Iterator[str]:
    """Yield a verified certificate's common names, then its SANs."""
    for part in peer.get("subject", ()):
        yield from (value for key, value in part if key == "commonName")
    yield from (str(value) for _, value in peer.get("subjectAltName", ()))


def is_expired(peer: Mapping[str, Any], unix_s: float) -> bool:
    return ssl.cert_time_to_seconds(peer["notAfter"]) <= unix_s


def _token(asked: HttpRequest) -> str:
    header = asked.header("authorization")
    if header[: len(BEARER)].lower() != BEARER or len(header) > TOKEN_BYTES_MAX:
        return ""
    return header[len(BEARER) :].strip()


def _denial_response(route: Route, denial: AccessDenial) -> HttpResponse:
    reply = route.refuse(denial.why, denial.status)
    headers = reply.headers
    if denial.status == HTTPStatus.UNAUTHORIZED:
        headers = (*headers, (b"www-authenticate", b"Bearer"))
    if denial.retry_s is not None:
        headers = (*headers, retry_after(denial.retry_s))
    return replace(reply, headers=headers)


def retry_after(seconds: float) -> tuple[bytes, bytes]:
    """Return a `Retry-After` header, rounded up to whole seconds."""
    return b"retry-after", str(max(1, math.ceil(seconds))).encode()
