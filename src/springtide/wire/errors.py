"""Errors raised when decoding documents."""

from springtide.base.errors import SpringtideError


class DocumentError(SpringtideError):
    """A document cannot be used; the message gives the location and the remedy."""


class MalformedDocumentError(DocumentError):
    """A document has a syntax error."""

    def __init__(self, source: str, *, line: int, reason: str, remedy: str) -> None:
        super().__init__(f"{source}, line {line}: {reason} {remedy}")
        self.source = source
        self.line = line
        self.reason = reason
        self.remedy = remedy


class InvalidDocumentError(DocumentError):
    """A document parses, but has an invalid or unknown field."""

    def __init__(self, source: str, *, line: int, field: str, reason: str) -> None:
        where = f"{source}, line {line}" if line else source
        super().__init__(f"{where}: {field}: {reason}" if field else f"{where}: {reason}")
        self.source = source
        self.line = line
        self.field = field
        self.reason = reason


class MalformedObjectError(DocumentError):
    """One API object is invalid; callers can skip it and use the others.

    `field` is the field path, empty for the whole object.
    """

    def __init__(self, field: str, reason: str) -> None:
        super().__init__(f"{field}: {reason}" if field else reason)
        self.field = field
        self.reason = reason

    def within(self, path: str) -> MalformedObjectError:
        """Return the error with `path` prepended to its field."""
        dot = "." if self.field and not self.field.startswith("[") else ""
        joined = f"{path}{dot}{self.field}"
        return MalformedObjectError(joined, self.reason)
