"""Checks which pods a Deployment's lower count has deleted, and paces the writes of their costs.

If such a pod ends before it has drained, its state is lost, and scale-down is frozen until an
operator resumes it. Where the leader names no victims, as in the legacy profile, they are the
members above the count.
"""

from collections.abc import Iterable
from typing import Final, TypeAlias, assert_never

import msgspec
from msgspec.structs import replace

from springtide.replicas.engine.deployment.pods import DeploymentPod
from springtide.replicas.engine.deployment.replica_sets import count_removable, deletion_costs

PATCH_GAP_MS: Final = 60_000
"""Minimum interval before a pod is given the same cost again."""


class VictimState(msgspec.Struct, frozen=True, kw_only=True):
    """`wrong_victims` names the pods that were deleted while serving, and did not drain.

    `suspects` were deleted so, and may still drain. `stopping` and `drained` are from `DrainsSeen`.
    `patches` has each pod's last cost and its time.
    """

    pods: tuple[DeploymentPod, ...] = ()
    expect: int = 0
    replicas: int | None = None
    expected_deletions: int = 0
    is_uncertain: bool = False
    suspects: frozenset[str] = frozenset()
    stopping: frozenset[str] = frozenset()
    drained: frozenset[str] = frozenset()
    patches: dict[str, tuple[int, int]] = {}
    wrong_victims: tuple[str, ...] = ()

    @property
    def are_drained(self) -> bool:
        """Whether the members above `expect` can go."""
        return not self.wrong_victims and are_drained(self.pods, self.expect)

    @property
    def holds(self) -> tuple[str, ...]:
        """The reasons that block scale-down, if any."""
        if not self.wrong_victims:
            return ()
        message = f"{', '.join(self.wrong_victims)} was deleted while serving"
        return (f"{message}; investigate, then run `springtide replicas resume`.",)


class PodsSeen(msgspec.Struct, frozen=True, kw_only=True, tag=True):
    """The non-terminating pods and the workload's replica count.

    The count must be read after the pods, so that it accounts for every deletion. Only the leader
    sets costs, but all members verify deletions, in case the leader itself is the wrong victim.
    If `is_planned`, the costs come with `CostsPlanned` instead. A count that `is_foreign` is lower
    than the leader would set it.
    """

    pods: tuple[DeploymentPod, ...]
    expect: int
    monotonic_ms: int
    cause: str
    replicas: int | None = None
    is_leader: bool = True
    is_planned: bool = False
    is_stale: bool = False
    is_updating: bool = False
    is_foreign: bool = False


class DrainsSeen(msgspec.Struct, frozen=True, tag=True):
    """Whether each member that is stopping is still Ready."""

    stopping: dict[str, bool]


class CostsPlanned(msgspec.Struct, frozen=True, kw_only=True, tag=True):
    pods: tuple[DeploymentPod, ...]
    costs: dict[str, int]
    monotonic_ms: int


class Thawed(msgspec.Struct, frozen=True, kw_only=True, tag=True):
    """An operator resumed scale-down."""

    cause: str


class SetCost(msgspec.Struct, frozen=True, gc=False):
    pod: str
    cost: int


class WrongVictim(msgspec.Struct, frozen=True):
    """Report that a serving member was deleted."""

    pod: str
    message: str


Event: TypeAlias = PodsSeen | DrainsSeen | CostsPlanned | Thawed
Command: TypeAlias = SetCost | WrongVictim
Transition: TypeAlias = tuple[VictimState, tuple[Command, ...]]


def stateful_count(pods: Iterable[DeploymentPod]) -> int:
    """Return the number of Ready members, which is the floor without ordinals."""
    return sum(1 for pod in pods if pod.is_ready)


def victims(pods: Iterable[DeploymentPod], expect: int) -> tuple[DeploymentPod, ...]:
    """Return the members above `expect`; the highest index comes first."""
    return tuple(sorted((pod for pod in pods if pod.index > expect), key=lambda pod: -pod.index))


