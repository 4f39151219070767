"""Decodes ResourceQuotas.

The API server accepts any name under `limits.` but enforces only native resources there. Device
families recognize and validate the others.
"""

import msgspec

from springtide.model.quotas import LIMITS_PREFIX, NamespaceQuota, QuotaScope
from springtide.wire.errors import MalformedObjectError
from springtide.wire.k8s.decode_cache import DecodeCache
from springtide.wire.k8s.metadata import DEFAULT_NAMESPACE
from springtide.wire.k8s.schema import ABSENT, ApiStruct, Metadata


class ScopeSelector(ApiStruct, frozen=True):
    match_expressions: tuple[QuotaScope, ...] = ()


class QuotaStatus(ApiStruct, frozen=True):
    used: msgspec.Raw = ABSENT


class QuotaSpec(ApiStruct, frozen=True):
    hard: msgspec.Raw = ABSENT
    scopes: tuple[str, ...] = ()
    scope_selector: ScopeSelector = ScopeSelector()


class ResourceQuota(ApiStruct, frozen=True, tag="ResourceQuota", tag_field="kind"):
    api_version: str = ""
    metadata: Metadata = Metadata()
    spec: QuotaSpec = QuotaSpec()
    status: QuotaStatus = QuotaStatus()


def to_quota(quota: ResourceQuota, cache: DecodeCache) -> NamespaceQuota:
    """Convert a ResourceQuota, or raise MalformedObjectError."""
    metadata = quota.metadata
    if not metadata.name:
        raise MalformedObjectError("metadata.name", "the quota has no name; set one.")
    hard = cache.quantities(quota.spec.hard, "spec.hard")
    return NamespaceQuota(
        namespace=metadata.namespace or DEFAULT_NAMESPACE,
        name=metadata.name,
        limits=tuple(
            (name.removeprefix(LIMITS_PREFIX), amount)
            for name, amount in hard
            # Names without a domain are native resources.
            if name.startswith(LIMITS_PREFIX) and "/" in name
        ),
        hard=tuple(
            pair for pair in hard if not (pair[0].startswith(LIMITS_PREFIX) and "/" in pair[0])
        ),
        used=cache.quantities(quota.status.used, "status.used"),
        scopes=(*map(QuotaScope, quota.spec.scopes), *quota.spec.scope_selector.match_expressions),
    )
