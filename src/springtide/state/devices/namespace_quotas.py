"""Derives device limits from ResourceQuotas.

If several quotas of a namespace limit one resource, the last by name wins, as in HAMi after its
initial list.
"""

from collections.abc import Iterable, Iterator, Mapping

from springtide.base.quantity import Quantity
from springtide.engine.devices.family import DeviceFamily, recorded_on
from springtide.engine.devices.requests import INT32_MAX
from springtide.model.device import Allocation
from springtide.model.pod import Pod
from springtide.model.problem import InputProblem
from springtide.model.quotas import LIMITS_PREFIX, NamespaceQuota, QuotaTracker
from springtide.model.resources import AmountList
from springtide.state.devices.models import DeviceModelSelector
from springtide.state.reporting.text import with_detail


def quotas_of(
    quotas: Iterable[NamespaceQuota],
    families: Mapping[str, DeviceFamily],
    *,
    problems: list[InputProblem],
) -> QuotaTracker:
    """Return the effective limits with zero usage, appending to `problems`."""
    factors = {
        name: factor
        for family in families.values()
        for name, factor in family.quota_factors().items()
    }
    collector = _LimitCollector(factors, problems)
    for quota in sorted(quotas, key=lambda quota: quota.key):
        for resource, quantity in quota.limits:
            if resource in factors:
                collector.set_limit(quota, resource, quantity=quantity)
    return QuotaTracker(collector.limits)


class _LimitCollector:
    """Accumulates device limits and the quota that set each."""

    def __init__(self, factors: Mapping[str, int], problems: list[InputProblem]) -> None:
        self._factors = factors
        self._problems = problems
        self._defined_by: dict[tuple[str, str], str] = {}
        self.limits: dict[str, dict[str, int]] = {}

    def set_limit(self, quota: NamespaceQuota, resource: str, *, quantity: Quantity) -> None:
        """Set a limit, overriding any earlier one."""
        amount = quantity.whole()
        if amount is None:
            self._problems.append(_not_integer(quota, resource, quantity))
            return
        if amount > INT32_MAX:
            self._problems.append(_too_large(quota, resource, quantity))
        key = quota.namespace, resource
        limits = self.limits.setdefault(quota.namespace, {})
        limit = amount * self._factors[resource]
        if limits.get(resource, limit) != limit:
            self._problems.append(_conflicting(quota, resource, self._defined_by[key]))
        limits[resource], self._defined_by[key] = limit, quota.name


def charges_of(
    pod: Pod, families: Mapping[str, DeviceFamily], *, quotas: QuotaTracker
) -> AmountList:
    """Return a running pod's quota usage; empty if its namespace has no quota."""
    if not quotas.limits_of(pod.namespace):
        return ()
    results = ((family, family.decode(pod)) for family in recorded_on(pod, families).values())
    return tuple(
        pair
        for family, result in results
        if isinstance(result, Allocation)
        for pair in family.charges(result)
    )


def denied_by_device_quota(
    manifests: Iterable[Pod], selector: DeviceModelSelector, *, quotas: QuotaTracker
) -> dict[str, tuple[Pod, str]]:
    """Return, by UID, the pods that HAMi's webhook would deny at the current usage."""
    denied = {}
    for pod in manifests:
        if not pod.node_name and (rejection := selector.quota_denial(pod, quotas)):
            denied[pod.uid] = pod, f"would be denied at admission: {with_detail(rejection)}"
    return denied


def _problem(quota: NamespaceQuota, resource: str, message: str) -> InputProblem:
    return InputProblem(
        source="",
        object=f"ResourceQuota/{quota.key}",
        field=f'spec.hard["{LIMITS_PREFIX}{resource}"]',
        message=message,
    )


def _not_integer(quota: NamespaceQuota, resource: str, quantity: Quantity) -> InputProblem:
    return _problem(
        quota,
        resource,
        f"{quantity} is not an integer, so the limit has no effect. Use an integer.",
    )


def _too_large(quota: NamespaceQuota, resource: str, quantity: Quantity) -> InputProblem:
    message = (
        f"{quantity} is too large to have any effect. Use a number without a suffix: memory is in "
        "MiB, and cores are in percent of a device."
    )
    return _problem(quota, resource, message)


def _conflicting(quota: NamespaceQuota, resource: str, other: str) -> InputProblem:
    message = (
        f"quota {other} in this namespace sets a different limit, and HAMi uses the last one, "
        "which is this one. Set the limit in one quota only."
    )
    return _problem(quota, resource, message)


def exceeded_quota_notes(quotas: QuotaTracker) -> Iterator[str]:
    """Yield a note for each limit that is already exceeded."""
    for namespace, limits in quotas.limits.items():
        for resource, limit in limits.items():
            used = quotas.used(namespace, resource)
            if used > limit:
                yield (
                    f"Namespace {namespace} uses {used} {resource}, more than its quota of "
                    f"{limit}, and gets no more such devices until its usage drops."
                )
