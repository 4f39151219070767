"""Node group explanations in the plan report."""

import json
from typing import Any

import pytest

from springtide.apps.plan.report import PlanReport
from springtide.apps.plan.run import PlanRequest, run
from springtide.engine.scaleup.inputs import ScaleUpLimits, ScaleUpOptions
from springtide.engine.scaleup.quotas import CapacityQuota
from springtide.wire.documents import decode
from springtide.wire.source import InputSource
from tests.support.fakes.clock import FirstRng, FixedClock

Json = dict[str, Any]


def groups(*overrides: Json) -> Json:
    specs = [
        {"maxSize": 5, "template": {"capacity": {"cpu": "4", "memory": "8Gi"}}, **override}
        for override in overrides
    ]
    return {"apiVersion": "springtide.io/v1alpha1", "kind": "NodeGroups", "groups": specs}


def pods(count: int, *, cpu: str = "3") -> list[Json]:
    spec = {"containers": [{"name": "c", "resources": {"requests": {"cpu": cpu}}}]}
    header = {"apiVersion": "v1", "kind": "Pod", "spec": spec, "status": {"phase": "Pending"}}
    return [
        {**header, "metadata": {"name": f"p{n}", "namespace": "n", "uid": f"p{n}"}}
        for n in range(count)
    ]


def planned(*documents: Json, cores_max: int = 0, raises: bool = False) -> PlanReport:
    sources = [
        InputSource(f"in-{n}", json.dumps(document).encode())
        for n, document in enumerate(documents)
    ]
    quotas = (CapacityQuota(limits=(("cpu", cores_max),)),) if cores_max else ()
    request = PlanRequest(
        bounds=ScaleUpLimits(quotas=quotas), manner=ScaleUpOptions(raises_to_minimum=raises)
    )
    return run(decode(sources), request, clock=FixedClock(), rng=FirstRng())


@pytest.mark.parametrize(
    ("group", "why"),
    [
        (
            {"name": "g", "minSize": 3},
            "the only group that helps; 2 more than the pods need, because its minimum size is 3",
        ),
        (
            {"name": "g", "zeroOrMax": True},
            (
                "the only group that helps; 4 more than the pods need, because it scales only to 0 "
                "or 5 nodes"
            ),
        ),
    ],
    ids=["minimum", "all or none"],
)
def test_nodes_that_no_pod_needs_are_explained(group: Json, why: str) -> None:
    report = planned(groups(group), *pods(1))

    assert report.groups[0].why == why


def test_reports_a_group_raised_only_partly_to_its_minimum() -> None:
    report = planned(groups({"name": "g", "minSize": 3}), cores_max=8, raises=True)

    assert report.summary == (
        "No pod is pending. The plan adds 2 nodes to g only to reach its minimum size."
    )
    assert report.groups[0].why == (
        'raised to its minimum size of 3, but only partly: exceeded quota: "cluster-wide", '
        "resources: cpu (8 of 8 left, a new node has 4)"
    )


def test_reports_why_a_group_stays_below_its_minimum() -> None:
    report = planned(groups({"name": "g", "minSize": 1}), cores_max=3, raises=True)

    assert report.summary == "No pending pod was evaluated."
    assert report.groups[0].why == (
        "stays below its minimum size of 1: "
        'exceeded quota: "cluster-wide", resources: cpu (3 of 3 left, a new node has 4)'
    )


def test_groups_are_raised_to_their_minimum_alongside_a_scale_up_for_pods() -> None:
    specs = [{"name": name, "minSize": 1} for name in "abc"]

    report = planned(groups(*specs), *pods(1), raises=True)

    assert report.summary == (
        "1 pod is pending. Adding 1 node to a lets it run. The plan adds 1 node to b and 1 node to "
        "c only to reach their minimum sizes."
    )


@pytest.mark.parametrize(
    ("pending", "effect"),
    [
        (2, "Adding 1 node to g lets the other one run."),
        (3, "Adding 2 nodes to g lets the other 2 run."),
        (4, "Adding 2 nodes to g lets 2 more run; 1 fits nowhere."),
    ],
)
def test_summary_counts_helped_pods_beside_those_that_already_fit(
    pending: int, effect: str
) -> None:
    node = {
        "apiVersion": "v1",
        "kind": "Node",
        "metadata": {"name": "existing"},
        "status": {
            "allocatable": {"cpu": "4", "pods": "110"},
            "conditions": [{"type": "Ready", "status": "True"}],
        },
    }

    report = planned(groups({"name": "g", "maxSize": 2}), node, *pods(pending))

    assert report.summary.endswith(f"1 pod already fits existing nodes. {effect}")


def test_unschedulable_pods_carry_the_cluster_autoscaler_message() -> None:
    report = planned(groups({"name": "g"}, {"name": "h", "maxSize": 0}), *pods(1, cpu="9"))

    (stuck,) = report.stuck
    assert stuck.autoscaler_message == "pod didn't trigger scale-up: 2 Insufficient cpu"


def test_unneeded_group_at_max_size_reports_its_limit() -> None:
    report = planned(groups({"name": "g", "maxSize": 0}))

    assert report.groups[0].why == "max node group size reached: 0 of at most 0 nodes"
