"""The page "Speed and memory" says where its figures come from, and which goals they miss."""

from datetime import UTC, datetime

import pytest

from bench.budgets import BUDGETS, Budget
from bench.results import RecordedFigure, Result
from tools.pages import speed
from tools.parts.commands import benchmarks
from tools.parts.parts import read_parts

SECTIONS = {"Reports": {"command": "Start-up", "twins": "Twins"}}


def result(value, *, release="0.7.0", machine="2 cores", day=2, slowdown=1):
    figure = RecordedFigure(name="time", value=value, unit="s", note="CPU", slowdown=slowdown)
    time = datetime(2027, 1, day, tzinfo=UTC)
    return Result(release=release, machine=machine, commit="abc", time=time, figures=[figure])


def page(**results):
    return "\n".join(speed.page(SECTIONS, results))


@pytest.mark.parametrize(
    ("value", "cells"),
    [
        (1.234, "1.2 s (calibrated: 0.62) | At most 3; goal of 1 met"),
        (4, "4 s (calibrated: 2) | At most 3; **goal of 1 missed**"),
        (1234.4, "1,234 s (calibrated: 617) | **At most 3: missed**; **goal of 1 missed**"),
    ],
)
def test_miss_stands_beside_its_result(monkeypatch, value, cells):
    monkeypatch.setitem(BUDGETS, "command", {"time": Budget(at_most=3, goal=1, calibrated=True)})

    assert f"| time | {cells} | CPU |" in page(command=result(value, slowdown=2))


@pytest.mark.parametrize(
    ("older", "note"),
    [
        ({}, []),
        (
            {"release": "0.6.0"},
            ["**Not repeated.** These figures are of release 0.6.0, on 2 cores."],
        ),
        (
            {"machine": "8 cores"},
            ["**Another machine.** These figures are of release 0.7.0, on 8 cores."],
        ),
    ],
)
def test_figures_of_another_release_or_machine_say_so(older, note):
    text = page(command=result(1, day=1, **older), twins=result(1))

    assert text.splitlines()[1].startswith(
        "These figures were measured on release 0.7.0, on 2 cores"
    )
    assert [line for line in text.splitlines() if "These figures are of" in line] == note


def test_one_new_result_from_another_machine_marks_only_itself():
    old = result(1, day=1)

    text = page(command=old, realistic=old, twins=result(1, machine="8 cores"))

    assert text.count("**Another machine.**") == text.count("on 8 cores") == 1


def test_benchmark_without_a_result_says_so():
    assert page(command=result(1)).endswith("**Not measured.**")


def test_page_shows_exactly_the_benchmarks_that_a_release_records():
    commands = [part.command for part in read_parts() if "--record" in part.command]

    shown = [name for titles in speed.SECTIONS.values() for name in titles]
    assert sorted(shown) == sorted(name for command in commands for name in benchmarks(command))
