"""Managed subprocesses never outlive the test process."""

import fcntl
import subprocess
import sys
from collections.abc import Sequence
from pathlib import Path

import pytest

from tests.support.harness.processes import Processes

ROOT = Path(__file__).parents[3]
LIMIT_S = 20.0
# Holds a lock until it exits; the kernel releases the lock however it ends.
LOCK_HOLDER = """
import fcntl, signal, sys
stubborn, name = sys.argv[1:]
if stubborn == "yes":
    signal.signal(signal.SIGTERM, signal.SIG_IGN)
held = open(name, "w")
fcntl.flock(held, fcntl.LOCK_EX)
print("first\\nup", flush=True)
signal.pause()
"""
# A test run that never finishes.
HANGING = """
import pathlib, sys
from tests.support.harness.processes import Processes
from tests.integration.support.test_processes import started
folder = pathlib.Path(sys.argv[1])
with Processes(folder) as processes:
    started(processes, folder)
    print("holding", flush=True)
    sys.stdin.read()
"""


def lock_holder_command(folder: Path, *, ignores_sigterm: bool = False) -> Sequence[str]:
    return [
        *(sys.executable, "-S", "-c", LOCK_HOLDER, "yes" if ignores_sigterm else "no"),
        str(folder / "lock"),
    ]


def started(processes: Processes, folder: Path, *, ignores_sigterm: bool = False) -> None:
    """Start the program and wait until it holds its lock."""
    processes.start("lasting", lock_holder_command(folder, ignores_sigterm=ignores_sigterm))
    wait_up(processes)


def wait_up(processes: Processes) -> None:
    processes.wait_until(
        lambda: "up" in processes.tail("lasting", 1), "up", name="lasting", timeout_s=LIMIT_S
    )


def is_locked(folder: Path) -> bool:
    with (folder / "lock").open() as lock:
        try:
            fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except BlockingIOError:
            return True
    return False


@pytest.mark.exhaustive
@pytest.mark.parametrize("ignores_sigterm", [False, True])
def test_programs_are_stopped_when_the_block_exits(
    *, ignores_sigterm: bool, tmp_path: Path
) -> None:
    with Processes(tmp_path, stop_timeout_s=0.2) as processes:
        started(processes, tmp_path, ignores_sigterm=ignores_sigterm)
        was_locked = is_locked(tmp_path)

    assert was_locked
    assert not is_locked(tmp_path)


@pytest.mark.exhaustive
def test_programs_exit_when_the_test_run_is_killed(tmp_path: Path) -> None:
    command = [sys.executable, "-c", HANGING, str(tmp_path)]
    with subprocess.Popen(command, cwd=ROOT, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as run:
        assert run.stdout is not None
        assert run.stdout.readline() == b"holding\n"
        was_locked = is_locked(tmp_path)

        run.kill()

    with (tmp_path / "lock").open() as lock:
        # Returns when the program is gone; the limit of the test ends it otherwise.
        fcntl.flock(lock, fcntl.LOCK_EX)
    assert was_locked


@pytest.mark.exhaustive
def test_a_program_can_be_stopped_and_started_again(tmp_path: Path) -> None:
    with Processes(tmp_path) as processes:
        started(processes, tmp_path)
        processes.stop("lasting")
        was_locked_while_stopped = is_locked(tmp_path)
        processes.restart("lasting")
        processes.wait_until(lambda: is_locked(tmp_path), "up", name="lasting", timeout_s=LIMIT_S)

        assert not was_locked_while_stopped
        assert processes.names == ("lasting",)


def test_early_exit_is_reported_with_the_log_tail(tmp_path: Path) -> None:
    failing = [sys.executable, "-S", "-c", "print('the port is taken'); raise SystemExit(3)"]

    with Processes(tmp_path) as processes:
        processes.start("failing", failing)
        with pytest.raises(AssertionError, match=r"failing ended with 3:\nthe port is taken"):
            processes.wait_until(lambda: False, "ready", name="failing", timeout_s=LIMIT_S)


def test_readiness_timeout_is_reported_with_the_log_tail(
    tmp_path: Path,
) -> None:
    with Processes(tmp_path) as processes:
        started(processes, tmp_path)
        with pytest.raises(AssertionError, match=r"lasting is not ready within 0 s:\nfirst\nup"):
            processes.wait_until(lambda: False, "ready", name="lasting", timeout_s=0)
