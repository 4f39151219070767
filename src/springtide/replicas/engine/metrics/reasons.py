"""Reasons why a metric has no value."""

from enum import StrEnum

import msgspec


class MetricReason(StrEnum):
    UNKNOWN_METRIC = "UnknownMetric"
    MALFORMED_SELECTOR = "MalformedSelector"
    UNBOUND_SELECTOR = "UnboundSelector"
    NO_SAMPLES = "NoSamples"
    STALE_SAMPLES = "StaleSamples"
    NO_VALID_SAMPLES = "NoValidSamples"
    BELOW_LEAST = "BelowLeast"
    OUT_OF_RANGE = "OutOfRange"
    AMBIGUOUS_SERIES = "AmbiguousSeries"
    MEMBERS_MISSING = "MembersMissing"
    BEYOND_WORKLOAD = "BeyondWorkload"
    WORKLOAD_UNKNOWN = "WorkloadUnknown"
    PARTIAL_ANSWER = "PartialAnswer"
    SOURCE_UNAVAILABLE = "SourceUnavailable"


_BAD_REQUEST = 400
_NOT_FOUND = 404
_UNAVAILABLE = 503
_CODES = {
    MetricReason.MALFORMED_SELECTOR: _BAD_REQUEST,
    MetricReason.UNBOUND_SELECTOR: _BAD_REQUEST,
    MetricReason.UNKNOWN_METRIC: _NOT_FOUND,
    MetricReason.NO_SAMPLES: _NOT_FOUND,
}


class MetricRejection(msgspec.Struct, frozen=True, kw_only=True):
    """`message` must not reveal queries or addresses."""

    reason: MetricReason
    message: str

    @property
    def code(self) -> int:
        """The HTTP status code. The HPA holds on any of them."""
        return _CODES.get(self.reason, _UNAVAILABLE)
