"""Whether the answer for a policy may count: its value for each direction, or why it is unknown.

An unknown is never a zero. The first thing that is wrong is the verdict. Growing takes more than
shrinking does: a sum of which parts are missing is still the least that the load can be.
"""

from collections.abc import Iterator
from decimal import Decimal
from enum import StrEnum
from typing import TypeAlias, assert_never

import msgspec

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
    """Why a metric may not count, spelt as in the label `reason` of `hpa_policy_unknown_total`."""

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
    """Which way a value would move the replicas."""

    UP = "up"
    DOWN = "down"


class UnknownValue(msgspec.Struct, frozen=True):
    """A value that may not count; `detail` is the status or the kind of a fault of Prometheus."""

    reason: UnknownReason
    words: str
    detail: str = ""

    @property
    def label(self) -> str:
        """Return the reason as metrics carry it."""
        return f"{self.reason}_{self.detail}" if self.detail else str(self.reason)


PolicyValue: TypeAlias = Decimal | UnknownValue


class PolicyValues(msgspec.Struct, frozen=True, kw_only=True):
    """What one answer says for growing and for shrinking."""

    up: PolicyValue
    down: PolicyValue


class ValidityContext(msgspec.Struct, frozen=True, kw_only=True, gc=False):
    """What is known beside the answer: our clock, how long ago it came, and who should report."""

    now_ms: int
    members_expected: int
    received_ago_ms: int = 0
    received_ago_max_ms: int = 370_000


def validate_result(
    policy: MetricPolicy, answer: QueryResult, circumstance: ValidityContext
) -> PolicyValues:
    """Return the value for each direction, or why there is none."""
    if not isinstance(answer, QuerySucceeded):
        fault = _query_failure(answer)
        return PolicyValues(up=fault, down=fault)
    rows = rows_of(answer, policy.reduction)
    fresh = rows
    if rows.fresh_values:
        # Collectors repeat a dead member's last sample. The other members still justify a scale-up.
        fresh = msgspec.structs.replace(rows, values=rows.fresh_values, age_s=Decimal(0))
    return PolicyValues(
        up=_validate(policy, fresh, circumstance, ScaleDirection.UP),
        down=_validate(policy, rows, circumstance, ScaleDirection.DOWN),
    )


def is_retryable(verdict: PolicyValue) -> bool:
    """Return whether to ask again after the short interval, as the fault may pass by itself."""
    if not isinstance(verdict, UnknownValue):
        return False
    if verdict.reason is UnknownReason.API:
        return verdict.detail in {"timeout", "canceled", "unavailable", "internal", "not_found"}
    return verdict.reason in {UnknownReason.TRANSPORT, UnknownReason.HTTP}


def _query_failure(answer: QueryRejected | HttpFailed | Unreadable | Unreachable) -> UnknownValue:
    match answer:
        case Unreachable(why=why):
            return UnknownValue(UnknownReason.TRANSPORT, f"Prometheus could not be asked: {why}.")
        case HttpFailed(status=status):
            words = f"What answers in Prometheus' place says HTTP {status}; check its address."
            return UnknownValue(UnknownReason.HTTP, words, str(status))
        case QueryRejected(kind=kind, message=message):
            return UnknownValue(
                UnknownReason.API, f"Prometheus refuses the query: {message}.", kind
            )
        case Unreadable(why=why):
            return UnknownValue(UnknownReason.PARSE, f"The answer cannot be read: {why}.")
        case _:
            assert_never(answer)


def _value(policy: MetricPolicy, rows: QueryRows) -> PolicyValue:
    values = rows.values
    if not values:
        if policy.validity.is_empty_zero:
            return Decimal(0)
        return UnknownValue(UnknownReason.NO_DATA, "No series matches; check the metric's name.")
    if len(values) > 1 and policy.multi is MultiSeriesMode.ERROR:
        words = f"{len(values)} series match where one total belongs; aggregate them."
        return UnknownValue(UnknownReason.AMBIGUOUS, words)
    if not all(each.is_finite() for each in values):
        return UnknownValue(UnknownReason.NAN, "The value is no number.")
    return total(values) if policy.multi is MultiSeriesMode.SUM else max(values)


