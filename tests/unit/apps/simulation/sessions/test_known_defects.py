"""The known defects of HAMi's simulation are not reproduced."""

import json
from collections.abc import Mapping
from typing import Final

import pytest

from springtide.apps.simulation.sessions import build_context, filter_simulation
from springtide.engine.profiles.comparison import ComparisonOutcome, compare_inventory
from springtide.engine.simulation.bounds import SimulationBounds
from springtide.engine.simulation.stateless import filter_nodes
from springtide.model.device import Inventory
from springtide.model.node import Node
from springtide.wire.simulation import read_node
from tests.support.builders.records import card, cards, mig_card
from tests.support.builders.records import pod as pod_record
from tests.support.harness.simulation_service import (
    Json,
    SessionCaller,
    body,
    fitting_nodes,
    node,
    pod,
    profile,
    read,
    reasons,
    simulate_filter,
    simulated_pod,
)

CONTEXT: Final = build_context()


def test_simulation_needs_only_its_context() -> None:
    assert filter_simulation(body(pod(), node("t", card())), build_context()).fitting == 1


@pytest.mark.parametrize("call", [{"Pod": pod()}, {"Pod": pod(), "NodeNames": ["t"]}, {}])
def test_a_call_is_checked_before_anything_else(call: Mapping[str, object]) -> None:
    response = filter_simulation(json.dumps(call).encode(), build_context())

    assert response.outcome == "Invalid"


def test_returns_every_node_that_fits() -> None:
    nodes = [node(name, *cards(2)) for name in "cab"]

    assert fitting_nodes(simulate_filter(pod(), *nodes)) == ["c", "a", "b"]


def test_distinguishes_malformed_from_missing_registration() -> None:
    bad = node("bad", annotations={"hami.io/node-nvidia-register": "[null]"})

    by_node = reasons(simulate_filter(pod(), bad, node("none")))

    assert by_node["none"] == "node unregistered"
    assert by_node["bad"].startswith("device registration malformed: hami.io/node-nvidia-register")


def test_pod_without_devices_fits_everywhere_and_an_invalid_one_gets_a_reason() -> None:
    nodes = [node("a"), node("b", annotations={"hami.io/node-nvidia-register": "["})]
    invalid = pod()
    limits = invalid["spec"]["containers"][0]["resources"]["limits"]
    limits |= {"nvidia.com/gpumem": "16Gi"}

    assert fitting_nodes(simulate_filter(pod(cpu=1), *nodes)) == ["a", "b"]
    assert "nvidia.com/gpumem" in reasons(simulate_filter(invalid, node("t", card())))["t"]


def test_no_live_state_is_read_and_quotas_are_left_to_the_live_path() -> None:
    responses = [
        simulate_filter(pod(), node("t", card()), context=context)
        for context in (CONTEXT, build_context())
    ]

    assert responses[0] == responses[1]


def test_earlier_requests_do_not_change_responses() -> None:
    calls = [
        (pod(gpu=1, gpumem=4000), node("a", mig_card("M"))),
        (pod(gpu=2, gpumem=100), node("a", *cards(2))),
        (pod(gpu=1, gpumem=100), node("b", card(), pods=[simulated_pod("x", gpu=1, gpumem=24000)])),
    ]
    context = build_context()

    forward = [simulate_filter(*call, context=context) for call in calls]
    backward = [simulate_filter(*call, context=context) for call in reversed(calls)]
    alone = [simulate_filter(*call, context=build_context()) for call in calls]

    assert forward == backward[::-1] == alone


@pytest.mark.exhaustive
def test_accepts_thousands_of_nodes_and_reports_the_limit() -> None:
    nodes = [node(f"n{index}", card()) for index in range(2_000)]

    response = filter_simulation(body(pod(), *nodes), build_context())
    bounded = filter_simulation(
        body(pod(), *nodes), build_context(bounds=SimulationBounds(nodes_max=1_000))
    )

    assert response.fitting == 2_000
    assert "the limit per request is 1000" in read(bounded.body)["Error"]


