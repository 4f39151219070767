"""The set of value folders that a member watches."""

import asyncio
from collections.abc import Set

from springtide.replicas.model.values import ValueFolder


class WatchedFolders:
    def __init__(self) -> None:
        self.folders: frozenset[ValueFolder] = frozenset()
        self._changed = asyncio.Event()

    def at(self, folders: Set[ValueFolder]) -> None:
        """Replace the set, and wake waiters if it changed."""
        if frozenset(folders) != self.folders:
            self.folders = frozenset(folders)
            woken, self._changed = self._changed, asyncio.Event()
            woken.set()

    async def until_other(self, than: Set[ValueFolder]) -> None:
        """Wait until the set differs from `than`."""
        while self.folders == than:
            await self._changed.wait()
