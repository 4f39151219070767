"""Sessions, stateless calls and plans give the same results and reasons."""

import json
from typing import Any

import pytest
from hypothesis import given
from hypothesis import strategies as st
from msgspec.structs import replace

from springtide.apps.simulation.sessions import SimulationContext, build_context, filter_simulation
from springtide.engine.placement.tables import ClassTables
from springtide.engine.scheduler.framework.framework import Framework
from springtide.engine.simulation.evaluator import DEVICES_ONLY
from springtide.model.device import Device
from springtide.model.rejection import Rejection
from springtide.state.assemble import assemble
from springtide.wire.documents import decode
from springtide.wire.k8s import DecodeCache
from springtide.wire.simulation import read_pod
from springtide.wire.source import InputSource
from tests.support.builders.records import card, mig_card
from tests.support.harness.simulation_service import (
    PODS,
    Json,
    SessionCaller,
    body,
    node,
    pod,
    read,
    simulate_filter,
)

CONTEXT = build_context()
REQUESTS: list[dict[str, Any]] = [
    {"gpu": 1, "gpumem": 4000},
    {"gpu": 1, "gpumem": 12000, "gpucores": 60},
    {"gpu": 2, "gpumem": 9000},
    {"gpu": 1, "gpumem": 20000, "gpucores": 100},
    {"gpu": 3, "gpumem": 100},
    {"cpu": 1},
    {"npu": 1, "npu-memory": 32768},
    {"npu": 2},
    {"gpu": 1, "gpumem": 4000, "npu": 1, "npu-memory": 16384},
]
NPU = "Ascend910B3"
CARDS_ONLY = 4
"""Kinds of nodes above this one have chips."""


def _cards(name: str, kind: int) -> list[Device]:
    """The cards of a node, under the ids that a simulation gives them."""

    def numbered(position: int, device: Device) -> Device:
        return replace(device, id=f"template-{name}-{position}", index=position)

    kinds = [
        [],
        [card()],
        [card(), card()],
        [card(numa=0), card(numa=1), card(memory=16000, numa=1)],
        [mig_card(), mig_card()],
    ]
    return [numbered(position, device) for position, device in enumerate(kinds[kind])]


