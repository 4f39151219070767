"""Quotas of the input as limits on devices: which names count, what their amounts mean, what is wrong.

Where several objects limit the same resource of a namespace the last one by name counts, as it does
for HAMi after it has listed them.
"""

from collections.abc import Iterable, Iterator, Mapping
from typing import Final

from springtide.base.quantity import NANO, Quantity
from springtide.engine.devices.family import DeviceFamily
from springtide.engine.devices.requests import INT32_MAX
from springtide.engine.placement.admission import quota_denial
from springtide.model.device import Allocation
from springtide.model.pod import Pod
from springtide.model.problem import InputProblem
from springtide.model.quotas import LIMITS_PREFIX, NamespaceQuota, QuotaTracker
from springtide.model.resources import AmountList
from springtide.state.text import with_detail

_INT64_MAX: Final = 2**63 - 1


def quotas_of(
    found: Iterable[NamespaceQuota],
    families: Mapping[str, DeviceFamily],
    *,
    problems: list[InputProblem],
) -> QuotaTracker:
    """Return the limits in force, nothing used yet; problems are added to the list."""
    factors = {
        name: factor
        for family in families.values()
        for name, factor in family.quota_factors().items()
    }
    reading = _LimitCollector(factors, problems)
    for quota in sorted(found, key=lambda each: each.key):
        for resource, quantity in quota.limits:
            if resource in factors:
                reading.take(quota, resource, quantity=quantity)
    return QuotaTracker(reading.limits)


class _LimitCollector:
    """Limits of devices one after the other, and who has set them."""

    def __init__(self, factors: Mapping[str, int], problems: list[InputProblem]) -> None:
        self._factors = factors
        self._problems = problems
        self._said_by: dict[tuple[str, str], str] = {}
        self.limits: dict[str, dict[str, int]] = {}

    def take(self, quota: NamespaceQuota, resource: str, *, quantity: Quantity) -> None:
        """Let a limit stand in place of earlier ones."""
        amount = _as_integer(quantity)
        if amount is None:
            self._problems.append(_not_integer(quota, resource, quantity))
            return
        if amount > INT32_MAX:
            self._problems.append(_too_large(quota, resource, quantity))
        key = quota.namespace, resource
        own = self.limits.setdefault(quota.namespace, {})
        limit = amount * self._factors[resource]
        if own.get(resource, limit) != limit:
            self._problems.append(_conflicting(quota, resource, self._said_by[key]))
        own[resource], self._said_by[key] = limit, quota.name


def charges_of(
    pod: Pod, families: Mapping[str, DeviceFamily], *, quotas: QuotaTracker
) -> AmountList:
    """Return what a pod that runs counts for; nobody asks where its namespace has no quota."""
    if not quotas.limited(pod.namespace):
        return ()
    answers = ((family, family.decode(pod)) for family in families.values())
    return tuple(
        pair
        for family, answer in answers
        if isinstance(answer, Allocation)
        for pair in family.charges(answer)
    )


def denied_by_device_quota(
    manifests: Iterable[Pod], families: Mapping[str, DeviceFamily], *, quotas: QuotaTracker
) -> dict[str, tuple[Pod, str]]:
    """Return by uid the pods that admission would deny for what their namespaces hold already."""
    refused = (
        (pod, refusal)
        for pod in manifests
        if not pod.node_name and (refusal := quota_denial(pod, families, quotas=quotas)) is not None
    )
    return {
        pod.uid: (pod, f"would be denied at admission: {with_detail(refusal)}")
        for pod, refusal in refused
    }


def _as_integer(quantity: Quantity) -> int | None:
    units, rest = divmod(quantity.nano, NANO)
    return None if rest or not -_INT64_MAX <= units <= _INT64_MAX else units


def _problem(quota: NamespaceQuota, resource: str, message: str) -> InputProblem:
    return InputProblem(
        source="",
        object=f"ResourceQuota/{quota.key}",
        field=f'spec.hard["{LIMITS_PREFIX}{resource}"]',
        message=message,
    )


def _not_integer(quota: NamespaceQuota, resource: str, quantity: Quantity) -> InputProblem:
    return _problem(
        quota, resource, f"{quantity} is no whole number, so it limits nothing. Write one."
    )


def _too_large(quota: NamespaceQuota, resource: str, quantity: Quantity) -> InputProblem:
    message = (
        f"{quantity} is more than any namespace can hold, so it limits nothing. Write a plain number: "
        "memory counts in MiB, and cores in parts of a device, 100 of which are the whole."
    )
    return _problem(quota, resource, message)


def _conflicting(quota: NamespaceQuota, resource: str, other: str) -> InputProblem:
    message = (
        f"quota {other} of this namespace limits it differently, and HAMi goes by the last that it "
        "sees: this one here. Limit it in one object."
    )
    return _problem(quota, resource, message)


def exceeded_quota_notes(quotas: QuotaTracker) -> Iterator[str]:
    """Yield a sentence for every limit that is exceeded already."""
    for namespace, limits in quotas.limits.items():
        for resource, limit in limits.items():
            used = quotas.used(namespace, resource)
            if used > limit:
                yield (
                    f"Namespace {namespace} holds {used} {resource}, more than its quota of {limit}, "
                    "and gets no further devices of that kind until it holds less."
                )
