"""Progress is shown only on a terminal."""

import io
import os
import subprocess
import sys
import threading
from pathlib import Path

import pytest

from springtide.cli.output.progress import ERASE, ProgressLine, ProgressState, reading_message

ROOT = Path(__file__).resolve().parents[4]
EXAMPLE = ROOT / "examples" / "card-memory"
COMMAND = [sys.executable, "-m", "springtide", "plan", "-", "-o", "name"]


def test_text_shows_the_phase_and_the_placed_count() -> None:
    state = ProgressState()
    state.begin("Planning: iteration 3")
    state.placed(1204, 2000)

    assert state.text(80) == "Planning: iteration 3, 1,204 of 2,000 pods placed…"


def test_new_phase_resets_the_placed_count() -> None:
    state = ProgressState()
    state.placed(1204, 2000)
    state.begin("Explaining unschedulable pods")

    assert state.text(80) == "Explaining unschedulable pods…"


def test_text_is_empty_before_the_first_phase() -> None:
    assert ProgressState().text(80) == ""


@pytest.mark.parametrize("width", [20, 40, 50])
def test_text_fits_the_terminal_width(width: int) -> None:
    state = ProgressState()
    state.begin("Planning: existing nodes")
    state.placed(100_000, 200_000)

    assert len(state.text(width)) < width


@pytest.mark.parametrize(
    ("size", "text"), [(66_400_000, "Reading 66 MB"), (999_999, "Reading the input")]
)
def test_reading_message_includes_the_size_of_large_inputs(size: int, text: str) -> None:
    assert reading_message(size) == text


def test_short_work_shows_nothing() -> None:
    terminal = io.StringIO()

    with ProgressLine(terminal) as progress:
        progress.begin("Planning: iteration 1")

    assert terminal.getvalue() == ""


def test_hidden_progress_line_starts_no_thread() -> None:
    threads = threading.active_count()

    with ProgressLine(io.StringIO(), is_shown=False) as progress:
        progress.begin("Planning: iteration 1")
        threads_during = threading.active_count()

    assert threads_during == threads


@pytest.mark.exhaustive
def test_a_terminal_shows_long_work_in_a_line_that_is_erased() -> None:
    master, slave = os.openpty()
    piped = (EXAMPLE / "cluster.yaml").read_bytes() + (
        b"---\n" + (EXAMPLE / "groups.yaml").read_bytes()
    )

    with subprocess.Popen(
        COMMAND, stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=slave
    ) as process:
        os.close(slave)
        # It has nothing to read until the line is there.
        output = os.read(master, 4096)
        stdout, _ = process.communicate(piped)
        output += read_to_end(master)
    os.close(master)

    assert stdout == b"nodegroup.springtide.io/l40s\n"
    assert output.startswith(f"{ERASE}Reading the input…".encode())
    assert output.endswith(ERASE.encode())
    assert b"\n" not in output


@pytest.mark.exhaustive
def test_log_events_replace_the_progress_line() -> None:
    master, slave = os.openpty()

    with subprocess.Popen(
        [sys.executable, "-m", "springtide", "plan", str(EXAMPLE), "-v2"],
        stdout=subprocess.DEVNULL,
        stderr=slave,
    ):
        os.close(slave)
        output = read_to_end(master)
    os.close(master)

    assert ERASE.encode() not in output
    assert output.startswith(b"nodes_filled ")


def read_to_end(master: int) -> bytes:
    """Read from the terminal until its last writer has closed it."""
    parts = []
    try:
        while part := os.read(master, 4096):
            parts.append(part)
    except OSError:
        pass
    return b"".join(parts)
