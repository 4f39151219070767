"""Bearer tokens from files, read for every request so that rotation takes effect."""

from collections.abc import Mapping
from pathlib import Path
from typing import Final

from springtide.edge.http.errors import HttpConfigError

TOKEN_BYTES_MAX: Final = 64 << 10


def bearer(path: str) -> Mapping[str, str]:
    """Return the Authorization header, or none for an empty path. Raises `HttpConfigError`."""
    if not path:
        return {}
    try:
        with Path(path).open("rb") as file:
            token = file.read(TOKEN_BYTES_MAX).decode("ascii").strip()
    except (OSError, UnicodeDecodeError) as error:
        reason = f"The token in {path} cannot be read: {error}. Mount it, or correct tokenFile."
        raise HttpConfigError("", reason) from error
    return {"Authorization": f"Bearer {token}"}
