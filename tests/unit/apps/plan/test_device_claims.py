"""DRA claims in plans."""

import json
from collections.abc import Sequence
from typing import Any

import pytest

from springtide.apps.plan.report import PlanReport
from springtide.apps.plan.run import PlanRequest, run
from springtide.wire.documents import decode
from springtide.wire.source import InputSource
from tests.support.fakes.clock import FirstRng, FixedClock

DRIVER = "gpu.example.com"
API = "resource.k8s.io/v1"
GROUPS = {
    "apiVersion": "springtide.io/v1alpha1",
    "kind": "NodeGroups",
    "groups": [{"name": "a", "maxSize": 5, "nodeSelector": {"matchLabels": {"zone": "a"}}}],
}
CLASS = {
    "apiVersion": API,
    "kind": "DeviceClass",
    "metadata": {"name": "gpu"},
    "spec": {
        "selectors": [{"cel": {"expression": f'device.driver == "{DRIVER}"'}}],
        "extendedResourceName": "example.com/gpu",
    },
}
TWO_MODELS = ("a100", "l4")


def node(name: str = "a-1", zone: str = "a") -> dict[str, Any]:
    status = {"allocatable": {"cpu": "16", "memory": "8Gi", "pods": "20"}}
    metadata = {"name": name, "labels": {"zone": zone, "kubernetes.io/hostname": name}}
    return {"apiVersion": "v1", "kind": "Node", "metadata": metadata, "status": status}


def resource_slice(
    nodes: dict[str, Any] | str = "a-1", models: Sequence[str] = TWO_MODELS
) -> dict[str, Any]:
    """Return a slice for a node, or for whatever nodes are described."""
    scope = {"nodeName": nodes} if isinstance(nodes, str) else nodes
    pool = nodes if isinstance(nodes, str) else "net"
    devices = [
        {"name": f"d{index}", "attributes": {"model": {"string": model}}}
        for index, model in enumerate(models)
    ]
    spec = {
        "driver": DRIVER,
        "pool": {"name": pool, "generation": 1, "resourceSliceCount": 1},
        "devices": devices,
        **scope,
    }
    return {"apiVersion": API, "kind": "ResourceSlice", "metadata": {"name": pool}, "spec": spec}


def claim_spec(count: int = 1, model: str = "") -> dict[str, Any]:
    expression = f'device.attributes["{DRIVER}"].model == "{model}"'
    selectors = [{"cel": {"expression": expression}}] if model else []
    exactly = {"deviceClassName": "gpu", "count": count, "selectors": selectors}
    return {"devices": {"requests": [{"name": "gpu", "exactly": exactly}]}}


def template(requested: dict[str, Any] | None = None) -> dict[str, Any]:
    metadata = {"name": "t", "namespace": "default"}
    spec = {"spec": requested or claim_spec()}
    return {"apiVersion": API, "kind": "ResourceClaimTemplate", "metadata": metadata, "spec": spec}


def claim(name: str = "mine", *, device: str = "") -> dict[str, Any]:
    """Return a claim, with a device of the node `a-1` if one is named."""
    result = {"request": "gpu", "driver": DRIVER, "pool": "a-1", "device": device}
    status = {"allocation": {"devices": {"results": [result]}}} if device else {}
    metadata = {"name": name, "namespace": "default", "uid": name}
    return {
        "apiVersion": API,
        "kind": "ResourceClaim",
        "metadata": metadata,
        "spec": claim_spec(),
        "status": status,
    }


def pod(
    name: str = "p", on: str = "", daemon: str = "", requests: Any = None, **source: str
) -> dict[str, Any]:
    """Return a pod that claims devices from this source."""
    owner = {"kind": "DaemonSet", "name": daemon, "uid": daemon, "controller": True}
    metadata = {
        "name": name,
        "namespace": "default",
        "uid": name,
        "ownerReferences": [owner] if daemon else [],
    }
    claims = [{"name": "gpu", **source}] if source else []
    main = {"name": "main", "resources": {"requests": requests or {}}}
    spec = {"nodeName": on, "containers": [main], "resourceClaims": claims}
    status = {"phase": "Running" if on else "Pending"}
    return {"apiVersion": "v1", "kind": "Pod", "metadata": metadata, "spec": spec, "status": status}


