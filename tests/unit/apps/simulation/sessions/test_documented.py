"""The documented simulation examples match the actual responses."""

import json
import re
from pathlib import Path

from springtide.apps.simulation.sessions import build_context, filter_simulation
from springtide.engine.simulation.bounds import SimulationBounds
from tests.support.harness.simulation_service import PODS, Json, read, reasons

PAGE = Path(__file__).resolve().parents[5] / "docs" / "reference/simulation-api.md"


def examples() -> list[str]:
    """The JSON texts of the page, in order."""
    return re.findall(r"```json\n(.*?)```", PAGE.read_text(encoding="utf-8"), re.DOTALL)


def test_example_request_gets_the_documented_response() -> None:
    call, documented = (json.loads(text) for text in examples()[:2])

    response = read(filter_simulation(json.dumps(call).encode(), build_context()).body)

    assert response["Nodes"]["items"] == call["Nodes"]["items"][:1]
    assert {**response, "Nodes": None} == {**documented, "Nodes": None}


def test_documented_simulated_pods_annotation_is_read() -> None:
    call, _, running = (json.loads(text) for text in examples()[:3])
    node: Json = call["Nodes"]["items"][0]
    node["metadata"]["annotations"][PODS] = json.dumps(running)

    response = read(filter_simulation(json.dumps(call).encode(), build_context()).body)

    assert reasons(response)["template-a10"] == "1/1 CardInsufficientMemory"


def test_documented_bounds_match_the_defaults() -> None:
    bounds, text = SimulationBounds(), " ".join(PAGE.read_text(encoding="utf-8").split())

    for phrase in (
        f"{bounds.operations_max:,} changes",
        f"{bounds.responses_bytes_max >> 20} MiB of responses",
        f"{bounds.lease_s:.0f} s",
        f"{bounds.lease_s_max / 60:.0f} minutes",
        f"{bounds.sessions_per_client_max} sessions per client",
        f"{bounds.session_nodes_max:,} nodes",
        f"{bounds.session_pods_max:,} pods",
        f"{bounds.batch_max:,} items",
        f"{bounds.fork_depth_max} open forks",
    ):
        assert phrase in text, phrase
