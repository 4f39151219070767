"""The bearer token and the headers for a Prometheus. No message ever contains their values."""

import os
import re
from collections.abc import Iterable
from pathlib import Path
from typing import Final

import msgspec

from springtide.base.errors import SpringtideError
from springtide.replicas.wire.config.adapter import HEADER_NAME, HEADER_VALUE

TOKEN_VARIABLE: Final = "SPRINGTIDE_PROMETHEUS_TOKEN"  # noqa: S105 - the name, not a secret
HEADERS_VARIABLE: Final = "SPRINGTIDE_PROMETHEUS_HEADERS"
AUTHORIZATION: Final = "authorization"
_RUN_CHARS_MIN: Final = 5
_BYTES_MAX: Final = 64 << 10
_OWN_HEADERS: Final = frozenset({"content-length", "content-type", "transfer-encoding"})


class CredentialsError(SpringtideError):
    """The token or the headers cannot be sent."""


class Credentials(msgspec.Struct, frozen=True, kw_only=True):
    """The files to read. Each replaces its environment variable."""

    token_file: str = ""
    headers_file: str = ""

    def headers(self) -> dict[str, str]:
        """Read the headers, by their names in lower case. Raises `CredentialsError`."""
        text, source = _read("--prometheus-headers-file", self.headers_file, HEADERS_VARIABLE)
        headers = _parse_headers(text, source)
        text, source = _read("--prometheus-token-file", self.token_file, TOKEN_VARIABLE)
        token = text.strip()
        if not (token or self.token_file):
            return headers
        if not re.fullmatch("[!-~]+", token):
            raise CredentialsError(
                f"{source} must contain only the token, in ASCII and without spaces."
            )
        if AUTHORIZATION in headers:
            raise CredentialsError(f"Pass either {source} or the header Authorization.")
        return headers | {AUTHORIZATION: f"Bearer {token}"}


def without_secrets(text: str, secrets: Iterable[str]) -> str:
    """Blank the secrets in a server's words, since it may quote what it refuses."""
    patterns = set()
    for secret in filter(None, secrets):
        for word in set(secret.split()) - {"Bearer", "Basic"}:
            is_long = len(word) >= _RUN_CHARS_MIN
            patterns.add(re.escape(word) if is_long else rf"(?<!\w){re.escape(word)}(?!\w)")
        # However the server escapes the punctuation, the runs between stay as they are.
        patterns.update(
            re.findall(f"[A-Za-z0-9]{{{_RUN_CHARS_MIN},}}", secret.removeprefix("Bearer"))
        )
    if not patterns:
        return text
    return re.sub("|".join(sorted(patterns, key=len, reverse=True)), "***", text)


def _read(option: str, path: str, variable: str) -> tuple[str, str]:
    """Return the text of the file or else of the variable, and the name of its source."""
    if not path:
        return os.environ.get(variable, ""), variable
    # The path is not printed either: it may be the secret itself, passed by mistake.
    try:
        with Path(path).open("rb") as file:
            data = file.read(_BYTES_MAX + 1)
    except OSError as error:
        message = f"{option} cannot be read: {error.strerror}. Pass the path of a file."
        raise CredentialsError(message) from None
    if len(data) > _BYTES_MAX:
        raise CredentialsError(f"{option} is larger than {_BYTES_MAX >> 10} KiB. Check the path.")
    return data.decode("utf-8-sig", errors="replace"), option


def _parse_headers(text: str, source: str) -> dict[str, str]:
    headers: dict[str, str] = {}
    for number, line in enumerate(text.splitlines(), 1):
        if not line.strip():
            continue
        name, colon, value = (part.strip() for part in line.partition(":"))
        name, place = name.lower(), f"{source}, line {number}"
        if not (colon and HEADER_NAME.fullmatch(name) and HEADER_VALUE.fullmatch(value)):
            raise CredentialsError(f"{place}: write one `Name: value` on each line, in ASCII.")
        if name in headers or name in _OWN_HEADERS:
            raise CredentialsError(f"{place}: the header {name} is set already. Remove the line.")
        headers[name] = value
    return headers
