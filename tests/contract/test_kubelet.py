"""What the extender assumes of a kubelet and HAMi's device plugin, on the fake and the real one.

The tests play the scheduler: they lock the node and create pods that are already bound.
"""

from collections.abc import Callable, Iterator
from contextlib import AbstractContextManager, contextmanager

import msgspec
import pytest
from msgspec.structs import replace

from tests.e2e.support.allocations import locks
from tests.e2e.support.commands import Object, PlaneOptions
from tests.e2e.support.controlplane import MISSING, ControlPlane, assets, control_plane
from tests.e2e.support.kubelet.configuration import NODE
from tests.e2e.support.kubelet.gpu_node import CARDS, Share, real_gpu_node
from tests.e2e.support.kubelet.node import KUBELET_USER
from tests.e2e.support.node_fleet import running_fleet
from tests.e2e.support.objects import NODES, PODS, a_pod, annotations, phases, readiness
from tests.support.fakes.kubernetes.behavior import HEALTHY, NodeBehavior, PluginBehavior
from tests.support.fakes.kubernetes.live_fleet import gpu_node
from tests.support.harness.polling import consistently, eventually

pytestmark = [pytest.mark.e2e, pytest.mark.timeout(300)]

TO_ALLOCATE = "hami.io/vgpu-devices-to-allocate"
PHASE = "hami.io/bind-phase"
SLOTS = 1
"""Per card."""
FIRST, SECOND = Share(CARDS[0], 1000, 10), Share(CARDS[1], 2000, 20)


class Kubelet(msgspec.Struct, frozen=True, kw_only=True):
    plane: ControlPlane
    node: str
    paused_plugin: Callable[[], AbstractContextManager[None]]
    received: Callable[[Object, str], list[Share] | None]

    def lock(self, owner: str | None) -> None:
        value = owner and f"2026-01-01T00:00:00Z,default,{owner}"
        patch = {"metadata": {"annotations": {"hami.io/mutex.lock": value}}}
        self.plane.patch(f"{NODES}/{self.node}", patch)

    def bind(self, name: str, *containers: list[Share]) -> None:
        entries = (
            "".join(f"{share.card},NVIDIA,{share.memory_mib},{share.cores}:" for share in shares)
            for shares in containers
        )
        allocation = {
            TO_ALLOCATE: "".join(f"{entry};" for entry in entries),
            PHASE: "allocating",
            "hami.io/bind-time": "1",
            "hami.io/vgpu-node": self.node,
        }
        self.lock(name)
        self.create(name, *map(len, containers), annotations=allocation)

    def create(self, name: str, *counts: int, **fields: Object) -> None:
        limits = tuple({"nvidia.com/gpu": str(count)} if count else {} for count in counts)
        self.plane.create(PODS, a_pod(name, limits=limits, nodeName=self.node, **fields))

    def status(self, name: str) -> Object:
        return self.plane.request("GET", f"{PODS}/{name}")["status"]

    def wait_for_shares(self, name: str) -> list[list[Share] | None]:
        """Return what each container of a pod received, once it runs."""
        eventually(lambda: self.status(name), lambda status: status["phase"] == "Running")
        pod = self.plane.request("GET", f"{PODS}/{name}")
        return eventually(
            lambda: [self.received(pod, entry["name"]) for entry in pod["spec"]["containers"]],
            lambda shares: None not in shares,
        )

    def wait_for_rejection(self, name: str) -> None:
        # The real kubelet may report the start time before the phase.
        status = eventually(lambda: self.status(name), lambda status: status["phase"] != "Pending")
        assert (status["phase"], status.get("reason")) == ("Failed", "UnexpectedAdmissionError")
        assert "startTime" in status
        assert status["message"].startswith("Pod was rejected: Allocate failed due to ")

    def delete_pods(self) -> None:
        self.plane.request("DELETE", PODS)
        eventually(lambda: phases(self.plane), lambda by_pod: by_pod == {})
        self.lock(None)


@contextmanager
def real_kubelet(plane: ControlPlane) -> Iterator[Kubelet]:
    with real_gpu_node(plane, slots=SLOTS) as node:
        yield Kubelet(
            plane=plane, node=NODE, paused_plugin=node.paused_plugin, received=node.received
        )


