"""NodeAffinity: the node matches the pod's node selector and required affinity.

Terms with `matchFields` on `metadata.name`, as used by DaemonSet pods, restrict the candidate nodes
in PreFilter.
"""

from collections.abc import Sequence
from typing import Final

import numpy as np

from springtide.base.selectors import NodeSelectorTerm
from springtide.engine.scheduler.framework.interface import (
    SKIPPED,
    Bits,
    PluginResult,
    PluginScope,
    PreFilterReject,
    PreFilterResult,
    PreFilterSuccess,
    RowSelection,
)
from springtide.engine.scheduler.framework.label_columns import LabelColumns, columns_of
from springtide.engine.scheduler.framework.ledger_cache import LedgerCache
from springtide.engine.scheduler.framework.node_terms import (
    NAME_FIELD,
    Conjunction,
    NodeMatcher,
    from_selector,
    from_terms,
)
from springtide.engine.scheduler.framework.pod_info import PodInfo
from springtide.model.columns import Bool
from springtide.model.ledger import Ledger
from springtide.model.pod import PodSpec
from springtide.model.rejection import Rejection

MISMATCH: Final = "node(s) didn't match Pod's node affinity/selector"
MISMATCH_ENFORCED: Final = "node(s) didn't match scheduler-enforced node affinity"
CONFLICT: Final = "pod affinity terms conflict"

_Key = tuple[tuple[tuple[str, str], ...], tuple[NodeSelectorTerm, ...] | None]


class NodeAffinity:
    """The NodeAffinity filter plugin. `added_terms` is the profile's addedAffinity."""

    name = "NodeAffinity"
    scope = PluginScope.NODE

    def __init__(self, added_terms: tuple[NodeSelectorTerm, ...] | None = None) -> None:
        self._added_terms = added_terms
        self._cache: LedgerCache[_Key, _NodeAffinityCheck] = LedgerCache()

    def prepare(self, info: PodInfo, ledger: Ledger) -> PreFilterResult:
        """Compile the terms and extract any node names."""
        spec = info.spec
        terms = spec.required_node_terms
        if terms is None and not spec.node_selector and self._added_terms is None:
            return SKIPPED
        nodes = named_nodes(terms or ())
        if nodes is not None and not nodes:
            return PreFilterReject(
                Rejection(rule=self.name, reasons=(CONFLICT,), is_unresolvable=True)
            )
        return PreFilterSuccess(self._compiled(spec, ledger), nodes)

    def matching_rows(self, spec: PodSpec, ledger: Ledger, selected: RowSelection) -> Bool | None:
        """Return which rows match the pod's own terms, or None if it has none."""
        if spec.required_node_terms is None and not spec.node_selector:
            return None
        return self._compiled(spec, ledger).own.where(ledger, selected)

    def _compiled(self, spec: PodSpec, ledger: Ledger) -> _NodeAffinityCheck:
        labelsets = ledger.labelsets
        columns = columns_of(labelsets)
        key = (spec.node_selector, spec.required_node_terms)
        return self._cache.get(labelsets, key, lambda: self._conditions(spec, columns))

    def _conditions(self, spec: PodSpec, columns: LabelColumns) -> _NodeAffinityCheck:
        added = (
            None
            if self._added_terms is None
            else NodeMatcher(from_terms(self._added_terms), columns)
        )
        return _NodeAffinityCheck(NodeMatcher(_own_conditions(spec), columns), added)


def named_nodes(terms: Sequence[NodeSelectorTerm]) -> frozenset[str] | None:
    """Return the nodes that the terms name, or None unless every term names some.

    As in kube-scheduler, the terms are not validated here.
    """
    named = [_named_by(term) for term in terms]
    name_sets = [nodes for nodes in named if nodes is not None]
    return frozenset().union(*name_sets) if named and len(name_sets) == len(named) else None


def _named_by(term: NodeSelectorTerm) -> frozenset[str] | None:
    sets = [
        frozenset(field.values)
        for field in term.fields
        if field.key == NAME_FIELD and field.operator == "In"
    ]
    return frozenset.intersection(*sets) if sets else None


def _own_conditions(spec: PodSpec) -> list[Conjunction]:
    selector = from_selector(spec.node_selector)
    if spec.required_node_terms is None:
        return [selector]
    return [selector.combine(term) for term in from_terms(spec.required_node_terms)]


class _NodeAffinityCheck:
    def __init__(self, own: NodeMatcher, added: NodeMatcher | None) -> None:
        self.own = own
        self._added = added

    def evaluate(self, ledger: Ledger, selected: RowSelection) -> PluginResult | None:
        rejected = ~self.own.where(ledger, selected)
        detail: Bits | None = None
        if self._added is not None:
            enforced = self._added.where(ledger, selected)
            detail = np.where(enforced, np.uint64(1), np.uint64(2))
            rejected |= ~enforced
        return PluginResult(rejected=rejected, unresolvable=rejected, detail=detail)

    def reasons(self, detail: int) -> tuple[str, ...]:
        return (MISMATCH_ENFORCED if detail & 2 else MISMATCH,)
