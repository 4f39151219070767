"""Count-based executors respect the floor, scale down by one and converge."""

from collections import deque

from hypothesis import given
from hypothesis import strategies as st

from springtide.replicas.engine.executor import (
    ActionFailed,
    ActionTimedOut,
    DesiredState,
    DesiredStateRead,
    Event,
    ExecutionRules,
    ExecutorPhase,
    ExecutorState,
    MembersObserved,
    Observe,
    Scaled,
    ScaleTo,
    step,
)
from springtide.replicas.model.execution import MemberObservation

MOST = 6
RULES = ExecutionRules(least=1, most=MOST, by_number=True, settle_ms=30_000)
EVENTS_MAX = 20
ROUNDS_MAX = 200
STEPS = st.lists(
    st.tuples(
        st.one_of(st.none(), st.integers(1, MOST + 2)),
        st.one_of(st.none(), st.integers(0, MOST)),
        st.sampled_from(["", "", "fails", "hangs", "acts and hangs"]),
        st.integers(1, 40),
    ),
    max_size=30,
)


class World:
    """A replica count changed by requests that may fail or hang."""

    def __init__(self) -> None:
        self.now_ms = 0
        self.count = 1
        self.state = ExecutorState()
        self.wish = DesiredState()
        self.fault = ""

    def want(self, expect: int | None, floor: int | None) -> None:
        """Set the desired state and execute the commands."""
        ready = None if floor is None else frozenset(range(1, floor + 1))
        self.wish = DesiredState(generation=1, expect=expect, floor=floor, ready=ready, why="test")
        events: deque[Event] = deque(
            [DesiredStateRead(wish=self.wish, now_ms=self.now_ms, cause="wish")]
        )
        for _ in range(EVENTS_MAX):
            if not events:
                return
            self.state, commands = step(RULES, self.state, events.popleft())
            for command in commands:
                match command:
                    case Observe():
                        events.append(self.observed())
                    case ScaleTo():
                        events.append(self.ordered(command))
                    case _:
                        pass
        raise AssertionError("it never comes to rest")

    def observed(self) -> Event:
        found = MemberObservation(replicas=self.count)
        now_ms = self.now_ms
        return MembersObserved(observation=found, asked_ms=now_ms, now_ms=now_ms, cause="look")

    def ordered(self, command: ScaleTo) -> Event:
        """Hold an order against the laws, and carry it out as well as it goes."""
        order, wish, fault, self.fault = command.order, self.wish, self.fault, ""
        assert wish.expect is not None
        assert 1 <= order.desired <= MOST
        assert order.current == self.count
        assert order.desired != self.count
        if order.desired < self.count:
            assert wish.floor is not None
            assert order.desired >= wish.floor
            assert order.desired == self.count - 1
        told = {"index": order.desired, "words": "It broke.", "now_ms": self.now_ms}
        if fault == "fails":
            return ActionFailed(**told, cause="done")  # type: ignore[arg-type]
        if fault != "hangs":
            self.count = order.desired
        if fault:
            return ActionTimedOut(**told, cause="done")  # type: ignore[arg-type]
        return Scaled(desired=order.desired, now_ms=self.now_ms, cause="done")


@given(STEPS, st.integers(1, MOST), st.integers(0, MOST))
def test_a_number_is_never_below_who_must_serve_and_comes_to_what_is_wanted(
    steps: list[tuple[int | None, int | None, str, int]], expect: int, floor: int
) -> None:
    """Covers R-56 in part."""
    world = World()

    for wanted, serving, fault, seconds in steps:
        world.now_ms += seconds * 1000
        world.fault = fault
        world.want(wanted, serving)
    for _ in range(ROUNDS_MAX):
        world.now_ms += 10_000
        world.want(expect, floor)

    assert world.count == max(expect, floor)
    assert world.state.phase is ExecutorPhase.STEADY
