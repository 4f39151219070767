"""ResourceQuota objects (v1).

The API server takes any name under `limits.` and enforces those of cpu and memory itself. Which of
the others are devices, and whether an amount makes sense for them, only their families know.
"""

import msgspec

from springtide.model.quotas import LIMITS_PREFIX, NamespaceQuota, QuotaScope
from springtide.wire.errors import MalformedObjectError
from springtide.wire.k8s.decode_cache import DecodeCache
from springtide.wire.k8s.pods import DEFAULT_NAMESPACE
from springtide.wire.k8s.schema import ABSENT, ApiStruct, Metadata


class ScopeSelector(ApiStruct, frozen=True):
    """Selects the pods that a quota applies to."""

    match_expressions: tuple[QuotaScope, ...] = ()


class QuotaStatus(ApiStruct, frozen=True):
    """The usage that the API server has recorded."""

    used: msgspec.Raw = ABSENT


class QuotaSpec(ApiStruct, frozen=True):
    """What may be had at most, by names of the quota's own."""

    hard: msgspec.Raw = ABSENT
    scopes: tuple[str, ...] = ()
    scope_selector: ScopeSelector = ScopeSelector()


class ResourceQuota(ApiStruct, frozen=True, tag="ResourceQuota", tag_field="kind"):
    """What the pods of a namespace may have together."""

    api_version: str = ""
    metadata: Metadata = Metadata()
    spec: QuotaSpec = QuotaSpec()
    status: QuotaStatus = QuotaStatus()


def to_quota(read: ResourceQuota, parts: DecodeCache) -> NamespaceQuota:
    """Return the model record of a quota, or raise MalformedObject."""
    metadata = read.metadata
    if not metadata.name:
        raise MalformedObjectError("metadata.name", "the quota has no name; give it one.")
    hard = parts.quantities(read.spec.hard, "spec.hard")
    return NamespaceQuota(
        namespace=metadata.namespace or DEFAULT_NAMESPACE,
        name=metadata.name,
        limits=tuple(
            (name.removeprefix(LIMITS_PREFIX), amount)
            for name, amount in hard
            # Names without a domain are Kubernetes' own.
            if name.startswith(LIMITS_PREFIX) and "/" in name
        ),
        hard=tuple(
            each for each in hard if not (each[0].startswith(LIMITS_PREFIX) and "/" in each[0])
        ),
        used=parts.quantities(read.status.used, "status.used"),
        scopes=(*map(QuotaScope, read.spec.scopes), *read.spec.scope_selector.match_expressions),
    )
