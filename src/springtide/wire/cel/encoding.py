"""Encodes numbers and versions so that byte order equals their order.

The library compares bytes many times faster than it calls Python, and version 0.1.3 leaks about
100 bytes in each such call.
"""

from typing import Final

from springtide.wire.cel.semver import SemanticVersion

_NEGATIVE: Final = b"0"
_POSITIVE: Final = b"1"
_SIGN_LENGTH: Final = 1
_LENGTH_DIGITS: Final = 5
_COMPLEMENT: Final = bytes.maketrans(b"0123456789", b"9876543210")

_PART_DIGITS: Final = 20
_RELEASE: Final = b"2"
# Sorts below every identifier character, so that `a` precedes `ab`.
_END: Final = b" "


def encode_number(number: int) -> bytes:
    """Encode sign, digit count and digits; negative numbers are complemented."""
    digits = str(abs(number)).encode()
    encoded = str(len(digits)).zfill(_LENGTH_DIGITS).encode() + digits
    return _POSITIVE + encoded if number >= 0 else _NEGATIVE + encoded.translate(_COMPLEMENT)


def decode_number(encoded: bytes) -> int:
    digits = bytes(encoded[_SIGN_LENGTH + _LENGTH_DIGITS :])
    is_negative = encoded[:_SIGN_LENGTH] == _NEGATIVE
    return -int(digits.translate(_COMPLEMENT)) if is_negative else int(digits)


def encode_semver(version: SemanticVersion) -> bytes:
    """Encode a version so that a release sorts above its pre-releases."""
    numbers = "".join(str(part).zfill(_PART_DIGITS) for part in version.numbers).encode()
    return numbers + (b"".join(map(_identifier, version.pre)) or _RELEASE)


def decode_version_part(encoded: bytes, index: int) -> int:
    """Decode the major (0), minor (1) or patch (2) number."""
    return int(encoded[index * _PART_DIGITS : (index + 1) * _PART_DIGITS])


def _identifier(identifier: int | str) -> bytes:
    if isinstance(identifier, str):
        return b"1" + identifier.encode() + _END
    return b"0" + str(identifier).zfill(_PART_DIGITS).encode() + _END
