"""Converts the executor's configuration file to settings."""

from springtide.replicas.apps.executor.driver import DriverIntervals
from springtide.replicas.apps.executor.prometheus_source import SeriesSelection
from springtide.replicas.apps.executor.server import ExecutorSettings
from springtide.replicas.engine.executor import ExecutionRules
from springtide.replicas.model.policy import LabelMatcher
from springtide.replicas.wire.config.executor import (
    BY_INDEX,
    ExecutorDocument,
    PrometheusSourceEntry,
)
from springtide.wire.config.sections import seconds
from springtide.wire.origin import Origin

OBSERVE_INTERVAL_S_MAX = 1.0
"""Longest interval between observations while scaling."""
EXPIRY_INTERVALS = 12
"""The desired state expires after this many intervals without an update."""
_MS = 1000


def executor_settings(document: ExecutorDocument, *, origin: Origin) -> ExecutorSettings:
    (kind,) = document.executor.configured
    interval_s = seconds(document.interval, ("interval",), origin=origin)
    return ExecutorSettings(
        workload=document.workload,
        kind=kind,
        rules=_rules(document, origin),
        intervals=DriverIntervals(
            interval_s=interval_s, look_s=min(OBSERVE_INTERVAL_S_MAX, interval_s)
        ),
        timeout_s=seconds(document.call_timeout, ("callTimeout",), origin=origin),
    )


def series_selection(
    document: ExecutorDocument, source: PrometheusSourceEntry, *, origin: Origin
) -> SeriesSelection:
    matchers = [LabelMatcher(label=source.target_label, value=document.workload)]
    if document.namespace:
        matchers.append(LabelMatcher(label=source.namespace_label, value=document.namespace))
    path = ("source", "prometheus", "maxAge")
    return SeriesSelection(
        expected=source.expected_series,
        index=source.index_series,
        generation=source.generation_series,
        matchers=tuple(matchers),
        member_label=source.member_label,
        age_s_max=seconds(source.max_age, path, origin=origin),
    )


def _rules(document: ExecutorDocument, origin: Origin) -> ExecutionRules:
    def whole_ms(text: str, name: str) -> int:
        return round(seconds(text, (name,), origin=origin) * _MS)

    force, metrics = document.force_after, document.source.prometheus
    interval_ms = whole_ms(document.interval, "interval")
    return ExecutionRules(
        least=document.bounds.min,
        most=document.bounds.max,
        by_number=not BY_INDEX.intersection(document.executor.configured),
        grace_ms=whole_ms(document.grace, "grace"),
        force_after_ms=whole_ms(force, "forceAfter") if force else None,
        settle_ms=whole_ms(document.settle, "settle"),
        wish_ms_max=EXPIRY_INTERVALS * interval_ms,
        checks_members=metrics is not None and metrics.coverage == "members",
    )
