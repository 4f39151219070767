"""Subprocess timeouts, messages and output limits."""

import asyncio
import sys

import pytest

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


def test_output_is_truncated_at_the_limit() -> None:
    result = run_command(*PYTHON, f"print('x' * {3 * OUTPUT_BYTES_MAX})")

    assert len(result.stdout) == OUTPUT_BYTES_MAX
    assert result.code == 0
