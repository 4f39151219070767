"""A naive per-node reference for the score plugins, with floats only where Go uses them."""

import itertools
import math
from collections.abc import Callable, Iterable, Mapping, Sequence
from fractions import Fraction

import msgspec
from msgspec.structs import replace

from springtide.base import quantity
from springtide.base.quantity import Quantity
from springtide.base.resource_names import is_scalar_resource
from springtide.engine.scheduler.scoring.config import ScoringConfig
from springtide.model.node import Node
from springtide.model.plugin_arguments import ShapePoint
from springtide.model.pod import Container, Pod
from springtide.model.pod_affinity import AffinityTerm, SpreadConstraint
from springtide.model.preferences import PreferredPods
from springtide.model.resources import Resources
from tests.support.reference import framework as filters
from tests.support.reference import inter_pod

ScoreByNode = dict[str, int]
"""Node to raw or normalised score."""
PluginScores = tuple[ScoreByNode, ScoreByNode]
MIB = 2**20
DEFAULT_REQUESTS = {"cpu": quantity.parse("100m"), "memory": quantity.parse("200Mi")}
HOSTNAME = "kubernetes.io/hostname"


class ScoreInput(msgspec.Struct, frozen=True, kw_only=True):
    """The cluster, the incoming pod and its feasible nodes."""

    pod: Pod
    nodes: Sequence[Node]
    running: Sequence[Pod]
    feasible: Sequence[Node]
    namespaces: inter_pod.Namespaces

    def on(self, node: Node) -> list[Pod]:
        """Return the pods on a node."""
        return [pod for pod in self.running if pod.node_name == node.name]


def scores(cluster: ScoreInput, config: ScoringConfig) -> dict[str, PluginScores]:
    """Return the scores of each plugin that does not skip."""
    by_plugin = {
        "TaintToleration": taints(cluster),
        "NodeAffinity": node_affinity(cluster, config),
        "NodeResourcesFit": fit(cluster, config),
        "NodeResourcesBalancedAllocation": balanced(cluster, config),
        "ImageLocality": images(cluster),
        "PodTopologySpread": spread(cluster),
        "InterPodAffinity": affinity(cluster, config),
    }
    return {name: result for name, result in by_plugin.items() if result is not None}


