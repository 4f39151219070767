"""Pod event messages."""

from springtide.engine.scaleup.decision import GroupScaleUp
from springtide.engine.scaleup.events import not_triggered_message, triggered_message
from springtide.model.rejection import Rejection


def rejection(*reasons: str) -> Rejection:
    return Rejection(rule="rule", reasons=reasons)


def test_triggered_message_lists_the_scaled_up_groups() -> None:
    scale_ups = [
        (GroupScaleUp(name="a", size_before=5, size_after=9), 15),
        (GroupScaleUp(name="c", size_before=0, size_after=1), 9),
    ]

    text = triggered_message(scale_ups)

    assert text == "pod triggered scale-up: [{a 5->9 (max: 15)} {c 0->1 (max: 9)}]"


def test_not_triggered_message_counts_groups_per_reason() -> None:
    text = not_triggered_message(
        [
            rejection("Insufficient memory", "Insufficient cpu"),
            rejection("in backoff after failed scale-up"),
            rejection("Insufficient memory"),
        ]
    )

    assert text == (
        "pod didn't trigger scale-up: 2 Insufficient memory, 1 Insufficient cpu, "
        "1 in backoff after failed scale-up"
    )


def test_groups_without_a_reason_leave_the_text_empty() -> None:
    assert not_triggered_message([rejection()]) == "pod didn't trigger scale-up: "


def test_groups_are_counted_and_not_their_devices() -> None:
    text = not_triggered_message(
        [rejection("8/8 CardInsufficientMemory"), rejection("2/4 CardInsufficientMemory")]
    )

    assert text == "pod didn't trigger scale-up: 2 CardInsufficientMemory"
