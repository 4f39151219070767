"""Keeps the status true to a workload that others change too: updates, failures and operators.

A pod that no scale-down has chosen must serve. So the desired count rises to include such a pod,
and only an ordinary scale-down removes it again.
"""

import msgspec
from msgspec.structs import replace

from springtide.replicas.engine.phases import RoundDecision, start_round
from springtide.replicas.engine.status_checks import expect_max
from springtide.replicas.engine.victim_choice import (
    OUTAGE_MS,
    SHORTAGE_MS,
    count_healthy,
    spare_victims,
)
from springtide.replicas.engine.victims import DeploymentPod, safe_count
from springtide.replicas.model.limits import ReplicaLimits, RoundSchedule
from springtide.replicas.model.status import ScalingStatus


class DeploymentView(msgspec.Struct, frozen=True, kw_only=True, tag=True):
    """The pods that are not terminating, and `spec.replicas` as read after them.

    While `is_paused`, by an update or a wrong deletion, no pod is a victim. `shortage_ms` is for
    how long fewer pods than desired have been healthy, without the victims.
    """

    pods: tuple[DeploymentPod, ...]
    replicas: int | None
    is_paused: bool = False
    shortage_ms: int = 0


class StatefulSetView(msgspec.Struct, frozen=True, kw_only=True, tag=True):
    """`spec.replicas`, and the highest protected index."""

    replicas: int
    floor: int


def follow_deployment(
    status: ScalingStatus, view: DeploymentView, limits: ReplicaLimits, *, now_ms: int
) -> ScalingStatus:
    # 1. Return the victims that are needed again.
    status = replace(status, victims=_remaining_victims(status, view))

    # 2. Count all other pods as desired. An update's surge is above `spec.replicas` and does not
    # count. If that field cannot be read, the exported count stands in for it.
    replicas = status.current if view.replicas is None else view.replicas
    staying = min(len(view.pods), replicas) - len(status.victims)
    # This may exceed the maximum, so that the next evaluation chooses which pods go.
    staying = min(staying, expect_max(limits))
    if staying > status.expect:
        why = f"Keeping {staying} pods, which run and which no scale-down has chosen."
        status = _raise_count(status, staying, why, period_ms=0, now_ms=now_ms)

    # 3. Release each victim that has drained. The replacement of a lost pod would be deleted in its
    # place, so that must have started.
    is_complete = not status.victims or len(view.pods) - len(status.victims) >= status.expect
    if now_ms >= status.scaling_ms and is_complete and not view.is_paused:
        safe = safe_count(view.pods, status.expect, status.victims)
        status = replace(status, current=min(status.current, safe))
    return status


def _remaining_victims(status: ScalingStatus, view: DeploymentView) -> tuple[str, ...]:
    if view.is_paused:
        return ()
    patience_ms = SHORTAGE_MS if count_healthy(view.pods, status.victims) else OUTAGE_MS
    # No pod will replace a victim if the workload is down to the desired count already.
    is_scaled_down = view.replicas is not None and view.replicas <= status.expect
    if is_scaled_down or view.shortage_ms >= patience_ms:
        return spare_victims(view.pods, status.victims, expect=status.expect)
    present = {pod.name for pod in view.pods}
    return tuple(name for name in status.victims if name in present)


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
    if count <= status.expect:
        return status
    why = f"The workload was scaled to {view.replicas} replicas from outside; keeping {count}."
    return _raise_count(status, count, why, period_ms=schedule.period_ms, now_ms=now_ms)


def _raise_count(
    status: ScalingStatus, count: int, why: str, *, period_ms: int, now_ms: int
) -> ScalingStatus:
    """The pods exist already, so the count is exported at once, before an HPA deletes them."""
    current = max(status.current, count)
    if status.victims:
        # The other victims keep their deadlines.
        generation = status.generation + 1
        return replace(status, current=current, expect=count, generation=generation, reason=why)
    decision = RoundDecision(current=current, expect=count, why=why)
    return start_round(status, decision, RoundSchedule(period_ms=period_ms), now_ms=now_ms)
