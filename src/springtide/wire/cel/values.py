"""Encodes quantities and versions as tagged bytes, since the CEL library takes no custom types.

Equal values have equal bytes, so the built-in `in` works on them.

Versions omit build metadata. A whole quantity that Kubernetes does not treat as an integer
(`1000m`) ends with `MARK`, which comparisons ignore. Tags are invalid UTF-8, so conversion to a
string fails.
"""

from functools import lru_cache
from typing import TYPE_CHECKING, Final

from springtide.base import quantity as quantities
from springtide.base.quantity import NANO, Quantity
from springtide.model.resource_slices import AttributeValue, VersionAttribute
from springtide.wire.cel import semver

if TYPE_CHECKING:
    from semver import Version

MARK: Final = b"~"
CACHE_ENTRIES: Final = 4096

_QUANTITY: Final = b"\xffq"
_VERSION: Final = b"\xffv"
_TAG_LENGTH: Final = 2
_NAMES: Final = {_QUANTITY: "kubernetes.Quantity", _VERSION: "kubernetes.Semver"}

type CelValue = bool | int | str | bytes | list[CelValue]


def encode_attribute(value: AttributeValue) -> CelValue:
    """Encode an attribute value, or raise ValueError."""
    if isinstance(value, tuple):
        return [encode_attribute(item) for item in value]
    if isinstance(value, VersionAttribute):
        return encode_version(value.text)
    return encode_string(value) if isinstance(value, str) else value


def encode_string(text: str) -> str:
    """Validate a string, or raise ValueError; the library would truncate it at NUL."""
    if "\0" in text:
        raise ValueError("strings with a NUL character are not supported")
    if not text.isascii():
        text.encode()
    return text


@lru_cache(maxsize=CACHE_ENTRIES)
def encode_quantity(value: Quantity) -> bytes:
    is_plain = value.nano % NANO or value.as_int64() is not None
    return _QUANTITY + str(value.nano).encode() + (b"" if is_plain else MARK)


@lru_cache(maxsize=CACHE_ENTRIES)
def encode_version(text: str, is_lenient: bool = False) -> bytes:  # noqa: FBT001, FBT002
    """Parse and encode a version, or raise ValueError."""
    return _VERSION + str(semver.parse(text, is_lenient=is_lenient)).encode()


def quantity(text: str) -> bytes:
    try:
        return encode_quantity(quantities.parse(text))
    except quantities.MalformedQuantityError as error:
        raise ValueError(error.reason) from error


def is_quantity(text: str) -> bool:
    try:
        quantities.parse(text)
    except quantities.MalformedQuantityError:
        return False
    return True


def is_version(text: str, is_lenient: bool = False) -> bool:  # noqa: FBT001, FBT002
    try:
        semver.parse(text, is_lenient=is_lenient)
    except ValueError:
        return False
    return True


def compare(left: bytes, right: bytes) -> int:
    """Return -1, 0 or 1 for two quantities or two versions."""
    if _tag(left) != _tag(right) or _tag(left) not in _NAMES:
        raise _mismatch("compareTo", left, right)
    if _tag(left) == _VERSION:
        return _version(left).compare(_version(right))
    difference = _nano(left) - _nano(right)
    return (difference > 0) - (difference < 0)


def is_greater(left: bytes, right: bytes) -> bool:
    return compare(left, right) > 0


def is_less(left: bytes, right: bytes) -> bool:
    return compare(left, right) < 0


def sign(value: bytes) -> int:
    nano = _nano(value)
    return (nano > 0) - (nano < 0)


def add(left: bytes, right: bytes | int) -> bytes:
    return encode_quantity(_quantity(left).add(_quantity(right)))


def subtract(left: bytes, right: bytes | int) -> bytes:
    return encode_quantity(_quantity(left).subtract(_quantity(right)))


def is_integer(value: bytes) -> bool:
    """Return whether a quantity is an int64 in both value and notation."""
    decoded = _quantity(value)
    return decoded.nano % NANO == 0 and decoded.as_int64() is not None


def as_integer(value: bytes) -> int:
    if not is_integer(value):
        raise ValueError("cannot convert value to integer")
    return _nano(value) // NANO


def as_float(value: bytes) -> float:
    nano = _nano(value)
    try:
        return nano / NANO
    except OverflowError:
        return float("inf") if nano > 0 else float("-inf")


def major(value: bytes) -> int:
    return _version(value).major


def minor(value: bytes) -> int:
    return _version(value).minor


def patch(value: bytes) -> int:
    return _version(value).patch


def _tag(value: bytes) -> bytes:
    return bytes(value[:_TAG_LENGTH])


def _nano(value: bytes) -> int:
    if _tag(value) != _QUANTITY:
        raise _mismatch("quantity function", value)
    return int(value[_TAG_LENGTH:].rstrip(MARK))


def _quantity(value: bytes | int) -> Quantity:
    if isinstance(value, int):
        return quantities.from_int(value)
    nano = _nano(value)
    is_plain = nano % NANO == 0 and not value.endswith(MARK)
    return Quantity(nano=nano, scale=0 if is_plain else None)


def _version(value: bytes) -> Version:
    if _tag(value) != _VERSION:
        raise _mismatch("version function", value)
    return semver.parse(value[_TAG_LENGTH:].decode())


def _mismatch(function: str, *values: bytes) -> TypeError:
    names = ", ".join(_NAMES.get(_tag(value), "bytes") for value in values)
    return TypeError(f"no such overload: {function}({names})")
