"""A pure model of the StatefulSet controller.

Tests report readiness and termination. Terminating pods count in the status until they are gone.
"""

from typing import Literal, TypeAlias, assert_never

import msgspec

Order = Literal["OrderedReady", "Parallel"]


class Pod(msgspec.Struct, frozen=True, kw_only=True):
    ordinal: int
    is_ready: bool = False
    is_terminating: bool = False

    @property
    def is_healthy(self) -> bool:
        return self.is_ready and not self.is_terminating


class StatefulSet(msgspec.Struct, frozen=True, kw_only=True):
    """The spec and the pods, sorted by ordinal."""

    replicas: int
    start: int = 0
    order: Order = "OrderedReady"
    pods: tuple[Pod, ...] = ()

    @property
    def status_replicas(self) -> int:
        """Return the number of pods, including terminating ones."""
        return len(self.pods)

    @property
    def ready_replicas(self) -> int:
        return sum(pod.is_ready for pod in self.pods)

    @property
    def ordinals(self) -> tuple[int, ...]:
        """Return the desired ordinals."""
        return tuple(range(self.start, self.start + self.replicas))

    def floor(self, indices: dict[int, int]) -> int:
        """Return the highest index of pods that hold state, by their ordinals."""
        return max((indices[pod.ordinal] for pod in self.pods if pod.ordinal in indices), default=0)


class Scaled(msgspec.Struct, frozen=True):
    """The desired replica count changed."""

    replicas: int


class ReadinessChanged(msgspec.Struct, frozen=True):
    """A pod's readiness changed."""

    ordinal: int
    is_ready: bool = True


class Terminated(msgspec.Struct, frozen=True):
    """A deleted pod has terminated."""

    ordinal: int


Event: TypeAlias = Scaled | ReadinessChanged | Terminated


class Create(msgspec.Struct, frozen=True):
    ordinal: int


class Delete(msgspec.Struct, frozen=True):
    ordinal: int


Command: TypeAlias = Create | Delete


def running(replicas: int, *, start: int = 0, order: Order = "OrderedReady") -> StatefulSet:
    """Return a StatefulSet whose pods are all ready."""
    pods = tuple(Pod(ordinal=start + index, is_ready=True) for index in range(replicas))
    return StatefulSet(replicas=replicas, start=start, order=order, pods=pods)


def step(state: StatefulSet, event: Event) -> tuple[StatefulSet, tuple[Command, ...]]:
    """Apply an event; the returned state already reflects the commands."""
    after = _apply_event(state, event)
    commands = _creations(after)
    if after.order == "Parallel" or (not commands and _is_settled(after)):
        commands = (*commands, *_deletions(after))
    return _apply_commands(after, commands), commands


def _apply_event(state: StatefulSet, event: Event) -> StatefulSet:
    match event:
        case Scaled(replicas=replicas):
            return msgspec.structs.replace(state, replicas=replicas)
        case ReadinessChanged(ordinal=ordinal, is_ready=is_ready):
            return _with_pods(
                state,
                *(
                    msgspec.structs.replace(pod, is_ready=is_ready)
                    if pod.ordinal == ordinal
                    else pod
                    for pod in state.pods
                ),
            )
        case Terminated(ordinal=ordinal):
            return _with_pods(state, *(pod for pod in state.pods if pod.ordinal != ordinal))
        case _:
            assert_never(event)


def _creations(state: StatefulSet) -> tuple[Command, ...]:
    """Create missing pods; OrderedReady waits for all lower ordinals to be healthy."""
    existing = {pod.ordinal: pod for pod in state.pods}
    missing: list[Command] = []
    for ordinal in state.ordinals:
        if ordinal not in existing:
            missing.append(Create(ordinal))
        if state.order == "OrderedReady" and (missing or not existing[ordinal].is_healthy):
            break
    return tuple(missing)


def _is_settled(state: StatefulSet) -> bool:
    """Return whether all desired pods exist and are healthy."""
    healthy = {pod.ordinal for pod in state.pods if pod.is_healthy}
    return healthy.issuperset(state.ordinals)


def _deletions(state: StatefulSet) -> tuple[Command, ...]:
    """Delete surplus pods; OrderedReady deletes one at a time."""
    condemned = [pod for pod in state.pods if pod.ordinal not in state.ordinals]
    if state.order == "Parallel":
        return tuple(Delete(pod.ordinal) for pod in condemned[::-1] if not pod.is_terminating)
    if not condemned or any(pod.is_terminating for pod in condemned):
        return ()
    unhealthy = [pod for pod in condemned if not pod.is_healthy]
    # An unhealthy pod blocks scale-down unless it is the first unhealthy one.
    if not condemned[-1].is_healthy and condemned[-1] != unhealthy[0]:
        return ()
    return (Delete(condemned[-1].ordinal),)


def _apply_commands(state: StatefulSet, commands: tuple[Command, ...]) -> StatefulSet:
    deleted = {command.ordinal for command in commands if isinstance(command, Delete)}
    existing = [
        msgspec.structs.replace(pod, is_terminating=pod.is_terminating or pod.ordinal in deleted)
        for pod in state.pods
    ]
    created = [Pod(ordinal=command.ordinal) for command in commands if isinstance(command, Create)]
    return _with_pods(state, *existing, *created)


def _with_pods(state: StatefulSet, *pods: Pod) -> StatefulSet:
    ordered = tuple(sorted(pods, key=lambda pod: pod.ordinal))
    return msgspec.structs.replace(state, pods=ordered)
