"""deploy/extender is valid and grants exactly the permissions used."""

import asyncio
from pathlib import Path

import msgspec
import pytest

from springtide.apps.extender import ExtenderDeadlines, ExtenderSettings
from springtide.edge.kube import ConnectionOptions, InformerTiming, KubeCluster, connect
from springtide.edge.machine import MachineClock, SeededRng
from springtide.engine.extender import DeviceSchedulerSettings
from springtide.model.device_profile import MISMATCH_TAINT
from springtide.model.lease import Lease
from springtide.runtime.leader_election import LeaderElectionConfig
from springtide.wire.config.extender import read_extender
from springtide.wire.k8s.leases import lease_object
from springtide.wire.origin import Origin
from tests.support.builders.profiles import CARDS, POOL, document
from tests.support.fakes.kube_api import KubeApi, ReceivedRequest, serve_api
from tests.support.fakes.list_server import kubeconfig
from tests.support.fakes.memory_cluster import LEASE_RESOURCE
from tests.support.harness.deploy_extender import DEPLOY, documents, embedded_files
from tests.support.harness.extender import (
    NODES,
    PODS,
    FakeCluster,
    RunningExtender,
    new_scheduler,
    pod_object,
    run,
    running_extender,
    until,
)

NAME = "springtide-extender"
PROFILES = ("springtide.io", "deviceprofiles")
NAMESPACE = "kube-system"
HOST = "springtide-extender-1"
WRITES = {"POST": "create", "PATCH": "patch", "PUT": "update", "DELETE": "delete"}
RARELY_USED = {("", "nodes", "get"), ("", "pods", "get"), ("", "events", "patch")}
"""Used only after a conflict, for another pod's lock, or for a repeated event."""
ON_DEMAND = {
    ("authentication.k8s.io", "tokenreviews", "create"),
    ("authorization.k8s.io", "subjectaccessreviews", "create"),
    ("coordination.k8s.io", "leases", "get"),
}
"""Used only for token clients of /v1/why, for changed allocations, and when the lease watch stalls."""

Permission = tuple[str, str, str]


def granted() -> set[Permission]:
    """Return the extender's permissions, without those of kube-scheduler."""
    return {
        (group, resource, verb)
        for role in documents("rbac.yaml")
        if role["kind"] in ("ClusterRole", "Role") and role["metadata"]["name"] == NAME
        for rule in role["rules"]
        for group in rule["apiGroups"]
        for resource in rule["resources"]
        for verb in rule["verbs"]
    }


def required_permission(request: ReceivedRequest) -> Permission:
    segments = request.path.removeprefix("/").split("/")
    group, rest = ("", segments[2:]) if segments[0] == "api" else (segments[1], segments[3:])
    if rest[0] == "namespaces" and len(rest) > 2:
        rest = rest[2:]
    resource = "/".join([rest[0], *rest[2:]])
    if request.method != "GET":
        return group, resource, WRITES[request.method]
    verb = "watch" if "watch" in request.query else "get" if len(rest) > 1 else "list"
    return group, resource, verb


def conditions(cluster: FakeCluster) -> list[str]:
    status = cluster.store.read(PROFILES, "", "a10").get("status", {})
    return [condition["type"] for condition in status.get("conditions", [])]


def is_tainted(cluster: FakeCluster) -> bool:
    taints = cluster.store.read(NODES, "", "a")["spec"].get("taints") or []
    return any(taint["key"] == MISMATCH_TAINT for taint in taints)


async def reconcile_profiles(extender: RunningExtender, cluster: FakeCluster) -> None:
    """Run the profile controller until its writes are done."""
    profiles = extender.server.profiles
    assert profiles is not None
    for _ in range(10_000):
        if conditions(cluster) and is_tainted(cluster):
            return
        await profiles.reconcile()
        await asyncio.sleep(0)
    raise AssertionError("it never came to that")


