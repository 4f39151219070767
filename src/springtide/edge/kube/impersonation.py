"""The headers with which a request acts as another user, as kubectl's `--as` sends them."""

from collections.abc import Mapping
from typing import Any, Final
from urllib.parse import quote

import msgspec

FIELDS: Final = ("as", "as-groups", "as-uid", "as-user-extra")
"""Those of a kubeconfig's user."""
_HEADER_SYMBOLS: Final = "!#$&'*+^`|"


class Impersonation(msgspec.Struct, frozen=True, kw_only=True):
    """Whom to act as. Each field that is set overrides that of the kubeconfig."""

    user: str = msgspec.field(default="", name="as")
    groups: tuple[str, ...] = msgspec.field(default=(), name="as-groups")
    uid: str = msgspec.field(default="", name="as-uid")
    extra: Mapping[str, tuple[str, ...]] = msgspec.field(default_factory=dict, name="as-user-extra")


def impersonation_headers(
    user: Mapping[str, Any], flags: Impersonation
) -> dict[str, tuple[str, ...]]:
    """Return the headers for a kubeconfig's user and the flags. Raises `ValueError`."""
    stored = msgspec.convert({key: user[key] for key in FIELDS if user.get(key)}, Impersonation)
    headers = {
        "Impersonate-User": (flags.user or stored.user,),
        "Impersonate-Uid": (flags.uid or stored.uid,),
        "Impersonate-Group": flags.groups or stored.groups,
    }
    for key, values in stored.extra.items():
        headers[f"Impersonate-Extra-{quote(key, safe=_HEADER_SYMBOLS)}"] = values
    headers = {name: values for name, values in headers.items() if any(values)}
    if headers and "Impersonate-User" not in headers:
        raise ValueError("impersonating a group, a UID or extra fields needs a user (--as)")
    if not all(value.isprintable() for values in headers.values() for value in values):
        raise ValueError("a name to impersonate contains control characters")
    return headers
