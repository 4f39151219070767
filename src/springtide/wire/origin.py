"""Where a value came from, so that a complaint about it can say so."""

import msgspec

from springtide.wire.errors import InvalidDocumentError
from springtide.wire.validation import FieldPath, format_path
from springtide.wire.yaml import LineMap, YamlDocument


class Origin(msgspec.Struct, frozen=True, kw_only=True):
    """One object inside a source; `path` leads to it from the document's root.

    Only YAML documents know their lines: JSON is written by programs. `is_discovered` is as
    in `Source`.
    """

    source: str
    document: YamlDocument | LineMap | None = None
    path: FieldPath = ()
    is_discovered: bool = False

    @property
    def label(self) -> str:
        """Return the source, with the line of the document where one source has several."""
        if self.document is None:
            return self.source
        return f"{self.source}:{self.document.line}"

    @property
    def place(self) -> str:
        """Return where inside its document the object stands, empty for the document itself."""
        return format_path(self.path)

    def item(self, index: int) -> "Origin":
        """Return the origin of one item of a list."""
        return msgspec.structs.replace(self, path=(*self.path, "items", index))

    def fault(self, path: FieldPath, reason: str) -> InvalidDocumentError:
        """Return the fault of the field at this path inside the object."""
        line = self.document.line_of(self.path + path) if self.document is not None else 0
        return InvalidDocumentError(self.source, line=line, field=format_path(path), reason=reason)
