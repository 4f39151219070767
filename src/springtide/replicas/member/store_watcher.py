"""Dispatches store events to the controller's components, in order."""

import asyncio
from typing import Final, Never, assert_never

from springtide.replicas.engine.label_messages import StatusKnown, StatusLost
from springtide.replicas.engine.leadership import EligibilitySeen
from springtide.replicas.engine.losses import LossDetector
from springtide.replicas.engine.members import first_leader, live_boots
from springtide.replicas.engine.protection import MemberLost, MembersSeen, RecordsSeen
from springtide.replicas.engine.recovery import OutageSource
from springtide.replicas.member import events
from springtide.replicas.member.context import MemberContext
from springtide.replicas.member.discoveries import DiscoveryRegistry
from springtide.replicas.member.election import DeterministicLock, MemberElector
from springtide.replicas.member.evaluation_inputs import OutageTracker
from springtide.replicas.member.index_allocator import IndexAllocator
from springtide.replicas.member.label_publisher import LabelPublisher
from springtide.replicas.member.leader import LeaderLoop
from springtide.replicas.member.metric_poller import MetricPoller
from springtide.replicas.model.member import Member
from springtide.replicas.store import (
    ABSENT,
    Confirmed,
    LockRead,
    MembersRead,
    NumbersRead,
    RecordsRead,
    StatusDamaged,
    StatusRead,
    StoreEvent,
    StoreUnavailable,
    ValuesRead,
)

EVENTS_MAX: Final = 100_000
"""Queue limit; a store emits at most a few dozen events per second."""
LOSS_POLL_S: Final = 0.25


