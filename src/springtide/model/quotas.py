"""Per-namespace device quotas and their usage.

Kubernetes stores limits such as `limits.nvidia.com/gpumem` but leaves enforcement to the device
scheduler. Amounts are in the family's internal unit; callers convert limits first.
"""

from collections import Counter
from collections.abc import Mapping
from types import MappingProxyType
from typing import Final

import msgspec

from springtide.model.resources import AmountList, Resources

LIMITS_PREFIX: Final = "limits."

NamespaceLimits = Mapping[str, Mapping[str, int]]
"""Limits by namespace and resource."""

UNLIMITED: Final[NamespaceLimits] = MappingProxyType({})


class QuotaScope(msgspec.Struct, frozen=True, rename="camel"):
    """One requirement that selects the pods of a ResourceQuota."""

    scope_name: str
    operator: str = "Exists"
    values: tuple[str, ...] = ()


class NamespaceQuota(msgspec.Struct, frozen=True, kw_only=True):
    """One ResourceQuota.

    The device scheduler enforces `limits`, the extended resources under `limits.<resource>`. The API
    server enforces `hard` on the pods that match all `scopes`, and reports their usage as `used`.
    """

    namespace: str
    name: str
    limits: Resources = ()
    hard: Resources = ()
    used: Resources = ()
    scopes: tuple[QuotaScope, ...] = ()

    @property
    def key(self) -> str:
        """Return `namespace/name`."""
        return f"{self.namespace}/{self.name}"


class QuotaTracker:
    """Device limits and usage by namespace.

    Pods on unknown nodes have no ledger row, so callers add and remove their usage themselves.
    """

    __slots__ = ("_unknown_node_usage", "_used", "limits")

    def __init__(self, limits: NamespaceLimits = UNLIMITED) -> None:
        self.limits = limits
        self._used: dict[str, dict[str, int]] = {}
        self._unknown_node_usage: Counter[tuple[str, AmountList]] = Counter()

    def limits_of(self, namespace: str) -> Mapping[str, int]:
        """Return the limits of a namespace by resource."""
        return self.limits.get(namespace, {})

    def used(self, namespace: str, resource: str) -> int:
        return self._used.get(namespace, {}).get(resource, 0)

    def remaining(self, namespace: str) -> dict[str, int]:
        """Return the remaining quota by resource; negative where it is exceeded."""
        used = self._used.get(namespace, {})
        limits = self.limits_of(namespace).items()
        return {resource: limit - used.get(resource, 0) for resource, limit in limits}

    def count(self, namespace: str, charges: AmountList, *, sign: int = 1) -> None:
        """Add a pod's usage (sign 1) or subtract it (sign -1)."""
        used = self._used.setdefault(namespace, {})
        for resource, amount in charges:
            used[resource] = used.get(resource, 0) + sign * amount

    def add_on_unknown_node(self, namespace: str, charges: AmountList) -> None:
        """Add the usage of a pod on an unknown node."""
        self._unknown_node_usage[namespace, charges] += 1
        self.count(namespace, charges)

    def remove_on_unknown_node(self, namespace: str, charges: AmountList) -> None:
        """Subtract the usage of a pod on an unknown node."""
        count = self._unknown_node_usage.pop((namespace, charges), 0) - 1
        assert count >= 0, "this usage was never added"
        if count:
            self._unknown_node_usage[namespace, charges] = count
        self.count(namespace, charges, sign=-1)

    def copy_without_holdings(self) -> QuotaTracker:
        """Return a copy with only the usage of pods on unknown nodes."""
        fresh = QuotaTracker(self.limits)
        for namespace, charges in self._unknown_node_usage.elements():
            fresh.add_on_unknown_node(namespace, charges)
        return fresh

    def counts(self) -> Mapping[str, Mapping[str, int]]:
        """Return the non-zero usage, for consistency checks."""
        usage = {
            namespace: {resource: amount for resource, amount in used.items() if amount}
            for namespace, used in self._used.items()
        }
        return {namespace: used for namespace, used in usage.items() if used}
