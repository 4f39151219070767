"""Resolves a metric request from cached samples and workload state."""

from typing import Final

from msgspec.structs import replace

from springtide.base.clock import Clock
from springtide.replicas.apps.adapter.sample_cache import SampleCache
from springtide.replicas.apps.adapter.settings import RESOURCES, ServedMetric
from springtide.replicas.apps.adapter.workload_cache import WorkloadCache, WorkloadKey
from springtide.replicas.engine.metrics import (
    MetricReason,
    MetricRejection,
    MetricRequest,
    MetricResult,
    SampleTable,
    WorkloadCounts,
    evaluate_metric,
)
from springtide.replicas.engine.metrics.evaluation import SURGE_MAX

KIND_LABEL: Final = "hpa_target_kind"
"""Selector label that overrides the configured workload kind."""


class MetricProvider:
    def __init__(self, samples: SampleCache, workloads: WorkloadCache, *, clock: Clock) -> None:
        self._samples = samples
        self._workloads = workloads
        self._clock = clock

    async def get_metric(
        self, served: ServedMetric, request: MetricRequest
    ) -> MetricResult | MetricRejection:
        """Return the metric's value, or the reason why there is none."""
        table = await self._samples.table(served.metric, request.place)
        if table is None:
            return MetricRejection(
                reason=MetricReason.SOURCE_UNAVAILABLE,
                message=f"No query for {served.metric.name} has succeeded yet. Check the "
                "adapter's log and its Prometheus URL.",
            )
        if not served.metric.checks_members:
            return self._evaluate(served, request, table, None)
        return await self._evaluate_with_workload(served, request, table)

    async def _evaluate_with_workload(
        self, served: ServedMetric, request: MetricRequest, table: SampleTable
    ) -> MetricResult | MetricRejection:
        """Evaluate the metric and validate it against the workload's pods."""
        key = _workload_key(served, request)
        scale = await self._workloads.scale(key)
        workload = None if scale is None else scale.workload
        if workload is not None and served.metric.counts_records:
            workload = replace(workload, recorded=await self._workloads.recorded_index(key))
        result = self._evaluate(served, request, table, workload)
        if _lacks_members(result) and scale is not None and workload is not None:
            members = await self._workloads.members(key, scale)
            workload = None if members is None else replace(workload, members=members)
            result = self._evaluate(served, request, table, workload)
        if isinstance(result, MetricRejection) or workload is None:
            return result
        is_excess = result.value > workload.replicas + SURGE_MAX
        excess_s = self._workloads.excess_duration_s(key, is_excess=is_excess)
        return self._evaluate(served, request, table, replace(workload, beyond_s=excess_s))

    def _evaluate(
        self,
        served: ServedMetric,
        request: MetricRequest,
        table: SampleTable,
        workload: WorkloadCounts | None,
    ) -> MetricResult | MetricRejection:
        now_s = self._clock.monotonic_s()
        return evaluate_metric(served.metric, request, table, now_s=now_s, workload=workload)


def _workload_key(served: ServedMetric, request: MetricRequest) -> WorkloadKey:
    required = served.metric.required
    label_values = dict(zip(required, request.place[-len(required) :], strict=True))
    kind = dict(request.labels).get(KIND_LABEL, "")
    resource = RESOURCES.get(kind, served.resource)
    return WorkloadKey(
        namespace=request.namespace, resource=resource, name=label_values[served.name_label]
    )


def _lacks_members(result: MetricResult | MetricRejection) -> bool:
    return isinstance(result, MetricRejection) and result.reason is MetricReason.MEMBERS_MISSING
