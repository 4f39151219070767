"""Holds objects as the text of one `List`, which takes a tenth of the memory of plain data."""

import io
from collections.abc import Iterator
from typing import Final

import msgspec

from springtide.wire.snapshot.objects import Object

_BEGIN: Final = b'{"apiVersion":"v1","kind":"List","items":[\n'
_BETWEEN: Final = b",\n"
_END: Final = b"\n]}\n"


class ObjectList:
    """A `List` with one object per line. Each iteration decodes the objects again, one at a time."""

    def __init__(self, *, sorts_keys: bool) -> None:
        self._encoder = msgspec.json.Encoder(order="deterministic" if sorts_keys else None)
        self._buffer = io.BytesIO()
        self._buffer.write(_BEGIN)
        self._extents: list[slice] = []

    def __len__(self) -> int:
        return len(self._extents)

    def __iter__(self) -> Iterator[Object]:
        data = self.to_bytes()
        for extent in self._extents:
            yield msgspec.json.decode(data[extent])

    def add(self, value: Object) -> None:
        if self._extents:
            self._buffer.write(_BETWEEN)
        start = self._buffer.tell()
        self._buffer.write(self._encoder.encode(value))
        self._extents.append(slice(start, self._buffer.tell()))

    def to_bytes(self) -> bytes:
        """Return the document, which is copied only if the list changes while it is in use."""
        self._buffer.write(_END)
        # The next object overwrites the end.
        self._buffer.seek(-len(_END), io.SEEK_CUR)
        return self._buffer.getvalue()
