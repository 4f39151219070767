"""Control loop of the executor.

Events are processed one at a time, so an action is never based on an observation older than the
previous action. On shutdown the current action finishes and members are left running.
"""

import asyncio
from collections import deque
from collections.abc import Awaitable
from contextlib import suppress
from typing import Final, Protocol, assert_never

import msgspec

from springtide.base.clock import Clock
from springtide.edge.files import FileUnwritableError
from springtide.edge.json_log import Log
from springtide.replicas.apps.executor.generation_file import GenerationFile
from springtide.replicas.apps.executor.metrics import ExecutorMetrics
from springtide.replicas.engine.executor import (
    ActionFailed,
    ActionTimedOut,
    Command,
    DesiredState,
    DesiredStateRead,
    Event,
    ExecutionRules,
    ExecutorAction,
    ExecutorPhase,
    ExecutorState,
    Kill,
    MembersObserved,
    ObservationFailed,
    Observe,
    ReportRejection,
    SaveGeneration,
    Scaled,
    ScaleTo,
    Start,
    Started,
    StopGracefully,
    Stopped,
    Tick,
    step,
)
from springtide.replicas.executors import (
    ActionFailedError,
    CountExecutor,
    Executor,
    IndexExecutor,
    ObservationError,
    OutcomeUnknownError,
)

MARGIN_S: Final = 2.0
"""Added to the executor's own timeout."""
_MS: Final = 1000
TIMED_OUT: Final = "The call timed out."

EVENTS_MAX: Final = 1000
"""Guard against an endless chain of events."""
HISTORY_MAX: Final = 20
_LOG_EVENTS: Final = {
    "Start": "start", "StopGracefully": "stop", "Kill": "forced_kill", "ScaleTo": "scale",
}  # fmt: skip


class DesiredStateSource(Protocol):
    async def wish(self) -> DesiredState:
        """Return the desired state. Never raises: uncertain fields are None, with a reason."""
        ...


class ActionRunner:
    """Calls an executor with a timeout and returns each result as an event."""

    def __init__(self, executor: Executor, *, clock: Clock, timeout_s: float) -> None:
        self._executor = executor
        self._clock = clock
        self._timeout_s = timeout_s + MARGIN_S

    def now_ms(self) -> int:
        return int(self._clock.monotonic_s() * _MS)

    async def observe(self) -> MembersObserved | ObservationFailed:
        requested_ms = self.now_ms()
        try:
            async with asyncio.timeout(self._timeout_s):
                result = await self._executor.observe()
        except TimeoutError:
            return ObservationFailed(words=TIMED_OUT, now_ms=self.now_ms(), cause="look")
        except ObservationError as error:
            return ObservationFailed(words=str(error), now_ms=self.now_ms(), cause="look")
        return MembersObserved(
            observation=result, asked_ms=requested_ms, now_ms=self.now_ms(), cause="look"
        )

    async def perform(self, action: ExecutorAction) -> Event:
        """Perform an action. After a timeout its outcome is unknown."""
        index = action.order.desired if isinstance(action, ScaleTo) else action.index
        try:
            async with asyncio.timeout(self._timeout_s):
                await self._dispatch(action)
        except ActionFailedError as error:
            return ActionFailed(index=index, words=str(error), now_ms=self.now_ms(), cause="order")
        except (OutcomeUnknownError, TimeoutError) as error:
            message = str(error) or TIMED_OUT
            return ActionTimedOut(index=index, words=message, now_ms=self.now_ms(), cause="order")
        now_ms = self.now_ms()
        match action:
            case Start():
                return Started(index=index, now_ms=now_ms, cause="order")
            case ScaleTo():
                return Scaled(desired=index, now_ms=now_ms, cause="order")
            case _:
                return Stopped(index=index, now_ms=now_ms, cause="order")

    def _dispatch(self, action: ExecutorAction) -> Awaitable[None]:
        match self._executor, action:
            case IndexExecutor() as executor, Start(index=index):
                return executor.start(index)
            case IndexExecutor() as executor, StopGracefully(index=index):
                return executor.stop(index)
            case IndexExecutor() as executor, Kill(index=index):
                return executor.kill(index)
            case CountExecutor() as executor, ScaleTo(order=scale_order):
                return executor.scale(scale_order)
            case _:
                raise AssertionError(f"{self._executor} does not support {action}")


class DriverIntervals(msgspec.Struct, frozen=True, kw_only=True):
    """Poll intervals for the desired state and, while scaling, for members (`look_s`)."""

    interval_s: float = 5.0
    look_s: float = 1.0


class ActionRecord(msgspec.Struct, frozen=True, kw_only=True):
    """A past action, with its reason and outcome."""

    order: str
    number: int
    why: str
    outcome: str