def _validate(
    policy: MetricPolicy, rows: QueryRows, circumstance: ValidityContext, direction: ScaleDirection
) -> PolicyValue:
    value = _value(policy, rows)
    if isinstance(value, UnknownValue):
        return value
    doubts = (
        *_check_range(policy.validity, value),
        *_check_freshness(policy, rows, circumstance),
        *_check_coverage(policy, rows, circumstance, direction),
        *_check_zero(policy.validity, value),
    )
    return doubts[0] if doubts else value


def _check_range(validity: Validity, value: Decimal) -> Iterator[UnknownValue]:
    least, most = (
        None if each is None else Decimal(str(each))
        for each in (validity.value_min, validity.value_max)
    )
    if value < 0:
        yield UnknownValue(UnknownReason.NEGATIVE, f"The total is {value}, below zero.")
    if (least is not None and value < least) or (most is not None and value > most):
        yield UnknownValue(
            UnknownReason.BOUNDS, f"The total {value} is out of the bounds set for it."
        )


def _check_freshness(
    policy: MetricPolicy, rows: QueryRows, circumstance: ValidityContext
) -> Iterator[UnknownValue]:
    age_s = rows.age_s
    is_missing = age_s is None and rows.count is not None and policy.is_aged
    if is_missing or (age_s is not None and not _is_fresh(age_s, policy.validity)):
        told = "unknown" if age_s is None else f"{age_s:f} s"
        words = f"The oldest member's data has an age of {told}; allowed are"
        yield UnknownValue(
            UnknownReason.STALE, f"{words} {policy.validity.data_age_max_ms / 1000:g} s."
        )
    if circumstance.received_ago_ms > circumstance.received_ago_max_ms:
        ago_s = circumstance.received_ago_ms / 1000
        yield UnknownValue(UnknownReason.STALE, f"The answer came {ago_s:g} s ago.")
    skew_ms = abs(rows.at_ms - circumstance.now_ms) if rows.at_ms is not None else 0
    if skew_ms > policy.validity.clock_skew_max_ms:
        words = f"Prometheus' clock and ours are {skew_ms / 1000:g} s apart; set them."
        yield UnknownValue(UnknownReason.CLOCK, words)


def _is_fresh(age_s: Decimal, validity: Validity) -> bool:
    return age_s.is_finite() and age_s * 1000 <= validity.data_age_max_ms


def _check_coverage(
    policy: MetricPolicy, rows: QueryRows, circumstance: ValidityContext, direction: ScaleDirection
) -> Iterator[UnknownValue]:
    validity, is_up = policy.validity, direction is ScaleDirection.UP
    permille = validity.coverage_up_permille if is_up else validity.coverage_down_permille
    needed = -(-permille * circumstance.members_expected // 1000)
    count = rows.count if rows.count is not None and rows.count.is_finite() else Decimal(0)
    # Where neither count nor age is there, everybody has died, and the value is what they left.
    has_nobody = rows.count is None and rows.age_s is None and policy.is_aged
    if policy.is_counted and (count < needed or has_nobody):
        words = f"{count} of {circumstance.members_expected} members report; {needed} are needed."
        yield UnknownValue(UnknownReason.COVERAGE, words)
    do_block = validity.do_warnings_block_up if is_up else validity.do_warnings_block_down
    if rows.warnings and do_block:
        words = f"Prometheus warns that parts may be missing: {rows.warnings[0]}."
        yield UnknownValue(UnknownReason.WARNING, words)


def _check_zero(validity: Validity, value: Decimal) -> Iterator[UnknownValue]:
    if value == 0 and validity.is_zero_unknown:
        yield UnknownValue(UnknownReason.ZERO, "The total is zero, which living members never use.")
