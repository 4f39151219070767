"""Manages subprocesses that never outlive the test process.

All share a process group whose leader reads a pipe from us and kills the group at EOF, even if we
die by SIGKILL. Each subprocess logs to its own file.
"""

import os
import signal
import subprocess
import sys
import time
from collections.abc import Callable, Mapping, Sequence
from pathlib import Path
from types import TracebackType
from typing import Final, Self

GUARD: Final = """
import os, signal, sys
signal.signal(signal.SIGINT, signal.SIG_IGN)
sys.stdin.buffer.read()
os.killpg(0, signal.SIGKILL)
"""
STOP_S: Final = 15.0
POLL_S: Final = 0.05
TAIL_LINES: Final = 25
TAIL_BYTES: Final = 64 << 10


class Processes:
    """A context manager for named subprocesses."""

    def __init__(self, logs: Path, *, stop_timeout_s: float = STOP_S) -> None:
        self._logs = logs
        self._stop_timeout_s = stop_timeout_s
        self._commands: dict[str, Sequence[str]] = {}
        self._running: dict[str, subprocess.Popen[bytes]] = {}

    def __enter__(self) -> Self:
        self._logs.mkdir(parents=True, exist_ok=True)
        self._guard = subprocess.Popen(
            [sys.executable, "-S", "-c", GUARD], stdin=subprocess.PIPE, process_group=0
        )
        return self

    def __exit__(
        self,
        kind: type[BaseException] | None,
        error: BaseException | None,
        trace: TracebackType | None,
    ) -> None:
        try:
            for name in reversed(list(self._running)):
                self.stop(name)
        finally:
            assert self._guard.stdin is not None
            self._guard.stdin.close()
            self._guard.wait()

    def __contains__(self, name: str) -> bool:
        """Whether a program of this name was started and not stopped."""
        return name in self._running

    @property
    def names(self) -> tuple[str, ...]:
        """All names ever started, in order."""
        return tuple(self._commands)

    def start(
        self, name: str, command: Sequence[str], *, environ: Mapping[str, str] | None = None
    ) -> None:
        """Start a process under an unused name."""
        assert name not in self._running
        self._commands[name] = command
        with self.log(name).open("ab") as log:
            self._running[name] = subprocess.Popen(
                command,
                stdin=subprocess.DEVNULL,
                stdout=log,
                stderr=subprocess.STDOUT,
                env=None if environ is None else {**os.environ, **environ},
                process_group=self._guard.pid,
            )

    def restart(self, name: str) -> None:
        """Restart a stopped process with the same command."""
        self.start(name, self._commands[name])

    def stop(self, name: str, *, sig: signal.Signals = signal.SIGTERM) -> int:
        """Stop a process, killing it after a timeout, and return its exit code."""
        process = self._running.pop(name)
        process.send_signal(sig)
        try:
            return process.wait(self._stop_timeout_s)
        except subprocess.TimeoutExpired:
            process.kill()
            return process.wait()

    def wait(self, name: str, *, timeout_s: float) -> int:
        """Wait for a process to exit and return its code."""
        code = self._running[name].wait(timeout_s)
        del self._running[name]
        return code

    def process_id(self, name: str) -> int:
        return self._running[name].pid

    def wait_until(
        self, condition: Callable[[], bool], description: str, *, name: str, timeout_s: float
    ) -> None:
        """Wait for a condition; on failure, show the process's log tail."""
        end_s = time.monotonic() + timeout_s
        while not condition():
            code = self._running[name].poll()
            assert code is None, f"{name} ended with {code}:\n{self.tail(name)}"
            assert time.monotonic() < end_s, (
                f"{name} is not {description} within {timeout_s:g} s:\n{self.tail(name)}"
            )
            time.sleep(POLL_S)

    def tail(self, name: str, lines: int = TAIL_LINES) -> str:
        """The last lines that a program printed."""
        with self.log(name).open("rb") as log:
            log.seek(max(0, log.seek(0, os.SEEK_END) - TAIL_BYTES))
            text = log.read().decode(errors="replace")
        return "\n".join(text.splitlines()[-lines:])

    def log(self, name: str) -> Path:
        """Return the log file, which is kept across restarts."""
        return self._logs / f"{name}.log"
