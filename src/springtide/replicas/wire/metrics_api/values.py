"""Encodes metric value lists.

Fractions are rounded up to milli-units, so that no replica is lost. The caller must reject values
that a Quantity cannot hold.
"""

from collections.abc import Mapping
from decimal import ROUND_CEILING, Decimal
from typing import Final, Literal

import msgspec

from springtide.base.timestamps import format_timestamp

EXTERNAL: Final = "external.metrics.k8s.io/v1beta1"
CUSTOM: Final = "custom.metrics.k8s.io/v1beta2"
MILLI: Final = 1000


class _Wire(msgspec.Struct, frozen=True, rename="camel"):
    """Base class with camelCase field names."""


class ListMeta(_Wire, frozen=True):
    """Empty list metadata."""


class ExternalMetricValue(_Wire, frozen=True, kw_only=True):
    """One value of external.metrics.k8s.io."""

    metric_name: str
    metric_labels: dict[str, str]
    timestamp: str
    window: int = 0
    value: str


class ExternalMetricValueList(_Wire, frozen=True, kw_only=True):
    """A response of external.metrics.k8s.io."""

    kind: Literal["ExternalMetricValueList"] = "ExternalMetricValueList"
    api_version: Literal["external.metrics.k8s.io/v1beta1"] = EXTERNAL
    metadata: ListMeta = ListMeta()
    items: list[ExternalMetricValue]


class Subject(_Wire, frozen=True, kw_only=True):
    """The object that a custom metric describes."""

    kind: str
    namespace: str
    name: str
    api_version: str


class MetricIdentifier(_Wire, frozen=True):
    """The name of a metric."""

    name: str
    selector: None = None


class MetricValue(_Wire, frozen=True, kw_only=True):
    """One value of custom.metrics.k8s.io."""

    described_object: Subject
    metric: MetricIdentifier
    timestamp: str
    window_seconds: int = 0
    value: str


class MetricValueList(_Wire, frozen=True, kw_only=True):
    """A response of custom.metrics.k8s.io."""

    kind: Literal["MetricValueList"] = "MetricValueList"
    api_version: Literal["custom.metrics.k8s.io/v1beta2"] = CUSTOM
    metadata: ListMeta = ListMeta()
    items: list[MetricValue]


def external_list(
    metric: str, value: Decimal, *, labels: Mapping[str, str], unix_s: float
) -> bytes:
    item = ExternalMetricValue(
        metric_name=metric,
        metric_labels=dict(labels),
        timestamp=rfc3339(unix_s),
        value=quantity_text(value),
    )
    return msgspec.json.encode(ExternalMetricValueList(items=[item]))


def empty_external_list() -> bytes:
    """Encode an empty list, which makes the HPA keep its count as an error does."""
    return msgspec.json.encode(ExternalMetricValueList(items=[]))


def custom_list(metric: str, value: Decimal, *, subject: Subject, unix_s: float) -> bytes:
    item = MetricValue(
        described_object=subject,
        metric=MetricIdentifier(metric),
        timestamp=rfc3339(unix_s),
        value=quantity_text(value),
    )
    return msgspec.json.encode(MetricValueList(items=[item]))


def quantity_text(value: Decimal) -> str:
    """Return a finite number as a quantity: `12`, or `10001m` where it is not whole."""
    milli = int((value * MILLI).to_integral_value(ROUND_CEILING))
    whole, rest = divmod(milli, MILLI)
    return f"{milli}m" if rest else str(whole)


def rfc3339(unix_s: float) -> str:
    return format_timestamp(unix_s)
