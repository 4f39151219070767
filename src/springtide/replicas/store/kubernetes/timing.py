"""Clocks and intervals of the Kubernetes store."""

import asyncio
from collections.abc import Awaitable, Callable
from datetime import UTC, datetime
from typing import Final

import msgspec

from springtide.base.clock import Clock, Rng, WallClock
from springtide.replicas.store.port import CONFIRM_S

RETRY_S: Final = 1.0
"""Retry delay, before up to 100% jitter is added."""
_JITTER_STEPS: Final = 1 << 16


class KubernetesStoreTiming(msgspec.Struct, frozen=True, kw_only=True):
    """Expiry uses the monotonic `clock`; the wall clock only supplies Lease timestamps.

    Cached state is confirmed at least every `confirm_s`.
    """

    clock: Clock
    calendar: WallClock
    rng: Rng
    pause: Callable[[float], Awaitable[None]] = asyncio.sleep
    confirm_s: float = CONFIRM_S

    @property
    def confirm_delay_s(self) -> float:
        """The delay between confirmation reads."""
        return self.confirm_s - self.request_timeout_s

    @property
    def request_timeout_s(self) -> float:
        """The timeout of background requests."""
        return self.confirm_s / 4

    def now_s(self) -> float:
        return self.clock.monotonic_s()

    def lease_timestamp(self) -> str:
        """Return the current time as a Lease timestamp."""
        now = datetime.fromtimestamp(self.calendar.unix_s(), UTC)
        return now.strftime("%Y-%m-%dT%H:%M:%S.%fZ")

    async def sleep_before_retry(self) -> None:
        await self.pause(RETRY_S * (1 + self.rng.choice_index(_JITTER_STEPS) / _JITTER_STEPS))
