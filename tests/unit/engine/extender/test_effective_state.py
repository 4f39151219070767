"""Export of the scheduler's effective state as nodes and pods."""

from msgspec.structs import replace

from springtide.base.annotations import NODE
from springtide.engine.extender import effective_node, effective_pods
from springtide.model.node import Node
from springtide.model.pod import Pod
from tests.support.builders.records import REGISTRATION, card, pod
from tests.support.harness.device_scheduler import SchedulerCluster, gpu_node, stored

ALLOCATED = "hami.io/vgpu-devices-allocated"


def told(cluster: SchedulerCluster, name: str) -> Node:
    """Return a node's effective state."""
    known = cluster.live.stock.get(name)
    assert known is not None
    return effective_node(known, cluster.families)


def waiting(cluster: SchedulerCluster, *, memory: int = 1000) -> Pod:
    train = stored(pod("train", gpu=1, gpumem=memory))
    return cluster.create(train)


def test_a_node_that_says_what_is_used_of_it_is_told_as_it_is() -> None:
    cluster = SchedulerCluster()
    cluster.add(gpu_node("n1", card()))

    assert told(cluster, "n1") is cluster.nodes["n1"]


def test_a_registration_that_cannot_be_read_is_told_as_the_one_before() -> None:
    cluster = SchedulerCluster()
    cluster.add(gpu_node("n1", card()))
    before = cluster.nodes["n1"].annotations[REGISTRATION]
    cluster.annotate("n1", {REGISTRATION: "[{"})

    assert told(cluster, "n1").annotations[REGISTRATION] == before


def test_one_that_never_could_be_read_is_told_as_it_is() -> None:
    cluster = SchedulerCluster()
    cluster.add(replace(gpu_node("n1", card()), annotations={REGISTRATION: "[{"}))

    assert told(cluster, "n1").annotations[REGISTRATION] == "[{"


def test_devices_that_are_not_used_any_more_are_not_told() -> None:
    cluster = SchedulerCluster()
    notes = {"hami.io/node-handshake": "Requesting_2020-01-01 00:00:00"}
    cluster.add(gpu_node("n1", card(), count=0, notes=notes))

    assert REGISTRATION not in told(cluster, "n1").annotations


def test_what_is_held_but_not_heard_of_is_told() -> None:
    cluster = SchedulerCluster()
    cluster.add(gpu_node("n1", card()))
    train = waiting(cluster)
    cluster.tells = False
    cluster.filter(train)

    (held,) = effective_pods(cluster.live).values()

    assert NODE not in train.annotations
    assert held.annotations[NODE] == "n1"
    assert held.annotations[ALLOCATED] == cluster.pods[train.uid].annotations[ALLOCATED]


def test_what_is_written_but_given_up_is_not_told() -> None:
    cluster = SchedulerCluster()
    cluster.add(gpu_node("n1", card()))
    train = waiting(cluster)
    cluster.filter(train)
    cluster.live.take_back(train.uid)

    (given_up,) = effective_pods(cluster.live).values()

    assert NODE not in given_up.annotations


def test_a_pod_that_is_asked_about_waits_although_it_has_a_reservation() -> None:
    cluster = SchedulerCluster()
    cluster.add(gpu_node("n1", card()))
    train = waiting(cluster)
    cluster.filter(train)

    assert train.uid in effective_pods(cluster.live)
    assert train.uid not in effective_pods(cluster.live, apart_from=(train.uid,))
