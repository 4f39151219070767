"""The CLI as a process: pipes, signals and exit codes."""

import contextlib
import os
import signal
import subprocess
import sys
from pathlib import Path

import click
import pytest

ROOT = Path(__file__).resolve().parents[3]
EXAMPLE = ROOT / "examples" / "card-memory"
COMMAND = [sys.executable, "-m", "springtide"]
# A shell starts background jobs with SIGINT ignored, and the tests may run in one.
INTERRUPTIBLE_MAIN = """
import signal, sys
from springtide.cli.main import main
signal.signal(signal.SIGINT, signal.default_int_handler)
sys.argv[0] = "springtide"
main()
"""
# Larger than a pipe buffer, so a finished write proves that the child is reading.
PIPE_BYTES = 1 << 18


def interrupt_until_exit(process: subprocess.Popen[bytes]) -> int:
    """Interrupts the process until it ends, and returns its exit code.

    An interrupt that arrives just before a read is noticed only when that read returns, which here
    is never; the next interrupt then finds the process inside it.
    """
    for _ in range(20):
        process.send_signal(signal.SIGINT)
        with contextlib.suppress(subprocess.TimeoutExpired):
            return process.wait(timeout=1)
    return process.wait(timeout=1)


@pytest.mark.exhaustive
def test_reads_piped_input() -> None:
    piped = (EXAMPLE / "cluster.yaml").read_bytes()

    done = subprocess.run(
        [*COMMAND, "plan", "-f", "-", "--groups", str(EXAMPLE / "groups.yaml"), "-o", "name"],
        input=piped,
        capture_output=True,
        check=False,
    )

    assert (done.returncode, done.stdout, done.stderr) == (
        0,
        b"nodegroup.springtide.io/l40s\n",
        b"",
    )


@pytest.mark.exhaustive
@pytest.mark.parametrize(
    ("example", "is_loaded"), [("warm-group", False), ("scheduler-profiles", True)]
)
def test_scheduler_configuration_decoder_is_loaded_only_when_needed(
    example: str,
    is_loaded: bool,  # noqa: FBT001 - a case
) -> None:
    program = (
        "import sys\n"
        "from springtide.cli.main import run\n"
        f"run(['plan', {str(ROOT / 'examples' / example)!r}, '-o', 'name'])\n"
        "print('springtide.wire.kubescheduler' in sys.modules)\n"
    )

    done = subprocess.run([sys.executable, "-c", program], capture_output=True, check=True)

    assert done.stdout.splitlines()[-1] == str(is_loaded).encode()


@pytest.mark.parametrize("redirection", ["</dev/null", "<&-"])
def test_empty_or_closed_stdin_is_an_input_error(redirection: str) -> None:
    command = ["/bin/sh", "-c", f'"$@" {redirection}', "sh", *COMMAND, "plan", "-"]

    done = subprocess.run(command, capture_output=True, check=False)

    assert done.returncode == 2
    assert done.stdout == b""
    assert done.stderr.startswith(b"Error: standard input: ")


@pytest.mark.parametrize(
    "arguments",
    [["plan", str(EXAMPLE), "-o", "json"], ["--help"], ["plan", "--help"], ["completion", "zsh"]],
)
def test_broken_pipe_exits_silently_with_141(arguments: list[str]) -> None:
    read_fd, write_fd = os.pipe()
    os.close(read_fd)

    done = subprocess.run(
        [*COMMAND, *arguments], stdout=write_fd, stderr=subprocess.PIPE, check=False
    )
    os.close(write_fd)

    assert (done.returncode, done.stderr) == (141, b"")


@pytest.mark.linux
@pytest.mark.parametrize("arguments", [["version"], ["plan", str(EXAMPLE)]])
def test_full_disk_prints_a_one_line_error(arguments: list[str]) -> None:
    with Path("/dev/full").open("wb") as full:
        done = subprocess.run(
            [*COMMAND, *arguments], stdout=full, stderr=subprocess.PIPE, check=False
        )

    assert done.returncode == 2
    assert done.stderr.startswith(b"Error: standard output cannot be written: No space left")
    assert len(done.stderr.splitlines()) == 1


@pytest.mark.exhaustive
@pytest.mark.parametrize(("no_colour", "is_coloured"), [("", True), ("1", False)])
def test_a_terminal_gets_colour_and_lines_that_fit(no_colour: str, is_coloured: bool) -> None:  # noqa: FBT001
    master, slave = os.openpty()
    terminal = {"COLUMNS": "60", "TERM": "xterm", "NO_COLOR": no_colour}

    with subprocess.Popen(
        [*COMMAND, "plan", str(EXAMPLE)], stdout=slave, env={**os.environ, **terminal}
    ) as process:
        os.close(slave)
        output = terminal_text(master)
    os.close(master)

    assert process.returncode == 0
    assert ("\x1b[1mGROUP" in output) is is_coloured
    assert max(map(len, click.unstyle(output).splitlines())) <= 60


def terminal_text(master: int) -> str:
    """Reads what a terminal shows until its last writer is gone."""
    parts = []
    with contextlib.suppress(OSError):
        while part := os.read(master, 4096):
            parts.append(part)
    return b"".join(parts).decode()


def test_interrupt_exits_with_130() -> None:
    with subprocess.Popen(
        [sys.executable, "-c", INTERRUPTIBLE_MAIN, "plan", "-"],
        stdin=subprocess.PIPE,
        stdout=subprocess.DEVNULL,
        stderr=subprocess.PIPE,
    ) as process:
        assert process.stdin is not None
        process.stdin.write(b" " * PIPE_BYTES)
        process.stdin.flush()
        code = interrupt_until_exit(process)
        assert process.stderr is not None
        stderr = process.stderr.read()

    assert code == 130
    assert b"Traceback" not in stderr


INTERRUPTS = {
    "clean-up fails": "try: stop()\nfinally: assert False",
    "own error": "try: stop()\nfinally: raise SpringtideError('lost')",
    "task group": "raise BaseExceptionGroup('', [KeyboardInterrupt()])",
    "finalizer": "type('A', (), {'__del__': stop})()",
    "exit": "atexit.register(stop)",
}


@pytest.mark.parametrize("code", INTERRUPTS.values(), ids=INTERRUPTS)
def test_an_interrupt_that_python_wraps_or_drops_exits_with_130(code: str) -> None:
    program = f"""
import atexit, signal
from springtide.__main__ import main
from springtide.base.errors import SpringtideError
from springtide.cli.main import version

def stop(*_):
    signal.raise_signal(signal.SIGINT)

signal.signal(signal.SIGINT, signal.default_int_handler)
version.callback = lambda: exec({code!r}, globals())
main()
"""

    done = subprocess.run(
        [sys.executable, "-c", program, "version"], capture_output=True, text=True, check=False
    )

    assert (done.returncode, done.stderr) == (130, "")
