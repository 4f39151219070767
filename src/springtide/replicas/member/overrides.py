"""Manual overrides by an operator."""

from springtide.replicas.engine.decision import OverrideSet
from springtide.replicas.engine.label_messages import ShutdownPlanned
from springtide.replicas.engine.protection import Audit, DeleteRecord, Released
from springtide.replicas.engine.round_messages import Rescheduled
from springtide.replicas.member.components import ControllerComponents
from springtide.replicas.member.context import MemberContext
from springtide.replicas.model.limits import RoundSchedule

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
        """Postpone the current round."""
        self._require_leader()
        now_ms = self._context.clocks.now_ms()
        await self._components.leader.apply_override(
            Rescheduled(schedule=schedule, now_ms=now_ms, cause=CAUSE)
        )

    def thaw(self) -> None:
        """Resume scale-down after a serving pod was deleted."""
        self._require_leader()
        self._components.inputs.coordinator.thaw()

    def shutdown(self, in_s: float) -> None:
        """Start draining this member in `in_s` seconds."""
        at_ms = self._context.clocks.now_ms() + int(in_s * 1000)
        self._components.labels.handle(ShutdownPlanned(at_ms=at_ms, cause=CAUSE))

    async def release(self, index: int, *, operator: str) -> str:
        """Delete an index's protection record and return the audit message.

        Raises ValueError while the member is running and Ready, because it would restore the
        record.
        """
        record = self._components.labels.protection.records.get(index)
        if record is not None and any(
            member.boot == record.boot and member.is_alive and member.is_ready
            for member in self._components.watcher.members
        ):
            raise ValueError(
                f"Member {record.member} is still registered and Ready, so index {index} stays protected. "
                "Make its stateful check return false, or stop it and release the index once it is reported lost."
            )
        event = Released(index=index, operator=operator, cause=CAUSE)
        commands = self._components.labels.handle_protection(event)
        message = " ".join(command.message for command in commands if isinstance(command, Audit))
        self._context.log("protection_released", index=index, operator=operator, message=message)
        deletions = tuple(command for command in commands if isinstance(command, DeleteRecord))
        await self._components.labels.write_records(deletions)
        return message

    def _require_leader(self) -> None:
        if not self._components.leader.is_leader:
            raise NotLeaderError(self._components.watcher.leader)
