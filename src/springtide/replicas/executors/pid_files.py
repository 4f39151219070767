"""PID and lock files of member processes.

PIDs are reused, so a process is identified by PID, start time and boot ID. The member inherits its
lock, which is therefore held from before its start until it and all its children have exited, even
if no PID file was written.
"""

import fcntl
import os
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import Final

import msgspec

BOOT: Final = Path("/proc/sys/kernel/random/boot_id")
_ENDED: Final = frozenset({"Z", "X"})
_START_FIELD: Final = 19
"""Position of `starttime` in /proc/PID/stat, counted from the state field."""


class ProcessIdentity(msgspec.Struct, frozen=True, kw_only=True):
    """`started` is in clock ticks since boot."""

    pid: int
    started: int
    boot: str


class _Stat(msgspec.Struct, frozen=True):
    state: str
    started: int


def boot_id() -> str:
    return BOOT.read_text("ascii").strip()


def read_identity(path: Path) -> ProcessIdentity | None:
    """Read a PID file; return None if it is missing or incomplete."""
    try:
        boot, line = path.read_text("utf-8", errors="replace").split("\n", 1)
        return ProcessIdentity(
            pid=int(line.split(" ", 1)[0]), started=_stat(line).started, boot=boot
        )
    except OSError, ValueError, IndexError:
        return None


def is_running(identity: ProcessIdentity) -> bool:
    """Return whether the PID still belongs to this process and it has not exited."""
    try:
        stat = _stat(Path(f"/proc/{identity.pid}/stat").read_text("utf-8", errors="replace"))
    except OSError, ValueError, IndexError:
        return False
    is_same = stat.started == identity.started and identity.boot == boot_id()
    return is_same and stat.state not in _ENDED


def is_locked(path: Path) -> bool:
    try:
        lock = os.open(path, os.O_RDWR | os.O_CLOEXEC)
    except FileNotFoundError:
        return False
    try:
        return not _try_flock(lock)
    finally:
        os.close(lock)


@contextmanager
def try_lock(path: Path) -> Iterator[int | None]:
    """Yield a locked descriptor for a member to inherit, or None if the lock is taken."""
    lock = os.open(path, os.O_RDWR | os.O_CREAT | os.O_CLOEXEC, 0o600)
    try:
        yield lock if _try_flock(lock) else None
    finally:
        # The child's copy of the descriptor keeps the lock.
        os.close(lock)


def remove(*paths: Path) -> None:
    for path in paths:
        with suppress(FileNotFoundError):
            path.unlink()


def _try_flock(lock: int) -> bool:
    try:
        fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
    except BlockingIOError:
        return False
    return True


def _stat(line: str) -> _Stat:
    """Parse /proc/PID/stat. The command name may itself contain parentheses."""
    fields = line[line.rindex(")") + 1 :].split()
    return _Stat(fields[0], int(fields[_START_FIELD]))
