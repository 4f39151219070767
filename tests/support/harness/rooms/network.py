"""A simulated network with latency, partitions and late delivery."""

import asyncio
import contextvars
from collections.abc import Awaitable, Callable
from random import Random
from typing import Final

import msgspec

from examples.rooms.dependencies import PeerUnreachableError
from examples.rooms.messages import Message, Response

HOP_S: Final = 0.002
LATE_S_MAX: Final = 30.0
LATE_IN_TEN: Final = 3
"""Of ten requests lost to a partition, this many arrive much later."""


class Receiver(msgspec.Struct, frozen=True):
    """A handler and the context in which it runs."""

    handle: Callable[[Message], Awaitable[Response]]
    context: contextvars.Context


class Network:
    def __init__(self, rng: Random) -> None:
        self._rng = rng
        self._receivers: dict[str, Receiver] = {}
        self._late: set[asyncio.Task[Response]] = set()
        self.cut: set[str] = set()
        """Partitioned addresses, unreachable for peers and users."""

    def serve(self, address: str, receiver: Receiver) -> None:
        self._receivers[address] = receiver

    def unserve(self, address: str) -> None:
        self._receivers.pop(address, None)

    async def request(
        self, origin: str, address: str, message: Message, *, timeout_s: float
    ) -> Response:
        try:
            async with asyncio.timeout(timeout_s):
                return await self._round_trip(origin, address, message)
        except TimeoutError:
            raise PeerUnreachableError("no answer in time") from None

    async def _round_trip(self, origin: str, address: str, message: Message) -> Response:
        await asyncio.sleep(HOP_S)
        if self._is_cut(origin, address):
            self._deliver_late(address, message)
            await asyncio.Event().wait()
        task = self._start_handler(address, message)
        if task is None:
            raise PeerUnreachableError("nobody listens there")
        await asyncio.wait([task])
        if task.cancelled():
            raise PeerUnreachableError("the connection broke")
        await asyncio.sleep(HOP_S)
        if self._is_cut(origin, address):
            await asyncio.Event().wait()
        return task.result()

    def _is_cut(self, origin: str, address: str) -> bool:
        return origin != address and bool(self.cut & {origin, address})

    def _start_handler(self, address: str, message: Message) -> asyncio.Task[Response] | None:
        receiver = self._receivers.get(address)
        if receiver is None:
            return None
        work = _handle(receiver, message)
        return asyncio.get_running_loop().create_task(work, context=receiver.context)

    def _deliver_late(self, address: str, message: Message) -> None:
        if self._rng.randrange(10) >= LATE_IN_TEN:
            return
        wait_s = self._rng.uniform(0.0, LATE_S_MAX)

        def deliver() -> None:
            task = self._start_handler(address, message)
            if task is not None:
                self._late.add(task)
                task.add_done_callback(self._late.discard)

        contextvars.Context().run(asyncio.get_running_loop().call_later, wait_s, deliver)


async def _handle(receiver: Receiver, message: Message) -> Response:
    return await receiver.handle(message)


class NetworkClient(msgspec.Struct):
    """One sender's access to the network."""

    network: Network
    origin: str
    is_dead: bool = False

    async def request(self, address: str, message: Message, *, timeout_s: float) -> Response:
        if self.is_dead:
            raise PeerUnreachableError("this process has ended")
        return await self.network.request(self.origin, address, message, timeout_s=timeout_s)
