"""Chooses the proxy for an API server from the environment, by the rules of Go's HTTP client."""

from collections.abc import Mapping
from contextlib import suppress
from ipaddress import ip_address, ip_network
from typing import Final
from urllib.parse import urlsplit

_LOOPBACK: Final = ("127.0.0.0/8", "::1")


def proxy_from_environment(server: str, environ: Mapping[str, str]) -> str | None:
    """Return the URL of the proxy, or None for a direct connection."""
    url = urlsplit(server)
    host, port = url.hostname or "", url.port or (443 if url.scheme == "https" else 80)
    proxy = _variable(environ, f"{url.scheme}_proxy")
    exempt = (*_LOOPBACK, *_variable(environ, "no_proxy").lower().split(","))
    if (
        not proxy
        or host == "localhost"
        or any(_matches(entry.strip(), host, port) for entry in exempt)
    ):
        return None
    return proxy if "://" in proxy else f"http://{proxy}"


def _variable(environ: Mapping[str, str], name: str) -> str:
    return environ.get(name.upper()) or environ.get(name, "")


def _matches(entry: str, host: str, port: int) -> bool:
    """Return whether a NO_PROXY entry (`*`, a CIDR, or an address or domain with optional port) applies."""
    if entry == "*":
        return True
    name = entry.removesuffix(f":{port}").strip("[]").removeprefix("*")
    with suppress(ValueError):
        return ip_address(host) in ip_network(name, strict=False)
    return bool(name) and (host == name or host.endswith(f".{name.removeprefix('.')}"))
