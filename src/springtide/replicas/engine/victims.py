"""Steers which pods of a Deployment are deleted on scale-down.

The ReplicaSet controller prefers unready pods, then the lowest deletion cost. The leader gives
drained members a low cost and serving ones a high cost, and lowers the count only when enough
drained pods would be picked first. If a serving pod is deleted anyway, scale-down is frozen until
an operator resumes it.
"""

from collections.abc import Iterable
from typing import Final, TypeAlias, assert_never

import msgspec
from msgspec.structs import replace

DRAINED_COST: Final = -1000
SERVING_COST: Final = 1000
PATCH_GAP_MS: Final = 60_000
"""Minimum interval between cost updates of one pod."""


class DeploymentPod(msgspec.Struct, frozen=True, kw_only=True, gc=False):
    """`is_ready` is the member's Ready label; `is_pod_ready` is the pod condition."""

    name: str
    index: int
    is_target: bool = False
    is_ready: bool = False
    is_pod_ready: bool = True
    cost: int = 0


class VictimState(msgspec.Struct, frozen=True, kw_only=True):
    """`leaving` counts expected deletions; `wrong` names pods deleted while serving."""

    pods: tuple[DeploymentPod, ...] = ()
    expect: int = 0
    replicas: int | None = None
    leaving: int = 0
    patched_ms: dict[str, int] = {}
    wrong: tuple[str, ...] = ()

    @property
    def are_drained(self) -> bool:
        """Whether it is safe to scale down to `expect`."""
        return not self.wrong and are_drained(self.pods, self.expect)

    @property
    def holds(self) -> tuple[str, ...]:
        """The reasons that block scale-down, if any."""
        if not self.wrong:
            return ()
        message = f"{', '.join(self.wrong)} was deleted while serving"
        return (f"{message}; investigate, then run `springtide replicas thaw`.",)


class PodsSeen(msgspec.Struct, frozen=True, kw_only=True, tag=True):
    """The non-terminating pods and the workload's replica count.

    The count must be read after the pods, so that it accounts for every deletion. Only the leader
    sets costs, but all members verify deletions, in case the leader itself is the wrong victim.
    """

    pods: tuple[DeploymentPod, ...]
    expect: int
    steady_ms: int
    cause: str
    replicas: int | None = None
    is_leader: bool = True


class Thawed(msgspec.Struct, frozen=True, kw_only=True, tag=True):
    """An operator resumed scale-down."""

    cause: str


class SetCost(msgspec.Struct, frozen=True, gc=False):
    pod: str
    cost: int


class WrongVictim(msgspec.Struct, frozen=True):
    """Report that a serving member was deleted."""

    pod: str
    words: str


Event: TypeAlias = PodsSeen | Thawed
Command: TypeAlias = SetCost | WrongVictim
Transition: TypeAlias = tuple[VictimState, tuple[Command, ...]]


def stateful_count(pods: Iterable[DeploymentPod]) -> int:
    """Return the number of Ready members, which is the floor without ordinals."""
    return sum(1 for each in pods if each.is_ready)


def victims(pods: Iterable[DeploymentPod], expect: int) -> tuple[DeploymentPod, ...]:
    """Return the surplus members, highest index first."""
    leaving = [each for each in pods if each.index > expect]
    return tuple(sorted(leaving, key=lambda each: -each.index))


def are_drained(pods: Iterable[DeploymentPod], expect: int) -> bool:
    """Return whether scaling to `expect` would delete only drained members."""
    listed = tuple(pods)
    staying = [each for each in listed if not _is_drained(each, expect)]
    drained = [each for each in listed if _is_drained(each, expect)]
    excess = len(listed) - expect
    if excess <= 0:
        return True
    if not all(each.is_pod_ready for each in staying):
        return False
    cheapest = min((each.cost for each in staying), default=SERVING_COST)
    return sum(1 for each in drained if not each.is_pod_ready or each.cost < cheapest) >= excess


def step(state: VictimState, event: Event) -> Transition:
    match event:
        case PodsSeen():
            state, wrong = _verify_deletions(_thawed_elsewhere(state, event), event)
            if not event.is_leader:
                return state, wrong
            state, costs = _update_costs(state, event)
            return state, (*wrong, *costs)
        case Thawed():
            return replace(state, wrong=()), ()
        case _:
            assert_never(event)


def _is_drained(pod: DeploymentPod, expect: int) -> bool:
    return pod.index > expect and not pod.is_target and not pod.is_ready


def _thawed_elsewhere(state: VictimState, seen: PodsSeen) -> VictimState:
    """Unfreeze a follower when the leader scales down again, which implies a thaw."""
    is_over = not seen.is_leader and seen.expect < state.expect
    return replace(state, wrong=()) if is_over else state


def _verify_deletions(
    state: VictimState, seen: PodsSeen
) -> tuple[VictimState, tuple[WrongVictim, ...]]:
    """Attribute deleted pods to the scale-down, drained ones first."""
    leaving = _leaving(state, seen)
    present = {each.name for each in seen.pods}
    gone = [each for each in state.pods if each.name not in present]
    picked = sorted(gone, key=lambda each: each.is_ready)[:leaving]
    wrong = tuple(each.name for each in picked if each.is_ready)
    replicas = state.replicas if seen.replicas is None else seen.replicas
    excess = len(seen.pods) - replicas if replicas is not None else 0
    state = replace(
        state,
        pods=seen.pods,
        expect=seen.expect,
        replicas=replicas,
        leaving=min(leaving - len(picked), max(0, excess)),
        wrong=state.wrong + wrong,
    )
    return state, tuple(WrongVictim(each, _wrong_victim_message(each)) for each in wrong)


def _leaving(state: VictimState, seen: PodsSeen) -> int:
    if state.replicas is None or seen.replicas is None:
        return state.leaving
    return max(0, state.leaving + state.replicas - seen.replicas)


def _wrong_victim_message(pod: str) -> str:
    return f"{pod} was deleted while serving; scale-down is now frozen."


def _update_costs(state: VictimState, seen: PodsSeen) -> tuple[VictimState, tuple[SetCost, ...]]:
    alive = {each.name for each in seen.pods}
    patched = {name: at_ms for name, at_ms in state.patched_ms.items() if name in alive}
    costs = tuple(
        SetCost(each.name, _cost(each, seen.expect))
        for each in seen.pods
        if each.cost != _cost(each, seen.expect)
        and seen.steady_ms - patched.get(each.name, seen.steady_ms - PATCH_GAP_MS) >= PATCH_GAP_MS
    )
    patched |= {each.pod: seen.steady_ms for each in costs}
    return replace(state, patched_ms=patched), costs


def _cost(pod: DeploymentPod, expect: int) -> int:
    if pod.is_ready:
        return SERVING_COST
    return DRAINED_COST if _is_drained(pod, expect) else 0