def test_sessions_and_nodes_per_client_are_bounded() -> None:
    caller = SessionCaller(bounds=SimulationBounds(sessions_per_client_max=1, session_nodes_max=2))

    first, second = caller.open(node("a", card())), caller.open(node("a", card()), name="s-2")
    large = caller.call("addNodes", nodes=[node("b"), node("c")])

    assert (first.status, second.status, large.status) == (201, 429, 413)


def test_node_specific_state_of_a_copied_template_is_reset() -> None:
    dirty = node(
        "t",
        card("GPU-a", is_healthy=False),
        annotations={
            "hami.io/device-cordon": "GPU-a",
            "hami.io/mutex.lock": "2026-01-01T00:00:00Z",
            "hami.io/node-handshake": "Deleted_2026.01.01 00:00:00",
        },
    )

    assert fitting_nodes(simulate_filter(pod(), dirty)) == ["t"]


def test_pods_of_one_session_see_each_other() -> None:
    caller = SessionCaller()
    caller.open(node("t", card()))

    first, second, third = (
        caller.place(pod(name, gpu=1, gpumem=10240), "t") for name in ("a", "b", "c")
    )

    assert (first["placed"], second["placed"]) == (True, True)
    assert third["reason"] == "1/1 CardInsufficientMemory"


def test_a_group_without_nodes_is_known_by_its_profile() -> None:
    context = build_context(profiles=[profile("a10", count=2, pool="g")])
    registered = simulate_filter(pod(gpu=2, gpumem=100), node("t", *cards(2)))

    from_profile = simulate_filter(
        pod(gpu=2, gpumem=100), node("t", labels={"pool": "g"}), context=context
    )

    assert fitting_nodes(from_profile) == fitting_nodes(registered) == ["t"]
    assert from_profile["allocations"].keys() == registered["allocations"].keys()


def test_registered_inventory_is_compared_with_the_simulated_one() -> None:
    inventories = {"NVIDIA": Inventory("NVIDIA", cards(2, memory=1000))}

    assert (
        compare_inventory((("NVIDIA", cards(2)),), inventories).outcome
        is ComparisonOutcome.MISMATCH
    )


def test_node_outside_the_scheduler_node_selector_is_unregistered() -> None:
    context = build_context(node_selector={"gpu": "on"})
    nodes = [node("on", card(), labels={"gpu": "on"}), node("off", card(), labels={"gpu": "off"})]

    response = simulate_filter(pod(), *nodes, context=context)

    assert fitting_nodes(response) == ["on"]
    assert response["FailedAndUnresolvableNodes"] == {"off": "node unregistered"}


def test_nodes_that_can_never_fit_are_unresolvable() -> None:
    response = simulate_filter(pod(gpu=1, gpumem=50000), node("t", card()), node("none"))

    assert response["FailedNodes"] == {}
    assert response["FailedAndUnresolvableNodes"].keys() == {"t", "none"}


def test_daemon_pods_on_a_template_use_its_devices() -> None:
    daemon = simulated_pod("daemon", gpu=1, gpumem=20000)
    caller = SessionCaller()
    caller.open(node("t", card(), pods=[daemon]))

    pending = pod(gpu=1, gpumem=8000)

    assert reasons(simulate_filter(pending, node("t", card(), pods=[daemon]))).keys() == {"t"}
    assert caller.evaluate(pending)["feasible"] == []


def test_equal_nodes_are_evaluated_once() -> None:
    nodes = [_record(node(f"n{n}", *(card(f"GPU-{n}-{c}") for c in range(8)))) for n in range(100)]

    groups = filter_nodes(pod_record(gpu=4, gpumem=100), nodes, build_context().resets)

    assert [len(group.positions) for group in groups] == [100]


def _record(payload: Json) -> Node:
    return read_node(json.dumps(payload).encode(), "the node")
