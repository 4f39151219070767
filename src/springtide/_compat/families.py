"""Accepts device families that were written against the released method names."""

from collections.abc import Mapping
from typing import Final, TypeVar, cast

from springtide._compat.members import warn_renamed

_Family = TypeVar("_Family")

RENAMED_METHODS: Final = {
    "ask": "parse_pod_request",
    "spell": "to_resources",
    "wishes": "reducible_requests",
    "fill": "headroom",
    "screen": "fast_filter",
    "refusal": "rejection",
    "stated": "declared_charges",
    "most": "max_charges",
    "within": "with_quota",
}
_OLD_NAMES: Final = {new: old for old, new in RENAMED_METHODS.items()}


class _AdaptedFamily:
    def __init__(self, family: object) -> None:
        self._family = family

    def __getattr__(self, name: str) -> object:
        return getattr(self._family, _OLD_NAMES.get(name, name))


def adapt_families(families: Mapping[str, _Family]) -> Mapping[str, _Family]:
    """Return the families, wrapping each one that defines the old methods instead of the new."""
    adapted = {
        name: cast("_Family", _AdaptedFamily(family))
        for name, family in families.items()
        if _has_only_old_methods(family)
    }
    if not adapted:
        return families
    warn_renamed("DeviceFamily.ask", RENAMED_METHODS["ask"], stacklevel=3)
    return {**families, **adapted}


def _has_only_old_methods(family: object) -> bool:
    # Look at the class: a proxy for a built-in family would forward the new names past its own.
    kind = type(family)
    return not hasattr(kind, RENAMED_METHODS["ask"]) and any(
        hasattr(kind, old) for old in RENAMED_METHODS
    )
