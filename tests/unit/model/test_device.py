"""MIG placements and views."""

import pytest

from springtide.model.device import DeviceShare, DeviceUsage, Inventory, MigPlacement, empty_view
from tests.support.builders.records import cards


@pytest.mark.parametrize(
    ("first_span", "second_span", "expected"),
    [
        ((0, 4), (4, 4), False),
        ((0, 4), (3, 1), True),
        ((2, 2), (0, 8), True),
        ((5, 1), (4, 1), False),
    ],
)
def test_placements_overlap_if_they_share_a_slice(
    first_span: tuple[int, int], second_span: tuple[int, int], *, expected: bool
) -> None:
    first, second = MigPlacement(*first_span), MigPlacement(*second_span)

    assert first.overlaps(second) is expected
    assert second.overlaps(first) is expected


def test_an_empty_view_uses_nothing() -> None:
    view = empty_view(Inventory("NVIDIA", cards(2)))

    assert view.usages == (DeviceUsage(), DeviceUsage())


def test_equal_views_are_equal_keys() -> None:
    first = empty_view(Inventory("NVIDIA", cards(2)))
    second = empty_view(Inventory("NVIDIA", cards(2)))
    share = (DeviceShare(position=1, memory_mib=5),)

    assert len({first.plus(share), second.plus(share), first}) == 2
