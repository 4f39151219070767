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
    asked: int
    factor: int = 1

    @property
    def enough(self) -> int:
        """Return the smallest sufficient limit, in quota units."""
        return -(-(self.used + self.asked) // self.factor)

    @property
    def name(self) -> str:
        """Return the key in the ResourceQuota."""
        return f"{LIMITS_PREFIX}{self.resource}"

    @property
    def stated(self) -> int:
        """Return the current limit, in quota units."""
        return self.limit // self.factor

    @property
    def text(self) -> str:
        return (
            f"{self.resource} of namespace {self.namespace}: {self.asked} requested, "
            f"{self.used} of {self.limit} used"
        )


def is_limited(families: Iterable[DeviceFamily], namespace: str, *, quotas: QuotaTracker) -> bool:
    """Return whether the namespace limits any resource of these families."""
    limits = quotas.limited(namespace)
    return bool(limits) and any(not limits.keys().isdisjoint(f.quota_factors()) for f in families)


def cap_requests(
    asks: Iterable[PodDeviceRequest], namespace: str, *, ledger: Ledger, families: Families
) -> tuple[PodDeviceRequest, ...]:
    """Constrain the requests by the namespace's remaining quota."""
    left = ledger.quotas.left(namespace)
    return tuple(
        _cap_request(ask, families[ask.family], ledger.devices.get(ask.family), left)
        for ask in asks
    )


def _cap_request(
    ask: PodDeviceRequest,
    family: DeviceFamily,
    columns: DeviceColumns | None,
    left: Mapping[str, int],
) -> PodDeviceRequest:
    if columns is None:
        return ask
    maximum = family.most(ask, columns)
    short = {name: left[name] for name, amount in maximum if name in left and left[name] < amount}
    return family.within(ask, short) if short else ask


def may_exceed(
    wanted: Iterable[tuple[str, tuple[PodDeviceRequest, ...], int]],
    *,
    ledger: Ledger,
    families: Families,
) -> bool:
    """Return whether these (namespace, requests, pod count) entries may exceed a quota."""
    sums: dict[str, dict[str, int]] = {}
    for namespace, asks, count in wanted:
        taken = sums.setdefault(namespace, {})
        for name, amount in _max_charges(asks, ledger, families).items():
            taken[name] = taken.get(name, 0) + count * amount
    return any(
        taken.get(name, 0) > left
        for namespace, taken in sums.items()
        for name, left in ledger.quotas.left(namespace).items()
        if name in taken
    )


def _max_charges(
    asks: Iterable[PodDeviceRequest], ledger: Ledger, families: Families
) -> dict[str, int]:
    """Return one pod's largest possible charge on any node, by resource."""
    maximum: dict[str, int] = {}
    for ask in asks:
        columns = ledger.devices.get(ask.family)
        for name, amount in () if columns is None else families[ask.family].most(ask, columns):
            maximum[name] = maximum.get(name, 0) + amount
    return maximum


def shortages(
    namespace: str, charges: AmountList, *, quotas: QuotaTracker, families: Families
) -> tuple[QuotaShortage, ...]:
    """Return the resources whose quota these charges would exceed."""
    limits = quotas.limited(namespace)
    factors = {
        name: f for family in families.values() for name, f in family.quota_factors().items()
    }
    return tuple(
        QuotaShortage(
            namespace=namespace,
            resource=name,
            used=used,
            limit=limits[name],
            asked=amount,
            factor=factors.get(name, 1),
        )
        for name, amount in charges
        if name in limits and (used := quotas.used(namespace, name)) + amount > limits[name]
    )


def is_rejected_by_quota(refusal: Rejection) -> bool:
    """Return whether a quota contributed to the rejection."""
    return any(DeviceReason.RESOURCE_QUOTA_NOT_FIT in reason for reason in refusal.reasons)


def describe_remaining(
    asks: Iterable[PodDeviceRequest], namespace: str, *, ledger: Ledger, families: Families
) -> str:
    """Describe the remaining quota of the resources that these requests may exceed."""
    maximum = _max_charges(asks, ledger, families)
    limits, left = ledger.quotas.limited(namespace), ledger.quotas.left(namespace)
    short = [name for name, amount in maximum.items() if name in left and left[name] < amount]
    parts = (f"{max(left[name], 0)} of {limits[name]} {name}" for name in short)
    return f"namespace {namespace} has {' and '.join(parts)} left" if short else ""
