"""Scale targets and scripted external metrics for testing the real HPA controller.

A Crew is a custom resource with a scale subresource and no controller, so each case sets its
desired and current replicas freely.
"""

import re
from collections.abc import Mapping, Sequence
from typing import Any, Final
from urllib.error import HTTPError
from urllib.parse import parse_qs, urlsplit

import msgspec

from tests.e2e.support.commands import Object
from tests.e2e.support.controlplane import ControlPlane
from tests.e2e.support.objects import PODS, a_pod
from tests.e2e.support.replicas.autoscaling import HPAS
from tests.support.fakes.kubernetes.hpa import (
    AMBIGUOUS,
    ReconcileResult,
    reconcile,
    reconcile_repeatedly,
)
from tests.support.fakes.kubernetes.hpa_behavior import DOWN, UP, HpaHistory, Rules
from tests.support.fakes.kubernetes.hpa_calculator import Items
from tests.support.fakes.kubernetes.hpa_cases import DEFAULT_TOLERANCE, ROWS, HpaCase, autoscaler_of
from tests.support.fakes.scripted_server import Body, ScriptedReply
from tests.support.harness.polling import eventually

GROUP: Final = "test.springtide.io"
DEFINITIONS: Final = "/apis/apiextensions.k8s.io/v1/customresourcedefinitions"
CREWS: Final = f"/apis/{GROUP}/v1/namespaces/default/crews"
MERGE: Final = "application/merge-patch+json"
METRICS: Final = ("e", "s")
DEFAULT_RULES: Final = (UP, DOWN)
"""Omitted from manifests, so that the API server's defaulting is tested."""


class HpaObservation(msgspec.Struct, frozen=True, kw_only=True):
    """The replica counts that an HPA wrote, and its ScalingActive reason."""

    written: list[int]
    reason: str


def slug(name: str) -> str:
    """Convert a case ID to an object name."""
    return re.sub(r"[^a-z0-9]+", "-", name.lower())


BY_SLUG: Final = {slug(name): row for name, row in ROWS.items()}


def install_crd(plane: ControlPlane) -> None:
    """Install the Crew CRD."""
    schema = {
        "type": "object",
        "properties": {
            "spec": {"type": "object", "properties": {"replicas": {"type": "integer"}}},
            "status": {
                "type": "object",
                "properties": {"replicas": {"type": "integer"}, "selector": {"type": "string"}},
            },
        },
    }
    paths = {
        "specReplicasPath": ".spec.replicas",
        "statusReplicasPath": ".status.replicas",
        "labelSelectorPath": ".status.selector",
    }
    version = {
        "name": "v1",
        "served": True,
        "storage": True,
        "schema": {"openAPIV3Schema": schema},
        "subresources": {"status": {}, "scale": paths},
    }
    names = {"plural": "crews", "singular": "crew", "kind": "Crew", "listKind": "CrewList"}
    spec = {"group": GROUP, "scope": "Namespaced", "names": names, "versions": [version]}
    plane.create(DEFINITIONS, {"metadata": {"name": f"crews.{GROUP}"}, "spec": spec})
    eventually(lambda: is_served(plane), bool, timeout_s=30)


def is_served(plane: ControlPlane) -> bool:
    """Return whether crews can be listed."""
    try:
        return "items" in plane.request("GET", CREWS)
    except HTTPError as error:
        error.close()
        return False


def serve_metrics(path: str, _request: Body) -> ScriptedReply | Body | list[Any]:
    """Serve a case's values as an external metrics API."""
    url = urlsplit(path)
    selector = parse_qs(url.query)["labelSelector"][0]
    row = BY_SLUG[selector.partition("=")[2]]
    items = row.values[METRICS.index(url.path.rpartition("/")[2])]
    if items is None:
        return ScriptedReply(status=503, body=b'{"kind":"Status","status":"Failure","code":503}')
    return _value_list(items)


def _value_list(items: Items) -> Body:
    values = [
        {
            "metricName": "e",
            "metricLabels": {},
            "timestamp": "2026-01-02T03:04:05Z",
            "value": f"{millis}m",
        }
        for millis in items
    ]
    kind = {"kind": "ExternalMetricValueList", "apiVersion": "external.metrics.k8s.io/v1beta1"}
    return {**kind, "metadata": {}, "items": values}


