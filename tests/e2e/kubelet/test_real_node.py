"""The extender and a replicas sidecar on a real kubelet, with one cluster for all tests."""

import time
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager

import pytest

from springtide.engine.extender.kubelet_admissions import ADMISSION_TIMEOUT_S, DELETION_GRACE_S
from springtide.replicas.model.member import READY_LABEL, TARGET_LABEL
from tests.e2e.conftest import PlaneFactory
from tests.e2e.support.allocations import cards, wait_for_consistent_usage
from tests.e2e.support.commands import Object, PlaneOptions
from tests.e2e.support.controlplane import ControlPlane
from tests.e2e.support.extender_process import RESOURCES, extender_config, shared_gpu_pod
from tests.e2e.support.extender_replica import ExtenderReplica, replica
from tests.e2e.support.gpu_cluster import node_of, wait_for_rejection
from tests.e2e.support.kubelet.configuration import NODE
from tests.e2e.support.kubelet.gpu_node import (
    CARDS,
    MEMORY_MIB,
    REGISTRATION,
    GpuNode,
    real_gpu_node,
)
from tests.e2e.support.kubelet.member_pod import STATE, deploy_member
from tests.e2e.support.kubelet.node import KUBELET_USER, node_programs
from tests.e2e.support.kubelet.outcomes import SETTLE_S, without_own_devices
from tests.e2e.support.objects import PODS, a_pod, phases
from tests.e2e.support.rbac import ACCOUNT, grant
from tests.support.harness.polling import consistently, eventually

pytestmark = [pytest.mark.linux, pytest.mark.timeout(400)]

CORE = "/api/v1/namespaces/default"
STATEFUL_SETS = "/apis/apps/v1/namespaces/default/statefulsets"
PRIORITY_CLASSES = "/apis/scheduling.k8s.io/v1/priorityclasses"
REJECTED = "UnexpectedAdmissionError"
SOAK_RUNS = [pytest.param(run, marks=pytest.mark.soak) for run in range(4)]
RUNS = [0, *SOAK_RUNS[1:]]


@pytest.fixture(scope="module")
def plane(planes: PlaneFactory, port: int) -> ControlPlane:
    node_programs()
    config = {**extender_config(port), "preemptVerb": "preempt"}
    users = {**ACCOUNT, **KUBELET_USER}
    plane = planes(
        PlaneOptions(has_controllers=True, extenders=(config,), users=users, mounts_tokens=True)
    )
    grant(plane)
    eventually(lambda: plane.request("GET", f"{CORE}/serviceaccounts")["items"], bool)
    return plane


@pytest.fixture(scope="module")
def node(plane: ControlPlane) -> Iterator[GpuNode]:
    with real_gpu_node(plane) as running:
        yield running


@pytest.fixture(scope="module")
def extender(plane: ControlPlane, node: GpuNode, port: int) -> Iterator[ExtenderReplica]:
    with replica(plane, document={"preemption": {"evict": True}}, port=port) as running:
        yield running


@pytest.fixture(autouse=True)
def empty_node(plane: ControlPlane, extender: ExtenderReplica) -> None:
    plane.request("DELETE", PODS)
    eventually(lambda: phases(plane), lambda by_pod: by_pod == {})


def limits(count: int, memory_mib: int, cores: int) -> dict[str, str]:
    return dict(zip(RESOURCES, map(str, (count, memory_mib, cores)), strict=True))


def create_unequal_pods(plane: ControlPlane, count: int) -> list[str]:
    """Create pods whose limits all differ, so that no pod can take another's unnoticed."""
    names = [f"p{index:02}" for index in range(count)]
    for index, name in enumerate(names):
        plane.create(PODS, shared_gpu_pod(name, memory_mib=1000 + 200 * index, cores=5 + index))
    return names


def create_stray(plane: ControlPlane) -> None:
    plane.create(PODS, a_pod("stray", limits=({"nvidia.com/gpu": "1"},), nodeName=NODE))


def wait_until_bound(plane: ControlPlane, *, count: int) -> None:
    bound = f"{PODS}?fieldSelector=spec.nodeName={NODE}"
    eventually(lambda: len(plane.request("GET", bound)["items"]), lambda found: found >= count)


