"""Reduces the topology APIs of Kubernetes, Volcano and Kueue to a gang's `TopologyBlock`."""

from collections import defaultdict
from collections.abc import Hashable, Iterable, Iterator, Mapping, Sequence

from springtide.base.errors import SpringtideError
from springtide.model.node import HOSTNAME_LABEL, Node
from springtide.model.pod import Pod
from springtide.model.topology import (
    ANYWHERE,
    GroupTopology,
    HyperNode,
    LabelLevel,
    SubGroupPolicy,
    TopologyBlock,
    TopologyLevel,
)
from springtide.state.gangs.hyper_nodes import TierLevel, hyper_node_tree
from springtide.wire.ascend.jobs import read_ranks
from springtide.wire.errors import MalformedObjectError
from springtide.wire.k8s.gang_links import role_of
from springtide.wire.k8s.group_topology import PARTITION_LABEL
from springtide.wire.k8s.hyper_nodes import GROUP
from springtide.wire.k8s.kueue.topology import SliceLayer, TopologyRequest, annotated_request

PodSet = tuple[TopologyRequest, Sequence[Pod]]


class TopologyError(SpringtideError):
    """A constraint cannot be applied. The kubectl `resources` would help, if there are any."""

    def __init__(self, message: str, resources: tuple[str, ...] = ()) -> None:
        super().__init__(message)
        self.resources = resources


def group_block(
    topology: GroupTopology, pods: Sequence[Pod], hyper_nodes: tuple[HyperNode, ...]
) -> TopologyBlock:
    """Return the constraint of a pod group on its members, or raise TopologyError."""
    if topology.key:
        return TopologyBlock(level=LabelLevel((topology.key,)), pods=_uids(pods))
    blocks, others = [], _by_rank(pods)
    for policy in topology.sub_groups:
        sub_groups: dict[Hashable, list[Pod]] = defaultdict(list)
        for pod in others:
            sub_groups[_sub_group(policy, pod)].append(pod)
        others = sub_groups.pop(None, [])
        level = _tier_level(policy.tier, pods, hyper_nodes)
        # Any of them count towards `minSubGroups`; those that run are the closest.
        ordered = sorted(sub_groups.values(), key=lambda part: not any(p.node_name for p in part))
        for index, part in enumerate(ordered):
            blocks.append(
                TopologyBlock(
                    level=level,
                    pods=_uids(part),
                    minimum=policy.size - sum(pod.is_finished for pod in part),
                    is_required=index < policy.count,
                )
            )
        if len(ordered) < policy.count:
            blocks.append(TopologyBlock(level=level, minimum=policy.size or 1, is_required=True))
    level = _tier_level(topology.tier, pods, hyper_nodes)
    return TopologyBlock(level=level, pods=_uids(others), blocks=tuple(blocks))


def annotated_block(pods: Sequence[Pod]) -> TopologyBlock:
    """Return the constraint in Kueue's annotations on a gang's members, or raise TopologyError."""
    pod_sets: dict[tuple[TopologyRequest, str], list[Pod]] = defaultdict(list)
    try:
        for pod in pods:
            pod_sets[annotated_request(pod.annotations), role_of(pod)].append(pod)
    except MalformedObjectError as error:
        raise TopologyError(f"its topology request is invalid: {error}") from error
    return TopologyBlock(
        blocks=tuple(pod_set_blocks((key[0], part) for key, part in pod_sets.items()))
    )


def pod_set_blocks(
    pod_sets: Iterable[PodSet], levels: tuple[str, ...] = ()
) -> Iterator[TopologyBlock]:
    """Yield the constraints of pod sets in a Topology of these `levels`, or raise TopologyError.

    Without a Topology, each label stands for itself.
    """
    groups: dict[str | int, list[PodSet]] = defaultdict(list)
    for index, (request, pods) in enumerate(pod_sets):
        groups[request.pod_set_group_name or index].append((request, pods))
    for group in groups.values():
        own: list[str] = []
        slices: list[TopologyBlock] = []
        for request, pods in group:
            _check_levels(request, levels)
            if request.layers:
                slices += _slices(_uids(_by_rank(pods)), request.layers, levels)
            else:
                own += _uids(pods)
        level: TopologyLevel | None = None
        if required := next(filter(None, (request.required for request, _ in group)), ""):
            level = _label_level(required, levels)
        elif levels:
            level = _AnyNode(levels)
        yield TopologyBlock(level=level, pods=tuple(own), blocks=tuple(slices))


