"""Dynamic MIG with the `knownMigGeometries` of HAMi 2.5 to 2.9."""

import pytest
from msgspec.structs import replace

from springtide.engine.devices.config import DeviceConfigError
from springtide.model.rejection import Rejection
from springtide.vendors.nvidia import Nvidia, config_from
from springtide.vendors.nvidia.codec import ALLOCATED, TO_ALLOCATE
from tests.support.builders.nvidia import (
    MIG_CONFIG,
    container,
    mig_card,
    pod,
    pod_request,
    view,
)

FAMILY = Nvidia(config_from(MIG_CONFIG))
CARD = replace(mig_card(), mig_profiles=())
FULL = "1/1 CardMigTopologyInfeasible"


def requesting(memory_mib, **others):
    return pod(container(gpu=1, mem=memory_mib), **others)


def schedule(*pods):
    """Place pods in turn, charging each by its annotations; yield allocations or rejections."""
    node = view(CARD)
    for gpu_pod in pods:
        placed = FAMILY.place(pod_request(gpu_pod, family=FAMILY), node)
        if isinstance(placed, Rejection):
            yield placed.text
            continue
        annotations = FAMILY.encode(placed)
        assert annotations.keys() == {ALLOCATED, TO_ALLOCATE}
        assert FAMILY.decode(replace(gpu_pod, annotations=annotations)) == placed
        node = node.plus(FAMILY.shares(placed, node.inventory))
        yield annotations[ALLOCATED]


def test_the_first_instance_fixes_the_geometry():
    assert list(schedule(*map(requesting, [4000, 8000, 5120]))) == [
        "GPU-m[0-0],NVIDIA,5120,14:;",
        FULL,
        "GPU-m[0-1],NVIDIA,5120,14:;",
    ]


def test_instances_are_numbered_across_the_templates_of_a_geometry():
    assert list(schedule(*map(requesting, [8000, 4000, 8000, 8000]))) == [
        "GPU-m[1-3],NVIDIA,10240,28:;",
        "GPU-m[1-0],NVIDIA,5120,14:;",
        "GPU-m[1-4],NVIDIA,10240,28:;",
        FULL,
    ]


def test_a_container_gets_a_whole_card_or_several_instances():
    assert list(schedule(pod(container(gpu=1)))) == ["GPU-m[2-0],NVIDIA,40960,0:;"]
    assert list(schedule(pod(container(gpu=2, mem=1)))) == [
        "GPU-m[0-0],NVIDIA,5120,14:GPU-m[0-1],NVIDIA,5120,14:;"
    ]


def test_an_app_container_keeps_the_geometry_of_an_init_container():
    gpu_pod = requesting(4000, init=[container("init", gpu=1, mem=8000)])

    assert list(schedule(gpu_pod)) == ["GPU-m[1-3],NVIDIA,10240,28:;GPU-m[1-0],NVIDIA,5120,14:;"]


@pytest.mark.parametrize(
    ("card", "suffix"),
    [
        (CARD, "[9-0]"),
        (CARD, "[x"),
        (mig_card(), "[0-0]"),
        (replace(CARD, mode="hami-core"), "[0-0]"),
    ],
)
def test_an_instance_that_does_not_match_its_card_closes_the_card(card, suffix):
    node = view(card)
    allocation = FAMILY.decode(
        requesting(1, annotations={ALLOCATED: f"GPU-m{suffix},NVIDIA,5120,0:;"})
    )

    node = node.plus(FAMILY.shares(allocation, node.inventory))

    assert node.usages[0].memory_mib == 5120
    assert isinstance(FAMILY.place(pod_request(requesting(1), family=FAMILY), node), Rejection)


def test_an_impossible_count_is_rejected_with_its_field():
    with pytest.raises(DeviceConfigError, match=r"allowedGeometries\[0\]\[0\].count"):
        config_from(
            {"nvidia": {"knownMigGeometries": [{"allowedGeometries": [[{"count": 10**9}]]}]}}
        )
