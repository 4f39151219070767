"""The CEL syntax tree, and a minimal protobuf codec for the `cel.expr` schema.

Importing a protobuf package would take longer than decoding these few messages by hand. Unused
fields are preserved in `rest`.
"""

from collections.abc import Iterator
from typing import Final

import msgspec

_VARINT: Final = 0
_FIXED64: Final = 1
_DELIMITED: Final = 2
_FIXED32: Final = 5
_FIXED_SIZES: Final = {_FIXED64: 8, _FIXED32: 4}

_LOW_BITS: Final = 0x7F
_MORE: Final = 0x80
_INTEGER_CONSTANT: Final = 3
_STRING_CONSTANT: Final = 6
_BYTES_CONSTANT: Final = 7
_UINT64_MODULUS: Final = 2**64


class Constant(msgspec.Struct, frozen=True):
    """A literal; `body` is its serialized form."""

    id: int
    body: bytes

    @property
    def text(self) -> str | None:
        """Return the text of a string literal, None for any other literal."""
        for number, _, value in decode_fields(self.body):
            if number == _STRING_CONSTANT and isinstance(value, bytes):
                return value.decode()
        return None


class Name(msgspec.Struct, frozen=True):
    """A variable."""

    id: int
    name: str


class Select(msgspec.Struct, frozen=True, kw_only=True):
    """`operand.field`, or `has(operand.field)` if it is a test."""

    id: int
    operand: Node
    field: str
    is_test: bool = False


class Call(msgspec.Struct, frozen=True, kw_only=True):
    """A function or operator call; `target` is the receiver of a method."""

    id: int
    function: str
    arguments: tuple[Node, ...] = ()
    target: Node | None = None


class ListLiteral(msgspec.Struct, frozen=True, kw_only=True):
    id: int
    elements: tuple[Node, ...] = ()
    rest: bytes = b""


class MapEntry(msgspec.Struct, frozen=True, kw_only=True):
    """One `key: value` of a map; a message's field has no key."""

    value: Node
    key: Node | None = None
    rest: bytes = b""


class MapLiteral(msgspec.Struct, frozen=True, kw_only=True):
    """`{a: b}`, or a message if `rest` names one."""

    id: int
    entries: tuple[MapEntry, ...] = ()
    rest: bytes = b""


class Comprehension(msgspec.Struct, frozen=True, kw_only=True):
    """A fold over a range: the expansion of a macro such as `exists` or `cel.bind`."""

    id: int
    variables: tuple[str, ...]
    accumulator: str
    iter_range: Node
    start: Node
    condition: Node
    step: Node
    result: Node
    rest: bytes = b""


Node = Constant | Name | Select | Call | ListLiteral | MapLiteral | Comprehension


def children(node: Node) -> tuple[Node, ...]:
    match node:
        case Constant() | Name():
            return ()
        case Select():
            return (node.operand,)
        case Call():
            return node.arguments if node.target is None else (node.target, *node.arguments)
        case ListLiteral():
            return node.elements
        case MapLiteral():
            keys = (entry.key for entry in node.entries if entry.key is not None)
            return (*keys, *(entry.value for entry in node.entries))
        case Comprehension():
            return (node.iter_range, node.start, node.condition, node.step, node.result)


def walk(node: Node) -> Iterator[Node]:
    """Yield this node and its descendants."""
    yield node
    for child in children(node):
        yield from walk(child)


def decode_fields(data: bytes) -> Iterator[tuple[int, int, int | bytes]]:
    """Yield the number, wire type and value of each field of a message."""
    position = 0
    while position < len(data):
        tag, position = _decode_varint(data, position)
        number, wire = tag >> 3, tag & 7
        if wire == _VARINT:
            value, position = _decode_varint(data, position)
            yield number, wire, value
            continue
        size = _FIXED_SIZES.get(wire)
        if size is None:
            size, position = _decode_varint(data, position)
        yield number, wire, data[position : position + size]
        position += size


def encode_field(number: int, value: int | str | bytes) -> bytes:
    if isinstance(value, int):
        return _encode_varint(number << 3 | _VARINT) + _encode_varint(value)
    body = value.encode() if isinstance(value, str) else value
    return _encode_varint(number << 3 | _DELIMITED) + _encode_varint(len(body)) + body


def _decode_varint(data: bytes, position: int) -> tuple[int, int]:
    value = shift = 0
    while True:
        byte = data[position]
        position += 1
        value |= (byte & _LOW_BITS) << shift
        if byte <= _LOW_BITS:
            return value, position
        shift += 7


def _encode_varint(value: int) -> bytes:
    encoded = bytearray()
    while value > _LOW_BITS:
        encoded.append(value & _LOW_BITS | _MORE)
        value >>= 7
    encoded.append(value)
    return bytes(encoded)


TRUE: Final = encode_field(2, 1)


def text(value: str) -> bytes:
    """Return the body of a string literal."""
    return encode_field(_STRING_CONSTANT, value)


def integer(value: int) -> bytes:
    """Return the body of an int64 literal."""
    return encode_field(_INTEGER_CONSTANT, value % _UINT64_MODULUS)


def data(value: bytes) -> bytes:
    """Return the body of a bytes literal."""
    return encode_field(_BYTES_CONSTANT, value)
