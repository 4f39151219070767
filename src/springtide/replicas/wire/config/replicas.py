"""Validates a ReplicasConfiguration and converts it to `ReplicaSettings`.

By default the controller is disabled and has no limits or stabilization windows.
"""

from collections.abc import Iterator, Mapping
from typing import Final

from msgspec.structs import replace

from springtide.replicas.model.behavior import (
    LEGACY,
    SAFE,
    ControllerMode,
    ElectionMode,
    IndexAllocation,
    Publication,
    Rounding,
    ScalingBehavior,
    WindowMode,
)
from springtide.replicas.model.limits import REPLICAS_MAX, ReplicaLimits, RoundSchedule
from springtide.replicas.model.policy import MetricPolicy
from springtide.replicas.model.settings import (
    LabelSettings,
    PullSettings,
    ReplicaSettings,
    WindowSettings,
)
from springtide.replicas.model.workload import WorkloadIdentity
from springtide.replicas.wire.config.durations import parse_ms, parse_whole_seconds_ms
from springtide.replicas.wire.config.entries import (
    KIND,
    MetricsEntry,
    PolicyEntry,
    ReplicasDocument,
)
from springtide.replicas.wire.config.leader import DEFAULTS, check_leader
from springtide.replicas.wire.config.policies import (
    BUILT_IN,
    BuiltInMetric,
    PolicyContext,
    check_scope,
    matchers,
    read_policy,
)
from springtide.wire import strict
from springtide.wire.k8s.controllers.fields import merge
from springtide.wire.origin import Origin
from springtide.wire.validation import FieldPath

POLICIES_MAX: Final = 256
RETRY_MS: Final = 30_000
LEASE_MS_MIN: Final = 2_000
"""Leases use whole seconds and are renewed three times per TTL."""
_SECOND_MS: Final = 1000


def read_replicas(value: object, *, origin: Origin) -> ReplicaSettings:
    """Return validated settings, or raise `InvalidDocumentError`."""
    document = read_document(value, origin=origin)
    _check_allocation(document, origin)
    if document.scaler == "leader":
        check_leader(document, origin)
    pull = _pull(document, origin)
    schedule, windows = _schedule(document, origin), _windows(document, origin)
    cancel = document.round_cancel_after
    return ReplicaSettings(
        workload=_workload(document, origin),
        is_enabled=document.controller.enabled and document.metrics.enabled,
        knobs=_behavior(document),
        limits=_limits(document, origin),
        schedule=schedule,
        windows=windows,
        pull=pull,
        labels=LabelSettings(
            is_led=document.controller.labels_led,
            is_ready_early=document.controller.early_ready,
            init_wait_ms=parse_ms(
                document.controller.init_wait, origin, ("controller", "initWait")
            ),
        ),
        built_in=tuple(_built_in(document, origin, pull)),
        custom=_custom(document, origin, pull),
        cancel_after_ms=parse_ms(cancel, origin, ("roundCancelAfter",))
        if cancel
        else windows.down_ms,
        unavailable_timeout_ms=parse_ms(
            document.unavailable_timeout, origin, ("unavailableTimeout",)
        ),
        lease_ttl_ms=parse_whole_seconds_ms(
            document.controller.lease_ttl,
            origin,
            ("controller", "leaseTtl"),
            min_ms=LEASE_MS_MIN,
        ),
        is_coordinated=_is_coordinated(document, origin),
        leader_scales=document.scaler == "leader",
        has_only_requests=_has_only_requests(document),
    )


def _has_only_requests(document: ReplicasDocument) -> bool:
    is_counted = document.application.requests is not None or document.scaler == "leader"
    return is_counted and not document.application.stateful


def read_document(value: object, *, origin: Origin) -> ReplicasDocument:
    """Return the document with the defaults of its scaler, or raise InvalidDocumentError."""
    if isinstance(value, Mapping) and value.get("kind") != KIND:
        raise origin.error(("kind",), f"expected a {KIND}; set `kind: {KIND}`.")
    if isinstance(value, dict) and value.get("scaler") == "leader":
        value = merge(DEFAULTS, value)
    return strict.read(value, ReplicasDocument, origin=origin)


