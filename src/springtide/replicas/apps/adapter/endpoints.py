"""Endpoint definitions and OpenAPI documents of the adapter."""

import hashlib
from typing import Any, Final

import msgspec

from springtide.replicas.wire.metrics_api import ExternalMetricValueList, MetricValueList, Status
from springtide.runtime import health
from springtide.wire.openapi import ApiInfo, Content, Endpoint, Parameter, build_openapi

ABOUT: Final = ApiInfo(
    title="springtide replicas adapter",
    version="v1beta1",
    description=(
        "Aggregated API server for HorizontalPodAutoscalers. Serves external.metrics.k8s.io and, "
        "if configured, custom.metrics.k8s.io."
    ),
)


def _error_response(description: str) -> Content:
    return Content(body_type=Status, description=description)


_AUTH_ERRORS: Final = {
    401: _error_response("The request is not authenticated."),
    403: _error_response("The user is not authorized."),
    503: _error_response("Temporarily unavailable; the HPA keeps its count."),
}
_SELECTOR: Final = Parameter(
    name="labelSelector", description="Label selector that identifies one workload."
)
_NAMESPACE: Final = Parameter(
    name="namespace", description="The namespace of the workload.", location="path"
)
_METRIC: Final = Parameter(name="metric", description="The metric name.", location="path")
_NO_VALUE: Final = {
    400: _error_response("The selector is invalid or does not identify a workload."),
    404: _error_response("The metric is unknown or has no samples."),
}


def _discovery_endpoint(path: str, summary: str, *, schema: Any = dict[str, Any]) -> Endpoint:
    return Endpoint(
        method="GET",
        path=path,
        summary=summary,
        responses={200: Content(body_type=schema), **_AUTH_ERRORS},
    )


EXTERNAL_METRIC: Final = Endpoint(
    method="GET",
    path="/apis/external.metrics.k8s.io/v1beta1/namespaces/{namespace}/{metric}",
    summary="Get an external metric for a workload",
    responses={200: Content(body_type=ExternalMetricValueList), **_NO_VALUE, **_AUTH_ERRORS},
    parameters=(_NAMESPACE, _METRIC, _SELECTOR),
)
CUSTOM_METRIC: Final = Endpoint(
    method="GET",
    path="/apis/custom.metrics.k8s.io/v1beta2/namespaces/{namespace}/{resource}/{name}/{metric}",
    summary="Get a custom metric for an object",
    responses={200: Content(body_type=MetricValueList), **_NO_VALUE, **_AUTH_ERRORS},
    parameters=(
        _NAMESPACE,
        Parameter(name="resource", description="For example, statefulsets.apps.", location="path"),
        Parameter(name="name", description="The name of the object.", location="path"),
        _METRIC,
        Parameter(name="metricLabelSelector", description="Label selector for the series."),
    ),
)
GROUPS: Final = _discovery_endpoint("/apis", "List the API groups")
EXTERNAL_GROUP: Final = _discovery_endpoint(
    "/apis/external.metrics.k8s.io", "Get the external metrics API group"
)
EXTERNAL_RESOURCES: Final = _discovery_endpoint(
    "/apis/external.metrics.k8s.io/v1beta1", "List the external metrics"
)
CUSTOM_GROUP: Final = _discovery_endpoint(
    "/apis/custom.metrics.k8s.io", "Get the custom metrics API group"
)
CUSTOM_RESOURCES: Final = _discovery_endpoint(
    "/apis/custom.metrics.k8s.io/v1beta2", "List the custom metrics"
)
OPENAPI_V2: Final = _discovery_endpoint("/openapi/v2", "Get an empty OpenAPI v2 document")
OPENAPI_V3: Final = _discovery_endpoint("/openapi/v3", "List the OpenAPI v3 documents")
EXTERNAL_OPENAPI: Final = _discovery_endpoint(
    "/openapi/v3/apis/external.metrics.k8s.io/v1beta1", "Get this OpenAPI document"
)
CUSTOM_OPENAPI: Final = _discovery_endpoint(
    "/openapi/v3/apis/custom.metrics.k8s.io/v1beta2", "Get the OpenAPI document for custom metrics"
)


EXTERNAL_ENDPOINTS: Final = (
    GROUPS,
    EXTERNAL_GROUP,
    EXTERNAL_RESOURCES,
    EXTERNAL_METRIC,
    OPENAPI_V2,
    OPENAPI_V3,
    EXTERNAL_OPENAPI,
)
CUSTOM_ENDPOINTS: Final = (CUSTOM_GROUP, CUSTOM_RESOURCES, CUSTOM_METRIC, CUSTOM_OPENAPI)


def external_openapi() -> bytes:
    return msgspec.json.encode(
        build_openapi(ABOUT, (EXTERNAL_GROUP, EXTERNAL_RESOURCES, EXTERNAL_METRIC))
    )


def custom_openapi() -> bytes:
    return msgspec.json.encode(
        build_openapi(ABOUT, (CUSTOM_GROUP, CUSTOM_RESOURCES, CUSTOM_METRIC))
    )


def openapi() -> dict[str, Any]:
    public_endpoints = (*health.PROBES, health.VERSION, health.METRICS)
    return build_openapi(ABOUT, (*EXTERNAL_ENDPOINTS, *CUSTOM_ENDPOINTS, *public_endpoints))


def digest_of(*documents: bytes) -> str:
    """Return a content hash for the OpenAPI v3 index."""
    return hashlib.sha256(b"".join(documents)).hexdigest()[:32].upper()