@contextmanager
def fake_kubelet(plane: ControlPlane) -> Iterator[Kubelet]:
    node = gpu_node("fake", cards=len(CARDS))
    (inventory,) = node.devices
    cards = zip(inventory.devices, CARDS, strict=True)
    devices = tuple(replace(device, id=card, slots=SLOTS) for device, card in cards)

    @contextmanager
    def paused_plugin() -> Iterator[None]:
        fleet.set_behavior(node.name, NodeBehavior(allocates=PluginBehavior.SILENT))
        try:
            yield
        finally:
            fleet.set_behavior(node.name, HEALTHY)

    def received(pod: Object, container: str) -> list[Share]:
        by_container = fleet.received(node.name).get(f"default/{pod['metadata']['name']}", {})
        grants = by_container.get(container, ())
        return [Share(grant.device_id, grant.memory_mib, grant.cores) for grant in grants]

    with running_fleet(
        plane, [replace(node, devices=(replace(inventory, devices=devices),))]
    ) as fleet:
        eventually(lambda: readiness(plane), lambda by_node: node.name in by_node)
        yield Kubelet(plane=plane, node=node.name, paused_plugin=paused_plugin, received=received)


@pytest.fixture(scope="module")
def plane(tmp_path_factory: pytest.TempPathFactory) -> Iterator[ControlPlane]:
    programs = assets() or pytest.skip(MISSING)
    folder = tmp_path_factory.mktemp("control-plane")
    with control_plane(programs, folder, PlaneOptions(users=KUBELET_USER)) as running:
        yield running


@pytest.fixture(
    scope="module",
    params=[fake_kubelet, pytest.param(real_kubelet, marks=pytest.mark.linux)],
    ids=["fake", "real"],
)
def shared_kubelet(request: pytest.FixtureRequest, plane: ControlPlane) -> Iterator[Kubelet]:
    with request.param(plane) as running:
        yield running


@pytest.fixture
def kubelet(shared_kubelet: Kubelet) -> Iterator[Kubelet]:
    yield shared_kubelet
    shared_kubelet.delete_pods()


def test_containers_receive_their_entries_and_the_lock_is_released(kubelet: Kubelet) -> None:
    kubelet.bind("pod", [FIRST], [], [SECOND])

    assert kubelet.wait_for_shares("pod") == [[FIRST], [], [SECOND]]
    assert "startTime" in kubelet.status("pod")
    after = annotations(kubelet.plane, f"{PODS}/pod")
    assert (after[PHASE], after[TO_ALLOCATE].strip(";")) == ("success", "")
    assert locks(kubelet.plane) == {}


def test_no_pod_gets_a_start_time_until_an_earlier_allocate_returns(kubelet: Kubelet) -> None:
    with kubelet.paused_plugin():
        kubelet.bind("earlier", [FIRST])
        kubelet.create("plain", 0)

        consistently(
            lambda: {*kubelet.status("earlier"), *kubelet.status("plain")},
            lambda fields: "startTime" not in fields,
            for_s=2,
        )

    assert kubelet.wait_for_shares("earlier") == [[FIRST]]
    assert kubelet.wait_for_shares("plain") == [[]]


def test_earlier_pod_receives_the_devices_of_the_lock_owner(kubelet: Kubelet) -> None:
    with kubelet.paused_plugin():
        kubelet.create("stray", 1)
        kubelet.bind("owner", [SECOND])

    assert kubelet.wait_for_shares("stray") == [[SECOND]]
    kubelet.wait_for_rejection("owner")
    assert locks(kubelet.plane) == {}


def test_allocate_of_a_deleted_pod_consumes_the_next_lock_owners_devices(kubelet: Kubelet) -> None:
    with kubelet.paused_plugin():
        kubelet.bind("deleted", [FIRST])
        consistently(lambda: kubelet.status("deleted"), lambda s: "startTime" not in s, for_s=1)
        kubelet.plane.request("DELETE", f"{PODS}/deleted", {"gracePeriodSeconds": 0})
        kubelet.bind("next", [SECOND])

    kubelet.wait_for_rejection("next")
    assert annotations(kubelet.plane, f"{PODS}/next")[TO_ALLOCATE].strip(";") == ""


def test_pod_is_rejected_when_no_pod_has_devices_pending(kubelet: Kubelet) -> None:
    kubelet.create("stray", 1)

    kubelet.wait_for_rejection("stray")
    assert "no binding pod found" in kubelet.status("stray")["message"]


def test_pod_beyond_the_slots_is_rejected_without_an_allocate_call(kubelet: Kubelet) -> None:
    kubelet.bind("holder", [FIRST, replace(FIRST, card=CARDS[1])])
    kubelet.wait_for_shares("holder")

    kubelet.bind("extra", [SECOND])

    kubelet.wait_for_rejection("extra")
    assert annotations(kubelet.plane, f"{PODS}/extra")[PHASE] == "allocating"
    assert list(locks(kubelet.plane)) == [kubelet.node]
