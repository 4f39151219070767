"""The scale subresource of a workload."""

import msgspec


class WorkloadScale(msgspec.Struct, frozen=True, kw_only=True, gc=False):
    """Replica counts; `current` includes pods about to stop."""

    desired: int
    current: int
