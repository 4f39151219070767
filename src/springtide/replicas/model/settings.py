"""Validated scaling settings of a workload."""

import msgspec

from springtide.replicas.model.behavior import SAFE, ScalingBehavior
from springtide.replicas.model.limits import ReplicaLimits, RoundSchedule
from springtide.replicas.model.policy import LabelMatcher, MetricPolicy
from springtide.replicas.model.workload import WorkloadIdentity


class PullSettings(msgspec.Struct, frozen=True, kw_only=True):
    """Polling intervals and the settings shared by all queries."""

    interval_ms: int = 180_000
    retry_ms: int = 30_000
    timeout_ms: int = 10_000
    export_interval_ms: int = 10_000
    scrape_interval_ms: int = 15_000
    status_max_age_ms: int = 60_000
    look_back_permille: int = 4500
    instance_label: str = "service_instance_id"
    labels: dict[str, str] = {}
    selectors: tuple[LabelMatcher, ...] = ()
    without_selectors: tuple[str, ...] = ()


class WindowSettings(msgspec.Struct, frozen=True, kw_only=True, gc=False):
    """Stabilization window lengths."""

    up_ms: int = 0
    down_ms: int = 0


class LabelSettings(msgspec.Struct, frozen=True, kw_only=True, gc=False):
    """If `is_led`, the Target and Ready labels follow the status."""

    is_led: bool = True
    is_ready_early: bool = False
    init_wait_ms: int = 60_000


class ReplicaSettings(msgspec.Struct, frozen=True, kw_only=True):
    """`built_in` policies get default aggregation and lookback; `custom` ones do not.

    If `leader_scales`, the leading sidecar reads its peers' loads and sets the count itself. A
    member `has_only_requests` if the sidecar counts its state, which then cannot outlive its pod.
    """

    workload: WorkloadIdentity
    is_enabled: bool = False
    knobs: ScalingBehavior = SAFE
    limits: ReplicaLimits = ReplicaLimits()
    schedule: RoundSchedule = RoundSchedule()
    windows: WindowSettings = WindowSettings()
    pull: PullSettings = PullSettings()
    labels: LabelSettings = LabelSettings()
    built_in: tuple[MetricPolicy, ...] = ()
    custom: tuple[MetricPolicy, ...] = ()
    cancel_after_ms: int = 0
    lease_ttl_ms: int = 15_000
    is_coordinated: bool = False
    unavailable_timeout_ms: int = 600_000
    leader_scales: bool = False
    has_only_requests: bool = False
