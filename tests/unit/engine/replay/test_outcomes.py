"""Differences in pod outcomes between two policies."""

import pytest

from springtide.engine.replay import OutcomeChange, PodOutcome, compare_outcomes, pod_outcome
from springtide.model.device import DeviceShare

NOWHERE = PodOutcome()
FIRST = PodOutcome(row=1, devices=(("NVIDIA", (0, 2)),))


@pytest.mark.parametrize(
    ("first", "second", "expected"),
    [
        (FIRST, FIRST, None),
        (NOWHERE, NOWHERE, None),
        (NOWHERE, FIRST, OutcomeChange.PLACED),
        (FIRST, NOWHERE, OutcomeChange.REFUSED),
        (FIRST, PodOutcome(row=2, devices=FIRST.devices), OutcomeChange.NODE),
        (FIRST, PodOutcome(row=1, devices=(("NVIDIA", (0, 1)),)), OutcomeChange.DEVICES),
        (FIRST, PodOutcome(row=1), None),
        (PodOutcome(row=1), FIRST, None),
        (PodOutcome(row=1), PodOutcome(row=2), OutcomeChange.NODE),
    ],
)
def test_compare_outcomes_returns_the_first_difference(
    first: PodOutcome, second: PodOutcome, expected: OutcomeChange | None
) -> None:
    assert compare_outcomes(first, second) == expected


def test_a_device_is_named_once_however_many_containers_share_it() -> None:
    shares = [
        ("NVIDIA", (DeviceShare(position=3), DeviceShare(position=1), DeviceShare(position=3))),
        ("NPU", ()),
    ]

    outcome = pod_outcome(7, shares)

    assert outcome == PodOutcome(row=7, devices=(("NVIDIA", (1, 3)),))