class _AnyNode(LabelLevel, frozen=True):
    """One domain of all nodes that have the labels of `path`. Kueue uses no other node."""

    @property
    def name(self) -> str:
        return f"set of nodes with the labels {', '.join(self.path)}"

    def domains(self, node: Node) -> tuple[str, ...]:
        return (ANYWHERE,) if super().domains(node) else ()

    def labels(self, domain: str) -> Mapping[str, str]:
        return {}


def _check_levels(request: TopologyRequest, levels: Sequence[str]) -> None:
    labels = [request.required or request.preferred, *(layer.topology for layer in request.layers)]
    positions = []
    for label in filter(None, labels if levels else ()):
        if label not in levels:
            raise TopologyError(
                f"{label} is not a level of its flavor's Topology; use one of {', '.join(levels)}."
            )
        positions.append(levels.index(label))
    if positions != sorted(positions):
        raise TopologyError("a slice's topology level is wider than the one around it; swap them.")


def _label_level(label: str, levels: tuple[str, ...]) -> LabelLevel:
    """Return a level. Two racks of one name in different blocks are different domains."""
    is_unique = label == HOSTNAME_LABEL or not levels
    return LabelLevel((label,) if is_unique else levels[: levels.index(label) + 1], levels)


def _slices(
    uids: tuple[str, ...], layers: Sequence[SliceLayer], levels: tuple[str, ...]
) -> Iterator[TopologyBlock]:
    layer, *inner = layers
    level = _label_level(layer.topology, levels)
    for start in range(0, len(uids), layer.size):
        part = uids[start : start + layer.size]
        yield TopologyBlock(
            level=level,
            pods=() if inner else part,
            blocks=tuple(_slices(part, inner, levels)) if inner else (),
            minimum=len(part),
        )


def _sub_group(policy: SubGroupPolicy, pod: Pod) -> Hashable:
    """Return what the pods of a sub-group have in common, or None if the pod is in none."""
    if not policy.selector.matches(pod.labels):
        return None
    values = tuple(pod.labels.get(key) for key in policy.keys)
    index = pod.name.rpartition("-")[2]
    if policy.keys == (PARTITION_LABEL,) and values == (None,) and index.isdecimal():
        # The pod does not exist yet. Volcano's controller will derive the label from its index.
        return (str(int(index) // max(policy.size, 1)),)
    return values if values and all(values) else None


def _tier_level(
    tier: int | str | None, pods: Sequence[Pod], hyper_nodes: tuple[HyperNode, ...]
) -> TierLevel | None:
    if tier is None:
        return None
    if not hyper_nodes:
        message = "its hard networkTopology needs HyperNodes, and none was found."
        raise TopologyError(message, (f"hypernodes.{GROUP}",))
    tree = hyper_node_tree(hyper_nodes)
    if tree.conflict and any(pod.spec.scheduler_name == "volcano" for pod in pods):
        raise TopologyError(f"Volcano places no job by topology while {tree.conflict}")
    number = tree.tier_named(tier) if isinstance(tier, str) else tier
    if number is None:
        raise TopologyError(f"no HyperNode has the tierName {tier!r}; correct highestTierName.")
    return TierLevel(tree, number)


def _by_rank(pods: Sequence[Pod]) -> list[Pod]:
    ranks = read_ranks(pods)
    return sorted(pods, key=lambda pod: ranks[pod.uid])


def _uids(pods: Iterable[Pod]) -> tuple[str, ...]:
    return tuple(pod.uid for pod in pods if not pod.is_finished)
