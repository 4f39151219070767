"""Registry of a controller's discoveries, and their background tasks."""

import asyncio
from collections.abc import Callable
from typing import Final, Never, TypeAlias

from springtide.replicas.member.context import MemberContext
from springtide.replicas.member.discovery import Discovery
from springtide.replicas.member.load_source import LoadSource
from springtide.replicas.member.metric_poller import MetricPoller
from springtide.replicas.member.write_queue import ValueWriteQueue
from springtide.replicas.model.member import Member
from springtide.replicas.model.values import CUSTOM, ValueFolder, ValueKey, key_problem

DISCOVERIES_MAX: Final = 64
WAIT_S_MAX: Final = 1.0

DiscoverySetup: TypeAlias = Callable[[Discovery], None]


class DiscoveryRegistry:
    def __init__(
        self, context: MemberContext, source: LoadSource, *, random_permille: Callable[[], int]
    ) -> None:
        self._context = context
        self._source = source
        self._random_permille = random_permille
        self._by_name: dict[str, tuple[Discovery, DiscoverySetup]] = {}
        self._members: tuple[Member, ...] = ()
        self._changed = asyncio.Event()
        self._due = asyncio.Event()
        self.writes = ValueWriteQueue(context)

    def create(
        self, name: str, setup: DiscoverySetup, *, domain: str = CUSTOM, with_target: bool = True
    ) -> Discovery:
        """Create a discovery, or atomically replace the setup and path of an existing one."""
        folder = ValueFolder(name=name, domain=domain, has_target=with_target)
        why = key_problem(ValueKey(folder))
        if why:
            raise ValueError(why)
        existing = self.find(name)
        if existing is None and len(self._by_name) >= DISCOVERIES_MAX:
            raise ValueError(
                f"The limit of {DISCOVERIES_MAX} discoveries is reached; remove one first."
            )
        return self._add(folder, setup) if existing is None else self._move(existing, folder, setup)

    def find(self, name: str) -> Discovery | None:
        entry = self._by_name.get(name)
        return None if entry is None else entry[0]

    def remove(self, name: str) -> bool:
        """Remove a discovery and return whether it existed. Queued writes still complete."""
        entry = self._by_name.pop(name, None)
        if entry is None:
            return False
        entry[0].wake = _noop
        self._wake()
        return True

    async def reload(self) -> None:
        """Rerun every setup. A discovery whose setup fails keeps its configuration."""
        for discovery, setup in list(self._by_name.values()):
            try:
                discovery.set_up(setup)
            except Exception as error:  # noqa: BLE001 - one failing listener must not stop the others
                message = (
                    f'The setup of discovery "{discovery.name}" failed, so it keeps its previous '
                    f"configuration: {error!r}."
                )
                await self._context.report(message)
        self._wake()

    def on_values(self, values: dict[ValueFolder, dict[str, str]]) -> None:
        """Apply values from the store, skipping folders that have not been read yet."""
        for discovery, _ in self._by_name.values():
            stored = values.get(discovery.folder)
            if stored is not None and discovery.is_watching:
                discovery.on_values(stored)
        self._changed.set()

    def on_members(self, members: tuple[Member, ...]) -> None:
        """Update the members used for coverage checks."""
        self._members = members
        for discovery, _ in self._by_name.values():
            discovery.poller.members = members

    async def run(self) -> Never:
        """Write values, poll policies and notify listeners until cancelled."""
        async with asyncio.TaskGroup() as group:
            for work in (self.writes.run, self._pull, self._notify):
                group.create_task(work())
        raise AssertionError("the background tasks never return")

    def close(self) -> None:
        """Fail all queued writes."""
        self.writes.close()

    def _add(self, folder: ValueFolder, setup: DiscoverySetup) -> Discovery:
        discovery = Discovery(
            self._context, folder, writes=self.writes, make_pulls=self._make_poller
        )
        self._by_name[folder.name] = discovery, setup
        discovery.wake = self._wake
        try:
            discovery.set_up(setup)
        except BaseException:
            self.remove(folder.name)
            raise
        return discovery

    def _move(self, discovery: Discovery, folder: ValueFolder, setup: DiscoverySetup) -> Discovery:
        """Change the folder. Cached values stay until the new folder has been read."""
        before, discovery.folder = discovery.folder, folder
        try:
            discovery.set_up(setup)
            self._wake()
        except BaseException:
            discovery.folder = before
            self._wake()
            raise
        self._by_name[folder.name] = discovery, setup
        return discovery

    def _make_poller(self) -> MetricPoller:
        poller = MetricPoller(
            self._context,
            self._source,
            random_permille=self._random_permille,
            policies_of=lambda _: (),
        )
        poller.members = self._members
        return poller

    def _wake(self) -> None:
        """Update the watched folders and wake the background tasks."""
        watched = {
            discovery.folder for discovery, _ in self._by_name.values() if discovery.is_watching
        }
        self._context.store.look_at(watched)
        self._changed.set()
        self._due.set()

    async def _pull(self) -> Never:
        while True:
            self._due.clear()
            async with asyncio.TaskGroup() as group:
                for discovery, _ in self._by_name.values():
                    group.create_task(discovery.pull())
            self._changed.set()
            await self._wait_until_due()

    async def _wait_until_due(self) -> None:
        now_ms = self._context.clocks.monotonic_ms()
        due_times = (discovery.due_ms() for discovery, _ in self._by_name.values())
        waits_s = [max(0, due_ms - now_ms) / 1000 for due_ms in due_times if due_ms is not None]
        try:
            async with asyncio.timeout(min([WAIT_S_MAX, *waits_s])):
                await self._due.wait()
        except TimeoutError:
            pass

    async def _notify(self) -> Never:
        while True:
            await self._changed.wait()
            self._changed.clear()
            for discovery, _ in list(self._by_name.values()):
                await discovery.notify()


def _noop() -> None:
    """Wake-up callback of a removed discovery."""
