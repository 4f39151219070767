"""The in-memory store test backend, in virtual time."""

from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from pathlib import Path

from springtide.replicas.store import CONFIRM_S, MemoryBackend, MemoryStore, Store
from springtide.replicas.wire.status import read_status
from springtide.wire.errors import MalformedObjectError
from tests.support.fakes.virtual_time import LoopClock, run
from tests.support.harness.stores import BackendFactory, BackendTraits


class InMemoryBackend:
    def __init__(self) -> None:
        self._site = MemoryBackend(LoopClock())
        self._stores: dict[str, list[MemoryStore]] = {}
        self._cut: set[str] = set()
        self.traits = BackendTraits(
            patience_s=120.0,
            member_ttl_s=self._site.member_ttl_s,
            lock_ttl_ms=15_000,
            confirm_s=CONFIRM_S,
        )

    async def store(self, name: str) -> Store:
        made = MemoryStore(self._site)
        made.is_cut = name in self._cut
        self._stores.setdefault(name, []).append(made)
        return made

    async def kill(self, name: str) -> None:
        """Do nothing: the membership expires."""

    async def cut(self, name: str) -> None:
        self._cut.add(name)
        self._set_cut(name)

    async def heal(self, name: str) -> None:
        self._cut.discard(name)
        self._set_cut(name)

    async def stop(self) -> None:
        self._site.is_down = True

    async def start(self) -> None:
        self._site.is_down = False

    async def wipe(self) -> None:
        self._site.wipe()

    async def compact(self) -> bool:
        return False

    async def damage(self, text: bytes) -> None:
        try:
            found = read_status(text)
        except MalformedObjectError as fault:
            self._site.damage(str(fault))
        else:
            self._site.replace(found)

    async def erase(self) -> None:
        self._site.replace(None)

    async def writes(self) -> int:
        return self._site.revision

    def _set_cut(self, name: str) -> None:
        for store in self._stores.get(name, []):
            store.is_cut = name in self._cut


@asynccontextmanager
async def _site(_: Path) -> AsyncIterator[InMemoryBackend]:
    yield InMemoryBackend()


MEMORY = BackendFactory(name="memory", site=_site, run=run)
