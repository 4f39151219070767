"""Validates a policy's query result for each scaling direction.

The first failed check makes the value unknown, never zero. Scale-up is more lenient than
scale-down, because a partial sum is still a lower bound on the load.
"""

from collections.abc import Iterator
from decimal import Decimal
from enum import StrEnum
from typing import TypeAlias, assert_never

import msgspec

from springtide.replicas.engine.queries import HEARTBEAT
from springtide.replicas.engine.rows import QueryRows, rows_of, total
from springtide.replicas.model.policy import MetricPolicy, MultiSeriesMode, Validity
from springtide.replicas.model.query_result import (
    HttpFailed,
    QueryRejected,
    QueryResult,
    QuerySucceeded,
    Unreachable,
    Unreadable,
)


class UnknownReason(StrEnum):
    """Values of the `reason` label of `hpa_policy_unknown_total`."""

    TRANSPORT = "transport"
    HTTP = "http"
    API = "api"
    PARSE = "parse"
    NO_DATA = "no_data"
    AMBIGUOUS = "ambiguous"
    NAN = "nan"
    NEGATIVE = "negative"
    BOUNDS = "bounds"
    STALE = "stale"
    CLOCK = "clock"
    COVERAGE = "coverage"
    WARNING = "warning"
    ZERO = "zero"


class ScaleDirection(StrEnum):
    UP = "up"
    DOWN = "down"


class UnknownValue(msgspec.Struct, frozen=True):
    """`detail` is the HTTP status or Prometheus error type."""

    reason: UnknownReason
    message: str
    detail: str = ""

    @property
    def label(self) -> str:
        """The reason as a metric label value."""
        return f"{self.reason}_{self.detail}" if self.detail else str(self.reason)


PolicyValue: TypeAlias = Decimal | UnknownValue


class PartialTotal(msgspec.Struct, frozen=True, kw_only=True):
    """A valid total that lacks the load of `missing` serving members."""

    known: Decimal
    missing: int


class PolicyValues(msgspec.Struct, frozen=True, kw_only=True):
    """`partial` is set if `down` is unknown only because some members report no load."""

    up: PolicyValue
    down: PolicyValue
    partial: PartialTotal | None = None


class ValidityContext(msgspec.Struct, frozen=True, kw_only=True, gc=False):
    """The local time, the result's age, and the number of members that should report.

    `selector` and `instance_label` are named in messages. `members_idle` of the expected members do
    not serve, so a scale-up does not wait for their samples.
    """

    now_ms: int
    members_expected: int
    received_ago_ms: int = 0
    received_ago_max_ms: int = 370_000
    selector: str = ""
    instance_label: str = "service_instance_id"
    members_idle: int = 0


def validate_result(
    policy: MetricPolicy, result: QueryResult, context: ValidityContext
) -> PolicyValues:
    if not isinstance(result, QuerySucceeded):
        error = _query_failure(result)
        return PolicyValues(up=error, down=error)
    rows = rows_of(result, policy.reduction)
    fresh = rows
    if rows.fresh_values:
        # Collectors repeat a dead member's last sample. The other members still justify a scale-up.
        fresh = msgspec.structs.replace(rows, values=rows.fresh_values, age_s=Decimal(0))
    up = _validate(policy, fresh, context, ScaleDirection.UP)
    down = _validate(policy, rows, context, ScaleDirection.DOWN)
    if isinstance(up, UnknownValue) or not isinstance(down, UnknownValue):
        return PolicyValues(up=up, down=down)
    return PolicyValues(up=up, down=down, partial=_partial_total(policy, rows, context))


def _partial_total(
    policy: MetricPolicy, rows: QueryRows, context: ValidityContext
) -> PartialTotal | None:
    of_any_members = msgspec.structs.replace(context, members_expected=0)
    known = _validate(policy, rows, of_any_members, ScaleDirection.DOWN)
    if isinstance(known, UnknownValue) or rows.count is None or not rows.count.is_finite():
        return None
    return PartialTotal(known=known, missing=context.members_expected - int(rows.count))


def is_retryable(value: PolicyValue) -> bool:
    """Return whether the error is transient and warrants an early retry."""
    if not isinstance(value, UnknownValue):
        return False
    if value.reason is UnknownReason.API:
        return value.detail in {"timeout", "canceled", "unavailable", "internal", "not_found"}
    return value.reason in {UnknownReason.TRANSPORT, UnknownReason.HTTP}


def _query_failure(result: QueryRejected | HttpFailed | Unreadable | Unreachable) -> UnknownValue:
    match result:
        case Unreachable(why=why):
            return UnknownValue(UnknownReason.TRANSPORT, f"The Prometheus request failed: {why}.")
        case HttpFailed(status=status):
            text = (
                f"The server returned HTTP {status} without a Prometheus response; check the URL."
            )
            return UnknownValue(UnknownReason.HTTP, text, str(status))
        case QueryRejected(kind=kind, message=message):
            return UnknownValue(
                UnknownReason.API, f"Prometheus rejected the query: {message}.", kind
            )
        case Unreadable(why=why):
            return UnknownValue(UnknownReason.PARSE, f"The response cannot be read: {why}.")
        case _:
            assert_never(result)


