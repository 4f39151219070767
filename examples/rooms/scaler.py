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
        self._wishes: deque[tuple[float, int]] = deque(maxlen=HISTORY_MAX)
        self.replicas = replicas

    async def run(self) -> Never:
        """Start the first members, and scale until cancelled."""
        for index in range(1, self.replicas + 1):
            await self._hosts.start(index)
        while True:
            await asyncio.sleep(POLL_S)
            await self._scale(self._wanted())

    def _wanted(self) -> int:
        exported = self._hosts.exported()
        expected = [each.expected for each in exported if each.expected is not None]
        if not expected:
            self._wishes.append((self._clock.monotonic_s(), self.replicas))
            return self.replicas
        wish = max(*expected, *(each.stateful_index or 0 for each in exported))
        now_s = self._clock.monotonic_s()
        self._wishes.append((now_s, wish))
        while self._wishes[0][0] < now_s - self._down_window_s:
            self._wishes.popleft()
        return max(wish, min(self.replicas, max(each for _, each in self._wishes)))

    async def _scale(self, wanted: int) -> None:
        if wanted > self.replicas:
            begun, self.replicas = self.replicas + 1, wanted
            for index in range(begun, wanted + 1):
                await self._hosts.start(index)
        elif wanted < self.replicas:
            last, self.replicas = self.replicas, self.replicas - 1
            await self._hosts.stop(last)
