"""FitError message formatting."""

import pytest

from springtide.engine.scheduler.framework.fit_error import fit_error
from springtide.model.rejection import Rejection

TAINTED = "node(s) had untolerated taint(s)"

RejectionCounts = list[tuple[Rejection, int]]


def rejected(*reasons: str, nodes: int = 1) -> tuple[Rejection, int]:
    return Rejection(rule="any", reasons=reasons), nodes


@pytest.mark.parametrize(
    ("total", "rejections", "text"),
    [
        pytest.param(
            3,
            [
                rejected("Insufficient cpu"),
                rejected("Insufficient cpu", "Insufficient memory"),
                rejected("node(s) were unschedulable"),
            ],
            "0/3 nodes are available: 1 Insufficient memory, 1 node(s) were unschedulable, "
            "2 Insufficient cpu.",
            id="two reasons on one node",
        ),
        pytest.param(
            12,
            [rejected(TAINTED, nodes=2), rejected("Insufficient cpu", nodes=10)],
            f"0/12 nodes are available: 10 Insufficient cpu, 2 {TAINTED}.",
            id="ten sorts before two",
        ),
        pytest.param(
            4,
            [rejected("CardInsufficientMemory", nodes=3), rejected("NodeUnfitPod")],
            "0/4 nodes are available: 1 NodeUnfitPod, 3 CardInsufficientMemory.",
            id="extender reasons",
        ),
        pytest.param(3, [rejected(nodes=3)], "0/3 nodes are available:", id="no reasons"),
    ],
)
def test_reasons_are_counted_and_sorted_as_text(
    total: int, rejections: RejectionCounts, text: str
) -> None:
    assert fit_error(total, rejections) == text


def test_postfilter_message_comes_last() -> None:
    rejections = [
        rejected("Insufficient memory"),
        rejected("node(s) didn't satisfy plugin(s) [NodeAffinity]", nodes=4),
    ]

    text = fit_error(5, rejections, postfilter_message="no new claims to deallocate")

    assert text == (
        "0/5 nodes are available: 1 Insufficient memory, "
        "4 node(s) didn't satisfy plugin(s) [NodeAffinity]. no new claims to deallocate"
    )


def test_prefilter_rejection_applies_to_all_nodes() -> None:
    message = "pod has unbound immediate PersistentVolumeClaims"

    text = fit_error(2, [rejected(message, nodes=2)], message, postfilter_message="not found")

    assert text == f"0/2 nodes are available: {message}. not found"
