"""Reads input documents into memory.

Directories are read recursively in path order, skipping hidden entries. Files with other suffixes
are skipped too, and reported if they look like manifests. Gzip data is decompressed, also from
standard input. Paths are strings, because importing `pathlib` costs 10 ms.
"""

import io
import os
import re
import stat
import zlib
from collections.abc import Iterator, Sequence
from typing import BinaryIO, Final

from msgspec.structs import replace

from springtide.base.escaping import replace_surrogates
from springtide.edge.files.errors import (
    FileEmptyError,
    FileError,
    FileMissingError,
    FilePermissionError,
    FileTooLargeError,
    FileUnreadableError,
)
from springtide.wire import yaml
from springtide.wire.origin import Origin
from springtide.wire.source import InputSource, to_utf8

SOURCE_BYTES_MAX: Final = 2 << 30
"""The limit on one regular file, whose size is known before it is read."""
STREAM_BYTES_MAX: Final = 1 << 30
"""The limit on all piped and decompressed data together, whose size is not."""
STDIN: Final = "-"
STDIN_NAME: Final = "standard input"
SUFFIXES: Final = (".json", ".yaml", ".yml", ".json.gz", ".yaml.gz", ".yml.gz")

_GZIP_MARK: Final = b"\x1f\x8b"
_CHUNK_BYTES: Final = 1 << 20
_HEAD_BYTES: Final = 4096
_NEVER_INPUT: Final = (".md", ".rst", ".sh", ".log", "logs.txt", ".bak", ".orig", ".disabled", "~")
_MANIFEST: Final = rb'(?m)^(?:(?:- )?apiVersion: |[\[{]\s*(?:\{\s*)?"(?:apiVersion|kind)":)'
_ARCHIVE: Final = rb"(?s)PK\x03\x04|\xfd7zXZ\x00|\x28\xb5\x2f\xfd|BZh\d1AY|.{256}\x00ustar"


def read(paths: Sequence[str], stdin: BinaryIO) -> list[InputSource]:
    """Read all paths; `-` is standard input. Raises `FileError`."""
    reader = _FileReader(stdin, explicit_paths=paths)
    return [
        replace(source, name=replace_surrogates(source.name))
        for path in paths
        for source in reader.read(path)
    ]


def read_one_document(path: str, stdin: BinaryIO) -> tuple[Origin, object]:
    """Return the origin and value of the only YAML document at a path.

    Raises `FileError` or `DocumentError`.
    """
    sources = read((path,), stdin)
    documents = [
        (Origin(source=source.name, document=document), document.value)
        for source in sources
        for document in yaml.load_documents(to_utf8(source.data), source.name)
    ]
    if len(documents) != 1:
        name, subject = (sources[0].name, "file") if len(sources) == 1 else (path, "directory")
        reason = f"the {subject} contains {len(documents)} documents; expected exactly one."
        raise Origin(source=name).error((), reason)
    return documents[0]


