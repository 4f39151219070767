"""How requests are answered: within their time, counted, and told once, whoever answers them.

What is told is who asked, about which pod and how many nodes, what came of it and how long it took. What
pods and nodes say of themselves is never told.
"""

import asyncio
from collections.abc import Awaitable, Callable
from typing import Final

import msgspec
from msgspec.structs import replace

from springtide.apps.simulation import endpoints
from springtide.apps.simulation.access import retry_after
from springtide.apps.simulation.metrics import SimulationMetrics
from springtide.apps.simulation.sessions import (
    AUTH_UNAVAILABLE,
    BODY_TOO_LARGE,
    BODY_TOO_SLOW,
    DEADLINE,
    DENIED,
    ENCODED,
    INTERNAL,
    INVALID,
    OVERLOADED,
    UNAUTHENTICATED,
    ProblemType,
    RequestStats,
    filter_failure,
    problem_response,
)
from springtide.apps.simulation.sessions import ServiceResponse as Answer
from springtide.apps.simulation.settings import SimulationServerLimits
from springtide.apps.simulation.work_queues import RETRY_S, QueueFullError
from springtide.base.clock import Clock
from springtide.base.durations import SECOND_NS, MalformedDurationError, parse_duration_ns
from springtide.base.errors import SpringtideError
from springtide.edge.json_log import Log
from springtide.edge.serving import BodyLimits, HttpRequest, HttpResponse, Route
from springtide.edge.serving.probes import HealthCheck
from springtide.wire.openapi import Endpoint
from springtide.wire.simulation import ErrorClass

PROBLEM_TYPES: Final = {
    kind.status: kind
    for kind in (
        INVALID, UNAUTHENTICATED, DENIED, BODY_TOO_SLOW, BODY_TOO_LARGE, ENCODED, OVERLOADED, INTERNAL, AUTH_UNAVAILABLE,
        DEADLINE,
    )
}  # fmt: skip
"""Problems by the status that means them."""
ERROR_CLASSES: Final = {
    400: ErrorClass.MALFORMED,
    401: ErrorClass.DENIED,
    403: ErrorClass.DENIED,
    408: ErrorClass.DEADLINE_EXCEEDED,
    413: ErrorClass.TOO_LARGE,
    415: ErrorClass.INVALID,
    429: ErrorClass.OVERLOADED,
    503: ErrorClass.OVERLOADED,
    504: ErrorClass.DEADLINE_EXCEEDED,
}
"""What filter calls call the same."""
AUTH_STATUSES: Final = (401, 403, 503)
"""Who may not call is told so by the status as well: no scheduler is meant to go on by such an answer."""

RecordOutcome = Callable[[str], None]
"""Counts an outcome."""

ServiceHandler = Callable[[HttpRequest], Awaitable[Answer]]
ErrorFormatter = Callable[[str, int, RecordOutcome], HttpResponse]
"""Words a refusal from what is wrong and the status that it means, and counts it."""

NO_STATS: Final = RequestStats()
SMALL_BODY_BYTES: Final = 1 << 16
"""Calls that say no more than which change they are."""


def as_problem(why: str, status: int, count: RecordOutcome) -> HttpResponse:
    """Return the refusal of a call, as a problem."""
    kind: ProblemType = PROBLEM_TYPES.get(status, INTERNAL)
    count(kind.name)
    return to_http_response(problem_response(kind, why))


def as_filter_result(why: str, status: int, count: RecordOutcome) -> HttpResponse:
    """Return the refusal of a filter call, in the body of an answer to it."""
    kind = ERROR_CLASSES.get(status)
    if kind is None:
        return as_problem(why, status, count)
    count(kind)
    code = status if status in AUTH_STATUSES else 200
    return HttpResponse(body=b"".join(filter_failure(kind, why).pieces), status=code)


def to_http_response(answer: Answer) -> HttpResponse:
    """Return an answer as it is sent."""
    return HttpResponse(body=answer.body, status=answer.status, content_type=answer.content_type)


class InvalidHeaderError(SpringtideError):
    """What is said beside the body makes no sense."""


class SimulationReadiness(msgspec.Struct, frozen=True, kw_only=True):
    """Whether everything is known that answers depend on: calls wait for `whole`, probes see the checks."""

    whole: asyncio.Event
    checks: Callable[[], tuple[HealthCheck, ...]]


