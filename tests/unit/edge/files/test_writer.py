"""Atomic file writes."""

import os
from collections.abc import Iterator
from pathlib import Path

import pytest

from springtide.edge.files import (
    FileUnwritableError,
    check_writable,
    make_folder,
    write,
    write_parts,
)


def names(folder: Path) -> list[str]:
    return sorted(path.name for path in folder.iterdir())


def test_write_replaces_the_file_content(tmp_path: Path) -> None:
    path = tmp_path / "a"
    path.write_bytes(b"before")

    write(str(path), b"after")

    assert path.read_bytes() == b"after"
    assert names(tmp_path) == ["a"]


def test_write_replaces_the_target_of_a_link_and_keeps_the_link(tmp_path: Path) -> None:
    (tmp_path / "target").write_bytes(b"old")
    (tmp_path / "link").symlink_to("target")

    write(str(tmp_path / "link"), b"new")

    assert (tmp_path / "link").is_symlink()
    assert (tmp_path / "target").read_bytes() == b"new"


def test_write_sends_its_data_through_a_pipe_and_keeps_the_pipe(tmp_path: Path) -> None:
    path = tmp_path / "pipe"
    os.mkfifo(path)

    with os.fdopen(os.open(path, os.O_RDONLY | os.O_NONBLOCK), "rb") as reader:
        write(str(path), b"data")

        assert (reader.read(), path.is_fifo()) == (b"data", True)


def test_parts_are_concatenated(tmp_path: Path) -> None:
    path = tmp_path / "a"

    write_parts(str(path), (f"{number}\n".encode() for number in range(3)))

    assert path.read_bytes() == b"0\n1\n2\n"


def test_interrupted_write_keeps_the_old_content(tmp_path: Path) -> None:
    path = tmp_path / "a"
    path.write_bytes(b"before")

    def parts() -> Iterator[bytes]:
        yield b"half"
        raise KeyboardInterrupt

    with pytest.raises(KeyboardInterrupt):
        write_parts(str(path), parts())

    assert path.read_bytes() == b"before"
    assert names(tmp_path) == ["a"]


def test_a_file_without_its_folder_is_unwritable(tmp_path: Path) -> None:
    path = str(tmp_path / "none" / "a")

    with pytest.raises(
        FileUnwritableError, match=r"cannot be written: No such file or directory\. Choose"
    ):
        write(path, b"")


@pytest.mark.parametrize(
    ("name", "message"), [("none/a", "Create it, or choose another path"), ("", "Specify a file")]
)
def test_check_writable_rejects_unwritable_paths(name: str, message: str, tmp_path: Path) -> None:
    with pytest.raises(FileUnwritableError, match=message):
        check_writable(os.path.join(tmp_path, name))  # noqa: PTH118 - a path as people type it


def test_check_writable_creates_no_file(tmp_path: Path) -> None:
    check_writable(str(tmp_path / "a"))

    assert names(tmp_path) == []


def test_make_folder_creates_parents_and_is_idempotent(tmp_path: Path) -> None:
    folder = tmp_path / "a" / "b"

    make_folder(str(folder))
    make_folder(str(folder))

    assert folder.is_dir()


def test_make_folder_fails_below_a_file(tmp_path: Path) -> None:
    (tmp_path / "a").write_bytes(b"")

    with pytest.raises(FileUnwritableError, match="Choose another path"):
        make_folder(str(tmp_path / "a" / "b"))