@pytest.mark.exhaustive
def test_role_grants_exactly_the_permissions_used(tmp_path: Path) -> None:
    cluster = FakeCluster()
    cluster.add_node("a")
    cluster.store.merge(NODES, "", "a", {"metadata": {"labels": POOL}})
    labels = {"app.kubernetes.io/component": "hami-scheduler"}
    replica = {"metadata": {"name": HOST, "namespace": NAMESPACE, "labels": labels}, "spec": {}}
    cluster.store.create(PODS, NAMESPACE, replica)
    lease = Lease(namespace=NAMESPACE, name="hami-scheduler", holder=f"{HOST}_1", duration_s=3600)
    renewed_lease = msgspec.structs.replace(lease, renewed="2026-01-01T00:00:00.000000Z")
    cluster.store.create(LEASE_RESOURCE, NAMESPACE, lease_object(renewed_lease))
    settings = ExtenderSettings(
        pod_name=HOST,
        pod_namespace=NAMESPACE,
        keeps_profiles=True,
        deadlines=ExtenderDeadlines(drain_s=1.0),
    )
    api = KubeApi(cluster.store)

    async def work(folder: Path) -> None:
        timing = InformerTiming(clock=MachineClock(), rng=SeededRng(1), pause=asyncio.sleep)
        async with serve_api(api) as url:
            options = ConnectionOptions(kubeconfig=kubeconfig(folder / "config", url))
            async with (
                await connect(options) as connection,
                running_extender(
                    KubeCluster(connection, timing=timing),
                    settings=settings,
                    scheduler=new_scheduler(DeviceSchedulerSettings(evicts=True)),
                    election=LeaderElectionConfig(
                        namespace=NAMESPACE, name=lease.name, identity=HOST
                    ),
                ) as extender,
            ):
                await until(lambda: extender.server.driver.is_leading)
                pod = cluster.add_pod("train", gpu=1)
                assert (await extender.filter(pod, "a"))["NodeNames"] == ["a"]
                assert await extender.bind(pod, "a") == ""
                urgent = pod_object("urgent", gpu=2)
                urgent["spec"]["priority"] = 1
                await extender.filter(cluster.store.create(PODS, "team", urgent), "a")
                await until(lambda: extender.scheduler.preemption.evicted)
                await extender.wait_idle()
                cluster.store.create(PROFILES, "", document(devices=[{**CARDS, "count": 3}]))
                await reconcile_profiles(extender, cluster)

    run(work(tmp_path))
    used = {required_permission(request) for request in api.requests}

    assert used <= granted()
    assert granted() - used <= RARELY_USED | ON_DEMAND


def test_configuration_is_valid() -> None:
    source = dict(embedded_files())["extender.yaml"]

    document = read_extender(source.value, origin=Origin(source="extender.yaml", document=source))

    assert document.leader_election.enabled
    assert Path(document.device_config_file).name in dict(embedded_files())
    assert document.access.mode == "restricted"
    assert document.enable_ascend is False


def test_kube_scheduler_sends_all_nodes_and_its_timeout_outlasts_a_bind() -> None:
    guide = (DEPLOY.parents[1] / "docs" / "concepts/extender.md").read_text()
    examples = [block for block in guide.split("```")[1::2] if "bindVerb" in block]

    assert examples
    for text in (*examples, (DEPLOY / "configuration.yaml").read_text()):
        assert "percentageOfNodesToScore: 100" in text
        assert "httpTimeout: 30s" in text


def test_both_containers_use_the_same_lease_and_scheduler_name() -> None:
    configs = {name: source.value for name, source in embedded_files()}
    scheduler, extender = configs["scheduler.yaml"], configs["extender.yaml"]

    election = scheduler["leaderElection"]
    assert extender["leaderElection"] == {
        "enabled": election["leaderElect"],
        "namespace": election["resourceNamespace"],
        "name": election["resourceName"],
    }
    assert scheduler["profiles"][0]["schedulerName"] == extender["schedulerName"]
    port = extender["bindAddress"].rpartition(":")[2]
    assert scheduler["extenders"][0]["urlPrefix"].endswith(f":{port}")


def test_every_replica_serves_the_webhook_and_the_leader_has_its_own_service() -> None:
    (registration,) = documents("webhook.yaml")
    _, service, leader, deployment = documents("deployment.yaml")

    hook = registration["webhooks"][0]
    assert hook["clientConfig"]["service"]["name"] == service["metadata"]["name"]
    assert hook["clientConfig"]["service"]["path"] == "/webhook"
    selector = service["spec"]["selector"]
    assert leader["spec"]["selector"] == selector | {"hami.io/scheduler-role": "leader"}
    assert selector.items() <= deployment["spec"]["template"]["metadata"]["labels"].items()
