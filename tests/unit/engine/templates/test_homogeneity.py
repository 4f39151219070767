"""Inferring a template's devices from existing nodes."""

import pytest
from msgspec.structs import replace

from springtide.engine.templates.homogeneity import common_inventory
from springtide.model.device import Device, Inventory
from springtide.model.device_profile import Homogeneity
from springtide.model.rejection import Rejection
from tests.support.builders.records import card, mig_card

STRICT, MINIMUM, MAJORITY = Homogeneity.STRICT, Homogeneity.MINIMUM, Homogeneity.MAJORITY


def samples(*nodes: tuple[Device, ...]) -> list[tuple[str, Inventory]]:
    return [(f"n{index}", Inventory("NVIDIA", devices)) for index, devices in enumerate(nodes)]


def devices(result: Inventory | Rejection) -> tuple[Device, ...]:
    assert isinstance(result, Inventory)
    return result.devices


def rejection_text(result: Inventory | Rejection) -> str:
    assert isinstance(result, Rejection)
    assert result.rule == "NVIDIA"
    assert result.is_unresolvable
    return result.text


@pytest.mark.parametrize("policy", list(Homogeneity))
def test_device_ids_health_and_cordons_are_reset(policy: Homogeneity) -> None:
    first = (card("GPU-a"), card("GPU-b", is_healthy=False))
    second = (replace(card("GPU-c"), is_cordoned=True), card("GPU-d"))

    result = devices(common_inventory("g", samples(first, second), policy))

    assert [device.id for device in result] == ["template-g-0", "template-g-1"]
    assert all(device.is_healthy and not device.is_cordoned for device in result)


@pytest.mark.parametrize(
    ("other", "difference"),
    [
        (card(memory=16384), "memory_mib of device 0 is 24576 on n0, 16384 on n1"),
        (card(cores=50), "cores of device 0 is 100 on n0, 50 on n1"),
        (card(slots=4), "slots of device 0 is 10 on n0, 4 on n1"),
        (card(model="NVIDIA-T4"), "type of device 0 is 'NVIDIA-A10' on n0, 'NVIDIA-T4' on n1"),
    ],
)
def test_strict_rejects_differences_and_names_them(other: Device, difference: str) -> None:
    result = common_inventory("g", samples((card(),), (other,)), STRICT)

    assert rejection_text(result) == f"device profile heterogeneous: {difference}"


def test_strict_rejects_different_device_counts() -> None:
    result = common_inventory("g", samples((card(),), (card(), card("GPU-1"))), STRICT)

    assert rejection_text(result) == "device profile heterogeneous: 1 devices on n0, 2 on n1"


def test_strict_rejects_different_mig_profiles() -> None:
    other = replace(mig_card(), mig_profiles=mig_card().mig_profiles[:1])

    result = common_inventory("g", samples((mig_card(),), (other,)), STRICT)

    assert (
        rejection_text(result)
        == "device profile heterogeneous: mig_profiles of device 0 on n0 and n1"
    )


def linked(first: str, second: str, score: int) -> tuple[Device, ...]:
    return (
        replace(card(first), links=((second, score),)),
        replace(card(second), links=((first, score),)),
    )


def test_links_agree_by_position_whatever_the_ids() -> None:
    result = devices(
        common_inventory("g", samples(linked("a", "b", 9), linked("x", "c", 9)), STRICT)
    )

    assert [device.links for device in result] == [(("template-g-1", 9),), (("template-g-0", 9),)]


def test_strict_rejects_different_links() -> None:
    result = common_inventory("g", samples(linked("a", "b", 9), linked("a", "b", 5)), STRICT)

    assert rejection_text(result) == "device profile heterogeneous: links of device 0 on n0 and n1"


def test_links_to_devices_that_the_node_does_not_have_are_dropped() -> None:
    dangling = replace(card("a"), links=(("elsewhere", 3),))

    assert devices(common_inventory("g", samples((dangling,)), STRICT))[0].links == ()


@pytest.mark.parametrize("policy", list(Homogeneity))
def test_a_numa_node_that_samples_disagree_on_is_unknown(policy: Homogeneity) -> None:
    node_a = (card("a", numa=0), card("b", numa=0), card("c", numa=1))
    node_b = (card("a", numa=0), card("b", numa=1), card("c", numa=0))

    result = devices(common_inventory("g", samples(node_a, node_b), policy))

    known, *unknown = [device.numa for device in result]
    assert known == 0
    assert all(numa < 0 for numa in unknown)
    assert len(set(unknown)) == 2


def test_minimum_takes_the_weakest_of_every_position() -> None:
    node_a = (card(memory=24576, slots=4), card("GPU-1"), card("GPU-2"))
    node_b = (card(memory=16384, slots=10, model="NVIDIA-T4"), card("GPU-1", cores=50))

    first, second = devices(common_inventory("g", samples(node_a, node_b), MINIMUM))

    assert (first.memory_mib, first.slots, first.type) == (16384, 4, "NVIDIA-T4")
    assert (second.memory_mib, second.cores) == (24576, 50)


def test_minimum_links_only_to_devices_that_are_left() -> None:
    wide = (
        replace(card("a"), links=(("b", 1), ("c", 2))),
        replace(card("b"), links=(("a", 1),)),
        card("c"),
    )
    narrow = (card("a"), card("b"))

    result = devices(common_inventory("g", samples(wide, narrow), MINIMUM))

    ids = {device.id for device in result}
    assert all(peer in ids for device in result for peer, _ in device.links)


def test_minimum_cannot_mix_modes() -> None:
    result = common_inventory("g", samples((card(),), (mig_card(),)), MINIMUM)

    assert (
        rejection_text(result) == "device profile heterogeneous: mode of device 0 differs on n0, n1"
    )


def test_majority_takes_what_more_than_half_of_the_nodes_have() -> None:
    common, rare = (card(memory=16384),), (card(memory=24576),)

    result = devices(common_inventory("g", samples(rare, common, common), MAJORITY))

    assert [device.memory_mib for device in result] == [16384]


def test_half_is_no_majority() -> None:
    result = common_inventory("g", samples((card(memory=1),), (card(memory=2),)), MAJORITY)

    assert rejection_text(result) == (
        "device profile heterogeneous: no inventory is on more than half of the 2 nodes"
    )
