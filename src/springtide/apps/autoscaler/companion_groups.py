"""Gives a companion provider its groups: those of the user's file, or else all that have devices."""

from collections.abc import Iterable, Mapping, Sequence
from functools import partial

from msgspec.structs import replace

from springtide.apps.autoscaler.context import AutoscalerContext
from springtide.apps.autoscaler.resizer import call_provider
from springtide.apps.autoscaler.stored_templates import TemplateStore
from springtide.apps.groups.companion import discover_companion_groups
from springtide.apps.groups.membership import DiscoveredPool
from springtide.apps.groups.pool_status import blocker, pool_statuses
from springtide.base.selectors import Operator
from springtide.edge.providers.companion import CompanionGroup
from springtide.edge.providers.karpenter import KarpenterProvider
from springtide.edge.providers.placeholder import PlaceholderProvider
from springtide.engine.scheduler.framework.requests import resource_names
from springtide.model.node import Node
from springtide.model.node_group import NodeGroup
from springtide.model.node_labels import GKE_POOL, INSTANCE_TYPE, KARPENTER_POOL, POOL_LABELS, ZONE
from springtide.model.pod import Pod
from springtide.state.inputs import InvalidInputError
from springtide.wire.documents import DecodedInput
from springtide.wire.pools.autoscaler_status import GroupStatus
from springtide.wire.pools.definitions import PoolDefinitions
from springtide.wire.pools.spec import PoolSpec


class CompanionGroups:
    """Discovers the groups again whenever what they depend on has changed."""

    def __init__(
        self,
        context: AutoscalerContext,
        provider: KarpenterProvider | PlaceholderProvider,
        templates: TemplateStore,
    ) -> None:
        self._context = context
        self._cache = context.informers.cache
        self._provider = provider
        self._is_karpenter = isinstance(provider, KarpenterProvider)
        self._templates = templates
        self._listed = provider.managed
        self._inputs: object = None
        self._warnings: set[str] = set()

    async def refresh(self) -> None:
        """Update the provider's groups. Raises `ProviderError`."""
        if self._listed and self._is_karpenter:
            return  # That provider applies the limits of NodePools itself.
        cache = self._cache
        stored = await call_provider(self._provider.pool_objects())
        definitions = PoolDefinitions([*stored, *cache.objects.pool_objects])
        self._warn(f"{item.object}: {item.message}" for item in definitions.problems)
        if self._listed:
            statuses = list(definitions.statuses.values())
            self._provider.managed = {
                name: _within_limits(group, statuses, cache.nodes)
                for name, group in self._listed.items()
            }
            return
        pods = self._waiting_pods() if self._is_karpenter else ()
        remembered = [
            node
            for node in self._templates.nodes()
            if node.name not in cache.nodes or cache.nodes[node.name].is_stopped
        ]
        inputs = (
            definitions.specs,
            definitions.statuses,
            remembered,
            {pod.spec for pod in pods},
            cache.objects,
            # HAMi's handshakes change other annotations all the time.
            [(n.labels, n.taints, n.capacity, n.is_ready) for n in cache.nodes.values()],
            dict(cache.registered),
        )
        if inputs == self._inputs:
            return
        decoded = replace(cache.objects, nodes=tuple(cache.nodes.values()), manifests=pods)
        discover = partial(discover_companion_groups, decoded, definitions, remembered)
        groups, warnings = await self._context.offload(
            partial(discover, for_karpenter=self._is_karpenter)
        )
        if groups.keys() != self._provider.managed.keys():
            self._context.log("groups_discovered", groups=sorted(groups))
        self._provider.managed, self._inputs = groups, inputs
        self._warn(warnings)

    def _waiting_pods(self) -> tuple[Pod, ...]:
        """Return one of each kind of unbound pod that may need a device."""
        by_spec = {pod.spec: pod for pod in self._cache.unbound.values()}
        return tuple(
            pod
            for spec, pod in by_spec.items()
            if spec.device_claims or any("/" in name for name in resource_names(spec))
        )

    def _warn(self, messages: Iterable[str]) -> None:
        for message in sorted(set(messages) - self._warnings):
            self._warnings.add(message)
            self._context.log("configuration", level="warning", message=message)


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
    if groups and files.pool_objects:
        warnings.append("The NodeGroups in --filename override its pool definitions.")
    return groups, warnings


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
        for key in (KARPENTER_POOL, INSTANCE_TYPE):
            if not labels.setdefault(key, described.get(key, "")):
                return f"add {key} to nodeSelector.matchLabels."
    elif group.node_pool:
        return "Karpenter launches its nodes; use --cloud-provider=karpenter."
    # The other autoscaler maintains the minimum size.
    return CompanionGroup(replace(group, min_size=0), labels, absent)


def _within_limits(
    companion: CompanionGroup, statuses: Sequence[GroupStatus], nodes: Mapping[str, Node]
) -> CompanionGroup:
    """Apply Cluster Autoscaler's maximum and backoff to a group of the file."""
    group, labels = companion.group, companion.labels
    name = next((labels[key] for key in POOL_LABELS if key in labels), group.name)
    pool = DiscoveredPool(PoolSpec(name=name, source=""))
    # On GKE, nodes lead only to the status of their own zone.
    if ZONE in labels:
        pool.nodes = [node for node in nodes.values() if companion.selects(node.labels)]
    own = pool_statuses(pool, statuses)
    if not own:
        return companion
    group = replace(
        group,
        max_size=min(group.max_size, sum(status.health.max_size for status in own)),
        scale_up_blocked_by=group.scale_up_blocked_by or blocker(pool.spec, own, pool.nodes),
    )
    return replace(companion, group=group)