class StoreWatcher:
    def __init__(
        self,
        context: MemberContext,
        *,
        labelling: LabelPublisher,
        leading: LeaderLoop,
        electing: MemberElector,
        pulls: MetricPoller,
        order: DeterministicLock,
        recovering: OutageTracker,
        numbering: IndexAllocator,
        discoveries: DiscoveryRegistry,
    ) -> None:
        self._context = context
        self._labels = labelling
        self._leader = leading
        self._elector = electing
        self._poller = pulls
        self._order = order
        self._outages = recovering
        self._indexing = numbering
        self._discoveries = discoveries
        self._events: asyncio.Queue[StoreEvent] = asyncio.Queue(EVENTS_MAX)
        self._losses = LossDetector(context.boot)
        self.everybody: tuple[Member, ...] = ()
        self.members: tuple[Member, ...] = ()
        self.leader = ""
        self.confirmed_ms: int | None = None
        self.away_why = ""

    async def follow(self) -> Never:
        """Queue store events until cancelled."""
        await self._context.store.follow(self._events.put_nowait)

    async def run(self) -> Never:
        """Process queued events until cancelled."""
        while True:
            try:
                async with asyncio.timeout(LOSS_POLL_S if self._losses.has_suspects else None):
                    update = await self._events.get()
            except TimeoutError:
                pass
            else:
                await self._take(update)
                self._context.stirred.set()
            if self._events.empty() and not self.away_why:
                await self._report_losses()

    def stand(self) -> None:
        """Update this member's eligibility and rank in the election."""
        plan, status = self._labels.state.plan, self._leader.status
        is_desired = status is None or plan.index is None or plan.index <= status.expect
        is_eligible = (
            self._context.settings.is_enabled
            and not plan.is_stopping
            and not self._was_shut_down()
            and (is_desired or not self._context.settings.labels.is_led)
        )
        now_ms = self._context.times.steady_ms()
        self._elector.tell(
            EligibilitySeen(
                is_eligible=is_eligible, place=self._place(), now_ms=now_ms, cause="members"
            )
        )

    def _was_shut_down(self) -> bool:
        """Return whether an operator shut this member down and another can lead instead.

        Deterministic election ignores shutdowns, to agree with legacy members.
        """
        labels = self._labels.state
        if self._order.is_in_use or labels.plan.shutdown_ms is None or labels.is_target:
            return False
        own = self._context.identity.name
        candidates = (each for each in self.members if each.is_alive and not each.is_stopping)
        return any(each.is_target and each.name != own for each in candidates)

    async def _take(self, update: StoreEvent) -> None:
        match update:
            case StoreUnavailable(why=why):
                self.away_why = why
                self._context.count_backend_error("follow", why)
                self._outages.note(OutageSource.STORE, is_away=True)
                self._labels.tell(StatusLost(cause="store"))
            case Confirmed():
                self._confirmed()
                self._indexing.confirm()
            case StatusRead() | StatusDamaged():
                await self._take_status(update)
            case MembersRead(members=members):
                await self._take_members(members)
            case RecordsRead(records=records):
                event = RecordsSeen(records=records, cause="store")
                self._suspect(self._labels.tell_records(event))
            case LockRead(token=token, holder=holder):
                self.leader = holder
                self._elector.see_lock(token)
            case NumbersRead(holders=holders):
                self._indexing.see_numbers(holders)
            case ValuesRead(values=values):
                self._discoveries.see(values)
            case _:
                assert_never(update)

    def _confirmed(self) -> None:
        if self.away_why:
            self._pause_losses()
        self.away_why = ""
        self.confirmed_ms = self._context.times.now_ms()
        self._outages.note(OutageSource.STORE, is_away=False)

    async def _take_status(self, update: StatusRead | StatusDamaged) -> None:
        self._confirmed()
        had_status = self._leader.status is not None
        await self._leader.see(update)
        status = self._leader.status
        if isinstance(update, StatusRead) and update.status is None:
            self._labels.tell(StatusLost(cause="deleted"))
            if had_status:
                self._pause_losses()
        elif status is not None:
            self._labels.tell(StatusKnown(status=status, cause="store"))
        self.stand()

    async def _take_members(self, all_members: tuple[Member, ...]) -> None:
        context, identity = self._context, self._context.identity
        target = context.settings.workload.name
        self.everybody = all_members
        self.members = tuple(each for each in all_members if each.target == target)
        self._poller.members = self.members
        self._discoveries.see_members(self.members)
        self._indexing.see_members(self.members)
        first = first_leader(self.members)
        self._order.is_ours = first is not None and first.name == identity.name
        if self._order.is_in_use:
            self.leader = "" if first is None else first.name
            self._elector.see_lock(ABSENT if self._order.is_ours else OTHER_LEADER_TOKEN)
        seen = MembersSeen(living=live_boots(self.members), cause="store")
        if context.boot in self._labels.protection.living - seen.living:
            context.log("registration_lost", is_fault=True)
            self._pause_losses()
        self._suspect(self._labels.tell_records(seen))
        self.stand()
        await context.listeners.tell(events.MembersChanged(all_members))

    def _suspect(self, commands: tuple[object, ...]) -> None:
        for command in commands:
            if isinstance(command, MemberLost):
                self._losses.suspect(command, now_ms=self._context.times.steady_ms())

    def _pause_losses(self) -> None:
        context = self._context
        self._losses.pause(now_ms=context.times.steady_ms(), lease_ms=context.settings.lease_ttl_ms)

    async def _report_losses(self) -> None:
        context = self._context
        for loss in self._losses.confirm(self._labels.protection, now_ms=context.times.steady_ms()):
            await context.complain(
                f"Index {loss.index} was lost and may hold state: {loss.record.member} did not "
                "drain."
            )
            await context.listeners.tell(events.MemberLost(index=loss.index, record=loss.record))

    def _place(self) -> int:
        """Return the number of live members preferred as leader over this one."""

        def order(member: Member) -> tuple[int, int, str]:
            return (member.index or 0, member.id, member.name)

        mine = order(self._labels.member())
        candidates = (each for each in self.members if not each.is_stopping and each.is_alive)
        return sum(1 for each in candidates if order(each) < mine)


OTHER_LEADER_TOKEN: Final = -1
"""Placeholder token for another member's leadership in deterministic election."""
