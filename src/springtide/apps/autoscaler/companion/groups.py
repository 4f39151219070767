"""Gives a companion provider its groups: those of the user's file, or else all that have devices."""

from collections.abc import Iterable, Sequence
from functools import partial

from msgspec.structs import replace

from springtide.apps.autoscaler.companion.listed_groups import statuses_of, within_limits
from springtide.apps.autoscaler.context import AutoscalerContext
from springtide.apps.autoscaler.resizer import call_provider
from springtide.apps.autoscaler.stored_templates import TemplateStore
from springtide.apps.groups.companion import discover_companion_groups
from springtide.apps.groups.karpenter_rules import KarpenterRules
from springtide.apps.groups.pool_status import zonal_statuses
from springtide.apps.groups.published import SYSTEM_NAMESPACE
from springtide.edge.cluster import CONFIG_MAP, ForbiddenError, NotFoundError
from springtide.edge.providers.companion import CompanionGroup
from springtide.edge.providers.karpenter import KarpenterProvider
from springtide.edge.providers.placeholder import PlaceholderProvider
from springtide.engine.scheduler.framework.requests import resource_names
from springtide.model.node import Node
from springtide.model.node_group import PriorityRules
from springtide.model.node_labels import KARPENTER_POOL, ZONE
from springtide.model.pod import Pod
from springtide.wire import priorities as priority_expander
from springtide.wire.documents import DecodedInput
from springtide.wire.errors import MalformedObjectError
from springtide.wire.k8s.disruption_rules import PoolRules, pool_rules
from springtide.wire.pools.definitions import PoolDefinitions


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
        # An expander or a priority that the user has given us overrides the other autoscaler's.
        self._follows_other = not (
            context.settings.expanders or any(item.group.priority for item in self._listed.values())
        )
        self._priorities: PriorityRules | None = None
        self._inputs: object = None
        self._warnings: set[str] = set()
        self.pool_rules: dict[str, PoolRules] = {}

    @property
    def pool_of(self) -> dict[str, str]:
        """Return the pool of each group."""
        return {name: group.pool for name, group in self._provider.managed.items()}

    async def refresh(self) -> None:
        """Update the provider's groups. Raises `ProviderError`."""
        cache = self._cache
        stored = await call_provider(self._provider.pool_objects())
        self.pool_rules = dict(pool_rules(stored))
        definitions = PoolDefinitions([*stored, *cache.objects.pool_objects])
        self._warn(f"{item.object}: {item.message}" for item in definitions.problems)
        self._priorities = await self._read_priorities()
        pods = self._waiting_pods() if self._is_karpenter else ()
        remembered = [
            node
            for node in self._templates.nodes()
            if node.name not in cache.nodes or cache.nodes[node.name].is_stopped
        ]
        inputs = (
            self._priorities,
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
        groups, warnings = await self._context.offload(
            partial(self._build, decoded, definitions, remembered)
        )
        if groups.keys() != self._provider.managed.keys():
            self._context.log("groups_discovered", groups=sorted(groups))
        self._provider.managed, self._inputs = groups, inputs
        self._warn(warnings)

    def _build(
        self, decoded: DecodedInput, definitions: PoolDefinitions, remembered: Sequence[Node]
    ) -> tuple[dict[str, CompanionGroup], Sequence[str]]:
        groups, warnings = dict(self._listed), list[str]()
        if not groups:
            groups, warnings = discover_companion_groups(
                decoded, definitions, remembered, for_karpenter=self._is_karpenter
            )
        if self._is_karpenter:
            rules = KarpenterRules(decoded, definitions.specs.values(), is_bypassed=True)
            complete = partial(self._beside_karpenter, rules, [*decoded.nodes, *remembered])
        else:
            complete = partial(self._beside_cluster_autoscaler, definitions)
        return {name: complete(group) for name, group in groups.items()}, warnings

    def _beside_karpenter(
        self, rules: KarpenterRules, nodes: Sequence[Node], companion: CompanionGroup
    ) -> CompanionGroup:
        """Add the rules and the weight of a group's NodePool. The provider applies its limits."""
        group, members = companion.group, (n for n in nodes if companion.selects(n.labels))
        sample = group.template or next(members, Node(name=""))
        group = rules.add(group, replace(sample, labels={**sample.labels, **companion.labels}))
        if self._follows_other and (
            spec := rules.specs.get(companion.labels.get(KARPENTER_POOL, ""))
        ):
            group = replace(group, priority=spec.priority)
        return replace(companion, group=group)

    def _beside_cluster_autoscaler(
        self, definitions: PoolDefinitions, companion: CompanionGroup
    ) -> CompanionGroup:
        """Add a group's limits and priority, which go by the names of the cloud's scaling groups."""
        statuses, nodes = list(definitions.statuses.values()), self._cache.nodes
        if self._listed:
            companion = within_limits(companion, statuses, nodes)
        if self._priorities is None:
            return companion
        pool, own = statuses_of(companion, statuses, nodes, definitions.specs.values())
        zonal = zonal_statuses(own, pool.nodes, companion.labels.get(ZONE, ""))
        names = [status.name for status in zonal or own]
        priority = max(map(self._priorities.priority_of, names or [companion.group.name]))
        return replace(companion, group=replace(companion.group, priority=priority))

    async def _read_priorities(self) -> PriorityRules | None:
        """Return the rules of Cluster Autoscaler's priority expander, if they are to be followed."""
        if self._is_karpenter or not self._follows_other:
            return None
        context, name = self._context, priority_expander.CONFIG_MAP
        for namespace in dict.fromkeys((context.settings.namespace, SYSTEM_NAMESPACE)):
            subject = f"The priorities in ConfigMap {namespace}/{name} are not followed"
            try:
                stored = await context.cluster.read(CONFIG_MAP, name, namespace=namespace)
                return priority_expander.read(stored.data.get(priority_expander.KEY, ""))
            except NotFoundError:
                continue
            except ForbiddenError:
                self._warn([f"{subject}, if it exists. Grant get on it."])
            except MalformedObjectError as error:
                self._warn([f"{subject}: {error}"])
        return None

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
