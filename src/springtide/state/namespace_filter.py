"""Restricts planning to the pending pods of one namespace."""

from collections.abc import Iterable

from msgspec.structs import replace

from springtide.model.pod import Pod
from springtide.model.problem import InputProblem
from springtide.state.snapshot import ClusterSnapshot

# Namespaced kinds that affect the capacity available to other namespaces.
_SHARED = frozenset(
    {"Pod", "DaemonSet", "ResourceClaim", "ConfigMap", "MachineDeployment", "MachinePool"}
)


def restrict_to_namespace(
    snapshot: ClusterSnapshot, namespace: str
) -> tuple[ClusterSnapshot, tuple[str, ...]]:
    """Drop the pending pods of other namespaces; return the snapshot and notes.

    Running pods of all namespaces keep their resources.
    """
    restricted = replace(
        snapshot,
        pending=tuple(pod for pod in snapshot.pending if pod.namespace == namespace),
        gangs=tuple(gang for gang in snapshot.gangs if gang.namespace == namespace),
        blocked=_in_namespace(snapshot.blocked, namespace),
        denied=_in_namespace(snapshot.denied, namespace),
    )
    omitted = len(snapshot.pending) - len(restricted.pending)
    return restricted, (_note(omitted, namespace),) if omitted else ()


def downgrade_other_namespaces(
    problems: Iterable[InputProblem], namespace: str
) -> Iterable[InputProblem]:
    """Yield the problems; those about the workloads of other namespaces become warnings."""
    for problem in problems:
        match problem.object.split("/"):
            case [kind, object_namespace, _] if (
                namespace not in {"", object_namespace} and kind not in _SHARED
            ):
                yield replace(problem, is_blocking=False)
            case _:
                yield problem


def _in_namespace(pods: Iterable[tuple[Pod, str]], namespace: str) -> tuple[tuple[Pod, str], ...]:
    return tuple((pod, reason) for pod, reason in pods if pod.namespace == namespace)


def _note(count: int, namespace: str) -> str:
    pods = "1 pending pod" if count == 1 else f"{count} pending pods"
    return f"{pods} outside namespace {namespace} {'is' if count == 1 else 'are'} ignored."
