"""What a metrics adapter answers an autoscaler, from what a monitoring system has of all workloads at once.

`records` are metrics, samples and workloads, `table` finds the samples of one workload among all, `answering`
decides. A number moves pods, an error makes the autoscaler hold: where anything is in doubt, the answer is a
refusal with its reason.
"""

from springtide.replicas.engine.metrics.evaluation import evaluate_metric
from springtide.replicas.engine.metrics.reasons import MetricReason, MetricRejection
from springtide.replicas.engine.metrics.records import (
    Aggregator,
    LabeledSample,
    MetricDefinition,
    MetricResult,
    MetricRole,
    WorkloadCounts,
)
from springtide.replicas.engine.metrics.request import MetricRequest, parse_metric_request
from springtide.replicas.engine.metrics.table import SampleKey, SampleTable, build_table

__all__ = [
    "Aggregator",
    "LabeledSample",
    "MetricDefinition",
    "MetricReason",
    "MetricRejection",
    "MetricRequest",
    "MetricResult",
    "MetricRole",
    "SampleKey",
    "SampleTable",
    "WorkloadCounts",
    "build_table",
    "evaluate_metric",
    "parse_metric_request",
]
