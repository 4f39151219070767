"""Decides a Deployment's desired count, victims, exported count and deletion costs.

Each follows from those before it, and none feeds back: a pod's health changes which pods go, and
never how many are desired.
"""

from collections.abc import Iterable
from math import inf
from typing import Final

import msgspec
from msgspec.structs import replace

from springtide.replicas.engine.deployment.pods import DeploymentPod
from springtide.replicas.engine.deployment.replica_sets import (
    count_removable,
    deletion_costs,
    update_losses,
)
from springtide.replicas.engine.deployment.view import DeploymentView
from springtide.replicas.engine.phases import (
    RoundDecision,
    current_replicas,
    reschedule_round,
    start_round,
)
from springtide.replicas.engine.round_config import RoundConfig
from springtide.replicas.engine.status_checks import expect_max
from springtide.replicas.engine.workload_changes import adopt_count
from springtide.replicas.model.status import ScalingStatus

VICTIMS_MAX: Final = 500
"""So many pod names fit into the stored status. Further victims are named as these go."""
SHORTAGE_MS: Final = 30_000
"""A restart or a failover that is shorter than this does not undo a drain."""
OUTAGE_MS: Final = 5_000
"""The same, if no pod serves at all."""
UPDATING: Final = "The Deployment is being updated; scale-down waits until that is done or stuck."
_WOULD_DELETE_NEEDED_POD: Final = (
    "The update is stuck, and a lower count could delete a pod that the load needs; give the update "
    "room, or undo it."
)


class LoadCount(msgspec.Struct, frozen=True):
    """The result of an evaluation, within its limits and windows."""

    replicas: int
    why: str


class DeploymentPlan(msgspec.Struct, frozen=True, kw_only=True):
    """`hold` says why the surplus pods stay, unless they only wait for their round or drain."""

    status: ScalingStatus
    costs: dict[str, int]
    hold: str


def plan_deployment(
    config: RoundConfig,
    view: DeploymentView,
    stored: ScalingStatus,
    load: LoadCount | None,
    *,
    now_ms: int,
) -> DeploymentPlan:
    """Return the next status and costs. `load` is None between two evaluations."""
    present = {pod.name: pod for pod in view.pods}
    named = [present[name] for name in stored.victims if name in present]

    # 1. Keep the pods that someone else has added, or step 3 would take them for a surplus.
    status = _follow_workload(config, view, stored, len(named), now_ms=now_ms)

    # 2. Follow the load. An evaluation that did not know the count of step 1 is out of date.
    if load is not None and status.expect == stored.expect:
        status = _follow_load(config, view, status, load, now_ms=now_ms)

    # 3. Choose the pods that go. Earlier victims stay chosen if they can, since drains take long.
    if view.is_updating:
        chosen = _choose_in_update(view, named, status.expect)
    else:
        chosen = _choose(view, named, status.expect)

    # 4. Let no victim return while an HPA may still delete it: it would lose its new sessions.
    waiting = _still_released(view, stored, named, chosen)
    victims = [*chosen, *waiting][:VICTIMS_MAX]
    status = replace(status, victims=tuple(pod.name for pod in victims))

    # 5. Give an endpoint that is named late, as after an update, a whole round to move its state.
    if any(pod.takes_work and pod.is_ready for pod in set(victims).difference(named)):
        status = reschedule_round(status, config.schedule, now_ms=now_ms)

    # 6. Export the lowest count that deletes only drained victims. It rises again if that stops
    # being true before the HPA acts. Until the round ends, or without fresh pods, it cannot fall.
    lowest = status.expect
    if now_ms < status.scaling_ms or view.is_stale:
        lowest = status.current
    safe = safe_count(view, status, is_returning=bool(waiting))
    status = replace(status, current=max(lowest, safe))

    # 7. Put the drained victims first in the order of deletion. Step 6 trusts only the costs that
    # it reads back, so these count from the next call.
    costs = deletion_costs(view.pods, set(status.victims))
    return DeploymentPlan(status=status, costs=costs, hold=_hold(view, status, victims, safe))


