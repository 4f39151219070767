"""Pods are evaluated with the profile of their schedulerName."""

import json
from typing import Any

import pytest

from springtide.apps.plan.report import PlanReport
from springtide.apps.plan.run import PlanRequest, run
from springtide.wire.documents import decode
from springtide.wire.errors import InvalidDocumentError
from springtide.wire.source import InputSource
from tests.support.builders.manifests import SCHEDULER_HEADER, fit
from tests.support.fakes.clock import FirstRng, FixedClock

GROUPS = {
    "apiVersion": "springtide.io/v1alpha1",
    "kind": "NodeGroups",
    "groups": [
        {
            "name": "plain",
            "maxSize": 5,
            "template": {"capacity": {"cpu": "4", "memory": "8Gi", "pods": "10"}},
        }
    ],
}


def pod(name: str, scheduler: str, requests: dict[str, str], *, port: int = 0) -> dict[str, Any]:
    ports = [{"containerPort": port, "hostPort": port}] if port else []
    container = {"name": "c", "resources": {"requests": requests}, "ports": ports}
    return {
        "apiVersion": "v1",
        "kind": "Pod",
        "metadata": {"name": name, "namespace": "n", "uid": name},
        "spec": {"schedulerName": scheduler, "containers": [container]},
        "status": {"phase": "Pending"},
    }


def planned(*pods: dict[str, Any], **configuration: Any) -> PlanReport:
    documents = [GROUPS, *pods, {**SCHEDULER_HEADER, **configuration}]
    sources = [InputSource(f"in-{n}", json.dumps(doc).encode()) for n, doc in enumerate(documents)]
    return run(decode(sources), PlanRequest(), clock=FixedClock(), rng=FirstRng())


def stuck(report: PlanReport) -> dict[str, str]:
    return {name: entry.groups[0].reason for entry in report.stuck for name in entry.pods}


def test_identical_pods_are_evaluated_with_their_own_profiles() -> None:
    requests = {"example.com/a": "1"}
    ignoring = {"schedulerName": "free", "pluginConfig": fit(ignoredResources=["example.com/a"])}

    report = planned(
        pod("p", "free", requests),
        pod("q", "strict", requests),
        profiles=[ignoring, {"schedulerName": "strict"}],
    )

    assert stuck(report) == {"n/q": "Insufficient example.com/a"}
    assert report.groups[0].size_after == 1


def test_a_group_of_resources_may_be_ignored() -> None:
    ignoring = {"schedulerName": "free", "pluginConfig": fit(ignoredResourceGroups=["example.com"])}

    report = planned(pod("p", "free", {"example.com/a": "1"}), profiles=[ignoring])

    assert report.is_satisfied


def test_affinity_that_a_profile_adds_is_required_of_its_pods_alone() -> None:
    expression = {"key": "pool", "operator": "In", "values": ["batch"]}
    required = {"nodeSelectorTerms": [{"matchExpressions": [expression]}]}
    added = {"addedAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": required}}
    batch = {"schedulerName": "batch", "pluginConfig": [{"name": "NodeAffinity", "args": added}]}

    report = planned(
        pod("p", "batch", {"cpu": "1"}),
        pod("q", "other", {"cpu": "1"}),
        profiles=[batch, {"schedulerName": "other"}],
    )

    assert stuck(report) == {"n/p": "node(s) didn't match scheduler-enforced node affinity"}


@pytest.mark.exhaustive
@pytest.mark.parametrize(("plugin", "nodes"), [("NodePorts", 1), ("NodeName", 3)])
def test_disabled_plugin_does_not_keep_pods_on_separate_nodes(plugin: str, nodes: int) -> None:
    point = {"disabled": [{"name": plugin}]}
    profile = {"schedulerName": "a", "plugins": {"multiPoint": point}}

    report = planned(
        *(pod(f"p{n}", "a", {"cpu": "1"}, port=80) for n in range(3)), profiles=[profile]
    )

    assert report.groups[0].size_after == nodes


