"""Builds the fake HPA from a manifest, with the API server's defaults."""

from decimal import Decimal
from typing import Any

from tests.support.fakes.kubernetes.hpa import Autoscaler
from tests.support.fakes.kubernetes.hpa_behavior import DOWN, UP, Behavior, Bounds, Policy, Rules
from tests.support.fakes.kubernetes.hpa_calculator import MILLI, TOLERANCE, Metric, Tolerance

Json = dict[str, Any]


def autoscaler_of(spec: Json) -> Autoscaler:
    behavior = spec.get("behavior", {})
    up, down = behavior.get("scaleUp", {}), behavior.get("scaleDown", {})
    return Autoscaler(
        metrics=tuple(_metric(metric["external"]) for metric in spec["metrics"]),
        bounds=Bounds(minimum=spec["minReplicas"], maximum=spec["maxReplicas"]),
        behavior=Behavior(up=_rules(up, UP), down=_rules(down, DOWN)),
        tolerance=Tolerance(up=_tolerance(up), down=_tolerance(down)),
    )


def _metric(external: Json) -> Metric:
    target = external["target"]
    amount = target["averageValue" if target["type"] == "AverageValue" else "value"]
    return Metric(
        name=external["metric"]["name"],
        kind=target["type"],
        target_milli=int(Decimal(amount) * MILLI),
    )


def _rules(direction: Json, default: Rules) -> Rules:
    policies = tuple(
        Policy(kind=policy["type"], value=policy["value"], period_s=policy["periodSeconds"])
        for policy in direction.get("policies", ())
    )
    return Rules(
        window_s=direction.get("stabilizationWindowSeconds", default.window_s),
        select=direction.get("selectPolicy", default.select),
        policies=policies or default.policies,
    )


def _tolerance(direction: Json) -> float:
    return float(direction.get("tolerance", TOLERANCE))
