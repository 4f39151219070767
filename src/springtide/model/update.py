"""What a Deployment's rolling update asks of the gang scheduler."""

from typing import Final

import msgspec

SURGE_REMEDY: Final = (
    "Set maxUnavailable: 1 in spec.strategy.rollingUpdate, so that an old pod goes first."
)


class UpdateBounds(msgspec.Struct, frozen=True, kw_only=True, gc=False):
    """A Deployment's `replicas`, of which an update may leave `max_unavailable` unready.

    `revision` is the `pod-template-hash` that the update leads to, if the status names it.
    """

    replicas: int
    max_unavailable: int
    is_paused: bool = False
    revision: str = ""

    @property
    def needs_surge(self) -> bool:
        """Return whether an update goes on only once a pod beyond the replicas is ready."""
        return self.max_unavailable == 0 and not self.is_paused
