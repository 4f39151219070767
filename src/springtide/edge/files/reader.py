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
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager, suppress
from functools import partial
from itertools import chain, islice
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
from springtide.wire.source import ChunkStream, InputSource, list_layout, to_utf8

SOURCE_BYTES_MAX: Final = 2 << 30
"""The limit on one regular file, whose size is known before it is read."""
STREAM_BYTES_MAX: Final = 1 << 30
"""The limit on all piped and decompressed data together, whose size is not."""
STDIN: Final = "-"
STDIN_NAME: Final = "standard input"
SUFFIXES: Final = (".json", ".yaml", ".yml", ".json.gz", ".yaml.gz", ".yml.gz")

_GZIP_MARK: Final = b"\x1f\x8b"
_CHUNK_BYTES: Final = 1 << 20
_EAGER_CHUNKS: Final = 8
"""A shorter source is always read at once."""
_HEAD_BYTES: Final = 4096
_NEVER_INPUT: Final = (".md", ".rst", ".sh", ".log", "logs.txt", ".bak", ".orig", ".disabled", "~")
_MANIFEST: Final = rb'(?m)^(?:(?:- )?apiVersion: |[\[{]\s*(?:\{\s*)?"(?:apiVersion|kind)":)'
_ARCHIVE: Final = rb"(?s)PK\x03\x04|\xfd7zXZ\x00|\x28\xb5\x2f\xfd|BZh\d1AY|.{256}\x00ustar"


def read(paths: Sequence[str], stdin: BinaryIO) -> list[InputSource]:
    """Read all paths; `-` is standard input. Raises `FileError`."""
    return _FileReader(paths, stdin).read_all()


def read_lazily(
    paths: Sequence[str], stdin: BinaryIO, on_read: Callable[[int], None] = lambda _: None
) -> list[InputSource]:
    """Like `read`, but leave most of a long List in its source's `rest`, which may raise too.

    `on_read` gets the number of bytes that have been read so far.
    """
    return _FileReader(paths, stdin, is_lazy=_is_list, on_read=on_read).read_all()


def read_file(path: str, stdin: BinaryIO, *, is_lazy: bool = False) -> InputSource:
    """Read one file, or standard input. Raises `FileError`.

    With `is_lazy`, most of a long file is left in the source's `rest`, which may raise too.
    """
    if path != STDIN and os.path.isdir(path):
        raise FileUnreadableError(path, "this is a directory; pass a file.")
    (source,) = _FileReader((path,), stdin, is_lazy=lambda _: is_lazy).read_all()
    return source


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


def find_input(file: str, paths: Sequence[str], stdin: BinaryIO) -> str | None:
    """Return the name under which `read` takes this file from the paths, if it does.

    Raises `FileError`.
    """
    if not os.path.isfile(file):
        return None
    for path in paths:
        names = [path]
        if path != STDIN and os.path.isdir(path):
            names = [entry.path for entry in _entries(path) if _has_input_suffix(entry)]
        for name in names:
            # A missing input is reported when it is read.
            with suppress(OSError):
                status = os.fstat(stdin.fileno()) if name == STDIN else os.stat(name)
                if os.path.samestat(status, os.stat(file)):
                    return STDIN_NAME if name == STDIN else name
    return None


