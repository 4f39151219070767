"""Simulated scale-up of warm and empty node groups on a real control plane.

kube-scheduler sends full nodes (`nodeCacheCapable: false`); its requests must never be confused
with simulations.
"""

import json
import subprocess
import sys
import urllib.error
import urllib.request
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any, Final

import pytest

from springtide.client import AccessDeniedError, Client, Server, ServiceUnreachableError
from springtide.wire import yaml
from springtide.wire.hami import register
from tests.e2e.conftest import Planes
from tests.e2e.simulation.profiles import (
    DEFINITIONS,
    MERGE,
    PROFILES,
    a_node,
    a_profile,
    cards,
    is_listed,
)
from tests.e2e.support.commands import Object, PlaneOptions
from tests.e2e.support.controlplane import ControlPlane
from tests.e2e.support.extender_process import extender, extender_config, shared_gpu_pod
from tests.e2e.support.node_fleet import running_fleet
from tests.e2e.support.objects import NODES, PODS, annotations, phases, readiness
from tests.support.builders.profiles import CARDS, definition
from tests.support.builders.records import REGISTRATION
from tests.support.harness.polling import eventually
from tests.support.harness.ports import free_port
from tests.support.harness.simulation_server import CLIENT, SimulationPki

ALLOCATED: Final = "hami.io/vgpu-devices-allocated"
MEMORY: Final = 24_576
RIGHTS: Final = Path(__file__).parents[3] / "deploy" / "simulation" / "rbac.yaml"
ROLES: Final = "/apis/rbac.authorization.k8s.io/v1"
ROBOT: Final = "robot"
CALLER: Final = "caller"
pytestmark = pytest.mark.timeout(240)


