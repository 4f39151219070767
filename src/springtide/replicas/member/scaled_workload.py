"""What a leader that sets the count reads and writes in its namespace, besides the store."""

from typing import Protocol

from springtide.replicas.model.execution import ScaleRequest
from springtide.replicas.model.member import Member
from springtide.replicas.model.pod import WorkloadPod
from springtide.replicas.model.scaling_events import ScalingEvent


class ScaledWorkload(Protocol):
    """No read comes from a cache. The methods raise `SpringtideError`."""

    async def read_count(self) -> int:
        """Return `spec.replicas`. The next write fails if the workload has changed since."""
        ...

    async def scale(self, order: ScaleRequest) -> None: ...

    async def fence(self, replicas: int) -> None:
        """Keep the count that was read, but make every write that is still on its way fail."""
        ...

    async def autoscalers(self) -> list[str]:
        """Return the HPAs that scale the workload. KEDA scales through one too."""
        ...

    async def unchanged_services(self) -> list[str]:
        """Return the Services that would keep sending work to a draining pod."""
        ...

    async def pods(self) -> tuple[list[Member], list[WorkloadPod]]:
        """Return the workload's members, and the pods that its controller counts."""
        ...

    async def record(self, event: ScalingEvent) -> None: ...