def create(plane: ControlPlane, name: str, row: HpaCase) -> None:
    """Create a case's Crew, ready pods and HPA."""
    scale = row.scale
    kind = {"apiVersion": f"{GROUP}/v1", "kind": "Crew", "metadata": {"name": name}}
    plane.create(CREWS, {**kind, "spec": {"replicas": scale.desired}})
    status = {"replicas": scale.current, "selector": f"app={name}"}
    plane.request("PATCH", f"{CREWS}/{name}/status", {"status": status}, content_type=MERGE)
    for number in range(scale.ready):
        ready_pod(plane, f"{name}-{number}", app=name)
    plane.create(HPAS, autoscaler(name, row))


def ready_pod(plane: ControlPlane, name: str, *, app: str) -> None:
    """Create an unscheduled pod that reports Ready."""
    body = a_pod(name, schedulerName="nobody")
    body["metadata"]["labels"] = {"app": app}
    plane.create(PODS, body)
    ready = {"type": "Ready", "status": "True"}
    status = {"phase": "Running", "conditions": [ready]}
    plane.request("PATCH", f"{PODS}/{name}/status", {"status": status}, content_type=MERGE)


def autoscaler(name: str, row: HpaCase) -> Object:
    selector = {"matchLabels": {"row": name}}
    key = "averageValue" if row.kind == "AverageValue" else "value"
    behavior = {
        direction: _rules(rules, row)
        for direction, rules in (("scaleUp", row.behavior.up), ("scaleDown", row.behavior.down))
    }
    return {
        "metadata": {"name": name},
        "spec": {
            "scaleTargetRef": {"apiVersion": f"{GROUP}/v1", "kind": "Crew", "name": name},
            "minReplicas": row.bounds.minimum,
            "maxReplicas": row.bounds.maximum,
            "metrics": [
                {
                    "type": "External",
                    "external": {
                        "metric": {"name": metric, "selector": selector},
                        "target": {"type": row.kind, key: "1"},
                    },
                }
                for metric, _ in zip(METRICS, row.values, strict=False)
            ],
            "behavior": behavior,
        },
    }


def _rules(rules: Rules, row: HpaCase) -> Object:
    tolerance = {} if row.tolerance == DEFAULT_TOLERANCE else {"tolerance": "0"}
    if rules in DEFAULT_RULES:
        return tolerance
    return {
        **tolerance,
        "stabilizationWindowSeconds": int(rules.window_s),
        "selectPolicy": rules.select,
        "policies": [
            {"type": policy.kind, "value": policy.value, "periodSeconds": int(policy.period_s)}
            for policy in rules.policies
        ],
    }


class ScaleRecorder:
    """Records replica count changes by polling."""

    def __init__(self, plane: ControlPlane, rows: Mapping[str, HpaCase]) -> None:
        self._plane = plane
        self._written = {name: [row.scale.desired] for name, row in rows.items()}

    def poll(self) -> dict[str, HpaObservation]:
        """Poll and return the observations so far."""
        for crew in self._plane.request("GET", CREWS)["items"]:
            written = self._written[crew["metadata"]["name"]]
            if crew["spec"]["replicas"] != written[-1]:
                written.append(crew["spec"]["replicas"])
        reasons = {
            item["metadata"]["name"]: active_reason(item)
            for item in self._plane.request("GET", HPAS)["items"]
        }
        return {
            name: HpaObservation(written=list(written), reason=reasons[name])
            for name, written in self._written.items()
        }


def active_reason(scaler: Object) -> str:
    """Return the reason of the condition ScalingActive, empty if there is none yet."""
    conditions: Sequence[Object] = scaler.get("status", {}).get("conditions", [])
    reasons = [item["reason"] for item in conditions if item["type"] == "ScalingActive"]
    return reasons[0] if reasons else ""


def simulated(row: HpaCase) -> HpaObservation:
    """Return the fake HPA's result for a case."""
    autoscaler = autoscaler_of(row)
    written = reconcile_repeatedly(autoscaler, row.scale, row.values)
    scale = msgspec.structs.replace(row.scale, desired=written[-1])
    last: ReconcileResult = reconcile(
        autoscaler, HpaHistory(), scale=scale, metric_values=row.values, now_s=0.0
    )[1]
    assert last.reason != AMBIGUOUS
    return HpaObservation(written=written, reason=last.reason)
