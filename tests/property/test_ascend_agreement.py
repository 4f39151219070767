"""Ascend's vectorized and exact fits agree, and never overcommit.

An exact `evaluate` result matches `place`; an inexact one never rejects a node that fits.
"""

import numpy as np
import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from springtide.engine.devices.score import ScoreWeights
from springtide.engine.devices.standard_request import ChipRequest, ChipRequests
from springtide.model.device import Allocation, Device, DeviceShare, Inventory
from springtide.model.device_columns import DeviceColumns
from springtide.model.rejection import Rejection
from springtide.vendors.ascend import FAMILY, AscendPodRequest
from springtide.vendors.ascend.config import DEFAULT_CHIPS
from springtide.vendors.ascend.request import needs_pairs
from tests.support.reference import ascend as reference
from tests.support.sampling import examples

CHIPS = {chip.common_word: chip for chip in DEFAULT_CHIPS}
CHIP_NAMES = ("Ascend910B4", "Ascend910C", "Ascend310P")
POLICIES = ("spread", "binpack", "mutex", "binpack,mutex")
NodeDevices = tuple[Inventory, list[DeviceShare]]

ids = st.none() | st.lists(st.sampled_from("abcdef"), min_size=1, max_size=3).map(tuple)


@st.composite
def requests(draw: st.DrawFn, chip_name: str) -> ChipRequest:
    return ChipRequest(
        chip=CHIPS[chip_name],
        count=draw(st.sampled_from([1, 1, 2, 2, 3, 4])),
        memory_mib=draw(st.sampled_from([0, 8192, 16384, 32768])),
        cores=draw(st.sampled_from([0, 0, 10, 50, 100, 120])),
        use_ids=draw(st.none() | ids),
        avoid_ids=draw(st.none() | ids),
    )


@st.composite
def containers(draw: st.DrawFn) -> ChipRequests | None:
    chip_names = draw(st.lists(st.sampled_from(CHIP_NAMES), max_size=2, unique=True))
    return tuple(draw(requests(chip_name)) for chip_name in chip_names) or None


@st.composite
def pod_requests(draw: st.DrawFn) -> AscendPodRequest:
    per_container = draw(st.lists(containers(), min_size=1, max_size=3).filter(any))
    init_count = draw(st.integers(0, len(per_container)))
    return AscendPodRequest(
        requests=tuple(per_container),
        init_count=init_count,
        sidecars=tuple(at for at in range(init_count) if per_container[at] and draw(st.booleans())),
        node_policy=draw(st.sampled_from(["binpack", "spread"])),
        device_policy=draw(st.sampled_from(POLICIES)),
        weights=draw(st.sampled_from([ScoreWeights(), ScoreWeights(memory=3)])),
        numa_bind=draw(st.booleans()),
        is_soft=draw(st.integers(0, 3)) == 0,
    )


@st.composite
def nodes(draw: st.DrawFn) -> NodeDevices:
    chip_names = draw(
        st.lists(st.sampled_from([*CHIP_NAMES, "Ascend910B4-1"]), min_size=1, max_size=2)
    )
    count = draw(st.integers(1, 6))
    has_networks = draw(st.booleans())
    networks = st.sampled_from([0, 1] if has_networks else [None, 0])
    indices = st.just(None) | st.integers(0, 5)
    mode = draw(st.sampled_from(["hami-core", ""]))
    devices = tuple(
        Device(
            id="abcdef"[position],
            index=draw(indices) or position,
            slots=draw(st.sampled_from([1, 4, 4, 7])),
            memory_mib=draw(st.sampled_from([32768, 65536])),
            cores=draw(st.sampled_from([0, 20, 100])),
            type=draw(st.sampled_from(chip_names)),
            numa=draw(st.integers(0, 1)),
            mode=mode,
            network=draw(networks),
            is_healthy=draw(st.integers(0, 5)) > 0,
        )
        for position in range(count)
    )
    used = [draw(shares(position)) for position in range(count) if draw(st.booleans())]
    return Inventory("Ascend", devices), used


@st.composite
def shares(draw: st.DrawFn, position: int) -> DeviceShare:
    return DeviceShare(
        position=position,
        slots=draw(st.sampled_from([0, 1, 3])),
        memory_mib=draw(st.sampled_from([0, 8192, 32768])),
        cores=draw(st.sampled_from([0, 20, 50, 100])),
    )


def columns_of(drawn_nodes: list[NodeDevices]) -> DeviceColumns:
    columns = DeviceColumns("Ascend", len(drawn_nodes))
    for row, (inventory, used) in enumerate(drawn_nodes):
        columns.set_row(row, inventory)
        columns.add_usage(row, used)
    return columns


