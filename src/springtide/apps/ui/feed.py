"""Streams the reports to browsers as server-sent events, and simulates what their views need."""

import asyncio
from collections import Counter
from collections.abc import AsyncIterator, Awaitable, Callable, Collection
from contextlib import suppress
from math import inf
from typing import Final, Never

import msgspec
from msgspec.structs import replace

from springtide.apps.ui.advice import CountedUsage
from springtide.apps.ui.reports import (
    SECTIONS,
    SIMULATED,
    PageStatus,
    ReportBuilder,
    Reports,
    Sections,
    derive,
    encode_sections,
)
from springtide.apps.why.wait import pacing
from springtide.base.errors import SpringtideError
from springtide.edge.json_log import Log, log_exception
from springtide.wire.documents import DecodedInput
from springtide.wire.source import InputSource

HEARTBEAT_S: Final = 5.0
"""The page treats a longer silence as a lost connection."""
ANSWER_AGE_S: Final = 60.0
"""Answers count in minutes."""


class NotReadError(SpringtideError):
    """A question came before the first state of the cluster."""


class ReportFeed:
    """Holds the latest reports. A slow browser skips versions, so nothing queues up.

    `read_with` returns the latest input as a command would read it with one more file.
    """

    def __init__(
        self,
        builder: ReportBuilder,
        status: PageStatus,
        read_with: Callable[[InputSource], Awaitable[DecodedInput]],
    ) -> None:
        self.builder = builder
        self._read_with = read_with
        self._status = status
        self._decoded = DecodedInput()
        self._reports: Reports = {}
        self._encoded: dict[str, tuple[object, msgspec.Raw]] = {}
        # The version of the input, and that on which each simulation last ran.
        self._version = 0
        self._simulated: dict[str, int] = {}
        self._costs_s: dict[str, float] = {}
        self._errors: dict[str, str] = {}
        self._wanted = Counter[str]()
        self._changed, self._has_work = asyncio.Event(), asyncio.Event()
        self._subscribed = asyncio.Event()
        self._answer_lock = asyncio.Lock()
        self._is_closed = False
        self._browsers = 0
        self._aged_s = inf

    @property
    def has_browser(self) -> bool:
        return self._browsers > 0

    @property
    def has_aged(self) -> bool:
        """Return whether time alone has outdated the simulations."""
        return self.builder.wall_clock.unix_s() >= self._aged_s

    def update(
        self, decoded: DecodedInput, counts: Reports, *, read_s: float, is_new: bool
    ) -> None:
        """Publish the counts of a state. If it `is_new`, the simulations are out of date."""
        self._decoded = decoded
        self._status = replace(self._status, read_s=read_s, present_s=counts["presentS"])
        if is_new:
            self._version, self._aged_s = self._version + 1, inf
        self._has_work.set()
        self._publish(counts)

    def set_stale(self, reason: str) -> None:
        """Say why the data may be out of date, or with '' that it is current."""
        if reason != self._status.stale:
            self._status = replace(self._status, stale=reason)
            self._notify()

    async def events(self, names: Collection[str] = SECTIONS) -> AsyncIterator[bytes]:
        """Yield these sections, then those that change, until `close`."""
        needed = {simulation for name in names for simulation in SECTIONS[name]}
        self._wanted.update(needed)
        self._browsers += 1
        self._has_work.set()
        self._subscribed.set()
        sent: Sections = {}
        try:
            while not self._is_closed:
                changed = self._changed
                sections = {name: self._section(name) for name in names if name in self._reports}
                if "ages" in names and self._reports:
                    sections |= encode_sections(ages=self._ages())
                sections |= encode_sections(status=self._status_of(needed))
                update = {name: data for name, data in sections.items() if sent.get(name) != data}
                sent |= update
                yield b"data: %b\n\n" % msgspec.json.encode(update)
                with suppress(TimeoutError):
                    async with asyncio.timeout(HEARTBEAT_S):
                        await changed.wait()
        finally:
            self._wanted.subtract(needed)
            self._browsers -= 1

    def close(self) -> None:
        """End all event streams."""
        self._is_closed = True
        self._changed.set()

    async def answer[T](
        self, compute: Callable[[DecodedInput], T], manifest: InputSource | None = None
    ) -> T:
        """Run a function of the latest input, with any manifest, in a thread, one at a time."""
        if not self._reports:
            raise NotReadError("The cluster has not been read yet. Ask again in a moment.")
        async with self._answer_lock:
            decoded = self._decoded
            if manifest is not None:
                decoded = await self._read_with(manifest)
                decoded = await asyncio.to_thread(self.builder.with_groups, decoded)
            return await asyncio.to_thread(compute, decoded)

    async def simulate(self, log: Log) -> Never:
        """Keep the simulations current that a browser needs."""
        now_s = asyncio.get_running_loop().time
        while True:
            await self._has_work.wait()
            self._has_work.clear()
            if not self._outdated(self._version):
                continue
            # One round uses one input, so that its reports agree however fast the cluster changes.
            started_s, version, counted = now_s(), self._version, self._reports["counted"]
            decoded = self._decoded
            while outdated := self._outdated(version):
                await self._run(outdated[0], decoded, counted, version, log)
            self._subscribed.clear()
            if version == self._version:
                self._aged_s = self._next_round_s()
            if version != self._version:
                # A cluster that changes faster than this gets half of the time.
                with suppress(TimeoutError):
                    async with asyncio.timeout(now_s() - started_s):
                        await self._subscribed.wait()

    async def _run(
        self, name: str, decoded: DecodedInput, counted: CountedUsage, version: int, log: Log
    ) -> None:
        reports, now_s = {}, asyncio.get_running_loop().time
        started_s = now_s()
        try:
            reports[name] = await asyncio.to_thread(self.builder.simulate, name, decoded, counted)
            self._errors.pop(name, None)
        except Exception as error:  # noqa: BLE001 - the next change may repair the cause
            log_exception(log, "reports", error)
            self._errors[name] = f"The report '{name}' could not be computed: {error}"
        self._simulated[name], self._costs_s[name] = version, now_s() - started_s
        self._publish(reports)

    def _next_round_s(self) -> float:
        """Return when a step becomes overdue, or else when the answers' ages and events are old."""
        verdicts, now_s = self._reports.get("verdicts"), self.builder.wall_clock.unix_s()
        cost_s = sum(seconds for name, seconds in self._costs_s.items() if self._wanted[name])
        is_current = (
            self._simulated.get("verdicts") == self._version and "verdicts" not in self._errors
        )
        if not (verdicts and is_current and verdicts.has_answers):
            return now_s + max(pacing.RECHECK_S, pacing.OWN_RATIO * cost_s)
        soonest_s = now_s + pacing.RATIO_MIN * cost_s
        latest_s = now_s + max(ANSWER_AGE_S, pacing.OWN_RATIO * cost_s)
        return float(min(max(verdicts.due_s, soonest_s), latest_s))

    def _outdated(self, version: int) -> list[str]:
        return [
            name
            for name in SIMULATED
            if self._wanted[name] and self._simulated.get(name, 0) < version
        ]

    def _status_of(self, needed: Collection[str]) -> PageStatus:
        errors = (
            self._errors[name] for name in SIMULATED if name in needed and name in self._errors
        )
        return replace(
            self._status,
            stale=self._status.stale or next(errors, ""),
            updating=tuple(name for name in self._outdated(self._version) if name in needed),
        )

    def _ages(self) -> dict[str, str]:
        # A file's jobs do not age. A cluster's do, even while nothing is counted again.
        now_s = self._status.present_s
        if self._status.is_live:
            now_s = self.builder.wall_clock.unix_s()
        return self.builder.ages(self._reports["waiting"], now_s)

    def _section(self, name: str) -> msgspec.Raw:
        report = self._reports[name]
        if name not in self._encoded or self._encoded[name][0] is not report:
            self._encoded[name] = report, encode_sections(report=report)["report"]
        return self._encoded[name][1]

    def _publish(self, reports: Reports) -> None:
        self._reports |= reports
        self._reports |= derive(self._reports)
        self._notify()

    def _notify(self) -> None:
        self._changed.set()
        self._changed = asyncio.Event()
