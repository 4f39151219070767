"""Sections that the configuration files of servers share."""

import msgspec


class Strict(msgspec.Struct, frozen=True, rename="camel", forbid_unknown_fields=True):
    """A configuration section with camelCase keys that rejects unknown fields."""


class TlsFilesEntry(
    Strict, frozen=True, kw_only=True, rename={"cert_file": "certFile", "key_file": "keyFile"}
):
    """The PEM files of the server's certificate and private key."""

    cert_file: str = ""
    """PEM certificate."""
    key_file: str = ""
    """PEM private key."""


class ClientTlsEntry(
    Strict, frozen=True, kw_only=True, rename={"ca_file": "caFile", "cert_file": "certFile",
                                                "key_file": "keyFile", "server_name": "serverName"}
):  # fmt: skip
    """TLS settings of a client: how to verify the server, and an optional client certificate."""

    ca_file: str = ""
    """CA bundle for verifying the server."""
    cert_file: str = ""
    """PEM certificate."""
    key_file: str = ""
    """PEM private key."""
    server_name: str = ""
    """Expected name in the server's certificate."""
