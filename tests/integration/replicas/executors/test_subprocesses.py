"""Subprocess timeouts, messages and output limits."""

import asyncio
import sys
from pathlib import Path

import pytest
import uvloop

from springtide.replicas.executors import ActionFailedError, OutcomeUnknownError
from springtide.replicas.executors.subprocesses import OUTPUT_BYTES_MAX, CompletedCommand, run

PYTHON = (sys.executable, "-S", "-c")


def run_command(*command: str, timeout_s: float = 10.0) -> CompletedCommand:
    return asyncio.run(run(command, timeout_s=timeout_s, environ={"WORD": "spoken"}))


def test_result_has_the_exit_code_stdout_and_stderr() -> None:
    result = run_command("sh", "-c", "echo $WORD; echo why >&2; exit 3")

    assert (result.code, result.stdout, result.stderr) == (3, b"spoken\n", b"why\n")
    assert result.excerpt == ": why"
    assert CompletedCommand(code=0).excerpt == ""


def test_missing_command_raises_action_failed() -> None:
    with pytest.raises(ActionFailedError, match="No such file"):
        run_command("nothing-of-this-name")


def test_timed_out_command_is_killed_with_its_children() -> None:
    with pytest.raises(OutcomeUnknownError, match=r"timed out after 0\.2 s"):
        run_command("sh", "-c", "sleep 60 | sleep 60", timeout_s=0.2)


@pytest.mark.parametrize("new_loop", [asyncio.new_event_loop, uvloop.new_event_loop])
def test_timed_out_command_leaves_no_pipe_open_although_a_child_survives(new_loop, tmp_path):
    survive = f"setsid sh -c 'while test -d {tmp_path}/stay; do sleep 0.05; done' & sleep 60"

    def open_files():
        return len(list(Path("/dev/fd").iterdir()))

    (tmp_path / "stay").mkdir()
    with asyncio.Runner(loop_factory=new_loop) as runner:
        # The loop opens files of its own for its first process.
        runner.run(run(["true"], timeout_s=10.0))
        before = open_files()
        with pytest.raises(OutcomeUnknownError):
            runner.run(run(["sh", "-c", survive], timeout_s=0.2))
        after = open_files()
        (tmp_path / "stay").rmdir()

    assert after <= before


def test_output_is_truncated_at_the_limit() -> None:
    result = run_command(*PYTHON, f"print('x' * {3 * OUTPUT_BYTES_MAX})")

    assert len(result.stdout) == OUTPUT_BYTES_MAX
    assert result.code == 0
