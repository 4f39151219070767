"""The members as a source of metrics, in place of Prometheus."""

import asyncio
from collections.abc import Awaitable, Callable
from decimal import Decimal
from typing import TypeAlias

from springtide.base.formatting import join_truncated
from springtide.replicas.engine.members import without_dead
from springtide.replicas.engine.poll_schedule import received_ago_ms_max
from springtide.replicas.engine.queries import ROW_LABEL
from springtide.replicas.member.context import MemberContext
from springtide.replicas.member.label_publisher import LabelPublisher
from springtide.replicas.model.member import Member
from springtide.replicas.model.query_result import QuerySucceeded, TimedSample, TimeSeries
from springtide.replicas.wire.sidecar_api import LoadPage

ReadPeer: TypeAlias = Callable[[str], Awaitable[LoadPage | str]]
"""Returns the page of the sidecar at an address, or why there is none."""


class PeerLoads:
    """The sidecar sets `own_load` and `is_idle`, and the factory `read_peer`.

    After a poll, `fault` says which running sidecars gave no load, and `absent` which pods have no
    running sidecar. Both are empty if the total is complete.
    """

    read_peer: ReadPeer

    def __init__(
        self,
        context: MemberContext,
        labels: LabelPublisher,
        members: Callable[[], tuple[Member, ...]],
    ) -> None:
        self._context = context
        self._labels = labels
        self._members = members
        self._last: dict[str, tuple[int, float]] = {}
        self.own_load: Callable[[], float | None] = lambda: None
        self.is_idle: Callable[[], bool] = lambda: False
        self.fault = ""
        self.absent = ""

    @property
    def total(self) -> float:
        return sum(load for _, load in self._last.values())

    def own_page(self) -> LoadPage:
        """A slow proxy can bring work after both labels have gone, so they do not prove enough."""
        labels = self._labels.state
        is_empty = not (labels.is_target or labels.is_ready) and self.is_idle()
        return LoadPage(boot=self._context.boot, load=self.own_load(), is_empty=is_empty)

    async def answer(self, text: str) -> QuerySucceeded:
        """Answer the policy's two queries: for the total, and then for each member's part."""
        if ROW_LABEL not in text:
            parts = (self._series({"pod": name}, load) for name, (_, load) in self._last.items())
            return QuerySucceeded(series=tuple(parts))
        await self.poll()
        is_complete = all(member.name in self._last for member in self._required())
        missing = "" if is_complete else self.fault or self.absent or "A pod has just started."
        return QuerySucceeded(series=(self._series({}, self.total),), missing=missing)

    async def poll(self) -> dict[str, LoadPage]:
        """Ask every running sidecar, and return the pages that came."""
        required, members = self._required(), list(filter(_has_sidecar, self._members()))
        results = await asyncio.gather(*map(self._read, members))
        answers = {member.name: result for member, result in zip(members, results, strict=True)}
        pages = {name: page for name, page in answers.items() if isinstance(page, LoadPage)}
        self._keep_loads(pages, required)
        self._describe_gaps({member.name: answers.get(member.name) for member in required})
        return pages

    def _required(self) -> list[Member]:
        """A pod that is going counts while it answers. On a lost node it would be silent for ever."""
        members = without_dead(self._members(), self._context.down_indexes())
        return [member for member in members if not member.is_stopping]

    async def _read(self, member: Member) -> LoadPage | str:
        if member.boot == self._context.boot:
            return self.own_page()
        timeout_s = self._context.settings.pull.timeout_ms / 1000
        try:
            async with asyncio.timeout(timeout_s):
                page = await self.read_peer(member.address)
        except TimeoutError:
            return f"no response within {timeout_s:g} s"
        # A pod of any workload may have been given the address since.
        is_other = isinstance(page, LoadPage) and page.boot != member.boot
        return "another process answers" if is_other else page

    def _keep_loads(self, pages: dict[str, LoadPage], required: list[Member]) -> None:
        """An unknown load restarts the scale-down window, so one lost answer must not cause it."""
        now_ms = self._context.clocks.monotonic_ms()
        oldest_ms = now_ms - received_ago_ms_max(self._context.settings.pull)
        names = {member.name for member in required}
        self._last = {
            name: last for name, last in self._last.items() if name in names and last[0] > oldest_ms
        }
        for name, page in pages.items():
            if page.load is not None:
                self._last[name] = (now_ms, page.load)

    def _describe_gaps(self, answers: dict[str, LoadPage | str | None]) -> None:
        absent = [name for name, page in answers.items() if page is None]
        silent = [name for name, page in answers.items() if isinstance(page, str)]
        unknown = [n for n, p in answers.items() if isinstance(p, LoadPage) and p.load is None]
        self.absent = f"No sidecar runs in {join_truncated(absent)}." if absent else ""
        self.fault = ""
        if silent:
            self.fault = (
                f"{self._context.identity.name} cannot reach {join_truncated(silent)} "
                f"({answers[silent[0]]}), so the count does not fall, and may be too low. Check "
                "their nodes, and that no NetworkPolicy or mesh closes the sidecar's port."
            )
        elif unknown:
            self.fault = (
                f"The load of {join_truncated(unknown)} is unknown, so the count does not fall, and "
                "may be too low. Run springtide replicas status in that sidecar for the cause."
            )

    def _series(self, labels: dict[str, str], value: float) -> TimeSeries:
        # Rounded, so that the error of a sum of floats does not ask for one more pod.
        sample = TimedSample(self._context.clocks.now_ms(), Decimal(f"{value:.12g}"))
        return TimeSeries(labels, (sample,))


def _has_sidecar(member: Member) -> bool:
    has_process = member.is_alive or member.is_stopping
    return has_process and member.started_ms > 0 and bool(member.address)
