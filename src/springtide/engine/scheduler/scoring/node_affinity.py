"""NodeAffinity: sums the weights of the preferred terms that a node matches."""

from collections.abc import Sequence

import numpy as np

from springtide.base.selectors import term_errors
from springtide.base.selectors.field_errors import join_errors
from springtide.engine.scheduler.framework.interface import PluginFailure, RowSelection
from springtide.engine.scheduler.framework.label_columns import LabelColumns, columns_of
from springtide.engine.scheduler.framework.ledger_cache import LedgerCache
from springtide.engine.scheduler.framework.node_terms import NodeMatcher, from_terms
from springtide.engine.scheduler.scoring.interface import UNSCORED, ScoreResult, normalize
from springtide.engine.scheduler.scoring.pod_info import ScoringPodInfo
from springtide.model.columns import Int64
from springtide.model.ledger import Ledger
from springtide.model.preferences import PreferredNodes

Preferred = tuple[PreferredNodes, ...]


class NodeAffinityScore:
    """The NodeAffinity plugin of kube-scheduler; `added` is preferred for every pod."""

    name = "NodeAffinity"

    def __init__(self, added: Preferred = ()) -> None:
        self._added = added
        self._cache: LedgerCache[Preferred, _WeightedTerms] = LedgerCache()

    def score(self, info: ScoringPodInfo, ledger: Ledger, selected: RowSelection) -> ScoreResult:
        preferred = info.preferences.nodes
        if not preferred and not self._added:
            return UNSCORED
        errors = _errors(preferred)
        if errors:
            return PluginFailure(join_errors(errors))
        terms = _effective_terms((*self._added, *preferred))
        columns = columns_of(ledger.labelsets)
        weighted = self._cache.get(ledger.labelsets, terms, lambda: _WeightedTerms(terms, columns))
        return normalize(weighted.sums(ledger, selected))


class _WeightedTerms:
    def __init__(self, preferred: Sequence[PreferredNodes], columns: LabelColumns) -> None:
        self._terms = [
            (entry.weight, NodeMatcher(from_terms([entry.term]), columns)) for entry in preferred
        ]

    def sums(self, ledger: Ledger, selected: RowSelection) -> Int64:
        """Return each row's total weight."""
        sums: Int64 = np.zeros(len(selected.rows), np.int64)
        for weight, term in self._terms:
            sums += weight * term.where(ledger, selected)
        return sums


def _effective_terms(preferred: Preferred) -> Preferred:
    """Drop empty and zero-weight terms."""
    return tuple(
        entry
        for entry in preferred
        if entry.weight and (entry.term.expressions or entry.term.fields)
    )


def _errors(preferred: Preferred) -> list[str]:
    effective = set(_effective_terms(preferred))
    return [
        error
        for index, entry in enumerate(preferred)
        if entry in effective
        for error in term_errors(entry.term, path=f"[{index}]")
    ]
