"""Computes the `why` report. Each pod is evaluated independently of other pending pods."""

from collections.abc import Iterable, Iterator, Sequence

import msgspec
from msgspec.structs import replace

from springtide.apps.why.autoscaler import autoscaler_notes
from springtide.apps.why.compose import ClassExplanation, compose_explanation, describe_inactive
from springtide.apps.why.pod_selection import PodSelection, SelectedPod, select_pods
from springtide.apps.why.report import PodWhy, State, WhyReport
from springtide.base.clock import Clock
from springtide.base.progress import ProgressReporter
from springtide.base.verbosity import LogLevel, VerboseLogger
from springtide.engine.explain import ExplainInput, PodExplanation, explain
from springtide.engine.explain.device_results import confirmed_rows
from springtide.engine.gang.target import ExistingNodes
from springtide.engine.placement.classes import PodClass
from springtide.engine.scaleup.failed_scheduling import ExistingRows, failed_scheduling_message
from springtide.model.overlay import Overlay
from springtide.model.pod import Pod
from springtide.state.cluster_state import ClusterState, open_cluster_state
from springtide.state.completeness import is_complete, missing_objects, scope_problems
from springtide.state.device_problems import device_problems, webhook_remedy
from springtide.state.gang_fit import GangFitCache, find_policy_jobs
from springtide.state.inputs import input_report
from springtide.state.registry import PlacementPolicies
from springtide.state.remedies import config_remedy
from springtide.state.report import not_evaluated, problem_reports
from springtide.state.reporter import NULL_REPORTER, Reporter
from springtide.state.schedulers import scheduler_notes
from springtide.wire.documents import DecodedInput

_EVALUATED_STATES = frozenset({State.WAITING, State.GATED, State.NOMINATED})
"""Only pods in these states are evaluated against the nodes."""
_SCHEDULED_STATES = frozenset({State.RUNNING, State.FINISHED})


class WhyRequest(msgspec.Struct, frozen=True, kw_only=True):
    """Options of a `why` run. `tells_all_nodes` reports every node separately."""

    names: PodSelection = PodSelection()
    policies: PlacementPolicies = PlacementPolicies()
    tells_all_nodes: bool = False


def run(
    found: DecodedInput, request: WhyRequest, *, clock: Clock, onlooker: Reporter = NULL_REPORTER
) -> WhyReport:
    """Explain the selected pods. Extenders are assumed to accept every node.

    Raises `UnknownPodError` and the errors of `open_cluster_state`.
    """
    policies, names = request.policies, request.names
    with open_cluster_state(
        found, policies=policies, calls=None, clock=clock, onlooker=onlooker
    ) as stage:
        pods = select_pods(found, stage.picture, names)
        jobs = find_policy_jobs(found, stage)
        ground = ExistingNodes(stage.tables, Overlay(stage.picture.ledger), stage.classifier)
        gangs = GangFitCache(stage.picture.gangs, ground, jobs)
        explainer = _PodExplainer(stage, request, clock, gangs)
        entries = _merge_equal(map(explainer.answer, _with_progress(pods, onlooker.progress)))
    _log_results(entries, onlooker.tell)
    account = stage.heard.account()
    evaluated = [each.pod for each in pods if each.state in _EVALUATED_STATES]
    notes = (
        *stage.picture.device_notes,
        *scheduler_notes(stage.judges, evaluated, found.selecting),
        *(autoscaler_notes(found) if evaluated else ()),
        *_contention_notes(entries, others=len(stage.picture.waiting) - 1),
    )
    problems = (
        *scope_problems(
            stage.problems, lambda each: not names.pods and names.namespace in {"", each}
        ),
        *(jobs.problems if jobs else ()),
        *missing_objects(found, evaluated),
        *device_problems(evaluated, found, stage.device_models),
    )
    return WhyReport(
        fits=is_complete(problems) and all(each.fits for each in entries),
        pods=entries,
        not_evaluated=not_evaluated(evaluated),
        extenders=account.reports,
        problems=problem_reports(problems),
        input=input_report(found, (*notes, *account.notes)),
    )


