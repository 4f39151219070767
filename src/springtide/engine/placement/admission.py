"""Admission by device families and by namespace quota.

The quota check is separate, because it depends on current usage.
"""

from collections.abc import Mapping
from typing import Final

from msgspec.structs import replace

from springtide.engine.devices.family import DeviceFamily
from springtide.engine.devices.standard import StandardFamily
from springtide.engine.placement.quota import shortages
from springtide.model.pod import Pod
from springtide.model.quotas import QuotaTracker
from springtide.model.rejection import Rejection

EXCEEDED: Final = "exceeding resource quota"
"""HAMi's denial message."""

Families = Mapping[str, DeviceFamily]


def admit_pod(pod: Pod, families: Families) -> Pod | Rejection:
    """Apply each family's admission defaults, or return the first denial."""
    for family in families.values():
        result = family.admit(pod)
        if isinstance(result, Rejection):
            return result
        if result is not pod.spec:
            pod = replace(pod, spec=result)
        adds_options = isinstance(family, StandardFamily) and family.adds_options
        if adds_options and (added := family.additions(pod).annotations):
            pod = replace(pod, annotations={**pod.annotations, **dict(added)})
    return pod


def quota_denial(pod: Pod, families: Families, *, quotas: QuotaTracker) -> Rejection | None:
    """Return the quota denial for a defaulted pod, or None.

    Percentage requests are not checked, because their size depends on the device.
    """
    if not quotas.limits_of(pod.namespace):
        return None
    for name, family in families.items():
        declared = family.declared_charges(pod)
        if not any(amount for _, amount in declared):
            continue
        exceeded = shortages(pod.namespace, declared, quotas=quotas, families=families)
        if exceeded:
            detail = "; ".join(shortage.text for shortage in exceeded)
            return Rejection(rule=name, reasons=(EXCEEDED,), is_unresolvable=True, detail=detail)
    return None
