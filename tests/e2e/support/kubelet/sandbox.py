"""Runs programs and opens sockets in the namespaces that `confine.py` holds."""

import os
import shutil
import signal
import subprocess
import sys
import threading
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from pathlib import Path
from typing import Final

from tests.e2e.support.kubelet import confine
from tests.support.harness.processes import Processes

PROGRAMS: Final = "/opt/node"
HOLDER: Final = "namespaces"
START_S: Final = 90.0
# The option of nsenter for each file in /proc/PID/ns.
NAMESPACES: Final = {
    "user": "user",
    "mnt": "mount",
    "pid_for_children": "pid",
    "cgroup": "cgroup",
    "net": "net",
    "uts": "uts",
    "ipc": "ipc",
}


class Sandbox:
    """Its programs are among `processes`, so that their logs are shown with the others."""

    def __init__(self, processes: Processes) -> None:
        self.processes = processes
        self._proc = Path(f"/proc/{processes.process_id(HOLDER)}")

    def path(self, path: str) -> Path:
        """Return the path by which the test process reads a file of the sandbox."""
        return self._proc / "root" / path.lstrip("/")

    def write(self, path: str, content: str | bytes) -> None:
        data = content.encode() if isinstance(content, str) else content
        self.run("sh", "-c", 'mkdir -p "${0%/*}" && cat >"$0"', path, stdin=data)

    def run(self, *command: str, stdin: bytes = b"") -> str:
        """Run a command to its end and return its output."""
        result = subprocess.run(self._enter(command), input=stdin, capture_output=True, check=False)
        assert result.returncode == 0, f"{command}: {result.stderr.decode()}"
        return result.stdout.decode()

    def start(self, name: str, *command: str, environ: Mapping[str, str] | None = None) -> None:
        # nsenter forwards no signals, so they are sent from inside.
        record_pid = ("sh", "-c", '"$@" & echo $! >"/run/$0.pid"; wait $!', name)
        self.processes.start(name, self._enter((*record_pid, *command), environ))

    def signal(self, name: str, sig: signal.Signals) -> None:
        self.run("sh", "-c", f'kill -{sig.value} "$(cat "/run/$0.pid")"', name)

    def stop(self, name: str) -> None:
        self.signal(name, signal.SIGKILL)
        self.processes.wait(name, timeout_s=START_S)

    def wait_until(self, name: str, condition: Callable[[], bool]) -> None:
        self.processes.wait_until(condition, "ready", name=name, timeout_s=START_S)

    def join_network(self) -> None:
        """Make the calling thread's new sockets belong to the sandbox, for as long as it lives."""
        assert threading.current_thread() is not threading.main_thread()
        with (self._proc / "ns" / "net").open() as namespace:
            confine.libc("setns", namespace.fileno(), confine.NEWNET)

    def _enter(self, command: Sequence[str], environ: Mapping[str, str] | None = None) -> list[str]:
        options = []
        for name, option in NAMESPACES.items():
            namespace = self._proc / "ns" / name
            is_shared = namespace.samefile(f"/proc/self/ns/{name}")
            assert not is_shared, f"The sandbox has no {option} namespace of its own."
            options.append(f"--{option}={namespace}")
        variables = {"PATH": f"{PROGRAMS}:/usr/bin:/bin", **(environ or {})}
        return ["nsenter", *options, "env", "-i", *map("=".join, variables.items()), *command]


def unavailable() -> str:
    """Return why this machine cannot create a sandbox, or an empty string."""
    if os.geteuid() == 0 and shutil.which("nsenter"):
        return ""
    return "A kubelet's namespaces need nsenter, and root to map their user IDs."


@contextmanager
def sandbox(processes: Processes, root: Path, shared: Mapping[str, Path]) -> Iterator[Sandbox]:
    """Create the namespaces. `shared` maps paths in them to the host's files, which are read-only."""
    root.mkdir()
    mounts = [f"{source}:{target}" for target, source in shared.items()]
    processes.start(HOLDER, [sys.executable, "-S", confine.__file__, str(root), *mounts])
    box = Sandbox(processes)
    try:
        # Until the holder has changed its root, that path leads to the host's file.
        box.wait_until(
            HOLDER,
            lambda: not box.path("/").samefile("/") and box.path(confine.READY_FILE).exists(),
        )
        yield box
    finally:
        processes.stop(HOLDER, sig=signal.SIGKILL)
