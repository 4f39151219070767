"""Standalone script that starts a member as a daemon; it must not import Springtide.

The member runs in its own session and writes its PID file before exec. The exit code is the errno
of a failed start, or 0.
"""

import os
import signal
import sys
from collections.abc import Sequence


def main(arguments: Sequence[str]) -> int:
    pid_file, boot, directory, *command = arguments
    read_fd, write_fd = os.pipe()
    if os.fork() == 0:
        os.close(read_fd)
        os.setsid()
        _exec_member(pid_file, boot, directory, command, write_fd)
    os.close(write_fd)
    return int(os.read(read_fd, 16) or 0)


def _exec_member(
    pid_file: str, boot: str, directory: str, command: list[str], write_fd: int
) -> None:
    try:
        _write_pid_file(pid_file, boot)
        if directory:
            os.chdir(directory)
        # Python ignores these signals, and the member would inherit that.
        for number in (signal.SIGPIPE, signal.SIGXFSZ):
            signal.signal(number, signal.SIG_DFL)
        os.execvp(command[0], command)  # noqa: S606 - that is what this program is for
    except OSError as error:
        os.write(write_fd, str(error.errno or 1).encode())
    finally:
        os._exit(1)


def _write_pid_file(pid_file: str, boot: str) -> None:
    """Write the PID file atomically."""
    with open("/proc/self/stat", "rb") as file:  # noqa: PTH123 - loading pathlib takes time
        data = boot.encode() + b"\n" + file.read()
    with open(f"{pid_file}.part", "wb") as file:  # noqa: PTH123
        file.write(data)
    os.replace(f"{pid_file}.part", pid_file)  # noqa: PTH105


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
