"""Request header authentication, configured by `extension-apiserver-authentication`.

Trust identity headers only from a client with a verified front proxy certificate. From any other
client they are an impersonation attempt.
"""

from collections.abc import Iterable, Iterator, Mapping
from typing import Any, Final
from urllib.parse import unquote

import msgspec

from springtide.wire.delegation.reviews import UserInfo
from springtide.wire.errors import MalformedObjectError

CONFIG_MAP_PATH: Final = (
    "/api/v1/namespaces/kube-system/configmaps/extension-apiserver-authentication"
)
_CA_KEY: Final = "requestheader-client-ca-file"
_USER_HEADERS: Final = ("X-Remote-User",)
_GROUP_HEADERS: Final = ("X-Remote-Group",)
_UID_HEADERS: Final = ("X-Remote-Uid",)
_EXTRA_PREFIXES: Final = ("X-Remote-Extra-",)

Headers = Iterable[tuple[bytes, bytes]]
Names = tuple[str, ...]


class FrontProxy(msgspec.Struct, frozen=True, kw_only=True):
    """Front proxy settings; empty `allowed_names` allows all. Headers are lower case."""

    authority_pem: str
    allowed_names: Names = ()
    user_headers: Names
    group_headers: Names
    uid_headers: Names
    extra_prefixes: Names

    def allows(self, certificate: Mapping[str, Any]) -> bool:
        """Return whether a verified `ssl` peer certificate has an allowed common name."""
        return not self.allowed_names or any(
            name in self.allowed_names for name in _common_names(certificate)
        )


class _ConfigMap(msgspec.Struct, frozen=True):
    data: dict[str, str] = {}


_CONFIG_MAP: Final = msgspec.json.Decoder(_ConfigMap)
_LIST: Final = msgspec.json.Decoder(tuple[str, ...])


def read_front_proxy(config_map: bytes) -> FrontProxy | None:
    """Return the front proxy settings if configured, or raise MalformedObjectError."""
    try:
        data = _CONFIG_MAP.decode(config_map).data
    except msgspec.DecodeError as error:
        raise MalformedObjectError("data", f"expected a map of strings: {error}") from error
    ca_bundle = data.get(_CA_KEY, "")
    if not ca_bundle.strip():
        return None
    return FrontProxy(
        authority_pem=ca_bundle,
        allowed_names=_names(data, "requestheader-allowed-names", ()),
        user_headers=_lower(_names(data, "requestheader-username-headers", _USER_HEADERS)),
        group_headers=_lower(_names(data, "requestheader-group-headers", _GROUP_HEADERS)),
        uid_headers=_lower(_names(data, "requestheader-uid-headers", _UID_HEADERS)),
        extra_prefixes=_lower(_names(data, "requestheader-extra-headers-prefix", _EXTRA_PREFIXES)),
    )


def user_from_headers(front: FrontProxy, headers: Headers) -> UserInfo | None:
    """Return the user that the identity headers name, if any."""
    pairs = [(name.decode("latin-1").lower(), value.decode("latin-1")) for name, value in headers]
    name = _first(pairs, front.user_headers)
    if not name:
        return None
    groups = tuple(value for key, value in pairs if key in front.group_headers and value)
    return UserInfo(
        name=name,
        uid=_first(pairs, front.uid_headers),
        groups=groups,
        extra=_extra(pairs, front.extra_prefixes),
    )


def _first(pairs: Iterable[tuple[str, str]], names: Names) -> str:
    values = dict(reversed([(key, value) for key, value in pairs if value]))
    return next((values[name] for name in names if name in values), "")


def _extra(
    pairs: Iterable[tuple[str, str]], prefixes: Names
) -> tuple[tuple[str, tuple[str, ...]], ...]:
    extra: dict[str, list[str]] = {}
    for key, value in pairs:
        for prefix in prefixes:
            if key.startswith(prefix) and len(key) > len(prefix):
                extra.setdefault(unquote(key.removeprefix(prefix)), []).append(value)
    return tuple((key, tuple(values)) for key, values in sorted(extra.items()))


def _names(data: Mapping[str, str], key: str, default: Names) -> Names:
    """Decode a JSON list in a ConfigMap entry, or raise MalformedObjectError."""
    text = data.get(key, "")
    if not text.strip():
        return default
    try:
        return _LIST.decode(text.encode())
    except msgspec.DecodeError as error:
        raise MalformedObjectError(f"data.{key}", f"expected a list of strings: {error}") from error


def _lower(names: Names) -> Names:
    return tuple(name.lower() for name in names)


def _common_names(certificate: Mapping[str, Any]) -> Iterator[str]:
    for part in certificate.get("subject", ()):
        for key, value in part:
            if key == "commonName":
                yield value
