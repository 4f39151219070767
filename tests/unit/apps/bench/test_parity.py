"""Comparison of a replay with the published simulator's recording."""

import msgspec
import pytest

from springtide.apps.bench import parity
from springtide.apps.bench.published import PRINTED, PRINTED_AT
from springtide.apps.bench.report import RunReport
from springtide.wire.trace import TracePlacement
from tests.support.builders.bench_jobs import job_result, run_report

PLACED = [TracePlacement("a", (0, 1)), None, TracePlacement("b")]


def states(cells: tuple[str, ...], recorded: list[TracePlacement | None]) -> list[tuple[str, str]]:
    """Return the state and text of each check of these cells."""
    result = msgspec.structs.replace(job_result(run_report("gpu-packing")), cells=cells)
    checks = parity.check_placements([result], {"default": {"gpu_packing": recorded}})
    return [(check.state, check.text) for check in checks]


def test_equal_placements_pass() -> None:
    assert states(("a:0-1", "-", "b"), PLACED) == [
        ("passed", "3 of 3 nodes and GPU indices are equal")
    ]


@pytest.mark.parametrize("cells", [("a:0-2", "-", "b"), ("a:0-1", "c", "b"), ("a:0-1", "-", "-")])
def test_one_differing_node_or_gpu_fails_and_is_reported(cells: tuple[str, ...]) -> None:
    ((state, text),) = states(cells, PLACED)

    assert state == "failed"
    assert text.startswith("1 of 3 differ, first arrival ")


def test_a_recording_of_another_length_fails() -> None:
    assert states(("a:0-1",), PLACED) == [
        ("failed", "1 pods arrived, but 3 placements are recorded")
    ]


def test_policy_without_a_recording_is_not_checked() -> None:
    result = job_result(run_report("random"))

    assert list(parity.check_placements([result], {"default": {"fgd": PLACED}})) == []


def printed(**changes: float) -> RunReport:
    """The report of FGD as it is printed."""
    expected = PRINTED["default", "fgd"]
    report = run_report("fgd")
    alloc_pct = dict(zip(map(str, PRINTED_AT), expected.alloc_pct, strict=True))
    return msgspec.structs.replace(
        report,
        **{
            "alloc_pct": {**report.alloc_pct, **alloc_pct},
            "failed": expected.failed,
            "frag_pct_of_capacity": expected.frag_pct_of_capacity + 0.004,
            **changes,
        },
    )


def test_numbers_as_printed_pass() -> None:
    assert [check.state for check in parity.check_numbers([printed()])] == ["passed"]


@pytest.mark.parametrize(
    ("changes", "message"),
    [
        ({"failed": 2533}, "2,533 failed, expected 2,532"),
        ({"frag_pct_of_capacity": 4.6951}, "fragmentation 4.6951%, expected 4.69%"),
        ({"alloc_pct": dict.fromkeys(map(str, PRINTED_AT))}, "None at 90%, expected 89.98"),
    ],
)
def test_numbers_that_are_not_as_printed_fail(changes: dict[str, float], message: str) -> None:
    (check,) = parity.check_numbers([printed(**changes)])

    assert check.state == "failed"
    assert message in check.text