@pytest.mark.exhaustive
def test_all_pods_fit_one_node_without_node_resources_fit() -> None:
    point = {"disabled": [{"name": "NodeResourcesFit"}]}
    profile = {"schedulerName": "a", "plugins": {"multiPoint": point}}

    report = planned(*(pod(f"p{n}", "a", {"cpu": "3"}) for n in range(20)), profiles=[profile])

    assert report.groups[0].size_after == 1
    assert report.is_satisfied


def spreading(*, hard: bool = True) -> list[dict[str, Any]]:
    when = "DoNotSchedule" if hard else "ScheduleAnyway"
    constraint = {"maxSkew": 1, "topologyKey": "kubernetes.io/hostname", "whenUnsatisfiable": when}
    args = {"defaultingType": "List", "defaultConstraints": [constraint]}
    return [
        {"schedulerName": "a", "pluginConfig": [{"name": "PodTopologySpread", "args": args}]},
        {"schedulerName": "b"},
    ]


def selected(name: str, scheduler: str) -> dict[str, Any]:
    obj = pod(name, scheduler, {"cpu": "2"})
    metadata = {**obj["metadata"], "labels": {"app": "web"}}
    return {**obj, "metadata": metadata}


SERVICE = {
    "apiVersion": "v1",
    "kind": "Service",
    "metadata": {"name": "web", "namespace": "n"},
    "spec": {"selector": {"app": "web"}},
}
NODE = {
    "apiVersion": "v1",
    "kind": "Node",
    "metadata": {"name": "old", "labels": {"kubernetes.io/hostname": "old"}},
    "status": {
        "capacity": {"cpu": "64", "memory": "64Gi", "pods": "110"},
        "allocatable": {"cpu": "64", "memory": "64Gi", "pods": "110"},
        "conditions": [{"type": "Ready", "status": "True"}],
    },
}


@pytest.mark.exhaustive
@pytest.mark.parametrize(
    ("scheduler", "hard", "others", "fitting"),
    [
        ("a", True, [SERVICE], 1),
        ("a", False, [SERVICE], 6),
        ("a", True, [], 6),
        ("b", True, [SERVICE], 6),
    ],
    ids=["spread", "only preferred", "selected by nothing", "another profile"],
)
def test_pods_without_constraints_use_the_profile_default_spread(
    scheduler: str,
    hard: bool,  # noqa: FBT001 - a case
    others: list[dict[str, Any]],
    fitting: int,
) -> None:
    # A node that takes none of the pods: no other one may have more than one.
    full = {**NODE, "metadata": {"name": "full", "labels": {"kubernetes.io/hostname": "full"}}}
    pods = [selected(f"p{n}", scheduler) for n in range(6)]
    filler = pod("held", "b", {"cpu": "64"})
    filler["spec"]["nodeName"] = "full"

    report = planned(*pods, filler, NODE, full, *others, profiles=spreading(hard=hard))

    assert len(report.fitting) == fitting
    assert report.is_satisfied


def test_default_constraints_without_services_or_controllers_are_noted() -> None:
    report = planned(selected("p", "a"), profiles=spreading())

    (note,) = report.input.notes
    assert note.startswith("The scheduler has default topology spread constraints, but")


def test_pods_of_a_scheduler_without_a_profile_are_reported() -> None:
    report = planned(
        pod("p", "a", {"cpu": "1"}),
        pod("q", "b", {"cpu": "1"}),
        pod("r", "b", {"cpu": "1"}),
        profiles=[{"schedulerName": "a"}],
    )

    (problem,) = report.problems
    assert problem.is_blocking
    assert 'the rules of its scheduler "b" are not known' in problem.message
    assert report.input.notes == (
        (
            '2 pods use the scheduler "b", which has no profile in the scheduler configuration; '
            "they are evaluated with the default plugins."
        ),
    )


