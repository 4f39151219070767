"""Exclusive lock on the state directory, released when the process exits for any reason."""

import fcntl
import os
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from springtide.base.errors import SpringtideError


class StateDirectoryError(SpringtideError):
    """The directory is unusable or locked by another executor."""


@contextmanager
def lock_state_directory(folder: Path) -> Iterator[None]:
    try:
        folder.mkdir(parents=True, exist_ok=True)
        lock = os.open(folder / "lock", os.O_RDWR | os.O_CREAT | os.O_CLOEXEC, 0o600)
    except OSError as error:
        why = error.strerror or error
        raise StateDirectoryError(
            f"{folder} cannot be used: {why}. Choose another stateDirectory."
        ) from error
    try:
        fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
    except BlockingIOError as error:
        os.close(lock)
        raise StateDirectoryError(
            f"Another executor has locked {folder}. Stop it, or give each workload its own "
            "stateDirectory."
        ) from error
    try:
        yield
    finally:
        os.close(lock)
