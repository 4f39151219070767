"""The in-memory store test backend, in virtual time."""

from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from pathlib import Path

from springtide.replicas.store import CONFIRM_S, MemoryBackend, MemoryStore, Store
from springtide.replicas.wire.status import read_status
from springtide.runtime.virtual_time import LoopClock, run
from springtide.wire.errors import MalformedObjectError
from tests.support.harness.stores import BackendFactory, BackendTraits


class InMemoryBackend:
    def __init__(self) -> None:
        self._backend = MemoryBackend(LoopClock())
        self._stores: dict[str, list[MemoryStore]] = {}
        self._cut: set[str] = set()
        self.traits = BackendTraits(
            timeout_s=120.0,
            member_ttl_s=self._backend.member_ttl_s,
            lock_ttl_ms=15_000,
            confirm_s=CONFIRM_S,
        )

    async def store(self, name: str) -> Store:
        store = MemoryStore(self._backend)
        store.is_partitioned = name in self._cut
        self._stores.setdefault(name, []).append(store)
        return store

    async def kill(self, name: str) -> None:
        """Do nothing: the membership expires."""

    async def cut(self, name: str) -> None:
        self._cut.add(name)
        self._set_cut(name)

    async def heal(self, name: str) -> None:
        self._cut.discard(name)
        self._set_cut(name)

    async def stop(self) -> None:
        self._backend.is_down = True

    async def start(self) -> None:
        self._backend.is_down = False

    async def wipe(self) -> None:
        self._backend.wipe()

    async def compact(self) -> bool:
        return False

    async def corrupt_status(self, text: bytes) -> None:
        try:
            status = read_status(text)
        except MalformedObjectError as error:
            self._backend.damage(str(error))
        else:
            self._backend.replace(status)

    async def delete_status(self) -> None:
        self._backend.replace(None)

    async def writes(self) -> int:
        return self._backend.revision

    def _set_cut(self, name: str) -> None:
        for store in self._stores.get(name, []):
            store.is_partitioned = name in self._cut


@asynccontextmanager
async def _open_backend(_: Path) -> AsyncIterator[InMemoryBackend]:
    yield InMemoryBackend()


MEMORY = BackendFactory(name="memory", open_backend=_open_backend, run=run)
