"""Builds requests and decodes responses, without I/O.

Pods and nodes are Kubernetes objects, as mappings or JSON bytes.
"""

import secrets
from collections.abc import Mapping, Sequence
from typing import Any, Final, TypeAlias

import msgspec

from springtide.client import errors
from springtide.wire.simulation import requests, responses
from springtide.wire.simulation.api_schema import SimulationResult

Object: TypeAlias = Mapping[str, Any] | bytes
"""A Kubernetes object."""

FILTER: Final = "/filter-simulation"
ESTIMATE: Final = "/v1/estimate"
SESSIONS: Final = "/v1/sessions"
OPERATION_BYTES: Final = 16
_BY_STATUS: Final[Mapping[int, type[errors.ProblemFault]]] = {
    401: errors.AccessDeniedError,
    403: errors.AccessDeniedError,
    404: errors.SessionGoneError,
    408: errors.DeadlineExceededError,
    410: errors.SessionGoneError,
    429: errors.OverloadedError,
    503: errors.OverloadedError,
    504: errors.DeadlineExceededError,
}
_STALE_REVISION_TYPE: Final = "/revision-moved"
_BY_CLASS: Final[Mapping[str, tuple[type[errors.ProblemFault], int]]] = {
    "Denied": (errors.AccessDeniedError, 403),
    "Overloaded": (errors.OverloadedError, 429),
    "DeadlineExceeded": (errors.DeadlineExceededError, 504),
}
"""Error classes that filter calls report inside a 200 response."""
_BAD_REQUEST: Final = 400


class ApiCall[T](msgspec.Struct, frozen=True, kw_only=True):
    """A request. `response_type` is None for an empty response."""

    method: str
    path: str
    body: bytes | None = None
    response_type: type[T] | None = None


class RawResponse(msgspec.Struct, frozen=True, kw_only=True):
    status: int
    body: bytes
    retry_after: str = ""


def raw(value: Object) -> msgspec.Raw:
    """Encode an object for embedding in a request body."""
    return msgspec.Raw(value if isinstance(value, bytes) else msgspec.json.encode(value))


def new_operation_id() -> str:
    return secrets.token_hex(OPERATION_BYTES)


def filter_call(
    pod: Object, nodes: Sequence[Object], *, keeps_dynamic: bool
) -> ApiCall[SimulationResult]:
    body = {"Pod": raw(pod), "Nodes": {"items": [raw(node) for node in nodes]}}
    query = f"?dynamicFields={requests.DynamicFields.KEEP}" if keeps_dynamic else ""
    return ApiCall(
        method="POST",
        path=f"{FILTER}{query}",
        body=msgspec.json.encode(body),
        response_type=SimulationResult,
    )


def estimate_call(request: requests.Estimate) -> ApiCall[responses.EstimateAnswer]:
    body = msgspec.json.encode(request)
    return ApiCall(method="POST", path=ESTIMATE, body=body, response_type=responses.EstimateAnswer)


def open_call(request: requests.OpenSession) -> ApiCall[responses.SessionAnswer]:
    body = msgspec.json.encode(request)
    return ApiCall(method="POST", path=SESSIONS, body=body, response_type=responses.SessionAnswer)


def session_call[T](
    name: str, verb: str, request: msgspec.Struct, response_type: type[T]
) -> ApiCall[T]:
    path = f"{SESSIONS}/{name}:{verb}"
    return ApiCall(
        method="POST", path=path, body=msgspec.json.encode(request), response_type=response_type
    )


def get_call(name: str) -> ApiCall[responses.SessionContent]:
    return ApiCall(method="GET", path=f"{SESSIONS}/{name}", response_type=responses.SessionContent)


def close_call(name: str) -> ApiCall[None]:
    return ApiCall(method="DELETE", path=f"{SESSIONS}/{name}")


def decode_response[T](call: ApiCall[T], response: RawResponse) -> T:
    """Decode a response. Raises `SimulationFault`."""
    if response.status >= _BAD_REQUEST:
        raise _problem_error(response)
    if call.response_type is None:
        return None  # type: ignore[return-value]  # such a call returns None
    try:
        result = msgspec.json.decode(response.body, type=call.response_type)
    except msgspec.MsgspecError as error:
        raise errors.ServiceUnreachableError(
            f"{call.path}: invalid response ({error}). Check that the URL points to the "
            "simulation service."
        ) from error
    if isinstance(result, SimulationResult) and result.error:
        raise _filter_error(result.error, response)
    return result


def _problem_error(response: RawResponse) -> errors.ProblemFault:
    try:
        problem = msgspec.json.decode(response.body, type=responses.Problem)
    except msgspec.MsgspecError:
        detail = _error_text(response)
        problem = responses.Problem(
            type="about:blank", title="", status=response.status, detail=detail
        )
    error_class = _BY_STATUS.get(response.status, errors.BadRequestError)
    if problem.type.endswith(_STALE_REVISION_TYPE):
        error_class = errors.StaleRevisionError
    return error_class(problem, _retry_after_s(response))


def _error_text(response: RawResponse) -> str:
    """Return the error of a filter result, or else the raw body."""
    try:
        return msgspec.json.decode(response.body, type=SimulationResult).error
    except msgspec.MsgspecError:
        return response.body.decode("utf-8", "replace").strip() or f"code {response.status}"


def _filter_error(error: str, response: RawResponse) -> errors.ProblemFault:
    name, _, detail = error.partition(": ")
    error_class, status = _BY_CLASS.get(name, (errors.BadRequestError, 400))
    problem = responses.Problem(type="about:blank", title=f"{name}.", status=status, detail=detail)
    return error_class(problem, _retry_after_s(response))


def _retry_after_s(response: RawResponse) -> float | None:
    return float(response.retry_after) if response.retry_after.isdecimal() else None
