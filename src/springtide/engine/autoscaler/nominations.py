"""Assigns the nodes of a plan to the real nodes that are starting.

kube-scheduler spreads pods, so small ones would take a part of each new node and leave none for the
large ones. Nominations keep the room of the larger pods free. The smallest pods need none, because
they are all alike and fit whatever is left.
"""

from collections.abc import Collection, Mapping, Sequence

from springtide.engine.placement.account import class_size
from springtide.engine.placement.classes import PodClass, PodClassifier
from springtide.engine.placement.result import Placement, holding_of
from springtide.engine.placement.tables import ClassTables
from springtide.engine.scaleup.plan_types import ScaleUpPlan
from springtide.model.capacity_request import is_spare
from springtide.model.gang import GANG_SCHEDULER, HELD_REASONS
from springtide.model.overlay import Overlay
from springtide.model.pod import Pod


def is_steerable(pod: Pod) -> bool:
    """Gang schedulers place their pods together, and write their own nominations."""
    is_ours = pod.spec.scheduler_name == GANG_SCHEDULER or pod.scheduled_reason in HELD_REASONS
    return not (pod.gang_links or is_ours)


def hold_nominated(
    nominated: Sequence[tuple[Pod, str]],
    tables: ClassTables,
    overlay: Overlay,
    classifier: PodClassifier,
) -> list[tuple[Pod, str]]:
    """Place pods on the started nodes that they are nominated to, and return those that fit."""
    placed = []
    for pod, node in nominated:
        pod_class = classifier.classify(pod)
        placement = tables.place(pod_class, overlay.ledger.rows[node])
        if isinstance(placement, Placement):
            overlay.hold(holding_of(pod.uid, pod_class, placement))
            placed.append((pod, node))
    return placed


def plan_nominations(
    plan: ScaleUpPlan,
    starting: Mapping[str, Collection[str]],
    previous: Mapping[str, str],
    classifier: PodClassifier,
) -> dict[str, str]:
    """Return starting nodes by pod key. `starting` is by group. Pods keep their `previous` nodes."""
    if not starting or not plan.steps:
        return {}
    smallest = min(
        {classifier.classify(pod) for pod, _ in plan.placements}, key=_size, default=None
    )
    nominations: dict[str, str] = {}
    for group, names in starting.items():
        free = dict.fromkeys(sorted(names, reverse=True))
        unmatched = []
        for node in (
            node for step in plan.steps if step.group.name == group for node in step.nodes
        ):
            keys = [
                pod.key
                for pod in node.pods
                # The extender packs its own pods.
                if (pod_class := classifier.classify(pod)) != smallest
                and not pod_class.device_requests
                and is_steerable(pod)
                and not is_spare(pod)
            ]
            if name := next((previous[key] for key in keys if previous.get(key) in free), ""):
                del free[name]
                nominations |= dict.fromkeys(keys, name)
            elif keys:
                unmatched.append(keys)
        for keys in unmatched[: len(free)]:
            nominations |= dict.fromkeys(keys, free.popitem()[0])
    return nominations


def largest_first(pods: Sequence[Pod], classifier: PodClassifier) -> list[Pod]:
    """Order pods so that small ones, which a plan spreads over existing nodes, come last."""
    sizes = {pod_class: _size(pod_class) for pod_class in set(map(classifier.classify, pods))}
    return sorted(pods, key=lambda pod: sizes[classifier.classify(pod)], reverse=True)


def _size(pod_class: PodClass) -> tuple[int, tuple[tuple[str, int], ...]]:
    return class_size(pod_class)[0], pod_class.amounts
