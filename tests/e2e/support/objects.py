"""Builders and accessors for pods and nodes on a real API server."""

from typing import Any, Final

from tests.e2e.support.commands import Object
from tests.e2e.support.controlplane import ControlPlane

PODS: Final = "/api/v1/namespaces/default/pods"
NODES: Final = "/api/v1/nodes"


def a_pod(
    name: str,
    *,
    annotations: dict[str, str] | None = None,
    limits: tuple[dict[str, str], ...] = ({},),
    **spec: Any,
) -> Object:
    """Return a pod with one container per entry of `limits`."""
    containers = [
        {
            "name": f"c{position}",
            "image": "registry.invalid/work:1",
            "resources": {"requests": {"cpu": "10m"}, "limits": amounts},
        }
        for position, amounts in enumerate(limits)
    ]
    return {
        "apiVersion": "v1",
        "kind": "Pod",
        "metadata": {"name": name, "annotations": annotations or {}},
        "spec": {"containers": containers, **spec},
    }


def phases(plane: ControlPlane) -> dict[str, str]:
    """Return the phase of each pod."""
    pods = plane.request("GET", PODS)["items"]
    return {pod["metadata"]["name"]: pod["status"]["phase"] for pod in pods}


def readiness(plane: ControlPlane) -> dict[str, str]:
    """Return the status of each node's Ready condition."""
    nodes = plane.request("GET", NODES)["items"]
    return {
        node["metadata"]["name"]: condition["status"]
        for node in nodes
        for condition in node["status"].get("conditions", [])
        if condition["type"] == "Ready"
    }


def annotations(plane: ControlPlane, path: str) -> dict[str, str]:
    values = plane.request("GET", path)["metadata"].get("annotations", {})
    assert isinstance(values, dict)
    return values
