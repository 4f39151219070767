"""Helpers for autoscaled StatefulSets on a real control plane."""

import time
from typing import Any, Final

from tests.e2e.support.commands import Object
from tests.e2e.support.controlplane import ControlPlane
from tests.e2e.support.objects import PODS
from tests.e2e.support.replicas.autoscaling import (
    APISERVICES,
    HPAS,
    RECORDED,
    SETS,
    STATEFUL,
    condition,
    export,
    hpa,
    replicas,
    stateful_set,
)
from tests.e2e.support.replicas.deletion_monitor import surviving_pods
from tests.e2e.support.replicas.scale_targets import MERGE
from tests.support.fakes.prometheus_api import FakePrometheus
from tests.support.harness.polling import consistently, eventually

REGISTRATION: Final = f"{APISERVICES}/v1beta1.external.metrics.k8s.io"
STABLE_S: Final = 3.0
"""Spans several HPA syncs."""


def wait_until_ready(plane: ControlPlane, name: str, count: int) -> None:
    """Wait until a StatefulSet has exactly `count` pods, all ready."""
    eventually(
        lambda: plane.request("GET", f"{SETS}/{name}")["status"],
        lambda status: (status.get("readyReplicas"), status.get("replicas")) == (count, count),
    )


def create_workload(
    plane: ControlPlane, api: FakePrometheus, name: str, count: int, *metrics: str, **spec: Any
) -> Object:
    """Create a workload whose members all hold state, and return its HPA."""
    indices = list(range(1, count + 1)) if {STATEFUL, RECORDED} & set(metrics) else ()
    export(api, name, count, indices)
    body = stateful_set(name, count)
    body["spec"].update(spec)
    plane.create(SETS, body)
    wait_until_ready(plane, name, count)
    created: Object = plane.create(HPAS, hpa(name, *metrics))
    eventually(lambda: condition(plane, name).get("status"), lambda status: status == "True")
    return created


def delete_workload(plane: ControlPlane, name: str) -> None:
    """Delete a workload and its autoscaler."""
    plane.request("DELETE", f"{HPAS}/{name}")
    plane.request("DELETE", f"{SETS}/{name}")


def scale(plane: ControlPlane, name: str, count: int) -> None:
    """Scale a StatefulSet manually."""
    change = {"spec": {"replicas": count}}
    plane.request("PATCH", f"{SETS}/{name}/scale", change, content_type=MERGE)


def pods(name: str, *ordinals: int) -> frozenset[str]:
    """Return the names of pods."""
    return frozenset(f"{name}-{ordinal}" for ordinal in ordinals)


def assert_stable(plane: ControlPlane, name: str, count: int) -> None:
    """Assert that desired and current replicas stay at `count`."""
    consistently(
        lambda: replicas(plane, name), lambda actual: actual == (count, count), for_s=STABLE_S
    )


def wait_for_survivors(plane: ControlPlane, name: str, expected: frozenset[str]) -> None:
    """Wait until only these pods remain, and assert that they stay."""
    path = f"{PODS}?labelSelector=app%3D{name}"
    eventually(lambda: surviving_pods(plane, path), lambda actual: actual == expected)
    consistently(lambda: surviving_pods(plane, path), lambda actual: actual == expected, for_s=2.0)


def set_ready(plane: ControlPlane, name: str, *, is_ready: bool) -> None:
    pod = plane.request("GET", f"{PODS}/{name}")
    conditions = [
        {**item, "status": str(is_ready)} if item["type"] == "Ready" else item
        for item in pod["status"]["conditions"]
    ]
    status = {"status": {"conditions": conditions}}
    plane.request("PATCH", f"{PODS}/{name}/status", status, content_type=MERGE)


def wait_for_availability(plane: ControlPlane, status: str) -> None:
    """Wait for the APIService's Available status, forcing a check on each poll."""

    def poll() -> str:
        change = {"metadata": {"annotations": {"test/looked": str(time.monotonic_ns())}}}
        plane.request("PATCH", REGISTRATION, change, content_type=MERGE)
        conditions = plane.request("GET", REGISTRATION)["status"]["conditions"]
        return str(next(item["status"] for item in conditions if item["type"] == "Available"))

    eventually(poll, lambda actual: actual == status)
