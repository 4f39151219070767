"""Chooses the pods that a Deployment's scale-down removes: its victims.

Victims are named only when the desired count falls. Afterwards the list only gets shorter, so
nothing else can take a pod out of service.
"""

from collections.abc import Iterable, Mapping, Sequence
from math import inf
from typing import Final

from springtide.replicas.engine.victims import DeploymentPod

VICTIMS_MAX: Final = 500
"""So many pod names fit into the stored status. A larger scale-down takes several rounds."""
SHORTAGE_MS: Final = 30_000
"""A restart or a failover that is shorter than this does not undo a drain."""
OUTAGE_MS: Final = 5_000
"""The same, if no pod serves at all."""


def removal_order(
    pods: Iterable[DeploymentPod], loads: Mapping[str, float], *, leader: str
) -> tuple[DeploymentPod, ...]:
    """Sort the pods so that the one that is missed least comes first."""

    def importance(pod: DeploymentPod) -> tuple[bool, bool, float, bool, int]:
        return (
            # The ReplicaSet controller deletes unready pods first, whatever their cost.
            pod.is_pod_ready,
            pod.is_target and pod.is_ready,
            # An unknown load may be the highest.
            loads.get(pod.name, inf),
            # A failover restarts the stabilization windows.
            pod.name == leader,
            -pod.index,
        )

    return tuple(sorted(pods, key=importance))


def name_victims(
    ordered: Sequence[DeploymentPod], named: tuple[str, ...], *, expect: int
) -> tuple[str, ...]:
    """Add the first pods of `ordered` to the victims, until `expect` others remain."""
    kept = _existing(ordered, named)
    others = [pod.name for pod in ordered if pod.name not in kept]
    surplus = max(0, len(others) - expect)
    return (*kept, *others[:surplus])[:VICTIMS_MAX]


def count_healthy(pods: Iterable[DeploymentPod], named: Iterable[str]) -> int:
    """Return how many pods take work and are no victims."""
    victims = set(named)
    return sum(1 for pod in pods if pod.is_target and pod.is_pod_ready and pod.name not in victims)


def spare_victims(
    pods: Sequence[DeploymentPod], named: tuple[str, ...], *, expect: int
) -> tuple[str, ...]:
    """Return the victims without those that are gone, or needed for `expect` pods to serve."""
    remaining = _existing(pods, named)
    staying = len(pods) - len(remaining)
    healthy = count_healthy(pods, named)
    # One that still holds state returns before a drained one, which may be deleted any moment.
    # Otherwise the last one named, which had the most load, returns first.
    candidates = list(reversed(remaining.values()))
    candidates.sort(key=lambda pod: (not pod.is_pod_ready, not pod.is_ready))
    for pod in candidates:
        if staying < expect or (healthy < expect and pod.is_pod_ready):
            del remaining[pod.name]
            staying += 1
            healthy += pod.is_pod_ready
    return tuple(remaining)


def _existing(pods: Iterable[DeploymentPod], named: Iterable[str]) -> dict[str, DeploymentPod]:
    by_name = {pod.name: pod for pod in pods}
    return {name: by_name[name] for name in named if name in by_name}
