"""NVIDIA's vectorized and exact fits agree, and never overcommit.

An exact `evaluate` result matches `place`; an inexact one never rejects a node that fits.
"""

import numpy as np
import pytest
from hypothesis import assume, given
from hypothesis import strategies as st
from msgspec import structs

from springtide.engine.devices.score import ScoreWeights
from springtide.model.device import (
    Allocation,
    Device,
    DeviceShare,
    DeviceView,
    Inventory,
    MigPlacement,
)
from springtide.model.device_columns import DeviceColumns
from springtide.model.rejection import Rejection
from springtide.vendors.nvidia import FAMILY, NvidiaPodRequest
from springtide.vendors.nvidia.request import GpuAllowance, GpuRequest
from tests.support.builders.nvidia import A100_PROFILES
from tests.support.reference import nvidia as reference

POLICIES = (
    "spread",
    "binpack",
    "mutex",
    "topology-aware",
    "numa",
    "binpack,mutex",
    "spread,topology-aware",
)

requests = st.builds(
    GpuRequest,
    count=st.integers(1, 4),
    memory_mib=st.sampled_from([0, 1000, 5000, 20000, 50000]),
    memory_pct=st.sampled_from([10, 50, 100]),
    cores=st.sampled_from([0, 20, 60, 100, 120]),
)


ALLOWANCES = st.builds(
    GpuAllowance,
    memory_mib=st.sampled_from([None, None, -1, 0, 1000, 5000, 10000, 24576, 45000, 90000]),
    cores=st.sampled_from([None, None, -1, 0, 20, 60, 100, 160, 240]),
)


@st.composite
def pod_requests(draw: st.DrawFn) -> NvidiaPodRequest:
    containers = draw(st.lists(st.none() | requests, min_size=1, max_size=4).filter(any))
    ids = st.none() | st.lists(st.sampled_from("abcdef"), min_size=1, max_size=3).map(tuple)
    init_count = draw(st.integers(0, len(containers)))
    return NvidiaPodRequest(
        requests=tuple(containers),
        init_count=init_count,
        sidecars=tuple(at for at in range(init_count) if containers[at] and draw(st.booleans())),
        node_policy="binpack",
        device_policy=draw(st.sampled_from(POLICIES)),
        weights=draw(st.sampled_from([ScoreWeights(), ScoreWeights(memory=3)])),
        use_types=draw(st.sampled_from([None, None, ("A10",), ("T4",)])),
        avoid_types=draw(st.sampled_from([None, None, ("T4",)])),
        use_ids=draw(st.none() | ids),
        avoid_ids=draw(st.none() | ids),
        numa_bind=draw(st.booleans()),
        vgpu_mode=draw(st.sampled_from([None, None, "mig", "hami-core", "hami-core,mig"])),
        allowance=draw(st.none() | ALLOWANCES),
    )


@st.composite
def devices(draw: st.DrawFn, index: int) -> Device:
    is_mig = draw(st.integers(0, 4)) == 0
    return Device(
        id="abcdef"[index],
        index=index,
        slots=draw(st.sampled_from([0, 1, 3, 10])),
        memory_mib=40960 if is_mig else draw(st.sampled_from([0, 8000, 24576, 40960])),
        cores=draw(st.sampled_from([0, 50, 100, 100, 100, 200])),
        type=draw(st.sampled_from(["NVIDIA-A10", "NVIDIA-T4", "NVIDIA", "Tesla T4"])),
        numa=draw(st.integers(0, 1)),
        mode="mig" if is_mig else draw(st.sampled_from(["hami-core", ""])),
        is_healthy=draw(st.integers(0, 5)) > 0,
        is_cordoned=draw(st.integers(0, 5)) == 0,
        mig_profiles=A100_PROFILES if is_mig else (),
        links=tuple((other, draw(st.integers(-1, 3))) for other in "ab"),
    )


@st.composite
def shares(draw: st.DrawFn, position: int) -> DeviceShare:
    placements = st.builds(MigPlacement, start=st.integers(0, 6), size=st.integers(1, 2))
    return DeviceShare(
        position=position,
        slots=draw(st.sampled_from([0, 1, 2, 9])),
        memory_mib=draw(st.sampled_from([0, 1000, 8000, 20000])),
        cores=draw(st.sampled_from([0, 40, 50, 100])),
        occupied=tuple(draw(st.lists(placements, max_size=2))),
        is_opaque=draw(st.integers(0, 9)) == 0,
    )


@st.composite
def nodes(draw: st.DrawFn) -> tuple[Inventory, list[DeviceShare]]:
    count = draw(st.integers(1, 6))
    registered = tuple(draw(devices(index)) for index in range(count))
    used = [draw(shares(position)) for position in range(count) if draw(st.booleans())]
    return Inventory("NVIDIA", registered), used