def _log_results(entries: Iterable[PodWhy], log: VerboseLogger) -> None:
    for each in entries:
        log(
            LogLevel.DECISION,
            "pods_explained",
            pods=len(each.pods),
            first=each.pods[0],
            fits=str(each.fits).lower(),
            why=each.answer,
        )
        for change in each.changes:
            log(LogLevel.DEBUG, "change_found", first=each.pods[0], change=change.text)


def _with_progress(
    pods: Sequence[SelectedPod], progress: ProgressReporter
) -> Iterator[SelectedPod]:
    for number, each in enumerate(pods, start=1):
        progress.begin(f"Explaining pod {number:,} of {len(pods):,}")
        yield each


class _PodExplainer:
    """Explains pods, caching the result per pod class and state."""

    def __init__(
        self, stage: ClusterState, request: WhyRequest, clock: Clock, gangs: GangFitCache
    ) -> None:
        self._state = stage
        self._request = request
        self._overlay = Overlay(stage.picture.ledger)
        self._scene = ExplainInput(
            tables=stage.tables,
            classifier=stage.classifier,
            overlay=self._overlay,
            evictable=stage.picture.evictable,
            groups=stage.picture.groups,
            clock=clock,
        )
        self._gangs = gangs
        self._known: dict[tuple[PodClass, State], ClassExplanation] = {}

    def answer(self, who: SelectedPod) -> PodWhy:
        if who.state not in _EVALUATED_STATES:
            return describe_inactive(who, self._state, is_well=who.state in _SCHEDULED_STATES)
        return self._explain_selected(who).about(who, self._gangs.of(who.pod))

    def _explain_selected(self, who: SelectedPod) -> ClassExplanation:
        if who.pod.uid in self._overlay.ledger.holdings:
            # A nominated pod must not compete with its own reservation.
            with self._overlay.trial():
                self._overlay.release(who.pod.uid)
                return self._explained(who)
        key = (self._state.classifier.classify(who.pod), who.state)
        if key not in self._known:
            self._known[key] = self._explained(who)
        return self._known[key]

    def _explained(self, who: SelectedPod) -> ClassExplanation:
        found = explain(who.pod, self._scene)
        stage = self._state
        if not found.fits:
            # The dry runs have discarded the rejections that only exact placement finds.
            confirmed_rows(stage.tables, found.pod_class)
        return compose_explanation(
            who.pod,
            found,
            tables=stage.tables,
            message="" if found.fits else self._message(who.pod, found),
            remedy=_invalid_request_remedy(found.pod_class)
            or webhook_remedy(who.pod, stage.device_models)
            or config_remedy(found.pod_class, stage.judges, stage.families, stage.picture),
            tells_all_nodes=self._request.tells_all_nodes,
        )

    def _message(self, pod: Pod, found: PodExplanation) -> str:
        there = ExistingRows(
            overlay=self._overlay,
            below=self._overlay.ledger.count,
            evictable=self._state.picture.evictable,
        )
        return failed_scheduling_message(
            pod, found.pod_class, tables=self._state.tables, there=there
        )


def _contention_notes(entries: Iterable[PodWhy], *, others: int) -> Iterator[str]:
    """Note that other pending pods may take the capacity that a pod fits into."""
    if others > 0 and any(each.fits and each.state is State.WAITING for each in entries):
        who = "1 other pod is" if others == 1 else f"{others} other pods are"
        yield (
            f"Each pod is evaluated on its own, but {who} also pending and may take the capacity; "
            "'springtide plan' places them all."
        )


def _invalid_request_remedy(pod_class: PodClass) -> str:
    """Describe an invalid device request, or return an empty string."""
    rejection = pod_class.refusal
    if rejection is None:
        return ""
    detail = f" ({rejection.detail})" if rejection.detail else ""
    return f"The pod's request is invalid: {rejection.text}{detail}. Correct it."


def _merge_equal(entries: Iterable[PodWhy]) -> tuple[PodWhy, ...]:
    """Merge entries that differ only in their pods; unschedulable pods come first."""
    found: dict[PodWhy, list[str]] = {}
    for each in entries:
        found.setdefault(replace(each, pods=()), []).extend(each.pods)
    merged = [_with_pods(each, pods) for each, pods in found.items()]
    return tuple(sorted(merged, key=lambda each: each.fits))


def _with_pods(result: PodWhy, pods: list[str]) -> PodWhy:
    return replace(result, pods=tuple(pods))
