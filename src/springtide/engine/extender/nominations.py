"""Device shares promised to preemptors while their victims terminate.

As in kube-scheduler, a nomination counts only against pods of equal or lower priority. It is added to
the ledger for the duration of one decision, so metrics never show a card as overcommitted.
"""

from collections.abc import Iterator
from contextlib import contextmanager

import msgspec

from springtide.engine.extender.allocations import AllocationStore, PodAllocation
from springtide.model.pod import Pod


class Nomination(msgspec.Struct, frozen=True, kw_only=True):
    """The share that a preemptor will get, and the victims that have yet to be evicted."""

    share: PodAllocation
    pod: Pod
    expires_s: float
    victims: list[Pod]


class Nominations:
    """All nominations, by the preemptor's UID."""

    def __init__(self, allocations: AllocationStore) -> None:
        self._allocations = allocations
        self.by_uid: dict[str, Nomination] = {}

    @contextmanager
    def applied_to(self, pod: Pod) -> Iterator[None]:
        """Hold the shares that this pod must not take."""
        shares = [
            other.share
            for uid, other in self.by_uid.items()
            if uid != pod.uid
            and other.pod.spec.priority >= pod.spec.priority
            and uid not in self._allocations
        ]
        for share in shares:
            self._allocations.hold(share)
        try:
            yield
        finally:
            for share in shares:
                self._allocations.release(share.uid)
