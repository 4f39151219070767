"""Sections that the configuration files of servers share, and their durations."""

import msgspec

from springtide.base.durations import SECOND_NS, MalformedDurationError, parse_duration_ns
from springtide.wire.origin import Origin
from springtide.wire.validation import FieldPath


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


def seconds(text: str, path: FieldPath, *, origin: Origin) -> float:
    """Parse a non-negative duration, or raise `InvalidDocumentError`."""
    try:
        duration_s = parse_duration_ns(text) / SECOND_NS
    except MalformedDurationError as error:
        reason = f'"{text}" is not a duration; use a value like 30s, 5m or 1h.'
        raise origin.error(path, reason) from error
    if duration_s < 0:
        raise origin.error(path, f'"{text}" is negative; use 0s or more.')
    return duration_s
