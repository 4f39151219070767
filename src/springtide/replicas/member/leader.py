"""The leader's loop: poll metrics, evaluate, and write the status.

Followers run the same state machine to validate each status, but never evaluate or write.
"""

import asyncio
from typing import TYPE_CHECKING, Final, Never

from msgspec.structs import replace

from springtide.replicas.engine import decision, round_messages
from springtide.replicas.engine.config import (
    initial_windows,
    leadership_timing,
    policy_windows_after_reload,
    round_config,
    windows_after_reload,
)
from springtide.replicas.engine.decision import DecisionConfig, DecisionState, Event, OverrideSet
from springtide.replicas.engine.deployment.plan import DeploymentPlan
from springtide.replicas.engine.leadership import LeadershipStage, Pulled
from springtide.replicas.engine.round_messages import LeadershipStarted, WorkloadSeen
from springtide.replicas.member.context import MemberContext
from springtide.replicas.member.decision_runner import DecisionRunner
from springtide.replicas.member.election import MemberElector
from springtide.replicas.member.evaluation_inputs import EvaluationInputs
from springtide.replicas.member.events import LeaderChanged
from springtide.replicas.member.metric_poller import MetricPoller
from springtide.replicas.model.settings import ReplicaSettings
from springtide.replicas.model.status import ScalingStatus
from springtide.replicas.store import StatusDamaged, StatusRead