def pods(count: int, **source: str) -> list[dict[str, Any]]:
    return [pod(f"p{index}", **source) for index in range(count)]


FROM_TEMPLATE = {"resourceClaimTemplateName": "t"}
FROM_CLAIM = {"resourceClaimName": "mine"}


def planned(*objects: dict[str, Any], groups: dict[str, Any] = GROUPS) -> PlanReport:
    document = {"apiVersion": "v1", "kind": "List", "items": list(objects)}
    sources = [
        InputSource("cluster.json", json.dumps(document).encode()),
        InputSource("groups.json", json.dumps(groups).encode()),
    ]
    return run(decode(sources), PlanRequest(), clock=FixedClock(), rng=FirstRng())


def fitting(report: PlanReport) -> list[tuple[str, str]]:
    return [(entry.pod.removeprefix("default/"), entry.node) for entry in report.fitting]


def nodes_added(report: PlanReport) -> int:
    (group,) = report.groups
    return group.size_after - group.size_before


@pytest.mark.exhaustive
def test_new_nodes_come_with_the_devices_of_their_group() -> None:
    report = planned(node(), resource_slice(), CLASS, template(), *pods(5, **FROM_TEMPLATE))

    assert fitting(report) == [("p0", "a-1"), ("p1", "a-1")]
    assert nodes_added(report) == 2
    assert report.is_satisfied
    assert report.not_evaluated == ()


@pytest.mark.exhaustive
def test_devices_are_found_by_their_selectors() -> None:
    claim_template = template(claim_spec(model="a100"))

    report = planned(node(), resource_slice(), CLASS, claim_template, *pods(3, **FROM_TEMPLATE))

    assert len(report.fitting) == 1
    assert nodes_added(report) == 2


def test_devices_that_running_pods_have_are_in_use() -> None:
    running = pod("running", on="a-1", resourceClaimName="theirs")

    report = planned(
        node(), resource_slice(), CLASS, template(), claim("theirs", device="d0"), running,
        *pods(2, **FROM_TEMPLATE),
    )  # fmt: skip

    assert fitting(report) == [("p0", "a-1")]
    assert nodes_added(report) == 1


def test_reports_a_claim_that_no_node_can_allocate() -> None:
    report = planned(
        node(), resource_slice(), CLASS, template(claim_spec(3)), *pods(1, **FROM_TEMPLATE)
    )

    (stuck,) = report.stuck
    assert stuck.message.startswith("0/1 nodes are available: 1 cannot allocate all claims. ")
    assert [entry.reason for entry in stuck.groups] == ["cannot allocate all claims"]


def test_claim_allocated_on_an_unavailable_node_is_deallocated() -> None:
    elsewhere = claim("mine", device="d0")
    field = {"key": "metadata.name", "operator": "In", "values": ["gone"]}
    selector = {"nodeSelectorTerms": [{"matchFields": [field]}]}
    elsewhere["status"]["allocation"]["nodeSelector"] = selector

    report = planned(node(), resource_slice(), CLASS, elsewhere, pod(**FROM_CLAIM))

    (stuck,) = report.stuck
    expected = (
        "1 resourceclaim not available on the node. deallocation of ResourceClaim completed, "
    )
    assert expected in stuck.message


def test_selector_evaluation_error_replaces_the_scheduling_message() -> None:
    claim_template = template(claim_spec())
    (first,) = claim_template["spec"]["spec"]["devices"]["requests"]
    expression = f'device.attributes["{DRIVER}"].absent == 1'
    first["exactly"]["selectors"] = [{"cel": {"expression": expression}}]

    report = planned(node(), resource_slice(), CLASS, claim_template, pod(**FROM_TEMPLATE))

    (stuck,) = report.stuck
    assert stuck.message.startswith('running "DynamicResources" filter plugin: claim of the pod: ')
    assert "no such key: absent" in stuck.message


@pytest.mark.exhaustive
def test_pods_that_share_a_claim_go_where_its_devices_are() -> None:
    report = planned(
        node(),
        resource_slice(),
        node("b-1", "b"),
        resource_slice("b-1"),
        CLASS,
        claim(),
        *pods(3, **FROM_CLAIM),
    )

    assert len({node_name for _, node_name in fitting(report)}) == 1
    assert len(report.fitting) == 3


