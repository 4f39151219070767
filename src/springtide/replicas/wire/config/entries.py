"""Schema of ReplicasConfiguration."""

from typing import Final, Literal

from springtide.replicas.model.policy import (
    AggregationOperator,
    MetricKind,
    MultiSeriesMode,
    RangeFunction,
    Reduction,
)
from springtide.replicas.wire.config.adapter import PrometheusEntry
from springtide.replicas.wire.config.member import ApplicationEntry, ProcessEntry, StoreEntry
from springtide.wire.config.sections import Strict

API_VERSION: Final = "springtide.io/v1alpha1"
KIND: Final = "ReplicasConfiguration"


class WorkloadEntry(Strict, frozen=True, kw_only=True):
    """The workload's identity, as used in metric labels."""

    name: str
    kind: str = "StatefulSet"
    api_version: str = "apps/v1"
    environment: str = ""
    service: str = ""
    service_namespace: str = ""


class BoundsEntry(Strict, frozen=True, kw_only=True):
    """Replica bounds; 0 means no limit."""

    min: int = 0
    max: int = 0


class ScheduleEntry(Strict, frozen=True, kw_only=True):
    """Delays from decision to start, from start to end, and from end to scaling."""

    start_delay: str = "0s"
    period: str = "0s"
    scaling_delay: str = "0s"


class DirectionEntry(Strict, frozen=True, kw_only=True):
    """Stabilization window and step limit; 0 disables each."""

    window: str = "0s"
    step_max: int = 0


class MatcherEntry(Strict, frozen=True, kw_only=True):
    """A label matcher with an explicit operator."""

    op: Literal["=", "!=", "=~", "!~"] = "="
    value: str


class AggregationEntry(Strict, frozen=True, kw_only=True):
    """A PromQL aggregation across members."""

    operator: AggregationOperator
    by: tuple[str, ...] = ()
    without: tuple[str, ...] = ()
    k: int = 0
    value_label: str = ""


class FunctionEntry(Strict, frozen=True, kw_only=True):
    """A PromQL range function."""

    name: RangeFunction
    range: str


class ThresholdsEntry(Strict, frozen=True, kw_only=True):
    """Load per replica for scaling up and down; 0 disables a direction."""

    up: int | float = 0
    down: int | float = 0


class StepsEntry(Strict, frozen=True, kw_only=True):
    """Per-policy step limits; 0 means no limit."""

    up: int = 0
    down: int = 0


class WindowsEntry(Strict, frozen=True, kw_only=True):
    """Per-policy stabilization windows."""

    up: str = "0s"
    down: str = "0s"


class ValidityEntry(Strict, frozen=True, kw_only=True):
    """Conditions for using a value. Defaults depend on the policy and export interval."""

    data_age_max: str = ""
    clock_skew_max: str = "30s"
    coverage_up_permille: int = 500
    coverage_down_permille: int = 1000
    value_min: int | float | None = None
    value_max: int | float | None = None
    empty_means: Literal["unknown", "zero"] = "unknown"
    zero_means: Literal["", "unknown", "zero"] = ""
    warnings_block_up: bool = False
    warnings_block_down: bool = True
    sparse: bool = False


class FallbackEntry(Strict, frozen=True, kw_only=True):
    """The count to use after repeated failures; 0 disables it."""

    replicas: int = 0
    failure_threshold: int = 3


class PolicyEntry(Strict, frozen=True, kw_only=True):
    """A metric to scale by."""

    metric: str = ""
    unit: str = ""
    type: MetricKind = MetricKind.GAUGE
    aggregation: AggregationEntry | None = None
    functions: tuple[FunctionEntry, ...] = ()
    selectors: dict[str, str | MatcherEntry] = {}
    without_selectors: tuple[str, ...] = ()
    query: str = ""
    coverage_query: str = ""
    age_query: str = ""
    heartbeat: bool = True
    exact_names: bool = False
    thresholds: ThresholdsEntry = ThresholdsEntry()
    step_max: StepsEntry = StepsEntry()
    window: WindowsEntry = WindowsEntry()
    required: bool = True
    semantics: Literal["", "total"] = ""
    multi: MultiSeriesMode = MultiSeriesMode.ERROR
    reduction: Reduction = Reduction.LAST
    validity: ValidityEntry = ValidityEntry()
    fallback: FallbackEntry = FallbackEntry()


class PoliciesEntry(Strict, frozen=True, kw_only=True):
    """Built-in and custom policies."""

    cpu: PolicyEntry | None = None
    main_thread_cpu: PolicyEntry | None = None
    memory: PolicyEntry | None = None
    recent_tasks: PolicyEntry | None = None
    controller_status: PolicyEntry | None = None
    custom: tuple[PolicyEntry, ...] = ()


class MetricsEntry(Strict, frozen=True, kw_only=True):
    """Metric polling and export."""

    enabled: bool = False
    pull_interval: str = "180s"
    pull_retry_interval: str = ""
    pull_timeout: str = "10s"
    export_interval: str = "10s"
    scrape_interval: str = "15s"
    status_max_age: str = "60s"
    look_back_permille: int = 4500
    instance_label: str = "service_instance_id"
    labels: dict[str, str] = {}
    selectors: dict[str, str | MatcherEntry] = {}
    without_selectors: tuple[str, ...] = ()


class ControllerEntry(Strict, frozen=True, kw_only=True):
    """Controller and label settings."""

    enabled: bool = False
    labels_led: bool = True
    early_ready: bool = False
    init_wait: str = "60s"
    lease_ttl: str = "15s"
    stop_grace: str = ""


class DeploymentEntry(Strict, frozen=True, kw_only=True):
    """With `coordination`, the leader steers scale-down through pod deletion costs."""

    coordination: bool = False


class ReplicasDocument(Strict, frozen=True, kw_only=True):
    """The configuration file; `metadata` is ignored."""

    api_version: Literal["springtide.io/v1alpha1"] = API_VERSION
    kind: Literal["ReplicasConfiguration"] = KIND
    metadata: dict[str, object] = {}
    workload: WorkloadEntry
    profile: Literal["safe", "legacy"] = "safe"
    mode: Literal["active", "observe", "drain_all"] | None = None
    window_mode: Literal["kubernetes", "grow"] | None = None
    rounding: Literal["ceil", "truncate"] | None = None
    scale_up_publish: Literal["after_schedule", "early"] | None = None
    election: Literal["lease", "deterministic"] | None = None
    index_allocation: Literal["sorted", "allocated"] | None = None
    preempt_up: bool | None = None
    followers_export: bool | None = None
    controller: ControllerEntry = ControllerEntry()
    replicas: BoundsEntry = BoundsEntry()
    schedule: ScheduleEntry = ScheduleEntry()
    scale_up: DirectionEntry = DirectionEntry()
    scale_down: DirectionEntry = DirectionEntry()
    round_cancel_after: str = ""
    metrics: MetricsEntry = MetricsEntry()
    policies: PoliciesEntry = PoliciesEntry()
    deployment: DeploymentEntry = DeploymentEntry()
    store: StoreEntry | None = None
    prometheus: PrometheusEntry | None = None
    application: ApplicationEntry = ApplicationEntry()
    process: ProcessEntry = ProcessEntry()
