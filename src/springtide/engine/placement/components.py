"""Splits pods into components that cannot affect each other, so that each is solved alone.

Two pods are in one component if they may use the same node, quota, claim or pool of volumes or
devices, or if a rule of one selects the other. Rules that only score count too. The split holds
while pods are only added to the ledger: a row that has no room for a pod now links nothing to it.
"""

from collections.abc import Hashable, Iterable, Iterator, Mapping, Sequence
from functools import cache, partial
from types import MappingProxyType
from typing import Final

import msgspec
import numpy as np
from msgspec.structs import replace

from springtide.base.selectors import MalformedSelectorError, Selector
from springtide.base.selectors.index import LabelSetIndex
from springtide.engine.placement.classes import PodClass, PodClassifier, without_constraints
from springtide.engine.placement.plain_nodes import counts_only
from springtide.engine.placement.scoring_input import ScoringInput
from springtide.engine.placement.tables import ClassTables
from springtide.engine.scheduler.framework.filter_results import PASSES
from springtide.engine.scheduler.framework.inter_pod_affinity import scope_of
from springtide.engine.scheduler.framework.pod_topology_spread import (
    PodTopologySpread,
    spread_query,
)
from springtide.engine.scheduler.framework.topology import topology_domains
from springtide.model.columns import Bool, Rows
from springtide.model.pod import Pod
from springtide.model.pod_label_index import PodQuery

_DEFAULT_SCORING: Final = ScoringInput()


class Component(msgspec.Struct, frozen=True):
    """Pods in input order, and the rows that they may use or depend on, in ascending order."""

    pods: tuple[Pod, ...]
    rows: Rows


def split_pods(
    pods: Sequence[Pod],
    tables: ClassTables,
    classifier: PodClassifier,
    *,
    scoring: ScoringInput = _DEFAULT_SCORING,
    gangs: Iterable[Iterable[Pod]] = (),
    new_nodes: Mapping[int, Sequence[Pod]] = MappingProxyType({}),
    limits: Iterable[Sequence[int]] = (),
    by_devices: bool = False,
) -> list[Component]:
    """Return the components of unbound pods, in the order of their first pods.

    `new_nodes` has the rows that stand for nodes that may be added, with their own pods. Each of
    `limits` lists rows that count against one limit. `by_devices` links no pod to a row that lacks
    the kind of device that it asks an extender for.
    """
    by_kind: dict[Hashable, list[Pod]] = {}
    for pod in pods:
        key = (classifier.classify(pod), pod.namespace, pod.owner, pod.preferences)
        by_kind.setdefault((*key, *pod.labels.items()), []).append(pod)
    # The members of the sets are the ledger's rows, and then the kinds of pods.
    count = tables.ledger.count
    kinds = dict(enumerate((replicas[0] for replicas in by_kind.values()), count))
    kind_of = {
        pod.uid: kind for kind, replicas in enumerate(by_kind.values(), count) for pod in replicas
    }
    sets = _DisjointSets(count + len(kinds))
    by_class: dict[PodClass, list[int]] = {}
    for kind, pod in kinds.items():
        by_class.setdefault(tables.shared_class(classifier.classify(pod)), []).append(kind)
    users: dict[Hashable, list[int]] = {}
    usable = cache(partial(usable_rows, tables=tables))
    for pod_class, members in by_class.items():
        # Usable rows depend on no rule or label, so many workloads have the same.
        plain = without_constraints(pod_class)
        plain = tables.shared_class(replace(plain, info=replace(plain.info, labels=())))
        rows = usable(plain)
        if by_devices:
            rows = rows & _rows_with_devices(pod_class, tables)
        rows = rows | _new_domains(pod_class, tables, list(new_nodes))
        if rows.any():
            sets.join(np.concatenate([members, np.flatnonzero(rows)]))
        for shared in _shared_objects(plain, tables):
            users.setdefault(shared, []).extend(members)
    for linked in (
        *users.values(),
        *limits,
        *([kind_of[pod.uid] for pod in gang if pod.uid in kind_of] for gang in gangs),
    ):
        sets.join(np.array(linked, np.intp))
    _join_by_rules(sets, kinds, new_nodes, scoring)
    components: dict[int, list[Pod]] = {}
    roots = sets.roots.tolist()
    for pod in pods:
        components.setdefault(roots[kind_of[pod.uid]], []).append(pod)
    return [
        Component(tuple(members), np.flatnonzero(sets.roots[:count] == root))
        for root, members in components.items()
    ]


def usable_rows(pod_class: PodClass, tables: ClassTables) -> Bool:
    """Return the rows that the class fits now, or may fit after other pods are placed."""
    ledger, framework = tables.ledger, tables.framework_of(pod_class)
    prepared = framework.prepare(pod_class.info, ledger)
    codes = framework.evaluate_node(prepared, ledger, np.arange(ledger.count)).rule
    if not prepared.is_row_local or tables.reads_other_nodes(pod_class):
        return ~framework.is_permanent(codes)
    usable: Bool = codes == PASSES
    return usable


