"""Wire formats of external.metrics.k8s.io/v1beta1 and custom.metrics.k8s.io/v1beta2.

Only JSON is produced; clients that prefer protobuf accept it too.
"""

from springtide.replicas.wire.metrics_api.discovery import (
    AGGREGATED_TYPE,
    MetricResource,
    MetricsApiGroup,
    api_group,
    api_group_list,
    discovery_list,
    openapi_v2,
    openapi_v3_index,
    resource_list,
    wants_aggregated,
)
from springtide.replicas.wire.metrics_api.status import Status, status
from springtide.replicas.wire.metrics_api.values import (
    ExternalMetricValueList,
    MetricValueList,
    Subject,
    custom_list,
    empty_external_list,
    external_list,
    quantity_text,
)

__all__ = [
    "AGGREGATED_TYPE",
    "ExternalMetricValueList",
    "MetricResource",
    "MetricValueList",
    "MetricsApiGroup",
    "Status",
    "Subject",
    "api_group",
    "api_group_list",
    "custom_list",
    "discovery_list",
    "empty_external_list",
    "external_list",
    "openapi_v2",
    "openapi_v3_index",
    "quantity_text",
    "resource_list",
    "status",
    "wants_aggregated",
]
