"""Aggregates one workload's samples into a metric value.

Stale and non-numeric samples are dropped, never treated as zero. Duplicate scrapes do not affect a
maximum.
"""

from collections.abc import Sequence
from decimal import ROUND_CEILING, Decimal, InvalidOperation
from typing import Final

from springtide.replicas.engine.metrics.reasons import MetricReason, MetricRejection
from springtide.replicas.engine.metrics.records import (
    Aggregator,
    LabeledSample,
    MetricDefinition,
    MetricResult,
    MetricRole,
    WorkloadCounts,
)
from springtide.replicas.engine.metrics.request import MetricRequest
from springtide.replicas.engine.metrics.table import EMPTY, SampleTable

VALUE_MAX: Final = Decimal(9_200_000_000_000_000)
"""The HPA represents values as milli-units in an int64."""
EXCESS_S_MAX: Final = 120.0
SURGE_MAX: Final = 1
"""Tolerated excess of the index over the replica count, for a pod in transition."""

_ParsedSample = tuple[Decimal, LabeledSample]


def evaluate_metric(
    metric: MetricDefinition,
    asked: MetricRequest,
    table: SampleTable,
    *,
    now_s: float,
    workload: WorkloadCounts | None = None,
) -> MetricResult | MetricRejection:
    """Return the value or a rejection. `now_s` uses the same clock as `table.seen_s`."""
    rejection = _check_table(metric, table, now_s)
    if rejection is not None:
        return rejection
    samples = [
        sample for sample in table.samples.get(asked.place, EMPTY) if asked.matches(sample.labels)
    ]
    if not samples:
        return MetricRejection(
            reason=MetricReason.NO_SAMPLES,
            message=f"There are no samples of {metric.name} for {_subject(asked)}. Check the "
            "selector, and that the pods export the metric.",
        )
    elapsed_s = now_s - table.seen_s
    fresh = [
        sample for sample in samples if table.unix_s - sample.unix_s + elapsed_s <= metric.age_s_max
    ]
    if not fresh:
        return MetricRejection(
            reason=MetricReason.STALE_SAMPLES,
            message=f"All samples of {metric.name} for {_subject(asked)} are older than "
            f"{metric.age_s_max:g} s. Check that its pods run and are scraped.",
        )
    return _evaluate_samples(metric, asked, _numbers(fresh), workload)


def count_members(metric: MetricDefinition, parsed: Sequence[_ParsedSample]) -> int:
    return len({sample.labels.get(metric.member_label, "") for _, sample in parsed})


def _check_table(
    metric: MetricDefinition, table: SampleTable, now_s: float
) -> MetricRejection | None:
    if now_s - table.seen_s > metric.hold_s:
        return MetricRejection(
            reason=MetricReason.SOURCE_UNAVAILABLE,
            message=f"No query for {metric.name} has succeeded for more than {metric.hold_s:g} s. "
            "Check the adapter's log and its Prometheus URL.",
        )
    if not table.is_unambiguous:
        return MetricRejection(
            reason=MetricReason.AMBIGUOUS_SERIES,
            message=f"{metric.name} exists under several names: {', '.join(table.names)}. Set "
            "`series` in the adapter's configuration.",
        )
    if table.is_partial:
        return MetricRejection(
            reason=MetricReason.PARTIAL_ANSWER,
            message=f"The samples of {metric.name} may be incomplete. Check the adapter's log.",
        )
    return None


def _numbers(samples: Sequence[LabeledSample]) -> list[_ParsedSample]:
    parsed = [(_number(sample.text), sample) for sample in samples]
    return [(number, sample) for number, sample in parsed if number is not None]


def _number(text: str) -> Decimal | None:
    """Parse a finite, non-negative number, or return None."""
    try:
        number = Decimal(text)
    except InvalidOperation:
        return None
    return number if number.is_finite() and number >= 0 else None


def _evaluate_samples(
    metric: MetricDefinition,
    request: MetricRequest,
    parsed: Sequence[_ParsedSample],
    workload: WorkloadCounts | None,
) -> MetricResult | MetricRejection:
    if not parsed:
        return MetricRejection(
            reason=MetricReason.NO_VALID_SAMPLES,
            message=f"No sample of {metric.name} for {_subject(request)} is a non-negative number.",
        )
    value = _aggregate(metric.aggregator, [number for number, _ in parsed])
    if workload is not None and workload.recorded is not None:
        value = max(value, Decimal(workload.recorded))
    if metric.is_whole:
        value = value.to_integral_value(ROUND_CEILING)
    rejection = _check_bounds(metric, request, value)
    if rejection is None and metric.checks_members:
        rejection = _check_against_workload(metric, request, parsed, value, workload)
    if rejection is not None:
        return rejection
    return MetricResult(value=value, unix_s=min(sample.unix_s for _, sample in parsed))


def _aggregate(aggregator: Aggregator, numbers: Sequence[Decimal]) -> Decimal:
    match aggregator:
        case Aggregator.MAX:
            return max(numbers)
        case Aggregator.MIN:
            return min(numbers)
        case Aggregator.SUM:
            return sum(numbers, Decimal(0))


def _check_bounds(
    metric: MetricDefinition, request: MetricRequest, value: Decimal
) -> MetricRejection | None:
    if value > VALUE_MAX:
        return MetricRejection(
            reason=MetricReason.OUT_OF_RANGE,
            message=f"{metric.name} for {_subject(request)} is too large for an HPA.",
        )
    if metric.role is MetricRole.EXPECTED and value < 1:
        return MetricRejection(
            reason=MetricReason.BELOW_LEAST,
            message=f"{metric.name} for {_subject(request)} is {value}; a replica count must be "
            "at least 1.",
        )
    return None


def _check_against_workload(
    metric: MetricDefinition,
    request: MetricRequest,
    parsed: Sequence[_ParsedSample],
    value: Decimal,
    workload: WorkloadCounts | None,
) -> MetricRejection | None:
    if workload is None:
        return MetricRejection(
            reason=MetricReason.WORKLOAD_UNKNOWN,
            message=f"The member count of {_subject(request)} is unknown. Check its name and "
            "kind, and the adapter's RBAC permissions.",
        )
    reporting = count_members(metric, parsed)
    if reporting < workload.members and workload.recorded is None:
        return MetricRejection(
            reason=MetricReason.MEMBERS_MISSING,
            message=f"Only {reporting} of {workload.members} members of {_subject(request)} report "
            f"{metric.name}. Check that all its pods are scraped.",
        )
    if value > workload.replicas + SURGE_MAX and workload.beyond_s > EXCESS_S_MAX:
        return MetricRejection(
            reason=MetricReason.BEYOND_WORKLOAD,
            message=f"{metric.name} for {_subject(request)} is {value}, well above its "
            f"{workload.replicas} replicas. Check that indexes account for "
            "spec.ordinals.start.",
        )
    return None


def _subject(request: MetricRequest) -> str:
    return "/".join((request.namespace, *request.place[-1:]))
