"""NPUs are explained by the same code as cards, through the protocol of device families alone."""

from msgspec.structs import replace

from springtide.apps.why.report import PodWhy
from springtide.apps.why.request import WhyRequest
from springtide.apps.why.run import run
from springtide.model.device import Device
from springtide.model.node import Node
from springtide.model.pod import Pod
from springtide.wire.documents import DecodedInput
from tests.support.builders.ascend import chip, chips, container, pod, registered_node
from tests.support.builders.records import resources
from tests.support.fakes.clock import FixedClock

CAPACITY = resources({"cpu": 8, "memory": "64Gi", "pods": 110})


def npu_node(*devices: Device) -> Node:
    """Return a node with spare CPU and memory, and these chips."""
    return replace(registered_node(*devices), allocatable=CAPACITY, capacity=CAPACITY)


def why(manifest: Pod, node: Node, *placed: Pod) -> PodWhy:
    """Return the explanation of a manifest, as admission would store it."""
    decoded = DecodedInput(nodes=(node,), pods=placed, manifests=(manifest,))
    (result,) = run(decoded, WhyRequest(tells_all_nodes=True), clock=FixedClock()).pods
    return result


def allocated_pod(name: str, allocation: str) -> Pod:
    """Return a pod that runs with this allocation."""
    annotations = {
        "hami.io/vgpu-node": "n1",
        "hami.io/Ascend910B3-devices-allocated": allocation,
    }
    return replace(pod(name=name, annotations=annotations), node_name="n1")


def test_a_slice_is_proposed_in_the_size_of_a_template() -> None:
    busy = allocated_pod("busy", "NPU-0,Ascend910B3,32768,10:;")

    result = why(pod(container(count=1)), npu_node(chip("NPU-0")), busy)

    assert [change.text for change in result.changes] == [
        "request huawei.com/Ascend910B3-memory: 32768 instead of 65536",
        "stop team-a/busy to free devices",
    ]


def test_chips_allocated_in_pairs_are_proposed_in_pairs() -> None:
    modules = npu_node(*chips("a", "b", "c", "d", "e", chip_type="Ascend910C"))

    result = why(pod(container("main", "Ascend910C", count=8)), modules)

    assert [change.text for change in result.changes] == [
        "request huawei.com/Ascend910C: 4 instead of 8"
    ]


def test_every_chip_reports_its_first_rejection_reason() -> None:
    node = npu_node(chip("NPU-0", is_healthy=False), chip("NPU-1", index=1))
    busy = allocated_pod("busy", "NPU-1,Ascend910B3,65536,20:;")

    result = why(pod(container(count=1, memory=16384)), node, busy)

    devices = result.verdicts[0].devices[0].devices
    assert [(device.id, device.reason) for device in devices] == [
        ("NPU-0", "CardNotHealth"),
        ("NPU-1", "CardInsufficientMemory"),
    ]


def test_type_mismatch_names_the_chip_type_of_the_node() -> None:
    result = why(pod(container("main", "Ascend910C", count=2)), npu_node(*chips("a", "b")))

    assert result.verdicts[0].sentence == (
        "the node has 2 devices of type Ascend910B3, 2 of another type requested"
    )