def columns_of(drawn_nodes: list[tuple[Inventory, list[DeviceShare]]]) -> DeviceColumns:
    columns = DeviceColumns("NVIDIA", len(drawn_nodes))
    for row, (inventory, used) in enumerate(drawn_nodes):
        columns.set_row(row, inventory)
        columns.add_usage(row, used)
    return columns


@pytest.mark.exhaustive
@given(st.lists(nodes(), min_size=1, max_size=4), pod_requests())
def test_vector_and_exact_verdicts_agree(
    drawn_nodes: list[tuple[Inventory, list[DeviceShare]]], pod_request: NvidiaPodRequest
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


@pytest.mark.exhaustive
@given(nodes(), pod_requests())
def test_row_verdict_is_independent_of_the_other_rows(
    node: tuple[Inventory, list[DeviceShare]], pod_request: NvidiaPodRequest
) -> None:
    columns = columns_of([node, node, node])

    alone = FAMILY.evaluate(pod_request, columns, np.array([1]))
    among = FAMILY.evaluate(pod_request, columns, np.arange(3))

    assert alone.codes[0].tolist() == among.codes[1].tolist()
    assert (alone.fits[0], alone.is_exact[0]) == (among.fits[1], among.is_exact[1])


@pytest.mark.exhaustive
@given(st.lists(nodes(), min_size=1, max_size=4), pod_requests())
def test_columns_and_placements_equal_a_naive_reference(
    drawn_nodes: list[tuple[Inventory, list[DeviceShare]]], pod_request: NvidiaPodRequest
) -> None:
    assume("topology-aware" not in pod_request.device_policy)
    columns = columns_of(drawn_nodes)

    verdicts = FAMILY.evaluate(pod_request, columns, np.arange(len(drawn_nodes)))

    for row in range(len(drawn_nodes)):
        view = columns.view(row)
        assert view is not None
        expected = reference.verdict(pod_request, view)
        # Like HAMi, the reference does not align the cards of init containers.
        is_strict = any(pod_request.requests[: pod_request.init_count])
        result = FAMILY.place(structs.replace(pod_request, is_strict=is_strict), view)
        if isinstance(result, Rejection):
            assert result.text == expected
            assert FAMILY.place(pod_request, view) == result
        else:
            assert not isinstance(FAMILY.place(pod_request, view), Rejection)
            granted = [
                [(grant.device_id, grant.memory_mib, grant.cores) for grant in container]
                for container in result.containers
            ]
            assert granted == expected
            assert verdicts.fits[row]
        if verdicts.is_exact[row] and not verdicts.fits[row]:
            assert FAMILY.rejection(pod_request, verdicts.codes[row]).text == expected


def spare(view: DeviceView) -> list[tuple[int, int]]:
    """Return free MiB and slots by card; what is overcommitted already counts as none."""
    return [
        (max(device.memory_mib - use.memory_mib, 0), max(device.slots - use.slots, 0))
        for device, use in zip(view.inventory.devices, view.usages, strict=True)
    ]


@given(nodes(), pod_requests())
def test_placement_never_overcommits(
    node: tuple[Inventory, list[DeviceShare]], pod_request: NvidiaPodRequest
) -> None:
    view = columns_of([node]).view(0)
    assert view is not None
    result = FAMILY.place(pod_request, view)

    if isinstance(result, Rejection):
        assert result.reasons
        return
    free = spare(view)
    for share in FAMILY.shares(result, view.inventory):
        if view.inventory.devices[share.position].mode == "mig":
            continue  # A request for several instances is checked against slots only once.
        memory_mib, slots = free[share.position]
        assert share.memory_mib <= memory_mib
        assert share.slots <= slots


@pytest.mark.exhaustive
@given(nodes(), pod_requests())
def test_every_container_gets_as_many_cards_as_it_requests(
    node: tuple[Inventory, list[DeviceShare]], pod_request: NvidiaPodRequest
) -> None:
    view = columns_of([node]).view(0)
    assert view is not None
    result = FAMILY.place(pod_request, view)

    if isinstance(result, Allocation):
        counts = [len(grants) for grants in result.containers]
        assert counts == [request.count if request else 0 for request in pod_request.requests]


@pytest.mark.exhaustive
@given(nodes(), pod_requests())
def test_mig_instances_of_app_containers_never_overlap(
    node: tuple[Inventory, list[DeviceShare]], pod_request: NvidiaPodRequest
) -> None:
    inventory, _ = node
    view = columns_of([(inventory, [])]).view(0)
    assert view is not None
    result = FAMILY.place(structs.replace(pod_request, init_count=0), view)

    if isinstance(result, Allocation):
        placed = [
            (grant.device_id, grant.mig_placement)
            for grants in result.containers
            for grant in grants
            if grant.mig_placement is not None
        ]
        for index, (card, place) in enumerate(placed):
            assert not any(
                card == other and place.overlaps(taken) for other, taken in placed[:index]
            )
