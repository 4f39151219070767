"""Counts a gang's pods against its overall and per-task minimums."""

from collections import Counter
from collections.abc import Collection, Iterable

import msgspec

from springtide.model.gang import Gang
from springtide.model.pod import Pod


class TaskTally(msgspec.Struct, frozen=True, kw_only=True, gc=False):
    """The required and the placed pod count of one task."""

    name: str
    minimum: int
    running: int

    @property
    def missing(self) -> int:
        return max(0, self.minimum - self.running)


class GangTally(msgspec.Struct, frozen=True, kw_only=True):
    """The required and the placed pod count of a gang, overall and by task."""

    minimum: int
    running: int
    tasks: tuple[TaskTally, ...] = ()

    @property
    def missing(self) -> int:
        """Return how many more pods would have to run; 0 if the gang may start."""
        of_tasks = sum(task.missing for task in self.tasks)
        return max(of_tasks, self.minimum - self.running, 0)


def tally(gang: Gang, left: Collection[str]) -> GangTally:
    """Count the gang as if all pods were placed except the UIDs in `left`."""
    placed = [member for member in gang.waiting if member.pod.uid not in left]
    of_tasks = Counter(member.task for member in placed) if gang.tasks else Counter()
    return GangTally(
        minimum=gang.minimum,
        running=gang.standing + len(placed),
        tasks=tuple(
            TaskTally(
                name=task.name, minimum=task.minimum, running=task.standing + of_tasks[task.name]
            )
            for task in gang.tasks
        ),
    )


def is_met(gang: Gang, left: Collection[str]) -> bool:
    """Return whether the gang can start without the UIDs in `left`."""
    return not tally(gang, left).missing


def required_pods(gang: Gang) -> tuple[Pod, ...]:
    """Return the fewest pending pods that start the gang, meeting task minimums first.

    The result falls short if the gang has too few pods, and is empty if enough are already bound.
    """
    wanted = {task.name: task.minimum - task.standing for task in gang.tasks}
    needed: set[str] = set()
    for member in gang.waiting:
        if wanted.get(member.task, 0) > 0:
            wanted[member.task] -= 1
            needed.add(member.pod.uid)
    more = gang.minimum - gang.standing - len(needed)
    for member in gang.waiting:
        if more > 0 and member.pod.uid not in needed:
            more -= 1
            needed.add(member.pod.uid)
    return tuple(pod for pod in gang.pods if pod.uid in needed)


def without(pods: Iterable[Pod], some: Iterable[Pod]) -> tuple[Pod, ...]:
    """Return the pods that are not in `some`."""
    uids = {pod.uid for pod in some}
    return tuple(pod for pod in pods if pod.uid not in uids)
