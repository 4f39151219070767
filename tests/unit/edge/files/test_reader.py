"""Input files, folders and standard input."""

import gzip
import io
from pathlib import Path

import pytest

from springtide.edge.files import (
    FileEmptyError,
    FileMissingError,
    FileUnreadableError,
    read,
    read_one_document,
)
from springtide.wire.errors import InvalidDocumentError
from springtide.wire.source import InputSource

EMPTY_STDIN = io.BytesIO()


def test_a_file_is_named_as_it_was_given(tmp_path: Path) -> None:
    path = tmp_path / "a.json"
    path.write_bytes(b"{}")

    assert read([str(path)], EMPTY_STDIN) == [InputSource(str(path), b"{}")]


def test_a_file_may_have_any_name(tmp_path: Path) -> None:
    path = tmp_path / "dump"
    path.write_bytes(b"{}")

    assert [source.data for source in read([str(path)], EMPTY_STDIN)] == [b"{}"]


def test_gzipped_files_are_decompressed(tmp_path: Path) -> None:
    path = tmp_path / "a.json.gz"
    path.write_bytes(gzip.compress(b"{}"))

    assert [source.data for source in read([str(path)], EMPTY_STDIN)] == [b"{}"]


def test_folder_is_read_recursively_in_order(tmp_path: Path) -> None:
    for name in ("b.yaml", "a/z.yml", "a/c.json", "a/d.json.gz", "notes.txt", ".hidden/x.yaml"):
        path = tmp_path / name
        path.parent.mkdir(exist_ok=True)
        path.write_bytes(name.encode())
    (tmp_path / "empty.yaml").write_bytes(b"\n")

    sources = read([str(tmp_path)], EMPTY_STDIN)

    assert [source.data for source in sources] == [
        b"a/c.json",
        b"a/d.json.gz",
        b"a/z.yml",
        b"b.yaml",
        b"\n",
    ]


def test_symlink_loop_is_read_once(tmp_path: Path) -> None:
    (tmp_path / "a.yaml").write_bytes(b"a")
    (tmp_path / "loop").symlink_to(tmp_path, target_is_directory=True)

    assert len(read([str(tmp_path)], EMPTY_STDIN)) == 1


def test_dash_reads_plain_or_gzipped_standard_input() -> None:
    plain = read(["-"], io.BytesIO(b"{}"))
    gzipped = read(["-"], io.BytesIO(gzip.compress(b"{}")))

    assert plain == gzipped == [InputSource("standard input", b"{}")]


def test_sources_keep_the_argument_order(tmp_path: Path) -> None:
    (tmp_path / "a.json").write_bytes(b"a")

    sources = read(["-", str(tmp_path / "a.json")], io.BytesIO(b"first"))

    assert [source.data for source in sources] == [b"first", b"a"]


def test_missing_file_raises(tmp_path: Path) -> None:
    with pytest.raises(FileMissingError, match="no such file or directory; check the path"):
        read([str(tmp_path / "nope.json")], EMPTY_STDIN)


@pytest.mark.parametrize("data", [b"", b" \n"])
def test_empty_standard_input_raises(data: bytes) -> None:
    with pytest.raises(FileEmptyError, match="standard input: the input is empty"):
        read(["-"], io.BytesIO(data))


def test_empty_file_raises(tmp_path: Path) -> None:
    path = tmp_path / "a.json"
    path.touch()

    with pytest.raises(FileEmptyError, match="the file is empty"):
        read([str(path)], EMPTY_STDIN)


def test_folder_without_documents_raises(tmp_path: Path) -> None:
    (tmp_path / "notes.txt").write_bytes(b"x")

    with pytest.raises(FileEmptyError, match="the directory has no input files"):
        read([str(tmp_path)], EMPTY_STDIN)


def test_truncated_gzip_file_raises(tmp_path: Path) -> None:
    path = tmp_path / "a.json.gz"
    path.write_bytes(gzip.compress(b"{}" * 1000)[:-10])

    with pytest.raises(FileUnreadableError, match="invalid gzip data"):
        read([str(path)], EMPTY_STDIN)


@pytest.mark.parametrize("encoding", ["utf-8", "utf-16"])
def test_one_document_is_returned_with_its_line(encoding: str) -> None:
    origin, value = read_one_document("-", io.BytesIO("# comment\nsize: 1\n".encode(encoding)))

    assert (origin.label, value) == ("standard input:2", {"size": 1})


@pytest.mark.parametrize(
    ("texts", "message"),
    [
        (["# comment\n"], "the file contains 0 documents"),
        (["a: 1\n---\nb: 2\n"], "the file contains 2 documents"),
        (["a: 1\n", "b: 2\n"], "the directory contains 2 documents"),
    ],
)
def test_other_numbers_of_documents_are_rejected(
    tmp_path: Path, texts: list[str], message: str
) -> None:
    for index, text in enumerate(texts):
        (tmp_path / f"{index}.yaml").write_text(text)

    with pytest.raises(InvalidDocumentError, match=message):
        read_one_document(str(tmp_path), EMPTY_STDIN)
