"""Exact Kubernetes quantities: `500m`, `16Gi`, `1e3`.

A quantity is an integer number of nano units plus its format. Parsing, rounding and arithmetic
match resource.Quantity of Kubernetes 1.37, with three intentional differences: `value` and `milli`
saturate at 64 bits instead of wrapping, they round negative fractions correctly, and excessive
exponents are rejected.

Equality and hashing use all fields, because `as_int64` depends on the notation. Use `compare` or
`nano` to compare values.
"""

import re
from enum import StrEnum
from functools import lru_cache
from typing import Final

from msgspec import Struct

from springtide.base.errors import SpringtideError
from springtide.base.patterns import lazy_pattern

NANO: Final = 10**9
MILLI: Final = 10**3
INT64_MAX: Final = 2**63 - 1
INT64_MIN: Final = -(2**63)
EXPONENT_MAX: Final = 1024
TEXT_LENGTH_MAX: Final = 2048
PARSE_CACHE_ENTRIES: Final = 65536

_DECIMAL_DIGITS_MAX: Final = 18
_BINARY_DIGITS_MAX: Final = 14
_NANO_SCALE: Final = -9

_FORMAT_ERROR: Final = (
    "quantities must match the regular expression '^([+-]?[0-9.]+)([eEinumkKMGTP]*[-+]?[0-9]*)$'"
)
_SUFFIX_ERROR: Final = "unable to parse quantity's suffix"
_NUMBER_ERROR: Final = "unable to parse numeric part of quantity"


class QuantityFormat(StrEnum):
    """The notation of a quantity, which is preserved when it is formatted."""

    DECIMAL_SI = "DecimalSI"
    BINARY_SI = "BinarySI"
    DECIMAL_EXPONENT = "DecimalExponent"


class MalformedQuantityError(SpringtideError):
    """A string is not a valid quantity; `reason` matches the Kubernetes message."""

    def __init__(self, text: str, reason: str) -> None:
        shown = text if len(text) <= _SHOWN_LENGTH_MAX else text[:_SHOWN_LENGTH_MAX] + "…"
        super().__init__(f'Quantity "{shown}" is malformed: {reason}.')
        self.text = text
        self.reason = reason


_SHOWN_LENGTH_MAX: Final = 80


