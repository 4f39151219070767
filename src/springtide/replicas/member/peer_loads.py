"""The pods themselves as the source of loads, for a leader that sets the count."""

import asyncio
from collections.abc import Awaitable, Callable, Sequence
from decimal import Decimal
from typing import TypeAlias

from springtide.base.formatting import join_truncated
from springtide.replicas.engine.members import without_dead
from springtide.replicas.engine.poll_schedule import received_ago_ms_max
from springtide.replicas.engine.validity import (
    PartialTotal,
    PolicyValues,
    UnknownReason,
    UnknownValue,
)
from springtide.replicas.member.context import MemberContext
from springtide.replicas.member.label_publisher import LabelPublisher
from springtide.replicas.member.load_source import LoadReading
from springtide.replicas.model.member import Member
from springtide.replicas.model.policy import MetricPolicy
from springtide.replicas.wire.sidecar_api import LoadPage

ReadPeer: TypeAlias = Callable[[str], Awaitable[LoadPage | str]]
"""Returns the page of the sidecar at an address, or why there is none."""


class PeerLoads:
    """The sidecar sets `own_load` and `is_idle`, and the factory `read_peer`.

    A poll leaves three messages, which are empty while all is well. `fault` says which running
    sidecars gave no load, `absent` which pods have no running sidecar, and `hold` why no pod may go.
    """

    read_peer: ReadPeer

    def __init__(self, context: MemberContext, labels: LabelPublisher) -> None:
        self._context = context
        self._labels = labels
        self._last: dict[str, tuple[int, float]] = {}
        self._unheard_since_ms: dict[str, int] = {}
        self.own_load: Callable[[], float | None] = lambda: None
        self.is_idle: Callable[[], bool] = lambda: False
        labels.has_load = lambda: self.own_load() is not None
        self.fault = ""
        self.absent = ""
        self.hold = ""

    @property
    def total(self) -> float:
        return sum(load for _, load in self._last.values())

    def own_page(self) -> LoadPage:
        """A slow proxy can bring work after both labels have gone, so they do not prove enough."""
        labels = self._labels.state
        is_empty = not (labels.is_target or labels.is_ready) and self.is_idle()
        return LoadPage(boot=self._context.boot, load=self.own_load(), is_empty=is_empty)

    def describe(self, policy: MetricPolicy) -> str:
        return f"{policy.name} of each pod"

    async def read(self, policy: MetricPolicy, members: Sequence[Member]) -> LoadReading:
        await self.poll(members)
        # Rounded, so that the error of a sum of floats does not ask for one more pod.
        known = Decimal(f"{self.total:.12g}")
        values = PolicyValues(up=known, down=known)
        if missing := sum(_is_serving(one) and one.name not in self._last for one in members):
            why = self.fault or self.absent
            values = PolicyValues(
                up=known,
                down=UnknownValue(UnknownReason.COVERAGE, why),
                partial=PartialTotal(known=known, missing=missing),
            )
        return LoadReading(validate=lambda *_: values, totals=(known,))

    async def member_loads(
        self, policies: Sequence[MetricPolicy], members: Sequence[Member]
    ) -> dict[str, float]:
        del policies, members
        return {name: load for name, (_, load) in self._last.items()}

    async def poll(self, members: Sequence[Member]) -> dict[str, LoadPage]:
        """Ask every running sidecar, and return the pages that came."""
        asked = list(filter(_has_sidecar, members))
        results = await asyncio.gather(*map(self._read_page, asked))
        answers = {member.name: result for member, result in zip(asked, results, strict=True)}
        pages = {name: page for name, page in answers.items() if isinstance(page, LoadPage)}
        self._context.lost_pods.silent = frozenset(answers.keys() - pages.keys())
        # A pod that is going counts while it answers. On a lost node it would be silent for ever.
        staying = [member for member in members if not member.is_stopping]
        self._keep_loads(pages, members)
        self._describe_gaps({member.name: answers.get(member.name) for member in staying})
        self._hold_for([member for member in staying if member.name not in pages])
        return pages

    async def _read_page(self, member: Member) -> LoadPage | str:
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

    def _keep_loads(self, pages: dict[str, LoadPage], members: Sequence[Member]) -> None:
        """A recent load stands in for a lost answer, which would make its pod count as full."""
        now_ms = self._context.clocks.monotonic_ms()
        oldest_ms = now_ms - received_ago_ms_max(self._context.settings.pull)
        before, self._last = self._last, {}
        # A server whose engine has died shows its last requests for ever.
        for member in without_dead(members, self._context.down_indexes()):
            page, last = pages.get(member.name), before.get(member.name)
            if page is not None and page.load is not None:
                self._last[member.name] = (now_ms, page.load)
            elif last is not None and last[0] > oldest_ms and not member.is_stopping:
                self._last[member.name] = last

    def _hold_for(self, unheard: list[Member]) -> None:
        """A pod is still ready for a minute after its node has died, and must not be the one kept."""
        now_ms = self._context.clocks.monotonic_ms()
        self._unheard_since_ms = {
            member.name: self._unheard_since_ms.get(member.name, now_ms)
            for member in unheard
            if member.is_pod_ready
        }
        oldest_ms = now_ms - self._context.settings.unavailable_timeout_ms
        names = [name for name, since_ms in self._unheard_since_ms.items() if since_ms > oldest_ms]
        self.hold = ""
        if names:
            self.hold = (
                f"No sidecar answers in {join_truncated(names)}; scale-down waits up to "
                "unavailableTimeout."
            )

    def _describe_gaps(self, answers: dict[str, LoadPage | str | None]) -> None:
        absent = [name for name, page in answers.items() if page is None]
        silent = [name for name, page in answers.items() if isinstance(page, str)]
        unknown = [n for n, p in answers.items() if isinstance(p, LoadPage) and p.load is None]
        self.absent = f"No sidecar runs in {join_truncated(absent)}." if absent else ""
        self.fault = ""
        if silent:
            self.fault = (
                f"{self._context.identity.name} cannot reach {join_truncated(silent)} "
                f"({answers[silent[0]]}), so the count may not fit the load. Check their nodes, and "
                "that no NetworkPolicy or mesh closes the sidecar's port. Delete a pod that hangs."
            )
        elif unknown:
            self.fault = (
                f"The load of {join_truncated(unknown)} is unknown, so the count may not fit the "
                "load. Run springtide replicas status in that sidecar for the cause. Delete a pod "
                "whose server hangs."
            )


def _has_sidecar(member: Member) -> bool:
    has_process = member.is_alive or member.is_stopping
    return has_process and member.started_ms > 0 and bool(member.address)


def _is_serving(member: Member) -> bool:
    """A pod without a member, as in the sidecar's first rollout, serves without a label."""
    is_selected = member.is_target or member.started_ms == 0
    return is_selected and member.is_pod_ready and not member.is_stopping
