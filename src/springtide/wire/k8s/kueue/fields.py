"""Decodes the parts that several of Kueue's kinds share. Each raises MalformedObjectError."""

from functools import cache
from typing import Any

import msgspec

from springtide.base.selectors import MalformedSelectorError, Selector, compile_selector
from springtide.model.resources import amounts
from springtide.wire.errors import MalformedObjectError
from springtide.wire.k8s.decode_cache import decode_typed, is_present, parse_resources
from springtide.wire.k8s.kueue.schema import Amount
from springtide.wire.k8s.pod_affinity import to_selector
from springtide.wire.k8s.schema import LabelSelector


def decode_part[T](raw: msgspec.Raw | bytes, struct: type[T], path: str) -> T:
    """Decode a field; an absent one is empty."""
    decoder: msgspec.json.Decoder[T] = _decoder(struct)  # type: ignore[arg-type]
    try:
        return decode_typed(raw if is_present(raw) else b"{}", decoder, path=path)
    except MalformedObjectError as error:
        if not error.reason.startswith("unknown field"):
            raise
        # It may be a field of a newer Kueue, which is not to be removed.
        reason = "unknown field, so its effect on admission is not predicted; check its spelling."
        raise MalformedObjectError(error.field, reason) from error


def to_amount(resource: str, value: Amount, path: str) -> int:
    """Return a quantity in the scheduler's unit."""
    try:
        amount = amounts(parse_resources({resource: value}, path))[resource]
    except MalformedObjectError as error:
        raise MalformedObjectError(path, error.reason) from error
    if amount < 0:
        raise MalformedObjectError(path, "the amount is negative; use 0 or more.")
    return amount


def to_matcher(selector: LabelSelector | None, path: str) -> Selector:
    """Compile a selector; an absent one matches nothing."""
    try:
        return compile_selector(to_selector(selector))
    except MalformedSelectorError as error:
        raise MalformedObjectError(path, f"{error.reason}; correct it.") from error


@cache
def _decoder(struct: type) -> msgspec.json.Decoder[Any]:
    return msgspec.json.Decoder(struct)
