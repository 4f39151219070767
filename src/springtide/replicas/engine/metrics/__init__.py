"""Computes the metric values that the adapter serves.

A value can delete pods, whereas an error makes the HPA keep its count. Uncertain data therefore yields a
rejection with a reason.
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
