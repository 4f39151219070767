"""The leader's loop: poll metrics, evaluate, and write the status.

Followers run the same state machine to validate each status, but never evaluate or write.
"""

import asyncio
from typing import Final, Never

from msgspec.structs import replace

from springtide.replicas.engine import decision, round_messages
from springtide.replicas.engine.config import (
    initial_windows,
    policy_windows_after_reload,
    round_config,
    windows_after_reload,
)
from springtide.replicas.engine.decision import DecisionConfig, DecisionState, Event, OverrideSet
from springtide.replicas.engine.leadership import LeadershipStage, Pulled
from springtide.replicas.engine.round_messages import LeadershipStarted
from springtide.replicas.member.context import MemberContext
from springtide.replicas.member.decision_runner import DecisionRunner
from springtide.replicas.member.election import MemberElector
from springtide.replicas.member.evaluation_inputs import EvaluationInputs
from springtide.replicas.member.events import LeaderChanged
from springtide.replicas.member.metric_poller import MetricPoller
from springtide.replicas.model.settings import ReplicaSettings
from springtide.replicas.model.status import ScalingStatus
from springtide.replicas.store import StatusDamaged, StatusRead

WAIT_S_MAX: Final = 1.0
OVERRIDE_LOST: Final = (
    "The override of {ordered} replicas was cleared because this member lost leadership. Set it "
    "again on the new leader."
)
COMMANDS_MAX: Final = 1024
"""Maximum number of steps that one event may cause."""


class LeaderLoop:
    def __init__(
        self,
        context: MemberContext,
        pulls: MetricPoller,
        *,
        performing: DecisionRunner,
        evaluating: EvaluationInputs,
    ) -> None:
        self._context = context
        self._poller = pulls
        self._runner = performing
        self._inputs = evaluating
        self._has_begun = False
        self._wakeup = asyncio.Event()
        self.has_led = False
        self.electing: MemberElector | None = None
        self.next_evaluation_ms: int | None = None
        windows = initial_windows(context.settings, now_ms=context.times.steady_ms(), expect=1)
        self.state = DecisionState(windows=replace(windows, asked=()))

    @property
    def is_leader(self) -> bool:
        return self._runner.token is not None

    @property
    def status(self) -> ScalingStatus | None:
        """The last valid status."""
        return self.state.rounds.status

    def begin(self, token: int) -> None:
        """Start leading."""
        now_ms = self._context.times.steady_ms()
        self._runner.token, self._has_begun, self.has_led = token, False, True
        self.next_evaluation_ms = now_ms + self._context.settings.pull.interval_ms
        self._poller.begin()
        self._wakeup.set()

    def end(self) -> None:
        """Stop leading and abandon any decision in progress."""
        self._runner.token, self.next_evaluation_ms = None, None
        self._wakeup.set()

    def reload(self, before: ReplicaSettings) -> None:
        expect = self.status.expect if self.status is not None else 1
        windows = windows_after_reload(
            self.state.windows,
            before,
            self._context.settings,
            now_ms=self._context.times.steady_ms(),
            expect=expect,
        )
        policies = policy_windows_after_reload(self.state.policies, before, self._context.settings)
        self.state = replace(self.state, windows=windows, policies=policies)
        self._wakeup.set()

    async def see(self, told: StatusRead | StatusDamaged) -> None:
        """Apply a status read from the store."""
        await self._apply(self._runner.seen(told))

    async def order(self, event: OverrideSet | round_messages.Rescheduled) -> None:
        """Apply a manual override. A replica override triggers an evaluation immediately."""
        await self._apply(event)
        if self.is_leader and isinstance(event, OverrideSet):
            self.next_evaluation_ms = self._context.times.steady_ms()
            self._wakeup.set()

    async def run(self) -> Never:
        was_leader = False
        while True:
            if self.is_leader != was_leader:
                was_leader = self.is_leader
                self._context.log("leader", is_leader=was_leader)
                self._context.stirred.set()
                await self._context.listeners.tell(LeaderChanged(is_leader=was_leader))
                if not was_leader:
                    await self._drop_order()
            await self._turn()
            await self._until_due()

    async def _drop_order(self) -> None:
        """Clear the override and report that, because the next leader does not inherit it."""
        ordered = self.state.ordered
        if ordered is not None:
            await self._apply(OverrideSet(replicas=None, cause="deposed"))
            await self._context.complain(OVERRIDE_LOST.format(ordered=ordered))

    async def _turn(self) -> None:
        if self.is_leader and not self._has_begun:
            self._has_begun = True
            await self._apply(LeadershipStarted(cause="lead"))
        elif self.is_leader and self._runner.must_read:
            await self._read_again()
        await self._poller.pull_due(is_leader=self.is_leader)
        self._inputs.note_metrics()
        if not self.is_leader or self.electing is None:
            await self._inputs.coordinate(self.status, is_leader=False)
            return
        now_ms = self._context.times.steady_ms()
        if self._poller.is_whole:
            self.electing.tell(Pulled(now_ms=now_ms, cause="pull"))
        await self._inputs.coordinate(self.status, is_leader=True)
        is_due = (self.next_evaluation_ms or 0) <= now_ms
        if is_due and self.electing.state.stage is LeadershipStage.LEADING:
            self.next_evaluation_ms = now_ms + self._context.settings.pull.interval_ms
            await self._apply(await self._inputs.due(self.status))

    async def _read_again(self) -> None:
        event = await self._runner.read()
        if event is not None:
            await self._apply(event)

    async def _until_due(self) -> None:
        now_ms = self._context.times.steady_ms()
        due = [self._poller.due_ms(is_leader=self.is_leader)]
        if self.is_leader:
            due.append(self.next_evaluation_ms)
        waits_s = [(each - now_ms) / 1000 for each in due if each is not None and each > now_ms]
        try:
            async with asyncio.timeout(min([WAIT_S_MAX, *waits_s])):
                await self._wakeup.wait()
        except TimeoutError:
            pass
        self._wakeup.clear()

    async def _apply(self, event: Event) -> None:
        """Apply an event, perform its commands, and feed their results back."""
        self._context.stirred.set()
        events: list[Event] = [event]
        for _ in range(COMMANDS_MAX):
            if not events:
                return
            self.state, commands = decision.step(self._config(), self.state, events.pop(0))
            for command in commands:
                outcome = await self._runner.perform(command)
                if outcome is not None:
                    events.append(outcome)

    def _config(self) -> DecisionConfig:
        settings = self._context.settings
        return DecisionConfig(
            policies=tuple(each.policy for each in self._poller.pulls.values()),
            course=round_config(settings),
            providers=self._runner.providers.listed,
        )