def _node(name: str, kind: int) -> Json:
    """A node: with cards, from the sixth kind on with chips."""
    if kind <= CARDS_ONLY:
        return node(name, *_cards(name, kind))
    chips = [
        {
            "id": f"template-{name}-{position}", "index": position, "count": 4, "devmem": 65536,
            "devcore": 20, "type": NPU, "health": True, "custominfo": {"NetworkID": position // 2},
        }
        for position in range(2)
    ]  # fmt: skip
    annotations = {f"hami.io/node-register-{NPU}": json.dumps(chips)}
    return node(name, *_cards(name, kind - 5), annotations=annotations)


def _pod(name: str, annotations: dict[str, str], **limits: int) -> Json:
    chips = {key: value for key, value in limits.items() if key.startswith("npu")}
    cards = {key: value for key, value in limits.items() if key not in chips}
    manifest = pod(name, annotations=annotations, **(cards or {"gpu": 0}))
    container = manifest["spec"]["containers"][0]
    chip_limits = {
        key.replace("npu", f"huawei.com/{NPU}"): str(value) for key, value in chips.items()
    }
    amounts = {**container["resources"]["limits"], **chip_limits}
    container["resources"] = {"limits": amounts, "requests": amounts}
    return manifest


@st.composite
def scenarios(draw: st.DrawFn) -> tuple[list[Json], list[tuple[Json, int]]]:
    """Nodes, and pods with the node that each is tried on."""
    kinds = draw(st.lists(st.integers(0, 6), min_size=1, max_size=4))
    nodes = [_node(f"n{position}", kind) for position, kind in enumerate(kinds)]
    if draw(st.booleans()):
        nodes.append(node("bad", annotations={"hami.io/node-nvidia-register": "[null]"}))
    annotation_sets = st.sampled_from(
        [
            {},
            {"nvidia.com/numa-bind": "true"},
            {"hami.io/gpu-scheduler-policy": "binpack"},
            {"hami.io/gpu-scheduler-policy": "mutex"},
            {"nvidia.com/use-gputype": "A100"},
            {"nvidia.com/vgpu-mode": "mig"},
        ]
    )
    requests = draw(
        st.lists(st.tuples(st.sampled_from(REQUESTS), annotation_sets), min_size=1, max_size=8)
    )
    return nodes, [
        (_pod(f"p{index}", annotations, **request), draw(st.integers(0, len(nodes) - 1)))
        for index, (request, annotations) in enumerate(requests)
    ]


def pod_entry(placed: Json, *, by_allocation: bool) -> Json:
    """A placed pod as an entry of its node's pod annotation."""
    manifest, result = placed["pod"], placed["result"]
    containers = manifest["spec"]["containers"]
    entry = {"namespace": "team", "name": manifest["metadata"]["name"], "containers": containers}
    if by_allocation:
        return entry | {"allocations": result["allocations"]}
    return entry | {"annotations": manifest["metadata"]["annotations"]}


def with_pods(nodes: list[Json], placed: list[Json], *, by_allocation: bool) -> list[Json]:
    """The nodes with the pods that were placed on them."""
    result = []
    for bare in nodes:
        entries = [
            pod_entry(placement, by_allocation=by_allocation)
            for placement in placed
            if placement["node"] == bare["metadata"]["name"]
        ]
        metadata = bare["metadata"]
        annotations = {**metadata["annotations"], PODS: json.dumps(entries)}
        result.append(bare | {"metadata": {**metadata, "annotations": annotations}})
    return result


def call_reasons(response: Json) -> dict[str, tuple[str, bool]]:
    """Every node of a call with its reason, empty if it fits."""
    by_node = {item["metadata"]["name"]: ("", False) for item in response["Nodes"]["items"]}
    by_node |= {name: (text, False) for name, text in response["FailedNodes"].items()}
    unresolvable = response["FailedAndUnresolvableNodes"].items()
    return by_node | {name: (text, True) for name, text in unresolvable}


def session_reasons(evaluation: Json) -> dict[str, tuple[str, bool]]:
    """Every node of a session's evaluation with its reason, empty if it fits."""
    by_node = dict.fromkeys(evaluation["feasible"], ("", False))
    for group in evaluation["refused"]:
        by_node |= dict.fromkeys(group["nodes"], (group["reason"], group["unresolvable"]))
    return by_node


def plan_reasons(
    new_pod: Json, nodes: list[Json], placed: list[Json], context: SimulationContext
) -> dict[str, str]:
    """Return the planner's result per node, with the placed pods running."""
    running = [
        {
            **entry["pod"],
            "apiVersion": "v1",
            "kind": "Pod",
            "metadata": {
                **entry["pod"]["metadata"],
                "uid": entry["pod"]["metadata"]["name"],
                "annotations": {
                    **entry["pod"]["metadata"]["annotations"],
                    **entry["result"]["allocations"],
                },
            },
            "spec": {**entry["pod"]["spec"], "nodeName": entry["node"]},
            "status": {"phase": "Running"},
        }
        for entry in placed
    ]
    objects = [*({"apiVersion": "v1", "kind": "Node", **item} for item in nodes), *running]
    document = {"apiVersion": "v1", "kind": "List", "items": objects}
    snapshot = assemble(
        decode([InputSource("in", json.dumps(document).encode())]), context.families
    )
    tables = ClassTables(snapshot.ledger, Framework(DEVICES_ONLY), context.families)
    pod_class = context.judge.class_of(read_pod(json.dumps(new_pod).encode(), "pod", DecodeCache()))
    results = {name: tables.place(pod_class, row) for name, row in snapshot.ledger.rows.items()}
    return {
        name: result.text if isinstance(result, Rejection) else ""
        for name, result in results.items()
    }


@given(scenarios())
def test_session_stateless_call_and_plan_agree(
    scenario: tuple[list[Json], list[tuple[Json, int]]],
) -> None:
    nodes, attempts = scenario
    caller = SessionCaller()
    caller.open(*nodes)
    placed: list[Json] = []

    for new_pod, position in attempts:
        name = nodes[position]["metadata"]["name"]
        by_pods = simulate_filter(
            new_pod, *with_pods(nodes, placed, by_allocation=False), context=CONTEXT
        )
        by_texts = simulate_filter(
            new_pod, *with_pods(nodes, placed, by_allocation=True), context=CONTEXT
        )
        evaluation = caller.evaluate(new_pod, allocations=True)
        result = caller.place(new_pod, name)

        assert call_reasons(by_pods) == call_reasons(by_texts) == session_reasons(evaluation)
        assert by_pods["allocations"] == by_texts["allocations"]
        assert {k: v for k, v in evaluation["allocations"].items() if v} == by_pods["allocations"]
        in_plan = plan_reasons(new_pod, nodes, placed, CONTEXT)
        assert {name: text for name, (text, _) in call_reasons(by_pods).items()} == in_plan
        assert result["placed"] == (session_reasons(evaluation)[name][0] == "")
        if result["placed"]:
            placed.append({"pod": new_pod, "node": name, "result": result})


@pytest.mark.exhaustive
@given(scenarios(), st.randoms(use_true_random=False))
def test_caching_does_not_change_responses(
    scenario: tuple[list[Json], list[tuple[Json, int]]], rng: Any
) -> None:
    nodes, attempts = scenario
    bodies = [body(new_pod, *nodes) for new_pod, _ in attempts]
    order = [*bodies, *bodies]
    rng.shuffle(order)
    shared_context = build_context()

    for payload in order:
        response = filter_simulation(payload, shared_context).body

        assert response == filter_simulation(payload, build_context()).body
        assert read(response)["Error"] == ""