def _follow_workload(
    config: RoundConfig, view: DeploymentView, status: ScalingStatus, victims: int, *, now_ms: int
) -> ScalingStatus:
    if view.is_stale:
        return status
    explained = max(status.workload_replicas or 0, status.current, *view.recent_counts)
    status = replace(status, workload_replicas=view.replicas)
    if view.is_frozen:
        count, why = view.replicas, "Scale-down is frozen"
    elif view.replicas > explained:
        count = view.replicas - victims
        why = f"The workload was scaled to {view.replicas} replicas from outside"
    else:
        return status
    # This may exceed the maximum, so that the next evaluation chooses which pods go.
    count = min(count, expect_max(config.limits))
    return adopt_count(status, count, f"{why}; keeping {count}.", period_ms=0, now_ms=now_ms)


def _follow_load(
    config: RoundConfig,
    view: DeploymentView,
    status: ScalingStatus,
    load: LoadCount,
    *,
    now_ms: int,
) -> ScalingStatus:
    # Victims are released one by one, so a drain that outlasts its round delays no other change.
    is_round_over = now_ms >= status.scaling_ms
    if load.replicas > status.expect:
        may_start = is_round_over or config.knobs.preempt_up
    else:
        # Unlike other holds, these also stop a forced override and a lowered maximum.
        may_start = is_round_over and not (view.is_frozen or view.waits_for_update)
    if load.replicas == status.expect or not may_start:
        return status
    current = current_replicas(status, now_ms, knobs=config.knobs)
    decision = RoundDecision(current=current, expect=load.replicas, why=load.why)
    return start_round(status, decision, config.schedule, now_ms=now_ms)


def _choose(view: DeploymentView, named: list[DeploymentPod], expect: int) -> list[DeploymentPod]:
    """Return all but `expect` pods."""
    victims = list(named)
    staying = _in_removal_order(view, set(view.pods).difference(named))

    # Pods above `spec.replicas` are being deleted already, and need no victim.
    surplus = min(len(view.pods), view.replicas) - expect
    while len(victims) < min(surplus, VICTIMS_MAX):
        victims.append(staying.pop(0))

    # A victim that still has state returns before a drained one, which can go now. Otherwise the
    # last one named, which had the most load, returns first.
    while victims and len(view.pods) - len(victims) < expect:
        victims.remove(max(reversed(victims), key=lambda pod: (pod.stage, pod.is_ready)))

    # One victim stands in for one failed pod, which goes in its place.
    replaced = []
    for pod in staying:
        if victims and _has_failed(view, pod):
            stand_in = max(reversed(victims), key=lambda victim: victim.stage)
            if stand_in.is_pod_ready or stand_in.stage > pod.stage:
                victims.remove(stand_in)
                replaced.append(pod)
    return [*replaced, *victims]


def _choose_in_update(
    view: DeploymentView, named: list[DeploymentPod], expect: int
) -> list[DeploymentPod]:
    """Return the victims while the pods have several templates. `expect` healthy ones stay."""
    if view.replicas <= expect:
        return []
    healthy = {pod for pod in view.pods if pod.is_pod_ready and not _has_failed(view, pod)}
    spare = max(0, len(healthy) - expect)

    # An update that moves deletes the draining pods first, and needs those that are starting.
    candidates = [pod for pod in named if pod.is_pod_ready]
    if view.waits_for_update:
        return candidates[:spare]

    # In one that is stuck, Kubernetes chooses the ReplicaSets, and we choose within them.
    required = _next_deletions(view, named)
    if len(healthy.intersection(required)) > spare:
        return []
    spare -= len(healthy.intersection(required))
    # If only one template serves, all of its surplus will go, and can drain together.
    if len({pod.revision for pod in healthy}) == 1:
        candidates += _in_removal_order(view, healthy.difference(candidates))
    others = [pod for pod in candidates if pod not in required]
    return [*required, *others[:spare]]


