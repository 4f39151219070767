"""Registry of a controller's discoveries, and their background tasks."""

import asyncio
from collections.abc import Callable
from typing import Final, Never, TypeAlias

from springtide.replicas.member.context import MemberContext
from springtide.replicas.member.discovery import Discovery
from springtide.replicas.member.metric_poller import MetricPoller, Metrics
from springtide.replicas.member.write_queue import ValueWriteQueue
from springtide.replicas.model.member import Member
from springtide.replicas.model.values import CUSTOM, ValueFolder, ValueKey, key_problem

DISCOVERIES_MAX: Final = 64
WAIT_S_MAX: Final = 1.0

DiscoverySetup: TypeAlias = Callable[[Discovery], None]


class DiscoveryRegistry:
    def __init__(
        self, context: MemberContext, metrics: Metrics, *, drawn: Callable[[], int]
    ) -> None:
        self._context = context
        self._metrics = metrics
        self._drawn = drawn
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
        known = self.find(name)
        if known is None and len(self._by_name) >= DISCOVERIES_MAX:
            raise ValueError(
                f"The limit of {DISCOVERIES_MAX} discoveries is reached; remove one first."
            )
        return self._new(folder, setup) if known is None else self._moved(known, folder, setup)

    def find(self, name: str) -> Discovery | None:
        found = self._by_name.get(name)
        return None if found is None else found[0]

    def remove(self, name: str) -> bool:
        """Remove a discovery and return whether it existed. Queued writes still complete."""
        found = self._by_name.pop(name, None)
        if found is None:
            return False
        found[0].woken = _noop
        self._wake()
        return True

    async def reload(self) -> None:
        """Rerun every setup. A discovery whose setup fails keeps its configuration."""
        for discovery, setup in list(self._by_name.values()):
            try:
                discovery.set_up(setup)
            except Exception as error:  # noqa: BLE001 - it is the application's, and the others go on
                message = (
                    f'The setup of discovery "{discovery.name}" failed, so it keeps its previous '
                    f"configuration: {error!r}."
                )
                await self._context.complain(message)
        self._wake()

    def see(self, values: dict[ValueFolder, dict[str, str]]) -> None:
        """Apply values from the store, skipping folders that have not been read yet."""
        for discovery, _ in self._by_name.values():
            stored = values.get(discovery.folder)
            if stored is not None and discovery.is_watching:
                discovery.see(stored)
        self._changed.set()

    def see_members(self, members: tuple[Member, ...]) -> None:
        """Update the members used for coverage checks."""
        self._members = members
        for discovery, _ in self._by_name.values():
            discovery.pulls.members = members

    async def run(self) -> Never:
        """Write values, poll policies and notify listeners until cancelled."""
        async with asyncio.TaskGroup() as group:
            for work in (self.writes.run, self._pull, self._notify):
                group.create_task(work())
        raise AssertionError("the background tasks never return")

    def close(self) -> None:
        """Fail all queued writes."""
        self.writes.close()

    def _new(self, folder: ValueFolder, setup: DiscoverySetup) -> Discovery:
        discovery = Discovery(
            self._context, folder, writes=self.writes, make_pulls=self._make_pulls
        )
        self._by_name[folder.name] = discovery, setup
        discovery.woken = self._wake
        try:
            discovery.set_up(setup)
        except BaseException:
            self.remove(folder.name)
            raise
        return discovery

    def _moved(self, discovery: Discovery, folder: ValueFolder, setup: DiscoverySetup) -> Discovery:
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

    def _make_pulls(self) -> MetricPoller:
        pulls = MetricPoller(
            self._context, self._metrics, drawn=self._drawn, policies_of=lambda _: ()
        )
        pulls.members = self._members
        return pulls

    def _wake(self) -> None:
        """Update the watched folders and wake the background tasks."""
        watched = {each.folder for each, _ in self._by_name.values() if each.is_watching}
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
            await self._until_due()

    async def _until_due(self) -> None:
        now_ms = self._context.times.steady_ms()
        dues = (each.due_ms() for each, _ in self._by_name.values())
        waits_s = [max(0, each - now_ms) / 1000 for each in dues if each is not None]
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
                await discovery.tell()


def _noop() -> None:
    """Wake-up callback of a removed discovery."""
