"""Scaling policies: a metric with its query, thresholds and validity rules."""

from enum import StrEnum
from typing import Final

import msgspec

LOAD_METRIC: Final = "hpa_inflight_requests"
"""The load that a sidecar counts."""


class MatchOperator(StrEnum):
    EQUAL = "="
    NOT_EQUAL = "!="
    REGEX = "=~"
    NOT_REGEX = "!~"


class LabelMatcher(msgspec.Struct, frozen=True, kw_only=True):
    """A PromQL label matcher."""

    label: str
    value: str
    operator: MatchOperator = MatchOperator.EQUAL


class MetricKind(StrEnum):
    GAUGE = "gauge"
    COUNTER = "counter"


class AggregationOperator(StrEnum):
    """PromQL aggregation operators."""

    NONE = "none"
    SUM = "sum"
    AVG = "avg"
    COUNT = "count"
    MIN = "min"
    MAX = "max"
    COUNT_VALUES = "count_values"
    TOPK = "topk"
    BOTTOMK = "bottomk"


class Aggregation(msgspec.Struct, frozen=True, kw_only=True):
    operator: AggregationOperator = AggregationOperator.NONE
    by: tuple[str, ...] = ()
    without: tuple[str, ...] = ()
    k: int = 0
    value_label: str = ""


class RangeFunction(StrEnum):
    """PromQL range functions."""

    RATE = "rate"
    IRATE = "irate"
    INCREASE = "increase"
    AVG = "avg_over_time"
    MIN = "min_over_time"
    MAX = "max_over_time"
    SUM = "sum_over_time"
    COUNT = "count_over_time"
    LAST = "last_over_time"


class RangeCall(msgspec.Struct, frozen=True, gc=False):
    function: RangeFunction
    range_s: int


class MultiSeriesMode(StrEnum):
    """How to handle a result with several series."""

    ERROR = "error"
    MAX = "max"
    SUM = "sum"


class Reduction(StrEnum):
    """How to reduce a series with several samples."""

    LAST = "last"
    FIRST = "first"
    SUM = "sum"
    AVG = "avg"
    MIN = "min"
    MAX = "max"


class Semantics(StrEnum):
    """The declared meaning of the query's value."""

    UNSAID = ""
    TOTAL = "total"


class Validity(msgspec.Struct, frozen=True, kw_only=True):
    """Conditions for using a value. Coverage is in permille of the expected members."""

    data_age_max_ms: int = 60_000
    clock_skew_max_ms: int = 30_000
    coverage_up_permille: int = 500
    coverage_down_permille: int = 1000
    value_min: float | None = None
    value_max: float | None = None
    is_empty_zero: bool = False
    is_zero_unknown: bool = False
    do_warnings_block_up: bool = False
    do_warnings_block_down: bool = True
    is_sparse: bool = False


class PolicyFallback(msgspec.Struct, frozen=True, kw_only=True, gc=False):
    """The count to use after `failures` consecutive failures; 0 disables it."""

    replicas: int = 0
    failures: int = 3


class MetricPolicy(msgspec.Struct, frozen=True, kw_only=True):
    """A metric to scale by. Zero disables a threshold, step limit or window."""

    name: str
    unit: str = ""
    kind: MetricKind = MetricKind.GAUGE
    aggregation: Aggregation = Aggregation()
    functions: tuple[RangeCall, ...] = ()
    selectors: tuple[LabelMatcher, ...] = ()
    without_selectors: tuple[str, ...] = ()
    query: str = ""
    coverage_query: str = ""
    age_query: str = ""
    has_heartbeat: bool = True
    up_per_replica: float = 0
    down_per_replica: float = 0
    step_up_max: int = 0
    step_down_max: int = 0
    window_up_ms: int = 0
    window_down_ms: int = 0
    is_required: bool = True
    semantics: Semantics = Semantics.UNSAID
    multi: MultiSeriesMode = MultiSeriesMode.ERROR
    reduction: Reduction = Reduction.LAST
    validity: Validity = Validity()
    fallback: PolicyFallback = PolicyFallback()
    has_exact_names: bool = False

    @property
    def checks_coverage(self) -> bool:
        """Whether coverage can be checked; a custom query needs `coverage_query`."""
        return not self.query or bool(self.coverage_query)

    @property
    def never_scales_down(self) -> bool:
        """Whether it has a scale-down threshold, but no way to tell a partial total from less load."""
        may_be_partial = self.validity.is_sparse or self.validity.is_empty_zero
        return self.down_per_replica > 0 and not self.checks_coverage and not may_be_partial

    @property
    def checks_age(self) -> bool:
        """Whether data age can be checked; a custom query needs `age_query`."""
        return not self.query or bool(self.age_query)

    @property
    def is_checked(self) -> bool:
        """Whether both coverage and age can be checked."""
        return self.checks_coverage and self.checks_age
