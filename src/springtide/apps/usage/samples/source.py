"""Where measured use comes from: the address of a Prometheus, and what to ask it."""

import re
from base64 import b64encode
from typing import Final
from urllib.parse import parse_qsl, unquote, urlsplit

import msgspec

from springtide.apps.usage.samples.credentials import (
    AUTHORIZATION,
    Credentials,
    CredentialsError,
)

_MATCHER: Final = r'\s*[a-zA-Z_]\w*\s*(=~|!~|!=|=)\s*"([^"\\\n]|\\.)*"\s*'
_MATCHERS: Final = re.compile(f"{_MATCHER}(,{_MATCHER})*", re.ASCII)
_SERVICE: Final = re.compile(
    r"(?P<namespace>[a-z0-9-]+)/(?P<name>(https:)?[a-z0-9-]+:[a-z0-9-]+)(?P<path>(/[\w-]+)*)/?",
    re.ASCII,
)


class PrometheusSource(msgspec.Struct, frozen=True, kw_only=True):
    """`address` is a URL or `NAMESPACE/SERVICE:PORT`.

    `query` replaces the exporters' metrics, and `matcher` selects among their series.
    """

    address: str
    window_s: float
    query: str = ""
    matcher: str = ""
    credentials: Credentials = Credentials()

    def headers(self) -> dict[str, str]:
        """Read the headers to send. Raises `CredentialsError`."""
        headers = self.credentials.headers()
        if self.proxy_path and AUTHORIZATION in headers:
            raise CredentialsError(
                "The API server passes no token on to a Service. Give --prometheus a URL, such as "
                "that of `kubectl port-forward`."
            )
        if self.proxy_path and any(name.startswith("impersonate-") for name in headers):
            raise CredentialsError(
                "An Impersonate- header is for the API server. Use --as instead."
            )
        if AUTHORIZATION in headers and urlsplit(self.address).username:
            raise CredentialsError("Pass either a token, or a user and password in the URL.")
        return headers

    def url_secrets(self) -> list[str]:
        """Return the password of the URL, also as it is sent, and its query."""
        url = urlsplit(self.address)
        secrets = [value for _, value in parse_qsl(url.query)]
        if url.password:
            password = unquote(url.password)
            basic = b64encode(f"{unquote(url.username or '')}:{password}".encode()).decode()
            secrets += password, basic
        return secrets

    @property
    def name(self) -> str:
        """Return the address without the parts of a URL that may be secret."""
        if self.proxy_path:
            return self.address
        url = urlsplit(self.address)
        return f"{url.scheme}://{url.netloc.rpartition('@')[2]}{url.path}"

    @property
    def proxy_path(self) -> str:
        """Return the path of a Service at the API server, or '' for a URL."""
        match = _SERVICE.fullmatch(self.address)
        if match is None:
            return ""
        service = f"/api/v1/namespaces/{match['namespace']}/services/{match['name']}"
        return f"{service}/proxy{match['path']}"

    @property
    def is_valid(self) -> bool:
        if self.proxy_path:
            return True
        try:
            url = urlsplit(self.address)
            return url.scheme in {"http", "https"} and bool(url.hostname) and url.port != 0
        except ValueError:
            return False


def label_matchers(text: str) -> str:
    """Return PromQL's form of matchers such as `cluster=prod`, or '' if they are invalid."""
    text = text.strip().removeprefix("{").removesuffix("}")
    # A shell removes the quotes of cluster="prod".
    if '"' not in text:
        text = re.sub(r"(=~|!~|!=|=)([^,]*)", lambda m: f'{m[1]}"{m[2].strip()}"', text)
    return text if _MATCHERS.fullmatch(text) else ""
