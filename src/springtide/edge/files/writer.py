"""Atomic file writes."""

import os
from collections.abc import Iterable

from springtide.edge.files.errors import FileUnwritableError


def write(path: str, data: bytes) -> None:
    """Create or replace a file. Raises `FileUnwritableError`."""
    write_parts(path, (data,))


def write_parts(path: str, parts: Iterable[bytes]) -> None:
    """Like `write`, for streamed data."""
    # A rename must replace neither a link nor a device, such as /dev/stdout.
    target = os.path.realpath(path)
    temporary = f"{target}.{os.getpid()}.part"
    try:
        if os.path.exists(path) and not os.path.isfile(path):
            with open(path, "wb") as file:
                file.writelines(parts)
            return
        with open(temporary, "wb") as file:
            file.writelines(parts)
            # Otherwise a power loss can keep the rename and lose the content.
            file.flush()
            os.fsync(file.fileno())
        os.replace(temporary, target)
    except BaseException as error:
        if os.path.exists(temporary):
            os.unlink(temporary)
        if not isinstance(error, OSError):
            raise
        raise _unwritable(path, error) from error


def make_folder(path: str) -> None:
    """Create a directory and its parents if needed. Raises `FileUnwritableError`."""
    try:
        os.makedirs(path, exist_ok=True)
    except OSError as error:
        raise _unwritable(path, error) from error


def check_writable(path: str) -> None:
    """Raise `FileUnwritableError` early if a later write is certain to fail."""
    folder = os.path.dirname(path) or os.curdir
    if os.path.isdir(path):
        raise FileUnwritableError(path, "is a directory. Specify a file.")
    if not os.path.isdir(folder):
        raise FileUnwritableError(
            path, "the directory does not exist. Create it, or choose another path."
        )
    if not os.access(folder, os.W_OK):
        raise FileUnwritableError(path, "the directory is not writable. Choose another path.")


def _unwritable(path: str, error: OSError) -> FileUnwritableError:
    reason = error.strerror or error
    return FileUnwritableError(path, f"cannot be written: {reason}. Choose another path.")
