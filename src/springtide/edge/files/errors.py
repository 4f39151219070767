"""File errors, grouped by what the caller can do."""

from springtide.base.errors import SpringtideError


class FileError(SpringtideError):
    """A file cannot be read or written; `name` is the path as the user gave it."""

    def __init__(self, name: str, message: str) -> None:
        super().__init__(f"{name}: {message}")
        self.name = name


class FileMissingError(FileError):
    """The path does not exist."""


class FilePermissionError(FileError):
    """Permission to read the file is denied."""


class FileUnreadableError(FileError):
    """The file cannot be read or decompressed."""


class FileEmptyError(FileError):
    """The input is empty."""


class FileTooLargeError(FileError):
    """The input exceeds a size limit or the available memory."""


class FileUnwritableError(FileError):
    """The file cannot be written."""
