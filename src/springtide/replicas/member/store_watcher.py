"""Dispatches store events to the controller's components, in order."""

import asyncio
from typing import Final, Never, assert_never

from msgspec.structs import replace

from springtide.replicas.engine.config import follows_workload
from springtide.replicas.engine.label_messages import StatusKnown, StatusLost
from springtide.replicas.engine.leadership import EligibilitySeen
from springtide.replicas.engine.losses import LossDetector
from springtide.replicas.engine.members import (
    find_duplicate,
    first_leader,
    live_boots,
    member_indexes,
    number_members,
    renumber_unavailable,
    track_unavailable,
)
from springtide.replicas.engine.protection import MemberLost, MembersSeen, RecordsSeen
from springtide.replicas.engine.recovery import OutageSource
from springtide.replicas.member import events
from springtide.replicas.member.context import MemberContext
from springtide.replicas.member.discoveries import DiscoveryRegistry
from springtide.replicas.member.election import DeterministicLock, MemberElector
from springtide.replicas.member.evaluation_inputs import EvaluationInputs
from springtide.replicas.member.index_allocator import IndexAllocator
from springtide.replicas.member.label_publisher import LabelPublisher
from springtide.replicas.member.leader import LeaderLoop
from springtide.replicas.member.metric_poller import MetricPoller
from springtide.replicas.model.behavior import ControllerMode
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
        labels: LabelPublisher,
        leader: LeaderLoop,
        elector: MemberElector,
        poller: MetricPoller,
        lock: DeterministicLock,
        inputs: EvaluationInputs,
        allocator: IndexAllocator,
        discoveries: DiscoveryRegistry,
    ) -> None:
        self._context = context
        self._labels = labels
        self._leader = leader
        self._elector = elector
        self._poller = poller
        self._lock = lock
        self._outages = inputs.outages
        self._coordinator = inputs.coordinator
        self._allocator = allocator
        self._discoveries = discoveries
        self._events: asyncio.Queue[StoreEvent] = asyncio.Queue(EVENTS_MAX)
        self._losses = LossDetector(context.boot)
        self._unread: set[type] = {MembersRead, RecordsRead}
        self._duplicate_boot = ""
        self._read_members: tuple[Member, ...] = ()
        self.all_members: tuple[Member, ...] = ()
        self.members: tuple[Member, ...] = ()
        self.leader = ""
        self.confirmed_ms: int | None = None
        self.outage_reason = ""

    async def watch(self) -> Never:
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
                await self._on_event(update)
                self._context.changed.set()
            if self._events.empty() and not self.outage_reason:
                await self._report_losses()

    def update_candidacy(self) -> None:
        """Update this member's eligibility and rank in the election."""
        plan, status = self._labels.state.plan, self._leader.status
        is_desired = status is None or plan.index is None or plan.index <= status.expect
        # A victim may lead: if the other pods fail, only a leader can return it to service.
        # Without an HPA, the same goes for a StatefulSet whose other pods are cut off from the store.
        settings = self._context.settings
        may_lead = (
            self._context.names_victims or settings.leader_scales or not settings.labels.is_led
        )
        is_eligible = (
            self._context.settings.is_enabled
            and not plan.is_stopping
            and not self._was_shut_down()
            and (is_desired or may_lead or self._are_desired_members_gone())
        )
        now_ms = self._context.clocks.monotonic_ms()
        self._elector.handle(
            EligibilitySeen(
                is_eligible=is_eligible, rank=self._rank(), now_ms=now_ms, cause="members"
            )
        )

    def _are_desired_members_gone(self) -> bool:
        """Return whether only members above the count are left to lead, as when the rest are Pending."""
        status = self._leader.status
        if status is None or not follows_workload(self._context.settings):
            return False
        indexes = member_indexes(self.members)
        candidates = [
            member for member in self.members if member.is_alive and not member.is_stopping
        ]
        return min((indexes[member.name] for member in candidates), default=0) > status.expect

    def _was_shut_down(self) -> bool:
        """Return whether an operator shut this member down and another can lead instead.

        Deterministic election ignores shutdowns, to agree with legacy members.
        """
        labels = self._labels.state
        if self._lock.is_in_use or labels.plan.shutdown_ms is None or labels.is_target:
            return False
        own = self._context.identity.name
        candidates = (
            member for member in self.members if member.is_alive and not member.is_stopping
        )
        return any(member.is_target and member.name != own for member in candidates)

    async def _on_event(self, update: StoreEvent) -> None:
        match update:
            case StoreUnavailable(why=why):
                self.outage_reason = why
                self._context.count_backend_error("follow", why)
                self._outages.record(OutageSource.STORE, is_unavailable=True)
                self._labels.handle(StatusLost(cause="store"))
            case Confirmed():
                self._on_confirmed()
                self._allocator.confirm()
            case StatusRead() | StatusDamaged():
                await self._on_status(update)
            case MembersRead(members=members):
                self._read_members, self._context.is_updating = members, update.is_updating
                self._context.pods = update.pods
                self._on_members()
                self._mark_read(MembersRead)
                await self._report_duplicate()
                await self._context.listeners.emit(events.MembersChanged(self.all_members))
            case RecordsRead(records=records):
                event = RecordsSeen(records=records, cause="store")
                self._suspect(self._labels.handle_protection(event))
                self._mark_read(RecordsRead)
            case LockRead(token=token, holder=holder):
                self.leader = holder
                self._elector.on_lock(token)
            case NumbersRead(holders=holders):
                self._allocator.on_holders(holders)
            case ValuesRead(values=values):
                self._discoveries.on_values(values)
            case _:
                assert_never(update)

    def _mark_read(self, kind: type) -> None:
        self._unread.discard(kind)
        if not self._unread:
            self._context.synced.set()

    def _on_confirmed(self) -> None:
        if self.outage_reason:
            self._pause_losses()
        self.outage_reason = ""
        self.confirmed_ms = self._context.clocks.now_ms()
        self._outages.record(OutageSource.STORE, is_unavailable=False)

    async def _on_status(self, update: StatusRead | StatusDamaged) -> None:
        self._on_confirmed()
        had_status = self._leader.status is not None
        await self._leader.on_status(update)
        status = self._leader.status
        if isinstance(update, StatusRead) and update.status is None:
            self._labels.handle(StatusLost(cause="deleted"))
            if had_status:
                self._pause_losses()
        elif status is not None and not self._is_deleted_victim():
            self._labels.handle(StatusKnown(status=status, cause="store"))
        self.update_candidacy()
        # The labels of a victim can arrive before the status that names it.
        if self._context.names_victims and self._own_members() != self.members:
            self._on_members()
            await self._context.listeners.emit(events.MembersChanged(self.all_members))

    def _is_deleted_victim(self) -> bool:
        """The next status omits a deleted pod, which would then serve again until its hook runs."""
        plan, boot = self._labels.state.plan, self._context.boot
        if plan.status is None or plan.name not in plan.status.victims or plan.is_stopping:
            return False
        return any(member.boot == boot and member.is_stopping for member in self.members)

    def _own_members(self) -> tuple[Member, ...]:
        target, status = self._context.settings.workload.name, self._leader.status
        members = tuple(member for member in self._read_members if member.target == target)
        if not self._context.names_victims:
            return members
        return number_members(members, () if status is None else set(status.victims))

    def _on_members(self) -> None:
        context, identity = self._context, self._context.identity
        before = self.members
        self.all_members, self.members = self._read_members, self._own_members()
        if context.names_victims:
            target = context.settings.workload.name
            others = [member for member in self._read_members if member.target != target]
            self.all_members = (*self.members, *others)
            context.unavailable_since_ms = renumber_unavailable(
                context.unavailable_since_ms, before, self.members
            )
        context.unavailable_since_ms = track_unavailable(
            context.unavailable_since_ms,
            self.members,
            now_ms=context.clocks.monotonic_ms(),
            # An observed application may have no ready check yet, and drain_all removes all labels.
            needs_labels=context.settings.knobs.mode is ControllerMode.ACTIVE,
            needs_ready_pod=context.settings.leader_scales,
        )
        self._poller.members = self.members
        self._coordinator.on_members(self.members)
        self._discoveries.on_members(self.members)
        self._allocator.on_members(self.members)
        first = first_leader(self.members)
        self._lock.is_first = first is not None and first.name == identity.name
        if self._lock.is_in_use:
            self.leader = "" if first is None else first.name
            self._elector.on_lock(ABSENT if self._lock.is_first else OTHER_LEADER_TOKEN)
        event = MembersSeen(live_boots=live_boots(self.members), cause="store")
        if context.boot in self._labels.protection.live_boots - event.live_boots:
            context.log("registration_lost", is_fault=True)
            self._pause_losses()
        self._suspect(self._labels.handle_protection(event))
        self.update_candidacy()

    async def _report_duplicate(self) -> None:
        duplicate = find_duplicate(self._labels.member(), self.members)
        if duplicate is not None and duplicate.boot != self._duplicate_boot:
            self._duplicate_boot = duplicate.boot
            await self._context.report(
                f"Another process has registered as {duplicate.name}, with this member's name or "
                "index. Stop one of the two, or give it a name and an index of its own."
            )

    def _suspect(self, commands: tuple[object, ...]) -> None:
        for command in commands:
            if isinstance(command, MemberLost):
                self._losses.suspect(command, now_ms=self._context.clocks.monotonic_ms())

    def _pause_losses(self) -> None:
        context = self._context
        self._losses.pause(
            now_ms=context.clocks.monotonic_ms(), lease_ms=context.settings.lease_ttl_ms
        )

    async def _report_losses(self) -> None:
        context = self._context
        for loss in self._losses.confirm(
            self._labels.protection, now_ms=context.clocks.monotonic_ms()
        ):
            await context.report(
                f"Index {loss.index} was lost and may hold state: {loss.record.member} did not "
                "drain."
            )
            await context.listeners.emit(events.MemberLost(index=loss.index, record=loss.record))

    def _rank(self) -> int:
        """Return the number of live members preferred as leader over this one."""

        def preference(member: Member) -> tuple[int, int, str]:
            return (member.index or 0, member.id, member.name)

        member = self._labels.member()
        if self._context.names_victims:
            member = replace(member, index=self._labels.state.plan.index)
        own = preference(member)
        candidates = (
            member for member in self.members if not member.is_stopping and member.is_alive
        )
        return sum(1 for member in candidates if preference(member) < own)


OTHER_LEADER_TOKEN: Final = -1
"""Placeholder token for another member's leadership in deterministic election."""
