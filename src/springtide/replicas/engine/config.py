"""Derives the configuration of each state machine from `ReplicaSettings`."""

from typing import Final

from msgspec.structs import replace

from springtide.replicas.engine.export import ExportRules
from springtide.replicas.engine.gates import LabelRules
from springtide.replicas.engine.leadership import LeadershipTiming
from springtide.replicas.engine.policy_limits import PolicyWindows
from springtide.replicas.engine.queries import QueryConfig, with_defaults
from springtide.replicas.engine.recovery import RecoveryConfig
from springtide.replicas.engine.round_config import RoundConfig
from springtide.replicas.engine.stabilization import StabilizationWindows, reset_windows
from springtide.replicas.model.behavior import ControllerMode, IndexAllocation
from springtide.replicas.model.policy import MetricPolicy
from springtide.replicas.model.settings import ReplicaSettings

_SECOND_MS = 1000
SAFETY_DIVISOR: Final = 3
MISSED_POLLS_MAX: Final = 2
"""Windows reset after this many poll intervals without an evaluation."""


def query_config(settings: ReplicaSettings) -> QueryConfig:
    pull = settings.pull
    return QueryConfig(
        workload=settings.workload,
        selectors=pull.selectors,
        without_selectors=pull.without_selectors,
        instance_label=pull.instance_label,
        export_interval_s=pull.export_interval_ms // _SECOND_MS,
        look_back_permille=pull.look_back_permille,
    )


def policies(settings: ReplicaSettings) -> tuple[MetricPolicy, ...]:
    """Return the built-in policies with their defaults, then the custom ones."""
    shared = query_config(settings)
    return (*(with_defaults(policy, shared) for policy in settings.built_in), *settings.custom)


def round_config(settings: ReplicaSettings) -> RoundConfig:
    """In drain_all mode one replica stays desired, so that it can export the count."""
    limits = settings.limits
    if settings.knobs.mode is ControllerMode.DRAIN_ALL:
        limits = replace(limits, allows_zero=False)
    return RoundConfig(
        schedule=settings.schedule,
        limits=limits,
        knobs=settings.knobs,
        cancel_after_ms=settings.cancel_after_ms,
        idle_ms_max=MISSED_POLLS_MAX * settings.pull.interval_ms,
    )


def follows_workload(settings: ReplicaSettings) -> bool:
    """Return whether the desired count rises to include pods that someone else has added."""
    knobs = settings.knobs
    sets_labels = settings.labels.is_led and knobs.mode is ControllerMode.ACTIVE
    return sets_labels and not knobs.has_legacy_labels


def names_victims(settings: ReplicaSettings, *, has_ordinals: bool) -> bool:
    """Return whether a scale-down removes the pods that the leader names, or else the last ones."""
    if has_ordinals or settings.knobs.allocation is IndexAllocation.ALLOCATED:
        return False
    return settings.is_coordinated and follows_workload(settings)


def needs_records(settings: ReplicaSettings) -> bool:
    """Return whether a StatefulSet's floor needs the records of members that are down or gone.

    A leader that asks each pod before it lowers the count needs them only for state on a volume.
    """
    return not (settings.leader_scales and settings.has_only_requests)


def label_rules(settings: ReplicaSettings, *, has_ordinals: bool) -> LabelRules:
    """In observe mode, labels ignore the desired count."""
    mode = settings.knobs.mode
    return LabelRules(
        schedule=settings.schedule,
        is_enabled=settings.is_enabled,
        follows_desired_count=settings.labels.is_led and mode is not ControllerMode.OBSERVE,
        follows_victims=names_victims(settings, has_ordinals=has_ordinals),
        is_legacy=settings.knobs.has_legacy_labels,
        drains_all=mode is ControllerMode.DRAIN_ALL,
        is_ready_early=settings.labels.is_ready_early,
        is_strict_time=settings.knobs.is_strict_time,
        slack=0 if has_ordinals else settings.knobs.rank_slack,
        init_wait_ms=settings.labels.init_wait_ms,
    )


def export_rules(settings: ReplicaSettings) -> ExportRules:
    return ExportRules(
        is_enabled=settings.is_enabled,
        export_interval_ms=settings.pull.export_interval_ms,
        scrape_interval_ms=settings.pull.scrape_interval_ms,
        status_age_ms_max=settings.pull.status_max_age_ms,
        knobs=settings.knobs,
    )


def recovery_config(settings: ReplicaSettings) -> RecoveryConfig:
    is_observing = settings.knobs.mode is ControllerMode.OBSERVE
    return RecoveryConfig(
        window_down_ms=settings.windows.down_ms,
        wait_ms_max=settings.windows.down_ms + settings.unavailable_timeout_ms,
        compares_labels=settings.labels.is_led and not is_observing,
        knobs=settings.knobs,
    )


def leadership_timing(settings: ReplicaSettings) -> LeadershipTiming:
    """A third of the lease is reserved as a margin for clock drift."""
    return LeadershipTiming(
        ttl_ms=settings.lease_ttl_ms,
        safety_ms=settings.lease_ttl_ms // SAFETY_DIVISOR,
        # The pods' own loads are current at once, so a leader that reads them need not warm up.
        pull_interval_ms=0 if settings.leader_scales else settings.pull.interval_ms,
    )


def initial_windows(settings: ReplicaSettings, *, now_ms: int, expect: int) -> StabilizationWindows:
    windows = StabilizationWindows(up_ms=settings.windows.up_ms, down_ms=settings.windows.down_ms)
    return reset_windows(windows, now_ms=now_ms, expect=expect)


def windows_after_reload(
    windows: StabilizationWindows,
    before: ReplicaSettings,
    after: ReplicaSettings,
    *,
    now_ms: int,
    expect: int,
) -> StabilizationWindows:
    """Keep the windows, unless their lengths or the thresholds changed."""
    if before.windows == after.windows and _thresholds(before) == _thresholds(after):
        return windows
    return initial_windows(after, now_ms=now_ms, expect=expect)


def policy_windows_after_reload(
    windows: PolicyWindows, before: ReplicaSettings, after: ReplicaSettings
) -> PolicyWindows:
    """Keep the per-policy windows, unless the thresholds changed."""
    return windows if _thresholds(before) == _thresholds(after) else PolicyWindows()


def _thresholds(settings: ReplicaSettings) -> list[tuple[str, float, float]]:
    configured = (*settings.built_in, *settings.custom)
    return [(policy.name, policy.up_per_replica, policy.down_per_replica) for policy in configured]
