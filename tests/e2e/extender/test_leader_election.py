"""Leader election and failover between two extender replicas."""

from collections.abc import Callable, Iterator
from contextlib import contextmanager
from typing import Any, Final

import pytest

from tests.e2e.conftest import PlaneFactory
from tests.e2e.support.allocations import wait_for_consistent_usage
from tests.e2e.support.commands import Object, PlaneOptions
from tests.e2e.support.controlplane import ControlPlane
from tests.e2e.support.extender_process import extender_config
from tests.e2e.support.extender_replica import ExtenderReplica, replica
from tests.e2e.support.gpu_cluster import (
    CARDS,
    NODES,
    delete_all_pods,
    have_distinct_cards,
    wait_until_running,
    wait_until_unlocked,
    whole_card,
)
from tests.e2e.support.node_fleet import running_fleet
from tests.e2e.support.objects import PODS
from tests.e2e.support.rbac import ACCOUNT, grant
from tests.e2e.support.service_proxy import REPLICAS, roles, service_proxy
from tests.support.fakes.kubernetes.live_fleet import gpu_node
from tests.support.harness.polling import eventually

FIRST, SECOND = "extender-a", "extender-b"
COMPONENT: Final = {"app.kubernetes.io/component": "hami-scheduler"}
LEASES: Final = "/apis/coordination.k8s.io/v1/namespaces/kube-system/leases"
ELECTION: Final = {
    "enabled": True,
    "own": True,
    "namespace": "kube-system",
    "name": "hami-scheduler",
}
LEASE_S: Final = 15.0
RETRY_S: Final = 2.0
HANDOVER_S: Final = 5.0
SLACK_S: Final = 5.0
"""For machines that are busy with other tests."""

pytestmark = pytest.mark.timeout(180)

Replicas = dict[str, ExtenderReplica]


@pytest.fixture(scope="module")
def replicas() -> Replicas:
    """The running replicas by pod name."""
    return {}


@pytest.fixture(scope="module")
def shared_plane(planes: PlaneFactory, replicas: Replicas) -> Iterator[ControlPlane]:
    """A control plane whose scheduler calls the leader, with the replicas' pods."""
    started: list[ControlPlane] = []

    def leader() -> int | None:
        leaders = [name for name, role in roles(started[0]).items() if role == "leader"]
        return replicas[leaders[0]].port if len(leaders) == 1 and leaders[0] in replicas else None

    with service_proxy(leader) as proxy:
        extenders = (extender_config(proxy.port),)
        plane = planes(PlaneOptions(has_controllers=True, extenders=extenders, users=ACCOUNT))
        started.append(plane)
        grant(plane)
        for name in (FIRST, SECOND):
            plane.create(REPLICAS, replica_pod(name))
        with running_fleet(plane, [gpu_node(name, cards=CARDS) for name in NODES]):
            yield plane


def replica_pod(name: str) -> Object:
    """Return a pod that stands for a replica; no kubelet runs it."""
    container = {"name": "extender", "image": "registry.invalid/springtide:1"}
    spec = {"schedulerName": "none", "containers": [container]}
    return {"metadata": {"name": name, "labels": COMPONENT}, "spec": spec}


@pytest.fixture
def plane(shared_plane: ControlPlane) -> Iterator[ControlPlane]:
    """The control plane, without pods and a leader before and after."""
    yield shared_plane
    delete_all_pods(shared_plane)
    wait_until_unlocked(shared_plane)
    shared_plane.request("DELETE", f"{LEASES}/{ELECTION['name']}")


@contextmanager
def candidate(plane: ControlPlane, running: Replicas, name: str) -> Iterator[ExtenderReplica]:
    """Run a replica as a candidate for the Lease."""
    with replica(plane, name, {"leaderElection": ELECTION}, pod=name) as extender:
        running[name] = extender
        yield extender


def wait_for_roles(plane: ControlPlane, first: str, second: str, *, limit_s: float = 30.0) -> None:
    """Wait until the replicas have these roles."""
    expected = {FIRST: first, SECOND: second}
    eventually(lambda: roles(plane), lambda by_pod: by_pod == expected, timeout_s=limit_s)


def call_filter(extender: ExtenderReplica, pod: Any) -> Any:
    return extender.post("/filter", {"Pod": pod, "Nodes": None, "NodeNames": list(NODES)})


@pytest.mark.parametrize(
    ("stop", "limit_s"),
    [
        (lambda first: first.kill(), LEASE_S + RETRY_S),
        (lambda first: first.stop(), HANDOVER_S),
    ],
    ids=["killed", "ended"],
)
def test_follower_takes_over_when_the_leader_stops(
    stop: Callable[[ExtenderReplica], object],
    limit_s: float,
    plane: ControlPlane,
    replicas: Replicas,
) -> None:
    names = ("one", "two", "three", "four")
    with candidate(plane, replicas, FIRST) as first:
        eventually(lambda: roles(plane).get(FIRST), lambda role: role == "leader")
        with candidate(plane, replicas, SECOND) as second:
            wait_for_roles(plane, "leader", "follower")
            early = [plane.create(PODS, whole_card(name)) for name in names[:2]]
            wait_until_running(plane, *names[:2])
            before = call_filter(second, early[0])

            code = stop(first)
            for name in names[2:]:
                plane.create(PODS, whole_card(name))

            wait_for_roles(plane, "follower", "leader", limit_s=limit_s + SLACK_S)
            wait_until_running(plane, *names)
            assert code in {None, 0}
            assert "is not the leader" in before["Error"]
            assert have_distinct_cards(plane, *names)
            assert len(wait_for_consistent_usage(plane, second)) == len(names)
