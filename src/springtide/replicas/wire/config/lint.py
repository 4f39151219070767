"""Warnings for ReplicasConfiguration settings that are valid but probably unintended."""

import re
from collections.abc import Iterator
from typing import Final

import msgspec

from springtide.replicas.model.policy import MetricKind, MetricPolicy
from springtide.replicas.wire.config.durations import parse_ms
from springtide.replicas.wire.config.entries import PoliciesEntry, PolicyEntry, ReplicasDocument
from springtide.replicas.wire.config.policies import (
    BUILT_IN,
    BuiltInMetric,
    PolicyContext,
    read_policy,
)
from springtide.wire.origin import Origin
from springtide.wire.validation import FieldPath, format_path

PROPAGATION_MS: Final = 5_000
"""Time for a label change to reach all members."""
CLOCK_SKEW_MS: Final = 30_000
_STOP_GRACE: Final[FieldPath] = ("controller", "stopGrace")
_PER_MEMBER_QUANTILE: Final = re.compile(r"histogram_quantile\([^,]+,(?!\s*sum\b)")


class ConfigLintWarning(msgspec.Struct, frozen=True, kw_only=True):
    field: str
    message: str


def lint(document: ReplicasDocument, *, origin: Origin) -> tuple[ConfigLintWarning, ...]:
    return tuple(
        ConfigLintWarning(field=format_path(path), message=message)
        for path, message in (
            *_lint_schedule(document, origin),
            *_lint_windows(document, origin),
            *_lint_stop_grace(document, origin),
            *_lint_status_age(document, origin),
            *_lint_policies(document, origin),
            *_lint_coordination(document),
            *_lint_source(document),
        )
    )


def _lint_schedule(document: ReplicasDocument, origin: Origin) -> Iterator[tuple[FieldPath, str]]:
    period_ms = parse_ms(document.schedule.period, origin, ("schedule", "period"))
    min_ms = 2 * CLOCK_SKEW_MS + PROPAGATION_MS
    # With `scaler: leader`, each member times a round on its own clock.
    if document.controller.enabled and document.scaler != "leader" and 0 < period_ms < min_ms:
        problem = "With clock skew, members may change labels before their peers notice"
        yield ("schedule", "period"), f"{problem}; use {min_ms // 1000}s or more."


def _lint_source(document: ReplicasDocument) -> Iterator[tuple[FieldPath, str]]:
    has_source = document.prometheus is not None or document.scaler == "leader"
    # A file without a store is for a program that builds its controller, with any source.
    if document.store is not None and document.policies != PoliciesEntry() and not has_source:
        problem = "The load can never be known, so the policies never change the count"
        yield ("prometheus",), f"{problem}; set its URL, or `scaler: leader`."


def _lint_coordination(document: ReplicasDocument) -> Iterator[tuple[FieldPath, str]]:
    has_pods = document.store is not None and document.store.kubernetes is not None
    if has_pods and document.workload.kind == "Deployment" and not document.deployment.coordination:
        problem = "Members drain by rank, so an update takes healthy pods out of service"
        yield ("deployment", "coordination"), f"{problem}; set this to true."


def _lint_windows(document: ReplicasDocument, origin: Origin) -> Iterator[tuple[FieldPath, str]]:
    pull = document.metrics.pull_interval
    pull_ms = parse_ms(pull, origin, ("metrics", "pullInterval"))
    windows = {"scaleUp": document.scale_up.window, "scaleDown": document.scale_down.window}
    for name, text in windows.items():
        path: FieldPath = (name, "window")
        if 0 < parse_ms(text, origin, path) < pull_ms:
            yield path, f"The window covers only one poll; use {pull} or more."


def least_stop_grace_ms(document: ReplicasDocument, origin: Origin) -> int:
    """Return the time that a member without work needs to drain."""
    start_delay_ms = parse_ms(document.schedule.start_delay, origin, _STOP_GRACE)
    period_ms = parse_ms(document.schedule.period, origin, _STOP_GRACE)
    return start_delay_ms + period_ms + _quiet_ms(document, origin)


