"""Evaluates unscheduled pods against the nodes, for `why`."""

from collections.abc import Callable, Hashable, Iterable
from functools import cache, cached_property
from typing import Final

from msgspec.structs import replace

from springtide.apps.why.report import ChangeReport, PodWhy, State
from springtide.apps.why.selection.pod_selection import SelectedPod
from springtide.apps.why.wording.compose import ClassExplanation, compose_explanation
from springtide.apps.why.wording.demand import Demands
from springtide.apps.why.wording.obstacle import find_obstacle, is_removable
from springtide.apps.why.wording.pools import Pools
from springtide.engine.explain.changes import ChangeKind
from springtide.engine.explain.device_results import confirmed_rows
from springtide.engine.explain.explanation import (
    ExplainInput,
    PodExplanation,
    explain,
    with_templates,
)
from springtide.engine.explain.moves import MoveSearch, device_resource
from springtide.engine.placement.classes import PodClass
from springtide.engine.scaleup.device_causes import DeviceCauses
from springtide.engine.scaleup.failed_scheduling import (
    ExistingRows,
    FailedScheduling,
    failed_scheduling,
)
from springtide.engine.scaleup.volume_causes import VOLUME_PLUGINS, volume_advice
from springtide.engine.scheduler.framework.inter_pod_affinity import ANTI_AFFINITY_MISMATCH
from springtide.model.overlay import Overlay
from springtide.model.pod import Pod
from springtide.model.rejection import Rejection
from springtide.state.checks.completeness import unevaluated_test
from springtide.state.checks.devices import webhook_remedy
from springtide.state.checks.remedies import accelerator_remedy, config_remedy
from springtide.state.gang_policies.gang_fit import GangFitCache
from springtide.state.pod_owners import PodOwners
from springtide.state.queues.admission import AdmittedState
from springtide.state.relevance import Relevance, Subject
from springtide.state.reporting.prices import PriceList
from springtide.state.reporting.upcoming import describe_awaited
from springtide.state.scale_down import scale_down_input
from springtide.state.timeline.device_plugins import plugin_warnings
from springtide.wire.documents import DecodedInput

_NOT_FAILED: Final = FailedScheduling("")


