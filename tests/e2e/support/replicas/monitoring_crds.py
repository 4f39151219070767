"""Schemaless CRDs that replace those of prometheus-operator."""

from typing import Final

from tests.e2e.support.commands import Object
from tests.e2e.support.controlplane import ControlPlane

DEFINITIONS: Final = "/apis/apiextensions.k8s.io/v1/customresourcedefinitions"
MONITORING: Final = {"PodMonitor": "podmonitors", "PrometheusRule": "prometheusrules"}


def install_monitoring_crds(plane: ControlPlane) -> None:
    for kind, plural in MONITORING.items():
        plane.create(DEFINITIONS, definition(kind, plural))


def definition(kind: str, plural: str, api_version: str = "monitoring.coreos.com/v1") -> Object:
    group, name = api_version.split("/")
    schema = {"type": "object", "x-kubernetes-preserve-unknown-fields": True}
    version = {
        "name": name,
        "served": True,
        "storage": True,
        "schema": {"openAPIV3Schema": schema},
    }
    names = {"kind": kind, "plural": plural, "singular": kind.lower()}
    return {
        "metadata": {"name": f"{plural}.{group}"},
        "spec": {"group": group, "scope": "Namespaced", "names": names, "versions": [version]},
    }
