"""Server and proxy URLs, and the proxy that the environment selects."""

from base64 import b64encode
from collections.abc import Mapping
from contextlib import suppress
from ipaddress import ip_address, ip_network
from typing import Final
from urllib.parse import unquote, urlsplit

import msgspec

_SERVER_PORTS: Final = {"http": 80, "https": 443}
_PROXY_PORTS: Final = {**_SERVER_PORTS, "socks5": 1080, "socks5h": 1080}
_LOOPBACK: Final = ("127.0.0.0/8", "::1")


class Url(msgspec.Struct, frozen=True, kw_only=True):
    """`authority` is the host and port as written. `target` is the path with the query."""

    scheme: str
    host: str
    port: int
    authority: str
    target: str
    username: str
    password: str

    def __str__(self) -> str:
        return f"{self.scheme}://{self.authority}{self.target}"

    @property
    def is_loopback(self) -> bool:
        return _is_loopback(self.host)

    def has_origin_of(self, other: Url) -> bool:
        return (self.scheme, self.host, self.port) == (other.scheme, other.host, other.port)


def parse_url(text: str, *, is_proxy: bool = False) -> Url:
    """Raises `ValueError`, whose message does not quote the URL, because it may hold a password."""
    ports = _PROXY_PORTS if is_proxy else _SERVER_PORTS
    try:
        url = urlsplit(text)
        port, host = url.port, (url.hostname or "").encode("idna").decode()
        authority = url.netloc.rpartition("@")[2]
        authority = authority if authority.isascii() else authority.encode("idna").decode()
    except ValueError:
        raise ValueError("has an invalid host or port") from None
    if url.scheme not in ports:
        raise ValueError(f"must start with {' or '.join(f'{name}://' for name in ports)}")
    if not host or not authority.isprintable():
        raise ValueError("has an invalid host or port")
    return Url(
        scheme=url.scheme,
        host=host,
        port=ports[url.scheme] if port is None else port,
        authority=authority,
        target=f"{url.path}?{url.query}" if url.query else url.path,
        username=unquote(url.username or ""),
        password=unquote(url.password or ""),
    )


def join_host_port(host: str, port: int | str) -> str:
    return f"[{host}]:{port}" if ":" in host else f"{host}:{port}"


def basic_authorization(username: str, password: str) -> str:
    """Return the value of an authorization header; empty without a name and password."""
    if not username and not password:
        return ""
    return "Basic " + b64encode(f"{username}:{password}".encode()).decode()


def proxy_from_environment(server: str, environ: Mapping[str, str]) -> str | None:
    """Return the proxy that Go's HTTP client would use, or None for a direct connection."""
    url = urlsplit(server)
    host, port = url.hostname or "", url.port or (443 if url.scheme == "https" else 80)
    proxy = _proxy_variable(environ, f"{url.scheme}_proxy")
    exempt = _proxy_variable(environ, "no_proxy").lower().split(",")
    if (
        not proxy
        or _is_loopback(host)
        or any(_is_exempt(entry.strip(), host, port) for entry in exempt)
    ):
        return None
    return proxy if "://" in proxy else f"http://{proxy}"


def _is_loopback(host: str) -> bool:
    return host == "localhost" or any(_is_exempt(entry, host, 0) for entry in _LOOPBACK)


def _proxy_variable(environ: Mapping[str, str], name: str) -> str:
    return environ.get(name.upper()) or environ.get(name, "")


def _is_exempt(entry: str, host: str, port: int) -> bool:
    """Return whether a NO_PROXY entry (`*`, a CIDR, or an address or domain with optional port) applies."""
    if entry == "*":
        return True
    name = entry.removesuffix(f":{port}").strip("[]").removeprefix("*")
    with suppress(ValueError):
        return ip_address(host) in ip_network(name, strict=False)
    return bool(name) and (host == name or host.endswith(f".{name.removeprefix('.')}"))
