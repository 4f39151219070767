"""deploy/extender is valid and grants exactly the permissions used."""

import asyncio
from pathlib import Path

import msgspec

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
from tests.support.fakes.memory_cluster import LEASE_PLACE
from tests.support.harness.deploy_extender import DEPLOY, documents, embedded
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

OURS = "springtide-extender"
PROFILES = ("springtide.io", "deviceprofiles")
SPACE = "kube-system"
HOST = "springtide-extender-1"
WRITES = {"POST": "create", "PATCH": "patch", "PUT": "update", "DELETE": "delete"}
SELDOM = {("", "nodes", "get"), ("", "pods", "get"), ("", "events", "patch")}
"""Used only after a conflict, for another pod's lock, or for a repeated event."""
ON_DEMAND = {
    ("authentication.k8s.io", "tokenreviews", "create"),
    ("coordination.k8s.io", "leases", "get"),
}
"""Used only for token clients of /v1/why, and when the lease watch stalls."""

Right = tuple[str, str, str]


def granted() -> set[Right]:
    """Return the extender's permissions, without those of kube-scheduler."""
    return {
        (group, resource, verb)
        for each in documents("rbac.yaml")
        if each["kind"] in ("ClusterRole", "Role") and each["metadata"]["name"] == OURS
        for rule in each["rules"]
        for group in rule["apiGroups"]
        for resource in rule["resources"]
        for verb in rule["verbs"]
    }


def right(asked: ReceivedRequest) -> Right:
    """Return the right that a request needs."""
    steps = asked.path.removeprefix("/").split("/")
    group, rest = ("", steps[2:]) if steps[0] == "api" else (steps[1], steps[3:])
    if rest[0] == "namespaces" and len(rest) > 2:
        rest = rest[2:]
    resource = "/".join([rest[0], *rest[2:]])
    if asked.method != "GET":
        return group, resource, WRITES[asked.method]
    verb = "watch" if "watch" in asked.query else "get" if len(rest) > 1 else "list"
    return group, resource, verb


def conditions(world: FakeCluster) -> list[str]:
    status = world.store.read(PROFILES, "", "a10").get("status", {})
    return [each["type"] for each in status.get("conditions", [])]


def is_tainted(world: FakeCluster) -> bool:
    """Return whether the node is kept from pods."""
    taints = world.store.read(NODES, "", "a")["spec"].get("taints") or []
    return any(each["key"] == MISMATCH_TAINT for each in taints)


async def kept(extender: RunningExtender, world: FakeCluster) -> None:
    """Run the profile controller until its writes are done."""
    profiles = extender.process.profiles
    assert profiles is not None
    for _ in range(10_000):
        if conditions(world) and is_tainted(world):
            return
        await profiles.turn()
        await asyncio.sleep(0)
    raise AssertionError("it never came to that")


def test_the_rights_are_enough_and_no_more(tmp_path: Path) -> None:
    world = FakeCluster()
    world.add_node("a")
    world.store.merge(NODES, "", "a", {"metadata": {"labels": POOL}})
    labels = {"app.kubernetes.io/component": "hami-scheduler"}
    replica = {"metadata": {"name": HOST, "namespace": SPACE, "labels": labels}, "spec": {}}
    world.store.create(PODS, SPACE, replica)
    lease = Lease(namespace=SPACE, name="hami-scheduler", holder=f"{HOST}_1", duration_s=3600)
    held = msgspec.structs.replace(lease, renewed="2026-01-01T00:00:00.000000Z")
    world.store.create(LEASE_PLACE, SPACE, lease_object(held))
    settings = ExtenderSettings(
        pod_name=HOST,
        pod_namespace=SPACE,
        keeps_profiles=True,
        deadlines=ExtenderDeadlines(drain_s=1.0),
    )
    api = KubeApi(world.store)

    async def work(folder: Path) -> None:
        waiting = InformerTiming(clock=MachineClock(), rng=SeededRng(1), pause=asyncio.sleep)
        async with serve_api(api) as url:
            access = ConnectionOptions(kubeconfig=kubeconfig(folder / "config", url))
            async with (
                await connect(access) as connection,
                running_extender(
                    KubeCluster(connection, waiting=waiting),
                    settings=settings,
                    live=new_scheduler(DeviceSchedulerSettings(evicts=True)),
                    candidacy=LeaderElectionConfig(namespace=SPACE, name=lease.name, identity=HOST),
                ) as extender,
            ):
                await until(lambda: extender.process.scheduling.is_leading)
                pod = world.add_pod("train", gpu=1)
                assert (await extender.filter(pod, "a"))["NodeNames"] == ["a"]
                assert await extender.bind(pod, "a") == ""
                urgent = pod_object("urgent", gpu=2)
                urgent["spec"]["priority"] = 1
                await extender.filter(world.store.create(PODS, "team", urgent), "a")
                await until(lambda: extender.live.preemption.evicted)
                await extender.settled()
                world.store.create(PROFILES, "", document(devices=[{**CARDS, "count": 3}]))
                await kept(extender, world)

    run(work(tmp_path))
    used = {right(each) for each in api.asked}

    assert used <= granted()
    assert granted() - used <= SELDOM | ON_DEMAND


def test_the_configuration_of_the_extender_is_one() -> None:
    found = dict(embedded())["extender.yaml"]

    document = read_extender(found.value, origin=Origin(source="extender.yaml", document=found))

    assert document.leader_election.enabled
    assert Path(document.device_config_file).name in dict(embedded())
    assert document.access.mode == "restricted"
    assert document.enable_ascend is False


def test_kube_scheduler_offers_all_nodes_and_outwaits_a_bind() -> None:
    guide = (DEPLOY.parents[1] / "docs" / "concepts/extender.md").read_text()
    examples = [each for each in guide.split("```")[1::2] if "bindVerb" in each]

    assert examples
    for text in (*examples, (DEPLOY / "configuration.yaml").read_text()):
        assert "percentageOfNodesToScore: 100" in text
        assert "httpTimeout: 30s" in text


def test_both_programs_of_the_pod_go_by_one_lease_and_one_name() -> None:
    found = {name: each.value for name, each in embedded()}
    scheduler, extender = found["scheduler.yaml"], found["extender.yaml"]

    election = scheduler["leaderElection"]
    assert extender["leaderElection"] == {
        "enabled": election["leaderElect"],
        "namespace": election["resourceNamespace"],
        "name": election["resourceName"],
    }
    assert scheduler["profiles"][0]["schedulerName"] == extender["schedulerName"]
    port = extender["bindAddress"].rpartition(":")[2]
    assert scheduler["extenders"][0]["urlPrefix"].endswith(f":{port}")


def test_the_webhook_reviews_what_the_service_of_the_leader_is_sent() -> None:
    (registration,) = documents("webhook.yaml")
    _, service, deployment = documents("deployment.yaml")

    hook = registration["webhooks"][0]
    assert hook["clientConfig"]["service"]["name"] == service["metadata"]["name"]
    assert hook["clientConfig"]["service"]["path"] == "/webhook"
    selector = dict(service["spec"]["selector"])
    assert selector.pop("hami.io/scheduler-role") == "leader"
    assert selector.items() <= deployment["spec"]["template"]["metadata"]["labels"].items()
