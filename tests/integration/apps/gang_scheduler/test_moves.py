"""`gang run --move-replicas` moves a replica, successor first, and ends every move by itself."""

from asyncio import sleep

import pytest

from springtide.base.annotations import REPLICA, SAFE_TO_EVICT
from springtide.base.kueue_keys import MANAGED_LABEL
from springtide.edge.cluster import ForbiddenError
from springtide.engine.gang_scheduler import moves
from springtide.model.deletion_costs import COST_ANNOTATION, LOAD_COST_ANNOTATION
from springtide.model.gang_config import GangConfig
from springtide.model.move import MOVE_ANNOTATION
from springtide.model.node_protection import DO_NOT_DISRUPT
from springtide.model.workload import HASH_LABEL
from tests.support.harness.gang_service import RESOURCES
from tests.support.harness.serving_cluster import (
    GPU,
    PODS,
    ServingCluster,
    name_of,
    node_of,
    stranded,
)

pytestmark = pytest.mark.virtual_time

CHAT = {"matchLabels": {"app": "chat"}}
HOST = {"labelSelector": CHAT, "topologyKey": "kubernetes.io/hostname"}
BUDGET = {"apiVersion": "policy/v1", "kind": "PodDisruptionBudget", "spec": {"selector": CHAT}}


@pytest.fixture(autouse=True)
def short_limits(monkeypatch):
    for name, seconds in {
        "PLACE_S_MAX": 10,
        "LOAD_S_MAX": 60,
        "JOIN_S_MAX": 15,
        "PAUSE_S": 40,
    }.items():
        monkeypatch.setattr(moves, name, seconds)


def add(cluster, obj, name):
    cluster.store.create(RESOURCES[obj["kind"]], "default", obj | {"metadata": {"name": name}})


def assert_undone(cluster, reason):
    assert (cluster.successors(), cluster.broken, cluster.evicted) == ([], [], [])
    (problem,) = cluster.status()["problems"]
    assert problem.startswith("No replica of Deployment/default/chat is moved until")
    assert reason in problem


async def moved(cluster, **settings):
    async with cluster.scheduling(**settings):
        await sleep(1)
    return cluster.created


async def test_a_stranded_gang_starts_and_the_service_keeps_its_ready_replicas():
    cluster = stranded()
    async with cluster.scheduling():
        await sleep(5)
        (successor,) = cluster.successors()
        (shown,) = cluster.status()["moves"]
        assert cluster.nodes_of("chat") == ["a", "b", "b"]
        await sleep(30)

    assert (cluster.nodes_of("chat"), cluster.nodes_of("train")) == (["b", "b"], ["a", "c"])
    assert (cluster.successors(), cluster.broken, cluster.evicted) == ([], [], [])
    assert successor["spec"] == {
        **cluster.get("chat", "Deployment")["spec"]["template"]["spec"],
        "nodeName": "b",
    }
    assert HASH_LABEL not in successor["metadata"]["labels"]
    assert shown == {
        "replica": "default/chat-r1-00000",
        "successor": name_of(successor),
        "node": "b",
        "gang": "PodGroup/default/train",
        "step": "Loading",
    }
    assert cluster.status()["moves"] == cluster.status()["problems"] == []


async def test_nothing_moves_by_default():
    assert not await moved(stranded(), moves_replicas=False)


@pytest.mark.parametrize(("size", "count"), [(2, 2), (3, 0)])
async def test_nothing_moves_unless_the_gang_would_then_start(size, count):
    cluster = ServingCluster("abcde")
    cluster.deploy("chat", "ab", 5)
    cluster.deploy("fixed", "cde", 1, strategy={"type": "Recreate"})
    cluster.train(size=size)

    assert len(await moved(cluster)) == count


