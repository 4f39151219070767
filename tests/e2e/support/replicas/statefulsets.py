"""Helpers for autoscaled StatefulSets on a real control plane."""

import time
from typing import Any, Final

from tests.e2e.support.commands import Object
from tests.e2e.support.controlplane import ControlPlane
from tests.e2e.support.objects import PODS
from tests.e2e.support.replicas.autoscaling import (
    APISERVICES,
    RECORDED,
    SCALERS,
    SETS,
    S,
    condition,
    export,
    replicas,
    scaler,
    stateful_set,
)
from tests.e2e.support.replicas.deletion_monitor import surviving_pods
from tests.e2e.support.replicas.scale_targets import MERGE
from tests.support.fakes.prometheus_api import FakePrometheus
from tests.support.harness.polling import consistently, eventually

REGISTRATION: Final = f"{APISERVICES}/v1beta1.external.metrics.k8s.io"
STABLE_S: Final = 3.0
"""Spans several HPA syncs."""


def wait_until_ready(plane: ControlPlane, name: str, number: int) -> None:
    """Wait until a StatefulSet has exactly `number` pods, all ready."""
    eventually(
        lambda: plane.ask("GET", f"{SETS}/{name}")["status"],
        lambda found: (found.get("readyReplicas"), found.get("replicas")) == (number, number),
    )


def create_workload(
    plane: ControlPlane, api: FakePrometheus, name: str, number: int, *metrics: str, **spec: Any
) -> Object:
    """Create a workload whose members all hold state, and return its HPA."""
    indices = list(range(1, number + 1)) if {S, RECORDED} & set(metrics) else ()
    export(api, name, number, indices)
    body = stateful_set(name, number)
    body["spec"].update(spec)
    plane.create(SETS, body)
    wait_until_ready(plane, name, number)
    made: Object = plane.create(SCALERS, scaler(name, *metrics))
    eventually(lambda: condition(plane, name).get("status"), lambda found: found == "True")
    return made


def delete_workload(plane: ControlPlane, name: str) -> None:
    """Delete a workload and its autoscaler."""
    plane.ask("DELETE", f"{SCALERS}/{name}")
    plane.ask("DELETE", f"{SETS}/{name}")


def scale(plane: ControlPlane, name: str, number: int) -> None:
    """Scale a StatefulSet manually."""
    change = {"spec": {"replicas": number}}
    plane.ask("PATCH", f"{SETS}/{name}/scale", change, content_type=MERGE)


def pods(name: str, *ordinals: int) -> frozenset[str]:
    """Return the names of pods."""
    return frozenset(f"{name}-{each}" for each in ordinals)


def assert_stable(plane: ControlPlane, name: str, number: int) -> None:
    """Assert that desired and current replicas stay at `number`."""
    consistently(
        lambda: replicas(plane, name), lambda found: found == (number, number), for_s=STABLE_S
    )


def wait_for_survivors(plane: ControlPlane, name: str, left: frozenset[str]) -> None:
    """Wait until only these pods remain, and assert that they stay."""
    path = f"{PODS}?labelSelector=app%3D{name}"
    eventually(lambda: surviving_pods(plane, path), lambda seen: seen == left)
    consistently(lambda: surviving_pods(plane, path), lambda seen: seen == left, for_s=2.0)


def set_ready(plane: ControlPlane, name: str, *, is_ready: bool) -> None:
    found = plane.ask("GET", f"{PODS}/{name}")
    conditions = [
        {**each, "status": str(is_ready)} if each["type"] == "Ready" else each
        for each in found["status"]["conditions"]
    ]
    status = {"status": {"conditions": conditions}}
    plane.ask("PATCH", f"{PODS}/{name}/status", status, content_type=MERGE)


def wait_for_availability(plane: ControlPlane, status: str) -> None:
    """Wait for the APIService's Available status, forcing a check on each poll."""

    def look() -> str:
        change = {"metadata": {"annotations": {"test/looked": str(time.monotonic_ns())}}}
        plane.ask("PATCH", REGISTRATION, change, content_type=MERGE)
        listed = plane.ask("GET", REGISTRATION)["status"]["conditions"]
        return str(next(each["status"] for each in listed if each["type"] == "Available"))

    eventually(look, lambda found: found == status)
