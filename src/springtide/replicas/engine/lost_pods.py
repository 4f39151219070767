"""Finds the pods that a scale-down need not wait for, although they have not drained.

Kubernetes deletes an unready pod before any other, so one that hangs would block every scale-down.
Being unready is not enough: some servers are so on purpose while they hold a session. A pod is lost
only if a second witness agrees for the whole of `unavailableTimeout`. Its hook still waits for work.
"""

from collections.abc import Iterable

from springtide.replicas.model.member import Member


class LostPods:
    """`silent` has the sidecars that did not answer a leader's last poll. Times are monotonic.

    Followers keep this memory too, so a new leader does not wait anew.
    """

    def __init__(self) -> None:
        self.names: frozenset[str] = frozenset()
        self.silent: frozenset[str] = frozenset()
        self._since_ms: dict[str, int] = {}

    def update(self, members: Iterable[Member], *, now_ms: int, timeout_ms: int) -> None:
        self._since_ms = {
            member.name: self._since_ms.get(member.name, now_ms)
            for member in members
            if self._shows_no_life(member)
        }
        self.names = frozenset(
            name for name, since_ms in self._since_ms.items() if now_ms - since_ms >= timeout_ms
        )

    def among(self, members: Iterable[Member]) -> frozenset[str]:
        """Return the lost pods that these members, which may be newer, do not contradict."""
        return self.names.intersection(
            member.name for member in members if self._shows_no_life(member)
        )

    def _shows_no_life(self, member: Member) -> bool:
        if member.is_pod_ready:
            return False
        if not member.is_alive or member.started_ms == 0:
            # The sidecar alone makes its pod unready, while the server keeps its sessions.
            return member.is_server_down
        return member.is_failing or member.name in self.silent
