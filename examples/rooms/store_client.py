"""Client of the demo's in-memory store server."""

import asyncio
from collections.abc import Set
from typing import Final, Never

import aiohttp
import msgspec

from examples.rooms.store_server import (
    Acquire,
    Conflict,
    DeleteRecord,
    Done,
    Join,
    Leave,
    Poll,
    PutRecord,
    PutStatus,
    Release,
    Renew,
    StoreRequest,
    StoreResponse,
    StoreState,
)
from springtide.base.clock import Clock
from springtide.replicas.model.member import Member, ProtectionRecord
from springtide.replicas.model.values import ValueFolder, ValueKey
from springtide.replicas.store import (
    LockGrant,
    StatusDamaged,
    StatusRead,
    StatusWrite,
    StoreConflictError,
    StoreDeniedError,
    StoreFault,
    StoreUnreachableError,
)
from springtide.replicas.store.memory import MemoryNotifier
from springtide.replicas.store.port import StoreEventHandler
from springtide.replicas.store.watched_folders import WatchedFolders

REQUEST_TIMEOUT_S: Final = 3.0
PAUSE_S: Final = 0.2
GATHER_S: Final = 0.05
NO_VALUES: Final = "This store does not support application values."
_DECODER: Final = msgspec.msgpack.Decoder(StoreResponse)


class RemoteStore:
    """Implements `Store` over HTTP."""

    def __init__(
        self, session: aiohttp.ClientSession, url: str, name: str, *, clock: Clock, replicas: int
    ) -> None:
        self._session = session
        self._url = url
        self._name = name
        self._clock = clock
        self._replicas = replicas
        self._member: Member | None = None

    async def follow(self, deliver: StoreEventHandler) -> Never:
        """Poll the server and deliver changes."""
        notifier = MemoryNotifier(deliver, WatchedFolders())
        revision = wipes = -1
        while True:
            try:
                poll = Poll(member=self._member, revision=revision, wipes=wipes)
                response = await self._send(poll)
                assert isinstance(response, StoreState)
                revision, wipes = response.revision, response.wipes
                notifier.emit_changes(response, now_s=self._clock.monotonic_s())
                await asyncio.sleep(GATHER_S)
            except StoreFault as error:
                notifier.report_outage(str(error))
                await asyncio.sleep(PAUSE_S)

    async def join(self, member: Member) -> None:
        self._member = member
        await self._send(Join(member))

    async def leave(self) -> None:
        member, self._member = self._member, None
        if member is not None:
            await self._send(Leave(member))

    async def acquire(self, holder: str, *, ttl_ms: int) -> LockGrant | None:
        token = await self._number(Acquire(holder, ttl_ms / 1000))
        return None if token is None else LockGrant(token)

    async def renew(self, token: int) -> None:
        await self._send(Renew(token))

    async def release(self, token: int) -> None:
        await self._send(Release(token))

    async def put_status(self, offer: StatusWrite) -> int:
        return await self._number(PutStatus(offer)) or 0

    async def read_status(self) -> StatusRead | StatusDamaged:
        response = await self._send(Poll(member=None, revision=-1, wipes=-1))
        assert isinstance(response, StoreState)
        return response.status

    async def put_record(self, index: int, record: ProtectionRecord) -> None:
        await self._send(PutRecord(index, record))

    async def delete_record(self, index: int, boot: str) -> None:
        await self._send(DeleteRecord(index, boot))

    def look_at(self, folders: Set[ValueFolder]) -> None:
        """Unsupported: the example has no application values."""
        if folders:
            raise StoreDeniedError(NO_VALUES)

    async def put_value(self, key: ValueKey, text: str) -> int:
        """Unsupported: the example has no application values."""
        del key, text
        raise StoreDeniedError(NO_VALUES)

    async def claim_index(self, index: int) -> bool:
        """Unsupported: each process has a fixed index."""
        del index
        raise StoreDeniedError("Members of this service have fixed indexes.")

    async def set_cost(self, member: str, cost: int) -> None:
        """Do nothing: deletion costs apply only to pods."""
        del member, cost

    async def replicas(self) -> int | None:
        """Return the replica count at this member's start."""
        return self._replicas

    async def _number(self, request: StoreRequest) -> int | None:
        response = await self._send(request)
        assert isinstance(response, Done)
        return response.number

    async def _send(self, request: StoreRequest) -> StoreResponse:
        body = msgspec.msgpack.encode(request)
        try:
            async with asyncio.timeout(REQUEST_TIMEOUT_S):
                async with self._session.post(
                    self._url, data=body, headers={"member": self._name}
                ) as response:
                    payload = await response.read()
        except (aiohttp.ClientError, OSError, TimeoutError) as error:
            raise StoreUnreachableError(str(error) or "The store request timed out.") from error
        if response.status != 200:  # noqa: PLR2004
            raise StoreUnreachableError(f"The store returned HTTP {response.status}.")
        reply = _DECODER.decode(payload)
        if isinstance(reply, Conflict):
            raise StoreConflictError(reply.reason, reply.why)
        return reply
