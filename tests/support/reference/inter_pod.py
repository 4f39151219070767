"""A naive per-node reference for topology spread and inter-pod affinity."""

from collections.abc import Callable, Iterable, Mapping, Sequence
from functools import partial

from springtide.base.selectors import LabelSelector
from springtide.model.node import Node
from springtide.model.pod import Pod
from springtide.model.pod_affinity import AffinityTerm, SpreadConstraint

Status = tuple[str, bool, tuple[str, ...]]
Namespaces = Mapping[str, Mapping[str, str]]
Domain = tuple[str, str]
"""A label's key and value."""


class InterPodInput:
    """The cluster for one incoming pod. `cached` memoizes node-independent values."""

    def __init__(
        self,
        nodes: Sequence[Node],
        running: Sequence[Pod],
        namespaces: Namespaces,
        *,
        meets_affinity: Callable[[Pod, Node], bool],
        tolerates: Callable[[Pod, Node], bool],
    ) -> None:
        self.nodes = nodes
        self.running = running
        self.namespaces = namespaces
        self.meets_affinity = meets_affinity
        self.tolerates = tolerates
        self._pods_by_node: dict[str, list[Pod]] = {}
        for pod in running:
            self._pods_by_node.setdefault(pod.node_name, []).append(pod)
        self._cache: dict[object, object] = {}

    def on(self, node: Node) -> list[Pod]:
        """Return the pods on a node."""
        return self._pods_by_node.get(node.name, [])

    def cached[T](self, key: object, compute: Callable[[], T]) -> T:
        if key not in self._cache:
            self._cache[key] = compute()
        return self._cache[key]  # type: ignore[return-value]  # made under the same key


def spread(pod: Pod, node: Node, cluster: InterPodInput) -> Status | None:
    hard = [c for c in pod.spec.neighbours.spread if c.is_hard]
    reason = "node(s) didn't match pod topology spread constraints"
    for constraint in hard:
        value = node.labels.get(constraint.topology_key)
        if value is None:
            return "PodTopologySpread", True, (f"{reason} (missing required label)",)
        counts = cluster.cached(constraint, partial(_counts, constraint, hard, pod, cluster))
        min_count = min(counts.values(), default=0)
        if len(counts) < constraint.domains_min:
            min_count = 0
        self_match = 1 if _selects(constraint, pod, pod) else 0
        if counts.get(value, 0) + self_match - min_count > constraint.max_skew:
            return "PodTopologySpread", False, (reason,)
    return None


def _counts(
    constraint: SpreadConstraint, hard: Sequence[SpreadConstraint], pod: Pod, cluster: InterPodInput
) -> dict[str, int]:
    counts: dict[str, int] = {}
    for node in cluster.nodes:
        if any(other.topology_key not in node.labels for other in hard):
            continue
        if constraint.honors_affinity and not cluster.meets_affinity(pod, node):
            continue
        if constraint.honors_taints and not cluster.tolerates(pod, node):
            continue
        value = node.labels[constraint.topology_key]
        counts[value] = counts.get(value, 0) + count_matching(constraint, pod, cluster.on(node))
    return counts


def count_matching(constraint: SpreadConstraint, pod: Pod, others: Iterable[Pod]) -> int:
    return sum(
        other.namespace == pod.namespace
        and not other.is_terminating
        and not _is_empty(constraint, pod)
        and _selects(constraint, other, pod)
        for other in others
    )


def _is_empty(constraint: SpreadConstraint, pod: Pod) -> bool:
    """Return whether the selector is empty, in which case no pod is counted."""
    has_keys = any(key in pod.labels for key in constraint.match_label_keys)
    return constraint.selector == LabelSelector() and not has_keys


def _selects(constraint: SpreadConstraint, other: Pod, pod: Pod) -> bool:
    if constraint.selector is None:
        return False
    same = all(
        other.labels.get(key) == pod.labels[key]
        for key in constraint.match_label_keys
        if key in pod.labels
    )
    return same and matches(constraint.selector, other.labels)


