"""Looks at a pipe, socket or redirected file without taking anything from it."""

import os
import select
import stat
from contextlib import suppress
from pathlib import Path
from typing import Final

HEAD_BYTES: Final = 1 << 16
_SPLICE_F_NONBLOCK: Final = 2
_PROCESSES: Final = Path("/proc")


def is_silent(descriptor: int, wait_s: float | None = 0.0) -> bool:
    """Return whether the stream stays open and empty for this long. None sets no limit."""
    readable, _, _ = select.select([descriptor], [], [], wait_s)
    return not readable


def is_finished(descriptor: int) -> bool:
    """Return whether nothing more can be written to the stream."""
    if stat.S_ISREG(os.fstat(descriptor).st_mode):
        return True
    poller = select.poll()
    poller.register(descriptor, select.POLLHUP)
    return bool(poller.poll(0))


def is_partly_read(descriptor: int) -> bool:
    """Return whether it is a file whose start has been read. A pipe does not show that."""
    return stat.S_ISREG(os.fstat(descriptor).st_mode) and os.lseek(descriptor, 0, os.SEEK_CUR) > 0


def peek(descriptor: int) -> bytes | None:
    """Return the first waiting bytes, or None if this system cannot show them and leave them there."""
    # `nohup` leaves a descriptor that is open only for writing.
    with suppress(OSError):
        if is_silent(descriptor):
            return b""
        mode = os.fstat(descriptor).st_mode
        if stat.S_ISREG(mode):
            return os.pread(descriptor, HEAD_BYTES, os.lseek(descriptor, 0, os.SEEK_CUR))
        if stat.S_ISSOCK(mode):
            return _peek_socket(descriptor)
        if stat.S_ISFIFO(mode):
            return _peek_pipe(descriptor)
    return b""


def _peek_socket(descriptor: int) -> bytes:
    import socket  # noqa: PLC0415 - seldom needed

    with socket.socket(fileno=os.dup(descriptor)) as connection:
        return connection.recv(HEAD_BYTES, socket.MSG_PEEK | socket.MSG_DONTWAIT)


def _peek_pipe(descriptor: int) -> bytes | None:
    import ctypes  # noqa: PLC0415 - seldom needed

    # Only Linux has tee(2), which copies from one pipe to another.
    tee = getattr(ctypes.CDLL(None), "tee", None)
    if tee is None:
        # The size of a pipe on macOS is that of its waiting data.
        return None if os.fstat(descriptor).st_size else b""
    tee.argtypes = (ctypes.c_int, ctypes.c_int, ctypes.c_size_t, ctypes.c_uint)
    tee.restype = ctypes.c_ssize_t
    reader, writer = os.pipe()
    try:
        count = tee(descriptor, writer, HEAD_BYTES, _SPLICE_F_NONBLOCK)
        return None if count < 0 else os.read(reader, count)
    finally:
        os.close(reader)
        os.close(writer)


def has_producer(descriptor: int) -> bool:
    """Return whether another command of this shell may write to the pipe.

    A CI system that leaves a pipe open holds it itself: in an ancestor of this process, or outside
    its session.
    """
    pipe = os.fstat(descriptor)
    if not stat.S_ISFIFO(pipe.st_mode):
        return False
    if not (_PROCESSES / "self" / "fd").is_dir():
        # Nothing tells the two apart, and it is safer to wait.
        return True
    ancestors = _ancestors()
    for process in _PROCESSES.iterdir():
        if not process.name.isdecimal() or int(process.name) in ancestors:
            continue
        # A process may end at any time.
        with suppress(OSError):
            if os.getsid(int(process.name)) == os.getsid(0) and _may_write(process, pipe):
                return True
    return False


def _ancestors() -> set[int]:
    """Return the IDs of this process and of its ancestors."""
    pids, pid = set(), os.getpid()
    with suppress(OSError):
        while pid:
            pids.add(pid)
            _, pid = _state_and_parent(_PROCESSES / str(pid))
    return pids


def _state_and_parent(process: Path) -> tuple[bytes, int]:
    # They follow the name, which is in parentheses and may hold any character.
    state, parent, *_ = (process / "stat").read_bytes().rpartition(b")")[2].split()
    return state, int(parent)


def _may_write(process: Path, pipe: os.stat_result) -> bool:
    try:
        for link in (process / "fd").iterdir():
            with suppress(FileNotFoundError):
                # The link has the mode in which its file was opened.
                if link.lstat().st_mode & stat.S_IWUSR and os.path.samestat(link.stat(), pipe):
                    return True
    except PermissionError:
        # As in `sudo kubectl get ... |`. A pipeline is one process group. A zombie is hidden too.
        state, _ = _state_and_parent(process)
        return state != b"Z" and os.getpgid(int(process.name)) == os.getpgrp()
    return False
