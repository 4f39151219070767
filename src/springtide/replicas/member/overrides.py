"""Manual overrides by an operator."""

from msgspec.structs import replace

from springtide.replicas.engine.decision import OverrideSet
from springtide.replicas.engine.label_messages import ShutdownPlanned
from springtide.replicas.engine.phases import reschedule_round
from springtide.replicas.engine.protection import Audit, Released
from springtide.replicas.engine.round_messages import Rescheduled
from springtide.replicas.member.components import ControllerComponents
from springtide.replicas.member.context import CALL_S_MAX, MemberContext
from springtide.replicas.model.limits import RoundSchedule
from springtide.replicas.store import StoreConflictError

CAUSE = "operator"


class NotLeaderError(Exception):
    """The operation needs the leader; `leader` is its name, or empty if there is none."""

    def __init__(self, leader: str) -> None:
        super().__init__(
            f"This member is not the leader; send the request to {leader}."
            if leader
            else "There is currently no leader."
        )
        self.leader = leader


class ManualOverrides:
    """Overrides that affect the whole workload raise NotLeaderError on a follower."""

    def __init__(self, context: MemberContext, parts: ControllerComponents) -> None:
        self._context = context
        self._components = parts

    async def replicas(self, replicas: int | None, *, is_forced: bool = False) -> None:
        """Override the desired count, within the bounds; None clears the override."""
        self._require_leader()
        event = OverrideSet(replicas=replicas, is_forced=is_forced, cause=CAUSE)
        await self._components.leader.apply_override(event)

    async def reschedule(self, schedule: RoundSchedule) -> None:
        """Postpone the current round; raise StoreConflictError if that was not stored."""
        self._require_leader()
        leader, now_ms = self._components.leader, self._context.clocks.now_ms()
        await leader.apply_override(Rescheduled(schedule=schedule, now_ms=now_ms, cause=CAUSE))
        status = leader.status
        if status is None:
            raise StoreConflictError("Changed", "There is no round yet; try again later.")
        if replace(status, written_ms=now_ms) != reschedule_round(status, schedule, now_ms=now_ms):
            raise StoreConflictError("Changed", "The round was not postponed; try again.")

    def thaw(self) -> None:
        """Resume scale-down after a serving pod was deleted."""
        self._require_leader()
        self._components.inputs.coordinator.thaw()

    def shutdown(self, in_s: float) -> None:
        """Start draining this member in `in_s` seconds."""
        at_ms = self._context.clocks.now_ms() + int(in_s * 1000)
        self._components.labels.handle(ShutdownPlanned(at_ms=at_ms, cause=CAUSE))

    async def release(self, index: int, *, operator: str, timeout_s: float = CALL_S_MAX) -> str:
        """Delete an index's protection record and return the audit message.

        Raises ValueError while the member is running and Ready, because it would restore the
        record, and StoreFault if the deletion is not stored in time.
        """
        async with self._context.store_deadline(timeout_s):
            await self._context.wait_for(self._context.synced)
            self._require_not_ready(index)
            event = Released(index=index, operator=operator, cause=CAUSE)
            commands = await self._components.labels.commit(event)
        message = " ".join(command.message for command in commands if isinstance(command, Audit))
        self._context.log("protection_released", index=index, operator=operator, message=message)
        return message

    def _require_not_ready(self, index: int) -> None:
        record = self._components.labels.protection.records.get(index)
        if record is not None and any(
            member.boot == record.boot and member.is_alive and member.is_ready
            for member in self._components.watcher.members
        ):
            raise ValueError(
                f"Member {record.member} is still registered and Ready, so index {index} stays protected. "
                "Make its stateful check return false, or stop it and release the index once it is reported lost."
            )

    def _require_leader(self) -> None:
        if not self._components.leader.is_leader:
            raise NotLeaderError(self._components.watcher.leader)
