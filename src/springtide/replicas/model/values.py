"""Small application-defined strings that members share through the store.

Each discovery has one folder, whose own value has an empty subkey. An empty string means no value.
"""

from collections.abc import Mapping
from typing import Final

import msgspec

CUSTOM: Final = "custom"
PATH_BYTES_MAX: Final = 80
"""Combined size of domain, name and subkey, so that they fit in a ConfigMap key."""
VALUES_MAX: Final = 256
"""Maximum number of values per folder."""
VALUE_BYTES_MAX: Final = 16 << 10


class ValueFolder(msgspec.Struct, frozen=True, kw_only=True, gc=False, order=True):
    """Without `has_target`, all workloads of an environment share the folder."""

    name: str
    domain: str = CUSTOM
    has_target: bool = True


class ValueKey(msgspec.Struct, frozen=True, gc=False):
    folder: ValueFolder
    subkey: str = ""


def key_problem(key: ValueKey) -> str:
    """Return why the key is invalid, or an empty string."""
    folder = key.folder
    for field, name in (("name", folder.name), ("domain", folder.domain)):
        if not name or "/" in name or name.startswith("."):
            return (
                f'"{name}" is not a valid discovery {field}: it must be non-empty, without '
                "slashes or a leading dot."
            )
    parts = key.subkey.split("/") if key.subkey else []
    if any(not part or part.startswith(".") for part in parts):
        return (
            f'"{key.subkey}" is not a valid subkey: separate segments with single slashes, and '
            "start none with a dot."
        )
    size = len(f"{folder.domain}{folder.name}{key.subkey}".encode())
    if size > PATH_BYTES_MAX:
        return (
            f'"{folder.name}/{key.subkey}" and its domain have {size} bytes; '
            f"shorten them to {PATH_BYTES_MAX}."
        )
    return ""


def size_problem(key: ValueKey, text: str) -> str:
    """Return an error message if the value is too large, or an empty string."""
    size = len(text.encode())
    if size > VALUE_BYTES_MAX:
        return (
            f'The value of "{key.folder.name}/{key.subkey}" has {size} bytes; the limit is '
            f"{VALUE_BYTES_MAX}. Store larger data elsewhere."
        )
    return ""


def folder_full_message(key: ValueKey) -> str:
    return (
        f'"{key.folder.name}" has reached the limit of {VALUES_MAX} values; delete one before '
        f'adding "{key.subkey}".'
    )


def limit_values(values: Mapping[str, str]) -> dict[str, str]:
    """Return the first VALUES_MAX values by subkey, skipping empty and oversized ones."""
    valid = [
        (subkey, text)
        for subkey, text in sorted(values.items())
        if text and len(text.encode()) <= VALUE_BYTES_MAX
    ]
    return dict(valid[:VALUES_MAX])
