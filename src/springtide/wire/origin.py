"""Source locations for error messages."""

import msgspec

from springtide.wire.errors import InvalidDocumentError
from springtide.wire.validation import FieldPath, format_path
from springtide.wire.yaml import LineMap, YamlDocument


class Origin(msgspec.Struct, frozen=True, kw_only=True):
    """The location of an object: its source, and its `path` from the document root.

    A YAML `document` gives line numbers. Those of a JSON document are computed on demand, and only
    after `with_json_lines`. `is_discovered` is as in `InputSource`. The items of a list that is
    read in parts are numbered from `first_item`.
    """

    source: str
    document: YamlDocument | LineMap | None = None
    path: FieldPath = ()
    is_discovered: bool = False
    json_lines: LineMap | None = None
    first_item: int = 0

    @property
    def label(self) -> str:
        """Return the source name, with the document's line if known."""
        if self.document is None:
            return self.source
        return f"{self.source}:{self.document.line}"

    @property
    def field_path(self) -> str:
        """Return the formatted path, empty for the document root."""
        return format_path(self.path)

    def item(self, index: int) -> Origin:
        """Return the origin of one item of a list."""
        path = (*self.path, "items", self.first_item + index)
        return msgspec.structs.replace(self, path=path, first_item=0)

    def with_json_lines(self) -> Origin:
        """Return an origin whose errors also have a line if the document is JSON."""
        return msgspec.structs.replace(self, document=self.document or self.json_lines)

    def error(self, path: FieldPath, reason: str) -> InvalidDocumentError:
        """Return an error for the field at this path within the object."""
        line = self.document.line_of(self.path + path) if self.document is not None else 0
        return InvalidDocumentError(self.source, line=line, field=format_path(path), reason=reason)
