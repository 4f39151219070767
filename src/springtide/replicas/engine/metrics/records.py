"""Metric definitions, samples, and the table that indexes them by workload."""

from decimal import Decimal
from enum import StrEnum

import msgspec


class MetricRole(StrEnum):
    """The meaning of a metric.

    `EXPECTED` is the desired replica count, and never 0. `INDEX` is the highest index that holds
    state, valid only if every member reports. `PLAIN` is any other value.
    """

    EXPECTED = "expected"
    INDEX = "index"
    PLAIN = "plain"


class Aggregator(StrEnum):
    MAX = "max"
    MIN = "min"
    SUM = "sum"


class MetricDefinition(msgspec.Struct, frozen=True, kw_only=True):
    """A metric that the adapter serves.

    - `series`: candidate series names, of which only one may exist.
    - `required`: labels that identify a workload; a selector must give one value for each.
    - `namespace_label`: if empty, samples of any namespace match.
    - `checks_members`: validate the value against the workload's pods.
    - `counts_records`: protection records substitute for members that do not report.
    """

    name: str
    series: tuple[str, ...]
    role: MetricRole = MetricRole.PLAIN
    aggregator: Aggregator = Aggregator.MAX
    namespace_label: str = "k8s_namespace_name"
    member_label: str = "instance"
    required: tuple[str, ...] = ("hpa_target_name",)
    age_s_max: float = 60.0
    hold_s: float = 30.0
    refresh_s: float = 5.0
    checks_members: bool = False
    counts_records: bool = False

    @property
    def key_labels(self) -> tuple[str, ...]:
        """The labels that form a `SampleKey`, in order."""
        return (self.namespace_label, *self.required) if self.namespace_label else self.required

    @property
    def is_whole(self) -> bool:
        """Whether values are rounded up to whole replicas."""
        return self.role is not MetricRole.PLAIN


class LabeledSample(msgspec.Struct, frozen=True, kw_only=True):
    labels: dict[str, str]
    text: str
    unix_s: float


class WorkloadCounts(msgspec.Struct, frozen=True, kw_only=True):
    """Cluster state for validating an index.

    - `members`: pods that have ever been ready.
    - `recorded`: the highest protected index; 0 without records, None if they are unavailable.
    - `beyond_s`: how long the index has exceeded `replicas` plus the allowed surge.
    """

    members: int
    replicas: int
    recorded: int | None = None
    beyond_s: float = 0.0


class MetricResult(msgspec.Struct, frozen=True, kw_only=True):
    """A value and the timestamp of the oldest sample used."""

    value: Decimal
    unix_s: float
