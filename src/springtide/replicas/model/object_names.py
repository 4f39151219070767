"""What the objects are called in which the members of a workload meet in Kubernetes."""

from typing import Final

import msgspec

OBSERVE_SUFFIX: Final = "-observe"


class StoreObjectNames(msgspec.Struct, frozen=True, kw_only=True):
    """Two ConfigMaps and a Lease, and a third ConfigMap where an application has values of its own."""

    status: str
    records: str
    lock: str
    values: str


def store_object_names(workload: str, *, is_observing: bool = False) -> StoreObjectNames:
    """Return the names; a fleet that only observes has a status and a lock of its own."""
    own = OBSERVE_SUFFIX if is_observing else ""
    return StoreObjectNames(
        status=f"{workload}-hpa-status{own}",
        records=f"{workload}-hpa-records",
        lock=f"{workload}-hpa-leader{own}",
        values=f"{workload}-hpa-values",
    )
