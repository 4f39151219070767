"""deploy/simulation is valid and grants exactly the permissions used."""

import asyncio
from pathlib import Path

import msgspec

from springtide.apps.simulation.settings import AccessPolicy
from springtide.edge.kube import (
    ConnectionOptions,
    InformerTiming,
    ReadOnlyWatcher,
    TokenReviews,
    connect,
)
from springtide.edge.machine import MachineClock, SeededRng
from springtide.wire import yaml
from springtide.wire.config.extender import ExtenderDocument, read_extender
from springtide.wire.config.simulation import SimulationEntry, check_simulation
from springtide.wire.origin import Origin
from tests.support.fakes.kube_api import ApiReply, KubeApi, serve_api
from tests.support.fakes.list_server import kubeconfig
from tests.support.fakes.object_store import ObjectStore
from tests.support.harness.deploy_folder import DeployFolder
from tests.support.harness.extender import run, until
from tests.support.harness.simulation_server import settings_with, simulator

DEPLOY = DeployFolder("simulation")
NAME = "springtide-simulation"
USER = "system:serviceaccount:kube-system:cluster-autoscaler"
REVIEWS = "/apis/authentication.k8s.io/v1/tokenreviews"


def configured() -> ExtenderDocument:
    """Return the configuration in the ConfigMap."""
    (config_map,) = DEPLOY.documents("configuration.yaml")
    ((name, text),) = config_map["data"].items()
    (source,) = yaml.load_documents(text.encode(), name)
    return read_extender(source.value, origin=Origin(source=name, document=source))


def section() -> SimulationEntry:
    """Return the section of the configuration."""
    entry = configured().simulation
    assert entry is not None
    return entry


def granted() -> set[tuple[str, str, str]]:
    """Return what the role allows."""
    return {
        (group, resource, verb)
        for role in DEPLOY.documents("rbac.yaml")
        if role["kind"] == "ClusterRole"
        for rule in role["rules"]
        for group in rule["apiGroups"]
        for resource in rule["resources"]
        for verb in rule["verbs"]
    }


def test_configuration_is_valid() -> None:
    check_simulation(section(), origin=Origin(source="simulation.yaml"))

    assert section().live_nodes
    assert configured().device_config is not None


def test_role_grants_exactly_the_permissions_used(tmp_path: Path) -> None:
    api = KubeApi(ObjectStore())
    review = {"status": {"authenticated": True, "user": {"username": USER}, "audiences": ["us"]}}
    api.scripted.append((REVIEWS, ApiReply(status=201, body=msgspec.json.encode(review))))

    async def work(folder: Path) -> None:
        timing = InformerTiming(clock=MachineClock(), rng=SeededRng(1), pause=asyncio.sleep)
        async with (
            serve_api(api) as url,
            await connect(
                ConnectionOptions(kubeconfig=kubeconfig(folder / "config", url))
            ) as connection,
            simulator(
                folder,
                settings=settings_with(
                    access=AccessPolicy(identities=frozenset(section().identities))
                ),
                follow=ReadOnlyWatcher(connection, timing=timing).follow,
                cluster=ReadOnlyWatcher(connection, timing=timing),
                review=TokenReviews(connection, audiences=["us"]).user,
            ) as server,
        ):
            await server.server.ready.wait()
            response = await server.request(
                "GET", "/readyz", tls=server.pki.anonymous(), extra="Authorization: Bearer t\r\n"
            )
            assert response.body == b"ok"
            await until(lambda: sum("watch" in request.query for request in api.requests) == 3)

    run(work(tmp_path))
    used = {
        (
            request.path.split("/")[2] if request.path.startswith("/apis/") else "",
            request.path.split("/")[-1],
            "create"
            if request.method == "POST"
            else "watch"
            if "watch" in request.query
            else "list",
        )
        for request in api.requests
    }

    assert used == granted()


def test_ports_names_and_files_are_those_of_the_configuration() -> None:
    _, service, deployment = DEPLOY.documents("deployment.yaml")
    (policy,) = DEPLOY.documents("networkpolicy.yaml")
    pod = deployment["spec"]["template"]
    (container,) = pod["spec"]["containers"]
    ports = {port["name"]: port["containerPort"] for port in container["ports"]}
    mounts = {mount["mountPath"] for mount in container["volumeMounts"]}
    entry = section()

    assert entry.bind_address.endswith(f":{ports['https']}")
    assert entry.metrics_bind_address.endswith(f":{ports['metrics']}")
    files = (entry.tls.cert_file, entry.tls.key_file, entry.tls.client_ca_file)
    assert {str(Path(path).parent) for path in files} <= mounts
    assert service["spec"]["selector"].items() <= pod["metadata"]["labels"].items()
    assert policy["spec"]["podSelector"]["matchLabels"].items() <= pod["metadata"]["labels"].items()
    used = {port["port"] for rule in policy["spec"]["ingress"] for port in rule["ports"]}
    assert used == set(ports)
    assert pod["spec"]["serviceAccountName"] == NAME
