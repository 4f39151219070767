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
        self._parts = parts

    async def replicas(self, replicas: int | None, *, is_forced: bool = False) -> None:
        """Override the desired count, within the bounds; None clears the override."""
        self._must_lead()
        ordered = OverrideSet(replicas=replicas, is_forced=is_forced, cause=CAUSE)
        await self._parts.leading.order(ordered)

    async def reschedule(self, schedule: RoundSchedule) -> None:
        """Postpone the current round."""
        self._must_lead()
        now_ms = self._context.times.now_ms()
        await self._parts.leading.order(Rescheduled(wanted=schedule, now_ms=now_ms, cause=CAUSE))

    def thaw(self) -> None:
        """Resume scale-down after a serving pod was deleted."""
        self._must_lead()
        self._parts.evaluating.coordinating.thaw()

    def shutdown(self, in_s: float) -> None:
        """Start draining this member in `in_s` seconds."""
        at_ms = self._context.times.now_ms() + int(in_s * 1000)
        self._parts.labelling.tell(ShutdownPlanned(at_ms=at_ms, cause=CAUSE))

    async def release(self, index: int, *, operator: str) -> str:
        """Delete an index's protection record and return the audit message.

        Raises ValueError while the member is running and Ready, because it would restore the
        record.
        """
        record = self._parts.labelling.protection.records.get(index)
        if record is not None and any(
            each.boot == record.boot and each.is_alive and each.is_ready
            for each in self._parts.following.members
        ):
            raise ValueError(
                f"Member {record.member} is still registered and Ready, so index {index} stays protected. "
                "Make its stateful check return false, or stop it and release the index once it is reported lost."
            )
        event = Released(index=index, operator=operator, cause=CAUSE)
        commands = self._parts.labelling.tell_records(event)
        message = " ".join(each.words for each in commands if isinstance(each, Audit))
        self._context.log("protection_released", index=index, operator=operator, message=message)
        deletions = tuple(each for each in commands if isinstance(each, DeleteRecord))
        await self._parts.labelling.keep(deletions)
        return message

    def _must_lead(self) -> None:
        if not self._parts.leading.is_leader:
            raise NotLeaderError(self._parts.following.leader)
