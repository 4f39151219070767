"""Scores pending pods with the score plugins of their scheduler profile.

Score plugins read pod labels and affinity terms that filters do not need. They get an index of
their own, which holds only the running pods that can affect the pods being scored.
"""

from collections import defaultdict
from collections.abc import Iterable, Iterator, Mapping
from functools import cached_property
from typing import Final

import msgspec
import numpy as np
from msgspec.structs import replace

from springtide.engine.placement.classes import PodClass
from springtide.engine.placement.scoring_input import ScoringInput
from springtide.engine.placement.tables import ClassTables
from springtide.engine.scheduler.scoring.config import ScoringConfig
from springtide.engine.scheduler.scoring.dynamic_resources import DynamicResourcesScore
from springtide.engine.scheduler.scoring.pod_info import ScoringPodInfo
from springtide.engine.scheduler.scoring.runner import ScoreRunner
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
        self._indexed_pods: dict[str, IndexedPod] = {}

    def workloads(self, pods: Iterable[tuple[Pod, PodClass]]) -> list[Workload]:
        """Group pods by class and controller, in the order of their first pods."""
        workloads: dict[tuple[object, ...], Workload] = {}
        for pod, pod_class in pods:
            origin = pod.owner or select_labels(pod, None)
            key = (pod_class, pod.namespace, origin, pod.preferences)
            if key not in workloads:
                workloads[key] = self._workload(pod, pod_class)
            workloads[key].pods.append(pod)
        return list(workloads.values())

    def index(self, workloads: Iterable[Workload], rows_max: int) -> PodLabelIndex:
        """Index the running pods that affect the scores of these workloads."""
        by_namespace, with_terms = self._running_pods
        namespaces: set[str] = set()
        excluded: set[str] = set()
        for workload in workloads:
            excluded.update(pod.uid for pod in workload.pods)
            namespaces.update(_counted_namespaces(workload, by_namespace))
        pods = (*with_terms, *(pod for name in namespaces for pod in by_namespace.get(name, ())))
        index, holdings = PodLabelIndex(rows_max), self._tables.ledger.holdings
        for pod in pods:
            if pod.uid in holdings and pod.uid not in excluded:
                if pod.uid not in self._indexed_pods:
                    self._indexed_pods[pod.uid] = to_indexed_pod(pod, with_weighted_terms=True)
                index.count(holdings[pod.uid].row, self._indexed_pods[pod.uid])
        return index

    def scores(self, workload: Workload, rows: Rows, index: PodLabelIndex) -> Int64:
        """Return the total score of each feasible row; all are equal if a plugin fails."""
        ledger = self._tables.ledger
        filter_index, ledger.pod_index = ledger.pod_index, index
        try:
            scores = self._runner(workload).score(workload.info, ledger, rows)
        finally:
            ledger.pod_index = filter_index
        return np.zeros(len(rows), np.int64) if scores.error else scores.totals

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
    def _running_pods(self) -> tuple[Mapping[str, list[Pod]], list[Pod]]:
        """Return the running pods without scoring terms by namespace, and those with such terms."""
        by_namespace: dict[str, list[Pod]] = defaultdict(list)
        with_terms: list[Pod] = []
        for row in range(self._tables.ledger.count):
            for pod in self._scoring.running_pods.on(row):
                if pod.preferences.near or pod.preferences.away or pod.spec.neighbours.affinity:
                    with_terms.append(pod)
                else:
                    by_namespace[pod.namespace].append(pod)
        return by_namespace, with_terms


def _counted_namespaces(workload: Workload, namespaces: Iterable[str]) -> Iterator[str]:
    """Yield the namespaces whose pods the workload's spreading and preferred terms may count."""
    pod, preferences = workload.info.base, workload.info.preferences
    if pod.default_selector is not None or pod.spec.neighbours.spread:
        yield pod.namespace
    for preferred in (*preferences.near, *preferences.away):
        term = preferred.term
        yield from (
            (term.namespaces or (pod.namespace,)) if term.namespace_selector is None else namespaces
        )
