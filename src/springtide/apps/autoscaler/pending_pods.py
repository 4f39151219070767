"""Chooses the pending pods for which the autoscaler may add nodes."""

from collections import defaultdict
from math import inf
from typing import Final

from springtide.apps.autoscaler.explanations import Reasons
from springtide.apps.autoscaler.settings import AutoscalerSettings
from springtide.base.timestamps import format_timestamp
from springtide.model.capacity_request import virtual_owner
from springtide.model.pod import UNSCHEDULABLE, Pod
from springtide.model.scale_up_delay import DELAY_ANNOTATION, scale_up_due_s
from springtide.state.cache import ClusterCache
from springtide.state.cluster_state import ClusterState
from springtide.state.companion_pods import CompanionPods
from springtide.state.queues.admission import apply_queues

UNSEEN_S_MAX: Final = 300.0
"""A pod that no scheduler has tried reserves capacity until it is this old."""


def needs_node(pod: Pod, settings: AutoscalerSettings) -> bool:
    """Return whether an unbound pod may trigger a scale-up."""
    reason = pod.scheduled_reason
    is_bypassed = not reason and pod.spec.scheduler_name in settings.bypassed_schedulers
    return (
        reason == UNSCHEDULABLE or is_bypassed
    ) and pod.spec.priority >= settings.priority_cutoff


def admit(
    state: ClusterState, cache: ClusterCache, settings: AutoscalerSettings
) -> tuple[ClusterState, Reasons]:
    """Return the state without the pods that their queues hold back, and those by reason."""
    if not state.snapshot.pending:
        return state, []
    admitted = apply_queues(cache.input(), state)
    queued = defaultdict(list)
    for pod, reason in admitted.queued():
        if needs_node(pod, settings):
            queued[reason].append(pod)
    return admitted.released(), [(pods, f"it {reason}") for reason, pods in queued.items()]


def due_pods(
    state: ClusterState, settings: AutoscalerSettings, now_s: float, *, is_companion: bool
) -> tuple[list[Pod], float]:
    """Return the pods to plan for, and when the next delayed pod is due."""
    all_pending, companion = state.snapshot.pending, CompanionPods(state)
    chosen, next_s, delay_s = [], inf, settings.new_pod_delay_s
    for pod in all_pending:
        if not needs_node(pod, settings):
            continue
        # Only we know that a scheduler is bypassed.
        if is_companion and not companion.serves(pod, is_hidden=not pod.scheduled_reason):
            continue
        may_wait = delay_s or DELAY_ANNOTATION in pod.annotations
        if may_wait and (due_s := scale_up_due_s(pod, delay_s)) > now_s:
            next_s = min(next_s, due_s)
        else:
            chosen.append(pod)
    if not state.snapshot.gangs:
        return chosen, next_s
    uids = {pod.uid for pod in chosen}
    for gang in state.snapshot.gangs:
        members = [pod.uid for pod in gang.pods]
        if gang.error:
            uids.difference_update(members)
        elif not uids.isdisjoint(members):
            # A gang scheduler may mark only the first member that does not fit.
            uids.update(members)
    return [pod for pod in all_pending if pod.uid in uids], next_s


def unseen_pods(
    state: ClusterState, settings: AutoscalerSettings, now_s: float
) -> tuple[list[Pod], Reasons]:
    """Return the pods that a scheduler is about to try, and those that it has overlooked."""
    oldest, recent, overlooked = format_timestamp(now_s - UNSEEN_S_MAX), [], defaultdict(list)
    for pod in state.snapshot.pending:
        if pod.scheduled_reason or virtual_owner(pod):
            continue
        if not pod.created or pod.created > oldest or needs_node(pod, settings):
            recent.append(pod)
        else:
            overlooked[pod.spec.scheduler_name].append(pod)
    return recent, [
        (pods, f"no scheduler has tried it; check that the scheduler {name} exists and runs")
        for name, pods in overlooked.items()
    ]
