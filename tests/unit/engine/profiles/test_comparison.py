"""Comparison of a node's registration with its profile."""

from typing import Any

import pytest
from hypothesis import given
from hypothesis import strategies as st
from msgspec.structs import replace

from springtide.engine.devices.rejections import malformed_registration
from springtide.engine.profiles.comparison import ComparisonOutcome, compare_inventory, is_same
from springtide.model.device import Device, Inventory, MigPlacement, MigProfile
from springtide.model.device_profile import FamilyDevices, with_unknown_numa
from springtide.wire.config.device_schema import DeviceEntry
from springtide.wire.config.profile_encoder import device_entries
from springtide.wire.config.profiles import to_devices
from springtide.wire.origin import Origin
from springtide.wire.strict import read
from tests.support.harness.profile_verifier import cards

ORIGIN = Origin(source="p.yaml")
SHAPE = MigProfile(
    name="1g.5gb", memory_mib=4864, cores=15, slices=1, placements=(MigPlacement(6, 1),)
)


def nvidia(devices: tuple[Device, ...]) -> FamilyDevices:
    return (("NVIDIA", devices),)


def outcome(expected: tuple[Device, ...], actual: tuple[Device, ...]) -> ComparisonOutcome:
    return compare_inventory(nvidia(expected), {"NVIDIA": Inventory("NVIDIA", actual)}).outcome


def linked(*scores: tuple[int, int]) -> tuple[Device, ...]:
    first, second = cards()
    forward, backward = scores[0] if scores else (0, 0)
    return (
        replace(first, links=((second.id, forward),)),
        replace(second, links=((first.id, backward),)),
    )


def test_equal_devices_are_verified() -> None:
    assert outcome(cards(), cards()) is ComparisonOutcome.VERIFIED


def test_ids_health_and_cordons_are_not_compared() -> None:
    actual = tuple(
        replace(device, id=f"other-{device.index}", is_healthy=False, is_cordoned=True)
        for device in cards()
    )

    assert outcome(cards(), actual) is ComparisonOutcome.VERIFIED


@pytest.mark.parametrize("field", ["memory_mib", "cores", "slots"])
def test_less_of_a_size_is_a_mismatch_and_more_exceeds(field: str) -> None:
    low, high = cards(**{field: 9}), cards(**{field: 10})

    assert outcome(high, low) is ComparisonOutcome.MISMATCH
    assert outcome(low, high) is ComparisonOutcome.EXCEEDS


def test_fewer_devices_are_a_mismatch_and_more_exceed() -> None:
    assert outcome(cards(2), cards(1)) is ComparisonOutcome.MISMATCH
    assert outcome(cards(1), cards(2)) is ComparisonOutcome.EXCEEDS


@pytest.mark.parametrize(
    "fields",
    [
        {"type": "other"},
        {"mode": "mps"},
        {"numa": 1},
        {"mig_profiles": (SHAPE,)},
    ],
)
def test_different_attribute_is_a_mismatch_even_with_more_capacity(fields: dict[str, Any]) -> None:
    actual = cards(3, memory_mib=90000, **fields)

    comparison = compare_inventory(nvidia(cards()), {"NVIDIA": Inventory("NVIDIA", actual)})

    assert comparison.outcome is ComparisonOutcome.MISMATCH
    assert {difference.field for difference in comparison.differences} <= {
        "type",
        "mode",
        "numa",
        "migGeometries",
    }


def test_a_numa_node_that_is_not_known_is_not_compared() -> None:
    expected = tuple(with_unknown_numa(device, device.index) for device in cards())

    assert outcome(expected, cards(numa=7)) is ComparisonOutcome.VERIFIED


def test_missing_mode_defaults_to_hami_core() -> None:
    assert outcome(cards(), cards(mode="")) is ComparisonOutcome.VERIFIED
    assert outcome(cards(mode="mig"), cards(mode="")) is ComparisonOutcome.MISMATCH


def test_link_scores_are_compared_by_position_if_declared() -> None:
    assert outcome(linked((10, 20)), linked((10, 20))) is ComparisonOutcome.VERIFIED
    assert outcome(linked((10, 20)), linked((20, 10))) is ComparisonOutcome.MISMATCH
    assert outcome(cards(), linked((10, 20))) is ComparisonOutcome.VERIFIED


def test_network_is_compared_only_if_declared() -> None:
    assert outcome(cards(network=1), cards(network=2)) is ComparisonOutcome.MISMATCH
    assert outcome(cards(), cards(network=2)) is ComparisonOutcome.VERIFIED


def test_a_family_that_is_not_described_exceeds() -> None:
    actual = {name: Inventory(name, cards()) for name in ("NVIDIA", "Ascend")}

    assert compare_inventory(nvidia(cards()), actual).outcome is ComparisonOutcome.EXCEEDS


def test_missing_family_is_unregistered_unless_another_one_differs() -> None:
    expected = (("NVIDIA", cards()), ("Ascend", cards()))

    assert compare_inventory(expected, {}).missing == ("NVIDIA", "Ascend")
    assert (
        compare_inventory(expected, {"NVIDIA": Inventory("NVIDIA", cards())}).outcome
        is ComparisonOutcome.UNREGISTERED
    )
    assert (
        compare_inventory(expected, {"NVIDIA": Inventory("NVIDIA", cards(1))}).outcome
        is ComparisonOutcome.MISMATCH
    )


def test_malformed_registration_is_reported_with_the_parser_error() -> None:
    comparison = compare_inventory(
        nvidia(cards()), {"NVIDIA": malformed_registration("NVIDIA", "[0].count is a text")}
    )

    assert comparison.outcome is ComparisonOutcome.MALFORMED
    assert "[0].count is a text" in comparison.text


def test_first_difference_is_reported_with_position_and_both_values() -> None:
    actual = (cards()[0], replace(cards()[1], memory_mib=5, cores=3))

    text = compare_inventory(nvidia(cards()), {"NVIDIA": Inventory("NVIDIA", actual)}).text

    assert text == "NVIDIA device 1: memoryMiB is 5, expected 24576, and 1 more differs"


DEVICES = st.builds(
    Device,
    id=st.just(""),
    slots=st.integers(0, 3),
    memory_mib=st.integers(0, 3),
    cores=st.integers(0, 2),
    type=st.sampled_from(["a", "b"]),
    mode=st.sampled_from(["hami-core", "mps"]),
    numa=st.integers(0, 2),
    network=st.none() | st.integers(0, 2),
)
LISTS = st.lists(DEVICES, min_size=1, max_size=6).map(
    lambda devices: tuple(
        replace(device, id=f"d{index}", index=index) for index, device in enumerate(devices)
    )
)


@pytest.mark.exhaustive
@given(LISTS)
def test_device_entries_round_trip(devices: tuple[Device, ...]) -> None:
    entries = device_entries(nvidia(devices))

    parsed = to_devices(
        read(entries, tuple[DeviceEntry, ...], origin=ORIGIN), origin=ORIGIN, path=("devices",)
    )

    assert is_same(parsed, nvidia(devices))


@pytest.mark.exhaustive
@given(LISTS, LISTS)
def test_exceeds_is_antisymmetric(first: tuple[Device, ...], second: tuple[Device, ...]) -> None:
    forward, backward = outcome(first, second), outcome(second, first)

    if forward is ComparisonOutcome.VERIFIED:
        assert backward in (ComparisonOutcome.VERIFIED, ComparisonOutcome.MISMATCH)
    if forward is ComparisonOutcome.EXCEEDS:
        assert backward is ComparisonOutcome.MISMATCH
