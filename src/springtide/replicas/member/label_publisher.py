"""Runs the label state machine every second and on each event.

The protection record is written first, then the labels, and then the application is notified. While
the store is unavailable a member can lose labels but not gain them.
"""

import asyncio
from collections import deque
from collections.abc import Awaitable, Callable
from functools import partial
from typing import Final, Never, assert_never

from springtide.base.backoff import backoff_delays
from springtide.replicas.engine import labels, protection
from springtide.replicas.engine.config import label_rules
from springtide.replicas.engine.gates import LabelPlan, LabelRules, should_serve
from springtide.replicas.engine.label_messages import (
    CheckResult,
    ChecksPolled,
    Command,
    Drained,
    Event,
    NotifyReady,
    NotifyTarget,
    Protect,
    PublishLabels,
    WarnUnprotected,
)
from springtide.replicas.engine.labels import LabelState
from springtide.replicas.engine.protection import ProtectionState
from springtide.replicas.member import events
from springtide.replicas.member.context import MemberContext
from springtide.replicas.model.member import READY_LABEL, TARGET_LABEL, Member, ProtectionRecord
from springtide.replicas.store import StoreDeniedError, StoreFault

POLL_S: Final = 1.0
POLL_STOPPING_S: Final = 0.1
RETRY_S_MIN: Final = 0.2
RETRY_S_MAX: Final = 5.0
LEAVING_S_MAX: Final = 10.0
"""How long a store outage may delay notifying the application of a lost label."""
STEPS_PER_WAKEUP_MAX: Final = 8
UNPROTECTED: Final = (
    "No stateful check is set, so this member stops serving even if it holds state. Set one with "
    "set_stateful_check."
)
UNPUBLISHED: Final = (
    "A change could not be written to the store; the application is notified anyway. Peers will "
    "see it when the store recovers."
)


