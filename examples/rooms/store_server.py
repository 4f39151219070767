"""An in-memory store served over HTTP, for local demos without etcd.

Members long-poll it. Each poll renews the membership, waits for a change and returns the full
state.
"""

from typing import Final, TypeAlias, assert_never

import msgspec
from aiohttp import web

from springtide.replicas.model.member import Member, ProtectionRecord
from springtide.replicas.model.values import ValueFolder
from springtide.replicas.store import (
    LockRead,
    MemoryBackend,
    StatusDamaged,
    StatusRead,
    StatusWrite,
    StoreConflictError,
)

POLL_S_MAX: Final = 1.0


class Poll(msgspec.Struct, frozen=True, kw_only=True, tag=True):
    """Renew the membership and return the state once it differs from `revision`."""

    member: Member | None
    revision: int
    wipes: int


class Join(msgspec.Struct, frozen=True, tag=True):
    """Register a member."""

    member: Member


class Leave(msgspec.Struct, frozen=True, tag=True):
    """Deregister a member."""

    member: Member


class Acquire(msgspec.Struct, frozen=True, tag=True):
    """Acquire the leader lock."""

    holder: str
    ttl_s: float


class Renew(msgspec.Struct, frozen=True, tag=True):
    """Renew the leader lock."""

    token: int


class Release(msgspec.Struct, frozen=True, tag=True):
    """Release the leader lock."""

    token: int


class PutStatus(msgspec.Struct, frozen=True, tag="Put"):
    """Write the status."""

    offer: StatusWrite


class PutRecord(msgspec.Struct, frozen=True, tag="Keep"):
    """Write a protection record."""

    index: int
    record: ProtectionRecord


class DeleteRecord(msgspec.Struct, frozen=True, tag="Forget"):
    """Delete the protection record of one boot."""

    index: int
    boot: str


StoreRequest: TypeAlias = (
    Poll | Join | Leave | Acquire | Renew | Release | PutStatus | PutRecord | DeleteRecord
)


class StoreState(msgspec.Struct, frozen=True, kw_only=True, tag="Whole"):
    """The full state of the store."""

    status: StatusRead | StatusDamaged
    members: tuple[Member, ...]
    records: dict[int, ProtectionRecord]
    lock: LockRead
    revision: int
    wipes: int

    @property
    def numbers(self) -> dict[int, str]:
        """Return no index claims: each process has a fixed index."""
        return {}

    def values(self, folder: ValueFolder) -> dict[str, str]:
        """Return no application values: the example uses none."""
        del folder
        return {}


class Done(msgspec.Struct, frozen=True, tag=True):
    """Success, with a token or revision where applicable."""

    number: int | None = None


class Conflict(msgspec.Struct, frozen=True, tag="Refused"):
    """A conflict."""

    reason: str
    why: str


StoreResponse: TypeAlias = StoreState | Done | Conflict


class StoreServer:
    def __init__(self, backend: MemoryBackend) -> None:
        self.backend = backend
        self.cut: set[str] = set()
        """Names of partitioned members."""
        self._decoder = msgspec.msgpack.Decoder(StoreRequest)

    async def serve(self, request: web.Request) -> web.Response:
        """Handle a request; partitioned members get 503."""
        if self.backend.is_down or request.headers.get("member") in self.cut:
            return web.Response(status=503)
        try:
            reply = await self._handle(self._decoder.decode(await request.read()))
        except StoreConflictError as error:
            reply = Conflict(error.reason, str(error))
        return web.Response(body=msgspec.msgpack.encode(reply))

    async def _handle(self, request: StoreRequest) -> StoreResponse:
        backend = self.backend
        match request:
            case Poll():
                return await self._poll(request)
            case Join(member=member):
                backend.register(member)
            case Leave(member=member):
                backend.remove(member)
            case Acquire(holder=holder, ttl_s=ttl_s):
                grant = backend.acquire(holder, ttl_s=ttl_s)
                return Done(grant.token if grant is not None else None)
            case Renew(token=token):
                backend.renew(token)
            case Release(token=token):
                backend.release(token)
            case PutStatus(offer=offer):
                return Done(backend.put(offer))
            case PutRecord(index=index, record=record):
                backend.record(index, record)
            case DeleteRecord(index=index, boot=boot):
                self._forget(index, boot)
            case _:
                assert_never(request)
        return Done()

    def _forget(self, index: int, boot: str) -> None:
        record = self.backend.records.get(index)
        if record is not None and record.boot == boot:
            self.backend.record(index, None)

    async def _poll(self, request: Poll) -> StoreState:
        backend = self.backend
        if request.member is not None:
            backend.register(request.member)
        if (backend.revision, backend.wipes) == (request.revision, request.wipes):
            await backend.wait_for_change(timeout_s=POLL_S_MAX)
        return StoreState(
            status=backend.status,
            members=backend.members,
            records=dict(backend.records),
            lock=backend.lock,
            revision=backend.revision,
            wipes=backend.wipes,
        )