class _FileReader:
    """Reads the paths of one command within one budget of streamed bytes."""

    def __init__(self, stdin: BinaryIO, *, explicit_paths: Sequence[str]) -> None:
        self._explicit_paths = {os.path.realpath(path) for path in explicit_paths}
        self._stdin = stdin
        self._bytes_left = STREAM_BYTES_MAX

    def read(self, path: str) -> list[InputSource]:
        """Read one file, directory or standard input."""
        if path == STDIN:
            source = InputSource(STDIN_NAME, self._content(STDIN, STDIN_NAME))
            return [
                _require_content(source, "the input is empty; check the command that is piped in.")
            ]
        if not os.path.isdir(path):
            source = InputSource(path, self._content(path, path))
            return [_require_content(source, "the file is empty; check the command that wrote it.")]
        sources = list(self._walk(path, root=os.path.realpath(path)))
        if all(_is_blank(source) and not source.unread_reason for source in sources):
            suffixes = ", ".join(SUFFIXES)
            raise FileEmptyError(path, f"the directory has no input files; add some ({suffixes}).")
        return sources

    def _walk(self, folder: str, *, root: str) -> Iterator[InputSource]:
        try:
            with os.scandir(folder) as listing:
                entries = sorted(listing, key=lambda entry: entry.name)
        except OSError as error:
            raise _file_error(folder, error) from error
        for entry in entries:
            if entry.name.startswith("."):
                continue
            # Following directory symlinks could loop.
            if entry.is_dir(follow_symlinks=False):
                yield from self._walk(entry.path, root=root)
            elif entry.name.lower().endswith(SUFFIXES):
                yield InputSource(
                    entry.path, self._content(entry.path, entry.path), is_discovered=True
                )
            elif not self._is_explicit(entry.path) and (reason := _unread_reason(entry.path, root)):
                yield InputSource(entry.path, b"", is_discovered=True, unread_reason=reason)

    def _is_explicit(self, path: str) -> bool:
        return os.path.realpath(path) in self._explicit_paths

    def _content(self, path: str, name: str) -> bytes:
        try:
            data = self._drain(self._stdin, name) if path == STDIN else self._file(path)
            if data.startswith(_GZIP_MARK):
                data = self._decompress(data, name)
        except OSError as error:
            raise _file_error(name, error) from error
        except MemoryError:
            message = (
                "the input does not fit in memory. Raise the memory limit, or dump fewer kinds."
            )
            raise FileTooLargeError(name, message) from None
        if re.match(_ARCHIVE, data):
            message = (
                "archives and workbooks are not supported. Extract the file, or save it as text."
            )
            raise FileUnreadableError(name, message)
        return data

    def _file(self, path: str) -> bytes:
        with open(path, "rb") as file:
            status = os.fstat(file.fileno())
            if not stat.S_ISREG(status.st_mode):
                return self._drain(file, path)
            if status.st_size > SOURCE_BYTES_MAX:
                limit = f"{SOURCE_BYTES_MAX >> 30} GiB"
                raise FileTooLargeError(
                    path, f"the file is larger than {limit}; split it into several files."
                )
            return file.read()

    def _decompress(self, data: bytes, name: str) -> bytes:
        # Imported late to keep start-up fast.
        import gzip  # noqa: PLC0415

        try:
            with gzip.open(io.BytesIO(data)) as file:
                return self._drain(file, name)
        except (OSError, EOFError, zlib.error) as error:
            message = f"invalid gzip data: {error}. Compress the file again."
            raise FileUnreadableError(name, message) from error

    def _drain(self, stream: BinaryIO | io.BufferedIOBase, name: str) -> bytes:
        # In chunks, because read(n) reserves n bytes however few there are.
        with io.BytesIO() as buffer:
            while chunk := stream.read(_CHUNK_BYTES):
                self._bytes_left -= len(chunk)
                if self._bytes_left < 0:
                    message = (
                        f"piped and decompressed input exceeds {STREAM_BYTES_MAX >> 30} GiB. "
                        "Save it as uncompressed files."
                    )
                    raise FileTooLargeError(name, message)
                buffer.write(chunk)
            return buffer.getvalue()


def _unread_reason(path: str, root: str) -> str:
    """Return why an entry without a known suffix may hold objects, or an empty string."""
    remedy = "Name it on the command line, or move it out of the directory."
    if os.path.isdir(path):
        is_inside = os.path.commonpath([root, os.path.realpath(path)]) == root
        return "" if is_inside else f"links to directories are not followed. {remedy}"
    if path.lower().endswith(_NEVER_INPUT) or not os.path.isfile(path):
        return ""
    try:
        with open(path, "rb") as file:
            head = file.read(_HEAD_BYTES)
        if head.startswith(_GZIP_MARK):
            head = zlib.decompressobj(wbits=16 + zlib.MAX_WBITS).decompress(head, _HEAD_BYTES)
    except (OSError, zlib.error):
        return f"its content cannot be inspected. {remedy}"
    if re.search(_MANIFEST, to_utf8(head)):
        return f"it looks like a manifest, but its name does not end in .json or .yaml. {remedy}"
    return ""


def _is_blank(source: InputSource) -> bool:
    return not source.data or source.data.isspace()


def _require_content(source: InputSource, remedy: str) -> InputSource:
    if _is_blank(source):
        raise FileEmptyError(source.name, remedy)
    return source


def _file_error(name: str, error: OSError) -> FileError:
    match error:
        case FileNotFoundError() | NotADirectoryError():
            return FileMissingError(name, "no such file or directory; check the path.")
        case PermissionError():
            return FilePermissionError(name, "permission denied; make it readable.")
        case _:
            return FileUnreadableError(name, f"cannot be read: {error.strerror or error}.")