class Quantity(Struct, frozen=True, kw_only=True, gc=False):
    """A number of nano units with its format.

    `scale` is the exponent of Kubernetes' int64 representation, or None where Kubernetes falls back
    to arbitrary precision. It affects only `as_int64` and the scale of sums.
    """

    nano: int
    format: QuantityFormat = QuantityFormat.DECIMAL_SI
    scale: int | None = 0

    def value(self) -> int:
        """Return whole units, rounded away from zero and clamped to int64."""
        return _clamp_int64(_divided_away_from_zero(self.nano, NANO))

    def milli(self) -> int:
        """Return milli-units, rounded away from zero and clamped to int64."""
        return _clamp_int64(_divided_away_from_zero(self.nano, NANO // MILLI))

    def whole(self) -> int | None:
        """Return the value if it is an integer of 64 bits, in whichever notation."""
        units, rest = divmod(self.nano, NANO)
        return None if rest or abs(units) > INT64_MAX else units

    def as_int64(self) -> int | None:
        """Return the result of Kubernetes' AsInt64, which is None even for `1000m`."""
        if self.scale is None or self.scale < 0:
            return None
        units = self.nano // NANO
        return units if INT64_MIN <= units <= INT64_MAX else None

    def canonical(self) -> str:
        """Return the canonical Kubernetes string for this value and format."""
        if self.nano == 0:
            return "0"
        if self.format is QuantityFormat.BINARY_SI and _prints_binary(self.nano):
            return _binary_text(self.nano // NANO)
        return _decimal_text(
            self.nano, with_exponent=self.format is QuantityFormat.DECIMAL_EXPONENT
        )

    def __str__(self) -> str:
        return self.canonical()

    def add(self, other: Quantity) -> Quantity:
        """Return the exact sum, in this quantity's format unless this one is zero."""
        return Quantity(
            nano=self.nano + other.nano,
            format=self.format if self.nano else other.format,
            scale=_scale_of_sum(self, other, nano=other.nano),
        )

    def subtract(self, other: Quantity) -> Quantity:
        """Return the exact difference, in this quantity's format unless this one is zero."""
        return Quantity(
            nano=self.nano - other.nano,
            format=self.format if self.nano else other.format,
            scale=_scale_of_sum(self, other, nano=-other.nano),
        )


ZERO: Final = Quantity(nano=0)


def compare(left: Quantity, right: Quantity) -> int:
    """Compare by value, ignoring formats, and return -1, 0 or 1."""
    return (left.nano > right.nano) - (left.nano < right.nano)


def from_int(value: int) -> Quantity:
    """Return a quantity of whole units in DecimalSI format."""
    fits = INT64_MIN <= value <= INT64_MAX
    return Quantity(nano=value * NANO, scale=0 if fits else None)


def from_json(value: str | float | None) -> Quantity:
    """Parse a decoded JSON value; null is zero and strings are trimmed.

    A float has lost its notation. Use `from_json_text` where the format matters.
    """
    if value is None:
        return ZERO
    if isinstance(value, bool):
        raise MalformedQuantityError(str(value).lower(), _FORMAT_ERROR)
    if isinstance(value, str):
        return parse(value.strip())
    if isinstance(value, int) and value.bit_length() > TEXT_LENGTH_MAX:
        raise MalformedQuantityError(hex(value), _too_long())
    return parse(repr(value))


def from_json_text(text: str) -> Quantity:
    """Parse raw JSON: `null`, `"16Gi"` or a bare number."""
    if text == "null":
        return ZERO
    quoted = len(text) > 1 and text[0] == text[-1] == '"'
    return parse((text[1:-1] if quoted else text).strip())


@lru_cache(maxsize=PARSE_CACHE_ENTRIES)
def parse(text: str) -> Quantity:
    """Parse a quantity, or raise MalformedQuantityError."""
    plain = _PLAIN.fullmatch(text)
    if plain is not None:
        digits, suffix = plain.groups()
        nano_per_unit, format_, scale, digits_max = _PLAIN_SUFFIXES[suffix]
        if len(digits) <= digits_max:
            return Quantity(nano=int(digits) * nano_per_unit, format=format_, scale=scale)
    return _parse_general(text)


# Fast path for the forms that nearly all quantities in a cluster use.
_PLAIN: Final = re.compile(r"([0-9]{1,18})(|m|Ki|Mi|Gi)")
_PLAIN_SUFFIXES: Final = {
    "": (NANO, QuantityFormat.DECIMAL_SI, 0, 18),
    "m": (NANO // MILLI, QuantityFormat.DECIMAL_SI, -3, 18),
    "Ki": (NANO << 10, QuantityFormat.BINARY_SI, 0, 11),
    "Mi": (NANO << 20, QuantityFormat.BINARY_SI, 0, 8),
    "Gi": (NANO << 30, QuantityFormat.BINARY_SI, 0, 5),
}

# Possessive quantifiers keep matching linear on hostile input.
_GRAMMAR: Final = lazy_pattern(
    r"(?P<sign>[+-]?+)0*+(?P<whole>[0-9]*+)(?:\.(?P<fraction>[0-9]*+))?"
    r"(?P<suffix>[eEinumkKMGTP]*+[+-]?+[0-9]*+)"
)
_EXPONENT: Final = lazy_pattern(r"[eE]([+-]?[0-9]+)")

_DECIMAL_SUFFIXES: Final = {
    "n": -9, "u": -6, "m": -3, "": 0, "k": 3, "M": 6, "G": 9, "T": 12, "P": 15, "E": 18,
}  # fmt: skip
_BINARY_SUFFIXES: Final = {"Ki": 10, "Mi": 20, "Gi": 30, "Ti": 40, "Pi": 50, "Ei": 60}
_DECIMAL_NAMES: Final = {exponent: name for name, exponent in _DECIMAL_SUFFIXES.items()}
_BINARY_NAMES: Final = ("", *_BINARY_SUFFIXES)


def _parse_general(text: str) -> Quantity:
    if len(text) > TEXT_LENGTH_MAX:
        raise MalformedQuantityError(text, _too_long())
    matched = _GRAMMAR.fullmatch(text) if text else None
    if matched is None:
        raise MalformedQuantityError(text, _FORMAT_ERROR)
    sign, whole, fraction, suffix = matched.group("sign", "whole", "fraction", "suffix")
    has_digits = any(char in "0123456789" for char in text[: matched.start("suffix")])
    bits = _BINARY_SUFFIXES.get(suffix)
    if bits is not None:
        magnitude = _binary(whole or "0", fraction or "", bits=bits)
    else:
        exponent, format_ = _decimal_exponent(text, suffix)
        magnitude = _decimal(whole or "0", fraction or "", exponent=exponent, format_=format_)
    # Kubernetes' integer path treats a missing number as 0; its decimal path rejects it.
    if magnitude.scale is None and not has_digits:
        raise MalformedQuantityError(text, _NUMBER_ERROR)
    if sign != "-":
        return magnitude
    return Quantity(nano=-magnitude.nano, format=magnitude.format, scale=magnitude.scale)


def _decimal_exponent(text: str, suffix: str) -> tuple[int, QuantityFormat]:
    si_exponent = _DECIMAL_SUFFIXES.get(suffix)
    if si_exponent is not None:
        return si_exponent, QuantityFormat.DECIMAL_SI
    matched = _EXPONENT.fullmatch(suffix)
    raw_exponent = int(matched[1]) if matched is not None else INT64_MAX + 1
    if not INT64_MIN <= raw_exponent <= INT64_MAX:
        raise MalformedQuantityError(text, _SUFFIX_ERROR)
    # Kubernetes reads 64 bits and keeps the lower 32, so 1e4294967297 is 10.
    exponent = (raw_exponent + 2**31) % 2**32 - 2**31
    if abs(exponent) > EXPONENT_MAX:
        raise MalformedQuantityError(
            text,
            f"the exponent {exponent} is out of range; "
            f"use one between -{EXPONENT_MAX} and {EXPONENT_MAX}",
        )
    return exponent, QuantityFormat.DECIMAL_EXPONENT


def _decimal(whole: str, fraction: str, *, exponent: int, format_: QuantityFormat) -> Quantity:
    digits = whole + fraction
    scale = exponent - len(fraction)
    is_integer = len(digits) <= _DECIMAL_DIGITS_MAX and scale >= _NANO_SCALE
    return Quantity(
        nano=_shifted(int(digits), power=scale - _NANO_SCALE),
        format=format_,
        scale=scale if is_integer else None,
    )


def _binary(whole: str, fraction: str, *, bits: int) -> Quantity:
    # Kubernetes estimates the digits that the factor adds as 3 for every 10 bits.
    is_integer = not fraction and len(whole) <= _BINARY_DIGITS_MAX - bits * 3 // 10
    nano = _shifted(int(whole + fraction) * (NANO << bits), power=-len(fraction))
    if is_integer:
        return Quantity(nano=nano, format=QuantityFormat.BINARY_SI)
    format_ = QuantityFormat.DECIMAL_SI if 0 < nano < NANO else QuantityFormat.BINARY_SI
    return Quantity(nano=min(nano, INT64_MAX * NANO), format=format_, scale=None)


def _shifted(number: int, *, power: int) -> int:
    factor: int = 10 ** abs(power)
    return number * factor if power >= 0 else _divided_away_from_zero(number, factor)


def _divided_away_from_zero(number: int, divisor: int) -> int:
    return -(-number // divisor) if number > 0 else number // divisor


def _clamp_int64(number: int) -> int:
    return max(INT64_MIN, min(INT64_MAX, number))


def _too_long() -> str:
    return f"it is longer than {TEXT_LENGTH_MAX} characters"


def _scale_of_sum(left: Quantity, right: Quantity, *, nano: int) -> int | None:
    """Return the scale of `left` plus `nano` at `right`'s scale, or None on overflow."""
    if left.scale is None or right.scale is None:
        return None
    if nano == 0:
        return left.scale
    if left.nano == 0:
        return right.scale
    scale = min(left.scale, right.scale)
    unit = 10 ** (scale - _NANO_SCALE)
    parts = (left.nano // unit, nano // unit, (left.nano + nano) // unit)
    return scale if all(INT64_MIN <= part <= INT64_MAX for part in parts) else None


def _prints_binary(nano: int) -> bool:
    return abs(nano) >= 1024 * NANO and nano % NANO == 0


def _binary_text(units: int) -> str:
    power = 0
    while units % 1024 == 0 and power < len(_BINARY_NAMES) - 1:
        units //= 1024
        power += 1
    return f"{units}{_BINARY_NAMES[power]}"


def _decimal_text(nano: int, *, with_exponent: bool) -> str:
    mantissa, exponent = nano, _NANO_SCALE
    while mantissa % 1000 == 0:
        mantissa //= 1000
        exponent += 3
    if with_exponent:
        return f"{mantissa}e{exponent}" if exponent else str(mantissa)
    # Kubernetes omits the suffix above exa: 1000E becomes "1".
    return f"{mantissa}{_DECIMAL_NAMES.get(exponent, '')}"