@pytest.mark.parametrize(
    "options",
    [
        {"metadata": {"annotations": {SAFE_TO_EVICT: "false"}}},
        {"metadata": {"annotations": {DO_NOT_DISRUPT: "true"}}},
        {"metadata": {"annotations": {"volcano.sh/preemptable": "false"}}},
        {"metadata": {"annotations": {REPLICA: "{}"}}},
        {"metadata": {"annotations": {COST_ANNOTATION: "5"}}},
        {"metadata": {"labels": {"app": "chat", MANAGED_LABEL: "true"}}},  # Its quota is unknown.
        {"strategy": {"type": "Recreate"}},
        {"paused": True},
        {
            "pod": {
                "affinity": {
                    "podAntiAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": [HOST]}
                }
            }
        },
        {
            "pod": {
                "topologySpreadConstraints": [
                    {**HOST, "maxSkew": 1, "whenUnsatisfiable": "DoNotSchedule"}
                ]
            }
        },
        {
            "pod": {
                "topologySpreadConstraints": [
                    {**HOST, "maxSkew": 1, "whenUnsatisfiable": "ScheduleAnyway"}
                ]
            }
        },
        {
            "pod": {
                "containers": [
                    {"name": "main", "resources": {"limits": {GPU: 4}, "requests": {"cpu": 100}}}
                ]
            }
        },
    ],
)
async def test_a_replica_stays_if_it_opts_out_or_a_rule_of_placement_forbids_the_move(options):
    assert not await moved(stranded(**options))


@pytest.mark.parametrize(
    "options",
    [
        {"metadata": {"annotations": {SAFE_TO_EVICT: "true", DO_NOT_DISRUPT: "false"}}},
        {"metadata": {"annotations": {COST_ANNOTATION: "4", LOAD_COST_ANNOTATION: "v1/4"}}},
        {
            "pod": {
                "topologySpreadConstraints": [
                    {**HOST, "maxSkew": 2, "whenUnsatisfiable": "DoNotSchedule"}
                ]
            }
        },
        {"pod": {"volumes": [{"name": "models", "emptyDir": {}}]}},
    ],
)
async def test_the_healthy_twins_of_those_replicas_move(options):
    assert await moved(stranded(**options))


@pytest.mark.parametrize(("mode", "count"), [("ReadWriteOnce", 0), ("ReadOnlyMany", 1)])
async def test_a_replica_moves_only_if_two_nodes_can_mount_its_volume(mode, count):
    cluster = stranded(
        pod={"volumes": [{"name": "m", "persistentVolumeClaim": {"claimName": "m"}}]}
    )
    spec = {"accessModes": [mode], "capacity": {"storage": "1Ti"}}
    volume = {
        "apiVersion": "v1",
        "kind": "PersistentVolume",
        "metadata": {"name": "m"},
        "spec": spec,
    }
    cluster.store.create(RESOURCES["PersistentVolume"], "", volume)
    add(
        cluster,
        {"apiVersion": "v1", "kind": "PersistentVolumeClaim", "spec": {"accessModes": [mode]}},
        "m",
    )
    cluster.bind_volume("m", "m")

    assert len(await moved(cluster)) == count


@pytest.mark.parametrize(("limit", "count"), [(8, 0), (12, 1)])
async def test_a_successor_stays_within_the_limit_of_its_queue(limit, count):
    cluster = stranded(metadata={"annotations": {"scheduling.volcano.sh/queue-name": "serving"}})
    cluster.objects.add_queue("serving", capability={GPU: limit})
    cluster.create(cluster.objects)

    assert len(await moved(cluster)) == count


@pytest.mark.parametrize(("budgets", "count"), [("x", 1), ("xy", 0)])
async def test_a_replica_that_two_budgets_select_stays(budgets, count):
    cluster = stranded()
    for name in budgets:
        add(cluster, BUDGET, name)

    assert len(await moved(cluster)) == count


def per_pod(name, **amount):
    return {"type": "Pods", "pods": {"metric": {"name": "requests"}, name: amount}}


def utilization(name, percent):
    return {"type": "Resource", "resource": {"name": "cpu", name: {"averageUtilization": percent}}}


@pytest.mark.parametrize(
    ("metric", "reading", "count"),
    [
        (per_pod("target", averageValue="1"), per_pod("current", averageValue="1070m"), 0),
        (per_pod("target", averageValue="1"), per_pod("current", averageValue="1"), 1),
        (per_pod("target", averageValue="1"), {"type": ""}, 0),
        (utilization("target", 70), utilization("current", 75), 0),
        (utilization("target", 70), utilization("current", 9), 1),
        ({"type": "External", "external": {"target": {"averageValue": "1"}}}, {"type": ""}, 1),
    ],
)
async def test_a_service_above_the_target_of_a_per_pod_metric_stays(metric, reading, count):
    cluster = stranded()
    spec = {"scaleTargetRef": {"kind": "Deployment", "name": "chat"}, "metrics": [metric]}
    status = {"currentMetrics": [reading]}
    add(cluster, {"kind": "HorizontalPodAutoscaler", "spec": spec, "status": status}, "chat")

    assert len(await moved(cluster)) == count


