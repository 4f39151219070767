"""PodTopologySpread: the pod's DoNotSchedule constraints stay within their maxSkew.

Pods are counted on nodes that have every constraint's topology key and pass its inclusion policies.
Other nodes are still filtered by their domain's count.
"""

from collections.abc import Hashable, Mapping, Sequence
from typing import Final

import msgspec
import numpy as np

from springtide.base.selectors import (
    NOTHING,
    MalformedSelectorError,
    Operator,
    Requirement,
    Selector,
    compile_selector,
)
from springtide.engine.scheduler.framework.interface import (
    SKIPPED,
    PluginFailure,
    PluginResult,
    PluginScope,
    PreFilterResult,
    PreFilterSuccess,
    RowSelection,
    select_rows,
)
from springtide.engine.scheduler.framework.ledger_cache import LedgerCache
from springtide.engine.scheduler.framework.node_affinity import NodeAffinity
from springtide.engine.scheduler.framework.pod_info import PodInfo
from springtide.engine.scheduler.framework.taint_toleration import TaintToleration
from springtide.engine.scheduler.framework.topology import Codes, topology_domains
from springtide.model.columns import Bool, Int64
from springtide.model.kubernetes_version import V1_38
from springtide.model.ledger import Ledger
from springtide.model.pod_affinity import SpreadConstraint
from springtide.model.pod_label_index import PodQuery, PodScope

SPREAD_MISMATCH: Final = "node(s) didn't match pod topology spread constraints"
NO_LABEL: Final = f"{SPREAD_MISMATCH} (missing required label)"
MALFORMED: Final = "get constraints from pod: obtaining pod's hard topology spread constraints"


class PodTopologySpread:
    """The PodTopologySpread filter plugin. `defaults` apply to pods without constraints."""

    name = "PodTopologySpread"
    scope = PluginScope.CLUSTER

    def __init__(self, defaults: tuple[SpreadConstraint, ...] = ()) -> None:
        self._defaults = tuple(constraint for constraint in defaults if constraint.is_hard)
        self._affinity = NodeAffinity()
        self._taints = TaintToleration()
        self._counted: LedgerCache[Hashable, list[Bool]] = LedgerCache()

    def prepare(self, info: PodInfo, ledger: Ledger) -> PreFilterResult:
        """Count matching pods by domain and find the full domains."""
        try:
            constraints = self.constraints(info)
        except MalformedSelectorError as error:
            return PluginFailure(f"{MALFORMED}: {error.reason}")
        return PreFilterSuccess(self._spread(constraints, info, ledger)) if constraints else SKIPPED

    def constraints(self, info: PodInfo) -> list[tuple[SpreadConstraint, Selector]]:
        """Return the pod's hard constraints with their selectors; raise if one is malformed."""
        own, default = info.spec.neighbours.spread, info.default_selector
        if not own and default is not None and not default.is_empty:
            return [(constraint, default) for constraint in self._defaults]
        return [(item, spread_selector(item, dict(info.labels))) for item in own if item.is_hard]

    def counted(
        self, constraints: Sequence[SpreadConstraint], info: PodInfo, ledger: Ledger
    ) -> list[Bool]:
        """Return for each of a pod's constraints the rows that count in its domains. Do not modify."""
        # Only a change of nodes changes the result, and each moves one of the last two values.
        key = (tuple(constraints), info.spec, ledger.last_added_at, ledger.count)
        return self._counted.get(ledger, key, lambda: self._find_counted(constraints, info, ledger))

    def _find_counted(
        self, constraints: Sequence[SpreadConstraint], info: PodInfo, ledger: Ledger
    ) -> list[Bool]:
        labelled: Bool = np.ones(ledger.count, np.bool_)
        for constraint in constraints:
            labelled &= topology_domains(ledger, constraint.topology_key)[0] != 0
        return [labelled & self.included(constraint, info, ledger) for constraint in constraints]

    def _spread(
        self,
        constraints: Sequence[tuple[SpreadConstraint, Selector]],
        info: PodInfo,
        ledger: Ledger,
    ) -> _SpreadCheck:
        masks = self.counted([constraint for constraint, _ in constraints], info, ledger)
        spread = []
        for (constraint, selector), counted in zip(constraints, masks, strict=True):
            codes, count = topology_domains(ledger, constraint.topology_key)
            pods = count_matching(selector, info, ledger)
            self_match = int(selector.matches(dict(info.labels)))
            full = _full_domains(
                constraint, self_match, _DomainCounts(codes[counted], pods[counted], count)
            )
            spread.append((codes, full))
        return _SpreadCheck(spread)

    def included(self, constraint: SpreadConstraint, info: PodInfo, ledger: Ledger) -> Bool:
        """Return the rows that pass the constraint's node inclusion policies."""
        rows = select_rows(np.arange(ledger.count))
        included: Bool = np.ones(ledger.count, np.bool_)
        if constraint.honors_affinity:
            matching = self._affinity.matching_rows(info.spec, ledger, rows)
            included = included if matching is None else matching
        if constraint.honors_taints:
            included &= ~self._taints.untolerated(info, ledger, rows)
        return included