class LabelPublisher:
    def __init__(self, context: MemberContext) -> None:
        self._context = context
        self.state = LabelState(
            plan=LabelPlan(
                booted_ms=context.booted_ms,
                name=context.identity.name,
                index=context.identity.index,
            )
        )
        self.protection = ProtectionState()
        self._pending: deque[Command] = deque()
        self._wakeup = asyncio.Event()
        self._has_index = asyncio.Event()
        self._has_declared_state = False
        self._published = (False, False)
        self._has_target = False
        self._has_ready = False
        self.has_served = False
        self._may_hold_state = True
        self._is_failing = False
        self._unready_ms = context.clocks.monotonic_ms()
        self.on_change: Callable[[], object] = _noop
        """Called after a label changes and before the application is notified."""
        self.has_load: Callable[[], bool] = lambda: True
        """Whether the sidecar can read its server's load."""
        self.is_idle = True
        """Whether no commands are pending."""

    @property
    def is_target(self) -> bool:
        """Becomes true once published, and false immediately."""
        return self.state.is_target and self._has_target

    @property
    def is_ready(self) -> bool:
        """Becomes true once recorded and published, and false immediately."""
        return self.state.is_ready and self._has_ready

    @property
    def is_starting(self) -> bool:
        """Whether this member has never been Ready, and is or may be meant to serve."""
        if self.has_served:
            return False
        return self.state.plan.index is None or should_serve(self._rules(), self.state.plan)

    def _rules(self) -> LabelRules:
        return label_rules(self._context.settings, has_ordinals=self._context.identity.has_ordinal)

    def handle(self, event: Event) -> None:
        """Apply an event and wake the loop."""
        before = self.state
        self.state, commands = labels.step(self._rules(), self.state, event)
        if self.state != before:
            self._context.changed.set()
        if self.state.plan.index is not None:
            self._has_index.set()
        if self.state.is_ready:
            # From now on, the label says whether there is state.
            self._may_hold_state = False
        if before.is_ready and not self.state.is_ready:
            self._unready_ms = self._context.clocks.monotonic_ms()
        self._pending.extend(commands)
        self.is_idle = self.is_idle and not self._pending
        self._wakeup.set()

    def unready_ms(self) -> int | None:
        """Return how long this member has not been Ready, or None if it is."""
        if self.state.is_ready:
            return None
        return self._context.clocks.monotonic_ms() - self._unready_ms

    def handle_protection(self, event: protection.Event) -> tuple[protection.Command, ...]:
        """Apply a protection event and return its commands."""
        self.protection, commands = protection.step(self.protection, event)
        index = self.state.protected_index
        if isinstance(event, protection.RecordsSeen) and index is not None:
            self._restore_record(index)
        return commands

    def _restore_record(self, index: int) -> None:
        """Rewrite this member's record if the store lost it."""
        if index not in self.protection.records and Protect(index) not in self._pending:
            self._pending.append(Protect(index))
            self.is_idle = False
            self._wakeup.set()

    def member(self) -> Member:
        """Return the registration to publish."""
        context, identity = self._context, self._context.identity
        return Member(
            id=identity.id,
            name=identity.name,
            has_ordinal=identity.has_ordinal,
            started_ms=context.booted_ms,
            is_stopping=self.state.plan.is_stopping,
            index=self.state.plan.index if context.is_allocated else identity.index,
            boot=context.boot,
            service=identity.service,
            target=context.settings.workload.name,
            address=identity.address,
            is_target=self.state.is_target,
            is_ready=self.state.is_ready,
            labels=identity.labels,
            follows_victims=context.names_victims,
            may_hold_state=context.names_victims and self._may_hold_state,
            is_failing=self._is_failing,
        )

    async def run(self) -> Never:
        while True:
            await self._wait_until_due()
            for _ in range(STEPS_PER_WAKEUP_MAX):
                await self._perform_all()
                if not await self._poll():
                    break
            self.is_idle = not self._pending

    async def _wait_until_due(self) -> None:
        wait_s = POLL_STOPPING_S if self.state.plan.is_stopping else self._wait_s()
        try:
            async with asyncio.timeout(wait_s):
                await self._wakeup.wait()
        except TimeoutError:
            pass
        self._wakeup.clear()

    def _wait_s(self) -> float:
        """Return the delay until the next poll or round deadline."""
        status = self.state.plan.status
        if status is None:
            return POLL_S
        now_ms = self._context.clocks.now_ms()
        times = (status.start_ms, status.end_ms, status.scaling_ms)
        return min([POLL_S, *((at_ms - now_ms) / 1000 for at_ms in times if at_ms > now_ms)])

    async def _poll(self) -> bool:
        """Run the relevant checks; return whether commands are pending."""
        checks, state = self._context.checks, self.state
        ready = CheckResult.ABSENT
        # A stopping member never becomes Ready again, and its application may have exited.
        if not state.is_ready and not state.plan.is_stopping and checks.has_ready:
            ready = await checks.ready()
        stateful = CheckResult.ABSENT
        if state.is_ready and not state.is_target and checks.has_stateful:
            stateful = await checks.stateful()
        earlier = await self._check_earlier_state()
        await self._publish_failure(ready, claims_state=CheckResult.YES in {stateful, earlier})
        while checks.unreported:
            await self._context.report(checks.unreported.pop(0))
        now_ms = self._context.clocks.now_ms()
        self.handle(ChecksPolled(now_ms=now_ms, cause="look", ready=ready, stateful=stateful))
        self._wakeup.clear()
        return bool(self._pending)

    async def _check_earlier_state(self) -> CheckResult:
        """A victim that restarts is never Ready again, but its application may still have sessions."""
        context, plan = self._context, self.state.plan
        is_victim = plan.status is not None and plan.name in plan.status.victims
        result = CheckResult.ABSENT
        if not (is_victim and self._may_hold_state and context.synced.is_set()):
            return result
        if context.checks.has_stateful:
            result = await context.checks.stateful()
        # An application that never started cannot respond, and without a record it never served.
        has_record = any(record.member == plan.name for record in self.protection.records.values())
        if result is CheckResult.YES or (result is CheckResult.UNKNOWN and has_record):
            return result
        self._may_hold_state = False
        await self.register()
        return result

    async def _publish_failure(self, ready: CheckResult, *, claims_state: bool) -> None:
        """Tell the peers whether a scale-down would wait for this member in vain."""
        state = self.state
        if state.is_ready:
            is_failing = not state.plan.is_available and not state.is_target
        else:
            # A member that is meant to serve may still be loading.
            is_surplus = not should_serve(self._rules(), state.plan)
            is_failing = is_surplus and ready in {CheckResult.NO, CheckResult.UNKNOWN}
        if self._context.settings.has_only_requests:
            # A gauge claims no state: it keeps its last value when the engine behind it dies.
            # Without a health check, a server that hangs shows only in that the gauge is not read.
            is_failing = is_failing or (state.is_ready and not self.has_load())
        elif claims_state:
            is_failing = False
        if is_failing != self._is_failing:
            self._is_failing = is_failing
            await self.register()

    async def _perform_all(self) -> None:
        while self._pending:
            await self._perform(self._pending[0])
            self._pending.popleft()

    async def _perform(self, command: Command) -> None:
        notify = self._context.listeners.emit
        match command:
            case Protect(index=index):
                await self._protect(index)
            case Drained(index=index):
                await self._delete_record(index)
            case PublishLabels():
                await self._publish(command)
            case NotifyTarget(is_target=is_target):
                self._has_target = is_target
                self._count(TARGET_LABEL, is_on=is_target)
                self.on_change()
                await notify(events.TargetChanged(is_target=is_target))
            case NotifyReady(is_ready=is_ready):
                self._has_ready = is_ready
                self.has_served = self.has_served or is_ready
                self._count(READY_LABEL, is_on=is_ready)
                self.on_change()
                await notify(events.ReadyChanged(is_ready=is_ready))
            case WarnUnprotected():
                await self._context.report(UNPROTECTED)
            case _:
                assert_never(command)

    def _count(self, label: str, *, is_on: bool) -> None:
        value = "1" if is_on else "0"
        self._context.count_transition(label, value)
        self._context.log("label", label=label, value=value)

    async def _publish(self, command: PublishLabels) -> None:
        """Publish both labels. A gain is retried indefinitely, a loss for a limited time."""
        was_target, was_ready = self._published
        self._published = (command.is_target, command.is_ready)
        is_loss = was_target > command.is_target or was_ready > command.is_ready
        await self._retry("join", self._join, retries_forever=not is_loss)

    async def _join(self) -> None:
        await self._context.store.join(self.member())

    async def _retry(
        self,
        operation: str,
        attempt: Callable[[], Awaitable[None]],
        *,
        retries_forever: bool = True,
    ) -> None:
        """Retry a store operation; give up after LEAVING_S_MAX if leaving or a label is lost."""
        clock = self._context.clocks.clock
        started_s = clock.monotonic_s()
        delays_s = backoff_delays(RETRY_S_MIN, RETRY_S_MAX)
        while True:
            try:
                return await attempt()
            except StoreFault as error:
                self._context.count_backend_error(operation, str(error))
            plan = self.state.plan
            may_give_up = not retries_forever or plan.is_stopping or plan.is_withdrawn
            if may_give_up and clock.monotonic_s() - started_s > LEAVING_S_MAX:
                return await self._context.report(UNPUBLISHED)
            await asyncio.sleep(next(delays_s))

    async def _protect(self, index: int) -> None:
        """Write the protection record. A restarted member takes over its previous one."""
        if self.state.protected_index != index:
            return
        record = self._own_record()
        existing = self.protection.records.get(index)
        event: protection.Event = protection.BecameReady(index=index, record=record, cause="ready")
        if existing is not None and existing.member == record.member:
            event = protection.Recovered(
                index=index, record=record, holds_state=True, cause="ready"
            )
        await self._write_records(self.handle_protection(event))

    def _own_record(self) -> ProtectionRecord:
        context = self._context
        return ProtectionRecord(
            member=context.identity.name, boot=context.boot, at_ms=context.clocks.now_ms()
        )

    async def _delete_record(self, index: int) -> None:
        event = protection.DrainedFully(index=index, boot=self._context.boot, cause="drained")
        await self._write_records(self.handle_protection(event))
        self._context.count_exit("drained")

    async def register(self) -> None:
        """Publish the registration. After a failure, the store retries when it recovers."""
        try:
            async with asyncio.timeout(LEAVING_S_MAX):
                await self._join()
        except (StoreFault, TimeoutError) as error:
            self._context.count_backend_error("join", str(error))

    async def declare_recovered(self, *, holds_state: bool) -> None:
        """Take over or delete the record of this member's index, and wait until that is stored."""
        context = self._context
        while (index := self.state.plan.index) is None:
            self._has_index.clear()
            await context.wait_for(self._has_index)
        record = self._own_record()
        if holds_state:
            self._has_declared_state = True
        else:
            await context.wait_for(context.synced)
            existing = self.protection.records.get(index)
            if self.state.protected_index == index:
                if existing is None or existing.boot == record.boot:
                    return  # A Ready member's own record ends with its drain.
            elif self._has_declared_state:
                # The watch may not show the record of the earlier declaration yet.
                await self._store(protection.DeleteRecord(index, record.boot))
                self._has_declared_state = False
        await self.commit(
            protection.Recovered(
                index=index, record=record, holds_state=holds_state, cause="application"
            )
        )

    async def commit(self, event: protection.Event) -> tuple[protection.Command, ...]:
        """Apply a caller's event only once it is stored, so that a failed call can be repeated."""
        _, commands = protection.step(self.protection, event)
        for command in commands:
            await self._store(command)
            if isinstance(command, protection.DeleteRecord):
                # Another boot may have taken over the index meanwhile.
                self.handle_protection(
                    protection.DrainedFully(index=command.index, boot=command.boot, cause="stored")
                )
            elif isinstance(command, protection.PutRecord):
                self.handle_protection(event)
            self._context.changed.set()
        return commands

    async def _store(self, command: protection.Command) -> None:
        """Retry a record change until it is stored or denied. The caller sets the deadline."""
        delays_s = backoff_delays(RETRY_S_MIN, RETRY_S_MAX)
        while True:
            try:
                return await self._write_record(command)
            except StoreFault as error:
                self._context.count_backend_error(_operation(command), str(error))
                if isinstance(error, StoreDeniedError):
                    raise
            await asyncio.sleep(next(delays_s))

    async def _write_records(self, commands: tuple[protection.Command, ...]) -> None:
        for command in commands:
            await self._retry(_operation(command), partial(self._write_record, command))

    async def _write_record(self, command: protection.Command) -> None:
        match command:
            case protection.PutRecord(index=index, record=record):
                await self._context.store.put_record(index, record)
            case protection.DeleteRecord(index=index, boot=boot):
                await self._context.store.delete_record(index, boot)
            case _:
                pass


def _operation(command: protection.Command) -> str:
    return "put_record" if isinstance(command, protection.PutRecord) else "delete_record"


def _noop() -> None:
    pass
