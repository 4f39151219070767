"""Allow and deny lists for device IDs and types, from pod annotations.

IDs match exactly; types match as case-insensitive substrings. An absent or blank list has no
effect, and the deny list overrides the allow list.
"""

from collections.abc import Iterable

Names = tuple[str, ...] | None
"""The names of a list, or None where there is no constraint."""


def names_in(value: str | None) -> Names:
    """Return the comma-separated names of an annotation's value; None if absent or blank."""
    if value is None or not value.strip():
        return None
    return tuple(item.strip() for item in value.split(","))


def uuid_ok(device_id: str, *, use: Names, avoid: Names) -> bool:
    """Return whether the lists allow the device with this id."""
    if use is not None and device_id not in use:
        return False
    return avoid is None or device_id not in avoid


def type_ok(model: str, *, use: Names, avoid: Names) -> bool:
    """Return whether the lists allow a device of this type."""
    if use is not None and not _contains_any(model, use):
        return False
    return avoid is None or not _contains_any(model, avoid)


def type_matches(common_word: str, model: str) -> bool:
    """Return whether a device type contains the family's common word."""
    return common_word.lower() in model.lower()


def _contains_any(model: str, names: Iterable[str]) -> bool:
    upper = model.upper()
    return any(name and name.upper() in upper for name in names)