@pytest.mark.exhaustive
def test_devices_shared_by_all_nodes_are_allocated_once() -> None:
    net = resource_slice({"allNodes": True})

    report = planned(node(), net, CLASS, template(), *pods(3, **FROM_TEMPLATE))

    assert len(report.fitting) == 2
    assert nodes_added(report) == 0
    assert [entry.pods for entry in report.stuck] == [("default/p2",)]


@pytest.mark.exhaustive
def test_a_group_without_nodes_has_the_devices_described_for_it() -> None:
    described = {"name": "a", "maxSize": 5, "template": {"capacity": {"cpu": "8", "pods": "9"}}}

    report = planned(
        resource_slice("template-a"), CLASS, template(), *pods(3, **FROM_TEMPLATE),
        groups={**GROUPS, "groups": [described]},
    )  # fmt: skip

    assert nodes_added(report) == 2
    assert report.is_satisfied


@pytest.mark.exhaustive
@pytest.mark.parametrize("broken", ["missing", "incomplete"])
def test_devices_of_new_nodes_are_those_of_a_node_that_has_them_all(broken: str) -> None:
    fresh = resource_slice("a-0", models=["a100"])
    fresh["spec"]["pool"]["resourceSliceCount"] = 2
    first = [node("a-0"), *([fresh] if broken == "incomplete" else [])]

    report = planned(*first, node(), resource_slice(), CLASS, template(), *pods(4, **FROM_TEMPLATE))

    assert nodes_added(report) == 1
    assert report.is_satisfied


@pytest.mark.exhaustive
def test_daemons_hold_the_same_devices_on_new_nodes() -> None:
    daemon = pod("watch", on="a-1", daemon="watch", resourceClaimName="theirs")

    report = planned(
        node(), resource_slice(), CLASS, template(), claim("theirs", device="d0"), daemon,
        *pods(3, **FROM_TEMPLATE),
    )  # fmt: skip

    assert len(report.fitting) == 1
    assert nodes_added(report) == 2


@pytest.mark.exhaustive
def test_extended_resources_are_served_by_devices() -> None:
    pending = [pod(f"p{index}", requests={"example.com/gpu": "1"}) for index in range(5)]

    report = planned(node(), resource_slice(), CLASS, *pending)

    assert len(report.fitting) == 2
    assert nodes_added(report) == 2


@pytest.mark.parametrize(
    ("source", "reason"),
    [
        (FROM_CLAIM, 'is waiting for its claims: could not find ResourceClaim "default/mine"'),
        (
            {"resourceClaimTemplateName": "other"},
            'is waiting for its claims: pod "default/p": ResourceClaim not created yet',
        ),
    ],
)
def test_pod_with_a_missing_claim_is_blocked(source: dict[str, str], reason: str) -> None:
    report = planned(node(), resource_slice(), CLASS, template(), claim("any"), pod(**source))

    assert [(entry.pod, entry.reason) for entry in report.apart] == [("default/p", reason)]
    assert report.stuck == ()


def test_claims_are_reported_as_not_evaluated_without_dra_objects() -> None:
    report = planned(node(), *pods(2, **FROM_TEMPLATE))

    assert (report.fitting, len(report.apart)) == ((), 2)
    assert [(entry.field, entry.rule, entry.pods) for entry in report.not_evaluated] == [
        ("resourceClaims", "DynamicResources", 2)
    ]
    assert [problem.is_blocking for problem in report.problems] == [True]


@pytest.mark.parametrize(
    ("objects", "source", "missing"),
    [
        ([CLASS, template()], FROM_TEMPLATE, "no ResourceSlice object"),
        ([resource_slice(), template()], FROM_TEMPLATE, "no DeviceClass object"),
        ([resource_slice(), CLASS], FROM_TEMPLATE, "no ResourceClaimTemplate object"),
        ([resource_slice()], FROM_CLAIM, "no ResourceClaim and no DeviceClass object"),
    ],
)
def test_reports_the_objects_missing_to_evaluate_claims(
    objects: list[dict[str, Any]], source: dict[str, str], missing: str
) -> None:
    report = planned(node(), *objects, *pods(3, **source))

    problem, incomplete = report.problems
    assert incomplete.is_blocking
    assert f"the input has {missing}. Add these objects to evaluate the claims" in problem.message
    assert (report.fitting, len(report.apart)) == ((), 3)
    assert [entry.field for entry in report.not_evaluated] == ["resourceClaims"]