def _next_deletions(view: DeploymentView, named: list[DeploymentPod]) -> list[DeploymentPod]:
    """Return the pods that must drain before the count of an update can fall by one."""
    ordered = [*named, *_in_removal_order(view, set(view.pods).difference(named))]
    drained = {pod for pod in named if pod.is_drained}
    ordered.sort(key=lambda pod: (pod.stage, pod not in drained))
    deletions = []
    for revision, count in sorted(update_losses(view.pods, view.replicas).items()):
        deletions += [pod for pod in ordered if pod.revision == revision][:count]
    return deletions


def _in_removal_order(view: DeploymentView, pods: Iterable[DeploymentPod]) -> list[DeploymentPod]:
    """Sort the pods so that the one that is missed least comes first."""

    def importance(pod: DeploymentPod) -> tuple[int, bool, float, bool, int]:
        return (
            pod.stage,
            pod.is_target and pod.is_ready,
            # An unknown load may be the highest.
            view.loads.get(pod.name, inf),
            # A failover leaves the workload without a leader for some seconds.
            pod.name == view.leader,
            -pod.index,
        )

    return sorted(pods, key=importance)


def _has_failed(view: DeploymentView, pod: DeploymentPod) -> bool:
    if pod.name not in view.failing:
        return False
    patience_ms = OUTAGE_MS if _is_outage(view) else SHORTAGE_MS
    return view.shortage_ms >= patience_ms


def _is_outage(view: DeploymentView) -> bool:
    return not any(pod.takes_work for pod in view.pods)


def _still_released(
    view: DeploymentView,
    stored: ScalingStatus,
    named: list[DeploymentPod],
    chosen: list[DeploymentPod],
) -> list[DeploymentPod]:
    """Return the drained victims that are needed again, but that a recent count gave away."""
    # A Service without endpoints loses more than the preStop hook would.
    if _is_outage(view):
        return []
    names = {pod.name for pod in chosen}
    returning = [pod for pod in named if pod.is_drained and pod.name not in names]
    lowest = min([stored.current, *view.recent_counts])
    if view.is_updating:
        return returning if lowest < view.replicas else []
    # Such a count is met first by the other drained victims, and by pods that have yet to serve.
    idle = {pod for pod in chosen if pod.is_drained}
    idle.update(pod for pod in view.pods if not (pod.is_pod_ready or pod.is_ready))
    uncovered = len(view.pods) - lowest - len(idle.difference(returning))
    return returning[: max(0, uncovered)]


def safe_count(view: DeploymentView, status: ScalingStatus, *, is_returning: bool) -> int:
    """Return the lowest count that keeps the desired pods, and deletes only drained victims."""
    victims = set(status.victims)
    if not view.is_updating:
        count = len(view.pods) - count_removable(view.pods, victims)
        return min(view.replicas, max(count, status.expect))
    if view.waits_for_update or is_returning or view.replicas <= status.expect:
        return view.replicas
    # The ReplicaSets' shares change with each step, so the count falls by one at a time.
    for revision, loss in update_losses(view.pods, view.replicas).items():
        if count_removable([pod for pod in view.pods if pod.revision == revision], victims) < loss:
            return view.replicas
    return view.replicas - 1


def _hold(
    view: DeploymentView, status: ScalingStatus, victims: list[DeploymentPod], safe: int
) -> str:
    if view.replicas <= status.expect or safe < view.replicas:
        return ""
    if view.waits_for_update:
        return UPDATING
    if view.is_updating and not victims:
        return _WOULD_DELETE_NEEDED_POD
    first = min(view.pods, key=lambda pod: pod.stage, default=None)
    if first is not None and not first.is_pod_ready and not first.is_drained:
        return f"Kubernetes would delete the unready pod {first.name} first, which has not drained."
    return ""