def test_each_container_receives_its_cards_and_limits(plane: ControlPlane, node: GpuNode) -> None:
    plane.create(PODS, a_pod("two-cards", limits=(limits(2, 3000, 20),)))
    amounts = (limits(1, 500, 5), limits(1, 600, 6), limits(1, 700, 7), {}, limits(1, 800, 8))
    mixed = a_pod("mixed", limits=amounts)
    init, sidecar, *containers = mixed["spec"]["containers"]
    init["command"] = ["sh", "-c", "env; echo"]
    sidecar["restartPolicy"] = "Always"
    mixed["spec"] |= {"initContainers": [init, sidecar], "containers": containers}
    mixed = plane.create(PODS, mixed)

    assert without_own_devices(node, "two-cards", "mixed") == {}
    assert sorted(cards(plane, f"{PODS}/two-cards")) == list(CARDS)
    memory = [[share.memory_mib for share in node.received(mixed, f"c{i}")] for i in range(5)]
    assert memory == [[500], [600], [700], [], [800]]


def delete_during_allocate(node: GpuNode, *, hang_s: float) -> list[str]:
    """Delete a pod while the plugin hangs in its Allocate call; return the pods queued behind it."""
    with node.paused_plugin():
        node.plane.create(PODS, shared_gpu_pod("first", memory_mib=500, cores=1))
        eventually(lambda: node_of(node.plane, "first"), bool)
        names = create_unequal_pods(node.plane, 6)
        # The API shows neither a queued bind nor a call in progress.
        time.sleep(1)
        node.plane.request("DELETE", f"{PODS}/first", {"gracePeriodSeconds": 0})
        time.sleep(hang_s)
    return names


@pytest.mark.parametrize("run", RUNS)
def test_pod_deleted_during_allocate_does_not_shift_the_devices_of_queued_pods(
    node: GpuNode, run: int
) -> None:
    names = delete_during_allocate(node, hang_s=3)

    assert without_own_devices(node, *names) == {}


@pytest.mark.soak
def test_allocate_that_hangs_long_after_a_deletion_costs_at_most_one_pod(node: GpuNode) -> None:
    names = delete_during_allocate(node, hang_s=DELETION_GRACE_S + ADMISSION_TIMEOUT_S + 5)

    wrong = without_own_devices(node, *names)
    assert list(wrong.values()) in ([], [REJECTED]), wrong


@pytest.mark.parametrize("run", RUNS)
def test_pod_that_bypasses_the_scheduler_costs_at_most_one_other_pod(
    plane: ControlPlane, node: GpuNode, run: int
) -> None:
    names = create_unequal_pods(plane, 12)
    wait_until_bound(plane, count=(3 + run) % 8)

    create_stray(plane)

    wrong = without_own_devices(node, *names)
    assert list(wrong.values()) in ([], [REJECTED]), wrong


@pytest.mark.parametrize("run", SOAK_RUNS)
def test_pod_that_returns_under_its_name_before_its_admission_runs(
    plane: ControlPlane, node: GpuNode, run: int
) -> None:
    with node.paused_plugin():
        plane.create(PODS, shared_gpu_pod("web-0", memory_mib=500, cores=1))
        wait_until_bound(plane, count=1)
        plane.request("DELETE", f"{PODS}/web-0", {"gracePeriodSeconds": 0})
        plane.create(PODS, shared_gpu_pod("web-0", memory_mib=600, cores=2))
        names = create_unequal_pods(plane, 2)
        # The API does not show a queued bind.
        time.sleep(2)

    assert without_own_devices(node, "web-0", *names) == {}


@pytest.mark.parametrize("run", SOAK_RUNS)
def test_plugin_restart_costs_at_most_one_pod(plane: ControlPlane, node: GpuNode, run: int) -> None:
    names = create_unequal_pods(plane, 7)
    wait_until_bound(plane, count=2 + run % 3)

    with node.stopped_plugin():
        time.sleep(8)

    wrong = without_own_devices(node, *names)
    assert list(wrong.values()) in ([], [REJECTED]), wrong


