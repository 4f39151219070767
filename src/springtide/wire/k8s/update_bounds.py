"""Reads the bounds of a Deployment's rolling update."""

from collections.abc import Iterable
from typing import Final

import msgspec

from springtide.base.patterns import lazy_pattern
from springtide.model.update import UpdateBounds
from springtide.wire.errors import MalformedObjectError
from springtide.wire.k8s import schema
from springtide.wire.k8s.controllers.fields import Field
from springtide.wire.k8s.controllers.rollouts import max_unavailable
from springtide.wire.k8s.decode_cache import decode_untyped
from springtide.wire.k8s.workloads import WorkloadEntry

_REPLICA_SET: Final = lazy_pattern(r'(?:ReplicaSet|replica set) "[^"]+-([^"-]+)"')


class _Spec(msgspec.Struct, frozen=True):
    replicas: int = 1
    strategy: object = None
    paused: bool = False


class _Deployment(msgspec.Struct, frozen=True):
    spec: _Spec
    status: schema.ReplicaStatus = schema.ReplicaStatus()


def update_bounds(
    replicas: int,
    strategy: object,
    conditions: Iterable[schema.Condition] = (),
    *,
    is_paused: bool = False,
) -> UpdateBounds:
    """Return the bounds for a Deployment's `spec.strategy`. Raises MalformedObjectError."""
    unavailable = max_unavailable(Field({"strategy": strategy}, "spec"), replicas)
    return UpdateBounds(
        replicas=replicas,
        max_unavailable=unavailable,
        is_paused=is_paused,
        revision=_revision(conditions),
    )


def _revision(conditions: Iterable[schema.Condition]) -> str:
    """The controller names the new ReplicaSet only in this message, as in `syncRolloutStatus`."""
    for condition in conditions:
        if condition.type == "Progressing" and (match := _REPLICA_SET.search(condition.message)):
            return match[1]
    return ""


def read_update_bounds(data: msgspec.Raw) -> UpdateBounds:
    """Read a Deployment as the API server has stored it."""
    deployment = msgspec.json.decode(data, type=_Deployment)
    spec, conditions = deployment.spec, deployment.status.conditions
    return update_bounds(spec.replicas, spec.strategy, conditions, is_paused=spec.paused)


def bounds_by_workload(entries: Iterable[WorkloadEntry]) -> dict[str, UpdateBounds]:
    """Return `GangInput.update_bounds` for the workloads of a report's input."""
    bounds = {}
    for entry in entries:
        if not isinstance(entry.workload, schema.Deployment):
            continue
        spec, conditions = entry.workload.spec, entry.workload.status.conditions
        strategy = decode_untyped(spec.strategy) if spec.strategy else None
        try:
            found = update_bounds(spec.replicas, strategy, conditions, is_paused=bool(spec.paused))
        except MalformedObjectError:
            continue  # No API server stores it, and the report rejects such a manifest.
        bounds[entry.key.label] = found
    return bounds