def _check_allocation(document: ReplicasDocument, origin: Origin) -> None:
    """Reject allocated indexes with the Kubernetes store, which has no member leases."""
    is_in_cluster = document.store is not None and document.store.kubernetes is not None
    if is_in_cluster and document.index_allocation == "allocated":
        reason = (
            "allocated indexes need per-member leases, which store.kubernetes lacks; use "
            "store.etcd, or sorted."
        )
        raise origin.error(("indexAllocation",), reason)


def _workload(document: ReplicasDocument, origin: Origin) -> WorkloadIdentity:
    entry = document.workload
    if not entry.name:
        reason = "a name is required, or queries would match other workloads."
        raise origin.error(("workload", "name"), reason)
    return WorkloadIdentity(
        name=entry.name,
        kind=entry.kind,
        api_version=entry.api_version,
        environment=entry.environment,
        service=entry.service,
        service_namespace=entry.service_namespace,
    )


def _is_coordinated(document: ReplicasDocument, origin: Origin) -> bool:
    is_coordinated = document.deployment.coordination
    if is_coordinated and document.workload.kind != "Deployment":
        reason = (
            f"coordination applies only to a Deployment, not a {document.workload.kind}; remove "
            "this field."
        )
        raise origin.error(("deployment", "coordination"), reason)
    return is_coordinated


def _behavior(document: ReplicasDocument) -> ScalingBehavior:
    """Return the profile with the document's overrides."""
    overrides: dict[str, object] = {
        "mode": document.mode and ControllerMode(document.mode),
        "window_mode": document.window_mode and WindowMode(document.window_mode),
        "rounding": document.rounding and Rounding(document.rounding),
        "publication": document.scale_up_publish and Publication(document.scale_up_publish),
        "election": document.election and ElectionMode(document.election),
        "allocation": document.index_allocation and IndexAllocation(document.index_allocation),
        "preempt_up": document.preempt_up,
        "waits_for_drain": document.deployment.coordination,
        "do_followers_export": document.followers_export,
    }
    profile = LEGACY if document.profile == "legacy" else SAFE
    return replace(
        profile, **{name: value for name, value in overrides.items() if value is not None}
    )


def _limits(document: ReplicasDocument, origin: Origin) -> ReplicaLimits:
    counts: dict[FieldPath, int] = {
        ("replicas", "min"): document.replicas.min,
        ("replicas", "max"): document.replicas.max,
        ("scaleUp", "stepMax"): document.scale_up.step_max,
        ("scaleDown", "stepMax"): document.scale_down.step_max,
    }
    for path, number in counts.items():
        if not 0 <= number <= REPLICAS_MAX:
            reason = f"{number} is out of range; use 0 for no limit, or up to {REPLICAS_MAX}."
            raise origin.error(path, reason)
    minimum, maximum = document.replicas.min, document.replicas.max
    if maximum and minimum > maximum:
        raise origin.error(("replicas", "min"), f"{minimum} is above max ({maximum}); lower it.")
    return ReplicaLimits(
        step_up_max=document.scale_up.step_max,
        step_down_max=document.scale_down.step_max,
        replicas_min=minimum,
        replicas_max=maximum,
        allows_zero=document.profile == "legacy",
    )


def _schedule(document: ReplicasDocument, origin: Origin) -> RoundSchedule:
    entry = document.schedule
    return RoundSchedule(
        start_delay_ms=parse_ms(entry.start_delay, origin, ("schedule", "startDelay")),
        period_ms=parse_ms(entry.period, origin, ("schedule", "period")),
        scaling_delay_ms=parse_ms(entry.scaling_delay, origin, ("schedule", "scalingDelay")),
    )


