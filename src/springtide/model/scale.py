"""The scale subresource of a workload."""

import msgspec


class WorkloadScale(msgspec.Struct, frozen=True, kw_only=True, gc=False):
    """Desired (`wanted`) and `current` replicas; `current` includes pods about to stop."""

    wanted: int
    current: int
