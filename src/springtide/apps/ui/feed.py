"""Keeps the reports current and streams them to browsers as server-sent events."""

import asyncio
from collections.abc import AsyncIterator, Callable
from contextlib import suppress
from operator import attrgetter
from typing import Final, Never

import msgspec
from msgspec.structs import replace

from springtide.apps.plan import PlanReport
from springtide.apps.ui.reports import PageStatus, ReportBuilder, Sections, encode_sections
from springtide.edge.json_log import Log, log_exception
from springtide.edge.machine import MachineWallClock
from springtide.model.problem import InputProblem
from springtide.state.informers import ClusterInformers
from springtide.wire.documents import DecodedInput

HEARTBEAT_S: Final = 5.0
"""The page treats a longer silence as a lost connection."""
PAUSE_S_MIN: Final = 1.0
RECHECK_S: Final = 60.0
"""An autoscaler's groups go stale without any event, so they are checked this often."""


class ReportFeed:
    """Holds the latest reports. A slow browser skips versions, so nothing queues up."""

    def __init__(self, builder: ReportBuilder, status: PageStatus, sections: Sections) -> None:
        self._builder = builder
        self._build_lock = asyncio.Lock()
        self._status = status
        self._sections = sections | encode_sections(status=status)
        self._changed = asyncio.Event()
        self._is_closed = False

    async def events(self) -> AsyncIterator[bytes]:
        """Yield all reports, then those that change, until `close`."""
        sent: Sections = {}
        while not self._is_closed:
            changed = self._changed
            update = {
                name: section
                for name, section in self._sections.items()
                if sent.get(name) != section
            }
            sent |= update
            yield b"data: %b\n\n" % msgspec.json.encode(update)
            with suppress(TimeoutError):
                async with asyncio.timeout(HEARTBEAT_S):
                    await changed.wait()

    def close(self) -> None:
        """End all event streams."""
        self._is_closed = True
        self._changed.set()

    async def what_if(self, size: str, count: int) -> PlanReport:
        """Run `ReportBuilder.what_if` between updates."""
        async with self._build_lock:
            return await asyncio.to_thread(self._builder.what_if, size, count)

    async def watch(
        self,
        informers: ClusterInformers,
        files: DecodedInput,
        log: Log,
        add_groups: Callable[[DecodedInput], DecodedInput] = lambda decoded: decoded,
    ) -> Never:
        """Rebuild the reports after changes, for at most half of the time."""
        now_s, built_version = asyncio.get_running_loop().time, None
        while True:
            with suppress(TimeoutError):
                async with asyncio.timeout(RECHECK_S):
                    await informers.changed.wait()
            started_s, read_s = now_s(), MachineWallClock().unix_s()
            cache = informers.flush()
            has_status = any(kind == "ConfigMap" for kind, _, _ in cache.objects.pool_objects)
            version = cache.version, dict(informers.unreadable), has_status and read_s // RECHECK_S
            stale = informers.stale_reason
            if informers.synced.is_set() and version != built_version:
                try:
                    decoded = await asyncio.to_thread(add_groups, _live_input(informers, files))
                    await self._rebuild(decoded)
                    built_version, self._status = version, replace(self._status, read_s=read_s)
                except Exception as error:  # noqa: BLE001 - the next change may repair the cause
                    log_exception(log, "reports", error)
                    stale = f"The reports could not be updated: {error}"
            self._sections |= encode_sections(status=replace(self._status, stale=stale))
            self._changed.set()
            self._changed = asyncio.Event()
            await asyncio.sleep(max(PAUSE_S_MIN, now_s() - started_s))

    async def _rebuild(self, decoded: DecodedInput) -> None:
        async with self._build_lock:
            self._sections.update(await asyncio.to_thread(self._builder.build, decoded))


def _live_input(informers: ClusterInformers, files: DecodedInput) -> DecodedInput:
    """Add what informers do not take from files, and sort as the other commands do."""
    decoded = informers.cache.input()
    unreadable = (
        InputProblem(source="the cluster", object=name, message=message, is_blocking=True)
        for name, message in informers.unreadable.items()
    )
    return replace(
        decoded,
        nodes=tuple(sorted((*files.nodes, *decoded.nodes), key=attrgetter("name"))),
        pods=tuple(sorted((*files.pods, *decoded.pods), key=attrgetter("namespace", "name"))),
        manifests=files.manifests,
        notes=files.notes,
        problems=(*decoded.problems, *unreadable),
        has_all_kinds=False,
    )