def _value(policy: MetricPolicy, rows: QueryRows, context: ValidityContext) -> PolicyValue:
    values = rows.values
    if not values:
        if policy.validity.is_empty_zero:
            return Decimal(0)
        message = (
            f"No series matches {context.selector or policy.name}. A member exports no load while it "
            "cannot read it, as when its server's page is late; see the problems in each member's "
            "status. Otherwise check the metric's name, and that the scrape configuration adds any "
            "of these labels that the application does not export."
        )
        return UnknownValue(UnknownReason.NO_DATA, message)
    if len(values) > 1 and policy.multi is MultiSeriesMode.ERROR:
        message = f"Expected one total, got {len(values)} series; aggregate them."
        return UnknownValue(UnknownReason.AMBIGUOUS, message)
    if not all(value.is_finite() for value in values):
        return UnknownValue(UnknownReason.NAN, "The value is not a finite number.")
    return total(values) if policy.multi is MultiSeriesMode.SUM else max(values)


def _validate(
    policy: MetricPolicy, rows: QueryRows, context: ValidityContext, direction: ScaleDirection
) -> PolicyValue:
    value = _value(policy, rows, context)
    if isinstance(value, UnknownValue):
        return value
    problems = (
        *_check_range(policy.validity, value),
        *_check_freshness(policy, rows, context),
        *_check_coverage(policy, rows, context, direction),
        *_check_zero(policy.validity, value),
    )
    return problems[0] if problems else value


def _check_range(validity: Validity, value: Decimal) -> Iterator[UnknownValue]:
    minimum, maximum = (
        None if bound is None else Decimal(str(bound))
        for bound in (validity.value_min, validity.value_max)
    )
    if value < 0:
        yield UnknownValue(UnknownReason.NEGATIVE, f"The total is negative ({value}).")
    if (minimum is not None and value < minimum) or (maximum is not None and value > maximum):
        yield UnknownValue(
            UnknownReason.BOUNDS, f"The total {value} is outside valueMin and valueMax."
        )


def _check_freshness(
    policy: MetricPolicy, rows: QueryRows, context: ValidityContext
) -> Iterator[UnknownValue]:
    age_s = rows.age_s
    is_missing = age_s is None and rows.count is not None and policy.checks_age
    if is_missing or (age_s is not None and not _is_fresh(age_s, policy.validity)):
        age = "unknown" if age_s is None else f"{age_s:f} s"
        message = f"The age of the oldest member data is {age}; the limit is"
        yield UnknownValue(
            UnknownReason.STALE, f"{message} {policy.validity.data_age_max_ms / 1000:g} s."
        )
    if context.received_ago_ms > context.received_ago_max_ms:
        ago_s = context.received_ago_ms / 1000
        yield UnknownValue(UnknownReason.STALE, f"The last result is {ago_s:g} s old.")
    skew_ms = abs(rows.at_ms - context.now_ms) if rows.at_ms is not None else 0
    if skew_ms > policy.validity.clock_skew_max_ms:
        message = (
            f"The local and Prometheus clocks are {skew_ms / 1000:g} s apart; synchronize them."
        )
        yield UnknownValue(UnknownReason.CLOCK, message)


def _is_fresh(age_s: Decimal, validity: Validity) -> bool:
    return age_s.is_finite() and age_s * 1000 <= validity.data_age_max_ms


def _check_coverage(
    policy: MetricPolicy, rows: QueryRows, context: ValidityContext, direction: ScaleDirection
) -> Iterator[UnknownValue]:
    validity, is_up = policy.validity, direction is ScaleDirection.UP
    if rows.missing is not None:
        if rows.missing and not is_up:
            yield UnknownValue(UnknownReason.COVERAGE, rows.missing)
        return
    permille = validity.coverage_up_permille if is_up else validity.coverage_down_permille
    expected = context.members_expected
    if is_up and expected:
        expected = max(expected - context.members_idle, 1)
    needed = -(-permille * expected // 1000)
    count = rows.count if rows.count is not None and rows.count.is_finite() else Decimal(0)
    # Without count and age all members are dead, and the value is a leftover.
    has_no_members = rows.count is None and rows.age_s is None and policy.checks_age
    if policy.checks_coverage and (count < needed or has_no_members):
        message = f"{count} of {expected} members report; {needed} are needed."
        yield UnknownValue(UnknownReason.COVERAGE, f"{message} {_counted_by(policy, context)}")
    if not is_up and policy.never_scales_down:
        message = (
            "The query's total may lack members; set coverageQuery, or validity.sparse to scale "
            "down on a partial total."
        )
        yield UnknownValue(UnknownReason.COVERAGE, message)
    warnings_block = validity.do_warnings_block_up if is_up else validity.do_warnings_block_down
    if rows.warnings and warnings_block:
        message = f"Prometheus warns that data may be missing: {rows.warnings[0]}."
        yield UnknownValue(UnknownReason.WARNING, message)


def _counted_by(policy: MetricPolicy, context: ValidityContext) -> str:
    if policy.query:
        return f"They are counted by {policy.coverage_query}."
    series = context.selector or policy.name
    if policy.has_heartbeat:
        series += f" and {HEARTBEAT}"
    return (
        f"They are counted by the label {context.instance_label} (metrics.instanceLabel) of "
        f"{series}."
    )


def _check_zero(validity: Validity, value: Decimal) -> Iterator[UnknownValue]:
    if value == 0 and validity.is_zero_unknown:
        yield UnknownValue(
            UnknownReason.ZERO, "The total is zero, which this policy treats as unknown."
        )
