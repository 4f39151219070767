"""Parses the label selector of a metric request.

Characters that Prometheus label names cannot contain become underscores. As in PromQL, a missing
label equals the empty string.
"""

import re
from collections.abc import Mapping
from functools import lru_cache
from typing import Final

import msgspec

from springtide.base.selectors import MalformedSelectorError, Operator, Requirement, parse_selector
from springtide.replicas.engine.metrics.reasons import MetricReason, MetricRejection
from springtide.replicas.engine.metrics.records import MetricDefinition

SELECTOR_CHARS_MAX: Final = 4096
REQUIREMENTS_MAX: Final = 20
REQUEST_CACHE_ENTRIES: Final = 8192
_EQUAL: Final = (Operator.EQUALS, Operator.DOUBLE_EQUALS, Operator.IN)
_ORDERED: Final = (Operator.GREATER_THAN, Operator.LESS_THAN)
_INVALID_LABEL_CHARS: Final = re.compile(r"[^A-Za-z0-9_]")


class MetricRequest(msgspec.Struct, frozen=True, kw_only=True):
    """`place` is the workload's key in the sample table; `rest` filters its samples."""

    namespace: str
    place: tuple[str, ...]
    rest: tuple[Requirement, ...]
    labels: tuple[tuple[str, str], ...]

    def matches(self, labels: Mapping[str, str]) -> bool:
        return all(
            _matches(requirement, labels.get(requirement.key, "")) for requirement in self.rest
        )


@lru_cache(maxsize=REQUEST_CACHE_ENTRIES)
def parse_metric_request(
    metric: MetricDefinition, namespace: str, text: str
) -> MetricRequest | MetricRejection:
    if len(text) > SELECTOR_CHARS_MAX:
        return _malformed(
            f"The selector has more than {SELECTOR_CHARS_MAX} characters. Shorten it."
        )
    try:
        requirements = parse_selector(text).requirements
    except MalformedSelectorError as error:
        return _malformed(f"{error} Correct the selector of the metric.")
    if len(requirements) > REQUIREMENTS_MAX:
        return _malformed(
            f"The selector has more than {REQUIREMENTS_MAX} requirements. Shorten it."
        )
    if any(requirement.operator in _ORDERED for requirement in requirements):
        return _malformed("The operators < and > are not supported. Remove them from the selector.")
    return _build_request(metric, namespace, requirements)


def _build_request(
    metric: MetricDefinition, namespace: str, requirements: tuple[Requirement, ...]
) -> MetricRequest | MetricRejection:
    equal = {
        _name(requirement.key): requirement.values[0]
        for requirement in requirements
        if _is_equal(requirement)
    }
    missing = [key for key in metric.required if not equal.get(key)]
    if missing:
        return MetricRejection(
            reason=MetricReason.UNBOUND_SELECTOR,
            message=f"The selector of {metric.name} must give exactly one value for "
            f"{' and '.join(missing)}: add {missing[0]}=NAME.",
        )
    sample_key = tuple(equal[key] for key in metric.required)
    if metric.namespace_label:
        sample_key = (namespace, *sample_key)
    return MetricRequest(
        namespace=namespace,
        place=sample_key,
        rest=tuple(
            msgspec.structs.replace(requirement, key=_name(requirement.key))
            for requirement in requirements
        ),
        labels=tuple(
            (requirement.key, requirement.values[0])
            for requirement in requirements
            if _is_equal(requirement)
        ),
    )


def _is_equal(requirement: Requirement) -> bool:
    return requirement.operator in _EQUAL and len(requirement.values) == 1


def _name(key: str) -> str:
    return _INVALID_LABEL_CHARS.sub("_", key)


def _matches(requirement: Requirement, value: str) -> bool:
    match requirement.operator:
        case Operator.NOT_IN | Operator.NOT_EQUALS:
            return value not in requirement.values
        case Operator.EXISTS:
            return value != ""
        case Operator.DOES_NOT_EXIST:
            return value == ""
        case _:
            return value in requirement.values


def _malformed(message: str) -> MetricRejection:
    return MetricRejection(reason=MetricReason.MALFORMED_SELECTOR, message=message)
