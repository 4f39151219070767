"""A local replacement for an HPA and a StatefulSet controller.

It reads only the members' metrics. It scales up immediately, scales down one member at a time to
the maximum of a stabilization window, and holds when metrics are missing.
"""

import asyncio
from collections import deque
from typing import Final, Never, Protocol

import msgspec

from springtide.base.clock import Clock

POLL_S: Final = 1.0
HISTORY_MAX: Final = 10_000


class ScalingMetrics(msgspec.Struct, frozen=True, gc=False):
    """A member's expected replica count and the highest index that holds state."""

    expected: int | None
    stateful_index: int | None


class Hosts(Protocol):
    """Starts and stops members."""

    def exported(self) -> list[ScalingMetrics]:
        """Return the metrics of all reachable members."""
        ...

    async def start(self, index: int) -> None:
        """Start a member, reusing the disk of its index."""
        ...

    async def stop(self, index: int) -> None:
        """Stop a member gracefully and wait for it to exit."""
        ...


class Scaler:
    def __init__(self, hosts: Hosts, clock: Clock, *, replicas: int, down_window_s: float) -> None:
        self._hosts = hosts
        self._clock = clock
        self._down_window_s = down_window_s
        self._recommendations: deque[tuple[float, int]] = deque(maxlen=HISTORY_MAX)
        self.replicas = replicas

    async def run(self) -> Never:
        """Start the first members, and scale until cancelled."""
        for index in range(1, self.replicas + 1):
            await self._hosts.start(index)
        while True:
            await asyncio.sleep(POLL_S)
            await self._scale(self._desired_replicas())

    def _desired_replicas(self) -> int:
        exported = self._hosts.exported()
        expected = [member.expected for member in exported if member.expected is not None]
        if not expected:
            self._recommendations.append((self._clock.monotonic_s(), self.replicas))
            return self.replicas
        desired = max(*expected, *(member.stateful_index or 0 for member in exported))
        now_s = self._clock.monotonic_s()
        self._recommendations.append((now_s, desired))
        while self._recommendations[0][0] < now_s - self._down_window_s:
            self._recommendations.popleft()
        return max(desired, min(self.replicas, max(count for _, count in self._recommendations)))

    async def _scale(self, desired: int) -> None:
        if desired > self.replicas:
            first, self.replicas = self.replicas + 1, desired
            for index in range(first, desired + 1):
                await self._hosts.start(index)
        elif desired < self.replicas:
            last, self.replicas = self.replicas, self.replicas - 1
            await self._hosts.stop(last)
