"""Converts queues, cohorts and what they refer to. Each function raises MalformedObjectError."""

from collections.abc import Sequence

from springtide.base.kueue_keys import QUEUE_ANNOTATIONS
from springtide.base.resource_names import CPU
from springtide.model import kueue
from springtide.wire.errors import MalformedObjectError
from springtide.wire.k8s.custom_objects import conditions_of
from springtide.wire.k8s.decode_cache import is_present
from springtide.wire.k8s.kueue import schema
from springtide.wire.k8s.kueue.fields import decode_part, to_amount, to_matcher
from springtide.wire.k8s.schema import CustomResource


def to_cluster_queue(obj: CustomResource) -> kueue.ClusterQueue:
    spec = decode_part(obj.spec, schema.ClusterQueueSpec, "spec")
    status = decode_part(obj.status, schema.ClusterQueueStatus, "status")
    fungibility, preemption = spec.flavor_fungibility, spec.preemption
    rules = spec.admission_checks_strategy.admission_checks
    inactive = (c for c in status.conditions if (c.type, c.status) == ("Active", "False"))
    reserved = {
        (flavor.name, item.name): to_amount(item.name, item.total, "status.flavorsReservation")
        for flavor in status.flavors_reservation or ()
        for item in flavor.resources
    }
    return kueue.ClusterQueue(
        name=obj.metadata.name,
        cohort=spec.cohort_name or spec.cohort,
        weight=_weight(spec.fair_sharing),
        groups=tuple(
            kueue.ResourceGroup(
                frozenset(group.covered_resources), tuple(flavor.name for flavor in group.flavors)
            )
            for group in spec.resource_groups
        ),
        quotas=_quotas(spec.resource_groups),
        namespaces=to_matcher(spec.namespace_selector, "spec.namespaceSelector"),
        is_strict_fifo=spec.queueing_strategy == "StrictFIFO",
        stop_policy=_stop_policy(spec.stop_policy),
        avoids_borrowing=fungibility.when_can_borrow == "TryNextFlavor",
        avoids_preemption=fungibility.when_can_preempt == "TryNextFlavor",
        prefers_preemption=fungibility.preference == "PreemptionOverBorrowing",
        preempts_within=preemption.within_cluster_queue,
        reclaims=preemption.reclaim_within_cohort,
        preempts_to_borrow=preemption.borrow_within_cohort.policy != kueue.NEVER,
        borrowing_threshold=preemption.borrow_within_cohort.max_priority_threshold,
        orders_by_usage=spec.admission_scope.admission_mode == "UsageBasedAdmissionFairSharing",
        has_fair_share=status.fair_sharing.weighted_share is not None,
        checks=dict.fromkeys(spec.admission_checks, frozenset[str]())
        | {rule.name: frozenset(rule.on_flavors) for rule in rules},
        reserved=None if status.flavors_reservation is None else reserved,
        pending=status.pending_workloads,
        inactive=next((item.message or item.reason for item in inactive), ""),
        unmodelled=_unmodelled(obj),
    )


def to_cohort(obj: CustomResource) -> kueue.Cohort:
    spec = decode_part(obj.spec, schema.CohortSpec, "spec")
    return kueue.Cohort(
        parent=spec.parent_name or spec.parent,
        weight=_weight(spec.fair_sharing),
        quotas=_quotas(spec.resource_groups),
        unmodelled=_unmodelled(obj),
    )


def to_local_queue(obj: CustomResource) -> kueue.LocalQueue:
    spec = decode_part(obj.spec, schema.LocalQueueSpec, "spec")
    return kueue.LocalQueue(
        cluster_queue=spec.cluster_queue, stop_policy=_stop_policy(spec.stop_policy)
    )


def to_flavor(obj: CustomResource) -> kueue.Flavor:
    spec = decode_part(obj.spec, schema.FlavorSpec, "spec")
    return kueue.Flavor(
        node_labels=tuple(sorted(spec.node_labels.items())),
        taints=spec.node_taints,
        tolerations=spec.tolerations,
        topology=spec.topology_name,
    )


def to_levels(obj: CustomResource) -> tuple[str, ...]:
    """Return the node labels of a Topology."""
    spec = decode_part(obj.spec, schema.TopologySpec, "spec")
    return tuple(level.node_label for level in spec.levels)


def to_priority(obj: CustomResource) -> int:
    """Return the value of a WorkloadPriorityClass, whose whole JSON is in `spec`."""
    return decode_part(obj.spec, schema.PriorityClass, "").value


def to_check(obj: CustomResource) -> kueue.AdmissionCheck:
    spec = decode_part(obj.spec, schema.CheckSpec, "spec")
    is_active = any((item.type, item.status) == ("Active", "True") for item in conditions_of(obj))
    # A manifest has no status yet.
    return kueue.AdmissionCheck(
        controller=spec.controller_name, is_active=is_active or not obj.metadata.uid
    )


def _unmodelled(obj: CustomResource) -> str:
    """Return what changes the rules of a ClusterQueue or Cohort from outside its spec, or ''."""
    for key, neutral in QUEUE_ANNOTATIONS.items():
        if obj.metadata.annotations.get(key, neutral) != neutral:
            return f"the annotation {key}"
    status = decode_part(obj.status, schema.QuotaStatus, "status")
    return "status.effectiveQuotas" if is_present(status.effective_quotas) else ""


def _weight(sharing: schema.FairSharing) -> float:
    # A weight may be a fraction, like an amount of CPU.
    return to_amount(CPU, sharing.weight, "spec.fairSharing.weight") / 1000


def _stop_policy(policy: str) -> str:
    return "" if policy == "None" else policy


def _quotas(groups: Sequence[schema.ResourceGroup]) -> dict[kueue.FlavorResource, kueue.Quota]:
    quotas: dict[kueue.FlavorResource, kueue.Quota] = {}
    covered, flavors = set[str](), set[str]()
    for index, group in enumerate(groups):
        path = f"spec.resourceGroups[{index}]"
        if repeated := covered.intersection(group.covered_resources):
            reason = f"{min(repeated)} is in another group too; keep it in one."
            raise MalformedObjectError(f"{path}.coveredResources", reason)
        covered.update(group.covered_resources)
        for position, flavor in enumerate(group.flavors):
            at = f"{path}.flavors[{position}]"
            if flavor.name in flavors:
                raise MalformedObjectError(f"{at}.name", "the flavor is repeated; list it once.")
            flavors.add(flavor.name)
            if sorted(item.name for item in flavor.resources) != sorted({*group.covered_resources}):
                reason = "these are not the group's coveredResources; list each of them once."
                raise MalformedObjectError(f"{at}.resources", reason)
            for number, item in enumerate(flavor.resources):
                quotas[flavor.name, item.name] = _quota(item, f"{at}.resources[{number}]")
    return quotas


def _quota(item: schema.ResourceQuota, path: str) -> kueue.Quota:
    def limit(value: schema.Amount | None, field: str) -> int | None:
        return None if value is None else to_amount(item.name, value, f"{path}.{field}")

    return kueue.Quota(
        nominal=to_amount(item.name, item.nominal_quota, f"{path}.nominalQuota"),
        borrowing_limit=limit(item.borrowing_limit, "borrowingLimit"),
        lending_limit=limit(item.lending_limit, "lendingLimit"),
    )
