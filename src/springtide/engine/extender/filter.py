"""The answer to a filter call: the node with its reservation, or why there is none, and what is said of it."""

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
from springtide.model.pod import Pod
from springtide.model.rejection import Rejection


class DeviceFilter:
    """Answers for pods that ask for devices and hold none."""

    def __init__(
        self,
        families: Mapping[str, DeviceFamily],
        choosing: NodePicker,
        tracking: PodTracker,
        *,
        offering: NodeCandidates | None,
    ) -> None:
        """Choose a node, or leave that to the caller where there is an offering."""
        self._families = families
        self._choosing = choosing
        self._tracking = tracking
        self._offering = offering

    def answer(
        self, pod: Pod, pod_class: PodClass, names: Sequence[str], *, now_s: float
    ) -> FilterDecision:
        """Return which of these nodes the pod gets, and hold its devices there."""
        if pod_class.refusal is not None:
            return self._senseless(pod, names)
        if self._offering is not None:
            return self._offered(pod, pod_class, names, self._offering)
        placement = self._choosing.best(pod_class, names)
        if placement is None:
            return self._refused(pod, self._choosing.refusals(pod_class, names), len(names))
        told = self._told(pod, pod_class, placement, names)
        node = self._choosing.ledger.names[placement.row]
        patch = self._tracking.reserve(pod, node, placement.allocations, now_s=now_s)
        return FilterDecision(node=node, patch=patch, events=(told,))

    def reject(self, pod: Pod, names: Sequence[str], reason: str) -> FilterDecision:
        """Reject all nodes for one reason."""
        return self._refused(pod, dict.fromkeys(names, reason), len(names))

    def _offered(
        self, pod: Pod, pod_class: PodClass, names: Sequence[str], offering: NodeCandidates
    ) -> FilterDecision:
        nodes = offering.taking(pod_class, names)
        if not nodes:
            return self._refused(pod, self._choosing.refusals(pod_class, names), len(names))
        # What an earlier attempt has left must be off the pod before the bind writes anew.
        return FilterDecision(nodes=nodes, patch=self._tracking.clearing(pod))

    def _told(
        self, pod: Pod, pod_class: PodClass, placement: Placement, names: Sequence[str]
    ) -> RecordEvent:
        known = self._choosing.ledger.names
        fits, best = self._choosing.fitting(pod_class, names, placement.row, most=events.NAMES_MAX)
        named = [known[row] for row in best.rows.tolist()]
        # The sign only says which end a policy prefers.
        scores = list(zip(named, map(abs, best.scores), strict=True))
        return events.filtering_succeeded(
            pod, known[placement.row], scores, asked=len(names), fits=fits
        )

    def _refused(self, pod: Pod, refusals: Mapping[str, str], asked: int) -> FilterDecision:
        told = events.no_node_fits(pod, refusals, asked=asked)
        return FilterDecision(refusals=refusals, events=(*self._tracking.clear(pod), *told))

    def _senseless(self, pod: Pod, names: Sequence[str]) -> FilterDecision:
        """Answer for a pod that asks for what makes no sense: no node will ever take it."""
        refusal = self._refusal(pod)
        if not refusal.is_fault:
            return self.reject(pod, names, refusal.text)
        error = f"calcScore failed {refusal.text} for pod {pod.name}"
        told = events.filtering_failed(pod, error)
        return FilterDecision(error=error, events=(*self._tracking.clear(pod), told))

    def _refusal(self, pod: Pod) -> Rejection:
        """Return the refusal of a senseless ask, with the names of the pod's own containers."""
        answers = (family.ask(pod) for family in self._families.values())
        return next(answer for answer in answers if isinstance(answer, Rejection))