@pytest.mark.exhaustive
@given(st.lists(nodes(), min_size=1, max_size=4), pod_requests())
def test_vector_and_exact_verdicts_agree(
    drawn_nodes: list[NodeDevices], pod_request: AscendPodRequest
) -> None:
    columns = columns_of(drawn_nodes)

    verdicts = FAMILY.evaluate(pod_request, columns, np.arange(len(drawn_nodes)))

    for row in range(len(drawn_nodes)):
        view = columns.view(row)
        assert view is not None
        result = FAMILY.place(pod_request, view)
        if isinstance(result, Allocation):
            assert verdicts.fits[row]
        elif verdicts.is_exact[row]:
            assert not verdicts.fits[row]
            assert FAMILY.rejection(pod_request, verdicts.codes[row]) == result


def scores(pod_request: AscendPodRequest, columns: DeviceColumns, rows: list[int]) -> list[float]:
    loads = columns.load.take(rows)
    values: list[float] = FAMILY.scores(pod_request, columns, np.array(rows), loads=loads).tolist()
    return values


@pytest.mark.exhaustive
@given(nodes(), pod_requests())
def test_row_verdict_is_independent_of_the_other_rows(
    node: NodeDevices, pod_request: AscendPodRequest
) -> None:
    columns = columns_of([node, node, node])

    alone = FAMILY.evaluate(pod_request, columns, np.array([1]))
    among = FAMILY.evaluate(pod_request, columns, np.arange(3))

    assert alone.codes[0].tolist() == among.codes[1].tolist()
    assert (alone.fits[0], alone.is_exact[0]) == (among.fits[1], among.is_exact[1])
    assert scores(pod_request, columns, [1]) == scores(pod_request, columns, [0, 1, 2])[1:2]


@given(nodes(), pod_requests())
def test_placements_equal_a_naive_reference(
    node: NodeDevices, pod_request: AscendPodRequest
) -> None:
    view = columns_of([node]).view(0)
    assert view is not None

    expected = reference.verdict(pod_request, view)

    result = FAMILY.place(pod_request, view)
    if isinstance(result, Rejection):
        assert result.text == expected
        return
    granted = [
        [(grant.device_id, grant.memory_mib, grant.cores) for grant in container]
        for container in result.containers
    ]
    assert granted == expected


@pytest.mark.exhaustive
@given(nodes(), pod_requests())
def test_placement_never_overcommits(node: NodeDevices, pod_request: AscendPodRequest) -> None:
    view = columns_of([node]).view(0)
    assert view is not None
    result = FAMILY.place(pod_request, view)

    if isinstance(result, Rejection):
        assert result.reasons
        return
    after = view.plus(FAMILY.shares(result, view.inventory))
    for device, before, use in zip(view.inventory.devices, view.usages, after.usages, strict=True):
        assert use.memory_mib <= max(device.memory_mib, before.memory_mib)
        assert use.slots <= max(device.slots, before.slots)


@pytest.mark.exhaustive
@given(nodes(), pod_requests())
def test_chips_that_form_modules_are_allocated_in_whole_modules(
    node: NodeDevices, pod_request: AscendPodRequest
) -> None:
    view = columns_of([node]).view(0)
    assert view is not None
    index_of = {device.id: device.index for device in view.inventory.devices}
    result = FAMILY.place(pod_request, view)

    if not isinstance(result, Allocation):
        return
    for chip_requests, grants in zip(pod_request.requests, result.containers, strict=True):
        for request in chip_requests or ():
            own = [
                index_of[grant.device_id] // 2
                for grant in grants
                if grant.type == request.chip.common_word
            ]
            assert len(own) == request.count
            if needs_pairs(pod_request, request):
                assert all(own.count(module) == 2 for module in own)


@pytest.mark.exhaustive
@settings(max_examples=examples(300))
@given(nodes(), pod_requests())
def test_headroom_equals_placing_pods_one_by_one(
    node: NodeDevices, pod_request: AscendPodRequest
) -> None:
    columns = columns_of([node])
    view = columns.view(0)
    assert view is not None

    headroom = FAMILY.headroom(pod_request, columns, np.array([0]))

    fits = FAMILY.evaluate(pod_request, columns, np.array([0])).fits[0]
    if not (fits and headroom.is_known[0]):
        return
    placed = 0
    while isinstance(result := FAMILY.place(pod_request, view), Allocation):
        view = view.plus(FAMILY.shares(result, view.inventory))
        placed += 1
    assert headroom.counts.tolist() == [placed]
    assert headroom.after.view(0) == view
