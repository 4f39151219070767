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
        task_missing = sum(task.missing for task in self.tasks)
        return max(task_missing, self.minimum - self.running, 0)


def tally(gang: Gang, unplaced: Collection[str]) -> GangTally:
    """Count the gang as if all pods were placed except the UIDs in `unplaced`."""
    placed = [member for member in gang.pending if member.pod.uid not in unplaced]
    by_task = Counter(member.task for member in placed) if gang.tasks else Counter()
    return GangTally(
        minimum=gang.minimum,
        running=gang.scheduled_count + len(placed),
        tasks=tuple(
            TaskTally(
                name=task.name,
                minimum=task.minimum,
                running=task.scheduled_count + by_task[task.name],
            )
            for task in gang.tasks
        ),
    )


def is_met(gang: Gang, unplaced: Collection[str]) -> bool:
    """Return whether the gang can start without the UIDs in `unplaced`."""
    return not tally(gang, unplaced).missing


def required_pods(gang: Gang) -> tuple[Pod, ...]:
    """Return the fewest pending pods that start the gang, meeting task minimums first.

    The result falls short if the gang has too few pods, and is empty if enough are already bound.
    """
    missing = {task.name: task.minimum - task.scheduled_count for task in gang.tasks}
    needed: set[str] = set()
    for member in gang.pending:
        if missing.get(member.task, 0) > 0:
            missing[member.task] -= 1
            needed.add(member.pod.uid)
    more = gang.minimum - gang.scheduled_count - len(needed)
    for member in gang.pending:
        if more > 0 and member.pod.uid not in needed:
            more -= 1
            needed.add(member.pod.uid)
    return tuple(pod for pod in gang.pods if pod.uid in needed)


def without(pods: Iterable[Pod], excluded: Iterable[Pod]) -> tuple[Pod, ...]:
    """Return the pods that are not in `excluded`."""
    uids = {pod.uid for pod in excluded}
    return tuple(pod for pod in pods if pod.uid not in uids)
