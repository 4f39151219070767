"""InterPodAffinity: scores the preferred terms of incoming and existing pods.

Weights are summed over all pods in a node's domains. Required affinity of existing pods counts with
the profile's hardPodAffinityWeight.
"""

import numpy as np

from springtide.base.selectors.field_errors import join_errors
from springtide.engine.scheduler.framework.inter_pod_affinity import affinity_errors, scope_of
from springtide.engine.scheduler.framework.interface import PluginFailure, RowSelection
from springtide.engine.scheduler.framework.pod_info import PodInfo
from springtide.engine.scheduler.framework.topology import topology_domains
from springtide.engine.scheduler.scoring.interface import (
    SCORE_MAX,
    UNSCORED,
    RowScores,
    ScoreResult,
)
from springtide.engine.scheduler.scoring.pod_info import ScoringPodInfo
from springtide.model.affinity_scores import PREFERRED_COUNT, REQUIRED_COUNT, WEIGHT, IncomingPod
from springtide.model.columns import Int64
from springtide.model.ledger import Ledger
from springtide.model.pod_label_index import PodQuery
from springtide.model.preferences import Preferences


class InterPodAffinityScore:
    name = "InterPodAffinity"

    def __init__(self, *, required_weight: int, ignores_existing: bool) -> None:
        self._required_weight = required_weight
        self._ignores_existing = ignores_existing

    def score(self, info: ScoringPodInfo, ledger: Ledger, selected: RowSelection) -> ScoreResult:
        """Add up the weights of each domain."""
        preferences = info.preferences
        # ignorePreferredTermsOfExistingPods applies only to pods without preferred terms.
        if self._ignores_existing and not (preferences.near or preferences.away):
            return UNSCORED
        errors = affinity_errors(info.base.spec.neighbours)
        if errors:
            return PluginFailure(f"parsing pod: {join_errors(errors)}")
        sums = _Sums(ledger, selected)
        _add_own_terms(preferences, info.base, ledger, sums)
        for key, table in ledger.pod_index.affinity_scores.scores(
            incoming_pod(info.base, ledger)
        ).items():
            active = table[:, : ledger.count]
            weights, terms = active[WEIGHT], active[PREFERRED_COUNT]
            if self._required_weight > 0:
                weights = weights + self._required_weight * active[REQUIRED_COUNT]
                terms = terms + active[REQUIRED_COUNT]
            sums.add(key, weights, terms)
        return _normalize(sums.total) if sums.has_any else UNSCORED


class _Sums:
    """Running score totals of the selected rows."""

    def __init__(self, ledger: Ledger, selected: RowSelection) -> None:
        self._ledger = ledger
        self._cells = selected.cells
        self.total: Int64 = np.zeros(len(selected.rows), np.int64)
        self.has_any = False

    def add(self, key: str, weights: Int64, terms: Int64) -> None:
        """Sum per-row weights by topology domain, if any term matches."""
        codes, size = topology_domains(self._ledger, key)
        if not ((terms != 0) & (codes != 0)).any():
            return
        self.has_any = True
        # The sums stay far below 2**53, so they are exact as floats.
        by_domain = np.bincount(codes, weights=weights, minlength=size).astype(np.int64)
        by_domain[0] = 0
        self.total += by_domain[codes[self._cells]]


def _add_own_terms(preferences: Preferences, pod: PodInfo, ledger: Ledger, sums: _Sums) -> None:
    for preferred, sign in ((preferences.near, 1), (preferences.away, -1)):
        for weighted in preferred:
            query = PodQuery((scope_of(weighted.term, pod, ledger),))
            pods = ledger.pod_index.match_counts(query)[: ledger.count]
            sums.add(weighted.term.topology_key, sign * weighted.weight * pods, pods)


def incoming_pod(pod: PodInfo, ledger: Ledger) -> IncomingPod:
    labels = ledger.namespaces.get(pod.namespace, {})
    return IncomingPod(
        namespace=pod.namespace,
        labels=pod.labels,
        namespace_labels=tuple(sorted(labels.items())),
    )


def _normalize(raw: Int64) -> RowScores:
    """Scale scores linearly between the minimum and the maximum."""
    if not len(raw):
        return RowScores(raw, raw)
    lowest = int(raw.min())
    span = int(raw.max()) - lowest
    if span == 0:
        return RowScores(raw, np.zeros_like(raw))
    return RowScores(raw, (SCORE_MAX * ((raw - lowest) / span)).astype(np.int64))
