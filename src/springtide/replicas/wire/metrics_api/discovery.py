"""Legacy and aggregated API discovery, and minimal OpenAPI documents.

The aggregator tries aggregated discovery at `/apis` and falls back to the legacy lists. It also
uses a version's resource list as its availability check. Custom metrics are subresources, such as
`statefulsets.apps/replicas`.
"""

import re
from collections.abc import Iterable, Mapping, Sequence
from typing import Any, Final

import msgspec

AGGREGATED: Final = "apidiscovery.k8s.io"
AGGREGATED_TYPE: Final = "application/json;g=apidiscovery.k8s.io;v=v2;as=APIGroupDiscoveryList"
_VERBS: Final = ("get",)
_PARAMETER: Final = re.compile(r"\s*;\s*")


class MetricResource(msgspec.Struct, frozen=True, kw_only=True):
    """`of` is the parent resource of a custom metric, and empty for an external one."""

    name: str
    kind: str
    of: str = ""

    @property
    def full_name(self) -> str:
        return f"{self.of}/{self.name}" if self.of else self.name


class MetricsApiGroup(msgspec.Struct, frozen=True, kw_only=True):
    """An API group with a single version."""

    name: str
    version: str
    resources: tuple[MetricResource, ...] = ()

    @property
    def group_version(self) -> str:
        return f"{self.name}/{self.version}"


def api_group_list(groups: Iterable[MetricsApiGroup]) -> bytes:
    """Return the body of `/apis`."""
    return msgspec.json.encode(
        {"kind": "APIGroupList", "apiVersion": "v1", "groups": [_group(group) for group in groups]}
    )


def api_group(group: MetricsApiGroup) -> bytes:
    """Return the body of `/apis/GROUP`."""
    return msgspec.json.encode({"kind": "APIGroup", "apiVersion": "v1", **_group(group)})


def resource_list(group: MetricsApiGroup) -> bytes:
    """Return the body of `/apis/GROUP/VERSION`."""
    resources = [
        {
            "name": resource.full_name,
            "singularName": "",
            "namespaced": True,
            "kind": resource.kind,
            "verbs": _VERBS,
        }
        for resource in group.resources
    ]
    return msgspec.json.encode(
        {
            "kind": "APIResourceList",
            "apiVersion": "v1",
            "groupVersion": group.group_version,
            "resources": resources,
        }
    )


def discovery_list(groups: Iterable[MetricsApiGroup]) -> bytes:
    """Return the body of `/apis` for aggregated discovery."""
    return msgspec.json.encode(
        {
            "kind": "APIGroupDiscoveryList",
            "apiVersion": f"{AGGREGATED}/v2",
            "metadata": {},
            "items": [_group_discovery(group) for group in groups],
        }
    )


def wants_aggregated(accept: str) -> bool:
    """Return whether the Accept header includes aggregated discovery v2."""
    return any(_is_aggregated(accepted) for accepted in accept.split(","))


def openapi_v2(title: str, version: str) -> bytes:
    """Return an OpenAPI v2 document without paths."""
    info = {"title": title, "version": version}
    return msgspec.json.encode({"swagger": "2.0", "info": info, "paths": {}})


def openapi_v3_index(paths: Sequence[str], digest: str) -> bytes:
    """Return the OpenAPI v3 index; `digest` is the documents' content hash."""
    urls = {
        path: {"serverRelativeURL": f"/openapi/v3/{path}?hash={digest}"} for path in sorted(paths)
    }
    return msgspec.json.encode({"paths": urls})


def _group(group: MetricsApiGroup) -> Mapping[str, Any]:
    version = {"groupVersion": group.group_version, "version": group.version}
    return {"name": group.name, "versions": [version], "preferredVersion": version}


def _is_aggregated(accepted: str) -> bool:
    media, *parameters = _PARAMETER.split(accepted.strip())
    required = {"g=apidiscovery.k8s.io", "v=v2", "as=APIGroupDiscoveryList"}
    return media == "application/json" and required <= set(parameters)


def _group_discovery(group: MetricsApiGroup) -> Mapping[str, Any]:
    resources = [_resource(metric, group) for metric in group.resources if not metric.of]
    parents = dict.fromkeys(metric.of for metric in group.resources if metric.of)
    parent_resources = [
        {
            "resource": parent,
            "scope": "Namespaced",
            "singularResource": "",
            "verbs": [],
            "subresources": [
                _subresource(metric, group) for metric in group.resources if metric.of == parent
            ],
        }
        for parent in parents
    ]
    version = {
        "version": group.version,
        "resources": [*resources, *parent_resources],
        "freshness": "Current",
    }
    return {
        "metadata": {"name": group.name, "creationTimestamp": None},
        "versions": [version],
    }


def _resource(resource: MetricResource, group: MetricsApiGroup) -> Mapping[str, Any]:
    return {
        "resource": resource.name,
        "responseKind": _kind(resource, group),
        "scope": "Namespaced",
        "singularResource": "",
        "verbs": _VERBS,
    }


def _subresource(resource: MetricResource, group: MetricsApiGroup) -> Mapping[str, Any]:
    return {
        "subresource": resource.name,
        "responseKind": _kind(resource, group),
        "verbs": _VERBS,
    }


def _kind(resource: MetricResource, group: MetricsApiGroup) -> Mapping[str, str]:
    return {"group": group.name, "version": group.version, "kind": resource.kind}
