"""Clients that keep sessions open through a Service, and count what happens to them."""

import asyncio
import math
import random
import time
from collections import Counter
from collections.abc import Iterator
from concurrent.futures import Future
from contextlib import aclosing, contextmanager
from typing import Final

import aiohttp
import msgspec

from tests.e2e.support.node_fleet import BackgroundLoop
from tests.e2e.support.serving.endpoints import EndpointWatch
from tests.e2e.support.serving.servers import STALL_S, Session
from tests.support.harness.polling import eventually

SESSION_S: Final = (8.0, 12.0)
"""The shortest and the longest. They outlast a drain's fixed waits, so only the gauges save them."""
RETRY_S: Final = 0.5


class Tally(msgspec.Struct, kw_only=True):
    """What the clients saw. `cut` has the pod and the error of each failed session."""

    whole: int = 0
    cut: list[str] = []
    attempts_without_endpoint: int = 0
    endpoints_min: int = 0


class Clients:
    """`loop` must run in the node's network."""

    def __init__(self, loop: BackgroundLoop, endpoints: EndpointWatch, session: Session) -> None:
        self._loop = loop
        self._endpoints = endpoints
        self._session = session
        self._tally = Tally()
        self._count = 0
        self._clients: dict[int, Future[None]] = {}
        self._open_by_pod: Counter[str] = Counter()
        self._last_reply_s: dict[object, float] = {}
        self._random = random.Random(0)

    def keep(self, count: int) -> None:
        """Keep this many sessions open, each followed by another. Surplus ones run to their end."""
        self._loop.run(self._resize(count))

    @contextmanager
    def holding(self, pod: str, count: int, session: Session | None = None) -> Iterator[None]:
        """Hold further sessions on one pod until the block ends."""
        address = self._endpoints.routes()[pod]
        held = [
            self._loop.start(self._talk(session or self._session, pod, address, math.inf))
            for _ in range(count)
        ]
        try:
            yield
        finally:
            for future in held:
                _cancel(future)

    @contextmanager
    def counting(self) -> Iterator[Tally]:
        """Count during the block. The tally is complete afterwards."""
        tally = self._tally = Tally()
        first = len(self._endpoints.history) - 1
        try:
            yield tally
            # A session whose pod has vanished gets no error, and would otherwise pass as open.
            end_s = time.monotonic()
            eventually(
                lambda: min(self._last_reply_s.copy().values(), default=end_s),
                lambda oldest_s: oldest_s >= end_s,
                timeout_s=2 * STALL_S,
            )
        finally:
            self._tally = Tally()
            tally.endpoints_min = min(len(state.ready) for state in self._endpoints.history[first:])

    def open_sessions(self) -> int:
        return len(self._last_reply_s)

    def close(self) -> None:
        for client in self._clients.copy().values():
            _cancel(client)

    async def _resize(self, count: int) -> None:
        self._count = count
        for index in range(count):
            if index not in self._clients:
                self._clients[index] = self._loop.start(self._run_client(index))

    async def _run_client(self, index: int) -> None:
        while index < self._count:
            routes = self._endpoints.routes()
            if not routes:
                self._tally.attempts_without_endpoint += 1
                await asyncio.sleep(RETRY_S)
                continue
            # A random choice could leave a departing pod without any session to lose.
            pod = min(routes, key=self._open_by_pod.__getitem__)
            await self._talk(self._session, pod, routes[pod], self._random.uniform(*SESSION_S))
        del self._clients[index]

    async def _talk(self, session: Session, pod: str, address: str, length_s: float) -> None:
        replies, start_s = session(address), time.monotonic()
        self._open_by_pod[pod] += 1
        self._last_reply_s[replies] = start_s
        try:
            async with aclosing(replies):
                async for _ in replies:
                    self._last_reply_s[replies] = time.monotonic()
                    if time.monotonic() - start_s >= length_s:
                        break
            self._tally.whole += 1
        except (OSError, EOFError, aiohttp.ClientError) as error:
            self._tally.cut.append(f"{pod} after {time.monotonic() - start_s:.1f} s: {error!r}")
            await asyncio.sleep(RETRY_S)
        finally:
            self._open_by_pod[pod] -= 1
            del self._last_reply_s[replies]


def _cancel(client: Future[None]) -> None:
    if not client.cancel():
        # A client that died of a bug must not pass for one that saw no fault.
        client.result()
