"""Members as an executor observes them, and scale requests."""

from enum import StrEnum

import msgspec


class InstanceState(StrEnum):
    """Members that have exited are omitted and have no state."""

    STARTING = "Starting"
    RUNNING = "Running"
    STOPPING = "Stopping"


class MemberInstance(msgspec.Struct, frozen=True, kw_only=True, gc=False):
    """`index` starts at 1."""

    id: str
    index: int
    state: InstanceState = InstanceState.RUNNING


class MemberObservation(msgspec.Struct, frozen=True, kw_only=True):
    """If `nodes` is empty, the indexes are assumed to be 1 to `replicas`.

    `unstarted` members are known never to have run, so they hold no state and cannot report.
    """

    replicas: int
    nodes: tuple[MemberInstance, ...] = ()
    unstarted: int = 0

    @property
    def members(self) -> tuple[MemberInstance, ...]:
        """The members, sorted by index."""
        if self.nodes:
            return tuple(sorted(self.nodes, key=lambda node: node.index))
        return tuple(
            MemberInstance(id=str(index), index=index) for index in range(1, self.replicas + 1)
        )


class ScaleRequest(msgspec.Struct, frozen=True, kw_only=True):
    """Scale from `current` to `desired` without stopping any index in `keep`."""

    generation: int
    desired: int
    current: int
    keep: tuple[int, ...] = ()
