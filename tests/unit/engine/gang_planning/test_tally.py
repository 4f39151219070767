"""Counting the pods of a gang."""

from springtide.engine.gang_planning.tally import is_met, required_pods, tally
from springtide.model.gang import GangTask
from tests.support.builders.gangs import gang, uniform_gang
from tests.support.builders.records import pod, replicas

PODS = replicas(4, pod("p"))
TASKS = (GangTask(name="a", minimum=1), GangTask(name="b", minimum=2, scheduled_count=1))


def uids(count: int) -> set[str]:
    """Return the UIDs of the last `count` pods."""
    return {pod.uid for pod in PODS[len(PODS) - count :]}


def test_scheduled_members_are_counted() -> None:
    group = gang("g", 4, PODS, scheduled_count=1)

    assert tally(group, uids(1)).running == 4
    assert is_met(group, uids(1))
    assert tally(group, uids(2)).missing == 1
    assert not is_met(group, uids(2))


def test_a_task_below_its_minimum_keeps_the_gang_from_starting() -> None:
    group = gang("g", 2, PODS, tasks=TASKS, task_names=["a", "a", "", "b"])

    result = tally(group, uids(1))

    assert result.running == 3
    assert [(task.name, task.running, task.missing) for task in result.tasks] == [
        ("a", 2, 0),
        ("b", 1, 1),
    ]
    assert result.missing == 1


def test_task_shortfalls_are_summed() -> None:
    tasks = (GangTask(name="a", minimum=2), GangTask(name="b", minimum=2))
    group = gang("g", 3, PODS, tasks=tasks, task_names=["", "", "", ""])

    assert tally(group, ()).missing == 4


def test_the_first_pods_are_needed_first() -> None:
    group = uniform_gang("p", 4, 2)

    assert [pod.name for pod in required_pods(group)] == ["p-0", "p-1"]


def test_pods_of_tasks_with_a_minimum_are_needed_before_others() -> None:
    group = gang("g", 3, PODS, tasks=TASKS, task_names=["", "a", "a", "b"])

    assert [pod.name for pod in required_pods(group)] == ["p-0", "p-1", "p-3"]


def test_no_pods_are_required_if_enough_are_scheduled() -> None:
    assert required_pods(gang("g", 2, PODS, scheduled_count=2)) == ()


def test_required_pods_are_limited_to_existing_members() -> None:
    assert required_pods(gang("g", 9, PODS)) == tuple(PODS)
