"""Steers which pods of a Deployment are deleted on scale-down.

The ReplicaSet controller prefers unready pods, then the lowest deletion cost. The leader gives
drained members a low cost and serving ones a high cost, and lowers the count by as many
drained pods as would be picked first. If a serving pod is deleted anyway, scale-down is frozen until
an operator resumes it.
"""

from collections.abc import Iterable
from typing import Final, TypeAlias, assert_never

import msgspec
from msgspec.structs import replace

DRAINED_COST: Final = -1000
SERVING_COST: Final = 1000
PATCH_GAP_MS: Final = 60_000
"""Minimum interval before a pod is given the same cost again."""
AUTOSCALER_LAG_MS: Final = 120_000
"""How long an HPA may still act on a count that was withdrawn."""


class DeploymentPod(msgspec.Struct, frozen=True, kw_only=True, gc=False):
    """`is_ready` is the member's Ready label; `is_pod_ready` is the pod condition.

    A pod `may_hold_state` without that label while its member is down or has just restarted.
    """

    name: str
    index: int
    is_target: bool = False
    is_ready: bool = False
    is_pod_ready: bool = True
    cost: int = 0
    may_hold_state: bool = False


class VictimState(msgspec.Struct, frozen=True, kw_only=True):
    """`wrong_victims` names the pods that were deleted while serving.

    `patches` has each pod's last cost and its time. No deletion is wrong before `excused_until_ms`.
    """

    pods: tuple[DeploymentPod, ...] = ()
    expect: int = 0
    replicas: int | None = None
    expected_deletions: int = 0
    named: tuple[str, ...] | None = None
    is_updating: bool = False
    excused_until_ms: int = 0
    patches: dict[str, tuple[int, int]] = {}
    wrong_victims: tuple[str, ...] = ()

    @property
    def are_drained(self) -> bool:
        """Whether it is safe to scale down to `expect`."""
        return not self.wrong_victims and are_drained(self.pods, self.expect, self.named)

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
    `named` has the victims of the status; with None, they are the indexes above `expect`.
    """

    pods: tuple[DeploymentPod, ...]
    expect: int
    monotonic_ms: int
    cause: str
    replicas: int | None = None
    is_leader: bool = True
    named: tuple[str, ...] | None = None
    is_updating: bool = False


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


Event: TypeAlias = PodsSeen | Thawed
Command: TypeAlias = SetCost | WrongVictim
Transition: TypeAlias = tuple[VictimState, tuple[Command, ...]]


def stateful_count(pods: Iterable[DeploymentPod]) -> int:
    """Return the number of Ready members, which is the floor without ordinals."""
    return sum(1 for pod in pods if pod.is_ready)


def victims(
    pods: Iterable[DeploymentPod], expect: int, named: tuple[str, ...] | None = None
) -> tuple[DeploymentPod, ...]:
    """Return the named members, or else those above `expect`; the highest index comes first."""
    if named is None:
        surplus = [pod for pod in pods if pod.index > expect]
    else:
        names = set(named)
        surplus = [pod for pod in pods if pod.name in names]
    return tuple(sorted(surplus, key=lambda pod: -pod.index))


def safe_count(
    pods: Iterable[DeploymentPod], expect: int, named: tuple[str, ...] | None = None
) -> int:
    """Return the lowest count, down to `expect`, that would delete only drained victims."""
    all_pods = tuple(pods)
    drained = {pod for pod in victims(all_pods, expect, named) if _is_drained(pod)}
    first_other = min(
        (_deletion_order(pod) for pod in all_pods if pod not in drained),
        default=(True, SERVING_COST),
    )
    removable = sum(1 for pod in drained if _deletion_order(pod) < first_other)
    return max(expect, len(all_pods) - removable)


def are_drained(
    pods: Iterable[DeploymentPod], expect: int, named: tuple[str, ...] | None = None
) -> bool:
    """Return whether scaling to `expect` would delete only drained victims."""
    return safe_count(pods, expect, named) == expect


def _deletion_order(pod: DeploymentPod) -> tuple[bool, int]:
    """As `ActivePodsWithRanks` in the ReplicaSet controller, for pods that run."""
    return pod.is_pod_ready, pod.cost


def step(state: VictimState, event: Event) -> Transition:
    match event:
        case PodsSeen():
            state, wrong = _verify_deletions(_apply_remote_thaw(state, event), event)
            if not event.is_leader:
                return state, wrong
            state, costs = _update_costs(state, event)
            return state, (*wrong, *costs)
        case Thawed():
            return replace(state, wrong_victims=()), ()
        case _:
            assert_never(event)


def _is_drained(pod: DeploymentPod) -> bool:
    return not (pod.is_target or pod.is_ready or pod.may_hold_state)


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
    picked = sorted(deleted, key=lambda pod: pod.is_ready)[:expected]
    excused_until_ms = state.excused_until_ms
    if _has_spared_drained_pod(state, event):
        excused_until_ms = event.monotonic_ms + AUTOSCALER_LAG_MS
    wrong = tuple(pod.name for pod in picked if pod.is_ready)
    # An update deletes serving pods too, and nothing tells those from a scale-down's.
    if state.is_updating or event.is_updating or event.monotonic_ms < excused_until_ms:
        wrong = ()
    replicas = state.replicas if event.replicas is None else event.replicas
    excess = len(event.pods) - replicas if replicas is not None else 0
    state = replace(
        state,
        pods=event.pods,
        expect=event.expect,
        replicas=replicas,
        named=event.named,
        is_updating=event.is_updating,
        excused_until_ms=excused_until_ms,
        expected_deletions=min(expected - len(picked), max(0, excess)),
        wrong_victims=state.wrong_victims + wrong,
    )
    return state, tuple(WrongVictim(name, _wrong_victim_message(name)) for name in wrong)


def _has_spared_drained_pod(state: VictimState, event: PodsSeen) -> bool:
    spared = set(state.named or ()).difference(event.named or ())
    drained = {pod.name for pod in state.pods if pod.name in spared and _is_drained(pod)}
    return any(pod.name in drained for pod in event.pods)


def _expected_deletions(state: VictimState, event: PodsSeen) -> int:
    if state.replicas is None or event.replicas is None:
        return state.expected_deletions
    return max(0, state.expected_deletions + state.replicas - event.replicas)


def _wrong_victim_message(pod: str) -> str:
    return f"{pod} was deleted while serving; scale-down is now frozen."


def _update_costs(state: VictimState, event: PodsSeen) -> tuple[VictimState, tuple[SetCost, ...]]:
    alive = {pod.name for pod in event.pods}
    patches = {name: patch for name, patch in state.patches.items() if name in alive}
    surplus = set(victims(event.pods, event.expect, event.named))
    commands = []
    for pod in event.pods:
        cost = _cost(pod, is_victim=pod in surplus)
        last_cost, last_ms = patches.get(pod.name, (None, 0))
        is_repeated = cost == last_cost and event.monotonic_ms - last_ms < PATCH_GAP_MS
        if pod.cost != cost and not is_repeated:
            commands.append(SetCost(pod.name, cost))
            patches[pod.name] = (cost, event.monotonic_ms)
    return replace(state, patches=patches), tuple(commands)


def _cost(pod: DeploymentPod, *, is_victim: bool) -> int:
    if is_victim and _is_drained(pod):
        return DRAINED_COST
    # An update takes a draining pod for available, so it must delete that before an endpoint.
    if is_victim and not pod.is_target:
        return 0
    return SERVING_COST if pod.is_ready else 0
