"""A control plane with GPU nodes and a kube-scheduler that calls the extender."""

from collections.abc import Iterator
from contextlib import contextmanager
from typing import Final

import msgspec

from tests.e2e.conftest import PlaneFactory
from tests.e2e.support.allocations import cards, locks
from tests.e2e.support.commands import Object, PlaneOptions
from tests.e2e.support.controlplane import ControlPlane
from tests.e2e.support.extender_process import extender_config, shared_gpu_pod
from tests.e2e.support.node_fleet import RunningFleet, running_fleet
from tests.e2e.support.objects import PODS, phases
from tests.e2e.support.rbac import ACCOUNT, grant
from tests.support.fakes.kubernetes.live_fleet import gpu_node
from tests.support.harness.polling import eventually
from tests.support.harness.ports import free_port

NODES: Final = ("gpu-a", "gpu-b")
CARDS: Final = 2
SCHEDULING_TIMEOUT_S: Final = 25.0
"""Shorter than a bind's lock timeout, but several kube-scheduler backoffs long."""


class GpuCluster(msgspec.Struct, frozen=True, kw_only=True):
    """The control plane, the extender's port and the nodes."""

    plane: ControlPlane
    port: int
    fleet: RunningFleet


@contextmanager
def gpu_cluster(planes: PlaneFactory) -> Iterator[GpuCluster]:
    """Run everything except the extender."""
    port = free_port()
    plane = planes(
        PlaneOptions(has_controllers=True, extenders=(extender_config(port),), users=ACCOUNT)
    )
    grant(plane)
    with running_fleet(plane, [gpu_node(name, cards=CARDS) for name in NODES]) as fleet:
        yield GpuCluster(plane=plane, port=port, fleet=fleet)


def delete_all_pods(plane: ControlPlane) -> None:
    """Delete all pods, and wait until they and the locks of nodes are gone."""
    plane.request("DELETE", PODS, {"gracePeriodSeconds": 0})
    eventually(lambda: phases(plane), lambda by_pod: by_pod == {})


def whole_card(name: str, *, node: str = "", annotations: dict[str, str] | None = None) -> Object:
    """Return a pod that needs an exclusive card, optionally on a given node."""
    pod = shared_gpu_pod(name, memory_mib=2000, cores=100)
    pod["metadata"]["annotations"] = annotations or {}
    if node:
        pod["spec"]["nodeSelector"] = {"kubernetes.io/hostname": node}
    return pod


def wait_until_running(plane: ControlPlane, *names: str) -> None:
    """Wait up to `SCHEDULING_TIMEOUT_S` until exactly these pods are running."""
    expected = dict.fromkeys(names, "Running")
    eventually(
        lambda: phases(plane), lambda by_pod: by_pod == expected, timeout_s=SCHEDULING_TIMEOUT_S
    )


def have_distinct_cards(plane: ControlPlane, *names: str) -> bool:
    allocated = [card for name in names for card in cards(plane, f"{PODS}/{name}")]
    return len(set(allocated)) == len(allocated) == len(names)


def wait_until_unlocked(plane: ControlPlane) -> None:
    eventually(lambda: locks(plane), lambda by_node: by_node == {})


def node_of(plane: ControlPlane, name: str) -> str:
    return str(plane.request("GET", f"{PODS}/{name}")["spec"].get("nodeName", ""))


def phase_of(plane: ControlPlane, path: str) -> str:
    return str(plane.request("GET", path)["status"]["phase"])


def scheduling_messages(plane: ControlPlane, name: str, *, namespace: str = "default") -> str:
    """Return kube-scheduler's event messages for an unschedulable pod."""
    events = plane.request("GET", f"/api/v1/namespaces/{namespace}/events")["items"]
    return " ".join(
        event.get("message", "")
        for event in events
        if (event["reason"], event["involvedObject"]["name"]) == ("FailedScheduling", name)
    )


def wait_for_rejection(
    plane: ControlPlane, name: str, reason: str, *, namespace: str = "default"
) -> None:
    eventually(
        lambda: scheduling_messages(plane, name, namespace=namespace),
        lambda messages: reason in messages,
    )
