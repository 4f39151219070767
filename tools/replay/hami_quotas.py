"""Tracks ResourceQuota limits as HAMi does.

HAMi keeps one limit per namespace and resource. The last object seen sets it, and deleting any
object that names it removes it.
"""

from collections.abc import Iterable, Mapping
from typing import Any

import msgspec

from springtide.engine.devices.family import DeviceFamily
from springtide.model.quotas import QuotaTracker
from springtide.wire.k8s.decode_cache import DecodeCache
from springtide.wire.k8s.resource_quotas import ResourceQuota, to_quota

Json = Mapping[str, Any]


class QuotaLimits:
    """Limits by namespace and resource, in the units of the ResourceQuota."""

    def __init__(self, families: Iterable[DeviceFamily]) -> None:
        self._factors = {k: v for family in families for k, v in family.quota_factors().items()}
        self._limits: dict[str, dict[str, int]] = {}

    def set(self, quota: Json) -> None:
        self._limits.setdefault(quota["namespace"], {}).update(self._read(quota))

    def delete(self, quota: Json) -> None:
        limits = self._limits.get(quota["namespace"], {})
        for resource in self._read(quota):
            limits.pop(resource, None)

    def scaled(self) -> dict[str, dict[str, int]]:
        """Return the limits in the unit in which devices are counted."""
        return {
            namespace: {name: limit * self._factors[name] for name, limit in limits.items()}
            for namespace, limits in self._limits.items()
        }

    def recorded_form(self, quotas: QuotaTracker) -> dict[str, dict[str, dict[str, int]]]:
        """Return limits and use as the recording writes them."""
        used = quotas.counts()
        result = {}
        for namespace in sorted(used.keys() | self._limits.keys()):
            limits = self._limits.get(namespace, {})
            entries = {
                name: {"used": used.get(namespace, {}).get(name, 0)}
                | ({"limit": limits[name]} if name in limits else {})
                for name in sorted(limits.keys() | used.get(namespace, {}).keys())
            }
            if entries:
                result[namespace] = entries
        return result

    def supported_only(self, recorded: Json) -> dict[str, dict[str, Any]]:
        """Restrict recorded quotas to the resources of supported families."""
        filtered = {
            namespace: {name: entry for name, entry in entries.items() if name in self._factors}
            for namespace, entries in recorded.items()
        }
        return {namespace: entries for namespace, entries in filtered.items() if entries}

    def _read(self, quota: Json) -> dict[str, int]:
        raw = {
            "kind": "ResourceQuota",
            "metadata": {"namespace": quota["namespace"], "name": quota["name"]},
            "spec": {"hard": quota.get("hard") or {}},
        }
        decoded = msgspec.json.decode(msgspec.json.encode(raw), type=ResourceQuota)
        amounts = (
            (name, amount.as_int64()) for name, amount in to_quota(decoded, DecodeCache()).limits
        )
        return {
            name: limit for name, limit in amounts if limit is not None and name in self._factors
        }
