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
from tests.e2e.conftest import PlaneFactory
from tests.e2e.simulation.profiles import (
    DEFINITIONS,
    MERGE,
    PROFILES,
    cards,
    is_crd_served,
    pool_node,
    pool_profile,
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
MEMORY_MIB: Final = 24_576
RBAC_MANIFEST: Final = Path(__file__).parents[3] / "deploy" / "simulation" / "rbac.yaml"
ROLES: Final = "/apis/rbac.authorization.k8s.io/v1"
SERVER_USER: Final = "robot"
CALLER: Final = "caller"
pytestmark = pytest.mark.timeout(240)


def half_card_pod(name: str, pool: str) -> Object:
    """Return a pod that selects a pool and needs half of one of its cards."""
    pod = shared_gpu_pod(name, memory_mib=MEMORY_MIB // 2, cores=50)
    pod["spec"]["nodeSelector"] = {"pool": pool}
    return pod


def unschedulable_message(plane: ControlPlane, name: str) -> str:
    """Return kube-scheduler's message for an unschedulable pod."""
    conditions = plane.request("GET", f"{PODS}/{name}")["status"].get("conditions", [])
    messages: list[str] = [
        item.get("message", "") for item in conditions if item["status"] == "False"
    ]
    return " ".join(messages)


def node_of(plane: ControlPlane, name: str) -> str:
    """Return the node of a pod, empty if it has none."""
    node: str = plane.request("GET", f"{PODS}/{name}")["spec"].get("nodeName", "")
    return node


def state(plane: ControlPlane) -> list[Any]:
    """Return everything that a decision could have changed."""
    pods = [pod["metadata"] for pod in plane.request("GET", PODS)["items"]]
    nodes = [node["metadata"]["annotations"] for node in plane.request("GET", NODES)["items"]]
    return [pods, nodes]


@contextmanager
def simulation(plane: ControlPlane, folder: Path, port: int) -> Iterator[Client]:
    """Run the extender with a simulation subprocess and yield a client."""
    pki, simulation_port = SimulationPki(folder), free_port()
    files = pki.files
    options = (
        f"--simulation-address=127.0.0.1:{simulation_port}",
        f"--simulation-cert-file={files.certificate}",
        f"--simulation-key-file={files.key}",
        f"--simulation-client-ca-file={files.client_authorities}",
        f"--simulation-identity={CLIENT}",
    )
    certificate, key, authority = pki.write_client_cert(CLIENT)
    server = Server(
        url=f"https://localhost:{simulation_port}",
        ca_file=authority,
        cert_file=certificate,
        key_file=key,
    )
    with (
        extender(plane, port, folder / "extender.log", options=options) as process,
        Client(server) as client,
    ):
        eventually(lambda: is_reachable(client), bool)
        yield client
        process.terminate()
        assert process.wait(60) == 0


def is_reachable(client: Client) -> bool:
    try:
        client.filter(half_card_pod("probe", "any"), [])
    except ServiceUnreachableError:
        return False
    return True


def template(plane: ControlPlane, node: str) -> Object:
    """Return the node that an autoscaler would add to the group of this one."""
    stored: Object = plane.request("GET", f"{NODES}/{node}")
    metadata = stored["metadata"]
    template_metadata = {
        "name": "template",
        "labels": metadata["labels"],
        "annotations": metadata["annotations"],
    }
    return {**stored, "metadata": template_metadata}


def fits(client: Client, pod: Object, node: Object) -> bool:
    """Return whether a pod would fit a node."""
    result = client.filter(pod, [node])
    assert result.nodes is not None
    return bool(result.nodes.items)


def register_devices(plane: ControlPlane, node: str) -> None:
    text = register.encode(cards(node, 1, memory_mib=MEMORY_MIB))
    patch = {"metadata": {"annotations": {REGISTRATION: text}}}
    plane.request("PATCH", f"{NODES}/{node}", patch, content_type=MERGE)


def is_ready(plane: ControlPlane, node: str) -> bool:
    return readiness(plane).get(node) == "True"


def post_status(port: int, path: str) -> int:
    """Return the live listener's status code for a POST."""
    request = urllib.request.Request(f"http://127.0.0.1:{port}{path}", data=b"{}", method="POST")
    try:
        with urllib.request.urlopen(request, timeout=10) as response:
            return int(response.status)
    except urllib.error.HTTPError as error:
        return error.code


@pytest.mark.smoke
def test_warm_and_cold_groups_scale_up_as_simulated(planes: PlaneFactory, tmp_path: Path) -> None:
    port = free_port()
    whole_nodes = {**extender_config(port), "nodeCacheCapable": False}
    plane = planes(PlaneOptions(has_controllers=True, extenders=(whole_nodes,)))
    plane.create(DEFINITIONS, definition())
    eventually(lambda: is_crd_served(plane), bool)
    plane.create(
        PROFILES, pool_profile("cold", devices=[{**CARDS, "count": 1, "memoryMiB": MEMORY_MIB}])
    )
    warm = pool_node("warm-1", "warm", cards("warm", 1, memory_mib=MEMORY_MIB))

    with running_fleet(plane, [warm]), simulation(plane, tmp_path, port) as client:
        for name in ("p1", "p2"):
            plane.create(PODS, half_card_pod(name, "warm"))
        eventually(lambda: phases(plane), lambda by_pod: [*by_pod.values()] == ["Running"] * 2)
        for name, pool in (("p3", "warm"), ("c1", "cold")):
            plane.create(PODS, half_card_pod(name, pool))
        rejection = eventually(
            lambda: unschedulable_message(plane, "p3"),
            lambda message: "CardInsufficientMemory" in message,
        )
        eventually(lambda: unschedulable_message(plane, "c1"), bool)
        before = state(plane)
        pod = plane.request("GET", f"{PODS}/p3")
        simulated = [
            fits(client, pod, template(plane, "warm-1")),
            fits(client, pod, {"metadata": {"name": "template", "labels": {"pool": "cold"}}}),
            fits(client, pod, {"metadata": {"name": "template", "labels": {"pool": "other"}}}),
        ]
        after = state(plane)
        live = [annotations(plane, f"{PODS}/{name}").get(ALLOCATED) for name in ("p1", "p2", "p3")]

        with running_fleet(plane, [pool_node("warm-2", "warm"), pool_node("cold-1", "cold")]):
            eventually(
                lambda: [is_ready(plane, name) for name in ("warm-2", "cold-1")],
                all,
            )
            unregistered = eventually(
                lambda: [unschedulable_message(plane, name) for name in ("p3", "c1")],
                lambda messages: all("node unregistered" in message for message in messages),
            )
            pending_nodes = [node_of(plane, name) for name in ("p3", "c1")]
            for name in ("warm-2", "cold-1"):
                register_devices(plane, name)
            bound = eventually(lambda: [node_of(plane, name) for name in ("p3", "c1")], all)

        codes = [post_status(port, "/filter-simulation"), post_status(port, "/v1/estimate")]

    assert "1/1 CardInsufficientMemory" in rejection
    assert simulated == [True, True, False]
    assert before == after
    assert [bool(allocation) for allocation in live] == [True, True, False]
    assert len(unregistered) == 2
    assert pending_nodes == ["", ""]
    assert bound == ["warm-2", "cold-1"]
    assert codes == [404, 404]
    assert b'"event":"bug"' not in (tmp_path / "extender.log").read_bytes()


def grant(plane: ControlPlane) -> None:
    """Grant only the permissions of `deploy/simulation`."""
    documents: list[Any] = [
        document.value
        for document in yaml.load_documents(RBAC_MANIFEST.read_bytes(), RBAC_MANIFEST.name)
    ]
    (role,) = [document for document in documents if document["kind"] == "ClusterRole"]
    plane.create(f"{ROLES}/clusterroles", role)
    binding = {
        "metadata": {"name": SERVER_USER},
        "roleRef": {
            "apiGroup": "rbac.authorization.k8s.io",
            "kind": "ClusterRole",
            "name": role["metadata"]["name"],
        },
        "subjects": [
            {"kind": "User", "name": SERVER_USER, "apiGroup": "rbac.authorization.k8s.io"}
        ],
    }
    plane.create(f"{ROLES}/clusterrolebindings", binding)


@contextmanager
def standalone_simulation(
    plane: ControlPlane, pki: SimulationPki, port: int, *options: str
) -> Iterator[None]:
    """Run a standalone simulation server with the permissions of `deploy/simulation`."""
    files = pki.files
    document = {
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
    config = pki.folder / "simulation.yaml"
    config.write_text(json.dumps(document))
    command = [
        sys.executable, "-m", "springtide", "extender", "--simulation-only",
        f"--config={config}", f"--kubeconfig={plane.kubeconfig(SERVER_USER)}", *options,
    ]  # fmt: skip
    with (pki.folder / "simulation.log").open("wb") as log:
        process = subprocess.Popen(command, stderr=log)
        try:
            yield
            process.terminate()
            assert process.wait(60) == 0
        finally:
            process.kill()
            process.wait()


def test_token_review_and_profile_watch_work_with_the_shipped_permissions(
    planes: PlaneFactory, tmp_path: Path
) -> None:
    users = {
        name: f"{name}-token,{name},{number}"
        for number, name in enumerate((SERVER_USER, CALLER), 9)
    }
    plane = planes(PlaneOptions(users=users))
    grant(plane)
    plane.create(DEFINITIONS, definition())
    eventually(lambda: is_crd_served(plane), bool)
    pki, port = SimulationPki(tmp_path), free_port()
    cold: Object = {"metadata": {"name": "template", "labels": {"pool": "cold"}}}
    pod = half_card_pod("p", "cold")

    def caller(token: str) -> Client:
        url = f"https://localhost:{port}"
        return Client(Server(url=url, ca_file=pki.files.client_authorities, token=token))

    with (
        standalone_simulation(plane, pki, port),
        caller(f"{CALLER}-token") as authorized,
        caller(f"{SERVER_USER}-token") as unlisted,
        caller("made-up") as unknown,
    ):
        eventually(lambda: is_reachable(authorized), bool)
        before = fits(authorized, pod, cold)
        plane.create(
            PROFILES, pool_profile("cold", devices=[{**CARDS, "count": 1, "memoryMiB": MEMORY_MIB}])
        )
        after = eventually(lambda: fits(authorized, pod, cold), bool)
        with pytest.raises(AccessDeniedError, match=f"{SERVER_USER} is not authorized"):
            unlisted.filter(pod, [cold])
        with pytest.raises(AccessDeniedError, match="rejected the bearer token"):
            unknown.filter(pod, [cold])

    assert (before, after) == (False, True)
    log = (tmp_path / "simulation.log").read_text()
    assert '"level":"error"' not in log
    assert "-token" not in log


def test_the_extender_client_of_kube_scheduler_sees_a_full_node_as_full(
    planes: PlaneFactory, tmp_path: Path
) -> None:
    pki, live_port, port = SimulationPki(tmp_path), free_port(), free_port()
    certificate, key, authority = pki.write_client_cert(CALLER)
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
    users = {SERVER_USER: f"{SERVER_USER}-token,{SERVER_USER},9"}
    plane = planes(
        PlaneOptions(
            has_controllers=True, extenders=(simulated, extender_config(live_port)), users=users
        )
    )
    grant(plane)
    options = ("--simulation-live-nodes", f"--simulation-client-ca-file={authority}")

    with (
        running_fleet(plane, [pool_node("gpu", "warm", cards("gpu", 1, memory_mib=MEMORY_MIB))]),
        extender(plane, live_port, tmp_path / "extender.log"),
        standalone_simulation(plane, pki, port, *options),
    ):
        plane.create(PODS, shared_gpu_pod("first", memory_mib=20_000, cores=10))
        eventually(lambda: phases(plane), lambda by_pod: by_pod == {"first": "Running"})
        plane.create(PODS, shared_gpu_pod("second", memory_mib=20_000, cores=10))
        rejection = eventually(lambda: unschedulable_message(plane, "second"), bool)
        plane.create(PODS, shared_gpu_pod("small", memory_mib=4000, cores=10))
        eventually(lambda: node_of(plane, "small"), bool)

    assert "1/1 CardInsufficientMemory" in rejection
    assert "default/second" not in (tmp_path / "extender.log").read_text()
