"""Fake member processes and a fake systemctl for executor tests.

Members log their start and exit, so that duplicate starts are detected.
"""

import json
import os
import signal
import sys
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import Final

MEMBER: Final = """
import os, signal, sys
index, log_path, ignores_sigterm = sys.argv[1], sys.argv[2], len(sys.argv) > 3
def log(event):
    with open(log_path, "a") as file:
        file.write(f"{event} {index} {os.getpid()}\\n")
def on_sigterm(*_):
    log("sigterm")
    if not ignores_sigterm:
        sys.exit()
signal.signal(signal.SIGTERM, on_sigterm)
log("started")
while True:
    signal.pause()
"""
SYSTEMCTL: Final = '''#!{python} -S
"""A fake of the systemctl commands that an executor calls. Units are real processes."""
import fnmatch, os, pathlib, signal, subprocess, sys

folder, command = pathlib.Path(os.environ["STANDIN_FOLDER"]), {command!r}
arguments = [arg for arg in sys.argv[1:] if not arg.startswith("--")]
verb, name = arguments[0], arguments[-1]
folder.mkdir(exist_ok=True)

def pid(unit):
    try:
        number = int((folder / unit).read_text())
        state = open(f"/proc/{{number}}/stat").read().rpartition(")")[2].split()[0]
    except (OSError, ValueError):
        return 0
    return 0 if state == "Z" else number

if verb == "show":
    for unit in sorted(folder.iterdir()):
        if fnmatch.fnmatch(unit.name, name) and not unit.name.endswith(".stopping"):
            is_stopping = (folder / f"{{unit.name}}.stopping").exists()
            state = ("deactivating" if is_stopping else "active") if pid(unit.name) else "inactive"
            print(f"Id={{unit.name}}\\nActiveState={{state}}\\nJob=0\\n")
elif verb == "start" and not pid(name):
    if not name.startswith("chat@"):
        print(f"Unit {{name}} not found.", file=sys.stderr)
        sys.exit(5)
    index = name.partition("@")[2].partition(".")[0]
    (folder / f"{{name}}.stopping").unlink(missing_ok=True)
    member = subprocess.Popen([arg.replace("{{index}}", index) for arg in command],
        stdin=subprocess.DEVNULL, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL, start_new_session=True)
    (folder / name).write_text(str(member.pid))
elif verb == "stop" and pid(name):
    os.kill(pid(name), signal.SIGTERM)
    (folder / f"{{name}}.stopping").touch()
elif verb == "kill" and pid(name):
    os.kill(pid(name), signal.SIGKILL)
'''


class MemberProcesses:
    """Reads the members' start and exit log."""

    def __init__(self, folder: Path) -> None:
        self.log_path = folder / "members.log"
        self.folder = folder

    def command(self, *, ignores_sigterm: bool = False) -> tuple[str, ...]:
        """Return a member's command line."""
        flags = ("ignore-sigterm",) if ignores_sigterm else ()
        return (sys.executable, "-S", "-c", MEMBER, "{index}", str(self.log_path), *flags)

    def log_entries(self, event: str) -> list[tuple[int, int]]:
        """Return the index and PID of each log line of a kind."""
        lines = self.log_path.read_text().splitlines() if self.log_path.exists() else []
        entries = [line.split() for line in lines]
        return [(int(index), int(pid)) for kind, index, pid in entries if kind == event]

    def started(self) -> list[int]:
        """Return member indexes in start order."""
        return [index for index, _ in self.log_entries("started")]

    def running(self) -> list[int]:
        """Return the indexes of running members, including duplicates."""
        return sorted(index for index, pid in self.log_entries("started") if is_alive(pid))

    def systemctl(self, *, ignores_sigterm: bool = False) -> dict[str, str]:
        """Install the fake systemctl and return an environment that finds it."""
        path = self.folder / "bin" / "systemctl"
        path.parent.mkdir(exist_ok=True)
        command = list(self.command(ignores_sigterm=ignores_sigterm))
        path.write_text(SYSTEMCTL.format(python=sys.executable, command=command))
        path.chmod(0o755)
        search = f"{path.parent}{os.pathsep}{os.environ['PATH']}"
        return {"PATH": search, "STANDIN_FOLDER": str(self.folder / "units")}


def is_alive(pid: int) -> bool:
    """Return whether a process runs."""
    try:
        stat = Path(f"/proc/{pid}/stat").read_text()
    except OSError:
        return False
    return stat.rpartition(")")[2].split()[0] not in {"Z", "X"}


@contextmanager
def members(folder: Path) -> Iterator[MemberProcesses]:
    """Track members and kill them on exit."""
    processes = MemberProcesses(folder)
    try:
        yield processes
    finally:
        for _, pid in processes.log_entries("started"):
            if is_alive(pid):
                with suppress(ProcessLookupError):
                    os.kill(pid, signal.SIGKILL)


REPLICA_COUNT_SCRIPT: Final = """
import json, os, sys, time
path, mode = sys.argv[1], sys.argv[2]
state = json.load(open(path))
if mode == "observe":
    print(state["replicas"])
    sys.exit()
if state["rejects"]:
    print("the budget is spent", file=sys.stderr)
    sys.exit(3)
invocation = [os.environ[f"HPA_{name}"] for name in ("WORKLOAD", "GENERATION", "DESIRED", "CURRENT", "KEEP")]
state["invocations"].append(invocation)
state["replicas"] = int(os.environ["HPA_DESIRED"])
json.dump(state, open(path, "w"))
if state["hangs"]:
    time.sleep(60)
"""


class ReplicaCountFile:
    """A replica count that external commands read and write."""

    def __init__(self, folder: Path, replicas: int) -> None:
        self.path = folder / "number.json"
        document = {"replicas": replicas, "invocations": [], "rejects": False, "hangs": False}
        self.path.write_text(json.dumps(document))

    def command(self, mode: str) -> tuple[str, ...]:
        """Return a command that reads or writes it."""
        return (sys.executable, "-S", "-c", REPLICA_COUNT_SCRIPT, str(self.path), mode)

    def put(self, **fields: object) -> None:
        """Update fields of the file."""
        self.path.write_text(json.dumps({**json.loads(self.path.read_text()), **fields}))

    @property
    def invocations(self) -> list[list[str]]:
        """Return the recorded invocations."""
        invocations: list[list[str]] = json.loads(self.path.read_text())["invocations"]
        return invocations
