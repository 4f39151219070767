"""Vectorized headroom and its pod-by-pod fallback."""

import numpy as np
import pytest

from springtide.engine.devices.family import DeviceHeadroom
from springtide.model.device import Device, Inventory
from springtide.model.pod import Pod
from springtide.vendors.nvidia import Nvidia, NvidiaPodRequest
from tests.support.builders.records import card, cards, mig_card, node, pod
from tests.support.harness.headroom import ledger_of

NVIDIA = Nvidia()
POLICY = "hami.io/gpu-scheduler-policy"


def headroom_of(gpu_pod: Pod, *devices: Device) -> DeviceHeadroom:
    """Return the headroom of one empty node with these cards."""
    ledger = ledger_of([(node(), devices)])
    request = NVIDIA.parse_pod_request(gpu_pod)
    assert isinstance(request, NvidiaPodRequest)
    return NVIDIA.headroom(request, ledger.devices["NVIDIA"], np.array([0]))


@pytest.mark.parametrize(
    ("gpu_pod", "count"),
    [
        (pod(gpu=1, gpumem=8000), 2 * 3),
        (pod(gpu=1, gpumem=1000), 2 * 10),
        (pod(gpu=1, gpumem=1000, gpucores=40), 2 * 2),
        (pod(gpu=1, gpucores=100), 2),
        (pod(gpu=2, gpucores=100), 1),
        (pod(gpu=2, gpumem=8000), 3),
        (pod(gpu=2, gpumem=8000, annotations={POLICY: "binpack"}), 3),
    ],
)
def test_memory_slots_and_cores_limit_headroom(gpu_pod: Pod, count: int) -> None:
    headroom = headroom_of(gpu_pod, *cards(2))

    assert headroom.is_known.tolist() == [True]
    assert headroom.counts.tolist() == [count]


@pytest.mark.parametrize(
    ("gpu_pod", "devices"),
    [
        (pod(gpu=1, gpumem=5000), (mig_card(),)),
        (pod(gpu=2, gpumem=8000, annotations={POLICY: "numa,spread"}), cards(3)),
        (pod(gpu=2, gpumem=8000, annotations={POLICY: "topology-aware"}), cards(3)),
        (pod(gpu=1, gpumem=8000), (card("GPU-0"), card("GPU-0"))),
        (
            pod(gpu=2, gpucores=100, annotations={"nvidia.com/numa-bind": "true"}),
            (card("GPU-0"), card("GPU-1", numa=1), card("GPU-2", numa=1)),
        ),
    ],
    ids=["a MIG card", "a chain of policies", "the topology policy", "one id twice", "NUMA nodes"],
)
def test_headroom_that_depends_on_card_order_is_unknown(
    gpu_pod: Pod, devices: tuple[Device, ...]
) -> None:
    headroom = headroom_of(gpu_pod, *devices)

    assert headroom.is_known.tolist() == [False]


def test_input_columns_are_not_modified() -> None:
    ledger = ledger_of([(node(), cards(2))])
    columns = ledger.devices["NVIDIA"]
    request = NVIDIA.parse_pod_request(pod(gpu=1, gpumem=8000))
    assert isinstance(request, NvidiaPodRequest)

    headroom = NVIDIA.headroom(request, columns, np.array([0]))

    assert columns.memory_used[0].tolist() == [0, 0]
    assert headroom.after.memory_used[0].tolist() == [24000, 24000]
    assert headroom.after.slots_used[0].tolist() == [3, 3]


def test_rows_with_duplicate_device_ids_are_flagged() -> None:
    ledger = ledger_of([(node(), cards(2)), (node(), (card(), card()))])
    columns = ledger.devices["NVIDIA"]

    columns.copy_row(1, 0)

    assert columns.has_duplicate_ids[:2].tolist() == [True, True]
    columns.set_row(0, Inventory("NVIDIA", cards(2)))
    assert columns.has_duplicate_ids[:2].tolist() == [False, True]