class _DomainCounts(msgspec.Struct, frozen=True):
    """The domain and pod count of each included row, and the number of domain codes."""

    codes: Codes
    pods: Int64
    size: int


class _SpreadCheck:
    """For each constraint, the domain of each row and a mask of the full domains."""

    def __init__(self, spread: list[tuple[Codes, Bool]]) -> None:
        self._spread = spread

    def evaluate(self, ledger: Ledger, selected: RowSelection) -> PluginResult | None:
        assert ledger.count == len(self._spread[0][0]), "the PreFilter state is stale"
        rejected: Bool = np.zeros(len(selected.rows), np.bool_)
        unlabelled: Bool = np.zeros(len(selected.rows), np.bool_)
        for codes, full in self._spread:
            domains = codes[selected.cells]
            unlabelled |= (domains == 0) & ~rejected
            rejected |= (domains == 0) | full[domains]
        detail = unlabelled.astype(np.uint64) + np.uint64(1)
        return PluginResult(rejected=rejected, unresolvable=unlabelled, detail=detail)

    def reasons(self, detail: int) -> tuple[str, ...]:
        return (NO_LABEL if detail & 2 else SPREAD_MISMATCH,)


def spread_selector(constraint: SpreadConstraint, labels: Mapping[str, str]) -> Selector:
    """Compile a constraint's selector with its matchLabelKeys; raise if it is malformed."""
    selector = compile_selector(constraint.selector)
    label_matches = tuple(
        Requirement(key=key, operator=Operator.EQUALS, values=(labels[key],))
        for key in constraint.match_label_keys
        if key in labels
    )
    if not label_matches or selector.is_nothing:
        return selector
    return Selector(requirements=selector.requirements + label_matches)


def count_matching(selector: Selector, info: PodInfo, ledger: Ledger) -> Int64:
    """Count matching pods per row."""
    return ledger.pod_index.match_counts(spread_query(selector, info, ledger))[: ledger.count]


def spread_query(selector: Selector, info: PodInfo, ledger: Ledger) -> PodQuery:
    """Return the pods that a constraint counts. Before 1.38, an empty selector matched none."""
    if selector.is_empty and ledger.kubernetes_minor < V1_38:
        return PodQuery((PodScope(NOTHING, frozenset()),))
    return PodQuery((PodScope(selector, frozenset({info.namespace})),), with_terminating=False)


def _full_domains(constraint: SpreadConstraint, self_match: int, counts: _DomainCounts) -> Bool:
    """Return the domains in which one more pod would exceed maxSkew."""
    pods = np.bincount(counts.codes, weights=counts.pods, minlength=counts.size).astype(np.int64)
    is_domain = np.bincount(counts.codes, minlength=counts.size) > 0
    domain_count = int(np.count_nonzero(is_domain))
    count_min = int(pods[is_domain].min()) if domain_count >= max(constraint.domains_min, 1) else 0
    full: Bool = pods + self_match - count_min > constraint.max_skew
    return full