def are_drained(pods: Iterable[DeploymentPod], expect: int) -> bool:
    """Return whether scaling to `expect` would delete only drained members above it."""
    all_pods = tuple(pods)
    names = {pod.name for pod in victims(all_pods, expect)}
    return len(all_pods) - count_removable(all_pods, names) <= expect


def step(state: VictimState, event: Event) -> Transition:
    match event:
        case PodsSeen():
            state, wrong = _verify_deletions(_apply_remote_thaw(state, event), event)
            if event.is_planned or not event.is_leader:
                return state, wrong
            names = {pod.name for pod in victims(event.pods, event.expect)}
            costs = deletion_costs(event.pods, names)
            state, writes = _write_costs(state, event.pods, costs, event.monotonic_ms)
            return state, (*wrong, *writes)
        case DrainsSeen(stopping=stopping):
            drained = state.drained.union(name for name in stopping if not stopping[name])
            return replace(state, stopping=frozenset(stopping), drained=drained), ()
        case CostsPlanned():
            return _write_costs(state, event.pods, event.costs, event.monotonic_ms)
        case Thawed():
            return replace(state, wrong_victims=()), ()
        case _:
            assert_never(event)


def _apply_remote_thaw(state: VictimState, event: PodsSeen) -> VictimState:
    """Unfreeze a follower when the leader scales down again, which implies a thaw."""
    is_thawed = not event.is_leader and event.expect < state.expect
    return replace(state, wrong_victims=()) if is_thawed else state


def _verify_deletions(
    state: VictimState, event: PodsSeen
) -> tuple[VictimState, tuple[WrongVictim, ...]]:
    """Attribute deleted pods to the scale-down, drained ones first."""
    expected = _expected_deletions(state, event)
    present = {pod.name for pod in event.pods}
    deleted = [pod for pod in state.pods if pod.name not in present]
    picked = sorted(deleted, key=_was_serving)[:expected]
    suspects = state.suspects.union(pod.name for pod in picked if _was_serving(pod)) - state.drained
    # An update deletes serving pods too, and during a store outage a pod can drain unseen.
    # Someone else's count says nothing against the leader's choice of pods.
    is_uncertain = event.is_updating or event.is_stale or event.is_foreign
    if is_uncertain or state.is_uncertain:
        suspects = frozenset()
    wrong = tuple(sorted(suspects - state.stopping))
    replicas = state.replicas if event.replicas is None else event.replicas
    excess = len(event.pods) - replicas if replicas is not None else 0
    state = replace(
        state,
        pods=event.pods,
        expect=event.expect,
        replicas=replicas,
        is_uncertain=is_uncertain,
        suspects=suspects & state.stopping,
        drained=state.drained & (state.stopping | present),
        expected_deletions=min(expected - len(picked), max(0, excess)),
        wrong_victims=state.wrong_victims + wrong,
    )
    return state, tuple(WrongVictim(name, _wrong_victim_message(name)) for name in wrong)


def _was_serving(pod: DeploymentPod) -> bool:
    """A server that has crashed keeps its Ready label, and cannot say that it has no work."""
    return pod.is_ready and pod.is_pod_ready


def _expected_deletions(state: VictimState, event: PodsSeen) -> int:
    if state.replicas is None or event.replicas is None:
        return state.expected_deletions
    return max(0, state.expected_deletions + state.replicas - event.replicas)


def _wrong_victim_message(pod: str) -> str:
    return f"{pod} was deleted while serving; scale-down is now frozen."


def _write_costs(
    state: VictimState, pods: tuple[DeploymentPod, ...], costs: dict[str, int], now_ms: int
) -> tuple[VictimState, tuple[SetCost, ...]]:
    patches = {name: patch for name, patch in state.patches.items() if name in costs}
    commands = []
    for pod in pods:
        cost = costs.get(pod.name, pod.cost)
        last_cost, last_ms = patches.get(pod.name, (None, 0))
        is_repeated = cost == last_cost and now_ms - last_ms < PATCH_GAP_MS
        if pod.cost != cost and not is_repeated:
            commands.append(SetCost(pod.name, cost))
            patches[pod.name] = (cost, now_ms)
    return replace(state, patches=patches), tuple(commands)
