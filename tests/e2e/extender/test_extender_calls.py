"""kube-scheduler's requests still match `tests/recorded/kube-extender-calls`.

Fields and types are compared, not values. SPRINGTIDE_REGENERATE=1 records them again.
"""

import json
from collections.abc import Iterator, Sequence
from contextlib import ExitStack
from typing import Final

import pytest

from tests.e2e.conftest import PlaneFactory
from tests.e2e.support.commands import Object, PlaneOptions
from tests.e2e.support.controlplane import ControlPlane
from tests.e2e.support.node_fleet import running_fleet
from tests.e2e.support.objects import PODS, a_pod, phases
from tests.e2e.support.permissive_extender import BIND, FILTER, PRIORITIZE, accept_all, calls
from tests.e2e.support.recorded_requests import assert_matches_recording
from tests.support.fakes.kubernetes.device_plugin import NVIDIA
from tests.support.fakes.kubernetes.live_fleet import gpu_node
from tests.support.fakes.scripted_server import Body, ScriptedServer, scripted_server
from tests.support.harness.polling import eventually

NODES: Final = ("gpu-1", "gpu-2")

pytestmark = pytest.mark.timeout(180)


class ExtenderPair:
    """Two extenders of one scheduler: one receives node names, the other full nodes."""

    def __init__(self, plane: ControlPlane, names: ScriptedServer, nodes: ScriptedServer) -> None:
        self.plane = plane
        self.names = names
        self.nodes = nodes


def extender_config(extender: ScriptedServer, *, resource: str, by_names: bool) -> Object:
    """Return an extender's configuration as HAMi's chart has it."""
    binds = {"bindVerb": "bind"} if by_names else {}
    return {
        "urlPrefix": extender.url,
        "filterVerb": "filter",
        "prioritizeVerb": "prioritize",
        **binds,
        "weight": 1,
        "nodeCacheCapable": by_names,
        "httpTimeout": "30s",
        "managedResources": [{"name": resource, "ignoredByScheduler": True}],
    }


@pytest.fixture(scope="module")
def pair(planes: PlaneFactory) -> Iterator[ExtenderPair]:
    """A scheduler with two extenders that manage different resources."""
    with ExitStack() as stack:
        started: list[ControlPlane] = []
        handler = accept_all(lambda args: bind(started[0], args))
        names = stack.enter_context(scripted_server(handler))
        nodes = stack.enter_context(scripted_server(handler))
        extenders = (
            extender_config(names, resource=NVIDIA.resource, by_names=True),
            extender_config(nodes, resource="nvidia.com/gpumem", by_names=False),
        )
        plane = planes(PlaneOptions(has_controllers=True, extenders=extenders))
        started.append(plane)
        stack.enter_context(running_fleet(plane, [gpu_node(name, cards=2) for name in NODES]))
        schedule_pod_on_each(plane, NODES)
        plane.create(PODS, device_pod("names", **{NVIDIA.resource: "1"}))
        plane.create(PODS, device_pod("nodes", **{"nvidia.com/gpumem": "3000"}))
        eventually(lambda: phases(plane), is_settled)
        yield ExtenderPair(plane, names, nodes)


def schedule_pod_on_each(plane: ControlPlane, nodes: Sequence[str]) -> None:
    """Return when the scheduler has put a pod on each node: it knows then that all are ready."""
    for name in nodes:
        selector = {"kubernetes.io/hostname": name}
        plane.create(PODS, a_pod(f"first-on-{name}", nodeSelector=selector))
    eventually(lambda: phases(plane), lambda by_pod: set(by_pod.values()) == {"Running"})


def device_pod(name: str, **limits: str) -> Object:
    pod = a_pod(name, limits=({}, limits), annotations={"nvidia.com/use-gputype": "A100"})
    init = {"name": "init", "image": "registry.invalid/init:1", "command": ["true"]}
    pod["metadata"]["labels"] = {"app": "train"}
    pod["spec"] |= {"initContainers": [init], "nodeSelector": {"kubernetes.io/os": "linux"}}
    return pod


def bind(plane: ControlPlane, args: Body) -> None:
    target = {"apiVersion": "v1", "kind": "Node", "name": args["Node"]}
    metadata = {"name": args["PodName"], "uid": args["PodUID"]}
    body = {"apiVersion": "v1", "kind": "Binding", "metadata": metadata, "target": target}
    plane.create(f"/api/v1/namespaces/{args['PodNamespace']}/pods/{metadata['name']}/binding", body)


def is_settled(by_pod: dict[str, str]) -> bool:
    # No scheduler reserved cards for the first, so the plugin has none to give.
    return (by_pod["names"], by_pod["nodes"]) == ("Failed", "Running")


@pytest.mark.parametrize("path", [FILTER, PRIORITIZE])
def test_calls_by_names_are_as_recorded(path: str, pair: ExtenderPair) -> None:
    body = calls(pair.names, path, "names")[0]

    args = json.loads(body)
    assert sorted(args["NodeNames"]) == sorted(NODES)
    assert args["Nodes"] is None
    assert_matches_recording(body, f"names-{path.removeprefix('/')}")


@pytest.mark.parametrize("path", [FILTER, PRIORITIZE])
def test_calls_by_nodes_are_as_recorded(path: str, pair: ExtenderPair) -> None:
    body = calls(pair.nodes, path, "nodes")[0]

    args = json.loads(body)
    assert sorted(node["metadata"]["name"] for node in args["Nodes"]["items"]) == sorted(NODES)
    assert args["NodeNames"] is None
    assert_matches_recording(body, f"nodes-{path.removeprefix('/')}")


def test_bind_calls_are_as_recorded(pair: ExtenderPair) -> None:
    (body,) = calls(pair.names, BIND, "names")

    assert json.loads(body)["Node"] in NODES
    assert_matches_recording(body, "bind")


def test_extenders_are_not_called_for_a_pod_without_managed_resources(pair: ExtenderPair) -> None:
    pair.plane.create(PODS, a_pod("plain"))

    eventually(lambda: phases(pair.plane), lambda by_pod: by_pod.get("plain") == "Running")

    assert calls(pair.names, FILTER, "plain") == []
    assert calls(pair.nodes, FILTER, "plain") == []
