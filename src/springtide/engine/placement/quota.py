"""Namespace quotas on device resources.

A quota depends on usage across all nodes. A request is constrained only when the remaining quota is
below its largest possible charge. Until then, its cached results survive usage changes in the
namespace.
"""

from collections.abc import Iterable, Mapping

import msgspec

from springtide.engine.devices.family import DeviceFamily, PodDeviceRequest
from springtide.engine.devices.reasons import DeviceReason
from springtide.model.device_columns import DeviceColumns
from springtide.model.ledger import Ledger
from springtide.model.quotas import LIMITS_PREFIX, QuotaTracker
from springtide.model.rejection import Rejection
from springtide.model.resources import AmountList

Families = Mapping[str, DeviceFamily]


class QuotaShortage(msgspec.Struct, frozen=True, kw_only=True, gc=False):
    """A resource with too little quota left for a pod.

    Amounts are in device units, which are quota units times `factor`.
    """

    namespace: str
    resource: str
    used: int
    limit: int
    requested: int
    factor: int = 1

    @property
    def required_quota(self) -> int:
        """Return the smallest sufficient limit, in quota units."""
        return -(-(self.used + self.requested) // self.factor)

    @property
    def name(self) -> str:
        """Return the key in the ResourceQuota."""
        return f"{LIMITS_PREFIX}{self.resource}"

    @property
    def current_quota(self) -> int:
        """Return the current limit, in quota units."""
        return self.limit // self.factor

    @property
    def text(self) -> str:
        return (
            f"{self.resource} of namespace {self.namespace}: {self.requested} requested, "
            f"{self.used} of {self.limit} used"
        )


def is_limited(families: Iterable[DeviceFamily], namespace: str, *, quotas: QuotaTracker) -> bool:
    """Return whether the namespace limits any resource of these families."""
    limits = quotas.limits_of(namespace)
    return bool(limits) and any(not limits.keys().isdisjoint(f.quota_factors()) for f in families)


def cap_requests(
    requests: Iterable[PodDeviceRequest], namespace: str, *, ledger: Ledger, families: Families
) -> tuple[PodDeviceRequest, ...]:
    """Constrain the requests by the namespace's remaining quota."""
    remaining = ledger.quotas.remaining(namespace)
    return tuple(
        _cap_request(
            request, families[request.family], ledger.devices.get(request.family), remaining
        )
        for request in requests
    )


def _cap_request(
    request: PodDeviceRequest,
    family: DeviceFamily,
    columns: DeviceColumns | None,
    remaining: Mapping[str, int],
) -> PodDeviceRequest:
    if columns is None:
        return request
    maximum = family.max_charges(request, columns)
    scarce = {
        name: remaining[name]
        for name, amount in maximum
        if name in remaining and remaining[name] < amount
    }
    return family.with_quota(request, scarce) if scarce else request


def may_exceed(
    demand: Iterable[tuple[str, tuple[PodDeviceRequest, ...], int]],
    *,
    ledger: Ledger,
    families: Families,
) -> bool:
    """Return whether these (namespace, requests, pod count) entries may exceed a quota."""
    sums: dict[str, dict[str, int]] = {}
    for namespace, requests, count in demand:
        charges = sums.setdefault(namespace, {})
        for name, amount in _max_charges(requests, ledger, families).items():
            charges[name] = charges.get(name, 0) + count * amount
    return any(
        charges.get(name, 0) > remaining
        for namespace, charges in sums.items()
        for name, remaining in ledger.quotas.remaining(namespace).items()
        if name in charges
    )


def _max_charges(
    requests: Iterable[PodDeviceRequest], ledger: Ledger, families: Families
) -> dict[str, int]:
    """Return one pod's largest possible charge on any node, by resource."""
    maximum: dict[str, int] = {}
    for request in requests:
        columns = ledger.devices.get(request.family)
        for name, amount in (
            () if columns is None else families[request.family].max_charges(request, columns)
        ):
            maximum[name] = maximum.get(name, 0) + amount
    return maximum


def shortages(
    namespace: str, charges: AmountList, *, quotas: QuotaTracker, families: Families
) -> tuple[QuotaShortage, ...]:
    """Return the resources whose quota these charges would exceed."""
    limits = quotas.limits_of(namespace)
    factors = {
        name: f for family in families.values() for name, f in family.quota_factors().items()
    }
    return tuple(
        QuotaShortage(
            namespace=namespace,
            resource=name,
            used=used,
            limit=limits[name],
            requested=amount,
            factor=factors.get(name, 1),
        )
        for name, amount in charges
        if name in limits and (used := quotas.used(namespace, name)) + amount > limits[name]
    )


def is_rejected_by_quota(rejection: Rejection) -> bool:
    """Return whether a quota contributed to the rejection."""
    return any(DeviceReason.RESOURCE_QUOTA_NOT_FIT in reason for reason in rejection.reasons)


def describe_remaining(
    requests: Iterable[PodDeviceRequest], namespace: str, *, ledger: Ledger, families: Families
) -> str:
    """Describe the remaining quota of the resources that these requests may exceed."""
    maximum = _max_charges(requests, ledger, families)
    limits, remaining = ledger.quotas.limits_of(namespace), ledger.quotas.remaining(namespace)
    scarce = [
        name for name, amount in maximum.items() if name in remaining and remaining[name] < amount
    ]
    parts = (f"{max(remaining[name], 0)} of {limits[name]} {name}" for name in scarce)
    return f"namespace {namespace} has {' and '.join(parts)} left" if scarce else ""
