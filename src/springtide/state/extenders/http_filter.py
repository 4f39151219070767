"""Calls the filter verb of scheduler extenders over HTTP.

Existing pods and nodes are sent as read, and new nodes as templates. A call skipped by the budget
or the circuit breaker counts as a failure. Logged bodies are redacted: environment values, probe
headers, commands and arguments can contain passwords.
"""

from collections.abc import Sequence
from typing import Any, Final

import msgspec
from msgspec.structs import replace

from springtide.base.clock import Clock
from springtide.base.verbosity import LogLevel, NullLogger, VerboseLogger
from springtide.edge.http import (
    CONCURRENCY_MAX,
    BatchClient,
    HttpConfigError,
    HttpError,
    HttpStatusError,
    HttpTarget,
    HttpTimeoutError,
    HttpUnreachableError,
    client_context,
)
from springtide.engine.placement.extenders import ExtenderFailure, ExtenderQuery, ExtenderVerdict
from springtide.model.pod import PodSpec
from springtide.model.problem import InputProblem
from springtide.model.scheduler_config import Extender, ExtenderTLSConfig
from springtide.state.extenders.call_budget import CallBudget, CircuitBreaker, ExtenderCallOptions
from springtide.state.extenders.classification import ConfiguredExtenders
from springtide.state.extenders.request_bodies import RequestBodyCache
from springtide.wire import extender as wire
from springtide.wire.configurations import SCHEDULER_KIND, LoadedSchedulerConfig

REDACTED: Final = "(redacted)"
NOT_JSON: Final = "(not JSON)"
SECRET_FIELDS: Final = frozenset({"args", "command"})
VALUED_FIELDS: Final = frozenset({"env", "httpHeaders"})
LAST_APPLIED: Final = "kubectl.kubernetes.io/last-applied-configuration"

_NANO = 1_000_000_000


class ExtenderCallContext(msgspec.Struct, frozen=True, kw_only=True):
    """State shared by the extender clients of one plan."""

    found: ConfiguredExtenders
    bodies: RequestBodyCache
    budget: CallBudget
    clock: Clock
    tell: VerboseLogger = NullLogger()


class HttpFilter:
    """The client of one extender. `calls` counts its requests."""

    def __init__(
        self, extender: Extender, exchange: BatchClient, caller: ExtenderCallContext
    ) -> None:
        self.extender = extender
        self.calls = 0
        self._exchange = exchange
        self._caller = caller
        self._breaker = CircuitBreaker(caller.clock)
        self._timeout_s = extender.call_timeout.nanoseconds / _NANO

    @property
    def name(self) -> str:
        """Return kube-scheduler's name for the extender, its URL prefix."""
        return self.extender.url_prefix

    @property
    def is_ignorable(self) -> bool:
        """Return whether pods may be placed when the extender fails."""
        return self.extender.ignorable

    def is_interested(self, spec: PodSpec) -> bool:
        """Return whether the extender manages pods with this spec."""
        return self._caller.found.is_interested(self.extender, spec)

    def filter(self, questions: Sequence[ExtenderQuery]) -> list[ExtenderVerdict | ExtenderFailure]:
        """Send the requests, as far as the circuit breaker and the budget allow."""
        budget = self._caller.budget
        results: list[ExtenderVerdict | ExtenderFailure] = []
        while left := questions[len(results) :]:
            rejection = self._breaker.refusal or budget.refusal
            if rejection:
                return [*results, *([ExtenderFailure(text=rejection)] * len(left))]
            results += self._send_batch(left[: budget.calls_left(CONCURRENCY_MAX)])
        return results

    def _send_batch(
        self, questions: Sequence[ExtenderQuery]
    ) -> list[ExtenderVerdict | ExtenderFailure]:
        """Send one batch concurrently."""
        budget, clock = self._caller.budget, self._caller.clock
        bodies = [self._body(question) for question in questions]
        is_short = budget.seconds_left < self._timeout_s
        started_s = clock.monotonic_s()
        outcomes = self._exchange.post_all(
            bodies, timeout_s=min(self._timeout_s, budget.seconds_left)
        )
        took_s = clock.monotonic_s() - started_s
        budget.spend(seconds=took_s, calls=len(questions))
        log_calls(self._caller.tell, filter_url(self.extender), bodies, outcomes, took_s=took_s)
        self.calls += len(questions)
        for outcome in outcomes:
            self._breaker.count(
                is_reached=not isinstance(outcome, HttpUnreachableError | HttpTimeoutError)
            )
        return [
            ExtenderFailure(text=budget.out_of_time)
            if is_short and isinstance(outcome, HttpTimeoutError)
            else self._answer(outcome)
            for outcome in outcomes
        ]

    def _body(self, question: ExtenderQuery) -> bytes:
        bodies = self._caller.bodies
        pod = bodies.pod(question.appearance)
        if self.extender.node_cache_capable:
            return wire.request_with_names(pod, question.nodes)
        return wire.request_with_nodes(pod, map(bodies.node, question.nodes))

    def _answer(self, outcome: bytes | HttpError) -> ExtenderVerdict | ExtenderFailure:
        match outcome:
            case HttpStatusError(status=status):
                verb, url = self.extender.filter_verb, filter_url(self.extender)
                return ExtenderFailure(
                    text=f"failed {verb} with extender at URL {url}, code {status}"
                )
            case HttpError():
                return ExtenderFailure(text=str(outcome))
            case _:
                return self._read(outcome)

    def _read(self, data: bytes) -> ExtenderVerdict | ExtenderFailure:
        try:
            result = wire.read_filter_response(data, by_name=self.extender.node_cache_capable)
        except wire.MalformedFilterResponseError as error:
            return ExtenderFailure(text=f'Post "{filter_url(self.extender)}": {error}')
        if result.error:
            return ExtenderFailure(text=result.error, is_answer=True)
        return ExtenderVerdict(
            kept=result.kept, failed=result.failed, unresolvable=result.unresolvable
        )


