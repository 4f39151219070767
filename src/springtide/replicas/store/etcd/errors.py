"""Maps etcd error responses to store errors.

Messages are more specific than codes: "revision of auth store is old" and "user name is empty" are
both InvalidArgument, but mean that the client must authenticate.
"""

from typing import Final

import msgspec

from springtide.replicas.store.errors import (
    StoreDataError,
    StoreDeniedError,
    StoreFault,
    StoreUnreachableError,
)
from springtide.replicas.store.etcd.api import GatewayStatus

_FORBIDDEN: Final = 403
_UNAUTHENTICATED: Final = 401
_MISSING: Final = 404
_CLIENT: Final = range(400, 500)
_TOO_MANY: Final = 429
_AUTH_REQUIRED: Final = (
    "invalid auth token",
    "user name is empty",
    "revision of auth store is old",
    "auth token is not provided",
)
COMPACTED: Final = "required revision has been compacted"


class AuthTokenExpiredError(StoreDeniedError):
    """The token is missing or no longer valid; authenticate again."""


class LeaseExpiredError(StoreFault):
    """The lease expired and its keys were deleted."""


class AuthDisabledError(StoreDeniedError):
    """A user is configured, but etcd has authentication disabled."""


_DENIED: Final = (
    "etcd denied access ({}). Correct the password, or grant the user a role for these keys."
)
_KNOWN: Final = (
    ("requested lease not found", LeaseExpiredError, "The lease expired."),
    (
        "authentication is not enabled",
        AuthDisabledError,
        "etcd has authentication disabled. Remove user and passwordFile.",
    ),
    ("invalid user ID or password", StoreDeniedError, _DENIED),
    ("permission denied", StoreDeniedError, _DENIED),
)


def from_response(status: int, body: bytes, path: str, *, has_user: bool) -> StoreFault:
    message = _error_message(body)
    if message is None:
        reason = f"The response for {path} is not from etcd (HTTP {status}). Correct the endpoints."
        return StoreUnreachableError(reason) if status not in _CLIENT else StoreDataError(reason)
    return _classify(status, message, has_user=has_user)


def from_stream(message: str, *, has_user: bool) -> StoreFault:
    return _classify(0, message, has_user=has_user)


def _classify(status: int, message: str, *, has_user: bool) -> StoreFault:
    if any(fragment in message for fragment in _AUTH_REQUIRED) and has_user:
        return AuthTokenExpiredError(f"etcd rejected the auth token: {message}.")
    if any(fragment in message for fragment in _AUTH_REQUIRED):
        return StoreDeniedError(
            f"etcd requires authentication ({message}). Set user and passwordFile."
        )
    for fragment, error_type, template in _KNOWN:
        if fragment in message:
            return error_type(template.format(message))
    if status in (_FORBIDDEN, _UNAUTHENTICATED):
        return StoreDeniedError(_DENIED.format(message))
    if status in _CLIENT and status not in (_TOO_MANY, _MISSING):
        return StoreDataError(f"etcd rejected the request ({message}).")
    return StoreUnreachableError(f"etcd is temporarily unavailable ({message}).")


def _error_message(body: bytes) -> str | None:
    try:
        return msgspec.json.decode(body, type=GatewayStatus).error_message or None
    except msgspec.DecodeError, UnicodeDecodeError:
        return None
