"""Turns the groups of the user's file into what a companion provider can ask for."""

from collections.abc import Iterable, Mapping, Sequence

from msgspec.structs import replace

from springtide.apps.groups.membership import DiscoveredPool
from springtide.apps.groups.pool_status import blocker, pool_statuses
from springtide.base.selectors import Operator
from springtide.edge.providers.companion import CompanionGroup
from springtide.model.node import Node
from springtide.model.node_group import NodeGroup
from springtide.model.node_labels import (
    AKS_POOL,
    EKS_POOL,
    EKSCTL_POOL,
    GKE_POOL,
    INSTANCE_TYPE,
    KARPENTER_POOL,
    POOL_LABELS,
    ZONE,
)
from springtide.state.inputs import InvalidInputError
from springtide.wire.documents import DecodedInput
from springtide.wire.pools.autoscaler_status import GroupStatus
from springtide.wire.pools.definitions import PoolDefinitions
from springtide.wire.pools.spec import PoolSpec


def listed_groups(
    files: DecodedInput, *, for_karpenter: bool
) -> tuple[dict[str, CompanionGroup], list[str]]:
    """Return the groups of the files, and warnings. Raises `SpringtideError` if none is usable.

    The output of `springtide groups` also has groups that this provider cannot ask for.
    """
    for problem in PoolDefinitions(files.pool_objects).problems:
        raise InvalidInputError(f"{problem.source}: {problem.object}: {problem.message}")
    groups, warnings = {}, []
    for group in files.groups:
        companion = _listed_group(group, for_karpenter=for_karpenter)
        if isinstance(companion, str):
            warnings.append(f"NodeGroup/{group.name} is not scaled: {companion}")
        else:
            groups[group.name] = companion
    if warnings and not groups:
        raise InvalidInputError(warnings[0])
    warnings += _merge_zones(groups)
    if groups and files.pool_objects:
        warnings.append(
            "The NodeGroups in --filename override its other definitions of node groups."
        )
    return groups, warnings


def _merge_zones(groups: dict[str, CompanionGroup]) -> list[str]:
    """Make one group of the zones of a pool whose cloud picks the zone, and return what was done.

    A placeholder that selects a zone there goes on buying nodes until one lands in it.
    """
    alike: dict[frozenset[tuple[str, str]], list[CompanionGroup]] = {}
    for companion in groups.values():
        labels = {key: value for key, value in companion.labels.items() if key != ZONE}
        # Only these labels are sure to stand for one scaling group.
        if ZONE in companion.labels and labels.keys() & {AKS_POOL, EKS_POOL, EKSCTL_POOL}:
            alike.setdefault(frozenset(labels.items()), []).append(companion)
    messages = []
    for pairs, (first, *others) in alike.items():
        if not others:
            continue
        parts, name = [first, *others], first.group.name
        for other in others:
            del groups[other.group.name]
        groups[name] = replace(
            first,
            group=replace(
                first.group,
                max_size=sum(part.group.max_size for part in parts),
                merged_names=tuple(other.group.name for other in others),
            ),
            labels=dict(pairs),
            variants=tuple({ZONE: part.labels[ZONE]} for part in parts),
        )
        messages.append(
            f"NodeGroup/{name} stands for all zones of its node pool, which picks the zone."
        )
    return messages


def _listed_group(group: NodeGroup, *, for_karpenter: bool) -> CompanionGroup | str:
    """Return the group with the labels to request, or the remedy if it has none."""
    terms = group.selector.requirements if group.selector else ()
    labels = {term.key: term.values[0] for term in terms if term.operator is Operator.EQUALS}
    absent = tuple(term.key for term in terms if term.operator is Operator.DOES_NOT_EXIST)
    is_simple = len(labels) + len(absent) == len(terms)
    described = group.template.labels if group.template else {}
    if not terms:
        # A running autoscaler publishes its groups without selectors.
        keys = [key for key in POOL_LABELS if key in described][:1]
        keys += [ZONE] if GKE_POOL in keys and ZONE in described else []
        labels = {key: described[key] for key in keys}
    if not (labels and is_simple):
        return "select its nodes with nodeSelector.matchLabels only."
    if for_karpenter:
        if KARPENTER_POOL not in {*labels, *described} and labels.keys() & POOL_LABELS:
            return "its nodes are not Karpenter's."
        for key in (KARPENTER_POOL, INSTANCE_TYPE):
            if not labels.setdefault(key, described.get(key, "")):
                return f"add {key} to nodeSelector.matchLabels."
    elif group.node_pool:
        return "Karpenter launches its nodes; use --cloud-provider=karpenter."
    # The other autoscaler maintains the minimum size.
    return CompanionGroup(replace(group, min_size=0), labels, absent)


def statuses_of(
    companion: CompanionGroup,
    statuses: Sequence[GroupStatus],
    nodes: Mapping[str, Node],
    specs: Iterable[PoolSpec] = (),
) -> tuple[DiscoveredPool, list[GroupStatus]]:
    """Return a group's pool, and Cluster Autoscaler's statuses of it."""
    labels = companion.labels
    name = next((labels[key] for key in POOL_LABELS if key in labels), "")
    defined = (spec for spec in specs if spec.label and spec.label in labels.items())
    pool = DiscoveredPool(next(defined, PoolSpec(name=name, source="")))
    # On GKE, nodes lead only to the status of their own zone.
    if ZONE in labels:
        pool.nodes = [node for node in nodes.values() if companion.selects(node.labels)]
    if name:
        return pool, pool_statuses(pool, statuses)
    return pool, [status for status in statuses if status.name == companion.group.name]


def within_limits(
    companion: CompanionGroup, statuses: Sequence[GroupStatus], nodes: Mapping[str, Node]
) -> CompanionGroup:
    """Apply Cluster Autoscaler's maximum and backoff to a group of the file."""
    group, (pool, own) = companion.group, statuses_of(companion, statuses, nodes)
    if not own:
        return companion
    group = replace(
        group,
        max_size=min(group.max_size, sum(status.health.max_size for status in own)),
        scale_up_blocked_by=group.scale_up_blocked_by or blocker(pool.spec, own, pool.nodes),
    )
    return replace(companion, group=group)