async def test_the_replica_stays_until_its_successor_has_been_ready_for_min_ready_seconds():
    cluster = stranded(minReadySeconds=30)
    async with cluster.scheduling():
        await sleep(45)
        assert cluster.nodes_of("chat") == ["a", "b", "b"]
        await sleep(10)

    assert cluster.nodes_of("chat") == ["b", "b"]


async def test_a_move_waits_for_another_replica_that_the_replica_set_would_delete_instead():
    cluster = stranded()
    async with cluster.scheduling():
        await sleep(10)
        cluster.make_unready(cluster.get("chat-r1-00001"))
        await sleep(15)
        assert cluster.nodes_of("chat") == ["a", "b", "b"]
        await sleep(15)

    assert cluster.nodes_of("chat") == ["b", "b"]
    assert cluster.get("chat-r1-00001")


async def test_a_successor_that_never_starts_is_deleted_and_the_next_attempt_waits_longer():
    cluster = stranded()
    cluster.is_stuck = lambda _pod: True
    async with cluster.scheduling():
        await sleep(70)
        assert_undone(cluster, "not all its pods were ready")
        await sleep(50)
        assert len(cluster.created) == 2
        await sleep(110)

    assert (len(cluster.created), cluster.nodes_of("chat")) == (2, ["a", "b"])


async def test_a_successor_that_fails_is_deleted_at_once():
    cluster = stranded()
    async with cluster.scheduling():
        await sleep(3)
        (name,) = map(name_of, cluster.successors())
        cluster.store.merge(PODS, "default", name, {"status": {"phase": "Failed"}})
        await sleep(5)

    assert_undone(cluster, f"the successor {name} has failed")
    assert name not in cluster.placement()


async def test_a_budget_that_keeps_the_replica_ends_the_move():
    cluster = stranded()
    cluster.store.protected = {"chat-r1-00000"}
    async with cluster.scheduling():
        await sleep(45)

    assert_undone(cluster, "a PodDisruptionBudget or a webhook has kept chat-r1-00000")
    assert [name_of(pod) for pod in cluster.pods("chat")] == ["chat-r1-00000", "chat-r1-00001"]


async def test_a_refused_successor_is_reported_and_not_tried_in_every_cycle():
    cluster, attempts = stranded(), []

    async def refuse(_namespace, body):
        attempts.append(body)
        raise ForbiddenError("exceeded quota")

    cluster.create_pod = refuse
    async with cluster.scheduling():
        await sleep(40)

    assert_undone(cluster, "the successor of chat-r1-00000 was not created")
    (event,) = (fields for _, fields in cluster.logged if fields.get("reason") == "FailedMove")
    assert event["message"] == "Cannot move default/chat-r1-00000 from a to b: exceeded quota"
    assert len(attempts) == 1


async def test_a_successor_that_stays_gated_is_deleted():
    cluster = stranded()
    create = cluster.create_pod

    async def gate(namespace, body):
        await create(
            namespace, body | {"spec": {**body["spec"], "schedulingGates": [{"name": "a/b"}]}}
        )

    cluster.create_pod = gate
    async with cluster.scheduling():
        await sleep(20)

    assert_undone(cluster, "was not admitted")


async def test_a_successor_whose_node_has_filled_evicts_nobody_and_asks_for_no_node():
    cluster = stranded()
    create = cluster.create_pod

    async def race(namespace, body):
        cluster.train("tune", 1, 4, nodeName="b")
        await create(namespace, body)

    cluster.create_pod = race
    async with cluster.scheduling():
        await sleep(20)

    assert_undone(cluster, "did not fit b")
    pods = [
        change.after for change in cluster.store.log if change.resource == PODS and change.after
    ]
    assert not [pod for pod in pods if MOVE_ANNOTATION in str(pod) and "Unschedulable" in str(pod)]


@pytest.mark.parametrize(
    "spec", [{"replicas": 1}, {"template": {"metadata": {"annotations": {"a": "b"}}}}]
)
async def test_a_change_of_the_deployment_ends_the_move(spec):
    cluster = stranded()
    async with cluster.scheduling():
        await sleep(3)
        cluster.change("chat", **spec)
        await sleep(5)

    assert_undone(cluster, "has changed during a move")