if TYPE_CHECKING:
    from springtide.replicas.member.scaler import LeaderScaler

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
        poller: MetricPoller,
        *,
        runner: DecisionRunner,
        inputs: EvaluationInputs,
    ) -> None:
        self._context = context
        self._poller = poller
        self._runner = runner
        self._inputs = inputs
        self._has_begun = False
        self._wakeup = asyncio.Event()
        self.has_led = False
        self.elector: MemberElector | None = None
        self.scaler: LeaderScaler | None = None
        self.next_evaluation_ms: int | None = None
        windows = initial_windows(context.settings, now_ms=context.clocks.monotonic_ms(), expect=1)
        self.state = DecisionState(windows=replace(windows, recommendations=()))

    @property
    def is_leader(self) -> bool:
        return self._runner.token is not None

    @property
    def status(self) -> ScalingStatus | None:
        """The last valid status."""
        return self.state.rounds.status

    def begin(self, token: int) -> None:
        """Start leading."""
        now_ms = self._context.clocks.monotonic_ms()
        self._runner.token, self._has_begun, self.has_led = token, False, True
        self.next_evaluation_ms = (
            now_ms + leadership_timing(self._context.settings).pull_interval_ms
        )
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
            now_ms=self._context.clocks.monotonic_ms(),
            expect=expect,
        )
        policies = policy_windows_after_reload(
            self.state.policy_windows, before, self._context.settings
        )
        self.state = replace(self.state, windows=windows, policy_windows=policies)
        self._wakeup.set()

    async def on_status(self, update: StatusRead | StatusDamaged) -> None:
        """Apply a status read from the store."""
        await self._apply(self._runner.to_round_event(update))

    async def apply_override(self, event: OverrideSet | round_messages.Rescheduled) -> None:
        """Apply a manual override. A replica override triggers an evaluation immediately."""
        await self._apply(event)
        if self.is_leader and isinstance(event, OverrideSet):
            self.next_evaluation_ms = self._context.clocks.monotonic_ms()
            self._wakeup.set()

    async def run(self) -> Never:
        was_leader = False
        while True:
            if self.is_leader != was_leader:
                was_leader = self.is_leader
                self._context.log("leader", is_leader=was_leader)
                self._context.changed.set()
                await self._context.listeners.emit(LeaderChanged(is_leader=was_leader))
                if not was_leader:
                    await self._clear_override()
            await self._step()
            await self._wait_until_due()

    async def _clear_override(self) -> None:
        """Clear the override and report that, because the next leader does not inherit it."""
        override = self.state.override
        if override is not None:
            await self._apply(OverrideSet(replicas=None, cause="deposed"))
            await self._context.report(OVERRIDE_LOST.format(ordered=override))

    async def _step(self) -> None:
        # 1. Read the status before writing it: another leader, or a failed write, may have changed it.
        if self.is_leader and not self._has_begun:
            self._has_begun = True
            if self.scaler is not None:
                self.scaler.begin()
            await self._apply(LeadershipStarted(cause="lead"))
        elif self.is_leader and self._runner.must_read:
            await self._reread_status()

        # 2. Poll the load. A follower keeps track of outages and pods too, since it may lead next.
        await self._poller.pull_due(is_leader=self.is_leader)
        self._inputs.record_metrics_outage()
        self._inputs.note_lost_pods(is_leader=self.is_leader)
        if not self.is_leader or self.elector is None:
            await self._inputs.check_workload(self.status, is_leader=False)
            return
        now_ms = self._context.clocks.monotonic_ms()
        if self._poller.has_polled_all:
            self.elector.handle(Pulled(now_ms=now_ms, cause="pull"))

        # 3. Follow the pods every few seconds. A failure or a drain cannot wait for an evaluation.
        if not await self._may_decide():
            return
        await self._follow_workload()

        # 4. Evaluate the load, once this leader has polled every policy.
        is_due = (self.next_evaluation_ms or 0) <= now_ms
        is_leading = self.elector.state.stage is LeadershipStage.LEADING
        if is_due and is_leading and await self._may_decide():
            await self._evaluate(now_ms)

    async def _may_decide(self) -> bool:
        """A decision may return a drained pod to service, so no lower count may be on its way."""
        if self.scaler is None:
            return True
        has_status = self._has_begun and not self._runner.must_read
        return has_status and await self.scaler.fence(self.status)

    async def _follow_workload(self) -> None:
        token = self._runner.token
        view = await self._inputs.check_workload(self.status, is_leader=True)
        if view is None:
            return
        await self._decide(
            WorkloadSeen(view=view, now_ms=self._context.clocks.now_ms(), cause="look")
        )
        if self.scaler is None or token is None or self._runner.must_read:
            return
        if await self.scaler.apply(view, token):
            # Store the new count now, to tell it from one that is set by hand next.
            self._inputs.expire_workload()
            self._wakeup.set()

    async def _evaluate(self, now_ms: int) -> None:
        self.next_evaluation_ms = now_ms + self._context.settings.pull.interval_ms
        due = await self._inputs.collect(self.status)
        if self.scaler is not None:
            # The loads are only a moment old, unless the evaluations drift away from the polls.
            self.next_evaluation_ms = self._poller.due_ms(is_leader=True)
            due = await self.scaler.restrict(due, self.status)
        await self._decide(due)

    async def _decide(self, event: Event) -> None:
        # A new term that began during this step has yet to fence.
        if self.scaler is not None and not self._has_begun:
            return
        before = self.status
        await self._apply(event)
        if self.scaler is not None:
            self.scaler.note_decision(before, self.status)

    async def _reread_status(self) -> None:
        event = await self._runner.read()
        if event is not None:
            await self._apply(event)

    async def _wait_until_due(self) -> None:
        now_ms = self._context.clocks.monotonic_ms()
        due = [self._poller.due_ms(is_leader=self.is_leader)]
        if self.is_leader:
            due.append(self.next_evaluation_ms)
        waits_s = [(at_ms - now_ms) / 1000 for at_ms in due if at_ms is not None and at_ms > now_ms]
        try:
            async with asyncio.timeout(min([WAIT_S_MAX, *waits_s])):
                await self._wakeup.wait()
        except TimeoutError:
            pass
        self._wakeup.clear()

    async def _apply(self, event: Event) -> None:
        """Apply an event, perform its commands, and feed their results back."""
        self._context.changed.set()
        events: list[Event] = [event]
        for _ in range(COMMANDS_MAX):
            if not events:
                return
            self.state, commands = decision.step(self._config(), self.state, events.pop(0))
            for command in commands:
                if isinstance(command, DeploymentPlan):
                    await self._inputs.coordinator.apply(command)
                elif (outcome := await self._runner.perform(command)) is not None:
                    events.append(outcome)

    def _config(self) -> DecisionConfig:
        settings = self._context.settings
        if self.scaler is not None and self.is_leader:
            # The maximum must not drain pods that the leader cannot remove.
            maximum = max(settings.limits.maximum, self.scaler.kept_count(self.status))
            settings = replace(settings, limits=replace(settings.limits, replicas_max=maximum))
        return DecisionConfig(
            policies=tuple(pull.policy for pull in self._poller.pulls.values()),
            rounds=round_config(settings),
            providers=self._runner.providers.refs,
            # Prometheus cannot tell a bad gauge from a pod that has just died. The leader's poll can.
            partial_wait_ms=0 if settings.leader_scales else settings.unavailable_timeout_ms,
        )
