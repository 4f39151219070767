"""Server certificates and client CAs that are reloaded without a restart.

Each handshake uses the newest valid files. A mismatched pair, as seen during rotation, leaves the
previous one in use.
"""

import asyncio
import hashlib
import ssl
from pathlib import Path
from typing import Final, Never

import msgspec

from springtide.base.errors import SpringtideError
from springtide.edge.json_log import Log

RENEWAL_S: Final = 10.0
"""Interval at which the files are checked."""


class CertificateError(SpringtideError):
    """The certificate, key or CA files cannot be loaded."""


class CertificateFiles(msgspec.Struct, frozen=True, kw_only=True):
    """Paths of the certificate, its key and an optional client CA bundle."""

    certificate: str
    key: str
    client_authorities: str = ""

    @property
    def paths(self) -> tuple[str, ...]:
        return tuple(path for path in (self.certificate, self.key, self.client_authorities) if path)


class ServerCertificates:
    """A server TLS context that `renew` reloads."""

    def __init__(self, files: CertificateFiles) -> None:
        self._files = files
        self._authorities = ""
        self._loaded_digest = _digest(files)
        self._current = _context(files)
        self.context = _context(files)
        self.context.sni_callback = self._choose

    def renew(self) -> bool:
        """Reload the files and return whether they changed. Raises `CertificateError`."""
        digest = _digest(self._files)
        if digest == self._loaded_digest:
            return False
        self._current = _context(self._files, self._authorities)
        self._loaded_digest = digest
        return True

    def trust(self, authorities: str) -> bool:
        """Replace the in-memory client CAs (PEM) for subsequent handshakes.

        Returns whether they changed. On `CertificateError`, the previous ones stay in use.
        """
        if authorities == self._authorities:
            return False
        self._current = _context(self._files, authorities)
        self._authorities = authorities
        # The initial context determines whether a client certificate is requested.
        self.context.verify_mode = ssl.CERT_OPTIONAL
        return True

    def _choose(self, connection: ssl.SSLObject, name: str | None, context: ssl.SSLContext) -> None:
        """Switch to the current context. OpenSSL calls this even without SNI."""
        del name, context
        connection.context = self._current


def _context(files: CertificateFiles, authorities: str = "") -> ssl.SSLContext:
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.minimum_version = ssl.TLSVersion.TLSv1_2
    # Clients keep their connections open, so session tickets are of no use.
    context.options |= ssl.OP_NO_TICKET
    try:
        context.load_cert_chain(files.certificate, files.key, password=b"")
        if files.client_authorities:
            context.load_verify_locations(files.client_authorities)
            # Probes have no certificate, so the requirement is enforced per route.
            context.verify_mode = ssl.CERT_OPTIONAL
        if authorities:
            context.load_verify_locations(cadata=authorities)
            context.verify_mode = ssl.CERT_OPTIONAL
    except (ssl.SSLError, OSError, ValueError) as error:
        raise CertificateError(
            f"{' and '.join(files.paths)} cannot be used: {error}. Provide a PEM certificate "
            "and its key."
        ) from error
    return context


async def watch_certificates(
    certificates: ServerCertificates, log: Log, *, every_s: float = RENEWAL_S
) -> Never:
    """Reload the certificates periodically, logging changes and errors."""
    while True:
        await asyncio.sleep(every_s)
        try:
            if certificates.renew():
                log("certificate_renewed")
        except CertificateError as error:
            log("certificate_unusable", is_fault=True, message=str(error))


def _digest(files: CertificateFiles) -> bytes:
    """Hash the contents, because a mounted Secret can change without a newer mtime."""
    digest = hashlib.sha256()
    for path in files.paths:
        try:
            content = Path(path).read_bytes()
        except OSError as error:
            raise CertificateError(
                f"{path} cannot be read: {error.strerror or error}. Check that it is mounted."
            ) from error
        digest.update(len(content).to_bytes(8))
        digest.update(content)
    return digest.digest()