def test_ignored_resources_replaced_by_extenders_are_reported() -> None:
    managed = [{"name": "example.com/b", "ignoredByScheduler": True}]
    profile = {"schedulerName": "a", "pluginConfig": fit(ignoredResources=["example.com/a"])}

    report = planned(
        pod("p", "a", {"example.com/a": "1"}),
        profiles=[profile],
        extenders=[{"urlPrefix": "x", "managedResources": managed}],
    )

    (problem,) = report.problems
    assert stuck(report) == {"n/p": "Insufficient example.com/a"}
    assert (problem.object, problem.field) == (
        "KubeSchedulerConfiguration",
        "profiles[0].pluginConfig",
    )
    assert "example.com/a" in problem.message


def test_configuration_that_fails_scheduler_startup_is_invalid_input() -> None:
    enabled = {"filter": {"enabled": [{"name": "NodePort"}]}}

    with pytest.raises(InvalidDocumentError) as caught:
        planned(profiles=[{"schedulerName": "a", "plugins": enabled}])

    assert str(caught.value) == (
        "in-1: profiles[0].plugins.filter.enabled[0]: kube-scheduler would fail to start: "
        "initializing profiles: creating profile for scheduler name a: "
        'FilterPlugin "NodePort" does not exist'
    )


# Configurations that keep device resources from reaching their extender


DEVICES = "nvidia.com/gpucores"


def managing(*names: str, ignored: bool = True) -> list[dict[str, Any]]:
    managed = [{"name": name, "ignoredByScheduler": ignored} for name in names]
    return [{"urlPrefix": "x", "managedResources": managed}]


def remedies(*documents: dict[str, Any], extenders: list[dict[str, Any]]) -> list[str]:
    requests = {"cpu": "1", DEVICES: "30", "nvidia.com/gpumem-percentage": "10"}
    report = planned(
        pod("p", "a", requests),
        *documents,
        profiles=[{"schedulerName": "a"}],
        extenders=extenders,
    )
    assert [item.closest is None for item in report.stuck] == [
        bool(item.remedy) for item in report.stuck
    ]
    return [item.remedy for item in report.stuck]


def test_unmanaged_resources_are_reported_in_one_remedy() -> None:
    (remedy,) = remedies(extenders=managing("nvidia.com/gpu"))

    assert remedy == (
        f"Blocked by the scheduler configuration, not by capacity: no node has {DEVICES} and "
        "nvidia.com/gpumem-percentage, and no extender manages them. Add them to managedResources "
        "of the extender, with ignoredByScheduler: true."
    )


def test_managed_resource_not_ignored_by_the_scheduler_is_reported() -> None:
    both = [*managing(DEVICES, ignored=False), *managing("nvidia.com/gpumem-percentage")]

    (remedy,) = remedies(extenders=both)

    assert remedy.endswith(
        f"no node has {DEVICES}, and the scheduler does not ignore it. Set ignoredByScheduler: "
        "true for it in managedResources of the extender."
    )


def test_resource_that_nodes_advertise_gets_no_configuration_remedy() -> None:
    amounts = {"cpu": "0", "pods": "9", DEVICES: "100", "nvidia.com/gpumem-percentage": "100"}
    node = {
        "apiVersion": "v1",
        "kind": "Node",
        "metadata": {"name": "n"},
        "status": {"allocatable": amounts, "capacity": amounts},
    }

    assert remedies(node, extenders=managing("nvidia.com/gpu")) == [""]


def test_gang_gets_the_configuration_remedy_too() -> None:
    member = pod("p", "a", {"cpu": "1", DEVICES: "30"})
    member["metadata"]["annotations"] = {"springtide.io/gang": "train"}

    report = planned(
        member, profiles=[{"schedulerName": "a"}], extenders=managing("nvidia.com/gpu")
    )

    (gang,) = report.gangs
    assert gang.why.startswith("short by 1. Blocked by the scheduler configuration")
    assert gang.why.endswith(gang.remedy)
    assert gang.closest is None
