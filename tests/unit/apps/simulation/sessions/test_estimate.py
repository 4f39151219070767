"""Node estimates per template, and unschedulable pods."""

import json
from typing import Any

import pytest

from springtide.engine.simulation.bounds import SimulationBounds
from tests.support.builders.records import card, cards
from tests.support.harness.simulation_service import (
    Json,
    SessionCaller,
    node,
    pod,
    profile,
    read,
    simulated_pod,
)


def estimated(caller: SessionCaller, *templates: Json, pods: Any, **fields: Any) -> Json:
    """The response to an estimate request."""
    groups = [{"pod": manifest, "count": count} for manifest, count in pods]
    entries = [template if "node" in template else {"node": template} for template in templates]
    call = {"templates": entries, "pods": groups, **fields}
    reply = caller.service.estimate(json.dumps(call).encode())
    return {"status": reply.status, **read(reply.body)}


def test_each_template_is_estimated_independently() -> None:
    small, large = node("small", card()), node("large", *cards(2))

    response = estimated(SessionCaller(), small, large, pods=[(pod(gpu=1, gpumem=10000), 10)])

    assert [(entry["template"], entry["nodes"]) for entry in response["estimates"]] == [
        ("small", 5),
        ("large", 3),
    ]
    assert response["estimates"][0]["loads"] == [{"nodes": 5, "pods": [{"group": 0, "pods": 2}]}]
    assert response["nowhere"] == []


def test_pod_groups_share_nodes_and_are_counted_separately() -> None:
    pods = [(pod("a", gpu=1, gpumem=20000), 2), (pod("b", gpu=1, gpumem=4000), 2)]

    response = estimated(SessionCaller(), node("t", card()), pods=pods)

    (estimate,) = response["estimates"]
    assert (estimate["nodes"], estimate["pods"]) == (2, 4)
    assert sum(load["nodes"] * len(load["pods"]) for load in estimate["loads"]) == 4


def test_unschedulable_pods_are_reported_with_a_reason_per_template() -> None:
    caller = SessionCaller(profiles=[profile("a10", pool="g")])
    templates = [node("a", card(memory=1000)), node("b"), node("c", labels={"pool": "g"})]
    pods = [(pod("x", gpu=1, gpumem=30000), 3), (pod("y", gpu=1, gpumem=500), 1)]

    response = estimated(caller, *templates, pods=pods)

    assert response["nowhere"] == [0]
    unplaced = {entry["template"]: entry["left"] for entry in response["estimates"]}
    assert unplaced["a"][0]["reason"].startswith("1/1 CardInsufficientMemory: 30000 MiB requested")
    assert unplaced["a"][0] | {"reason": ""} == {
        "group": 0, "pods": 3, "reason": "", "unresolvable": True,
    }  # fmt: skip
    assert [entry["reason"] for entry in unplaced["b"]] == ["node unregistered"] * 2
    assert [entry["group"] for entry in unplaced["c"]] == [0]


@pytest.mark.parametrize(
    "limits",
    [
        {"nodesMax": 2},
        {"templates": [{"node": node("t", card()), "nodesMax": 2}]},
    ],
)
def test_no_more_nodes_are_needed_than_are_permitted(limits: Json) -> None:
    templates = limits.pop("templates", [node("t", card())])

    response = estimated(
        SessionCaller(), *templates, pods=[(pod(gpu=1, gpumem=20000), 5)], **limits
    )

    (estimate,) = response["estimates"]
    assert (estimate["nodes"], estimate["pods"], estimate["limited"]) == (2, 2, True)
    assert estimate["left"] == [
        {
            "group": 0,
            "pods": 3,
            "reason": "no further node is permitted",
            "unresolvable": False,
        }
    ]


def test_all_rules_apply_unless_only_device_rules_are_requested() -> None:
    pending = pod(gpu=1, gpumem=100)
    pending["spec"]["containers"][0]["resources"]["requests"] = {"cpu": "6", "nvidia.com/gpu": "1"}
    tainted = node("t", *cards(2)) | {"spec": {"taints": [{"key": "a", "effect": "NoSchedule"}]}}

    all_rules = estimated(SessionCaller(), node("t", *cards(2)), pods=[(pending, 4)])
    devices = estimated(SessionCaller(), node("t", *cards(2)), pods=[(pending, 4)], rules="devices")
    untolerated = estimated(SessionCaller(), tainted, pods=[(pod(), 1)])

    assert [response["estimates"][0]["nodes"] for response in (all_rules, devices)] == [4, 1]
    assert "taint" in untolerated["estimates"][0]["left"][0]["reason"]


def test_equal_templates_give_equal_estimates_unless_a_selector_picks_one() -> None:
    names = [f"zone-{letter}" for letter in "abc"]
    nodes = [node(name, card(f"GPU-{name}"), labels={"zone": name}) for name in names]
    bound = pod(gpu=1, gpumem=10000)
    bound["spec"]["nodeSelector"] = {"zone": "zone-b"}
    pods = [(pod(gpu=1, gpumem=10000), 3), (bound, 3)]

    response = estimated(SessionCaller(), *nodes, pods=pods, rules="all")

    assert [entry["nodes"] for entry in response["estimates"]] == [2, 3, 2]


@pytest.mark.parametrize(
    ("templates", "status", "why"),
    [
        ([node("t"), node("t")], 422, "two have the name t"),
        (
            [node("t", card(), pods=[simulated_pod("s", gpu=1, gpumem=5)])],
            422,
            "the template has pods with devices",
        ),
        ([{"node": {"metadata": {"name": 1}}}], 400, "templates[0].node cannot be read"),
    ],
)
def test_rejects_invalid_templates(templates: Any, status: int, why: str) -> None:
    response = estimated(SessionCaller(), *templates, pods=[(pod(), 1)])

    assert response["status"] == status
    assert why in response["detail"]


def test_template_may_have_pods_without_devices() -> None:
    pending = pod(gpu=1, gpumem=100)
    pending["spec"]["containers"][0]["resources"]["requests"] = {"cpu": "3"}
    daemon = {"name": "d", "containers": [{"resources": {"requests": {"cpu": "3"}}}]}

    without = estimated(SessionCaller(), node("t", *cards(2)), pods=[(pending, 4)])
    with_daemon = estimated(
        SessionCaller(), node("t", *cards(2), pods=[daemon]), pods=[(pending, 4)]
    )

    assert [response["estimates"][0]["nodes"] for response in (without, with_daemon)] == [2, 4]


@pytest.mark.parametrize(
    "bounds",
    [
        SimulationBounds(estimate_pods_max=9),
        SimulationBounds(estimate_templates_max=1),
        SimulationBounds(estimate_pairs_max=19),
    ],
)
def test_estimate_over_a_bound_is_rejected_with_the_limit(bounds: SimulationBounds) -> None:
    response = estimated(SessionCaller(bounds=bounds), node("a"), node("b"), pods=[(pod(), 10)])

    assert response["status"] == 413
    assert "; the limit is" in response["detail"]


def test_estimate_stops_at_its_time_limit() -> None:
    response = estimated(
        SessionCaller(bounds=SimulationBounds(estimate_s_max=0.0)),
        node("t", card()),
        pods=[(pod(), 1)],
    )

    (estimate,) = response["estimates"]
    assert (estimate["nodes"], estimate["limited"]) == (0, True)
    assert estimate["left"][0]["reason"].startswith("the estimate timed out")
