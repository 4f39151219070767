"""Scores pending pods with the score plugins of their scheduler profile.

Score plugins read pod labels and affinity terms that filters do not need. They get an index of
their own, which has room for only the running pods that can affect the pods being scored.
"""

from collections import defaultdict
from collections.abc import Container, Hashable, Iterable, Sequence
from functools import cached_property
from typing import Final

import msgspec
import numpy as np
from msgspec.structs import replace

from springtide.base.selectors import compile_selector
from springtide.base.selectors.index import LabelSetIndex, SelectorIndex, SelectorSet
from springtide.engine.placement.classes import PodClass
from springtide.engine.placement.scoring_input import ScoringInput
from springtide.engine.placement.tables import ClassTables
from springtide.engine.scheduler.scoring.config import ScoringConfig
from springtide.engine.scheduler.scoring.dynamic_resources import DynamicResourcesScore
from springtide.engine.scheduler.scoring.image_locality import listed_bytes
from springtide.engine.scheduler.scoring.pod_info import ScoringPodInfo
from springtide.engine.scheduler.scoring.runner import NodeScores, ScoreRunner
from springtide.model.affinity_terms import resolve_weighted_terms
from springtide.model.columns import Int64, Rows
from springtide.model.pod import Pod
from springtide.model.pod_label_index import (
    IndexedPod,
    PodLabelIndex,
    select_labels,
    to_indexed_pod,
)

_DEFAULT_CONFIG: Final = ScoringConfig()


class Workload(msgspec.Struct, frozen=True, kw_only=True, eq=False):
    """Pending pods that filters and score plugins treat alike."""

    pod_class: PodClass
    info: ScoringPodInfo
    indexed_pod: IndexedPod
    config: ScoringConfig
    pods: list[Pod]


class PodScorer:
    """The score plugins of all profiles, over the ledger of `tables`."""

    def __init__(self, tables: ClassTables, scoring: ScoringInput) -> None:
        self._tables = tables
        self._scoring = scoring
        self._runners: dict[str, ScoreRunner] = {}

    def workloads(self, pods: Iterable[tuple[Pod, PodClass]]) -> list[Workload]:
        """Group the pods that the scheduler treats alike, in the order of their first pods.

        A controller matters only to the rules between pods. So the pods that no rule concerns,
        such as those of many small Jobs, are grouped by their requests alone.
        """
        replicas: dict[tuple[PodClass, Hashable], list[Pod]] = defaultdict(list)
        for pod, pod_class in pods:
            origin = pod.owner or select_labels(pod, None)
            replicas[pod_class, (pod.namespace, origin, pod.preferences)].append(pod)
        rules = [list(self._scoring.rule_selectors(own[0])) for own in replicas.values()]
        selectors = SelectorSet(selector for own in rules for selector, _ in own)
        workloads: dict[Hashable, Workload] = {}
        for ((pod_class, controller), own), own_rules in zip(replicas.items(), rules, strict=True):
            first = own[0]
            key: Hashable = pod_class, controller
            is_selected = not selectors.ignores(first.labels)
            if not (own_rules or is_selected or self._running_pods.that_may_select(first)):
                key = self._anonymous_key(pod_class, own)
            if key not in workloads:
                workloads[key] = self._workload(first, pod_class)
            workloads[key].pods.extend(own)
        return list(workloads.values())

    def _anonymous_key(self, pod_class: PodClass, replicas: Sequence[Pod]) -> Hashable:
        preferences, ledger = replicas[0].preferences, self._tables.ledger
        # An image that no node has scores nowhere, whatever its name.
        images = tuple(name if listed_bytes(name, ledger) else "" for name in preferences.images)
        # A pod's priority decides its turn only once it is in the scheduler's queue.
        is_queued = all(pod.scheduled_reason for pod in replicas)
        return self._tables.shared_class(pod_class), preferences.nodes, images, is_queued

    def index(self, workloads: Iterable[Workload], rows_max: int) -> PodLabelIndex:
        """Index the running pods that affect the scores of these workloads."""
        running, related = self._running_pods, set[int]()
        excluded: set[str] = set()
        for workload in workloads:
            excluded.update(pod.uid for pod in workload.pods)
            related.update(running.that_may_select(workload.pods[0]))
            for selector, _ in self._scoring.rule_selectors(workload.pods[0]):
                related.update(running.labels.candidates(selector))
        index, holdings = PodLabelIndex(rows_max), self._tables.ledger.holdings
        for replicas in (running.replicas[number] for number in sorted(related)):
            indexed_pod = to_indexed_pod(replicas[0], with_weighted_terms=True)
            for pod in replicas:
                if pod.uid in holdings and pod.uid not in excluded:
                    index.count(holdings[pod.uid].row, indexed_pod)
        return index

    def scores(self, workload: Workload, rows: Rows, index: PodLabelIndex) -> Int64:
        """Return the total score of each feasible row; all are equal if a plugin fails."""
        scores = self.plugin_scores(workload, rows, index)
        return np.zeros(len(rows), np.int64) if scores.error else scores.totals

    def plugin_scores(
        self, workload: Workload, rows: Rows, index: PodLabelIndex, *, without: Container[str] = ()
    ) -> NodeScores:
        ledger = self._tables.ledger
        filter_index, ledger.pod_index = ledger.pod_index, index
        try:
            return self._runner(workload).score(workload.info, ledger, rows, without=without)
        finally:
            ledger.pod_index = filter_index

    def _workload(self, pod: Pod, pod_class: PodClass) -> Workload:
        info = replace(
            pod_class.info,
            namespace=pod.namespace,
            labels=select_labels(pod, None),
            default_selector=self._scoring.default_selector(pod),
        )
        return Workload(
            pod_class=pod_class,
            info=ScoringPodInfo(base=info, preferences=pod.preferences),
            indexed_pod=to_indexed_pod(pod, with_weighted_terms=True),
            config=self._scoring.configs.get(pod.spec.scheduler_name, _DEFAULT_CONFIG),
            pods=[],
        )

    def _runner(self, workload: Workload) -> ScoreRunner:
        name = workload.info.base.spec.scheduler_name
        if name not in self._runners:
            framework = self._tables.framework_of(workload.pod_class)
            devices = DynamicResourcesScore(framework.dra_plugin)
            self._runners[name] = ScoreRunner(
                workload.config, framework.storage, overrides={devices.name: devices}
            )
        return self._runners[name]

    @cached_property
    def _running_pods(self) -> _RunningPods:
        rows = range(self._tables.ledger.count)
        return _RunningPods(pod for row in rows for pod in self._scoring.running_pods.on(row))


class _RunningPods:
    """The running pods in numbered sets of `replicas`, found by their labels or by their terms."""

    def __init__(self, pods: Iterable[Pod]) -> None:
        replicas: dict[tuple[object, ...], list[Pod]] = defaultdict(list)
        for pod in pods:
            key = (pod.namespace, pod.is_terminating, pod.preferences, pod.spec.neighbours)
            replicas[(*key, *pod.labels.items())].append(pod)
        self.replicas = list(replicas.values())
        self.labels = LabelSetIndex(first.labels.items() for first, *_ in self.replicas)
        self._selectors, self._owners = SelectorIndex(), list[int]()
        for number, (pod, *_) in enumerate(self.replicas):
            for term in resolve_weighted_terms(pod.spec.neighbours, pod.preferences, pod.namespace):
                self._selectors.add(compile_selector(term.selector))
                self._owners.append(number)

    def that_may_select(self, pod: Pod) -> list[int]:
        return [self._owners[term] for term in self._selectors.candidates(pod.labels.items())]
