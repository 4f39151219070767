"""Reads files, directories and standard input, and writes files atomically."""

from springtide.edge.files.errors import (
    FileEmptyError,
    FileError,
    FileMissingError,
    FileTooLargeError,
    FileUnreadableError,
    FileUnwritableError,
)
from springtide.edge.files.reader import (
    SOURCE_BYTES_MAX,
    find_input,
    read,
    read_file,
    read_lazily,
    read_one_document,
)
from springtide.edge.files.writer import check_writable, make_folder, write, write_parts

__all__ = [
    "SOURCE_BYTES_MAX",
    "FileEmptyError",
    "FileError",
    "FileMissingError",
    "FileTooLargeError",
    "FileUnreadableError",
    "FileUnwritableError",
    "check_writable",
    "find_input",
    "make_folder",
    "read",
    "read_file",
    "read_lazily",
    "read_one_document",
    "write",
    "write_parts",
]
