"""Cache of ResourceQuotas and the device limits that they set.

If several quotas limit the same resource in a namespace, the last one updated wins.
"""

from collections.abc import Mapping
from types import MappingProxyType

from springtide.engine.devices.family import DeviceFamily
from springtide.model.quotas import NamespaceLimits, NamespaceQuota


class QuotaCache:
    """Existing quotas, in order of their last update."""

    def __init__(self, families: Mapping[str, DeviceFamily]) -> None:
        self._factors = {
            name: factor
            for family in families.values()
            for name, factor in family.quota_factors().items()
        }
        self._quotas: dict[tuple[str, str], NamespaceQuota] = {}

    def update(self, quota: NamespaceQuota) -> bool:
        """Add or update a quota, and return whether its limits changed."""
        key = quota.namespace, quota.name
        before = self._quotas.get(key)
        if before is not None and before.limits == quota.limits:
            return False
        self._quotas.pop(key, None)
        self._quotas[key] = quota
        return True

    def forget(self, namespace: str, name: str) -> bool:
        """Remove a quota, and return whether it was cached."""
        return self._quotas.pop((namespace, name), None) is not None

    def all(self) -> tuple[NamespaceQuota, ...]:
        return tuple(self._quotas.values())

    def limits(self) -> NamespaceLimits:
        """Return the effective limits, in device units."""
        limits: dict[str, dict[str, int]] = {}
        for quota in self._quotas.values():
            for resource, quantity in quota.limits:
                amount = quantity.whole()  # As in HAMi, a fractional limit is ignored.
                if amount is not None and resource in self._factors:
                    by_resource = limits.setdefault(quota.namespace, {})
                    by_resource[resource] = amount * self._factors[resource]
        return MappingProxyType(limits)
