"""One seeded rooms scenario: load under faults, then recovery and a final check."""

import asyncio
from random import Random
from typing import Any, Final

import msgspec

from examples.rooms.checking import RequestCounts
from examples.rooms.settings import PEOPLE_EACH, name_of
from examples.rooms.weather import FAULTS, FaultInjector
from springtide.replicas.member.ownership import owner_of
from tests.support.harness.rooms.deployment import DeploymentSize, VirtualDeployment
from tests.support.harness.rooms.invariants import InvariantError
from tests.support.harness.rooms.pausable_loop import pausable_loop, run_pausable

OPENING_S: Final = 30.0
CALM_S_MAX: Final = 900.0
"""Time allowed to converge after the last fault."""
CALM_LOOK_S: Final = 15.0
LOOK_S: Final = 1.0
TARGET_S_MAX: Final = 30.0
"""Time allowed for the first member to become Target, despite clock skew."""


class ScenarioOutcome(msgspec.Struct, frozen=True, kw_only=True):
    """The result of a scenario: `wrongs` are violations and `story` is the fault log."""

    seed: int
    wrongs: tuple[str, ...]
    story: tuple[str, ...]
    tally: RequestCounts
    moves: int
    generation: int
    boots: int


def run_scenario(
    seed: int, shape: DeploymentSize | None = None, *, faults: tuple[str, ...] = FAULTS
) -> ScenarioOutcome:
    """Run one seed in virtual time."""
    return run_pausable(_run(seed, shape or DeploymentSize(), faults))


async def _run(seed: int, shape: DeploymentSize, faults: tuple[str, ...]) -> ScenarioOutcome:
    town = VirtualDeployment(seed, members=shape.members)
    weather = FaultInjector(town, Random(seed + 3), faults=faults)
    wrongs: list[str] = []
    pausable_loop().set_exception_handler(lambda _, context: wrongs.append(_bug(context)))
    try:
        await _run_phases(town, weather, shape)
    except* InvariantError as broken:
        wrongs.extend(str(each) for each in _leaves(broken))
    finally:
        for index in list(town.runs):
            await town.kill(index)
    wrongs.extend((*town.wrongs.told, *town.users.checker.wrongs))
    return ScenarioOutcome(
        seed=seed,
        wrongs=tuple(wrongs),
        story=tuple(weather.story),
        tally=town.users.checker.tally,
        moves=town.witness.moves,
        generation=town.site.generation,
        boots=town.boots,
    )


async def _run_phases(
    town: VirtualDeployment, weather: FaultInjector, shape: DeploymentSize
) -> None:
    async with asyncio.TaskGroup() as group:
        going = [group.create_task(town.scaler.run()), group.create_task(_watch(town))]
        await asyncio.sleep(OPENING_S)
        await town.users.open(shape.rooms, people=shape.members * PEOPLE_EACH * 9 // 10)
        going += [group.create_task(town.users.talk()) for _ in range(shape.users)]
        broken = group.create_task(weather.run())
        await asyncio.sleep(shape.seconds)
        broken.cancel()
        await weather.calm()
        wrong = await _settled(town)
        for each in going[2:]:
            each.cancel()
        await town.users.all_there()
        for each in going:
            each.cancel()
        if wrong:
            raise InvariantError(wrong)


async def _watch(town: VirtualDeployment) -> None:
    """Check the invariants every second."""
    while True:
        await asyncio.sleep(LOOK_S)
        _check_invariants(town)


def _check_invariants(town: VirtualDeployment) -> None:
    runs = list(town.runs.values())
    if town.wrongs.told:
        raise InvariantError(town.wrongs.told.pop())
    for run in runs:
        finished = (each for each in run.member.tasks if each.done() and not each.cancelled())
        ended = next(finished, None)
        if ended is not None:
            raise InvariantError(f"{run.name}: {ended.get_name()} ended: {ended}")
    for room, owners in town.witness.owners.items():
        accepting = [r.name for r in runs if r.member.holding.book.accepts_writes(room)]
        if not owners.issuperset(accepting) or len(accepting) > 1:
            raise InvariantError(f"{room} is accepted by {accepting}, and owned by {owners}.")
    first = town.runs.get(1)
    if first is not None and first.has_lived(TARGET_S_MAX) and not first.is_frozen:
        snapshot = first.member.controller.snapshot()
        if not snapshot.is_stopping and not any(r.member.controller.is_target() for r in runs):
            raise InvariantError("The Target is empty.")
    town.site.highest_living = max((r.index for r in runs if r.has_lived(TARGET_S_MAX)), default=0)


async def _settled(town: VirtualDeployment) -> str:
    """Wait for convergence; on timeout, return the problem."""
    wrong = ""
    for _ in range(int(CALM_S_MAX / CALM_LOOK_S)):
        await asyncio.sleep(CALM_LOOK_S)
        wrong = _unsettled(town)
        if not wrong:
            break
    return wrong


def _unsettled(town: VirtualDeployment) -> str:
    """Describe a misplaced room or wrong member count, if there is one."""
    status = town.site.expects
    if status is None or status.current != status.expect:
        return "A round still runs, or there is no status."
    for room, owners in town.witness.owners.items():
        wanted = name_of(owner_of(room, status.expect))
        if owners != {wanted}:
            return f"{room} is at {owners or 'nobody'}, and belongs to {wanted}."
    if town.scaler.replicas != status.expect:
        return f"{town.scaler.replicas} live, and {status.expect} are wanted."
    return ""


def _bug(context: dict[str, Any]) -> str:
    return f"{context.get('message')}: {context.get('exception')!r}"


def _leaves(group: BaseExceptionGroup[Any]) -> list[BaseException]:
    found: list[BaseException] = []
    for each in group.exceptions:
        found.extend(_leaves(each) if isinstance(each, BaseExceptionGroup) else [each])
    return found
