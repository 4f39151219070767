"""Handles a filter request: reserves devices on a node, or reports the rejections."""

from collections.abc import Mapping, Sequence

from springtide.engine.devices.family import DeviceFamily
from springtide.engine.extender import events
from springtide.engine.extender.candidates import NodeCandidates
from springtide.engine.extender.node_selection import NodePicker
from springtide.engine.extender.reservations import PodTracker
from springtide.engine.extender.results import FilterDecision
from springtide.engine.placement.classes import PodClass
from springtide.engine.placement.result import Placement
from springtide.model.event import RecordEvent
from springtide.model.placement_hint import PlacementHint
from springtide.model.pod import Pod
from springtide.model.rejection import Rejection


class DeviceFilter:
    """Filters nodes for pods that request devices and hold none."""

    def __init__(
        self,
        families: Mapping[str, DeviceFamily],
        choosing: NodePicker,
        tracking: PodTracker,
        *,
        offering: NodeCandidates | None,
        records_success: bool = True,
    ) -> None:
        """With `offering`, return all feasible nodes instead of choosing one."""
        self._families = families
        self._selector = choosing
        self._reservations = tracking
        self._offering = offering
        self._records_success = records_success

    def answer(
        self,
        pod: Pod,
        pod_class: PodClass,
        names: Sequence[str],
        *,
        now_s: float,
        hint: PlacementHint | None = None,
    ) -> FilterDecision:
        """Filter the nodes, and reserve devices if one node is chosen.

        The node of `hint`, which must be among the names, is chosen if the pod fits it.
        """
        if pod_class.refusal is not None:
            return self._senseless(pod, names)
        planned = self._selector.planned(pod_class, hint)
        if hint and planned:
            names = [hint.node]
        if self._offering is not None:
            return self._offered(pod, pod_class, names, self._offering)
        placement = planned or self._selector.best(pod_class, names)
        if placement is None:
            return self._reject(pod, self._selector.refusals(pod_class, names), len(names))
        recorded = (
            (self._success_event(pod, pod_class, placement, names),)
            if self._records_success
            else ()
        )
        node = self._selector.ledger.names[placement.row]
        patch = self._reservations.reserve(pod, node, placement.allocations, now_s=now_s)
        return FilterDecision(node=node, patch=patch, events=recorded)

    def reject(self, pod: Pod, names: Sequence[str], reason: str) -> FilterDecision:
        return self._reject(pod, dict.fromkeys(names, reason), len(names))

    def _offered(
        self, pod: Pod, pod_class: PodClass, names: Sequence[str], offering: NodeCandidates
    ) -> FilterDecision:
        nodes = offering.taking(pod_class, names)
        if not nodes:
            return self._reject(pod, self._selector.refusals(pod_class, names), len(names))
        # Remove the annotations of an earlier attempt before the bind writes new ones.
        return FilterDecision(nodes=nodes, patch=self._reservations.clearing(pod))

    def _success_event(
        self, pod: Pod, pod_class: PodClass, placement: Placement, names: Sequence[str]
    ) -> RecordEvent:
        node_names = self._selector.ledger.names
        fits, best = self._selector.fitting(pod_class, names, placement.row, most=events.NAMES_MAX)
        named = [node_names[row] for row in best.rows.tolist()]
        # The sign only encodes the policy's direction.
        scores = list(zip(named, map(abs, best.scores), strict=True))
        return events.filtering_succeeded(
            pod, node_names[placement.row], scores, asked=len(names), fits=fits
        )

    def _reject(self, pod: Pod, refusals: Mapping[str, str], asked: int) -> FilterDecision:
        recorded = events.no_node_fits(pod, refusals, asked=asked)
        return FilterDecision(refusals=refusals, events=(*self._reservations.clear(pod), *recorded))

    def _senseless(self, pod: Pod, names: Sequence[str]) -> FilterDecision:
        """Reject a pod whose device requests are invalid."""
        rejection = self._rejection(pod)
        if not rejection.is_fault:
            return self.reject(pod, names, rejection.text)
        error = f"calcScore failed {rejection.text} for pod {pod.name}"
        recorded = events.filtering_failed(pod, error)
        return FilterDecision(error=error, events=(*self._reservations.clear(pod), recorded))

    def _rejection(self, pod: Pod) -> Rejection:
        """Parse the request again, so that the error has the pod's own container names."""
        results = (family.ask(pod) for family in self._families.values())
        return next(result for result in results if isinstance(result, Rejection))