class ExecutorDriver:
    """`observation_error` is empty while members can be observed."""

    def __init__(
        self,
        rules: ExecutionRules,
        runner: ActionRunner,
        source: DesiredStateSource,
        *,
        generation_file: GenerationFile,
        intervals: DriverIntervals,
        metrics: ExecutorMetrics,
        log: Log,
    ) -> None:
        self._rules = rules
        self._runner = runner
        self._source = source
        self._generation_file = generation_file
        self._intervals = intervals
        self._metrics = metrics
        self._log = log
        self._stop = asyncio.Event()
        self._last_rejection = ""
        saved = generation_file.load()
        self.state = ExecutorState(generation=saved.generation, last_count=saved.replicas)
        self.history: deque[ActionRecord] = deque(maxlen=HISTORY_MAX)
        self.observation_error = "nothing has been observed yet"

    def stop(self) -> None:
        """Stop after the current action."""
        self._stop.set()

    async def run(self) -> None:
        loop = asyncio.get_running_loop()
        next_poll_s = loop.time()
        while not self._stop.is_set():
            if loop.time() >= next_poll_s:
                next_poll_s = loop.time() + self._intervals.interval_s
                desired = await self._source.wish()
                now_ms = self._runner.now_ms()
                await self.process(DesiredStateRead(wish=desired, now_ms=now_ms, cause="wish"))
            else:
                await self.process(Tick(now_ms=self._runner.now_ms(), cause="clock"))
            is_steady = self.state.phase is ExecutorPhase.STEADY and not self.observation_error
            wait_s = next_poll_s - loop.time()
            await self._pause(wait_s if is_steady else min(self._intervals.look_s, wait_s))

    async def process(self, event: Event) -> None:
        """Process an event and all events that follow from it."""
        events = deque([event])
        for _ in range(EVENTS_MAX):
            if not events or self._stop.is_set():
                return
            previous = self.state
            self.state, commands = step(self._rules, self.state, events.popleft())
            if self.state.last_count != previous.last_count:
                self._save()
            if self.state.why != previous.why:
                self._log("decision", phase=self.state.phase, message=self.state.why)
            for command in commands:
                result = await self._perform(command)
                events += () if result is None else (result,)
            self._update_gauges()
        raise AssertionError(f"one event caused more than {EVENTS_MAX} others")

    async def _perform(self, command: Command) -> Event | None:
        match command:
            case Observe():
                return await self._observe()
            case Start() | StopGracefully() | Kill() | ScaleTo():
                return None if self._stop.is_set() else await self._run_action(command)
            case SaveGeneration():
                self._save()
            case ReportRejection(why=reason):
                self._record_rejection(reason)
            case _:
                assert_never(command)
        return None

    async def _observe(self) -> MembersObserved | ObservationFailed:
        result = await self._runner.observe()
        self.observation_error = result.words if isinstance(result, ObservationFailed) else ""
        return result

    async def _run_action(self, action: ExecutorAction) -> Event:
        kind = type(action).__name__
        number = action.order.desired if isinstance(action, ScaleTo) else action.index
        self._log(_LOG_EVENTS[kind], number=number, message=action.why)
        result = await self._runner.perform(action)
        if isinstance(action, Kill) and not isinstance(result, ActionFailed):
            self._metrics.kills.inc()
        outcome = "done"
        if isinstance(result, ActionTimedOut | ActionFailed):
            is_unknown = isinstance(result, ActionTimedOut)
            outcome = ("unknown: " if is_unknown else "failed: ") + result.words
            if is_unknown:
                self._metrics.unknown_outcomes.inc()
            name = "outcome_unknown" if is_unknown else "order_failed"
            self._log(name, is_fault=True, order=kind, number=number, message=result.words)
        self.history.append(
            ActionRecord(order=kind, number=number, why=action.why, outcome=outcome)
        )
        return result

    def _record_rejection(self, reason: str) -> None:
        """Count every rejection, but log a repeated one only once."""
        self._metrics.rejections.inc()
        if reason != self._last_rejection:
            self._log("refused", is_fault=True, message=reason)
        self._last_rejection = reason

    def _save(self) -> None:
        try:
            self._generation_file.write(self.state.generation, self.state.last_count)
        except FileUnwritableError as error:
            self._log("unremembered", is_fault=True, message=str(error))

    def _update_gauges(self) -> None:
        nodes = self.state.nodes
        observed = None if self.observation_error or nodes is None else len(nodes)
        self._metrics.set_gauges(desired=self.state.desired, observed=observed)

    async def _pause(self, wait_s: float) -> None:
        with suppress(TimeoutError):
            async with asyncio.timeout(max(0.0, wait_s)):
                await self._stop.wait()
