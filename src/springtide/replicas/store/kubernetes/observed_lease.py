"""Tracks Lease expiry on the local clock.

Timestamps in the Lease come from other clocks and are ignored. It is free if it has no holder or
has not changed for its duration. The token is `leaseTransitions`.
"""

from springtide.base.resource_version import is_older
from springtide.model.lease import Lease
from springtide.replicas.store.events import ABSENT, LockRead

FIRST_TOKEN = 1
"""Token of a foreign holder that does not set `leaseTransitions`."""


class ObservedLease:
    def __init__(self) -> None:
        self.lease: Lease | None = None
        self._observed_s = 0.0

    def observe(self, lease: Lease | None, now_s: float) -> None:
        """Record an API response."""
        if lease != self.lease:
            self.lease, self._observed_s = lease, now_s

    def on_event(self, lease: Lease | None, now_s: float) -> None:
        """Record a watch event, unless it is older than the last response."""
        cached = self.lease
        if lease is None or cached is None or not is_older(lease.version, cached.version):
            self.observe(lease, now_s)

    @property
    def expires_s(self) -> float | None:
        """The expiry time, or None if there is no holder."""
        if self.lease is None or not self.lease.holder:
            return None
        return self._observed_s + self.lease.duration_s

    def is_free(self, now_s: float) -> bool:
        return self.expires_s is None or now_s >= self.expires_s

    def read(self, now_s: float) -> LockRead:
        if self.lease is None or self.is_free(now_s):
            return LockRead(ABSENT)
        return LockRead(token_of(self.lease), self.lease.holder)


def token_of(lease: Lease | None) -> int:
    """Return the token of the current or last holder."""
    return ABSENT if lease is None else max(FIRST_TOKEN, lease.transitions)
