"""Device rejection messages."""

from springtide.engine.devices.reasons import DeviceReason
from springtide.model.rejection import (
    Rejection,
    format_reasons,
    parse_reasons,
    phrases,
    shortage_reason,
)


def test_reasons_are_counted_and_sorted_as_texts() -> None:
    counts = {
        DeviceReason.RESOURCE_QUOTA_NOT_FIT: 3,
        DeviceReason.ALLOCATED_CARDS_INSUFFICIENT_REQUEST: 1,
    }

    text = format_reasons(counts, 4)

    assert text == "1/4 AllocatedCardsInsufficientRequest, 3/4 ResourceQuotaNotFit"


def test_mixed_rejection_matches_the_hami_format() -> None:
    counts = {
        DeviceReason.CARD_TIME_SLICING_EXHAUSTED: 4,
        DeviceReason.CARD_UUID_MISMATCH: 3,
        DeviceReason.CARD_INSUFFICIENT_MEMORY: 2,
        DeviceReason.CARD_INSUFFICIENT_CORE: 1,
    }

    text = format_reasons(counts, 10)

    assert text == (
        "1/10 CardInsufficientCore, 2/10 CardInsufficientMemory, "
        "3/10 CardUuidMismatch, 4/10 CardTimeSlicingExhausted"
    )


def test_the_order_is_that_of_texts_not_of_numbers() -> None:
    assert phrases({"Y": 2, "X": 10}, 16) == ("10/16 X", "2/16 Y")


def test_no_reason_is_an_empty_text() -> None:
    assert format_reasons({}, 3) == ""


def test_counted_reasons_read_back() -> None:
    counts = parse_reasons("1/4 AllocatedCardsInsufficientRequest, 3/4 ResourceQuotaNotFit")

    assert counts == {"AllocatedCardsInsufficientRequest": 1, "ResourceQuotaNotFit": 3}


def test_whole_node_reasons_have_no_count() -> None:
    assert parse_reasons("NodeInsufficientDevice") == {}
    assert parse_reasons("node unregistered") == {}
    assert parse_reasons("") == {}


def test_rejection_has_the_device_counts_of_its_reasons() -> None:
    counts = {"CardInsufficientMemory": 10, "CardTypeMismatch": 6}
    rejection = Rejection(rule="NVIDIA", reasons=(format_reasons(counts, 16),))

    assert (rejection.device_counts, rejection.device_total) == (counts, 16)
    assert rejection.uncounted_reasons == {"CardInsufficientMemory, CardTypeMismatch"}
    assert rejection.short_resources == []


def test_rejection_has_the_short_resources_of_its_reasons() -> None:
    names = ["pods", "cpu", "nvidia.com/gpu"]
    rejection = Rejection(rule="NodeResourcesFit", reasons=tuple(map(shortage_reason, names)))

    assert rejection.text == "Too many pods, Insufficient cpu, Insufficient nvidia.com/gpu"
    assert rejection.short_resources == names
    assert (rejection.device_counts, rejection.device_total) == ({}, 0)
