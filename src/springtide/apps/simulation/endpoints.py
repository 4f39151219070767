"""The HTTP API of the simulation service.

Filter errors are reported in a 200 response, because extender clients read no other body. All other
errors are problem details (RFC 9457).
"""

from typing import Any, Final

from msgspec.structs import replace

from springtide.apps.extender.device_metrics import CONTENT_TYPE
from springtide.apps.simulation.sessions.responses import PROBLEM_JSON
from springtide.runtime import health
from springtide.wire.openapi import ApiInfo, Content, Endpoint, Parameter, build_openapi
from springtide.wire.simulation import requests
from springtide.wire.simulation.api_schema import SimulationArgs, SimulationResult
from springtide.wire.simulation.requests import DynamicFields
from springtide.wire.simulation.responses import (
    EstimateAnswer,
    EvaluationAnswer,
    PlaceAnswer,
    Problem,
    RemoveAnswer,
    SessionAnswer,
    SessionContent,
)

ABOUT: Final = ApiInfo(
    title="springtide simulation",
    version="v1",
    description=(
        "Simulates device scheduling on nodes that do not exist yet. No request modifies a "
        "cluster. /filter-simulation uses the scheduler extender protocol (extender/v1), with Go "
        "field names."
    ),
)


def _problem(description: str) -> Content:
    return Content(body_type=Problem, media_type=PROBLEM_JSON, description=description)


_INVALID: Final = {400: _problem("The request is malformed.")}
_AUTH_ERRORS: Final = {
    401: _problem("The client is not authenticated."),
    403: _problem("The client is not authorized."),
    503: _problem("Token review is temporarily unavailable."),
}
_ACCESS: Final = {
    **_AUTH_ERRORS,
    429: _problem("Too many requests; see Retry-After."),
}
_BODY: Final = {
    408: _problem("Timed out reading the request body."),
    413: _problem("A request or session limit was exceeded."),
    415: _problem("The content encoding is not supported."),
}
_TIMEOUT_ERRORS: Final = {504: _problem("The request timed out.")}
_SESSION: Final = {
    404: _problem("The client has no session with this ID."),
    410: _problem("The session has ended; open a new one."),
}
_MUTATION_ERRORS: Final = {
    409: _problem("The session is at another revision, or the operation ID was already used."),
    422: _problem("The request is inconsistent."),
}

TIMEOUT: Final = "x-request-timeout"
_TIMEOUT: Final = Parameter(
    name="X-Request-Timeout",
    location="header",
    description="Client timeout, such as 500ms or 3s. The server's own limit also applies.",
    pattern=r"^([0-9]+|([0-9]+(\.[0-9]+)?(ms|s|m|h))+)?$",
)
_ID: Final = Parameter(name="id", location="path", description="The session ID.")

FILTER: Final = Endpoint(
    method="POST",
    path="/filter-simulation",
    summary="Filter nodes for a pod",
    description="Nodes that fit are returned unchanged; the others get a rejection reason.",
    body=Content(body_type=SimulationArgs),
    responses={
        200: Content(body_type=SimulationResult),
        **{
            status: Content(body_type=SimulationResult, description=content.description)
            for status, content in _AUTH_ERRORS.items()
        },
    },
    parameters=(
        Parameter(
            name="dynamicFields",
            description="`keep` uses device registrations unchanged; `reset`, the default, treats them "
            "as those of new nodes.",
            choices=tuple(DynamicFields),
        ),
        _TIMEOUT,
    ),
)
ESTIMATE: Final = Endpoint(
    method="POST",
    path="/v1/estimate",
    summary="Estimate how many nodes of each template the pods need",
    body=Content(body_type=requests.Estimate),
    responses={
        200: Content(body_type=EstimateAnswer),
        422: _MUTATION_ERRORS[422],
        **_INVALID, **_ACCESS, **_BODY, **_TIMEOUT_ERRORS,
    },
    parameters=(_TIMEOUT,),
)  # fmt: skip
OPEN: Final = Endpoint(
    method="POST",
    path="/v1/sessions",
    summary="Open a session on nodes",
    body=Content(body_type=requests.OpenSession),
    responses={
        201: Content(body_type=SessionAnswer),
        **_INVALID, **_ACCESS, **_BODY, **_TIMEOUT_ERRORS, **_MUTATION_ERRORS,
    },
    parameters=(_TIMEOUT,),
)  # fmt: skip


