"""Builds client TLS contexts from configuration sections."""

import ssl

from springtide.edge.http.errors import HttpConfigError
from springtide.edge.http.tls import client_context
from springtide.model.scheduler_config import ExtenderTLSConfig
from springtide.wire.config.sections import ClientTlsEntry
from springtide.wire.origin import Origin
from springtide.wire.validation import FieldPath


def files_of(entry: ClientTlsEntry) -> ExtenderTLSConfig:
    """Return the files that an entry names."""
    return ExtenderTLSConfig(
        ca_file=entry.ca_file,
        cert_file=entry.cert_file,
        key_file=entry.key_file,
        server_name=entry.server_name,
    )


def client_tls(
    url: str, entry: ClientTlsEntry, path: FieldPath, *, origin: Origin
) -> ssl.SSLContext | None:
    """Return the context for an HTTPS URL, or None. Errors name the configuration field."""
    if not url.startswith("https"):
        return None
    try:
        return client_context(files_of(entry))
    except HttpConfigError as error:
        raise origin.error((*path, error.field), error.reason) from error