@pytest.mark.parametrize("run", SOAK_RUNS)
def test_card_that_a_stray_pod_has_taken_is_not_given_out_again(
    plane: ControlPlane, node: GpuNode, run: int
) -> None:
    holder, victim, replacement = (
        shared_gpu_pod(name, memory_mib=MEMORY_MIB, cores=100)
        for name in ("holder", "victim", "replacement")
    )
    plane.create(PODS, holder)
    assert without_own_devices(node, "holder") == {}
    with node.paused_plugin():
        create_stray(plane)
        plane.create(PODS, victim)
        wait_until_bound(plane, count=3)
    assert without_own_devices(node, "victim") == {"victim": REJECTED}
    eventually(lambda: phases(plane)["stray"], "Running".__eq__)
    plane.request("DELETE", f"{PODS}/victim")

    plane.create(PODS, replacement)

    wait_for_rejection(plane, "replacement", "CardInsufficientMemory")
    plane.request("DELETE", f"{PODS}/stray")
    assert without_own_devices(node, "replacement") == {}


@pytest.mark.parametrize("run", SOAK_RUNS)
def test_kubelet_that_stalls_after_a_stray_call_gives_no_pod_anothers_devices(
    plane: ControlPlane, node: GpuNode, run: int
) -> None:
    # A node counts as having a kubelet once it has reported a pod, usually that of its plugin.
    plane.create(PODS, a_pod("daemon", nodeName=NODE))
    eventually(lambda: phases(plane)["daemon"], "Running".__eq__)
    with ExitStack() as stall:
        with node.paused_plugin():
            create_stray(plane)
            plane.create(PODS, shared_gpu_pod("victim", memory_mib=500, cores=1))
            wait_until_bound(plane, count=3)
            names = create_unequal_pods(plane, 2)
            stall.enter_context(node.paused_kubelet())
        time.sleep(ADMISSION_TIMEOUT_S + 6)

    assert without_own_devices(node, "victim", *names) == {"victim": REJECTED}


def test_kubelet_restart_keeps_running_pods_and_their_devices(
    plane: ControlPlane, node: GpuNode, extender: ExtenderReplica
) -> None:
    def containers() -> list[tuple[str, bool]]:
        pods = (plane.request("GET", f"{PODS}/{name}") for name in names)
        statuses = (status for pod in pods for status in pod["status"]["containerStatuses"])
        return [(status["containerID"], status["ready"]) for status in statuses]

    names = create_unequal_pods(plane, 2)
    assert without_own_devices(node, *names) == {}
    before = containers()

    with node.killed_kubelet():
        plane.create(PODS, shared_gpu_pod("meanwhile", memory_mib=500, cores=1))
        eventually(lambda: node_of(plane, "meanwhile"), bool)
    # If the kubelet admits pods before the plugin is back, nothing on the node releases the lock.
    rejected = without_own_devices(node, "meanwhile")
    plane.create(PODS, shared_gpu_pod("later", memory_mib=600, cores=2))

    assert rejected in ({}, {"meanwhile": REJECTED})
    assert without_own_devices(node, *names, "later") == {}
    eventually(containers, lambda after: after == before)
    usage = wait_for_consistent_usage(plane, extender)
    assert sum(count for count, _, _ in usage.values()) == 4 - len(rejected)


def test_preemptor_starts_on_the_card_after_its_victim_has_exited(
    plane: ControlPlane, node: GpuNode
) -> None:
    plane.create(PRIORITY_CLASSES, {"metadata": {"name": "high"}, "value": 1000})
    victim, peer, urgent = (
        shared_gpu_pod(name, memory_mib=MEMORY_MIB - spare_mib, cores=10)
        for spare_mib, name in enumerate(("victim", "peer", "urgent"))
    )
    slow_exit = "trap 'sleep 3; exit 0' TERM; env; echo; sleep 600 & wait"
    victim["spec"]["containers"][0]["command"] = ["sh", "-c", slow_exit]
    peer["spec"]["priorityClassName"] = urgent["spec"]["priorityClassName"] = "high"
    plane.create(PODS, victim)
    plane.create(PODS, peer)
    assert without_own_devices(node, "victim", "peer") == {}
    freed = cards(plane, f"{PODS}/victim")

    plane.create(PODS, urgent)

    eventually(lambda: node_of(plane, "urgent"), bool)
    assert phases(plane).get("victim") != "Running"
    assert without_own_devices(node, "urgent", "peer") == {}
    assert cards(plane, f"{PODS}/urgent") == freed