class PodExplainer:
    """Explains pods, caching the result per pod class and state.

    `is_autoscaled` says whether anybody is known to add nodes to a group.
    """

    def __init__(
        self,
        decoded: DecodedInput,
        state: AdmittedState,
        gangs: GangFitCache,
        *,
        shows_all_nodes: bool,
        counts_other_nodes: bool = True,
        is_autoscaled: Callable[[str], bool] = lambda _group: True,
    ) -> None:
        self._is_autoscaled = is_autoscaled
        self._state = state
        self._decoded = decoded
        self._owners = PodOwners(decoded)
        self._shows_all_nodes = shows_all_nodes
        self._overlay = Overlay(state.snapshot.ledger)
        self.demands = Demands(state)
        self._pools = Pools(state.snapshot, decoded.device_objects)
        self.prices = prices = PriceList.of(decoded)
        self._explain_input = ExplainInput(
            tables=state.tables,
            classifier=state.classifier,
            overlay=self._overlay,
            evictable=state.snapshot.evictable,
            groups=state.snapshot.groups,
            daemon_sets=decoded.daemon_sets,
            plugin_warnings=plugin_warnings(decoded),
            counts_other_nodes=counts_other_nodes,
            move_search=cache(self._move_search),
            price_of=lambda group: prices.group_price(group.name).hourly,
        )
        self._prepared_input = self._explain_input
        self._quick_input = replace(self._explain_input, searches=False)
        self._gangs = gangs
        self._cache: dict[tuple[PodClass, State, bool], ClassExplanation] = {}
        self._shared: dict[Hashable, ClassExplanation] = {}

    @property
    def device_causes(self) -> DeviceCauses:
        return self._explain_input.device_causes

    def prepare(self, pods: Iterable[Pod]) -> None:
        """Do the work on new nodes once for the pods that will be explained."""
        self._prepared_input = with_templates(self._explain_input, pods)
        self._quick_input = replace(self._prepared_input, searches=False)

    def explain(self, selected: SelectedPod, caveat: str = "", *, searches: bool = True) -> PodWhy:
        """Evaluate an unscheduled pod against the nodes. `caveat` is a sentence that follows a fit.

        Unless it `searches`, the entry has no predicted message and no change but scale-ups.
        """
        pod, gang = selected.pod, self._gangs.for_pod(selected.pod)
        entry = self._explain_selected(selected, searches=searches).entry_for(
            selected, gang, caveat
        )
        entry = replace(entry, wants=self.demands.of([pod])[0])
        if entry.fits or selected.state is not State.WAITING or not self._gangs.starts(pod):
            return entry
        text = f"It fits once the pods of its gang that it must be near are scheduled. {caveat}".rstrip()
        return PodWhy(
            pods=entry.pods, state=entry.state, fits=True, answer=text, chain=text, gang=gang
        )

    def changed_pod(self, pod: Pod, change: ChangeReport) -> Pod | None:
        """Return a waiting pod as one of its changes leaves it, or None if that changes no pod."""
        selected = SelectedPod(pod=pod, state=State.WAITING)
        return self._explain_selected(selected, searches=True).changed_pods.get(change.text)

    def _explain_selected(self, selected: SelectedPod, *, searches: bool) -> ClassExplanation:
        if selected.pod.uid in self._overlay.ledger.holdings:
            # A nominated pod must not compete with its own reservation.
            with self._overlay.trial():
                self._overlay.release(selected.pod.uid)
                return self._explain_uncached(
                    selected, replace(self._explain_input, searches=searches)
                )
        key = (self._state.classifier.classify(selected.pod), selected.state, searches)
        if key not in self._cache:
            inputs = self._prepared_input if searches else self._quick_input
            shared = self._shared.get(self._shared_key(selected, searches=searches))
            self._cache[key] = shared or self._explain_uncached(selected, inputs)
            # Only now are the rules of a new node's own pods known, which may change the key.
            self._shared[self._shared_key(selected, searches=searches)] = self._cache[key]
        return self._cache[key]

    def _shared_key(self, selected: SelectedPod, *, searches: bool) -> Hashable:
        """Return what an explanation reads of a pod. Many workloads differ only in their names."""
        pod, state = selected.pod, self._state
        pod_class = state.classifier.classify(pod)
        containers = (*pod.spec.init_containers, *pod.spec.containers)
        # A quota may limit the devices that a change would request.
        is_limited = bool(state.snapshot.ledger.quotas.limits_of(pod.namespace))
        return (
            state.tables.shared_class(pod_class),
            selected.state,
            searches,
            is_limited and pod.namespace,
            # The answer may name one of several containers.
            len(containers) > 1 and containers,
            webhook_remedy(pod, state.device_models),
            searches and bool(device_resource(pod_class)) and self.is_unevaluated(pod),
        )

    def _explain_uncached(self, selected: SelectedPod, inputs: ExplainInput) -> ClassExplanation:
        failed = self._failed_scheduling(selected.pod) if inputs.searches else _NOT_FAILED
        explanation = explain(selected.pod, inputs, failed.victims)
        state, obstacle = self._state, None
        is_aided = self._gets_new_node(explanation)
        if not explanation.fits:
            obstacle = find_obstacle(
                selected.pod, explanation, inputs, self._owners, is_aided=is_aided
            )
            # The dry runs have discarded the rejections that only exact placement finds.
            confirmed_rows(state.tables, explanation.pod_class)
        composed = compose_explanation(
            selected.pod,
            explanation,
            tables=state.tables,
            pools=self._pools,
            message=failed.message,
            remedy=_invalid_request_remedy(explanation.pod_class)
            or webhook_remedy(selected.pod, state.device_models)
            or config_remedy(
                explanation.pod_class, state.frameworks, state.families, state.snapshot
            )
            or (self._missing_node_remedy(explanation) if inputs.searches else ""),
            obstacle=obstacle,
            shows_all_nodes=self._shows_all_nodes,
        )
        if obstacle and not is_aided and is_removable(obstacle, composed.verdicts):
            return composed.with_nodes_second()
        return self._with_awaited(composed)

    def _gets_new_node(self, explanation: PodExplanation) -> bool:
        """Return whether a node for the pod is on its way, or an autoscaler is known to add one."""
        helpful = (item.group for item in explanation.groups if item.rejection is None)
        return any(sized.upcoming or self._is_autoscaled(sized.group.name) for sized in helpful)

    def _with_awaited(self, composed: ClassExplanation) -> ClassExplanation:
        """Name the node on its way, if the first scale-up is to wait for it."""
        first = next((c for c in composed.changes if c.kind is ChangeKind.ADD_NODE), None)
        if first is None:
            return composed
        sized = next(g for g in self._state.snapshot.groups if g.group.name == first.subject)
        if not sized.upcoming:
            return composed
        names = (*sized.upcoming_names, *[""] * sized.upcoming)[: sized.upcoming]
        return replace(composed, awaited=describe_awaited({first.subject: names}))

    def _move_search(self) -> MoveSearch:
        cluster = scale_down_input(self._state, self._decoded)
        return MoveSearch(cluster, self._overlay, self.is_unevaluated)

    @cached_property
    def has_gap(self) -> Callable[[Pod], bool]:
        """Return whether something in a pod itself is not modelled."""
        return unevaluated_test(self._decoded, self._state)

    @cached_property
    def is_unevaluated(self) -> Callable[[Pod], bool]:
        """Like `has_gap`, but a problem of the cluster that concerns the pod counts too."""
        relevance = Relevance(self._decoded, self._state)
        problems = [problem for problem in self._state.problems if problem.is_blocking]

        def is_unevaluated(pod: Pod) -> bool:
            subject = Subject(pods=[pod])
            for problem in problems:
                if pod.node_name in problem.reach.nodes or relevance.counts(problem, subject):
                    return True
            return self.has_gap(pod)

        return is_unevaluated

    def _missing_node_remedy(self, explanation: PodExplanation) -> str:
        """Name the kind of node that is missing, if no change to those that the pod selects helps."""
        if explanation.fits or not all(item.leaves_pool for item in explanation.changes):
            return ""
        snapshot, pod_class = self._state.snapshot, explanation.pod_class
        storage = self._state.tables.framework.storage
        rejections = [verdict.rejection for verdict in explanation.verdicts if verdict.rejection]
        # With other changes, only the nodes that the pod selects count.
        rows = [
            row
            for verdict in explanation.verdicts
            if verdict.rejection and verdict.rejection.rule in VOLUME_PLUGINS
            for row in verdict.rows
        ]
        nodes = [snapshot.ledger.nodes[row] for row in rows]
        if explanation.changes:
            return volume_advice(pod_class.info, storage, nodes) if nodes else ""
        return (
            volume_advice(pod_class.info, storage, snapshot.ledger.nodes)
            or accelerator_remedy(rejections, snapshot, self.device_causes, pod_class.info.spec)
            or _missing_domain_remedy(pod_class, rejections)
        )

    def _failed_scheduling(self, pod: Pod) -> FailedScheduling:
        tables, pod_class = self._state.tables, self._state.classifier.classify(pod)
        if len(confirmed_rows(tables, pod_class)):
            return _NOT_FAILED
        existing = ExistingRows(
            overlay=self._overlay,
            below=self._overlay.ledger.count,
            evictable=self._state.snapshot.evictable,
        )
        return failed_scheduling(pod, pod_class, tables=tables, existing=existing)


def _missing_domain_remedy(pod_class: PodClass, rejections: Iterable[Rejection]) -> str:
    """Return the remedy for a pod that finds no rack or other domain of its own, or ''."""
    if any(ANTI_AFFINITY_MISMATCH in rejection.reasons for rejection in rejections):
        for term in pod_class.info.spec.neighbours.anti_affinity:
            if unit := term.exclusive_unit:
                return f"Add nodes in another {term.topology_key}, or run fewer {unit}s at once."
    return ""


def _invalid_request_remedy(pod_class: PodClass) -> str:
    """Describe an invalid device request, or return an empty string."""
    rejection = pod_class.rejection
    if rejection is None:
        return ""
    detail = f" ({rejection.detail})" if rejection.detail else ""
    return f"The pod's request is invalid: {rejection.text}{detail}. Correct it."
