"""Vectorized fit and scores."""

import numpy as np
import pytest

from springtide.engine.devices.family import ABSENT, ACCEPTED, DeviceResults
from springtide.model.columns import Float32
from springtide.model.device import Device, DeviceShare, MigPlacement
from springtide.model.device_columns import DeviceColumns
from springtide.vendors.nvidia import FAMILY, NvidiaPodRequest
from tests.support.builders.nvidia import (
    DEVICE_POLICY,
    NODE_POLICY,
    card,
    cards,
    container,
    inventory,
    mig_card,
    pod,
    pod_request,
)

UNREGISTERED = "node unregistered"


def columns_of(*nodes: list[Device] | None) -> DeviceColumns:
    columns = DeviceColumns("NVIDIA", max(len(nodes), 1))
    for row, devices in enumerate(nodes):
        columns.set_row(row, None if devices is None else inventory(*devices))
    return columns


def evaluate(request: NvidiaPodRequest, columns: DeviceColumns) -> DeviceResults:
    return FAMILY.evaluate(request, columns, np.arange(len(columns.count)))


def scores(request: NvidiaPodRequest, columns: DeviceColumns) -> Float32:
    return FAMILY.scores(request, columns, np.arange(len(columns.count)), loads=columns.load)


def texts(request: NvidiaPodRequest, columns: DeviceColumns) -> list[str]:
    verdicts = evaluate(request, columns)
    return [
        "fits" if fits else FAMILY.rejection(request, codes).text
        for fits, codes in zip(verdicts.fits, verdicts.codes, strict=True)
    ]


def test_every_row_has_its_own_result() -> None:
    columns = columns_of(cards("a", "b"), [card("c", memory_mib=10)], cards("d"), None)
    columns.add_usage(2, [DeviceShare(position=0, slots=10)])

    messages = texts(pod_request(pod(container(gpu=1, mem=1000))), columns)

    assert messages == [
        "fits",
        "1/1 CardInsufficientMemory",
        "1/1 CardTimeSlicingExhausted",
        UNREGISTERED,
    ]


def test_cells_without_a_candidate_are_absent() -> None:
    columns = columns_of(cards("a", "b", "c"), [card("d"), card("e", model="Tesla T4")])

    verdicts = evaluate(pod_request(pod(container(gpu=1, mem=1))), columns)

    assert verdicts.codes.tolist() == [[ACCEPTED] * 3, [ACCEPTED, ABSENT, ABSENT]]
    assert verdicts.is_exact.all()


def test_too_few_cards_rejection_is_unaffected_by_padding() -> None:
    columns = columns_of(cards("a"), cards("b", "c", "d"))
    request = pod_request(pod(container(gpu=2, mem=1)))

    verdicts = evaluate(request, columns)
    padded = np.append(verdicts.codes[0], np.uint8(ABSENT))

    assert FAMILY.rejection(request, padded).text == "NodeInsufficientDevice"
    assert FAMILY.rejection(request, padded).is_unresolvable


def test_ids_and_types_are_evaluated_per_distinct_inventory_and_type() -> None:
    columns = columns_of(cards("a", "b"), cards("a", "b"), [card("c", model="NVIDIA-T4")], None)
    by_id = pod_request(pod(container(gpu=1, mem=1), annotations={"nvidia.com/use-gpuuuid": "c"}))
    by_type = pod_request(
        pod(container(gpu=1, mem=1), annotations={"nvidia.com/use-gputype": "a10"})
    )

    assert texts(by_id, columns) == ["2/2 CardUuidMismatch"] * 2 + ["fits", UNREGISTERED]
    assert texts(by_type, columns) == ["fits", "fits", "1/1 CardTypeMismatch", UNREGISTERED]


@pytest.mark.parametrize(
    ("containers", "init", "is_exact"),
    [
        ([container(gpu=1, mem=1)], [], True),
        ([container(gpu=1, mem=1)], [container("i", gpu=1, mem=2)], True),
        ([container("a", gpu=1, mem=1), container("b", gpu=1, mem=1)], [], False),
        ([container("a", gpu=1, mem=1), container("b")], [], True),
    ],
)
def test_several_app_containers_make_a_passing_row_an_upper_bound(
    containers: list[object], init: list[object], *, is_exact: bool
) -> None:
    request = pod_request(pod(*containers, init=init))  # type: ignore[arg-type]  # built above

    verdicts = evaluate(request, columns_of(cards("a", "b")))

    assert verdicts.fits.tolist() == [True]
    assert verdicts.is_exact.tolist() == [is_exact]