def test_pods_beyond_the_kubelets_slots_stay_pending(plane: ControlPlane, node: GpuNode) -> None:
    registration = node.read()["metadata"]["annotations"][REGISTRATION]
    try:
        node.start_plugin(slots=1)
        node.annotate({REGISTRATION: registration})
        *fitting, extra = create_unequal_pods(plane, len(CARDS) + 1)

        assert without_own_devices(node, *fitting) == {}
        wait_for_rejection(plane, extra, "Insufficient nvidia.com/gpu")
        assert node_of(plane, extra) == ""

        plane.request("DELETE", f"{PODS}/{fitting[0]}")
        assert without_own_devices(node, extra) == {}
    finally:
        node.start_plugin()


@pytest.mark.soak
@pytest.mark.hami_plugin
def test_preferred_allocation_keeps_the_cards_of_a_pod_with_an_init_container(
    plane: ControlPlane, node: GpuNode
) -> None:
    pod = a_pod("pod", limits=(limits(1, 1000, 0), limits(1, 12_000, 0)))
    pod["metadata"]["annotations"] = {"hami.io/gpu-scheduler-policy": "binpack"}
    init = pod["spec"]["containers"].pop(0)
    pod["spec"]["initContainers"] = [init | {"command": ["sh", "-c", "env; echo"]}]
    try:
        node.start_plugin(prefers_allocation=True)
        plane.create(PODS, shared_gpu_pod("holder", memory_mib=8000, cores=0))
        assert without_own_devices(node, "holder") == {}

        plane.create(PODS, pod)

        assert without_own_devices(node, "pod") == {}
    finally:
        node.start_plugin()


def member_labels(plane: ControlPlane, name: str) -> str:
    labels = plane.request("GET", f"{PODS}/{name}-0")["metadata"]["labels"]
    return f"T{labels.get(TARGET_LABEL)}R{labels.get(READY_LABEL)}"


@contextmanager
def serving_member(
    node: GpuNode, name: str, *, is_native_sidecar: bool = False
) -> Iterator[Object]:
    """Yield the pod of a StatefulSet once it is Target and Ready."""
    plane, path = node.plane, f"{PODS}/{name}-0"
    deploy_member(node, name, is_native_sidecar=is_native_sidecar)
    eventually(lambda: phases(plane), lambda by_pod: f"{name}-0" in by_pod)
    try:
        eventually(lambda: member_labels(plane, name), "T1R1".__eq__, timeout_s=SETTLE_S)
        # The finalizer keeps the last status readable.
        yield plane.patch(path, {"metadata": {"finalizers": ["test/hold"]}})
    finally:
        node.sandbox.write(f"{STATE}/stateful", "false")
        plane.request("DELETE", STATEFUL_SETS)
        plane.patch(path, {"metadata": {"finalizers": None}})


def drain_slowly(node: GpuNode, name: str, pod: Object) -> None:
    """Assert that a stopping member and its application wait until the state is handed over."""
    eventually(lambda: member_labels(node.plane, name), "T0R1".__eq__)
    # Longer than the drain would take if the application held no state.
    consistently(
        lambda: (member_labels(node.plane, name), node.output(pod, "application")),
        lambda state: state == ("T0R1", []),
        for_s=6,
    )
    node.sandbox.write(f"{STATE}/stateful", "false")


def container_statuses(plane: ControlPlane, name: str) -> list[Object]:
    status = plane.request("GET", f"{PODS}/{name}")["status"]
    return [*status.get("initContainerStatuses", ()), *status["containerStatuses"]]


@pytest.mark.parametrize("name", ["sidecar", pytest.param("native", marks=pytest.mark.soak)])
def test_deleted_replica_keeps_its_application_until_it_has_drained(
    plane: ControlPlane, node: GpuNode, name: str
) -> None:
    with serving_member(node, name, is_native_sidecar=name == "native") as pod:
        plane.request("DELETE", f"{STATEFUL_SETS}/{name}")

        drain_slowly(node, name, pod)
        statuses = eventually(
            lambda: container_statuses(plane, f"{name}-0"),
            lambda statuses: all("terminated" in status["state"] for status in statuses),
        )

    assert [status["state"]["terminated"]["exitCode"] for status in statuses] == [0, 0]
    events = plane.request("GET", f"{CORE}/events?fieldSelector=involvedObject.name={name}-0")
    assert "FailedPreStopHook" not in {event["reason"] for event in events["items"]}