def _windows(document: ReplicasDocument, origin: Origin) -> WindowSettings:
    return WindowSettings(
        up_ms=parse_ms(document.scale_up.window, origin, ("scaleUp", "window")),
        down_ms=parse_ms(document.scale_down.window, origin, ("scaleDown", "window")),
    )


def _pull(document: ReplicasDocument, origin: Origin) -> PullSettings:
    entry = document.metrics
    interval_ms = parse_ms(
        entry.pull_interval, origin, ("metrics", "pullInterval"), min_ms=_SECOND_MS
    )
    retry_ms = _retry_ms(entry, origin, interval_ms)
    path: FieldPath = ("metrics", "exportInterval")
    export_ms = parse_whole_seconds_ms(entry.export_interval, origin, path, min_ms=_SECOND_MS)
    check_scope(
        entry.selectors,
        entry.without_selectors,
        PolicyContext(origin=origin, path=("metrics",), export_interval_ms=export_ms),
    )
    return PullSettings(
        interval_ms=interval_ms,
        retry_ms=retry_ms,
        timeout_ms=parse_ms(
            entry.pull_timeout, origin, ("metrics", "pullTimeout"), min_ms=_SECOND_MS
        ),
        export_interval_ms=export_ms,
        scrape_interval_ms=parse_ms(
            entry.scrape_interval, origin, ("metrics", "scrapeInterval"), min_ms=_SECOND_MS
        ),
        status_max_age_ms=parse_ms(
            entry.status_max_age, origin, ("metrics", "statusMaxAge"), min_ms=_SECOND_MS
        ),
        look_back_permille=entry.look_back_permille,
        instance_label=entry.instance_label,
        labels=entry.labels,
        selectors=matchers(entry.selectors),
        without_selectors=entry.without_selectors,
    )


def _retry_ms(entry: MetricsEntry, origin: Origin, interval_ms: int) -> int:
    """Return the retry interval, which never exceeds the poll interval."""
    path: FieldPath = ("metrics", "pullRetryInterval")
    if not entry.pull_retry_interval:
        return min(RETRY_MS, interval_ms)
    retry_ms = parse_ms(entry.pull_retry_interval, origin, path, min_ms=_SECOND_MS)
    if retry_ms > interval_ms:
        reason = f"{entry.pull_retry_interval} is longer than pullInterval; shorten it."
        raise origin.error(path, reason)
    return retry_ms


def _built_in(
    document: ReplicasDocument, origin: Origin, pull: PullSettings
) -> Iterator[MetricPolicy]:
    entries = document.policies
    named = {
        "cpu": entries.cpu,
        "mainThreadCpu": entries.main_thread_cpu,
        "memory": entries.memory,
        "recentTasks": entries.recent_tasks,
        "controllerStatus": entries.controller_status,
    }
    for name, entry in named.items():
        if entry is not None:
            yield _policy(entry, origin, ("policies", name), pull, BUILT_IN[name])


def _custom(
    document: ReplicasDocument, origin: Origin, pull: PullSettings
) -> tuple[MetricPolicy, ...]:
    entries = document.policies.custom
    if len(entries) > POLICIES_MAX:
        reason = f"expected at most {POLICIES_MAX} policies, got {len(entries)}."
        raise origin.error(("policies", "custom"), reason)
    policies: dict[str, MetricPolicy] = {}
    for index, entry in enumerate(entries):
        path: FieldPath = ("policies", "custom", index)
        policy = _policy(entry, origin, path, pull, None)
        if policy.name in policies:
            reason = f"duplicate policy {policy.name}; remove one."
            raise origin.error((*path, "metric"), reason)
        policies[policy.name] = policy
    return tuple(policies.values())


def _policy(
    entry: PolicyEntry,
    origin: Origin,
    path: FieldPath,
    pull: PullSettings,
    built_in: BuiltInMetric | None,
) -> MetricPolicy:
    context = PolicyContext(origin=origin, path=path, export_interval_ms=pull.export_interval_ms)
    check_scope(entry.selectors, entry.without_selectors, context)
    return read_policy(entry, context, built_in)
