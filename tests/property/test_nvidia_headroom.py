"""Vectorized headroom uses the same cards as pod-by-pod placement."""

import numpy as np
from hypothesis import given, settings
from hypothesis import strategies as st
from msgspec.structs import replace

from springtide.model.device import Allocation, Device, DeviceShare, DeviceView, Inventory
from springtide.model.device_columns import DeviceColumns
from springtide.vendors.nvidia import Nvidia, NvidiaPodRequest
from tests.support.builders.records import card, pod
from tests.support.sampling import examples

NVIDIA = Nvidia()
CARDS = st.builds(
    card,
    device_id=st.just(""),
    memory=st.sampled_from([10000, 10000, 12000]),
    cores=st.sampled_from([100, 100, 0]),
    slots=st.sampled_from([4, 4, 10]),
    model=st.sampled_from(["NVIDIA-A10", "NVIDIA-A10", "NVIDIA-A10", "NVIDIA"]),
    numa=st.integers(0, 1),
)
USES = st.tuples(
    st.integers(0, 2), st.sampled_from([0, 0, 1000, 3000]), st.sampled_from([0, 0, 10, 50])
)
ANNOTATIONS = st.fixed_dictionaries(
    {
        "hami.io/gpu-scheduler-policy": st.sampled_from(
            ["spread", "binpack", "mutex", "spread,numa"]
        )
    },
    optional={
        "hami.io/device-scoring-weights": st.just("slot=0,core=1,memory=3"),
        "nvidia.com/numa-bind": st.just("true"),
    },
)


def columns_of(devices: list[Device], uses: list[tuple[int, int, int]]) -> DeviceColumns:
    """Return the columns of one node with these cards in this use."""
    columns = DeviceColumns("NVIDIA", 1)
    named = tuple(
        replace(device, id=f"GPU-{index}", index=index) for index, device in enumerate(devices)
    )
    columns.set_row(0, Inventory("NVIDIA", named))
    columns.add_usage(
        0,
        [
            DeviceShare(position=position, slots=slots, memory_mib=memory, cores=min(cores, 100))
            for position, (slots, memory, cores) in enumerate(uses[: len(devices)])
        ],
    )
    return columns


def one_by_one(request: NvidiaPodRequest, view: DeviceView) -> tuple[int, DeviceView]:
    """Return how many pods the cards take, and their use thereafter."""
    placed = 0
    while isinstance(result := NVIDIA.place(request, view), Allocation):
        view = view.plus(NVIDIA.shares(result, view.inventory))
        placed += 1
    return placed, view


@settings(max_examples=examples(500))
@given(
    devices=st.lists(CARDS, min_size=2, max_size=5),
    uses=st.lists(USES, min_size=5, max_size=5),
    count=st.integers(1, 3),
    memory=st.sampled_from([1000, 2000, 3000]),
    cores=st.sampled_from([0, 0, 10, 30]),
    annotations=ANNOTATIONS,
)
def test_headroom_uses_the_same_cards_as_placing_one_by_one(
    *,
    devices: list[Device],
    uses: list[tuple[int, int, int]],
    count: int,
    memory: int,
    cores: int,
    annotations: dict[str, str],
) -> None:
    columns = columns_of(devices, uses)
    request = NVIDIA.parse_pod_request(
        pod(gpu=count, gpumem=memory, gpucores=cores, annotations=annotations)
    )
    view = columns.view(0)
    assert isinstance(request, NvidiaPodRequest)
    assert view is not None

    headroom = NVIDIA.headroom(request, columns, np.array([0]))

    placed, after = one_by_one(request, view)
    if headroom.is_known[0]:
        assert headroom.counts.tolist() == [placed]
        assert headroom.after.view(0) == after
