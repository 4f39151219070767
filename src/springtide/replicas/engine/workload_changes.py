"""Keeps the status true to a workload whose count others raise too.

A pod that no scale-down has chosen must serve. So the desired count rises to include such a pod,
and only an ordinary scale-down removes it again.
"""

import msgspec
from msgspec.structs import replace

from springtide.replicas.engine.phases import RoundDecision, start_round
from springtide.replicas.model.limits import ReplicaLimits, RoundSchedule
from springtide.replicas.model.status import ScalingStatus


class StatefulSetView(msgspec.Struct, frozen=True, kw_only=True, tag=True):
    """`spec.replicas`, and the highest protected index."""

    replicas: int
    floor: int


def follow_stateful_set(
    status: ScalingStatus,
    view: StatefulSetView,
    limits: ReplicaLimits,
    schedule: RoundSchedule,
    *,
    now_ms: int,
) -> ScalingStatus:
    """Adopt a count that someone else has raised.

    Drained pods also keep `spec.replicas` above the desired count until they are deleted, so only a
    rise counts.
    """
    before = status.workload_replicas
    status = replace(status, workload_replicas=view.replicas)
    if before is None or view.replicas <= max(before, status.current, view.floor):
        return status
    count = min(view.replicas, limits.maximum)
    why = f"The workload was scaled to {view.replicas} replicas from outside; keeping {count}."
    return adopt_count(status, count, why, period_ms=schedule.period_ms, now_ms=now_ms)


def adopt_count(
    status: ScalingStatus, count: int, why: str, *, period_ms: int, now_ms: int
) -> ScalingStatus:
    """The pods exist already, so the count is exported at once, before an HPA deletes them."""
    if count <= status.expect:
        return status
    current = max(status.current, count)
    if status.victims:
        # The other victims keep their deadlines.
        generation = status.generation + 1
        return replace(status, current=current, expect=count, generation=generation, reason=why)
    decision = RoundDecision(current=current, expect=count, why=why)
    return start_round(status, decision, RoundSchedule(period_ms=period_ms), now_ms=now_ms)
