"""Pending copies of running pods, for which a plan finds or buys room before they are evicted.

Karpenter does that only for the pods that it can place. A stand-in is stored nowhere: after a
restart, the same stand-ins find the nodes that were requested for them.
"""

from collections.abc import Collection
from typing import Final

from msgspec.structs import replace

from springtide.apps.autoscaler.companion.served_nodes import ServedNodes
from springtide.engine.scaledown.rescheduler import as_pending
from springtide.engine.scaledown.results import BlockingReason
from springtide.engine.scaleup.plan_types import ScaleUpPlan
from springtide.model.node_labels import INSTANCE_TYPE
from springtide.model.pod import Pod

_SUFFIX: Final = ":successor"
"""Makes a stand-in a projected pod, to which nothing is written."""


def is_stand_in(pod: Pod) -> bool:
    return pod.name.endswith(_SUFFIX)


def real_pods(pods: Collection[Pod]) -> tuple[Pod, ...]:
    return tuple(pod for pod in pods if not is_stand_in(pod))


def for_drifted(nodes: ServedNodes, name: str) -> list[Pod]:
    """Copy the pods that need room. Those without devices too, or the drain could not start."""
    return [
        _stand_in(_with_own_type(pod, nodes))
        for pod in nodes.workload(name)
        if pod.spec.priority >= nodes.cluster.priority_cutoff and not _is_replaced(pod)
    ]


def for_terminating(nodes: ServedNodes, name: str) -> list[Pod]:
    """Copy the served pods that Karpenter is going to evict, and that will return."""
    rules = nodes.simulator.rules
    return [
        _stand_in(pod)
        for pod in nodes.served_pods(name)
        if pod.owner is not None
        and not _is_replaced(pod)
        and not rules.is_undisruptable(pod)
        and rules.protection(pod) is not BlockingReason.GANG
    ]


def only_on_new_nodes(plan: ScaleUpPlan) -> ScaleUpPlan:
    """Return the plan without the stand-ins that fit a running node, or no node at all."""
    stuck = (replace(item, pods=real_pods(item.pods)) for item in plan.unschedulable)
    return replace(
        plan,
        on_existing=tuple(pair for pair in plan.on_existing if not is_stand_in(pair[0])),
        unschedulable=tuple(item for item in stuck if item.pods),
    )


def _is_replaced(pod: Pod) -> bool:
    """Most controllers replace a pod as soon as it terminates. A StatefulSet waits until it is gone."""
    return pod.is_terminating and not (pod.owner and pod.owner.kind == "StatefulSet")


def _stand_in(pod: Pod) -> Pod:
    return replace(
        as_pending(pod),
        name=pod.name + _SUFFIX,
        uid=pod.uid + _SUFFIX,
        gang_links=(),
        is_terminating=False,
        deleted="",
    )


def _with_own_type(pod: Pod, nodes: ServedNodes) -> Pod:
    """A pod of whole devices does not say how much memory it needs, so it keeps its instance type."""
    instance_type = nodes.node(pod.node_name).labels.get(INSTANCE_TYPE)
    if not (instance_type and nodes.simulator.devices.needed_by(pod)):
        return pod
    selector = dict(pod.spec.node_selector) | {INSTANCE_TYPE: instance_type}
    return replace(pod, spec=replace(pod.spec, node_selector=tuple(sorted(selector.items()))))