def test_first_rejected_container_gives_an_exact_rejection() -> None:
    init_first = pod_request(
        pod(
            container("a", gpu=1, mem=99999),
            container("b", gpu=1, mem=1),
            init=[container("i", gpu=3, mem=1)],
        )
    )
    columns = columns_of(cards("a", "b"), cards("c", "d", "e"))

    verdicts = evaluate(init_first, columns)

    assert texts(init_first, columns) == ["NodeInsufficientDevice", "3/3 CardInsufficientMemory"]
    assert verdicts.is_exact.all()


def test_mig_cards_that_might_serve_are_an_upper_bound() -> None:
    request = pod_request(pod(container(gpu=3, mem=5000)))
    columns = columns_of([mig_card()], [mig_card()])
    columns.add_usage(
        0, [DeviceShare(position=0, slots=1, occupied=(MigPlacement(start=0, size=8),))]
    )
    columns.add_usage(1, [DeviceShare(position=0, slots=7)])

    verdicts = evaluate(request, columns)

    assert verdicts.fits.tolist() == [True, False]
    assert verdicts.is_exact.tolist() == [False, True]


def test_numa_binding_over_several_numa_nodes_is_an_upper_bound() -> None:
    bound = {"nvidia.com/numa-bind": "true"}
    columns = columns_of(cards("a", "b", numa=[0, 1]), cards("c", "d"))

    two = evaluate(pod_request(pod(container(gpu=2, mem=1), annotations=bound)), columns)
    one = evaluate(pod_request(pod(container(gpu=1, mem=1), annotations=bound)), columns)

    assert two.fits.tolist() == [True, True]
    assert two.is_exact.tolist() == [False, True]
    assert one.is_exact.all()


def test_closed_rows_have_inexact_results() -> None:
    columns = columns_of(cards("a"), cards("b"))
    columns.closed[1] = {"uid": "unreadable"}

    verdicts = evaluate(pod_request(pod(container(gpu=1, mem=1))), columns)

    assert verdicts.is_exact.tolist() == [True, False]


def test_mutex_requires_idle_cards() -> None:
    columns = columns_of(cards("a"))
    columns.add_usage(0, [DeviceShare(position=0)])
    request = pod_request(
        pod(container(gpu=1, mem=1), annotations={DEVICE_POLICY: "spread, mutex"})
    )

    assert texts(request, columns) == ["1/1 ExclusiveDeviceAllocateConflict"]


def test_scores_prefer_the_fuller_node_unless_annotated_spread() -> None:
    devices = [card(f"d{i}", index=i, memory_mib=8000) for i in range(2)]
    columns = columns_of(devices, devices, None)
    columns.add_usage(0, [DeviceShare(position=0, memory_mib=2000, cores=25)])
    columns.add_usage(1, [DeviceShare(position=1, memory_mib=6000, cores=75)])

    packed = scores(pod_request(pod(container(gpu=1))), columns)
    spread = scores(
        pod_request(pod(container(gpu=1), annotations={NODE_POLICY: "spread"})), columns
    )

    assert packed.tolist() == [3.0, 8.0, 0.0]
    assert spread.tolist() == [-3.0, -8.0, 0.0]
    assert packed.dtype == np.float32


@pytest.mark.parametrize(
    ("node_policy", "device_policy", "node", "device"),
    [
        pytest.param("binpack", "binpack", 1, "device4", id="pack nodes and cards"),
        pytest.param("binpack", "spread", 1, "device3", id="pack nodes, spread cards"),
        pytest.param("spread", "binpack", 0, "device1", id="spread nodes, pack cards"),
        pytest.param("spread", "spread", 0, "device2", id="spread nodes and cards"),
    ],
)
def test_policies_choose_the_node_and_then_the_card(
    node_policy: str, device_policy: str, node: int, device: str
) -> None:
    columns = columns_of(
        [card(f"device{i}", memory_mib=8000) for i in (1, 2)],
        [card(f"device{i}", memory_mib=8000) for i in (3, 4)],
    )
    columns.add_usage(0, [DeviceShare(position=0, memory_mib=2000, cores=25)])
    columns.add_usage(1, [DeviceShare(position=1, memory_mib=6000, cores=75)])
    annotations = {NODE_POLICY: node_policy, DEVICE_POLICY: device_policy}
    request = pod_request(pod(container(gpu=1, mem=1000, cores=20), annotations=annotations))

    best = int(scores(request, columns).argmax())
    view = columns.view(best)

    assert view is not None
    assert best == node
    assert FAMILY.encode(FAMILY.place(request, view))["hami.io/vgpu-devices-allocated"] == (  # type: ignore[arg-type]  # it fits
        f"{device},NVIDIA,1000,20:;"
    )
