"""Gang membership from input objects."""

from collections.abc import Sequence

import pytest
from msgspec.structs import replace

from springtide.model.gang import GangApi, GangTask, PodGroup
from springtide.model.pod import GangLink, Pod
from springtide.state.gangs.definition import CollectedGangs, collect_gangs
from tests.support.builders.records import pod, replicas

GROUP = PodGroup(api=GangApi.VOLCANO, namespace="default", name="train", minimum=3)
LINK = GangLink(api=GangApi.VOLCANO, name="train")
ANNOTATION_LINK = GangLink(api=GangApi.ANNOTATION, name="train")


def linked(count: int, *links: GangLink, name: str = "p") -> list[Pod]:
    return [replace(member, gang_links=links) for member in replicas(count, pod(name))]


def collect(pods: Sequence[Pod], *groups: PodGroup) -> CollectedGangs:
    """Collect gangs; a pod with a node is placed, and any other unfinished pod is pending."""
    return collect_gangs(
        pods,
        groups,
        placed=[(member, member.node_name) for member in pods if member.node_name],
        pending=[member for member in pods if not member.node_name and not member.is_finished],
    )


def test_pods_that_name_no_group_form_no_gang() -> None:
    assert collect(replicas(3, pod()), GROUP) == CollectedGangs()


def test_pods_of_one_group_form_a_gang() -> None:
    pods = linked(4, LINK)

    (gang,) = collect(pods, GROUP).gangs

    assert (gang.key, gang.api, gang.minimum) == ("default/train", "scheduling.volcano.sh", 3)
    assert list(gang.pods) == pods


def test_a_group_of_another_namespace_is_another_group() -> None:
    elsewhere = replace(GROUP, namespace="other")

    collected = collect(linked(2, LINK), elsewhere)

    assert collected.gangs == ()
    assert "PodGroup default/train is not in the input" in collected.problems[0].message


def test_a_group_without_a_minimum_is_no_gang() -> None:
    collected = collect(linked(2, LINK), replace(GROUP, minimum=None))

    assert collected == CollectedGangs()


def test_gang_has_the_task_minimums_of_its_group() -> None:
    group = replace(GROUP, minimum=3, task_minimums=(("worker", 2), ("driver", 1)))
    workers = linked(2, replace(LINK, task="worker"))

    (gang,) = collect(workers, group).gangs

    assert gang.minimum == 3
    assert gang.tasks == (GangTask(name="worker", minimum=2), GangTask(name="driver", minimum=1))


def test_running_and_succeeded_members_count_as_scheduled() -> None:
    pending, running, succeeded, failed, terminating = linked(5, LINK)
    pods = [
        pending,
        replace(running, node_name="n", phase="Running"),
        replace(succeeded, node_name="n", phase="Succeeded"),
        replace(failed, node_name="n", phase="Failed"),
        replace(terminating, node_name="n", is_terminating=True),
    ]

    (gang,) = collect(pods, GROUP).gangs

    assert (gang.scheduled_count, gang.pods, gang.blocked) == (2, (pending,), 0)


def test_members_neither_placed_nor_pending_count_as_blocked() -> None:
    pods = linked(3, LINK)

    (gang,) = collect_gangs(pods, [GROUP], placed=[], pending=pods[:1]).gangs

    assert (len(gang.pending), gang.blocked) == (1, 2)


def test_gang_without_pending_members_is_omitted() -> None:
    pods = [replace(member, node_name="n") for member in linked(3, LINK)]

    assert collect(pods, GROUP).gangs == ()


def test_replicas_of_a_group_are_gangs_of_their_own() -> None:
    group = PodGroup(api=GangApi.WORKLOAD, namespace="default", name="train/workers", minimum=2)
    link = GangLink(api=GangApi.WORKLOAD, name="train/workers")
    pods = [
        *linked(2, replace(link, replica="0"), name="a"),
        *linked(2, replace(link, replica="1"), name="b"),
    ]

    collected = collect(pods, group)

    assert [(gang.name, len(gang.pending)) for gang in collected.gangs] == [
        ("train/workers/0", 2),
        ("train/workers/1", 2),
    ]


@pytest.mark.parametrize(("sizes", "minimum"), [(("2", "2"), 2), (("2", "3"), 3), (("", ""), 2)])
def test_annotated_minimum_is_the_largest_value_or_defaults_to_all_pods(
    sizes: tuple[str, str], minimum: int
) -> None:
    pods = [
        member
        for index, size in enumerate(sizes)
        for member in linked(1, replace(ANNOTATION_LINK, minimum=size), name=f"p{index}")
    ]

    collected = collect(pods)

    assert [gang.minimum for gang in collected.gangs] == [minimum]
    assert collected.problems == ()


@pytest.mark.parametrize("size", ["none", "0", "-1", "1.5", "9" * 20, "²"])
def test_malformed_minimum_is_reported_once(size: str) -> None:
    pods = linked(3, replace(ANNOTATION_LINK, minimum=size))

    collected = collect(pods)

    (problem,) = collected.problems
    assert problem.object == "Pod/default/p-0"
    assert "springtide.io/gang-min-size to '" in problem.message
    assert problem.is_blocking
    assert [gang.error for gang in collected.gangs] == [problem.message]


def test_pod_group_takes_precedence_over_annotations() -> None:
    pods = linked(4, LINK, replace(ANNOTATION_LINK, minimum="many"))

    collected = collect(pods, GROUP)

    assert [(gang.api, gang.minimum) for gang in collected.gangs] == [("scheduling.volcano.sh", 3)]
    assert collected.problems == ()


def test_missing_pod_group_is_reported_and_annotations_apply() -> None:
    collected = collect(linked(4, LINK, replace(ANNOTATION_LINK, minimum="2")))

    assert [(gang.api, gang.minimum) for gang in collected.gangs] == [("springtide.io", 2)]
    (problem,) = collected.problems
    assert "is planned according to its annotations" in problem.message
    assert not problem.is_blocking


def test_unknown_minimum_is_reported_and_pods_are_planned_individually() -> None:
    collected = collect(linked(2, GangLink(api=GangApi.COSCHEDULING, name="train")))

    assert collected.gangs == ()
    assert [problem.message for problem in collected.problems] == [
        "its PodGroup default/train is not in the input, so it was evaluated without its gang."
    ]


def test_missing_pod_group_is_an_error_unless_allowed() -> None:
    pods = linked(2, LINK)

    (gang,) = collect_gangs(pods, [], placed=[], pending=pods, allows_missing_groups=False).gangs

    assert "PodGroup default/train of scheduling.volcano.sh was not found" in gang.error


def test_pod_group_that_volcano_would_create_is_not_reported_missing() -> None:
    link = GangLink(api=GangApi.VOLCANO, name="podgroup-7", minimum="2")

    collected = collect(linked(2, link))

    assert [gang.minimum for gang in collected.gangs] == [2]
    assert collected.problems == ()


def test_unevaluated_pod_group_fields_are_reported() -> None:
    group = replace(GROUP, unevaluated_fields=("spec.networkTopology",))

    (problem,) = collect(linked(3, LINK), group).problems

    assert "PodGroup default/train sets spec.networkTopology" in problem.message
