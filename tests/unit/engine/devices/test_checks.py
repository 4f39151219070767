"""Aggregation of per-device failure codes into a rejection."""

import numpy as np

from springtide.engine.devices import checks
from springtide.engine.devices.family import ABSENT, ACCEPTED


def text(*codes: int) -> str:
    return checks.rejection_of_codes("X", np.array(codes, np.uint8)).text


def test_devices_are_counted_by_reason_out_of_the_candidates() -> None:
    message = text(checks.UNHEALTHY, checks.MEMORY_TAKEN, checks.MEMORY_TOO_SMALL, ACCEPTED, ABSENT)

    assert message == (
        "1/4 AllocatedCardsInsufficientRequest, 1/4 CardNotHealth, 2/4 CardInsufficientMemory"
    )


def test_whole_nodes_have_reasons_of_their_own() -> None:
    assert text(checks.NODE_SHORT, checks.NODE_SHORT) == "NodeInsufficientDevice"
    assert text(checks.UNREGISTERED) == "node unregistered"
    assert text(checks.NODE_MODE, ABSENT, checks.NODE_MODE) == "1/2 ModeNotFit"


def test_zero_count_is_included_only_with_reports_zero() -> None:
    counts = {checks.SLOTS_TAKEN: 1}

    silent = checks.rejection_of("X", counts, picked=0, total=2)
    reported = checks.rejection_of("X", counts, picked=0, total=2, reports_zero=True)

    assert silent.text == "1/2 CardTimeSlicingExhausted"
    assert reported.text == "0/2 AllocatedCardsInsufficientRequest, 1/2 CardTimeSlicingExhausted"


def test_rejection_is_unresolvable_only_if_every_failure_is_permanent() -> None:
    permanent = checks.rejection_of("X", {checks.UNHEALTHY: 2}, picked=0, total=2)
    transient = checks.rejection_of(
        "X", {checks.UNHEALTHY: 1, checks.MEMORY_TAKEN: 1}, picked=0, total=2
    )

    assert permanent.is_unresolvable
    assert not transient.is_unresolvable


def test_an_earlier_check_has_a_larger_number() -> None:
    order = [
        checks.UNHEALTHY, checks.OTHER_TYPE, checks.OTHER_ID, checks.SLOTS_TAKEN,
        checks.MUTEX_TAKEN, checks.MEMORY_TAKEN, checks.CORES_TAKEN, checks.EXCLUSIVE_TAKEN,
        checks.COMPUTE_TAKEN,
    ]  # fmt: skip

    assert order == sorted(order, reverse=True)
