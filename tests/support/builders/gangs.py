"""Builders for gangs whose pods are named after them."""

from collections.abc import Sequence

from msgspec.structs import replace

from springtide.model.gang import Gang, GangMember, GangTask
from springtide.model.pod import Pod
from tests.support.builders.records import pod, replicas


def gang(
    name: str,
    minimum: int,
    pods: Sequence[Pod],
    *,
    scheduled_count: int = 0,
    tasks: Sequence[GangTask] = (),
    task_names: Sequence[str] = (),
    blocked: int = 0,
) -> Gang:
    """Return a gang; `task_names` gives each pod's task."""
    names = task_names or [""] * len(pods)
    return Gang(
        api="test",
        namespace="default",
        name=name,
        minimum=minimum,
        tasks=tuple(tasks),
        scheduled_count=scheduled_count,
        pending=tuple(GangMember(member, task) for member, task in zip(pods, names, strict=True)),
        blocked=blocked,
    )


def uniform_gang(name: str, count: int, minimum: int, *, cpu: int = 1, priority: int = 0) -> Gang:
    """Return a gang of identical pods."""
    return gang(name, minimum, replicas(count, pod(name, cpu=cpu, priority=priority)))


def sized_gang(name: str, minimum: int, cores: Sequence[int]) -> Gang:
    """Return a gang with one pod per CPU request in `cores`."""
    pods = [
        replace(pod(f"{name}-{index}", cpu=cpu), uid=f"{name}-{index}")
        for index, cpu in enumerate(cores)
    ]
    return gang(name, minimum, pods)
