"""Gang shortfalls and their causes in the plan report."""

from collections.abc import Sequence

import pytest
from msgspec.structs import replace

from springtide.apps.plan.report import GangReport, PlanReport
from springtide.apps.plan.run import PlanRequest, run
from springtide.model.gang import GangApi, PodGroup
from springtide.model.node_group import NodeGroup
from springtide.model.pod import GangLink, Pod
from springtide.wire.documents import DecodedInput
from tests.support.builders.records import group, node, pod, replicas
from tests.support.fakes.clock import FirstRng, FixedClock


def members(count: int, name: str = "train", *, cpu: int = 1, task: str = "") -> list[Pod]:
    link = GangLink(api=GangApi.VOLCANO, name=name, task=task)
    return [replace(member, gang_links=(link,)) for member in replicas(count, pod(name, cpu=cpu))]


def pod_group(minimum: int, name: str = "train", **tasks: int) -> PodGroup:
    return PodGroup(
        api=GangApi.VOLCANO,
        namespace="default",
        name=name,
        minimum=minimum,
        task_minimums=tuple(tasks.items()),
    )


def reported(
    pods: Sequence[Pod],
    *pod_groups: PodGroup,
    cores: int = 2,
    groups: Sequence[NodeGroup] = (),
) -> PlanReport:
    """Return the report of a cluster of one node."""
    decoded = DecodedInput(
        nodes=(node("old", cpu=cores),),
        pods=tuple(pods),
        groups=tuple(groups),
        pod_groups=pod_groups,
    )
    return run(decoded, PlanRequest(), clock=FixedClock(), rng=FirstRng())


def only(report: PlanReport) -> GangReport:
    (gang,) = report.gangs
    return gang


def scalable_group(name: str, *, cpu: int = 2, max_size: int = 1) -> NodeGroup:
    return group(name, template=node(f"template-{name}", cpu=cpu), max_size=max_size)


def test_summary_reports_a_gang_below_its_minimum() -> None:
    report = reported(members(4), pod_group(4))

    assert report.summary == (
        "4 pods are pending. The gang default/train is short by 2, so nothing is planned for its 4 "
        "pods."
    )
    assert not report.is_satisfied
    assert report.stuck == ()


def test_summary_combines_several_short_gangs() -> None:
    names = ["a", "b", "c", "d", "e"]
    pods = [member for name in names for member in members(4, name)]

    report = reported(pods, *(pod_group(4, name) for name in names))

    assert report.summary.endswith(
        "Of the gangs, default/a is short by 2, default/b is short by 2, default/c is short by 2 "
        "and 2 other gangs fall short too, so nothing is planned for their 20 pods."
    )


def test_summary_omits_a_gang_that_reaches_its_minimum() -> None:
    report = reported(members(2), pod_group(2))

    assert report.summary == "2 pods are pending. 2 pods already fit existing nodes."
    assert (only(report).is_met, only(report).why) == (True, "reaches its minimum")
    assert report.is_satisfied


def test_further_pods_that_fit_nowhere_are_counted() -> None:
    report = reported(members(3), pod_group(2))

    assert only(report).why == "reaches its minimum; 1 further pod fits nowhere"
    assert [item.pods for item in report.stuck] == [("default/train-2",)]


def test_members_that_run_are_counted() -> None:
    running = [replace(member, node_name="old", phase="Running") for member in members(1)]
    pending = [replace(member, name=f"w{i}", uid=f"w{i}") for i, member in enumerate(members(3))]

    gang = only(reported([*running, *pending], pod_group(4)))

    assert (gang.standing, gang.running, gang.short_by) == (1, 2, 2)


def test_reports_the_closest_group_and_the_nodes_it_would_need() -> None:
    report = reported(members(8), pod_group(8), groups=[scalable_group("g", max_size=2)])

    gang = only(report)
    assert gang.why == (
        "short by 2; closest is g, 3 new nodes needed, 2 allowed: "
        "max node group size reached: 2 of at most 2 nodes"
    )
    assert gang.closest is not None
    assert gang.closest.group == "g"
    assert report.groups[0].why == (
        "would help the gang default/train, but 3 new nodes needed, 2 allowed: "
        "max node group size reached"
    )


def test_reports_the_limit_of_a_group_that_is_not_the_closest() -> None:
    report = reported(members(9), pod_group(9), groups=[scalable_group("g"), scalable_group("h")])

    assert [entry.why for entry in report.groups] == [
        (
            "would help the gang default/train, but 3 new nodes needed, 1 allowed: "
            "max node group size reached"
        ),
        (
            "would help the gang default/train, but not enough: "
            "max node group size reached: 1 of at most 1 nodes"
        ),
    ]


def test_group_that_rejects_the_pods_reports_its_own_reason() -> None:
    report = reported(members(2, cpu=4), pod_group(2), groups=[scalable_group("g", cpu=2)])

    assert only(report).why == (
        "short by 2; closest is g: Insufficient cpu: 4 cpu requested, 2 free"
    )
    assert report.groups[0].why.startswith("Insufficient cpu")


def test_without_groups_the_node_rejections_are_reported() -> None:
    assert only(reported(members(4), pod_group(4))).why.startswith(
        "short by 2; the next pod fits nowhere: 0/1 nodes are available: 1 Insufficient cpu."
    )


@pytest.mark.parametrize(
    ("gated", "why"),
    [
        (0, "short by 1; only 2 pods can be planned for"),
        (1, "short by 2; only 1 pod can be planned for; 1 pod waits for something else"),
        (2, "short by 3; only 0 pods can be planned for; 2 pods wait for something else"),
    ],
)
def test_reports_a_gang_with_too_few_pods(gated: int, why: str) -> None:
    pods = [
        replace(member, spec=replace(member.spec, scheduling_gates=("wait",)))
        if index < gated
        else member
        for index, member in enumerate(members(2))
    ]

    report = reported(pods, pod_group(3), cores=8)

    assert [gang.why for gang in report.gangs] == ([why] if gated < len(pods) else [])


def test_tasks_below_their_minimum_are_named() -> None:
    pods = [*members(2, task="worker"), *members(1, task="driver")]
    pods[2] = replace(pods[2], name="d", uid="d", spec=pod("d", cpu=9).spec)

    gang = only(reported(pods, pod_group(2, worker=2, driver=1)))

    assert gang.why.startswith("short by 1; task driver has 0 of 1; ")
    assert [(task.name, task.minimum, task.running) for task in gang.tasks] == [
        ("worker", 2, 2),
        ("driver", 1, 0),
    ]
