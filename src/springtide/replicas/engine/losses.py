"""Confirms that a member is lost before applications are asked to recover its state.

Records and members arrive on separate watches, and after a store outage members register again one
by one. A record without a member is therefore only a suspicion at first.
"""

from typing import Final

from springtide.replicas.engine.protection import MemberLost, ProtectionState

WATCH_SKEW_MS: Final = 1_000
RECONNECT_MS: Final = 10_000
"""Added to the lease after an outage, for the backoff of members that are still reconnecting."""


class LossDetector:
    """The suspected losses of one member's peers. Times are monotonic."""

    def __init__(self, own_boot: str) -> None:
        self._own_boot = own_boot
        self._suspects: dict[MemberLost, int] = {}
        self._paused_until_ms = 0

    @property
    def has_suspects(self) -> bool:
        """Return whether a loss awaits confirmation."""
        return bool(self._suspects)

    def suspect(self, loss: MemberLost, *, now_ms: int) -> None:
        """Note a record without a member."""
        if loss.record.boot != self._own_boot:
            self._suspects.setdefault(loss, now_ms + WATCH_SKEW_MS)

    def pause(self, *, now_ms: int, lease_ms: int) -> None:
        """Confirm nothing until live members have had time to register again."""
        self._paused_until_ms = now_ms + lease_ms + RECONNECT_MS

    def confirm(self, state: ProtectionState, *, now_ms: int) -> list[MemberLost]:
        """Forget suspects that returned or drained; remove and return those that are due."""
        confirmed = []
        for loss, due_ms in list(self._suspects.items()):
            if loss.record.boot in state.live_boots or loss.index not in state.records:
                del self._suspects[loss]
            elif now_ms >= max(due_ms, self._paused_until_ms):
                del self._suspects[loss]
                confirmed.append(loss)
        return confirmed
