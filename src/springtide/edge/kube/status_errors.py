"""Maps API error responses to `ClusterError` subclasses."""

from typing import Final

import msgspec

from springtide.edge.cluster.errors import (
    AlreadyExistsError,
    ApiServerError,
    ClusterError,
    ConflictError,
    EvictionBlockedError,
    ForbiddenError,
    GoneError,
    InvalidObjectError,
    MalformedApiResponseError,
    NotFoundError,
    NotServedError,
    ThrottledError,
    UnauthorizedError,
)
from springtide.edge.kube.transport import ApiResponse

_SERVER_ERRORS: Final = range(500, 600)
_NOT_FOUND: Final = 404
_CONFLICT: Final = 409
_GONE: Final = 410
_TOO_MANY_REQUESTS: Final = 429
_EXISTS: Final = "AlreadyExists"
_BUDGET: Final = "DisruptionBudget"
_UID: Final = "metadata.uid"


class _Cause(msgspec.Struct, frozen=True):
    reason: str = ""
    field: str = ""


class _Details(msgspec.Struct, frozen=True, rename="camel"):
    name: str = ""
    causes: tuple[_Cause, ...] = ()
    retry_after_seconds: int = 0


class ApiStatus(msgspec.Struct, frozen=True):
    """A Kubernetes `Status` object."""

    message: str = ""
    reason: str = ""
    code: int = 0
    details: _Details | None = None


_STATUS: Final = msgspec.json.Decoder(ApiStatus)


def list_error(response: ApiResponse, path: str) -> ClusterError:
    """Return the error for a failed list or watch request."""
    status, suffix = _read(response)
    match response.status:
        case 404:
            return NotServedError(f"The API server does not serve {path}.")
        case 410:
            return GoneError(f"The list of {path} has expired{suffix}.")
        case _:
            return _common(response, path, status, suffix)


def object_error(response: ApiResponse, what: str) -> ClusterError:
    """Return the error for a failed request on one object."""
    status, suffix = _read(response)
    match response.status:
        case 404:
            return NotFoundError(
                f"Cannot find {what}{suffix}. Check that it and its dependencies exist."
            )
        case 410:
            return GoneError(f"{what} no longer exists{suffix}.")
        case code if code == _CONFLICT or _is_uid_mismatch(status.details):
            return _conflict(status, what, suffix)
        case 400 | 413 | 415 | 422:
            return InvalidObjectError(
                f"The API server rejected the request for {what}{suffix}. Check its admission "
                "webhooks and policies; otherwise report a bug."
            )
        case 429 if _is_budget(status.details):
            return EvictionBlockedError(
                f"{what} cannot be evicted now{suffix}. Retry when its PodDisruptionBudget "
                "allows it.",
                _retry_after_s(response, status),
            )
        case _:
            return _common(response, what, status, suffix)


def watch_error(status: ApiStatus, path: str) -> ClusterError:
    """Return the error for an ERROR event in a watch."""
    if status.code == _GONE or status.reason in {"Expired", "Gone"}:
        return GoneError(f"The watch of {path} has expired{_message_suffix(status)}.")
    return _common(
        ApiResponse(status=status.code or _SERVER_ERRORS.start, body=b""),
        path,
        status,
        _message_suffix(status),
    )


def is_unknown_path(response: ApiResponse) -> bool:
    """Return whether the response is a 404 that names no missing object."""
    if response.status != _NOT_FOUND:
        return False
    details = read_status(response).details
    return details is None or not details.name


def requested_wait_s(response: ApiResponse) -> float | None:
    """Return after how long the server wants the same request again, or None if it does not."""
    if response.status != _TOO_MANY_REQUESTS and response.status not in _SERVER_ERRORS:
        return None
    status = read_status(response)
    # A budget's refusal is an answer, and the caller may have other victims to choose from.
    if _is_budget(status.details):
        return None
    return _retry_after_s(response, status)


def _conflict(status: ApiStatus, what: str, suffix: str) -> ConflictError:
    if status.reason == _EXISTS:
        return AlreadyExistsError(f"{what} already exists{suffix}. Use it, or choose another name.")
    return ConflictError(f"{what} was modified{suffix}. Read it again and retry.")


def _common(response: ApiResponse, what: str, status: ApiStatus, suffix: str) -> ClusterError:
    match response.status:
        case 401:
            return UnauthorizedError(
                f"Authentication to the API server failed{suffix}. Log in again, or use "
                "another --context."
            )
        case 403:
            return ForbiddenError(f"The API server denied access to {what}{suffix}.")
        case 429:
            return ThrottledError(
                f"The API server is throttling requests{suffix}. Retry later.",
                _retry_after_s(response, status),
            )
        case code if code in _SERVER_ERRORS:
            return ApiServerError(
                f"The API server failed the request for {what} with code {code}{suffix}. Check "
                "its health, then retry.",
                _retry_after_s(response, status),
            )
        case code:
            return MalformedApiResponseError(
                f"Unexpected status code {code} for {what}{suffix}. Check that the kubeconfig "
                "points to an API server."
            )


def read_status(response: ApiResponse) -> ApiStatus:
    """Return the Status in the body; an empty one if there is none."""
    try:
        return _STATUS.decode(response.body)
    except msgspec.DecodeError:
        return ApiStatus()


def _read(response: ApiResponse) -> tuple[ApiStatus, str]:
    status = read_status(response)
    return status, _message_suffix(status)


def _message_suffix(status: ApiStatus) -> str:
    """Return the server's message after a colon, if there is one."""
    return f": {status.message.rstrip('. ')}" if status.message else ""


def _is_uid_mismatch(details: _Details | None) -> bool:
    """Detect a patch of a recreated object, which fails because the UID is immutable."""
    return details is not None and any(cause.field == _UID for cause in details.causes)


def _is_budget(details: _Details | None) -> bool:
    return details is not None and any(cause.reason == _BUDGET for cause in details.causes)


def _retry_after_s(response: ApiResponse, status: ApiStatus) -> float | None:
    """Return the retry delay. API servers never send the date form of `Retry-After`."""
    if response.retry_after.isdecimal():
        return float(response.retry_after)
    details = status.details
    return float(details.retry_after_seconds) if details and details.retry_after_seconds else None
