"""Gives a companion provider its groups: those of the user's file, or else all that have devices."""

from collections.abc import Iterable
from functools import partial

from msgspec.structs import replace

from springtide.apps.autoscaler.context import AutoscalerContext
from springtide.apps.autoscaler.listed_groups import within_limits
from springtide.apps.autoscaler.resizer import call_provider
from springtide.apps.autoscaler.stored_templates import TemplateStore
from springtide.apps.groups.companion import discover_companion_groups
from springtide.edge.providers.karpenter import KarpenterProvider
from springtide.edge.providers.placeholder import PlaceholderProvider
from springtide.engine.scheduler.framework.requests import resource_names
from springtide.model.pod import Pod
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
                name: within_limits(group, statuses, cache.nodes)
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
