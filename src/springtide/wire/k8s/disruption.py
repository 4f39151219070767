"""Decodes PodDisruptionBudgets (policy/v1)."""

from typing import Any

import msgspec

from springtide.model.disruption import DisruptionBudget
from springtide.wire.errors import MalformedObjectError
from springtide.wire.k8s.metadata import DEFAULT_NAMESPACE
from springtide.wire.k8s.pod_affinity import to_selector
from springtide.wire.k8s.schema import ApiStruct, LabelSelector, Metadata


class BudgetMetadata(Metadata, frozen=True):
    generation: int = 0


class BudgetSpec(ApiStruct, frozen=True):
    selector: LabelSelector | None = None
    unhealthy_pod_eviction_policy: str | None = None


class BudgetStatus(ApiStruct, frozen=True):
    observed_generation: int | None = None
    current_healthy: int = 0
    desired_healthy: int = 0
    disruptions_allowed: int = 0
    disrupted_pods: dict[str, Any] = msgspec.field(default_factory=dict)


class PodDisruptionBudget(ApiStruct, frozen=True, tag="PodDisruptionBudget", tag_field="kind"):
    api_version: str = ""
    metadata: BudgetMetadata = BudgetMetadata()
    spec: BudgetSpec = BudgetSpec()
    status: BudgetStatus = BudgetStatus()


def to_budget(budget: PodDisruptionBudget) -> DisruptionBudget:
    """Convert a PodDisruptionBudget, or raise MalformedObjectError."""
    metadata, status = budget.metadata, budget.status
    if not metadata.name:
        raise MalformedObjectError("metadata.name", "the budget has no name; set one.")
    # The Eviction API rejects evictions until the status reflects the current spec.
    observed = status.observed_generation
    is_stale = observed is not None and observed < metadata.generation
    return DisruptionBudget(
        namespace=metadata.namespace or DEFAULT_NAMESPACE,
        name=metadata.name,
        selector=to_selector(budget.spec.selector),
        allowed=0 if is_stale else status.disruptions_allowed,
        disrupted_pods=frozenset(status.disrupted_pods),
        always_evicts_unready=budget.spec.unhealthy_pod_eviction_policy == "AlwaysAllow"
        or status.current_healthy >= status.desired_healthy > 0,
    )
