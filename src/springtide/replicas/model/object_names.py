"""Names of the Kubernetes store's objects."""

from typing import Final

import msgspec

OBSERVE_SUFFIX: Final = "-observe"


class StoreObjectNames(msgspec.Struct, frozen=True, kw_only=True):
    """`lock` is a Lease; the others are ConfigMaps."""

    status: str
    records: str
    lock: str
    values: str


def store_object_names(workload: str, *, is_observing: bool = False) -> StoreObjectNames:
    """Return the default names. Observe mode has its own status and lock."""
    suffix = OBSERVE_SUFFIX if is_observing else ""
    return StoreObjectNames(
        status=f"{workload}-hpa-status{suffix}",
        records=f"{workload}-hpa-records",
        lock=f"{workload}-hpa-leader{suffix}",
        values=f"{workload}-hpa-values",
    )