def _quiet_ms(document: ReplicasDocument, origin: Origin) -> int:
    requests = document.application.requests
    return 0 if requests is None else requests.quiet_ms(origin)


def _lint_stop_grace(document: ReplicasDocument, origin: Origin) -> Iterator[tuple[FieldPath, str]]:
    grace = document.controller.stop_grace
    if not grace and not _quiet_ms(document, origin):
        return
    needed_ms = least_stop_grace_ms(document, origin)
    if parse_ms(grace or "0s", origin, _STOP_GRACE) < needed_ms:
        yield (
            _STOP_GRACE,
            f"A member would be killed before it has drained; use {needed_ms / 1000:g}s or more.",
        )


def _lint_status_age(document: ReplicasDocument, origin: Origin) -> Iterator[tuple[FieldPath, str]]:
    etcd = document.store.etcd if document.store is not None else None
    if etcd is None:
        return
    path: FieldPath = ("metrics", "statusMaxAge")
    confirm_ms = parse_ms(etcd.confirm_interval, origin, ("store", "etcd", "confirmInterval"))
    if parse_ms(document.metrics.status_max_age, origin, path) <= confirm_ms:
        interval = f"The status is confirmed every {etcd.confirm_interval}"
        yield (
            path,
            f"{interval}, so the exported replica count would have gaps; use a longer duration.",
        )


def _lint_policies(document: ReplicasDocument, origin: Origin) -> Iterator[tuple[FieldPath, str]]:
    export_ms = parse_ms(document.metrics.export_interval, origin, ("metrics", "exportInterval"))
    policies = document.policies
    named = {
        "cpu": policies.cpu,
        "mainThreadCpu": policies.main_thread_cpu,
        "memory": policies.memory,
        "recentTasks": policies.recent_tasks,
        "controllerStatus": policies.controller_status,
    }
    entries: list[tuple[PolicyEntry | None, FieldPath, BuiltInMetric | None]] = [
        *((entry, ("policies", name), BUILT_IN[name]) for name, entry in named.items()),
        *((entry, ("policies", "custom", i), None) for i, entry in enumerate(policies.custom)),
    ]
    for entry, path, built_in in entries:
        if entry is not None:
            context = PolicyContext(origin=origin, path=path, export_interval_ms=export_ms)
            yield from _lint_policy(entry, read_policy(entry, context, built_in), path)


def _lint_policy(
    entry: PolicyEntry, policy: MetricPolicy, path: FieldPath
) -> Iterator[tuple[FieldPath, str]]:
    if entry.type is MetricKind.COUNTER and not entry.query and not _has_rate(entry):
        yield (
            (*path, "functions"),
            "A counter only increases; apply rate or increase over a range.",
        )
    grouping = (*entry.aggregation.by, *entry.aggregation.without) if entry.aggregation else ()
    for name in (entry.metric, *entry.selectors, *grouping):
        if "__" in name and not (entry.exact_names or entry.query):
            yield (
                (*path, "exactNames"),
                f'Repeated underscores in "{name}" are collapsed; set this to true to keep them.',
            )
    if _PER_MEMBER_QUANTILE.search(entry.query):
        yield (
            (*path, "query"),
            (
                "This computes a quantile per member, not for the workload; aggregate the buckets "
                "first, as in histogram_quantile(0.9, sum by (le) (rate(...)))."
            ),
        )
    if policy.never_scales_down:
        problem = "A partial total cannot be detected, so this policy never allows a scale-down"
        yield (*path, "coverageQuery"), f"{problem}; set coverageQuery, or validity.sparse."
    elif not (policy.checks_coverage and policy.checks_age):
        field = "ageQuery" if policy.checks_coverage else "coverageQuery"
        problem = "Member coverage and data age cannot both be checked"
        yield (*path, field), f"{problem}; set coverageQuery and ageQuery."
    if entry.query and "hpa_target_name" not in entry.query:
        yield (
            (*path, "query"),
            "The query may match other workloads; add an hpa_target_name matcher.",
        )


def _has_rate(entry: PolicyEntry) -> bool:
    rates = {"rate", "irate", "increase"}
    return any(function.name in rates for function in entry.functions)