def half(name: str, pool: str) -> Object:
    """Return a pod of a pool of which two fill a card of it."""
    pod = shared_gpu_pod(name, memory_mib=MEMORY // 2, cores=50)
    pod["spec"]["nodeSelector"] = {"pool": pool}
    return pod


def why(plane: ControlPlane, name: str) -> str:
    """Return kube-scheduler's message for an unschedulable pod."""
    conditions = plane.ask("GET", f"{PODS}/{name}")["status"].get("conditions", [])
    found: list[str] = [each.get("message", "") for each in conditions if each["status"] == "False"]
    return " ".join(found)


def place(plane: ControlPlane, name: str) -> str:
    """Return the node of a pod, empty if it has none."""
    found: str = plane.ask("GET", f"{PODS}/{name}")["spec"].get("nodeName", "")
    return found


def state(plane: ControlPlane) -> list[Any]:
    """Return everything that a decision could have changed."""
    pods = [each["metadata"] for each in plane.ask("GET", PODS)["items"]]
    nodes = [each["metadata"]["annotations"] for each in plane.ask("GET", NODES)["items"]]
    return [pods, nodes]


@contextmanager
def simulation(plane: ControlPlane, folder: Path, port: int) -> Iterator[Client]:
    """Run the extender with a simulation subprocess and yield a client."""
    papers, simulated = SimulationPki(folder), free_port()
    files = papers.files
    options = (
        f"--simulation-bind-address=127.0.0.1:{simulated}",
        f"--simulation-cert-file={files.certificate}",
        f"--simulation-key-file={files.key}",
        f"--simulation-client-ca-file={files.client_authorities}",
        f"--simulation-identity={CLIENT}",
    )
    certificate, key, authority = papers.written(CLIENT)
    server = Server(
        url=f"https://localhost:{simulated}", ca_file=authority, cert_file=certificate, key_file=key
    )
    with (
        extender(plane, port, folder / "extender.log", options=options) as process,
        Client(server) as client,
    ):
        eventually(lambda: answers(client), bool)
        yield client
        process.terminate()
        assert process.wait(60) == 0


def answers(client: Client) -> bool:
    """Return whether the simulation is there."""
    try:
        client.filter(half("probe", "any"), [])
    except ServiceUnreachableError:
        return False
    return True


def template(plane: ControlPlane, node: str) -> Object:
    """Return the node that an autoscaler would add to the group of this one."""
    found: Object = plane.ask("GET", f"{NODES}/{node}")
    metadata = found["metadata"]
    kept = {
        "name": "template",
        "labels": metadata["labels"],
        "annotations": metadata["annotations"],
    }
    return {**found, "metadata": kept}


def fits(client: Client, pod: Object, node: Object) -> bool:
    """Return whether a pod would fit a node."""
    answer = client.filter(pod, [node])
    assert answer.nodes is not None
    return bool(answer.nodes.items)


def registers(plane: ControlPlane, node: str) -> None:
    """Register a node's devices."""
    text = register.encode(cards(node, 1, memory_mib=MEMORY))
    said = {"metadata": {"annotations": {REGISTRATION: text}}}
    plane.ask("PATCH", f"{NODES}/{node}", said, content_type=MERGE)


def is_ready(plane: ControlPlane, node: str) -> bool:
    """Return whether a node is."""
    return readiness(plane).get(node) == "True"


def code(port: int, path: str) -> int:
    """Return how the live listener answers a post."""
    request = urllib.request.Request(f"http://127.0.0.1:{port}{path}", data=b"{}", method="POST")
    try:
        with urllib.request.urlopen(request, timeout=10) as response:
            return int(response.status)
    except urllib.error.HTTPError as fault:
        return fault.code


def test_a_warm_group_and_a_cold_one_grow_as_it_was_simulated(
    planes: Planes, tmp_path: Path
) -> None:
    port = free_port()
    whole_nodes = {**extender_config(port), "nodeCacheCapable": False}
    plane = planes(PlaneOptions(has_controllers=True, extenders=(whole_nodes,)))
    plane.create(DEFINITIONS, definition())
    eventually(lambda: is_listed(plane), bool)
    plane.create(PROFILES, a_profile("cold", devices=[{**CARDS, "count": 1, "memoryMiB": MEMORY}]))
    warm = a_node("warm-1", "warm", cards("warm", 1, memory_mib=MEMORY))

    with running_fleet(plane, [warm]), simulation(plane, tmp_path, port) as client:
        for name in ("p1", "p2"):
            plane.create(PODS, half(name, "warm"))
        eventually(lambda: phases(plane), lambda seen: [*seen.values()] == ["Running"] * 2)
        for name, pool in (("p3", "warm"), ("c1", "cold")):
            plane.create(PODS, half(name, pool))
        refused = eventually(
            lambda: why(plane, "p3"), lambda seen: "CardInsufficientMemory" in seen
        )
        eventually(lambda: why(plane, "c1"), bool)
        before = state(plane)
        pod = plane.ask("GET", f"{PODS}/p3")
        simulated = [
            fits(client, pod, template(plane, "warm-1")),
            fits(client, pod, {"metadata": {"name": "template", "labels": {"pool": "cold"}}}),
            fits(client, pod, {"metadata": {"name": "template", "labels": {"pool": "other"}}}),
        ]
        after = state(plane)
        live = [annotations(plane, f"{PODS}/{name}").get(ALLOCATED) for name in ("p1", "p2", "p3")]

        with running_fleet(plane, [a_node("warm-2", "warm"), a_node("cold-1", "cold")]):
            eventually(
                lambda: [is_ready(plane, name) for name in ("warm-2", "cold-1")],
                all,
            )
            unregistered = eventually(
                lambda: [why(plane, name) for name in ("p3", "c1")],
                lambda seen: all("node unregistered" in each for each in seen),
            )
            waiting = [place(plane, name) for name in ("p3", "c1")]
            for name in ("warm-2", "cold-1"):
                registers(plane, name)
            bound = eventually(lambda: [place(plane, name) for name in ("p3", "c1")], all)

        codes = [code(port, "/filter-simulation"), code(port, "/v1/estimate")]

    assert "1/1 CardInsufficientMemory" in refused
    assert simulated == [True, True, False]
    assert before == after
    assert [bool(each) for each in live] == [True, True, False]
    assert len(unregistered) == 2
    assert waiting == ["", ""]
    assert bound == ["warm-2", "cold-1"]
    assert codes == [404, 404]
    assert b'"event":"bug"' not in (tmp_path / "extender.log").read_bytes()


def grant(plane: ControlPlane) -> None:
    """Grant only the permissions of `deploy/simulation`."""
    documents: list[Any] = [
        each.value for each in yaml.load_documents(RIGHTS.read_bytes(), RIGHTS.name)
    ]
    (role,) = [each for each in documents if each["kind"] == "ClusterRole"]
    plane.create(f"{ROLES}/clusterroles", role)
    binding = {
        "metadata": {"name": ROBOT},
        "roleRef": {
            "apiGroup": "rbac.authorization.k8s.io",
            "kind": "ClusterRole",
            "name": role["metadata"]["name"],
        },
        "subjects": [{"kind": "User", "name": ROBOT, "apiGroup": "rbac.authorization.k8s.io"}],
    }
    plane.create(f"{ROLES}/clusterrolebindings", binding)


@contextmanager
def alone(plane: ControlPlane, papers: SimulationPki, port: int, *options: str) -> Iterator[None]:
    """Run a simulation with these rights while the block is entered."""
    files = papers.files
    said = {
        "apiVersion": "springtide.io/v1alpha1",
        "kind": "ExtenderConfiguration",
        "shutdownDelay": "0s",
        "simulation": {
            "bindAddress": f"127.0.0.1:{port}",
            "tls": {"certFile": files.certificate, "keyFile": files.key},
            "identities": [CALLER],
            "tokenReview": {"enabled": True},
        },
    }
    config = papers.folder / "simulation.yaml"
    config.write_text(json.dumps(said))
    command = [
        sys.executable, "-m", "springtide", "extender", "--simulation-only",
        f"--config={config}", f"--kubeconfig={plane.kubeconfig(ROBOT)}", *options,
    ]  # fmt: skip
    with (papers.folder / "simulation.log").open("wb") as log:
        process = subprocess.Popen(command, stderr=log)
        try:
            yield
            process.terminate()
            assert process.wait(60) == 0
        finally:
            process.kill()
            process.wait()


def test_tokens_are_reviewed_and_profiles_followed_with_the_rights_of_the_example(
    planes: Planes, tmp_path: Path
) -> None:
    users = {
        name: f"{name}-token,{name},{number}" for number, name in enumerate((ROBOT, CALLER), 9)
    }
    plane = planes(PlaneOptions(users=users))
    grant(plane)
    plane.create(DEFINITIONS, definition())
    eventually(lambda: is_listed(plane), bool)
    papers, port = SimulationPki(tmp_path), free_port()
    cold: Object = {"metadata": {"name": "template", "labels": {"pool": "cold"}}}
    pod = half("p", "cold")

    def caller(token: str) -> Client:
        url = f"https://localhost:{port}"
        return Client(Server(url=url, ca_file=papers.files.client_authorities, token=token))

    with (
        alone(plane, papers, port),
        caller(f"{CALLER}-token") as known,
        caller(f"{ROBOT}-token") as unlisted,
        caller("made-up") as unknown,
    ):
        eventually(lambda: answers(known), bool)
        before = fits(known, pod, cold)
        plane.create(
            PROFILES, a_profile("cold", devices=[{**CARDS, "count": 1, "memoryMiB": MEMORY}])
        )
        after = eventually(lambda: fits(known, pod, cold), bool)
        with pytest.raises(AccessDeniedError, match=f"{ROBOT} is not authorized"):
            unlisted.filter(pod, [cold])
        with pytest.raises(AccessDeniedError, match="rejected the bearer token"):
            unknown.filter(pod, [cold])

    assert (before, after) == (False, True)
    told = (tmp_path / "simulation.log").read_text()
    assert '"level":"error"' not in told
    assert "-token" not in told


def test_the_extender_client_of_kube_scheduler_sees_a_full_node_as_full(
    planes: Planes, tmp_path: Path
) -> None:
    papers, live_port, port = SimulationPki(tmp_path), free_port(), free_port()
    certificate, key, authority = papers.written(CALLER)
    # kube-scheduler calls the live extender only for nodes that the simulation has let through.
    simulated = {
        **extender_config(port),
        "urlPrefix": f"https://127.0.0.1:{port}",
        "filterVerb": "filter-simulation",
        "bindVerb": "",
        "managedResources": [],
        "nodeCacheCapable": False,
        "enableHTTPS": True,
        "tlsConfig": {"caFile": authority, "certFile": certificate, "keyFile": key},
    }
    users = {ROBOT: f"{ROBOT}-token,{ROBOT},9"}
    plane = planes(
        PlaneOptions(
            has_controllers=True, extenders=(simulated, extender_config(live_port)), users=users
        )
    )
    grant(plane)
    options = ("--simulation-live-nodes", f"--simulation-client-ca-file={authority}")

    with (
        running_fleet(plane, [a_node("gpu", "warm", cards("gpu", 1, memory_mib=MEMORY))]),
        extender(plane, live_port, tmp_path / "extender.log"),
        alone(plane, papers, port, *options),
    ):
        plane.create(PODS, shared_gpu_pod("first", memory_mib=20_000, cores=10))
        eventually(lambda: phases(plane), lambda seen: seen == {"first": "Running"})
        plane.create(PODS, shared_gpu_pod("second", memory_mib=20_000, cores=10))
        rejection = eventually(lambda: why(plane, "second"), bool)
        plane.create(PODS, shared_gpu_pod("small", memory_mib=4000, cores=10))
        eventually(lambda: place(plane, "small"), bool)

    assert "1/1 CardInsufficientMemory" in rejection
    assert "default/second" not in (tmp_path / "extender.log").read_text()