def _rows_with_devices(pod_class: PodClass, tables: ClassTables) -> Bool:
    """The filter plugins pass a node without devices, which only the extender then rejects."""
    ledger = tables.ledger
    rows, has_all = np.arange(ledger.count), np.ones(ledger.count, np.bool_)
    for request in pod_class.device_requests:
        has_family = ledger.is_registered(request.family, rows)
        if pod_class.allows_plain_nodes:
            has_family = has_family | counts_only(pod_class, ledger, request.family, rows)
        has_all &= has_family
    return has_all


def is_affected_by(new_rows: list[int], pod_class: PodClass, tables: ClassTables) -> bool:
    """Return whether these nodes can change what the class's constraints say about other nodes."""
    ledger, info = tables.ledger, pod_class.info
    plugin = PodTopologySpread(tables.framework_of(pod_class).config.default_spread)
    terms = (*info.spec.neighbours.affinity, *info.spec.neighbours.anti_affinity)
    try:
        queries = [PodQuery((scope_of(term, info, ledger),)) for term in terms]
        queries += (
            spread_query(selector, info, ledger) for _, selector in plugin.constraints(info)
        )
    except MalformedSelectorError:
        return True
    if any(ledger.pod_index.match_counts(query)[new_rows].any() for query in queries):
        return True
    return bool(_new_domains(pod_class, tables, new_rows).any())


class _DisjointSets:
    """Numbers from 0, each with the smallest number of its set."""

    def __init__(self, size: int) -> None:
        self.roots: Rows = np.arange(size)

    def join(self, members: Rows) -> None:
        roots = self.roots[members]
        if len(roots) and roots.min() != roots.max():
            is_joined = np.zeros(len(self.roots), np.bool_)
            is_joined[roots] = True
            self.roots[is_joined[self.roots]] = roots.min()


def _new_domains(pod_class: PodClass, tables: ClassTables, new_rows: list[int]) -> Bool:
    """Return the new nodes that add an empty domain to a spread, even if they reject the pods."""
    ledger, info = tables.ledger, pod_class.info
    is_new, adds_domain = np.zeros((2, ledger.count), np.bool_)
    if not new_rows or not info.has_pod_constraints:
        return is_new
    is_new[new_rows] = True
    plugin = PodTopologySpread(tables.framework_of(pod_class).config.default_spread)
    try:
        constraints = [constraint for constraint, _ in plugin.constraints(info)]
    except MalformedSelectorError:
        constraints = []
    for constraint, counted in zip(
        constraints, plugin.counted(constraints, info, ledger), strict=True
    ):
        codes, size = topology_domains(ledger, constraint.topology_key)
        is_known = np.bincount(codes[counted & ~is_new], minlength=size) > 0
        adds_domain |= counted & ~is_known[codes]
    return adds_domain


def _shared_objects(pod_class: PodClass, tables: ClassTables) -> Iterator[Hashable]:
    """Yield what the pods use that belongs to no single node."""
    yield from (("claim", key) for key in pod_class.claims)
    if pod_class.quota_namespace:
        yield "quota", pod_class.quota_namespace
    if tables.reads_other_nodes(pod_class):
        yield "devices"
    framework = tables.framework_of(pod_class)
    if pod_class.claims and not framework.prepare(pod_class.info, tables.ledger).is_row_local:
        yield "volumes"


def _join_by_rules(
    sets: _DisjointSets,
    kinds: Mapping[int, Pod],
    new_nodes: Mapping[int, Sequence[Pod]],
    scoring: ScoringInput,
) -> None:
    """Join the owner of each rule with what it selects. A new node's pods stand for its row."""
    members = [*kinds.items(), *((row, pod) for row, pods in new_nodes.items() for pod in pods)]
    index = LabelSetIndex(pod.labels.items() for _, pod in members)
    # A rule may select every other workload. Those that share a node need no test for that.
    roots = sets.roots.tolist()
    rules: dict[Hashable, list[tuple[Selector, Sequence[str] | None]]] = {}
    for owner, pod in members:
        # The new nodes of all groups have pods of the same few DaemonSets.
        key = (pod.spec, pod.namespace, id(pod.labels), pod.owner, pod.preferences)
        if key not in rules:
            rules[key] = list(scoring.rule_selectors(pod))
        for selector, namespaces in rules[key]:
            candidates = (members[position] for position in index.candidates(selector))
            selected = [
                member
                for member, other in candidates
                if roots[member] != roots[owner]
                and (owner in kinds or member in kinds)
                and (namespaces is None or other.namespace in namespaces)
                and selector.matches(other.labels)
            ]
            sets.join(np.array([owner, *selected], np.intp))