def affinity(pod: Pod, node: Node, cluster: InterPodInput) -> Status | None:
    if not _meets_affinity_terms(pod, node, cluster):
        return "InterPodAffinity", True, ("node(s) didn't match pod affinity rules",)
    for term in pod.spec.neighbours.anti_affinity:
        if _domain(term, node) in _matching_domains(term, [term], pod, cluster):
            return "InterPodAffinity", False, ("node(s) didn't match pod anti-affinity rules",)
    blocked = cluster.cached("repelled", lambda: _anti_affinity_domains(pod, cluster))
    if any((key, node.labels.get(key)) in blocked for key in {key for key, _ in blocked}):
        text = "node(s) didn't satisfy existing pods anti-affinity rules"
        return "InterPodAffinity", False, (text,)
    return None


def _anti_affinity_domains(pod: Pod, cluster: InterPodInput) -> set[Domain]:
    """Return the domains with pods whose anti-affinity matches this pod."""
    return {
        domain
        for other, node in _scheduled_pods(cluster)
        for term in other.spec.neighbours.anti_affinity
        if term_matches(term, other, pod, cluster.namespaces)
        and (domain := _domain(term, node)) is not None
    }


def _meets_affinity_terms(pod: Pod, node: Node, cluster: InterPodInput) -> bool:
    terms = pod.spec.neighbours.affinity
    domains = [_matching_domains(term, terms, pod, cluster) for term in terms]
    if any(_domain(term, node) is None for term in terms):
        return False
    if all(_domain(term, node) in matched for term, matched in zip(terms, domains, strict=True)):
        return True
    is_first = not any(domains)
    return is_first and all(term_matches(term, pod, pod, cluster.namespaces) for term in terms)


def _matching_domains(
    term: AffinityTerm, terms: Sequence[AffinityTerm], pod: Pod, cluster: InterPodInput
) -> set[Domain]:
    """Return the domains, by one term's key, of pods that match all terms."""
    nodes = cluster.cached((term, *terms), lambda: _nodes_matching_all(terms, pod, cluster))
    return {domain for node in nodes if (domain := _domain(term, node)) is not None}


def _nodes_matching_all(
    terms: Iterable[AffinityTerm], pod: Pod, cluster: InterPodInput
) -> list[Node]:
    """Return the nodes with pods that match all terms."""
    return [
        node
        for node in cluster.nodes
        if any(
            all(term_matches(term, pod, other, cluster.namespaces) for term in terms)
            for other in cluster.on(node)
        )
    ]


def _scheduled_pods(cluster: InterPodInput) -> Iterable[tuple[Pod, Node]]:
    return ((pod, node) for node in cluster.nodes for pod in cluster.on(node))


def _domain(term: AffinityTerm, node: Node) -> Domain | None:
    value = node.labels.get(term.topology_key)
    return None if value is None else (term.topology_key, value)


def term_matches(term: AffinityTerm, owner: Pod, other: Pod, namespaces: Namespaces) -> bool:
    named = set(term.namespaces)
    if not named and term.namespace_selector is None:
        named = {owner.namespace}
    is_inside = other.namespace in named or (
        term.namespace_selector is not None
        and (term.namespace_selector == LabelSelector() or other.namespace in namespaces)
        and matches(term.namespace_selector, namespaces.get(other.namespace, {}))
    )
    return is_inside and term.selector is not None and matches(term.selector, other.labels)


def matches(selector: LabelSelector, labels: Mapping[str, str]) -> bool:
    for key, value in selector.match_labels:
        if labels.get(key) != value:
            return False
    for expr in selector.match_expressions:
        actual = labels.get(expr.key)
        holds = {
            "In": actual is not None and actual in expr.values,
            "NotIn": actual not in expr.values,
            "Exists": actual is not None,
            "DoesNotExist": actual is None,
        }[expr.operator]
        if not holds:
            return False
    return True
