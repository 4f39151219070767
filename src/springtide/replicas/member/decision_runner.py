"""Performs the commands of the decision state machine."""

import asyncio
from typing import Final, assert_never

import msgspec
from msgspec.structs import replace

from springtide.replicas.engine.decision import Evaluated, Event, RunnerCommand
from springtide.replicas.engine.phases import shift_round
from springtide.replicas.engine.providers import CallProvider
from springtide.replicas.engine.round_messages import (
    NotWritten,
    PutStatus,
    ReadStatus,
    ReportProblem,
    StatusSeen,
    StatusUnreadable,
    Written,
)
from springtide.replicas.member.context import MemberContext
from springtide.replicas.member.provider_registry import ProviderRegistry
from springtide.replicas.store import (
    StatusDamaged,
    StatusRead,
    StatusWrite,
    StoreConflictError,
    StoreFault,
)
from springtide.replicas.store.port import AutoscalerReader

STORE_S_MAX: Final = 10.0


class LastEvaluation(msgspec.Struct, frozen=True, kw_only=True):
    up: int | None = None
    down: int | None = None
    why: str = ""
    is_held: bool = False


class DecisionRunner:
    """`token` is the fencing token while this member is the leader."""

    def __init__(self, context: MemberContext) -> None:
        self._context = context
        self.providers = ProviderRegistry()
        self.token: int | None = None
        self.must_read = False
        self._minimum = 0
        self._shifted_revision = self._shift_ms = 0
        self.last_evaluation = LastEvaluation()

    async def perform(self, command: RunnerCommand) -> Event | None:
        """Perform a command and return the resulting event, if any."""
        match command:
            case CallProvider():
                return await self.providers.call(command)
            case Evaluated(suggestion=suggestion, why=why):
                self.last_evaluation = LastEvaluation(
                    up=suggestion.up, down=suggestion.down, why=why, is_held=command.is_held
                )
                self._context.log("evaluated", replicas=command.replicas, why=why)
                return None
            case PutStatus():
                return await self._put(command)
            case ReadStatus():
                return await self.read()
            case ReportProblem(message=message):
                await self._context.report(message)
                return None
            case _:
                assert_never(command)

    async def read(self) -> Event | None:
        """Read the status; on failure, set `must_read` for a later retry."""
        try:
            async with asyncio.timeout(STORE_S_MAX):
                event = await self._context.store.read_status()
        except (StoreFault, TimeoutError) as error:
            self._context.count_backend_error("read_status", str(error))
            self.must_read = True
            return None
        self.must_read = False
        return self.to_round_event(event)

    def to_round_event(self, update: StatusRead | StatusDamaged) -> StatusSeen | StatusUnreadable:
        """Convert a store event to a round event."""
        if isinstance(update, StatusDamaged):
            return StatusUnreadable(why=update.why, revision=update.revision, cause="store")
        now_ms = self._context.clocks.now_ms()
        status = update.status
        if status is not None and status.written_ms and self._context.settings.leader_scales:
            # These rounds are shorter than clocks may differ, so each is timed from its arrival.
            if update.revision > self._shifted_revision:
                self._shifted_revision, self._shift_ms = update.revision, now_ms - status.written_ms
            status = shift_round(status, self._shift_ms)
        return StatusSeen(status=status, revision=update.revision, now_ms=now_ms, cause="store")

    async def replicas(self) -> int | None:
        """Return the workload's replica count, or None if it is unknown."""
        try:
            async with asyncio.timeout(STORE_S_MAX):
                return await self._context.store.replicas()
        except (StoreFault, TimeoutError) as error:
            self._context.count_backend_error("replicas", str(error))
            return None

    async def autoscaler_minimum(self) -> int:
        """Return the last known `minReplicas` of the workload's HPA, or 0."""
        store = self._context.store
        if isinstance(store, AutoscalerReader):
            try:
                async with asyncio.timeout(STORE_S_MAX):
                    self._minimum = await store.autoscaler_minimum()
            except (StoreFault, TimeoutError) as error:
                self._context.count_backend_error("autoscaler_minimum", str(error))
        return self._minimum

    async def _put(self, command: PutStatus) -> Event:
        token, identity = self.token, self._context.identity
        if token is None:
            return NotWritten(cause="deposed")
        status = replace(command.status, controller_id=identity.id, controller_name=identity.name)
        write = StatusWrite(token=token, revision=command.revision, status=status)
        try:
            async with asyncio.timeout(STORE_S_MAX):
                revision = await self._context.store.put_status(write)
        except StoreConflictError as error:
            self._context.log("status_not_written", why=str(error))
            return NotWritten(cause="conflict")
        except (StoreFault, TimeoutError) as error:
            self._context.count_backend_error("put_status", str(error))
            return NotWritten(cause="fault")
        self._shifted_revision, self._shift_ms = revision, 0
        self._context.log(
            "status_written",
            generation=status.generation,
            current=status.current,
            expect=status.expect,
            victims=status.victims,
            revision=revision,
            why=status.reason,
        )
        return Written(revision=revision, cause="put")
