"""PID reuse detection and inherited locks."""

import os
import subprocess
from pathlib import Path

import pytest
from msgspec.structs import replace

from springtide.replicas.executors import StateDirectoryError, lock_state_directory, pid_files
from springtide.replicas.executors.pid_files import ProcessIdentity


def own_identity(path: Path) -> ProcessIdentity:
    """Return the identity of this process."""
    path.write_text(f"{pid_files.boot_id()}\n{Path('/proc/self/stat').read_text()}")
    identity = pid_files.read_identity(path)
    assert identity is not None
    return identity


@pytest.mark.linux
def test_process_identity_includes_start_time_and_boot_id(tmp_path: Path) -> None:
    identity = own_identity(tmp_path / "1.born")

    assert identity.pid == os.getpid()
    assert pid_files.is_running(identity)
    assert not pid_files.is_running(replace(identity, started=identity.started + 1))
    assert not pid_files.is_running(replace(identity, boot="another"))
    assert not pid_files.is_running(replace(identity, pid=2**22 + 1))


@pytest.mark.linux
def test_zombie_process_is_not_running(tmp_path: Path) -> None:
    child = subprocess.Popen(["true"])
    os.waitid(os.P_PID, child.pid, os.WEXITED | os.WNOWAIT)
    record = tmp_path / "1.born"
    record.write_text(f"{pid_files.boot_id()}\n{Path(f'/proc/{child.pid}/stat').read_text()}")

    identity = pid_files.read_identity(record)

    assert identity is not None
    assert not pid_files.is_running(identity)
    child.wait()


@pytest.mark.parametrize("text", ["", "boot", "boot\n", "boot\n12 (sh) R 1", "boot\nx (a) b) R 1"])
def test_incomplete_or_missing_record_reads_as_none(tmp_path: Path, text: str) -> None:
    record = tmp_path / "1.born"
    record.write_text(text)

    assert pid_files.read_identity(record) is None
    assert pid_files.read_identity(tmp_path / "2.born") is None


def test_lock_is_held_by_the_child_that_inherited_it(tmp_path: Path) -> None:
    path = tmp_path / "1.lock"
    with pid_files.try_lock(path) as lock:
        assert lock is not None
        child = subprocess.Popen(["cat"], stdin=subprocess.PIPE, pass_fds=(lock,))

    assert pid_files.is_locked(path)
    with pid_files.try_lock(path) as second:
        assert second is None
    child.communicate()
    assert not pid_files.is_locked(path)
    assert not pid_files.is_locked(tmp_path / "2.lock")


def test_state_directory_lock_is_exclusive(tmp_path: Path) -> None:
    folder = tmp_path / "state"

    with (
        lock_state_directory(folder),
        pytest.raises(StateDirectoryError, match="Another executor has"),
        lock_state_directory(folder),
    ):
        raise AssertionError("nobody comes here")
    with lock_state_directory(folder):
        pass
    (tmp_path / "file").touch()
    with (
        pytest.raises(StateDirectoryError, match="cannot be used"),
        lock_state_directory(tmp_path / "file"),
    ):
        raise AssertionError("nobody comes here")
