"""Services stay on few nodes as they grow and shrink, so that gangs find whole ones."""

from collections import Counter

import pytest

from tests.support.harness.gang_cluster import GangCluster

HOST = {"topologyKey": "kubernetes.io/hostname", "labelSelector": {"matchLabels": {"app": "chat"}}}
SPREAD = {
    "topologySpreadConstraints": [{"maxSkew": 1, "whenUnsatisfiable": "ScheduleAnyway", **HOST}]
}
AWAY = {"preferredDuringSchedulingIgnoredDuringExecution": [{"weight": 1, "podAffinityTerm": HOST}]}
SPREAD_RULES = [SPREAD, {"affinity": {"podAntiAffinity": AWAY}}]


class Services(GangCluster):
    def __init__(self, nodes=3, resource="nvidia.com/gpu"):
        names = (f"n{index:02}" for index in range(nodes))
        super().__init__(*names, resource=resource)
        self.created = 0

    def add(self, service="chat", chips=4, kind="ReplicaSet", **spec):
        pod = self.add_replica(service, self.created, chips, spec=spec, labels={"app": service})
        pod["metadata"]["ownerReferences"][0]["kind"] = kind
        self.created += 1
        return pod

    def grow(self, count, **options):
        """Add replicas one by one, as a slow scale-out does."""
        for _ in range(count):
            self.add(**options)
            self.cycle()

    def shrink(self, count, service="chat"):
        """Remove the cheapest replicas. Among equal ones, spare as many nodes as possible."""
        self.cycle()
        costs, seen, order = self.result.deletion_costs, Counter(), []
        for name, pod in self.pods.items():
            if name.startswith(service):
                seen[node := pod["spec"]["nodeName"]] += 1
                order.append((costs.get(pod["metadata"]["uid"], 0), seen[node], name))
        for *_, name in sorted(order)[:count]:
            del self.pods[name]
        self.cycle()

    def used(self):
        return {pod["spec"]["nodeName"] for pod in self.pods.values()}


@pytest.mark.parametrize("resource", ["nvidia.com/gpu", "huawei.com/Ascend910"])
@pytest.mark.parametrize("kind", ["ReplicaSet", "StatefulSet"])
def test_a_second_replica_joins_the_first(kind, resource):
    cluster = Services(resource=resource)
    cluster.grow(2, kind=kind)

    assert len(cluster.used()) == 1


def test_a_replica_takes_the_fullest_node_instead_of_an_empty_one_that_it_has_left():
    cluster = Services()
    cluster.add_node("warm", images=["chat:1"])
    cluster.grow(1)
    assert cluster.used() == {"warm"}
    cluster.pods.clear()
    cluster.add("embed", nodeName="n02")
    cluster.grow(1)

    assert cluster.used() == {"n02"}


def test_replicas_fill_a_node_and_the_others_return_in_the_same_cycle():
    cluster = Services(4)
    cluster.add(nodeName="n02")
    cluster.add(nodeName="n02")
    cluster.cycle()
    cluster.pods.clear()
    cluster.add("embed", nodeName="n01")
    for _ in range(3):
        cluster.add()
    cluster.cycle()

    assert sorted(cluster.nodes_of("chat")) == ["n01", "n02", "n02"]


@pytest.mark.parametrize("rule", SPREAD_RULES)
def test_a_service_that_asks_to_be_spread_is_neither_packed_nor_steered(rule):
    cluster = Services(2)
    cluster.add_node("warm", images=["chat:1"])
    cluster.add("embed", chips=1, nodeName="n00")
    cluster.add("embed", chips=1)["metadata"]["labels"] = {}
    cluster.grow(3, chips=1, **rule)
    cluster.cycle()

    assert len(set(cluster.nodes_of("chat"))) == 3
    assert len(cluster.result.deletion_costs) == 2


@pytest.mark.parametrize(("nodes", "chips"), [(3, 4), (13, 4), (6, 1), (5, 2)])
def test_a_scale_in_frees_whole_nodes_although_no_pod_waits(nodes, chips):
    cluster, per_node = Services(nodes), 8 // chips
    for _ in range(nodes * per_node):
        cluster.add(chips=chips)
    cluster.cycle()

    for left in reversed(range(nodes)):
        cluster.shrink(per_node)
        assert len(cluster.used()) == left


@pytest.mark.parametrize("neighbour", ["ReplicaSet", "StatefulSet", "Job"])
def test_a_scale_in_leaves_last_a_node_that_others_use_too(neighbour):
    cluster = Services(2)
    cluster.add("other", kind=neighbour, nodeName="n00")
    for node in ("n00", "n01", "n01"):
        cluster.add(nodeName=node)
    cluster.shrink(2)

    assert cluster.used() == {"n00"}


def test_few_costs_change_when_a_large_service_loses_a_node():
    cluster = Services(200)
    for node in [*cluster.nodes] * 2:
        cluster.add(nodeName=node)
    cluster.cycle()
    before = cluster.result.deletion_costs
    cluster.pods = {k: pod for k, pod in cluster.pods.items() if pod["spec"]["nodeName"] != "n00"}
    cluster.cycle()

    assert len(cluster.result.deletion_costs.items() - before.items()) <= 2 * 13
