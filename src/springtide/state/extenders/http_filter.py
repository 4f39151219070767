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
    HttpConfigError,
    HttpError,
    HttpStatusError,
    HttpTimeoutError,
    HttpUnreachableError,
    client_context,
)
from springtide.edge.http.batch_client import CONCURRENCY_MAX, BatchClient, HttpTarget
from springtide.engine.placement.extenders import ExtenderFailure, ExtenderQuery, ExtenderResult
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

    configured: ConfiguredExtenders
    bodies: RequestBodyCache
    budget: CallBudget
    clock: Clock
    log: VerboseLogger = NullLogger()


class HttpFilter:
    """The client of one extender. `calls` counts its requests."""

    def __init__(
        self, extender: Extender, client: BatchClient, context: ExtenderCallContext
    ) -> None:
        self.extender = extender
        self.calls = 0
        self._client = client
        self._context = context
        self._breaker = CircuitBreaker(context.clock)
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
        return self._context.configured.is_interested(self.extender, spec)

    def filter(self, queries: Sequence[ExtenderQuery]) -> list[ExtenderResult | ExtenderFailure]:
        """Send the requests, as far as the circuit breaker and the budget allow."""
        budget = self._context.budget
        results: list[ExtenderResult | ExtenderFailure] = []
        while remaining := queries[len(results) :]:
            rejection = self._breaker.rejection or budget.rejection
            if rejection:
                return [*results, *([ExtenderFailure(text=rejection)] * len(remaining))]
            results += self._send_batch(remaining[: budget.calls_left(CONCURRENCY_MAX)])
        return results

    def _send_batch(
        self, queries: Sequence[ExtenderQuery]
    ) -> list[ExtenderResult | ExtenderFailure]:
        """Send one batch concurrently."""
        budget, clock = self._context.budget, self._context.clock
        bodies = [self._body(query) for query in queries]
        is_budget_limited = budget.seconds_left < self._timeout_s
        started_s = clock.monotonic_s()
        outcomes = self._client.post_all(
            bodies, timeout_s=min(self._timeout_s, budget.seconds_left)
        )
        elapsed_s = clock.monotonic_s() - started_s
        budget.spend(seconds=elapsed_s, calls=len(queries))
        log_calls(
            self._context.log, filter_url(self.extender), bodies, outcomes, elapsed_s=elapsed_s
        )
        self.calls += len(queries)
        for outcome in outcomes:
            self._breaker.record(
                is_reached=not isinstance(outcome, HttpUnreachableError | HttpTimeoutError)
            )
        return [
            ExtenderFailure(text=budget.time_exhausted_message)
            if is_budget_limited and isinstance(outcome, HttpTimeoutError)
            else self._to_result(outcome)
            for outcome in outcomes
        ]

    def _body(self, query: ExtenderQuery) -> bytes:
        bodies = self._context.bodies
        pod = bodies.pod(query.extender_key)
        if self.extender.node_cache_capable:
            return wire.request_with_names(pod, query.nodes)
        return wire.request_with_nodes(pod, map(bodies.node, query.nodes))

    def _to_result(self, outcome: bytes | HttpError) -> ExtenderResult | ExtenderFailure:
        match outcome:
            case HttpStatusError(status=status):
                verb, url = self.extender.filter_verb, filter_url(self.extender)
                return ExtenderFailure(
                    text=f"failed {verb} with extender at URL {url}, code {status}"
                )
            case HttpError():
                return ExtenderFailure(text=str(outcome))
            case _:
                return self._parse_response(outcome)

    def _parse_response(self, data: bytes) -> ExtenderResult | ExtenderFailure:
        try:
            result = wire.read_filter_response(data, by_name=self.extender.node_cache_capable)
        except wire.MalformedFilterResponseError as error:
            return ExtenderFailure(text=f'Post "{filter_url(self.extender)}": {error}')
        if result.error:
            return ExtenderFailure(text=result.error, is_reported=True)
        return ExtenderResult(
            kept=result.kept, failed=result.failed, unresolvable=result.unresolvable
        )


def filter_url(extender: Extender) -> str:
    return f"{extender.url_prefix.rstrip('/')}/{extender.filter_verb}"


def http_target(
    index: int, extender: Extender, config: LoadedSchedulerConfig, *, options: ExtenderCallOptions
) -> HttpTarget:
    """Return the connection settings of the extender at `index` in the configuration.

    Raises a document error for invalid or forbidden TLS settings.
    """
    if options.is_strict_tls and skips_verification(extender):
        reason = f"{_UNVERIFIED} --extender-strict-tls forbids this; {_REMEDY}"
        raise config.origin.error(("extenders", index, "enableHTTPS"), reason)
    is_secure = extender.url_prefix.startswith("https://")
    settings = _tls_config(extender)
    try:
        context = client_context(settings) if is_secure or settings.insecure else None
    except HttpConfigError as error:
        path = ("extenders", index, "tlsConfig", error.field)
        raise config.origin.error(path, f"The extender cannot be called: {error.reason}") from error
    return HttpTarget(url=filter_url(extender), tls=context, name=settings.server_name)


def unverified_tls_problem(index: int, config: LoadedSchedulerConfig) -> InputProblem:
    return InputProblem(
        source=config.origin.label,
        object=SCHEDULER_KIND,
        field=f"extenders[{index}].enableHTTPS",
        message=f"{_UNVERIFIED} {_REMEDY[0].upper()}{_REMEDY[1:]}",
    )


_UNVERIFIED = (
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
    log: VerboseLogger,
    url: str,
    bodies: Sequence[bytes],
    outcomes: Sequence[bytes | HttpError],
    *,
    elapsed_s: float,
) -> None:
    """Log each call of a batch, with its bodies at higher verbosity."""
    if not log.hears(LogLevel.REQUEST):
        return
    for body, outcome in zip(bodies, outcomes, strict=True):
        log(
            LogLevel.REQUEST,
            "extender_called",
            url=without_password(url),
            sent_bytes=len(body),
            answer=f"{len(outcome)} bytes"
            if isinstance(outcome, bytes)
            else _error_text(outcome, url),
            round_seconds=round(elapsed_s, 3),
        )
        if log.hears(LogLevel.BODY):
            log(LogLevel.BODY, "extender_request", body=redact_body(body))
            if isinstance(outcome, bytes):
                log(LogLevel.BODY, "extender_answer", body=redact_body(outcome))


def redact_body(body: bytes) -> str:
    """Return a JSON body without the values that may be secret."""
    try:
        return msgspec.json.encode(_redact(msgspec.json.decode(body))).decode()
    except msgspec.DecodeError, UnicodeDecodeError, RecursionError:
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
            return [_redact(item) for item in value]
        case _:
            return value


def _redact_field(name: str, value: Any) -> Any:
    if name == LAST_APPLIED or (name in SECRET_FIELDS and value):
        return REDACTED
    if name in VALUED_FIELDS and isinstance(value, list):
        return [_redact_value(item) for item in value]
    return _redact(value)


def _redact_value(item: Any) -> Any:
    if isinstance(item, dict) and "value" in item:
        return {**item, "value": REDACTED}
    return item
