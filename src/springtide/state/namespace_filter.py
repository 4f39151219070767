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
    picture: ClusterSnapshot, namespace: str
) -> tuple[ClusterSnapshot, tuple[str, ...]]:
    """Drop the pending pods of other namespaces; return the snapshot and notes.

    Running pods of all namespaces keep their resources.
    """
    chosen = replace(
        picture,
        waiting=tuple(pod for pod in picture.waiting if pod.namespace == namespace),
        gangs=tuple(gang for gang in picture.gangs if gang.namespace == namespace),
        apart=_in_namespace(picture.apart, namespace),
        denied=_in_namespace(picture.denied, namespace),
    )
    omitted = len(picture.waiting) - len(chosen.waiting)
    return chosen, (_note(omitted, namespace),) if omitted else ()


def downgrade_other_namespaces(
    problems: Iterable[InputProblem], namespace: str
) -> Iterable[InputProblem]:
    """Yield the problems; those about the workloads of other namespaces become warnings."""
    for problem in problems:
        match problem.object.split("/"):
            case [kind, own, _] if namespace not in {"", own} and kind not in _SHARED:
                yield replace(problem, is_blocking=False)
            case _:
                yield problem


def _in_namespace(pods: Iterable[tuple[Pod, str]], namespace: str) -> tuple[tuple[Pod, str], ...]:
    return tuple((pod, reason) for pod, reason in pods if pod.namespace == namespace)


def _note(count: int, namespace: str) -> str:
    pods = "1 pending pod" if count == 1 else f"{count} pending pods"
    return f"{pods} outside namespace {namespace} {'is' if count == 1 else 'are'} ignored."