def filter_url(extender: Extender) -> str:
    return f"{extender.url_prefix.rstrip('/')}/{extender.filter_verb}"


def http_target(
    index: int, extender: Extender, given: LoadedSchedulerConfig, *, allowed: ExtenderCallOptions
) -> HttpTarget:
    """Return the connection settings of the extender at `index` in the configuration.

    Raises a document error for invalid or forbidden TLS settings.
    """
    if allowed.is_strict_tls and skips_verification(extender):
        reason = f"{_UNCHECKED} --extender-strict-tls forbids this; {_REMEDY}"
        raise given.origin.fault(("extenders", index, "enableHTTPS"), reason)
    is_secure = extender.url_prefix.startswith("https://")
    settings = _tls_config(extender)
    try:
        context = client_context(settings) if is_secure or settings.insecure else None
    except HttpConfigError as error:
        path = ("extenders", index, "tlsConfig", error.field)
        raise given.origin.fault(path, f"The extender cannot be called: {error.why}") from error
    return HttpTarget(url=filter_url(extender), tls=context, name=settings.server_name)


def unverified_tls_problem(index: int, given: LoadedSchedulerConfig) -> InputProblem:
    return InputProblem(
        source=given.origin.label,
        object=SCHEDULER_KIND,
        field=f"extenders[{index}].enableHTTPS",
        message=f"{_UNCHECKED} {_REMEDY[0].upper()}{_REMEDY[1:]}",
    )


_UNCHECKED = (
    "The server's certificate is not verified, as in kube-scheduler, because enableHTTPS is set "
    "without a CA."
)
_REMEDY = "set the CA in tlsConfig (caFile or caData)."


def skips_verification(extender: Extender) -> bool:
    """Return whether the server certificate goes unverified because no CA is set."""
    return (
        extender.enable_https
        and not _has_ca(extender.tls_config)
        and extender.url_prefix.startswith("https://")
    )


def _tls_config(extender: Extender) -> ExtenderTLSConfig:
    settings = extender.tls_config or ExtenderTLSConfig()
    if extender.enable_https and not _has_ca(settings):
        return replace(settings, insecure=True)
    return settings


def _has_ca(settings: ExtenderTLSConfig | None) -> bool:
    return settings is not None and bool(settings.ca_data or settings.ca_file)


def log_calls(
    tell: VerboseLogger,
    url: str,
    bodies: Sequence[bytes],
    outcomes: Sequence[bytes | HttpError],
    *,
    took_s: float,
) -> None:
    """Log each call of a batch, with its bodies at higher verbosity."""
    if not tell.hears(LogLevel.REQUEST):
        return
    for body, outcome in zip(bodies, outcomes, strict=True):
        tell(
            LogLevel.REQUEST,
            "extender_called",
            url=without_password(url),
            sent_bytes=len(body),
            answer=f"{len(outcome)} bytes"
            if isinstance(outcome, bytes)
            else _error_text(outcome, url),
            round_seconds=round(took_s, 3),
        )
        if tell.hears(LogLevel.BODY):
            tell(LogLevel.BODY, "extender_request", body=redact_body(body))
            if isinstance(outcome, bytes):
                tell(LogLevel.BODY, "extender_answer", body=redact_body(outcome))


def redact_body(body: bytes) -> str:
    """Return a JSON body without the values that may be secret."""
    try:
        return msgspec.json.encode(_redact(msgspec.json.decode(body))).decode()
    except (msgspec.DecodeError, UnicodeDecodeError, RecursionError):
        # A body that cannot be parsed cannot be redacted.
        return NOT_JSON


def without_password(url: str) -> str:
    """Remove the user name and password from a URL."""
    scheme, divider, rest = url.partition("://")
    authority, slash, path = rest.partition("/")
    return f"{scheme}{divider}{authority.rpartition('@')[2]}{slash}{path}"


def _error_text(error: HttpError, url: str) -> str:
    return str(error).replace(url, without_password(url))


def _redact(value: Any) -> Any:
    match value:
        case dict():
            return {name: _redact_field(name, inner) for name, inner in value.items()}
        case list():
            return [_redact(each) for each in value]
        case _:
            return value


def _redact_field(name: str, value: Any) -> Any:
    if name == LAST_APPLIED or (name in SECRET_FIELDS and value):
        return REDACTED
    if name in VALUED_FIELDS and isinstance(value, list):
        return [_redact_value(each) for each in value]
    return _redact(value)


def _redact_value(each: Any) -> Any:
    if isinstance(each, dict) and "value" in each:
        return {**each, "value": REDACTED}
    return each
