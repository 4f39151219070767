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
    Refuse,
    Remember,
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
        asked_ms = self.now_ms()
        try:
            async with asyncio.timeout(self._timeout_s):
                result = await self._executor.observe()
        except TimeoutError:
            return ObservationFailed(words=TIMED_OUT, now_ms=self.now_ms(), cause="look")
        except ObservationError as error:
            return ObservationFailed(words=str(error), now_ms=self.now_ms(), cause="look")
        return MembersObserved(
            observation=result, asked_ms=asked_ms, now_ms=self.now_ms(), cause="look"
        )

    async def order(self, order: ExecutorAction) -> Event:
        """Perform an action. After a timeout its outcome is unknown."""
        index = order.order.desired if isinstance(order, ScaleTo) else order.index
        try:
            async with asyncio.timeout(self._timeout_s):
                await self._given(order)
        except ActionFailedError as error:
            return ActionFailed(index=index, words=str(error), now_ms=self.now_ms(), cause="order")
        except (OutcomeUnknownError, TimeoutError) as error:
            message = str(error) or TIMED_OUT
            return ActionTimedOut(index=index, words=message, now_ms=self.now_ms(), cause="order")
        now_ms = self.now_ms()
        match order:
            case Start():
                return Started(index=index, now_ms=now_ms, cause="order")
            case ScaleTo():
                return Scaled(desired=index, now_ms=now_ms, cause="order")
            case _:
                return Stopped(index=index, now_ms=now_ms, cause="order")

    def _given(self, order: ExecutorAction) -> Awaitable[None]:
        match self._executor, order:
            case IndexExecutor() as executor, Start(index=index):
                return executor.start(index)
            case IndexExecutor() as executor, StopGracefully(index=index):
                return executor.stop(index)
            case IndexExecutor() as executor, Kill(index=index):
                return executor.kill(index)
            case CountExecutor() as executor, ScaleTo(order=found):
                return executor.scale(found)
            case _:
                raise AssertionError(f"{self._executor} does not support {order}")


class DriverIntervals(msgspec.Struct, frozen=True, kw_only=True):
    """Poll intervals for the desired state and, while scaling, for members (`look_s`)."""

    interval_s: float = 5.0
    look_s: float = 1.0


class ActionRecord(msgspec.Struct, frozen=True, kw_only=True):
    """A past action (`order`), with its reason and outcome."""

    order: str
    number: int
    why: str
    outcome: str


class ExecutorDriver:
    """`orders` holds recent actions; `blind` is the reason why members cannot be observed."""

    def __init__(
        self,
        rules: ExecutionRules,
        performing: ActionRunner,
        wishes: DesiredStateSource,
        *,
        applied: GenerationFile,
        pace: DriverIntervals,
        figures: ExecutorMetrics,
        log: Log,
    ) -> None:
        self._rules = rules
        self._runner = performing
        self._source = wishes
        self._applied = applied
        self._timing = pace
        self._metrics = figures
        self._log = log
        self._stop = asyncio.Event()
        self._last_rejection = ""
        self.state = ExecutorState(generation=applied.read())
        self.orders: deque[ActionRecord] = deque(maxlen=HISTORY_MAX)
        self.blind = "nothing has been observed yet"

    def stop(self) -> None:
        """Stop after the current action."""
        self._stop.set()

    async def run(self) -> None:
        loop = asyncio.get_running_loop()
        next_poll_s = loop.time()
        while not self._stop.is_set():
            if loop.time() >= next_poll_s:
                next_poll_s = loop.time() + self._timing.interval_s
                desired = await self._source.wish()
                now_ms = self._runner.now_ms()
                await self.tell(DesiredStateRead(wish=desired, now_ms=now_ms, cause="wish"))
            else:
                await self.tell(Tick(now_ms=self._runner.now_ms(), cause="clock"))
            is_steady = self.state.phase is ExecutorPhase.STEADY and not self.blind
            wait_s = next_poll_s - loop.time()
            await self._pause(wait_s if is_steady else min(self._timing.look_s, wait_s))

    async def tell(self, event: Event) -> None:
        """Process an event and all events that follow from it."""
        events = deque([event])
        for _ in range(EVENTS_MAX):
            if not events or self._stop.is_set():
                return
            before = self.state.why
            self.state, commands = step(self._rules, self.state, events.popleft())
            if self.state.why != before:
                self._log("decision", phase=self.state.phase, message=self.state.why)
            for command in commands:
                result = await self._perform(command)
                events += () if result is None else (result,)
            self._show()
        raise AssertionError(f"one event caused more than {EVENTS_MAX} others")

    async def _perform(self, command: Command) -> Event | None:
        match command:
            case Observe():
                return await self._observed()
            case Start() | StopGracefully() | Kill() | ScaleTo():
                return None if self._stop.is_set() else await self._ordered(command)
            case Remember(generation=generation):
                self._remember(generation)
            case Refuse(why=why):
                self._record_rejection(why)
            case _:
                assert_never(command)
        return None

    async def _observed(self) -> MembersObserved | ObservationFailed:
        result = await self._runner.observe()
        self.blind = result.words if isinstance(result, ObservationFailed) else ""
        return result

    async def _ordered(self, order: ExecutorAction) -> Event:
        kind = type(order).__name__
        number = order.order.desired if isinstance(order, ScaleTo) else order.index
        self._log(_LOG_EVENTS[kind], number=number, message=order.why)
        result = await self._runner.order(order)
        if isinstance(order, Kill) and not isinstance(result, ActionFailed):
            self._metrics.kills.inc()
        outcome = "done"
        if isinstance(result, ActionTimedOut | ActionFailed):
            is_unknown = isinstance(result, ActionTimedOut)
            outcome = ("unknown: " if is_unknown else "failed: ") + result.words
            if is_unknown:
                self._metrics.unknown.inc()
            name = "outcome_unknown" if is_unknown else "order_failed"
            self._log(name, is_fault=True, order=kind, number=number, message=result.words)
        self.orders.append(ActionRecord(order=kind, number=number, why=order.why, outcome=outcome))
        return result

    def _record_rejection(self, why: str) -> None:
        """Count every rejection, but log a repeated one only once."""
        self._metrics.refused.inc()
        if why != self._last_rejection:
            self._log("refused", is_fault=True, message=why)
        self._last_rejection = why

    def _remember(self, generation: int) -> None:
        try:
            self._applied.write(generation)
        except FileUnwritableError as error:
            self._log("unremembered", is_fault=True, message=str(error))

    def _show(self) -> None:
        nodes = self.state.nodes
        observed = None if self.blind or nodes is None else len(nodes)
        self._metrics.show(desired=self.state.desired, observed=observed)

    async def _pause(self, wait_s: float) -> None:
        with suppress(TimeoutError):
            async with asyncio.timeout(max(0.0, wait_s)):
                await self._stop.wait()