class RequestMiddleware:
    """Makes routes of what answers."""

    def __init__(
        self,
        limits: SimulationServerLimits,
        clock: Clock,
        *,
        readiness: SimulationReadiness,
        figures: SimulationMetrics,
        log: Log,
    ) -> None:
        self._limits = limits
        self._clock = clock
        self._readiness = readiness
        self._figures = figures
        self._log = log

    def route(
        self,
        endpoint: Endpoint,
        work: ServiceHandler,
        word: ErrorFormatter = as_problem,
        *,
        is_small: bool = False,
    ) -> Route:
        """Return the route of a call."""

        async def answer(asked: HttpRequest) -> HttpResponse:
            return await self._answered(endpoint, asked, work, word)

        def refuse(why: str, status: int) -> HttpResponse:
            return word(why, status, lambda outcome: self._refused(endpoint, outcome, why))

        size = SMALL_BODY_BYTES if is_small else self._limits.body_bytes
        limits = BodyLimits(size_max=size, time_s_max=self._limits.body_s)
        return Route(
            endpoint=endpoint,
            answer=answer,
            limits=None if endpoint.body is None else limits,
            refuse=refuse,
            crowded=lambda why, _: _with_retry_after(refuse(why, 429)),
        )

    async def _answered(
        self, endpoint: Endpoint, asked: HttpRequest, work: ServiceHandler, word: ErrorFormatter
    ) -> HttpResponse:
        begun_s = self._clock.monotonic_s()

        def tell(outcome: str, tally: RequestStats = NO_STATS) -> None:
            took_s = self._clock.monotonic_s() - begun_s
            self._tell(endpoint, asked, outcome, tally, took_s)

        try:
            timeout_s = self._timeout_s(asked)
        except InvalidHeaderError as fault:
            return word(str(fault), 400, tell)
        try:
            async with asyncio.timeout(timeout_s):
                await self._readiness.whole.wait()
                made = await work(asked)
        except QueueFullError as fault:
            return _with_retry_after(word(str(fault), 429, tell))
        except TimeoutError:
            why = f"the answer took longer than {timeout_s:g} s; ask about less, or wait longer."
            return word(why, 504, tell)
        tell(made.outcome, made.tally)
        return to_http_response(made)

    def _timeout_s(self, asked: HttpRequest) -> float:
        """Return how long the call may take: as long as we let it, or less if the caller says so."""
        text = asked.header(endpoints.TIMEOUT)
        if not text:
            return self._limits.request_s
        try:
            wanted_s = float(text) if text.isdecimal() else parse_duration_ns(text) / SECOND_NS
        except MalformedDurationError as fault:
            raise InvalidHeaderError(
                f"X-Request-Timeout: {fault}; write it like 500ms or 3s."
            ) from fault
        if wanted_s <= 0:
            raise InvalidHeaderError(f"X-Request-Timeout: {text} is no time at all; write more.")
        return min(wanted_s, self._limits.request_s)

    def _tell(
        self,
        endpoint: Endpoint,
        asked: HttpRequest,
        outcome: str,
        tally: RequestStats,
        took_s: float,
    ) -> None:
        is_stateless = endpoint is endpoints.FILTER
        self._figures.answered(
            endpoint.path, outcome, took_s=took_s, tally=tally, is_stateless=is_stateless
        )
        self._log(
            "simulated",
            client=asked.client,
            method=endpoint.method,
            endpoint=endpoint.path,
            session=asked.values.get("id", ""),
            pod=tally.pod,
            pods=tally.pods,
            nodes=tally.nodes,
            outcome=outcome,
            took_ms=round(took_s * 1e3, 3),
        )

    def _refused(self, endpoint: Endpoint, outcome: str, why: str) -> None:
        self._figures.refused(endpoint.path, outcome)
        self._log(
            "refused", method=endpoint.method, endpoint=endpoint.path, outcome=outcome, message=why
        )

    def page(
        self, endpoint: Endpoint, answer: Callable[[HttpRequest], Awaitable[HttpResponse]]
    ) -> Route:
        """Return the route of a page, which is neither timed nor told."""

        def refuse(why: str, status: int) -> HttpResponse:
            return as_problem(why, status, lambda outcome: self._refused(endpoint, outcome, why))

        return Route(endpoint=endpoint, answer=answer, refuse=refuse)


def _with_retry_after(reply: HttpResponse) -> HttpResponse:
    return replace(reply, headers=(*reply.headers, retry_after(RETRY_S)))
