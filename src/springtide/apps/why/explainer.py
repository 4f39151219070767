"""Evaluates unscheduled pods against the nodes, for `why`."""

from collections.abc import Iterable, Sequence
from functools import cache

from springtide.apps.why.compose import ClassExplanation, compose_explanation
from springtide.apps.why.pod_selection import SelectedPod
from springtide.apps.why.report import PodWhy, State
from springtide.base.clock import Clock
from springtide.engine.explain import ExplainInput, PodExplanation, explain
from springtide.engine.explain.device_results import confirmed_rows
from springtide.engine.explain.explanation import with_templates
from springtide.engine.explain.moves import MoveSearch
from springtide.engine.placement.classes import PodClass
from springtide.engine.scaleup.failed_scheduling import ExistingRows, failed_scheduling_message
from springtide.engine.scaleup.volume_causes import volume_advice
from springtide.model.overlay import Overlay
from springtide.model.pod import Pod
from springtide.state.checks.completeness import is_complete, unevaluated_pods
from springtide.state.checks.devices import webhook_remedy
from springtide.state.checks.remedies import accelerator_remedy, config_remedy
from springtide.state.gang_policies.gang_fit import GangFitCache
from springtide.state.queues.admission import AdmittedState
from springtide.state.scale_down import scale_down_input
from springtide.wire.documents import DecodedInput


class PodExplainer:
    """Explains pods, caching the result per pod class and state."""

    def __init__(
        self,
        decoded: DecodedInput,
        state: AdmittedState,
        gangs: GangFitCache,
        *,
        clock: Clock,
        shows_all_nodes: bool,
    ) -> None:
        self._state = state
        self._decoded = decoded
        self._shows_all_nodes = shows_all_nodes
        self._overlay = Overlay(state.snapshot.ledger)
        self._explain_input = ExplainInput(
            tables=state.tables,
            classifier=state.classifier,
            overlay=self._overlay,
            evictable=state.snapshot.evictable,
            groups=state.snapshot.groups,
            clock=clock,
            move_search=cache(self._move_search),
        )
        self._prepared_input = self._explain_input
        self._gangs = gangs
        self._cache: dict[tuple[PodClass, State], ClassExplanation] = {}

    def prepare(self, pods: Iterable[Pod]) -> None:
        """Do the work on new nodes once for the pods that will be explained."""
        self._prepared_input = with_templates(self._explain_input, pods)

    def explain(self, selected: SelectedPod, caveat: str = "") -> PodWhy:
        """Evaluate an unscheduled pod against the nodes. `caveat` is a sentence that follows a fit."""
        pod, gang = selected.pod, self._gangs.for_pod(selected.pod)
        entry = self._explain_selected(selected).entry_for(selected, gang, caveat)
        if entry.fits or selected.state is not State.WAITING or not self._gangs.starts(pod):
            return entry
        text = f"It fits once the pods of its gang that it must be near are scheduled. {caveat}".rstrip()
        return PodWhy(
            pods=entry.pods, state=entry.state, fits=True, answer=text, chain=text, gang=gang
        )

    def _explain_selected(self, selected: SelectedPod) -> ClassExplanation:
        if selected.pod.uid in self._overlay.ledger.holdings:
            # A nominated pod must not compete with its own reservation.
            with self._overlay.trial():
                self._overlay.release(selected.pod.uid)
                return self._explain_uncached(selected, self._explain_input)
        key = (self._state.classifier.classify(selected.pod), selected.state)
        if key not in self._cache:
            self._cache[key] = self._explain_uncached(selected, self._prepared_input)
        return self._cache[key]

    def _explain_uncached(self, selected: SelectedPod, inputs: ExplainInput) -> ClassExplanation:
        explanation = explain(selected.pod, inputs)
        state = self._state
        if not explanation.fits:
            # The dry runs have discarded the rejections that only exact placement finds.
            confirmed_rows(state.tables, explanation.pod_class)
        return compose_explanation(
            selected.pod,
            explanation,
            tables=state.tables,
            message="" if explanation.fits else self._message(selected.pod, explanation),
            remedy=_invalid_request_remedy(explanation.pod_class)
            or webhook_remedy(selected.pod, state.device_models)
            or config_remedy(
                explanation.pod_class, state.frameworks, state.families, state.snapshot
            )
            or self._missing_node_remedy(explanation),
            shows_all_nodes=self._shows_all_nodes,
        )

    def _move_search(self) -> MoveSearch:
        cluster = scale_down_input(self._state, self._decoded)
        return MoveSearch(cluster, self._overlay, self._unevaluated)

    def _unevaluated(self, pods: Sequence[Pod]) -> list[Pod]:
        if not is_complete(self._state.problems):
            return list(pods)
        causes = unevaluated_pods(self._decoded, self._state, pods)
        return [pod for cause in causes for pod in cause.pods]

    def _missing_node_remedy(self, explanation: PodExplanation) -> str:
        """Name the kind of node that is missing, if no change to the known ones helps."""
        if explanation.fits or explanation.changes:
            return ""
        snapshot, pod_class = self._state.snapshot, explanation.pod_class
        storage = self._state.tables.framework.storage
        return volume_advice(pod_class.info, storage, snapshot.ledger) or accelerator_remedy(
            (verdict.rejection for verdict in explanation.verdicts if verdict.rejection),
            snapshot,
            self._explain_input.device_causes,
        )

    def _message(self, pod: Pod, explanation: PodExplanation) -> str:
        existing = ExistingRows(
            overlay=self._overlay,
            below=self._overlay.ledger.count,
            evictable=self._state.snapshot.evictable,
        )
        return failed_scheduling_message(
            pod, explanation.pod_class, tables=self._state.tables, existing=existing
        )


def _invalid_request_remedy(pod_class: PodClass) -> str:
    """Describe an invalid device request, or return an empty string."""
    rejection = pod_class.rejection
    if rejection is None:
        return ""
    detail = f" ({rejection.detail})" if rejection.detail else ""
    return f"The pod's request is invalid: {rejection.text}{detail}. Correct it."