def _session_endpoint(
    verb: str, summary: str, body_type: Any, result_type: Any, *, is_mutating: bool = True
) -> Endpoint:
    return Endpoint(
        method="POST",
        path=f"/v1/sessions/{{id}}:{verb}",
        summary=summary,
        body=Content(body_type=body_type),
        responses={
            200: Content(body_type=result_type),
            **_INVALID, **_ACCESS, **_BODY, **_TIMEOUT_ERRORS, **_SESSION,
            **(_MUTATION_ERRORS if is_mutating else {422: _MUTATION_ERRORS[422]}),
        },
        parameters=(_ID, _TIMEOUT),
    )  # fmt: skip


EVALUATE: Final = _session_endpoint(
    "evaluate",
    "Find the nodes that fit each pod",
    requests.Evaluate,
    EvaluationAnswer,
    is_mutating=False,
)
CHANGES: Final = {
    "place": _session_endpoint("place", "Place pods on nodes", requests.Place, PlaceAnswer),
    "remove": _session_endpoint("remove", "Remove placed pods", requests.Remove, RemoveAnswer),
    "addNodes": _session_endpoint("addNodes", "Add nodes", requests.AddNodes, SessionAnswer),
    "removeNodes": _session_endpoint("removeNodes", "Remove nodes", requests.RemoveNodes, RemoveAnswer),
    "fork": _session_endpoint("fork", "Start changes that can be rolled back", requests.Change, SessionAnswer),
    "revert": _session_endpoint("revert", "Roll back the changes since the last fork", requests.Change, SessionAnswer),
    "commit": _session_endpoint("commit", "Keep the changes since the last fork", requests.Change, SessionAnswer),
}  # fmt: skip
GET: Final = Endpoint(
    method="GET",
    path="/v1/sessions/{id}",
    summary="List the pods on each node",
    responses={
        200: Content(body_type=SessionContent), **_INVALID, **_ACCESS, **_TIMEOUT_ERRORS, **_SESSION,
    },
    parameters=(_ID, _TIMEOUT),
)  # fmt: skip
CLOSE: Final = Endpoint(
    method="DELETE",
    path="/v1/sessions/{id}",
    summary="Close a session",
    responses={204: None, **_INVALID, **_ACCESS, **_TIMEOUT_ERRORS, **_SESSION},
    parameters=(_ID, _TIMEOUT),
)


def _with_authentication(endpoint: Endpoint) -> Endpoint:
    return replace(endpoint, responses={**endpoint.responses, **_ACCESS}, is_public=False)


HEALTHZ: Final = health.HEALTHZ
LIVEZ: Final = _with_authentication(health.LIVEZ)
READYZ: Final = _with_authentication(health.READYZ)
VERSION: Final = _with_authentication(health.VERSION)
METRICS: Final = _with_authentication(
    replace(health.METRICS, responses={200: Content(media_type=CONTENT_TYPE)})
)
OPENAPI: Final = _with_authentication(health.OPENAPI)

STATUS_ENDPOINTS: Final = (HEALTHZ, LIVEZ, READYZ, VERSION, METRICS)
ENDPOINTS: Final = (
    FILTER, OPEN, GET, CLOSE, EVALUATE, *CHANGES.values(), ESTIMATE, OPENAPI, *STATUS_ENDPOINTS,
)  # fmt: skip


def openapi() -> dict[str, Any]:
    """Return the OpenAPI document."""
    return build_openapi(ABOUT, ENDPOINTS)