def taints(cluster: ScoreInput) -> PluginScores:
    """Fewer PreferNoSchedule taints are better."""
    raw = {
        node.name: sum(
            not any(filters.tolerates(t, taint) for t in cluster.pod.spec.tolerations)
            for taint in node.taints
            if taint.effect == "PreferNoSchedule"
        )
        for node in cluster.feasible
    }
    highest = max(raw.values(), default=0)
    if highest == 0:
        return raw, dict.fromkeys(raw, 100)
    return raw, {name: 100 - 100 * value // highest for name, value in raw.items()}


def node_affinity(cluster: ScoreInput, config: ScoringConfig) -> PluginScores | None:
    """More weight of preferred terms is better."""
    preferred = (*config.preferred_nodes, *cluster.pod.preferences.nodes)
    if not preferred:
        return None
    raw = {
        node.name: sum(p.weight for p in preferred if filters.meets_term(p.term, node))
        for node in cluster.feasible
    }
    highest = max(raw.values(), default=0)
    if highest == 0:
        return raw, raw
    return raw, {name: 100 * value // highest for name, value in raw.items()}


def images(cluster: ScoreInput) -> PluginScores:
    """Prefer nodes with the pod's images, scaled by image spread."""
    names = [
        name if ":" in name.rpartition("/")[2] else f"{name}:latest"
        for name in cluster.pod.preferences.images
    ]
    size_max = 1000 * MIB * max(len(names), 1)
    by_node = {}
    for node in cluster.feasible:
        total_size = 0
        for name in names:
            size = _size(name, node)
            if size is not None:
                node_count = sum(_size(name, other) is not None for other in cluster.nodes)
                total_size += int(size * (node_count / len(cluster.nodes)))
        total_size = min(max(total_size, 23 * MIB), size_max)
        by_node[node.name] = 100 * (total_size - 23 * MIB) // (size_max - 23 * MIB)
    return by_node, by_node


def _size(name: str, node: Node) -> int | None:
    return next((image.size_bytes for image in node.images if name in image.names), None)


# Resources


def fit(cluster: ScoreInput, config: ScoringConfig) -> PluginScores:
    """Score by allocation strategy, with default requests for containers that have none."""
    by_node = {}
    strategy = config.strategy
    for node in cluster.feasible:
        parts = [
            (resource.weight, needed, allocatable)
            for resource in strategy.resources
            for requested in [
                _request(cluster.pod, resource.name, with_defaults=True, pod_level=False)
            ]
            for needed in [requested + _used(node, resource.name, cluster, with_defaults=True)]
            for allocatable in [_units(node.allocatable, resource.name)]
            if allocatable and (requested or not is_scalar_resource(resource.name))
        ]
        if strategy.type == "RequestedToCapacityRatio":
            assert strategy.requested_to_capacity_ratio is not None
            shape = strategy.requested_to_capacity_ratio.shape
            by_node[node.name] = _ratio_score(parts, shape)
        else:
            score_resource = _STRATEGIES[strategy.type]
            weights = sum(weight for weight, _, _ in parts)
            total = sum(
                weight * score_resource(needed, allocatable)
                for weight, needed, allocatable in parts
            )
            by_node[node.name] = total // weights if weights else 0
    return by_node, by_node


_STRATEGIES: Mapping[str, Callable[[int, int], int]] = {
    "LeastAllocated": lambda needed, allocatable: max(allocatable - needed, 0) * 100 // allocatable,
    "MostAllocated": lambda needed, allocatable: min(needed, allocatable) * 100 // allocatable,
}


def _ratio_score(parts: Iterable[tuple[int, int, int]], shape: Sequence[ShapePoint]) -> int:
    scored = [
        (weight, _interpolate(100 if needed > allocatable else needed * 100 // allocatable, shape))
        for weight, needed, allocatable in parts
    ]
    positive = [(weight, score) for weight, score in scored if score > 0]
    if not positive:
        return 0
    mean = Fraction(sum(w * s for w, s in positive), sum(w for w, _ in positive))
    return math.floor(mean + Fraction(1, 2))


def _interpolate(utilization: int, shape: Sequence[ShapePoint]) -> int:
    if utilization <= shape[0].utilization:
        return shape[0].score * 10
    for first, second in itertools.pairwise(shape):
        if utilization <= second.utilization:
            part = Fraction(utilization - first.utilization, second.utilization - first.utilization)
            return first.score * 10 + math.trunc((second.score - first.score) * 10 * part)
    return shape[-1].score * 10


def balanced(cluster: ScoreInput, config: ScoringConfig) -> PluginScores | None:
    """Prefer nodes whose resource balance the pod improves."""
    names = [resource.name for resource in config.balanced]
    requested = {
        name: _request(cluster.pod, name, with_defaults=False, pod_level=True) for name in names
    }
    if not any(requested.values()):
        return None
    by_node = {}
    for node in cluster.feasible:
        counted = [
            name
            for name in names
            if _units(node.allocatable, name) and (requested[name] or not is_scalar_resource(name))
        ]
        allocatable = [_units(node.allocatable, name) for name in counted]
        used = [_used(node, name, cluster, with_defaults=False) for name in counted]
        after = [amount + requested[name] for amount, name in zip(used, counted, strict=True)]
        by_node[node.name] = (
            50 + (50 + _balance(after, allocatable) - _balance(used, allocatable)) // 2
        )
    return by_node, by_node


def _balance(used: Sequence[int], allocatable: Sequence[int]) -> int:
    parts = [min(amount / total, 1.0) for amount, total in zip(used, allocatable, strict=True)]
    if len(parts) == 2:
        deviation = abs((parts[0] - parts[1]) / 2)
    elif parts:
        mean = sum(parts) / len(parts)
        deviation = math.sqrt(sum((part - mean) * (part - mean) for part in parts) / len(parts))
    else:
        deviation = 0.0
    return int((1 - deviation) * 100)


def _used(node: Node, name: str, cluster: ScoreInput, *, with_defaults: bool) -> int:
    return sum(
        _request(pod, name, with_defaults=with_defaults, pod_level=True) for pod in cluster.on(node)
    )


def _request(pod: Pod, name: str, *, with_defaults: bool, pod_level: bool) -> int:
    """Return a request, rounded up; `pod_level` includes pod-level resources."""
    spec = pod.spec if pod_level else replace(pod.spec, requests=())
    if with_defaults:
        explicit = filters.requests(spec) if spec.requests else {}
        missing = {key: amount for key, amount in DEFAULT_REQUESTS.items() if key not in explicit}
        spec = replace(
            spec,
            containers=tuple(_with_defaults(c, missing) for c in spec.containers),
            init_containers=tuple(_with_defaults(c, missing) for c in spec.init_containers),
        )
    requested = filters.requests(spec).get(name, Fraction(0))
    return math.ceil(requested * 1000 if name == "cpu" else requested)


def _with_defaults(container: Container, missing: Mapping[str, Quantity]) -> Container:
    return replace(container, requests=tuple({**missing, **dict(container.requests)}.items()))


def _units(resources: Resources, name: str) -> int:
    amount = dict(resources).get(name)
    if amount is None:
        return 0
    return amount.milli() if name == "cpu" else amount.value()


# Other pods


def spread(cluster: ScoreInput) -> PluginScores | None:
    """Prefer domains with fewer matching pods."""
    soft = [
        constraint for constraint in cluster.pod.spec.neighbours.spread if not constraint.is_hard
    ]
    if not soft:
        return None
    keys = [constraint.topology_key for constraint in soft]
    compared = [node for node in cluster.feasible if all(key in node.labels for key in keys)]
    raw = dict.fromkeys((node.name for node in cluster.feasible), 0)
    for node in compared:
        score = 0.0
        for constraint in soft:
            key = constraint.topology_key
            if key == HOSTNAME:
                domains, count = len(compared), _matching_pods(constraint, node, cluster)
            else:
                domains = len({other.labels[key] for other in compared})
                count = sum(
                    _matching_pods(constraint, other, cluster)
                    for other in cluster.nodes
                    if other.labels.get(key) == node.labels[key]
                    and all(key in other.labels for key in keys)
                    and _is_counted(constraint, other, cluster)
                )
            score += count * math.log(domains + 2) + (constraint.max_skew - 1)
        raw[node.name] = math.floor(score + 0.5)
    values = [raw[node.name] for node in compared]
    highest, lowest = max(values, default=0), min(values, default=0)
    normalised = dict.fromkeys(raw, 0)
    for node in compared:
        part = 100 * (highest + lowest - raw[node.name]) // highest if highest else 100
        normalised[node.name] = part
    return raw, normalised


def _is_counted(constraint: SpreadConstraint, node: Node, cluster: ScoreInput) -> bool:
    if constraint.honors_affinity and not filters.meets_affinity(cluster.pod, node):
        return False
    return not constraint.honors_taints or filters.is_tolerated(cluster.pod, node)


def _matching_pods(constraint: SpreadConstraint, node: Node, cluster: ScoreInput) -> int:
    return inter_pod.count_matching(constraint, cluster.pod, cluster.on(node))


def affinity(cluster: ScoreInput, config: ScoringConfig) -> PluginScores | None:
    """Prefer domains with a higher total affinity weight."""
    preferences = cluster.pod.preferences
    if config.ignores_existing_preferences and not (preferences.near or preferences.away):
        return None
    weights: dict[inter_pod.Domain, int] = {}
    for node in cluster.nodes:
        for other in cluster.on(node):
            for weight, term in _matching_terms(cluster.pod, other, cluster, config):
                if term.topology_key in node.labels:
                    domain = term.topology_key, node.labels[term.topology_key]
                    weights[domain] = weights.get(domain, 0) + weight
    if not weights:
        return None
    raw = {
        node.name: sum(weights.get(domain, 0) for domain in node.labels.items())
        for node in cluster.feasible
    }
    lowest, highest = min(raw.values()), max(raw.values())
    span = highest - lowest
    return raw, {
        name: int(100 * ((value - lowest) / span)) if span else 0 for name, value in raw.items()
    }


def _matching_terms(
    pod: Pod, other: Pod, cluster: ScoreInput, config: ScoringConfig
) -> Iterable[tuple[int, AffinityTerm]]:
    """Yield the weights of the matching terms between an incoming and a scheduled pod."""
    for owner, target in ((pod, other), (other, pod)):
        for weight, preferred in _preferred(owner):
            if inter_pod.term_matches(preferred.term, owner, target, cluster.namespaces):
                yield weight, preferred.term
    if config.required_affinity_weight > 0:
        for term in other.spec.neighbours.affinity:
            if inter_pod.term_matches(term, other, pod, cluster.namespaces):
                yield config.required_affinity_weight, term


def _preferred(pod: Pod) -> Iterable[tuple[int, PreferredPods]]:
    yield from ((preferred.weight, preferred) for preferred in pod.preferences.near)
    yield from ((-preferred.weight, preferred) for preferred in pod.preferences.away)
