"""Connection settings for the simulation service."""

import ssl
from pathlib import Path

import msgspec

from springtide.edge.http import client_context
from springtide.model.scheduler_config import ExtenderTLSConfig


class Server(msgspec.Struct, frozen=True, kw_only=True):
    """The service's URL and CA, with a client certificate or bearer token.

    `token_file` is read for every request, because service account tokens rotate. `timeout_s`
    covers a call with all its attempts, of which there are at most `tries_max`.
    """

    url: str
    ca_file: str = ""
    cert_file: str = ""
    key_file: str = ""
    token: str = ""
    token_file: str = ""
    timeout_s: float = 10.0
    tries_max: int = 3

    def context(self) -> ssl.SSLContext:
        """Build the TLS context. Raises `HttpConfigError`."""
        return client_context(
            ExtenderTLSConfig(
                ca_file=self.ca_file, cert_file=self.cert_file, key_file=self.key_file
            )
        )

    def headers(self) -> dict[str, str]:
        """Return the authorization header, if there is a token."""
        token = self.token
        if self.token_file:
            token = Path(self.token_file).read_text(encoding="utf-8").strip()
        return {"Authorization": f"Bearer {token}"} if token else {}
