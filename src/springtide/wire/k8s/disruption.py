"""Decodes PodDisruptionBudgets (policy/v1)."""

from typing import Any

import msgspec

from springtide.model.disruption import DisruptionBudget
from springtide.wire.errors import MalformedObjectError
from springtide.wire.k8s.pod_affinity import to_selector
from springtide.wire.k8s.pods import DEFAULT_NAMESPACE
from springtide.wire.k8s.schema import ApiStruct, LabelSelector, Metadata


class BudgetSpec(ApiStruct, frozen=True):
    selector: LabelSelector | None = None


class BudgetStatus(ApiStruct, frozen=True):
    disruptions_allowed: int = 0
    disrupted_pods: dict[str, Any] = msgspec.field(default_factory=dict)


class PodDisruptionBudget(ApiStruct, frozen=True, tag="PodDisruptionBudget", tag_field="kind"):
    api_version: str = ""
    metadata: Metadata = Metadata()
    spec: BudgetSpec = BudgetSpec()
    status: BudgetStatus = BudgetStatus()


def to_budget(read: PodDisruptionBudget) -> DisruptionBudget:
    """Convert a PodDisruptionBudget, or raise MalformedObjectError."""
    metadata = read.metadata
    if not metadata.name:
        raise MalformedObjectError("metadata.name", "the budget has no name; set one.")
    return DisruptionBudget(
        namespace=metadata.namespace or DEFAULT_NAMESPACE,
        name=metadata.name,
        selector=to_selector(read.spec.selector),
        allowed=read.status.disruptions_allowed,
        going=frozenset(read.status.disrupted_pods),
    )
