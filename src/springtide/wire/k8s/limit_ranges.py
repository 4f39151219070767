"""Decodes LimitRanges, with the defaults that the API server gives them."""

import msgspec

from springtide.model.resources import Resources
from springtide.wire.k8s.decode_cache import DecodeCache
from springtide.wire.k8s.pod_defaults import merge_resources
from springtide.wire.k8s.schema import ABSENT, ApiStruct, Metadata


class LimitRangeItem(ApiStruct, frozen=True):
    type: str = ""
    min: msgspec.Raw = ABSENT
    max: msgspec.Raw = ABSENT
    default: msgspec.Raw = ABSENT
    default_request: msgspec.Raw = ABSENT
    max_limit_request_ratio: msgspec.Raw = ABSENT


class LimitRangeSpec(ApiStruct, frozen=True):
    limits: tuple[LimitRangeItem, ...] = ()


class LimitRange(ApiStruct, frozen=True, tag="LimitRange", tag_field="kind"):
    api_version: str = ""
    metadata: Metadata = Metadata()
    spec: LimitRangeSpec = LimitRangeSpec()


class LimitRule(msgspec.Struct, frozen=True, kw_only=True):
    """The bounds for each `Container` or `Pod`, as `type` says. Only containers get defaults."""

    type: str
    minimum: Resources
    maximum: Resources
    ratio_max: Resources
    default_limits: Resources
    default_requests: Resources


def to_limit_rules(limit_range: LimitRange, cache: DecodeCache) -> tuple[LimitRule, ...]:
    """Convert a LimitRange, or raise MalformedObjectError."""
    return tuple(
        _to_rule(item, cache, f"spec.limits[{index}]")
        for index, item in enumerate(limit_range.spec.limits)
    )


def _to_rule(item: LimitRangeItem, cache: DecodeCache, path: str) -> LimitRule:
    minimum = cache.quantities(item.min, f"{path}.min")
    maximum = cache.quantities(item.max, f"{path}.max")
    limits = merge_resources(cache.quantities(item.default, f"{path}.default"), maximum)
    requests = cache.quantities(item.default_request, f"{path}.defaultRequest")
    return LimitRule(
        type=item.type,
        minimum=minimum,
        maximum=maximum,
        ratio_max=cache.quantities(item.max_limit_request_ratio, f"{path}.maxLimitRequestRatio"),
        default_limits=limits,
        default_requests=merge_resources(merge_resources(requests, limits), minimum),
    )
