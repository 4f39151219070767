"""Vectorized fit and scores."""

import numpy as np
import pytest

from springtide.engine.devices.family import ABSENT, ACCEPTED, DeviceResults
from springtide.model.device import Device, DeviceShare, Inventory
from springtide.model.device_columns import DeviceColumns
from springtide.vendors.ascend import FAMILY, AscendPodRequest
from tests.support.builders.ascend import (
    NODE_POLICY,
    SOFT,
    chip,
    chips,
    container,
    pod,
    pod_request,
)

C = "Ascend910C"


def columns_of(*nodes: list[Device] | None) -> DeviceColumns:
    columns = DeviceColumns("Ascend", len(nodes))
    for row, devices in enumerate(nodes):
        columns.set_row(row, None if devices is None else Inventory("Ascend", tuple(devices)))
    return columns


def evaluate(request: AscendPodRequest, columns: DeviceColumns) -> DeviceResults:
    return FAMILY.evaluate(request, columns, np.arange(len(columns.count)))


def scores(request: AscendPodRequest, columns: DeviceColumns) -> list[float]:
    rows = np.arange(len(columns.count))
    values: list[float] = FAMILY.scores(request, columns, rows, loads=columns.load).tolist()
    return values


def texts(request: AscendPodRequest, columns: DeviceColumns) -> list[str]:
    verdicts = evaluate(request, columns)
    return [
        "fits" if fits else FAMILY.rejection(request, codes).text
        for fits, codes in zip(verdicts.fits, verdicts.codes, strict=True)
    ]


def test_every_row_has_its_own_result() -> None:
    columns = columns_of(
        chips("a", "b"), [chip("c", memory_mib=10)], chips("d"), None, [chip(chip_type=C)]
    )
    columns.add_usage(2, [DeviceShare(position=0, slots=4)])

    messages = texts(pod_request(pod(container(count=1, memory=1000))), columns)

    assert messages == [
        "fits",
        "1/1 CardInsufficientMemory",
        "1/1 CardTimeSlicingExhausted",
        "node unregistered",
        "NodeInsufficientDevice",
    ]


def test_cells_without_a_candidate_are_absent() -> None:
    verdicts = evaluate(
        pod_request(pod(container(count=1))), columns_of([chip("a"), chip("b", chip_type=C)])
    )

    assert verdicts.codes.tolist() == [[ACCEPTED, ABSENT]]


def test_hard_split_node_rejects_soft_split_requests_as_a_whole() -> None:
    columns = columns_of(chips("a", "b", "c"), [chip("d", mode="hami-core")])

    messages = texts(
        pod_request(pod(container(count=1, memory=5, core=5), annotations=SOFT)), columns
    )

    assert messages == ["1/3 ModeNotFit", "fits"]


def test_half_modules_are_rejected_with_an_inexact_result() -> None:
    columns = columns_of(chips("a", "b", "c", chip_type=C), chips("d", "e", "f", chip_type=C))
    columns.add_usage(1, [DeviceShare(position=0, memory_mib=65536)])

    verdicts = evaluate(pod_request(pod(container("main", C, count=2))), columns)

    assert verdicts.fits.tolist() == [True, False]
    assert verdicts.is_exact.tolist() == [True, False]


def test_modules_of_three_chips_are_an_upper_bound() -> None:
    same_module = [chip(name, chip_type=C, index=0) for name in "abc"]

    verdicts = evaluate(pod_request(pod(container("main", C, count=2))), columns_of(same_module))

    assert (verdicts.fits.tolist(), verdicts.is_exact.tolist()) == ([True], [False])


def test_further_containers_and_kinds_of_chip_are_an_upper_bound() -> None:
    columns = columns_of([chip("a"), chip("b", chip_type="Ascend310P", index=1, memory_mib=21527)])
    both = container(**{"huawei.com/Ascend910B3": 1, "huawei.com/Ascend310P": 1})

    for npu_pod in (pod(both), pod(container("x", count=1), container("y", count=1))):
        verdicts = evaluate(pod_request(npu_pod), columns)
        assert (verdicts.fits.tolist(), verdicts.is_exact.tolist()) == ([True], [False])


@pytest.mark.parametrize(("annotations", "sign"), [({}, 1), ({NODE_POLICY: "spread"}, -1)])
def test_scores_are_loads(annotations: dict[str, str], sign: int) -> None:
    columns = columns_of([chip()], [chip()])
    columns.add_usage(1, [DeviceShare(position=0, slots=2, memory_mib=32768, cores=10)])

    assert scores(pod_request(pod(container(count=1), annotations=annotations)), columns) == [
        0,
        sign * 15,
    ]


def test_chips_in_networks_raise_the_score_by_how_close_they_are() -> None:
    one_network = chips("a", "b", networks=[0, 0])
    two_networks = chips("c", "d", networks=[0, 1])
    partial = chips("e", "f", networks=[0, None])
    columns = columns_of(one_network, two_networks, partial, chips("g", "h"), None)

    assert scores(pod_request(pod(container(count=2))), columns) == [10, 5, 0, 0, 0]
    assert scores(pod_request(pod(container(count=1))), columns)[:2] == [10, 10]
    assert scores(pod_request(pod(container(count=2), container("b", count=1))), columns)[0] == 20


def test_only_some_kinds_of_chip_are_scored_by_network() -> None:
    columns = columns_of(chips("a", "b", chip_type="Ascend310P", networks=[0, 0]))

    assert scores(
        pod_request(pod(container("main", "Ascend310P", count=1, memory=3000))), columns
    ) == [0]
