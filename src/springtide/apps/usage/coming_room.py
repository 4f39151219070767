"""Says whether an incomplete group is about to get the nodes that it lacks."""

from collections.abc import Sequence

from msgspec.structs import replace

from springtide.apps.groups.growing import growing_excerpt
from springtide.apps.groups.node_requests import NodeRequests
from springtide.base.timestamps import parse_timestamp
from springtide.engine.explain.scale_up import evaluate_templates
from springtide.engine.scaleup.estimation_context import EstimationContext
from springtide.engine.scheduler.framework.requests import pod_requests
from springtide.model.overlay import Overlay
from springtide.model.pod import Pod
from springtide.model.step import Step
from springtide.state.cluster_state import build_cluster_state
from springtide.state.partial_groups import PartialGroup
from springtide.state.registry import PlacementPolicies
from springtide.wire.documents import DecodedInput


class ComingRoom:
    """Each group is judged as if it alone waited, so two may count on the same node until it joins."""

    def __init__(
        self,
        decoded: DecodedInput,
        groups: Sequence[PartialGroup],
        policies: PlacementPolicies,
        now_s: float,
    ) -> None:
        self._requests = NodeRequests(decoded)
        self._clearing = _clearing_nodes(decoded, now_s)
        self._slots = _upcoming_slots(decoded, groups, policies)

    def completes(self, group: PartialGroup) -> bool:
        """Return whether enough of its pods have victims that are leaving, or a node on its way."""
        rest = [pod for pod in group.waiting if pod.nominated_node not in self._clearing]
        # A status and an event may report the same node, so their numbers are not added.
        requested = sum(map(self._has_request, rest))
        slots = [self._slots.get(pod.key, 0) for pod in rest]
        upcoming = min(sum(map(bool, slots)), max(slots, default=0))
        return len(group.waiting) - len(rest) + max(requested, upcoming) >= group.needed

    def _has_request(self, pod: Pod) -> bool:
        request = self._requests.of(pod)
        return request is not None and any(part.coming for part in request.parts)


def _clearing_nodes(decoded: DecodedInput, now_s: float) -> set[str]:
    """Return the nodes that pods are leaving, without those on which one is stuck."""
    leaving, stuck = set(), set()
    for pod in decoded.pods:
        if pod.is_terminating and pod.node_name:
            leaving.add(pod.node_name)
            if now_s - parse_timestamp(pod.deleted) >= Step.LEAVE.normal_s:
                stuck.add(pod.node_name)
    return leaving - stuck


def _upcoming_slots(
    decoded: DecodedInput, groups: Sequence[PartialGroup], policies: PlacementPolicies
) -> dict[str, int]:
    """Return, by the key of a waiting pod, how many like it fit on the upcoming nodes."""
    # A pod may have an affinity to those of its group that have a node.
    excerpt = growing_excerpt(decoded, {pod.node_name for group in groups for pod in group.bound})
    if excerpt is None:
        return {}
    waiting = [pod for group in groups for pod in group.waiting]
    excerpt = replace(excerpt, pods=(*excerpt.pods, *waiting), storage=decoded.storage)
    state = build_cluster_state(excerpt, policies=policies)
    growing = {sized.group.name: sized for sized in state.snapshot.groups if sized.upcoming}
    classes = {pod.key: state.classifier.classify(pod) for pod in state.snapshot.pending}
    contexts = evaluate_templates(
        list(dict.fromkeys(classes.values())),
        list(growing.values()),
        state.tables,
        Overlay(state.snapshot.ledger),
    )
    slots = dict.fromkeys(classes, 0)
    for context in contexts:
        nodes = growing[context.template.group.name].upcoming
        for pod in state.snapshot.pending:
            if context.rejections[classes[pod.key]] is None:
                slots[pod.key] += nodes * _pods_per_node(pod, context)
    return slots


def _pods_per_node(pod: Pod, context: EstimationContext) -> int:
    """Return an upper bound for a pod that fits. Shared devices and claims are not counted."""
    free, requests = context.free(), pod_requests(pod.spec)
    counts = (free[name] // amount for name, amount in requests.items() if amount and name in free)
    return max(1, min(counts, default=free.get("pods", 1)))