class _FileReader:
    """Reads the paths of one command within one budget of streamed bytes.

    `is_lazy` says by the start of a long source whether the rest is left for the caller to read.
    """

    def __init__(
        self,
        paths: Sequence[str],
        stdin: BinaryIO,
        *,
        is_lazy: Callable[[bytes], bool] = lambda _: False,
        on_read: Callable[[int], None] = lambda _: None,
    ) -> None:
        self._paths = paths
        self._explicit_paths = {os.path.realpath(path) for path in paths}
        self._stdin = stdin
        self._is_lazy = is_lazy
        self._on_read = on_read
        self._bytes_read = 0
        self._bytes_left = STREAM_BYTES_MAX

    def read_all(self) -> list[InputSource]:
        return [
            replace(source, name=replace_surrogates(source.name))
            for path in self._paths
            for source in self._read(path)
        ]

    def _read(self, path: str) -> list[InputSource]:
        """Read one file, directory or standard input."""
        if path == STDIN:
            source = self._source(STDIN, STDIN_NAME)
            return [
                _require_content(source, "the input is empty; check the command that is piped in.")
            ]
        if not os.path.isdir(path):
            source = self._source(path, path)
            return [_require_content(source, "the file is empty; check the command that wrote it.")]
        sources = list(self._walk(path, root=os.path.realpath(path)))
        if all(_is_blank(source) and not source.unread_reason for source in sources):
            suffixes = ", ".join(SUFFIXES)
            raise FileEmptyError(path, f"the directory has no input files; add some ({suffixes}).")
        return sources

    def _walk(self, folder: str, *, root: str) -> Iterator[InputSource]:
        for entry in _entries(folder):
            if _has_input_suffix(entry):
                yield self._source(entry.path, entry.path, is_discovered=True)
            elif not self._is_explicit(entry.path) and (reason := _unread_reason(entry.path, root)):
                yield InputSource(entry.path, b"", is_discovered=True, unread_reason=reason)

    def _is_explicit(self, path: str) -> bool:
        return os.path.realpath(path) in self._explicit_paths

    def _source(self, path: str, name: str, *, is_discovered: bool = False) -> InputSource:
        chunks = self._chunks(path, name)
        # A buffer grows in place, where joining the chunks would need twice the memory.
        with _reading(name), io.BytesIO() as buffer:
            buffer.writelines(islice(chunks, _EAGER_CHUNKS))
            start = buffer.getvalue()
            if re.match(_ARCHIVE, start):
                message = "archives and workbooks are not supported. Extract the file, or save it as text."
                raise FileUnreadableError(name, message)
            is_long = len(start) >= _EAGER_CHUNKS * _CHUNK_BYTES
            # A second reader of standard input would get the rest of the first.
            if is_long and self._paths.count(STDIN) <= 1 and self._is_lazy(start):
                return InputSource(name, start, is_discovered=is_discovered, rest=chunks)
            buffer.writelines(chunks)
            return InputSource(name, buffer.getvalue(), is_discovered=is_discovered)

    def _chunks(self, path: str, name: str) -> Iterator[bytes]:
        """Yield the decompressed content."""
        with _reading(name):
            chunks = self._drain(self._stdin, name) if path == STDIN else self._file(path)
            first = next(chunks, b"")
            if first.startswith(_GZIP_MARK):
                chunks, first = self._decompress(chain([first], chunks), name), b""
            for chunk in filter(None, chain([first], chunks)):
                self._bytes_read += len(chunk)
                self._on_read(self._bytes_read)
                yield chunk

    def _file(self, path: str) -> Iterator[bytes]:
        with open(path, "rb") as file:
            status = os.fstat(file.fileno())
            if not stat.S_ISREG(status.st_mode):
                yield from self._drain(file, path)
            elif status.st_size <= SOURCE_BYTES_MAX:
                yield from iter(partial(file.read, _CHUNK_BYTES), b"")
            else:
                limit = f"{SOURCE_BYTES_MAX >> 30} GiB"
                raise FileTooLargeError(
                    path, f"the file is larger than {limit}; split it into several files."
                )

    def _decompress(self, chunks: Iterator[bytes], name: str) -> Iterator[bytes]:
        # Imported late to keep start-up fast.
        import gzip  # noqa: PLC0415

        try:
            with gzip.open(io.BufferedReader(ChunkStream(chunks))) as file:
                yield from self._drain(file, name)
        except (gzip.BadGzipFile, EOFError, zlib.error) as error:
            message = f"invalid gzip data: {error}. Compress the file again."
            raise FileUnreadableError(name, message) from error

    def _drain(self, stream: BinaryIO | io.BufferedIOBase, name: str) -> Iterator[bytes]:
        while chunk := stream.read(_CHUNK_BYTES):
            self._bytes_left -= len(chunk)
            if self._bytes_left < 0:
                message = (
                    f"piped and decompressed input exceeds {STREAM_BYTES_MAX >> 30} GiB. "
                    "Save it as uncompressed files."
                )
                raise FileTooLargeError(name, message)
            yield chunk


def _entries(folder: str) -> Iterator[os.DirEntry[str]]:
    """Yield what a directory and its subdirectories hold, in path order."""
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
            yield from _entries(entry.path)
        else:
            yield entry


def _has_input_suffix(entry: os.DirEntry[str]) -> bool:
    return entry.name.lower().endswith(SUFFIXES)


@contextmanager
def _reading(name: str) -> Iterator[None]:
    """Turn the errors of reading a source into `FileError`."""
    try:
        yield
    except OSError as error:
        raise _file_error(name, error) from error
    except MemoryError:
        message = "the input does not fit in memory. Raise the memory limit, or dump fewer kinds."
        raise FileTooLargeError(name, message) from None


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
    except OSError, zlib.error:
        return f"its content cannot be inspected. {remedy}"
    if re.search(_MANIFEST, to_utf8(head)):
        return f"it looks like a manifest, but its name does not end in .json or .yaml. {remedy}"
    return ""


def _is_list(start: bytes) -> bool:
    return list_layout(start) is not None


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
