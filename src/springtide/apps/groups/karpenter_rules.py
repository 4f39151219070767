"""Gives a companion's groups the rules of their NodePools, which tell the pods that Karpenter serves."""

from collections.abc import Iterable
from functools import cache

from msgspec.structs import replace

from springtide.apps.groups.assumptions import Assumptions
from springtide.apps.groups.karpenter import expected_capacity, node_pool_entry
from springtide.apps.groups.variants import Variant
from springtide.model.node import Node
from springtide.model.node_group import KarpenterPool, NodeGroup
from springtide.model.node_labels import KARPENTER_POOL
from springtide.state.companion import find_companion
from springtide.wire.config.nodegroups import karpenter_pool, to_resources
from springtide.wire.documents import DecodedInput
from springtide.wire.origin import Origin
from springtide.wire.pools.spec import PoolSpec


class KarpenterRules:
    """`specs` has the NodePools by name."""

    def __init__(
        self, decoded: DecodedInput, specs: Iterable[PoolSpec], *, is_bypassed: bool = False
    ) -> None:
        self.specs = {spec.name: spec for spec in specs if spec.follows_pods}
        self._decoded = decoded
        self._is_bypassed = is_bypassed
        self._pool = cache(self._read_pool)

    def add(self, group: NodeGroup, sample: Node) -> NodeGroup:
        """Return the group with the rules for a node like this one, if its NodePool is known."""
        name = sample.labels.get(KARPENTER_POOL, "")
        if name not in self.specs:
            return group
        expected = expected_capacity(
            self.specs[name], Variant(labels=sample.labels, nodes=[sample])
        )
        resources = to_resources(expected, origin=Origin(source="NodeOverlays"), path=())
        return replace(group, node_pool=self._pool(name), expected_capacity=resources)

    def _read_pool(self, name: str) -> KarpenterPool:
        from springtide.apps.groups.offerings import Offerings  # noqa: PLC0415 - slow to import

        spec = self.specs[name]
        types = Offerings(self._decoded, Assumptions()).counted_types(spec)
        entry = node_pool_entry(spec, self._decoded, types)
        pool = karpenter_pool(entry, Origin(source=f"NodePool/{name}"), ())
        return replace(pool, has_companion=True, is_bypassed=self._is_bypassed)


def with_companion(decoded: DecodedInput) -> DecodedInput:
    """Return the input with the companion noted in the written or published groups that it scales."""
    companion = find_companion(decoded)
    if not companion.is_working:
        return decoded
    from springtide.wire.pools.definitions import PoolDefinitions  # noqa: PLC0415 - slow to import

    specs = PoolDefinitions(decoded.pool_objects).specs.values()
    scaled = (spec for spec in specs if companion.scales_pool(KARPENTER_POOL, spec.name))
    rules, groups = KarpenterRules(decoded, scaled), list(decoded.groups)
    for index, group in enumerate(groups):
        if group.node_pool and companion.scales_pool(KARPENTER_POOL, group.node_pool.name):
            groups[index] = replace(group, node_pool=replace(group.node_pool, has_companion=True))
        elif group.is_discovered and group.template:
            groups[index] = rules.add(group, group.template)
    return replace(decoded, groups=tuple(groups))
