"""Leadership derived from a colocated kube-scheduler's Lease, which is never written.

As in HAMi, a replica leads if the holder identity starts with its hostname and the lease has not
expired. Unlike in HAMi, the whole hostname must match: `hami-1` does not lead for `hami-10_…`.
"""

from typing import assert_never

import msgspec
from msgspec.structs import replace

from springtide.engine.election.messages import (
    ElectionCommand,
    ElectionTick,
    LeaseSeen,
    ScheduleTick,
    StartedLeading,
    StoppedLeading,
)
from springtide.model.lease import Lease

Commands = tuple[ElectionCommand, ...]
_HOST_SEPARATOR = "_"
"""client-go identities have the form `<hostname>_<unique suffix>`."""


class ColocatedState(msgspec.Struct, frozen=True, kw_only=True):
    """The last observed lease and the time of its last change."""

    host: str
    seen: Lease | None = None
    seen_s: float = 0.0
    leads: bool = False

    @property
    def expires_s(self) -> float:
        """Return when the lease expires unless it is renewed."""
        return self.seen_s + (self.seen.duration_s if self.seen else 0)

    def is_leading(self, now_s: float) -> bool:
        """Return whether this replica may act as leader now."""
        if self.seen is None or now_s >= self.expires_s:
            return False
        holder = self.seen.holder
        return holder == self.host or holder.startswith(f"{self.host}{_HOST_SEPARATOR}")


def step(state: ColocatedState, event: LeaseSeen | ElectionTick) -> tuple[ColocatedState, Commands]:
    """Handle a watch event or tick, and report any change of leadership."""
    match event:
        case LeaseSeen(lease, now_s):
            if lease != state.seen:
                state = replace(state, seen=lease, seen_s=now_s)
        case ElectionTick(now_s):
            pass
        case _:
            assert_never(event)
    is_leader = state.is_leading(now_s)
    changed = () if is_leader == state.leads else (_transition(state, is_leader=is_leader),)
    wake = (ScheduleTick(state.expires_s),) if is_leader else ()
    return replace(state, leads=is_leader), (*changed, *wake)


def _transition(state: ColocatedState, *, is_leader: bool) -> ElectionCommand:
    lease = state.seen
    if is_leader:
        return StartedLeading(lease.transitions if lease else 0)
    if lease is None:
        return StoppedLeading("No longer the leader: the lease of kube-scheduler was deleted.")
    if lease.holder.startswith(f"{state.host}{_HOST_SEPARATOR}"):
        return StoppedLeading("No longer the leader: kube-scheduler has not renewed its lease.")
    return StoppedLeading(
        f"No longer the leader: {lease.holder or 'no candidate'} holds kube-scheduler's lease."
    )