async def test_a_loading_successor_makes_way_for_another_service_before_a_gang_is_evicted():
    cluster = ServingCluster("abcd")
    cluster.deploy("chat", "ab")
    cluster.deploy("rank", "", pod={"nodeSelector": {"pool": "x"}})
    for node in "bd":
        cluster.store.merge(RESOURCES["Node"], "", node, {"metadata": {"labels": {"pool": "x"}}})
    cluster.train("tune", 1, nodeName="d")
    cluster.train()
    async with cluster.scheduling():
        await sleep(3)
        cluster.change("rank", replicas=1)
        await sleep(12)

    assert_undone(cluster, "another pod needed the room")
    assert cluster.nodes_of("rank") == ["b"]


async def test_a_ready_successor_stays_in_the_place_of_a_replica_that_a_drain_has_evicted():
    cluster = stranded(minReadySeconds=30)
    async with cluster.scheduling():
        await sleep(25)
        (successor,) = map(name_of, cluster.successors())
        cluster.stop(cluster.get("chat-r1-00000"))
        await sleep(8)

    assert sorted(map(name_of, cluster.pods("chat"))) == sorted(["chat-r1-00001", successor])
    assert_undone(cluster, "chat-r1-00000 has gone during its move")


async def test_a_new_leader_finishes_a_move():
    cluster = stranded()
    await moved(cluster)
    async with cluster.scheduling():
        await sleep(30)

    assert (len(cluster.created), cluster.nodes_of("train")) == (1, ["a", "c"])


@pytest.mark.parametrize("load_s", [1, 20])
async def test_a_leader_without_the_setting_undoes_a_move(load_s):
    cluster = stranded(minReadySeconds=30)
    cluster.load_s = load_s
    assert await moved(cluster)
    async with cluster.scheduling(moves_replicas=False):
        await sleep(3)

    assert [name_of(pod) for pod in cluster.pods("chat")] == ["chat-r1-00000", "chat-r1-00001"]
    assert not cluster.broken


async def test_a_mark_of_another_version_causes_no_deletion():
    cluster = stranded()
    await moved(cluster)
    (name,) = map(name_of, cluster.successors())
    cluster.store.merge(
        PODS, "default", name, {"metadata": {"annotations": {MOVE_ANNOTATION: "v2/x"}}}
    )
    async with cluster.scheduling(moves_replicas=False):
        await sleep(3)

    assert len(cluster.pods("chat")) == 3


async def test_no_further_replica_moves_while_the_moved_one_drains(monkeypatch):
    monkeypatch.setattr("tests.support.harness.serving_cluster.GRACE_S", 90)
    cluster = ServingCluster("abcde")
    cluster.deploy("chat", "abcd")
    cluster.train()
    async with cluster.scheduling():
        await sleep(120)

    assert (len(cluster.created), len(set(cluster.nodes_of("train")) - {""})) == (1, 2)


async def test_several_replicas_of_one_service_leave_a_node_together():
    cluster = ServingCluster("abc")
    cluster.deploy("chat", "aaabbbb", 1)
    cluster.train()
    async with cluster.scheduling():
        await sleep(45)

    assert (len(cluster.created), cluster.nodes_of("chat")) == (3, ["b"] * 7)
    assert (cluster.nodes_of("train"), cluster.broken) == (["a", "c"], [])


async def test_only_a_node_in_a_domain_that_the_gang_can_use_is_cleared():
    cluster = ServingCluster("abcd")
    for node, rack in zip("abcd", "1223", strict=True):
        cluster.store.merge(RESOURCES["Node"], "", node, {"metadata": {"labels": {"rack": rack}}})
    cluster.deploy("chat", "abbddd", 1)
    term = {"labelSelector": {"matchLabels": {"job": "train"}}, "topologyKey": "rack"}
    cluster.train(
        affinity={"podAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": [term]}}
    )
    for rank in range(2):
        cluster.store.merge(
            PODS, "default", f"train-{rank}", {"metadata": {"labels": {"job": "train"}}}
        )

    assert [node_of(cluster.get(name)) for name in await moved(cluster)] == ["b", "b"]


async def test_with_return_hold_a_replica_leaves_a_reserved_node_even_for_an_empty_one():
    cluster = ServingCluster("ab")
    cluster.deploy("chat", "", 8)
    cluster.train()
    async with cluster.scheduling(config=GangConfig(return_hold_s=3600)):
        cluster.change("chat", replicas=1)
        await sleep(12)
        cluster.objects.add_node("c")
        cluster.objects.others.clear()
        cluster.train()
        await sleep(70)

    assert (cluster.nodes_of("chat"), cluster.nodes_of("train")) == (["c"], ["a", "b"])
