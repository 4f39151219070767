"""The set of value folders that a member watches."""

import asyncio
from collections.abc import Set

from springtide.replicas.model.values import ValueFolder


class WatchedFolders:
    def __init__(self) -> None:
        self.folders: frozenset[ValueFolder] = frozenset()
        self._changed = asyncio.Event()

    def replace(self, folders: Set[ValueFolder]) -> None:
        """Replace the set, and wake waiters if it changed."""
        if frozenset(folders) != self.folders:
            self.folders = frozenset(folders)
            changed, self._changed = self._changed, asyncio.Event()
            changed.set()

    async def wait_for_change(self, than: Set[ValueFolder]) -> None:
        """Wait until the set differs from `than`."""
        while self.folders == than:
            await self._changed.wait()
